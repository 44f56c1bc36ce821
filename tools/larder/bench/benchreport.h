/* What a thread of `larder bench` counts, and what is told of all of it in the end. */
#ifndef LARDER_TOOLS_BENCHREPORT_H
#define LARDER_TOOLS_BENCHREPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct benchplan;
struct buf;

/*
 * A histogram of durations, log-linear as HdrHistogram's: every power of two is cut into 128 equal
 * buckets, so a quantile is at most 1/128 (0.8 %) above the true one; below 256 ns it is exact, as
 * are the largest value and the mean. Fixed memory: 37 KiB, however much is recorded. Durations
 * above 2 hours and 26 minutes count in the last bucket.
 */
enum {
    BENCHHIST_BITS = 7, /* of precision */
    BENCHHIST_OCTAVES = 36,
    BENCHHIST_BUCKETS = (BENCHHIST_OCTAVES + 1) << BENCHHIST_BITS
};

/* Zero it to make an empty one. */
struct benchhist {
    uint64_t count;
    uint64_t sum_ns;
    uint64_t max_ns;
    uint64_t buckets[BENCHHIST_BUCKETS];
};

void benchhist_add(struct benchhist *hist, uint64_t ns);

/* The duration that the given part (0..1) of the recorded ones does not exceed: the upper end of
 * its bucket, never more than the largest. 0 for an empty histogram. */
uint64_t benchhist_quantile(const struct benchhist *hist, double part) MUST_CHECK;

/* 0 for an empty one. */
uint64_t benchhist_mean(const struct benchhist *hist) MUST_CHECK;

/*  Why an operation failed; each has one.
 *  X(name, member of the JSON output: keep them, others read them) */
#define BENCH_FAULTS(X)                                                                            \
    X(BENCH_CONNECT, "connect")     /* no connection */                                            \
    X(BENCH_BROKEN, "broken")       /* it ended before the answer did */                           \
    X(BENCH_TIMEOUT, "timeout")     /* no whole answer in time */                                  \
    X(BENCH_MALFORMED, "malformed") /* what came is no HTTP */                                     \
    X(BENCH_STATUS, "status")       /* another status than it should be */                         \
    X(BENCH_LENGTH, "length")       /* a value of the wrong length */                              \
    X(BENCH_BYTES, "bytes")         /* a value with wrong bytes */                                 \
    X(BENCH_MD5, "md5")             /* a Content-MD5 that is not the value's */                    \
    X(BENCH_REDIRECT, "redirect")   /* to nowhere, or without an end */                            \
    X(BENCH_DISORDER, "list")       /* a list that is none, or in disorder */                      \
    X(BENCH_LOCAL, "local")         /* this machine is short of memory or descriptors */

enum bench_fault {
#define BENCH_FAULT_ENUM(name, text) name,
    BENCH_FAULTS(BENCH_FAULT_ENUM)
#undef BENCH_FAULT_ENUM
        BENCH_FAULT_COUNT
};

/* STATUSES: all that three digits can be. EXAMPLE: bytes of a text with its NUL. */
enum { BENCHTALLY_STATUSES = 1000, BENCHTALLY_EXAMPLE = 256, BENCHTALLY_STEPS = 3 };

/* One a thread, without locks. Zero it to make an empty one. */
struct benchtally {
    uint64_t operations;    /* that succeeded */
    uint64_t errors;        /* operations that failed; operations + errors is all that ended */
    uint64_t bytes;         /* of values, written and read */
    uint64_t reconnects;    /* idle connections that a server had closed; no errors */
    uint64_t missed;        /* open loop: never begun, since no client was free */
    uint64_t cpu_ns;        /* that the generator took itself */
    uint64_t last_ns;       /* when the last operation ended; of CLOCK_MONOTONIC */
    struct benchhist whole; /* of those that succeeded; open loop: from when they were due */
    struct benchhist steps[BENCHTALLY_STEPS];             /* of a cycle: write, read, delete */
    uint64_t faults[BENCH_FAULT_COUNT];                   /* their sum is `errors` */
    uint64_t statuses[BENCHTALLY_STATUSES];               /* of the faults STATUS */
    char examples[BENCH_FAULT_COUNT][BENCHTALLY_EXAMPLE]; /* the first of each kind; "": none */
};

/* Counts a failed operation. `status` (three digits at most) counts for BENCH_STATUS; `example` is
 * kept where it is the first of its kind. */
void benchtally_fail(struct benchtally *stats, enum bench_fault fault, int status,
                     const char *example);

/* Adds all that `from` has. */
void benchtally_merge(struct benchtally *to, const struct benchtally *from);

/* Appends what is told of a run that took so long: for people, or as a line of JSON. */
void benchreport(const struct benchplan *plan, const struct benchtally *stats, uint64_t elapsed_ns,
                 bool interrupted, bool json, struct buf *out);

#endif
