/* Responds to the readiness probes of both ports; see larder-metrics(7), 'Health probes'. */
#pragma once

struct http_request;
struct master;

/* Responds with 200 if this master would accept a PUT, and otherwise with 503. With ?serving, a
 * full store also gets 200, and a machine that has yet to rejoin its cluster gets 503. */
void readiness_respond(struct master *master, struct http_request *req);

/* Returns true if this master would accept a PUT, or lacks only the space for one. */
bool readiness_can_serve(struct master *master);
