/*
 * Histograms of the time from the arrival of a request's headers to the start of its response, with
 * one histogram for each kind of request. Each server has its own set. Only the server's event loop
 * writes to it, but any thread may read it.
 */
#pragma once

#include <stdatomic.h>

struct buf;
struct http_request;

enum http_kind {
    HTTP_KIND_GET,
    HTTP_KIND_HEAD,
    HTTP_KIND_LIST,
    HTTP_KIND_PUT,
    HTTP_KIND_POST,
    HTTP_KIND_DELETE,
    HTTP_KIND_ADMIN,
    HTTP_KIND_OTHER,
    HTTP_KINDS
};

enum { HTTP_LATENCY_BOUNDS = 11 };
#define HTTP_LATENCY_HELP "Time from the request headers to the start of the response."

/* The alignment keeps the counters of different threads in different cache lines. */
struct http_latency {
    struct {
        alignas(128) atomic_uint_least64_t sum_ms;
        atomic_uint_least64_t buckets[HTTP_LATENCY_BOUNDS + 1]; /* The counts are not cumulative. */
    } kinds[HTTP_KINDS];
};

/* Returns empty histograms, which the caller releases with free(). */
[[nodiscard]] struct http_latency *http_latency_new(void);
/* Classifies a request by its method. The caller must recognize HTTP_KIND_LIST and HTTP_KIND_ADMIN
 * itself. */
[[nodiscard]] enum http_kind http_kind_of_method(const struct http_request *req);
/* Records the latency of a request. Call it from the server's `on_response` callback. */
void http_latency_record(struct http_latency *latency, enum http_kind kind,
                         const struct http_request *req);

/* Adds the histograms of one server to `sum`. */
void http_latency_add(struct http_latency *sum, const struct http_latency *latency);
/* Appends the series in the Prometheus text format, without HELP and TYPE lines. Each label in
 * `labels` must be followed by a comma. */
void http_latency_metrics(const struct http_latency *latency, const char *name, const char *labels,
                          struct buf *out);
