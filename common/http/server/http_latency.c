/* Records request latencies in histograms, and formats them for Prometheus. */
#include "common/http/server/http_latency.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/http/server/http_request.h"

/*
 * The upper bounds of the buckets. Times come from loop_coarse_ms(), which ticks only every few
 * milliseconds, so finer bounds would be meaningless.
 *
 * A request that is shorter than a tick is measured as either 0 or one whole tick. `sum_ms` is
 * still accurate on average, because the chance that the clock ticks during such a request is
 * proportional to the request's duration.
 */
static const unsigned bounds_ms[] = {5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10000, 60000};
static_assert(countof(bounds_ms) == HTTP_LATENCY_BOUNDS, "one bound per bucket");

static const char *const kind_names[HTTP_KINDS] = {
    [HTTP_KIND_GET] = "get",     [HTTP_KIND_HEAD] = "head",   [HTTP_KIND_LIST] = "list",
    [HTTP_KIND_PUT] = "put",     [HTTP_KIND_POST] = "post",   [HTTP_KIND_DELETE] = "delete",
    [HTTP_KIND_ADMIN] = "admin", [HTTP_KIND_OTHER] = "other",
};

struct http_latency *http_latency_new(void)
{
    struct http_latency *latency =
        allocated(aligned_alloc(alignof(struct http_latency), sizeof *latency));
    memset(latency, 0, sizeof *latency);
    return latency;
}

enum http_kind http_kind_of_method(const struct http_request *req)
{
    static const enum http_kind kinds[HTTP_OTHER + 1] = {
        [HTTP_GET] = HTTP_KIND_GET,         [HTTP_HEAD] = HTTP_KIND_HEAD,
        [HTTP_PUT] = HTTP_KIND_PUT,         [HTTP_POST] = HTTP_KIND_POST,
        [HTTP_DELETE] = HTTP_KIND_DELETE,   [HTTP_UNLINK] = HTTP_KIND_DELETE,
        [HTTP_REBALANCE] = HTTP_KIND_OTHER, [HTTP_OPTIONS] = HTTP_KIND_OTHER,
        [HTTP_OTHER] = HTTP_KIND_OTHER,
    };
    return kinds[http_request_method(req)];
}

/* Adds to a counter. Only one thread writes each counter, so no atomic read-modify-write is
 * needed. */
static void add(atomic_uint_least64_t *counter, uint64_t more)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + more,
                          memory_order_relaxed);
}

void http_latency_record(struct http_latency *latency, enum http_kind kind,
                         const struct http_request *req)
{
    uint64_t ms = loop_coarse_ms() - http_request_started_ms(req);
    size_t bucket = 0;
    while (bucket < HTTP_LATENCY_BOUNDS && ms > bounds_ms[bucket])
        bucket++;

    add(&latency->kinds[kind].sum_ms, ms);
    add(&latency->kinds[kind].buckets[bucket], 1);
}

void http_latency_add(struct http_latency *sum, const struct http_latency *latency)
{
    for (size_t kind = 0; kind < HTTP_KINDS; kind++) {
        add(&sum->kinds[kind].sum_ms, latency->kinds[kind].sum_ms);
        for (size_t i = 0; i <= HTTP_LATENCY_BOUNDS; i++)
            add(&sum->kinds[kind].buckets[i], latency->kinds[kind].buckets[i]);
    }
}

void http_latency_metrics(const struct http_latency *latency, const char *name, const char *labels,
                          struct buf *out)
{
    for (size_t kind = 0; kind < HTTP_KINDS; kind++) {
        const char *kind_name = kind_names[kind];
        uint64_t count = 0;
        for (size_t i = 0; i <= HTTP_LATENCY_BOUNDS; i++) {
            count += latency->kinds[kind].buckets[i];
            buf_addf(out, "%s_bucket{%skind=\"%s\",le=\"", name, labels, kind_name);
            if (i < HTTP_LATENCY_BOUNDS)
                buf_addf(out, "%g", bounds_ms[i] / 1000.0);
            else
                buf_adds(out, "+Inf");
            buf_addf(out, "\"} %" PRIu64 "\n", count);
        }

        buf_addf(out, "%s_sum{%skind=\"%s\"} %.3f\n", name, labels, kind_name,
                 (double)latency->kinds[kind].sum_ms / 1000);
        buf_addf(out, "%s_count{%skind=\"%s\"} %" PRIu64 "\n", name, labels, kind_name, count);
    }
}
