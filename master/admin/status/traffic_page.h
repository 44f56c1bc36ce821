/* GET /admin/traffic, which adds up the traffic of all masters (traffic_report.h). */
#pragma once

struct http_request;
struct roster;
struct worker;

/* Reads the roster, and calls traffic_page_start(). It is defined in status_page.c. */
void status_page_traffic(struct worker *worker, struct http_request *req);
/* `roster` may be NULL, and is not used after the call. */
void traffic_page_start(struct worker *worker, struct http_request *req,
                        const struct roster *roster);
