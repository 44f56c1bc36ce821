/*
 * Defines the statistics that each thread of `larder bench` collects, and the report that is
 * printed at the end.
 */
#pragma once

#include <stdint.h>

struct benchplan;
struct buf;

/* Durations are recorded in a log-linear histogram, as in HdrHistogram. Each power of two is
 * divided into 128 equal buckets, so a quantile is at most 1/128 (0.8%) too high. The maximum, the
 * mean and durations below 256 ns are exact. A histogram always takes 37 KiB. Durations above 2
 * hours and 26 minutes go into the last bucket. */
enum {
    BENCHHIST_BITS = 7, /* The number of bits of precision. */
    BENCHHIST_OCTAVES = 36,
    BENCHHIST_BUCKETS = (BENCHHIST_OCTAVES + 1) << BENCHHIST_BITS
};

/* A zeroed struct is an empty histogram. */
struct benchhist {
    uint64_t count;
    uint64_t sum_ns;
    uint64_t max_ns;
    uint64_t buckets[BENCHHIST_BUCKETS];
};

void benchhist_add(struct benchhist *hist, uint64_t ns);

/* Returns the quantile for `part`, which is between 0 and 1. The result is the upper bound of a
 * bucket, but never more than the maximum. Returns 0 if the histogram is empty. */
[[nodiscard]] uint64_t benchhist_quantile(const struct benchhist *hist, double part);

/* Returns the mean, or 0 if the histogram is empty. */
[[nodiscard]] uint64_t benchhist_mean(const struct benchhist *hist);

/* The reasons why an operation can fail, as X(enum name, name in the report). Scripts depend on the
 * names in the report. */
#define BENCH_FAULTS(X)                                                                            \
    X(BENCH_CONNECT, "connect")     /* No connection could be made. */                             \
    X(BENCH_BROKEN, "broken")       /* The connection closed too early. */                         \
    X(BENCH_TIMEOUT, "timeout")     /* The operation timed out. */                                 \
    X(BENCH_MALFORMED, "malformed") /* The response is not valid HTTP. */                          \
    X(BENCH_STATUS, "status")       /* The HTTP status is unexpected. */                           \
    X(BENCH_LENGTH, "length")       /* The object has the wrong length. */                         \
    X(BENCH_BYTES, "bytes")         /* The object has the wrong contents. */                       \
    X(BENCH_MD5, "md5")             /* The Content-MD5 header is wrong. */                         \
    X(BENCH_REDIRECT, "redirect")   /* A redirect is invalid or loops. */                          \
    X(BENCH_BAD_LIST, "list")       /* A list is invalid or not sorted. */                         \
    X(BENCH_LOCAL, "local")         /* The generator ran out of resources. */

enum bench_fault {
#define BENCH_FAULT_ENUM(name, text) name,
    BENCH_FAULTS(BENCH_FAULT_ENUM)
#undef BENCH_FAULT_ENUM
        BENCH_FAULT_COUNT
};

enum {
    BENCHSTATS_STATUSES = 1000, /* Enough for any three-digit HTTP status. */
    BENCHSTATS_EXAMPLE = 256,   /* The size of a message in `examples`, including its NUL. */
    BENCHSTATS_STEPS = 3        /* The number of steps in a cycle. */
};

/* The statistics of one thread, which need no lock. A zeroed struct is empty. */
struct benchstats {
    uint64_t operations; /* The number of successful operations. */
    uint64_t errors;     /* The number of failed operations. */
    uint64_t bytes;      /* Body bytes written and read. */
    /* Retries after a server closed an idle connection. These are not errors. */
    uint64_t reconnects;
    /* Operations in an open loop that never started, because no client was free. */
    uint64_t missed;
    uint64_t cpu_ns;  /* The generator's own CPU time. */
    uint64_t last_ns; /* The time at which the last operation ended, on the clock of bench_now(). */
    /* The latencies of successful operations. In an open loop, they are measured from the due
     * time. */
    struct benchhist latency;
    /* The latencies of a cycle's write, read and delete steps. */
    struct benchhist steps[BENCHSTATS_STEPS];
    /* The number of errors of each kind. The sum is `errors`. */
    uint64_t faults[BENCH_FAULT_COUNT];
    /* The number of BENCH_STATUS errors for each HTTP status. */
    uint64_t statuses[BENCHSTATS_STATUSES];
    /* The message of the first error of each kind, or "". */
    char examples[BENCH_FAULT_COUNT][BENCHSTATS_EXAMPLE];
};

/* Counts a failed operation. `status` is used only for BENCH_STATUS, and must be less than 1000.
 * `example` is kept if this is the first error of its kind. */
void benchstats_fail(struct benchstats *stats, enum bench_fault fault, int status,
                     const char *example);

/* Adds the statistics in `from` to `to`. */
void benchstats_merge(struct benchstats *to, const struct benchstats *from);

/* Appends the report of a run, either as text or as one line of JSON. */
void benchreport(const struct benchplan *plan, const struct benchstats *stats, uint64_t elapsed_ns,
                 bool interrupted, bool json, struct buf *out);
