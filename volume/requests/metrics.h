/* What the server notes for /admin/metrics. */
#ifndef LARDER_VOLUME_METRICS_H
#define LARDER_VOLUME_METRICS_H

struct http_latency;
struct http_request;
struct service;

/* When the answer to `req` begins; `latency` is that of its loop. */
void metrics_note_answer(const struct service *service, struct http_latency *latency,
                         const struct http_request *req);

#endif
