/*
 * What stands before the routes where there are several masters: changes go to the writer, reads
 * wait for the read index (larder-cluster(7), 'Requests').
 */
#ifndef LARDER_MASTER_GATE_H
#define LARDER_MASTER_GATE_H

struct http_request;
struct worker;

/* Calls `route` now or later, or answers the request itself. Not to be called for one master. */
typedef void gate_route(struct worker *worker, struct http_request *req);
void gate_start(struct worker *worker, struct http_request *req, gate_route *route);

/* The field Larder-Sequence of the answer to a change, which is in the log by now. For
 * http_server_options.answering; `arg` is the struct worker. */
void gate_answering(struct http_request *req, void *arg);

#endif
