/* The entry points of the master's native port, which serves the native API and /admin/. */
#pragma once

struct http_request;

/* Handles a request. This is the server's http_handler, and `arg` is its struct worker. */
void router_handle(struct http_request *req, void *arg);
/* Adds the headers that every response carries, and records the request's latency. This is the
 * server's http_server_options.answering. */
void router_responding(struct http_request *req, void *arg);
