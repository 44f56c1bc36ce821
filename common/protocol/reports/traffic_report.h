/* The response to GET /admin/traffic: who has used the store, and who was refused. No text contains
 * a control character, and the names of buckets and objects are percent-encoded. */
#pragma once

#include "common/protocol/wire.h"

enum { TRAFFIC_MINUTES = 60, TRAFFIC_REFUSALS = 50 };

/* The row for everything that has no row of its own. No real name contains a space. */
#define TRAFFIC_OTHERS "(all others)"
/* These stand for the policies that have no name. */
#define TRAFFIC_BUCKET_POLICY "(bucket policy)"
#define TRAFFIC_INLINE_POLICY "(inline policy)"

enum traffic_figure {
    TRAFFIC_REQUESTS,
    TRAFFIC_ERRORS,
    TRAFFIC_RECEIVED, /* The bytes in the bodies of requests. */
    TRAFFIC_SENT,     /* The bytes in the bodies of responses. */
    TRAFFIC_FIGURES
};

enum traffic_group { TRAFFIC_BY_ACCESS_KEY, TRAFFIC_BY_BUCKET, TRAFFIC_GROUPS };

struct traffic_row {
    const char *name;
    uint64_t figures[TRAFFIC_FIGURES];
};

struct traffic_rows {
    struct traffic_row *list;
    size_t count;
};

/* These are the members of the access log, except that the client has no port. */
enum refused_text {
    REFUSED_ACCESS_KEY,
    REFUSED_CLAIMED_ACCESS_KEY,
    REFUSED_CLIENT,
    REFUSED_OPERATION,
    REFUSED_ERROR,
    REFUSED_REASON,
    REFUSED_ACTION,
    REFUSED_POLICY,
    REFUSED_STATEMENT,
    REFUSED_BUCKET,
    REFUSED_OBJECT,
    REFUSED_TEXTS
};

/* The latest of `count` refusals that are alike. A text that does not apply is "". */
struct traffic_refusal {
    uint64_t time_ms, count;
    const char *texts[REFUSED_TEXTS];
    bool has_other_objects; /* Some of the refusals were not for REFUSED_OBJECT. */
};

/* A master whose requests the report lacks. */
struct traffic_gap {
    const char *master, *why;
};

struct traffic_report {
    struct wire_memory memory;
    uint64_t process;  /* A random number, which reveals a master that has two addresses. */
    uint64_t since_ms; /* The rows cover the requests from this Unix time on. */
    struct traffic_rows groups[TRAFFIC_GROUPS];
    /* All requests of the last hour. The current minute comes last. */
    uint64_t minutes[TRAFFIC_MINUTES][TRAFFIC_FIGURES];
    struct traffic_refusal *refusals; /* The newest comes first. */
    size_t refusal_count;
    struct traffic_gap *gaps;
    size_t gap_count;
};

void traffic_report_write(struct traffic_report *report, struct buf *out);
/* Reads a report, and takes over `json`, which may be NULL. Free `memory` even after a failure. */
[[nodiscard]] bool traffic_report_take(struct traffic_report *report, struct json *json);
/* Adds the counts and refusals of `part`, whose texts must outlive `sum`. */
void traffic_report_add(struct traffic_report *sum, const struct traffic_report *part);

/* Sorts the rows by a figure, and sums up those after the first `limit` in TRAFFIC_OTHERS, which
 * comes last. */
void traffic_rows_rank(struct traffic_rows *rows, enum traffic_figure figure, size_t limit);
/* Returns whether two refusals differ at most in their times and objects. */
[[nodiscard]] bool traffic_refusals_alike(const struct traffic_refusal *a,
                                          const struct traffic_refusal *b);
/* Counts an earlier refusal that is alike as part of `latest`. */
void traffic_refusal_add(struct traffic_refusal *latest, const struct traffic_refusal *earlier);

static inline void traffic_figures_add(uint64_t *restrict sum, const uint64_t *restrict figures)
{
    for (size_t i = 0; i < TRAFFIC_FIGURES; i++)
        sum[i] += figures[i];
}
