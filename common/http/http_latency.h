/*
 * Histograms of the time from the head of a request to the beginning of its answer, by kind. Each
 * server has its own, which only its loop writes; any thread may read.
 */
#ifndef LARDER_COMMON_HTTP_LATENCY_H
#define LARDER_COMMON_HTTP_LATENCY_H

#include <stdalign.h>
#include <stdatomic.h>

#include "common/base/attr.h"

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

/* In cache lines of its own. */
struct http_latency {
    struct {
        alignas(128) atomic_uint_least64_t sum_ms;
        atomic_uint_least64_t buckets[HTTP_LATENCY_BOUNDS + 1]; /* a request is in one of them */
    } kinds[HTTP_KINDS];
};

/* For free(). NULL: no memory. */
struct http_latency *http_latency_new(void) MUST_CHECK;
/* Never HTTP_KIND_LIST or HTTP_KIND_ADMIN: each server knows those by itself. */
enum http_kind http_kind_of_method(const struct http_request *req) MUST_CHECK;
/* To be called from http_server_options.answering. */
void http_latency_note(struct http_latency *latency, enum http_kind kind,
                       const struct http_request *req);

/* Adds the numbers of one server to those of several. */
void http_latency_add(struct http_latency *sum, const struct http_latency *latency);
/* Appends the series in Prometheus' text format, without a heading. `labels`: each with a comma
 * behind it. */
void http_latency_metrics(const struct http_latency *latency, const char *name, const char *labels,
                          struct buf *out);

#endif
