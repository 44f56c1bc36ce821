/* Handles the requests of common/protocol/key_ring_report.h for accounts_route.c. */
#pragma once

struct buf;
struct http_request;
struct worker;

typedef void key_ring_responder(struct http_request *req, const struct buf *json);

/* Both send the response, through `respond` unless they fail. `body` is already decrypted. */
void key_ring_route_show(struct worker *worker, struct http_request *req,
                         key_ring_responder *respond);
void key_ring_route_merge(struct worker *worker, struct http_request *req, const struct buf *body,
                          key_ring_responder *respond);
