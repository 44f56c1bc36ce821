/*
 * This header declares the hook through which the HTTP server records request latencies for
 * /admin/metrics.
 */
#pragma once

struct http_latency;
struct http_request;
struct service;

/* Records the latency of a request. Call this when its response starts. `latency` is the histogram
 * of the request's event loop. */
void metrics_record_response(const struct service *service, struct http_latency *latency,
                             const struct http_request *req);
