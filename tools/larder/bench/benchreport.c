/*
 * Collects the statistics of `larder bench`, and formats its report. The text report shows
 * latencies in milliseconds, and the JSON report in microseconds. Scripts parse both.
 *
 * Both reports include the generator's own CPU use. If the generator's threads are saturated, the
 * results measure the generator and not the server, and the text report warns about that.
 */
#include "tools/larder/bench/benchreport.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "tools/larder/bench/benchplan.h"
#include "tools/larder/terminal/output.h"

static const char *const ops[] = {
#define OP_TEXT(name, text, method) text,
    BENCH_OPS(OP_TEXT)};
static const char *const faults[] = {
#define FAULT_TEXT(name, text) text,
    BENCH_FAULTS(FAULT_TEXT)};
static const char *const steps[BENCHSTATS_STEPS] = {"write", "read", "delete"};

/* --- Histograms --- */

/* The bucket is determined by the position of the duration's highest set bit (its octave) and the
 * BENCHHIST_BITS bits below it, as in Gil Tene's HdrHistogram. This takes only shifts, and no
 * division. */

void benchhist_add(struct benchhist *hist, uint64_t ns)
{
    const uint64_t longest = ((uint64_t)1 << (BENCHHIST_OCTAVES + BENCHHIST_BITS)) - 1;
    uint64_t clamped = ns < longest ? ns : longest;
    unsigned octave = 0;
    if (clamped >> BENCHHIST_BITS)
        octave = 63U - (unsigned)__builtin_clzll(clamped) - BENCHHIST_BITS;
    hist->buckets[((size_t)octave << BENCHHIST_BITS) + (size_t)(clamped >> octave)]++;

    hist->count++;
    hist->sum_ns += ns;
    if (ns > hist->max_ns)
        hist->max_ns = ns;
}

/* Returns the longest duration that falls into the bucket. */
static uint64_t bucket_max(size_t bucket)
{
    if (bucket >> (BENCHHIST_BITS + 1) == 0)
        return bucket;
    unsigned octave = (unsigned)(bucket >> BENCHHIST_BITS) - 1;
    uint64_t within = bucket - ((uint64_t)octave << BENCHHIST_BITS);
    return ((within + 1) << octave) - 1;
}

/* The result is the sample at rank ceil(part * count), counting from 1 for the smallest. For
 * example, p50 of two samples is the smaller one, and p99.9 of ten samples is the largest. The last
 * bucket has no upper bound, so a quantile in it is reported as the maximum. */
uint64_t benchhist_quantile(const struct benchhist *hist, double part)
{
    double exact = part * (double)hist->count;
    uint64_t rank = (uint64_t)exact;
    if ((double)rank < exact || rank == 0)
        rank++;

    uint64_t seen = 0;
    for (size_t i = 0; i + 1 < BENCHHIST_BUCKETS; i++) {
        seen += hist->buckets[i];
        if (seen >= rank)
            return bucket_max(i) < hist->max_ns ? bucket_max(i) : hist->max_ns;
    }
    return hist->max_ns;
}

uint64_t benchhist_mean(const struct benchhist *hist)
{
    return hist->count ? hist->sum_ns / hist->count : 0;
}

static void merge_hist(struct benchhist *to, const struct benchhist *from)
{
    to->count += from->count;
    to->sum_ns += from->sum_ns;
    if (from->max_ns > to->max_ns)
        to->max_ns = from->max_ns;
    for (size_t i = 0; i < BENCHHIST_BUCKETS; i++)
        to->buckets[i] += from->buckets[i];
}

/* --- Statistics --- */

void benchstats_fail(struct benchstats *stats, enum bench_fault fault, int status,
                     const char *example)
{
    stats->errors++;
    stats->faults[fault]++;
    if (fault == BENCH_STATUS)
        stats->statuses[status]++;
    if (!stats->examples[fault][0])
        (void)snprintf(stats->examples[fault], BENCHSTATS_EXAMPLE, "%s", example);
}

void benchstats_merge(struct benchstats *to, const struct benchstats *from)
{
    to->operations += from->operations;
    to->errors += from->errors;
    to->bytes += from->bytes;
    to->reconnects += from->reconnects;
    to->missed += from->missed;
    to->cpu_ns += from->cpu_ns;
    if (from->last_ns > to->last_ns)
        to->last_ns = from->last_ns;

    merge_hist(&to->latency, &from->latency);
    for (int i = 0; i < BENCHSTATS_STEPS; i++)
        merge_hist(&to->steps[i], &from->steps[i]);

    for (int i = 0; i < BENCH_FAULT_COUNT; i++) {
        to->faults[i] += from->faults[i];
        if (!to->examples[i][0])
            memcpy(to->examples[i], from->examples[i], BENCHSTATS_EXAMPLE);
    }
    for (int i = 0; i < BENCHSTATS_STATUSES; i++)
        to->statuses[i] += from->statuses[i];
}

/* --- The report --- */

/* Returns the rate per second, or 0 if no time has passed. */
static double per_second(double amount, uint64_t elapsed_ns)
{
    return elapsed_ns ? amount / ((double)elapsed_ns / 1e9) : 0;
}

/* Returns a quantile in multiples of `unit` nanoseconds. */
static double quantile_in(const struct benchhist *hist, double part, double unit)
{
    return (double)benchhist_quantile(hist, part) / unit;
}

static void text_latency(struct buf *out, const char *title, const struct benchhist *hist)
{
    buf_addf(out, "%-12s p50 %.3f  p90 %.3f  p99 %.3f  p99.9 %.3f  max %.3f  mean %.3f ms\n", title,
             quantile_in(hist, 0.5, 1e6), quantile_in(hist, 0.9, 1e6), quantile_in(hist, 0.99, 1e6),
             quantile_in(hist, 0.999, 1e6), (double)hist->max_ns / 1e6,
             (double)benchhist_mean(hist) / 1e6);
}

/* Appends the error counts, with an example of each kind to show where to investigate. */
static void text_faults(struct buf *out, const struct benchstats *stats)
{
    buf_adds(out, "errors       ");
    progress_number(out, stats->errors);
    buf_addc(out, '\n');

    for (int i = 0; i < BENCH_FAULT_COUNT; i++) {
        if (!stats->faults[i])
            continue;
        buf_addf(out, "  %-10s ", faults[i]);
        progress_number(out, stats->faults[i]);
        buf_addf(out, "  first: %s\n", stats->examples[i]);
    }

    for (int i = 0; i < BENCHSTATS_STATUSES; i++)
        if (stats->statuses[i])
            buf_addf(out, "  HTTP %d: %" PRIu64 " times\n", i, stats->statuses[i]);
}

/* Appends the report for people. */
static void report_text(const struct benchplan *plan, const struct benchstats *stats,
                        uint64_t elapsed_ns, bool interrupted, struct buf *out)
{
    double cores = per_second((double)stats->cpu_ns / 1e9, elapsed_ns);

    buf_addf(out, "%s at %s%s%.*s%s, %u clients, ", ops[plan->op], url_scheme(), plan->host,
             plan->base_len, plan->base, plan->prefix, plan->clients);
    if (plan->rate)
        buf_addf(out, "open loop at %" PRIu64 "/s, ", plan->rate);
    buf_addf(out, "%.2f s%s\n", (double)elapsed_ns / 1e9, interrupted ? ", interrupted" : "");

    buf_adds(out, "operations   ");
    progress_number(out, stats->operations);
    buf_addf(out, ", %.1f/s", per_second((double)stats->operations, elapsed_ns));
    if (stats->bytes)
        buf_addf(out, ", %.2f MB/s of object data",
                 per_second((double)stats->bytes / 1e6, elapsed_ns));
    buf_addc(out, '\n');

    text_latency(out, "latency", &stats->latency);
    for (int i = 0; plan->op == BENCH_CYCLE && i < BENCHSTATS_STEPS; i++)
        text_latency(out, steps[i], &stats->steps[i]);

    text_faults(out, stats);
    if (stats->missed)
        buf_addf(out,
                 "missed       %" PRIu64 " operations were due but never started: no client was "
                 "free\n",
                 stats->missed);
    if (stats->reconnects)
        buf_addf(out, "reconnects   %" PRIu64 " (the server had closed an idle connection)\n",
                 stats->reconnects);

    buf_addf(out, "generator    %.2f cores used by %u threads%s\n", cores, plan->threads,
             cores > 0.9 * plan->threads ? ": it is the bottleneck; increase --threads" : "");
}

static void json_latency(struct buf *out, const char *name, const struct benchhist *hist)
{
    json_open_object(out, name);
    json_put_uint(out, "count", hist->count);
    json_put_decimal(out, "mean", (double)benchhist_mean(hist) / 1e3, 3);
    json_put_decimal(out, "p50", quantile_in(hist, 0.5, 1e3), 3);
    json_put_decimal(out, "p90", quantile_in(hist, 0.9, 1e3), 3);
    json_put_decimal(out, "p99", quantile_in(hist, 0.99, 1e3), 3);
    json_put_decimal(out, "p999", quantile_in(hist, 0.999, 1e3), 3);
    json_put_decimal(out, "max", (double)hist->max_ns / 1e3, 3);
    json_close_object(out);
}

/* Appends the error counts and examples. Kinds of error that did not occur are omitted. */
static void json_faults(struct buf *out, const struct benchstats *stats)
{
    json_open_object(out, "faults");
    for (int i = 0; i < BENCH_FAULT_COUNT; i++)
        if (stats->faults[i])
            json_put_uint(out, faults[i], stats->faults[i]);
    json_close_object(out);

    json_open_object(out, "statuses");
    for (int i = 0; i < BENCHSTATS_STATUSES; i++) {
        char status[16];
        if (!stats->statuses[i])
            continue;
        (void)snprintf(status, sizeof status, "%d", i);
        json_put_uint(out, status, stats->statuses[i]);
    }
    json_close_object(out);

    json_open_object(out, "examples");
    for (int i = 0; i < BENCH_FAULT_COUNT; i++)
        if (stats->faults[i])
            json_put_text(out, faults[i], stats->examples[i]);
    json_close_object(out);
}

/*
 * Appends the report as one line of JSON. Scripts depend on the members, so do not rename or remove
 * any. "steps_us" appears only for a cycle.
 *
 *   {"op", "url", "clients", "threads", "rate_wanted", "interrupted", "seconds", "operations",
 *    "errors", "missed", "reconnects", "per_second", "bytes", "mb_per_second", "generator_cores",
 *    "latency_us": {"count", "mean", "p50", "p90", "p99", "p999", "max"},
 *    "steps_us": {"write": {like latency_us}, "read": {…}, "delete": {…}},
 *    "faults": {KIND: N, …}, "statuses": {"503": N, …}, "examples": {KIND: TEXT, …}}
 */
static void report_json(const struct benchplan *plan, const struct benchstats *stats,
                        uint64_t elapsed_ns, bool interrupted, struct buf *out)
{
    SCOPED_BUF url = {};
    url_begin(&url, plan->host, "");
    buf_add(&url, plan->base, (size_t)plan->base_len);

    json_begin(out);
    json_put_text(out, "op", ops[plan->op]);
    json_put_text(out, "url", buf_text(&url));
    json_put_uint(out, "clients", plan->clients);
    json_put_uint(out, "threads", plan->threads);
    if (plan->rate)
        json_put_uint(out, "rate_wanted", plan->rate);
    else
        json_put_raw(out, "rate_wanted", "null");

    json_put_bool(out, "interrupted", interrupted);
    json_put_decimal(out, "seconds", (double)elapsed_ns / 1e9, 6);
    json_put_uint(out, "operations", stats->operations);
    json_put_uint(out, "errors", stats->errors);
    json_put_uint(out, "missed", stats->missed);
    json_put_uint(out, "reconnects", stats->reconnects);
    json_put_decimal(out, "per_second", per_second((double)stats->operations, elapsed_ns), 3);
    json_put_uint(out, "bytes", stats->bytes);
    json_put_decimal(out, "mb_per_second", per_second((double)stats->bytes / 1e6, elapsed_ns), 3);
    json_put_decimal(out, "generator_cores", per_second((double)stats->cpu_ns / 1e9, elapsed_ns),
                     3);

    json_latency(out, "latency_us", &stats->latency);
    if (plan->op == BENCH_CYCLE) {
        json_open_object(out, "steps_us");
        for (int i = 0; i < BENCHSTATS_STEPS; i++)
            json_latency(out, steps[i], &stats->steps[i]);
        json_close_object(out);
    }

    json_faults(out, stats);
    json_close_object(out);
    json_break(out);
}

void benchreport(const struct benchplan *plan, const struct benchstats *stats, uint64_t elapsed_ns,
                 bool interrupted, bool json, struct buf *out)
{
    if (json)
        report_json(plan, stats, elapsed_ns, interrupted, out);
    else
        report_text(plan, stats, elapsed_ns, interrupted, out);
}
