/* Handles POST ROUTE_ACCOUNTS?access; see common/protocol/reports/access_report.h. */
#pragma once

struct buf;
struct http_request;
struct worker;

typedef void report_sender(struct http_request *req, const struct buf *report);

/* Takes over the request, whose decrypted body is `body`. Unless it fails, it calls `send`
 * later. */
void access_route_start(struct worker *worker, struct http_request *req, const struct buf *body,
                        report_sender *send);
