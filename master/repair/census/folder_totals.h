/*
 * Adds up the objects and bytes of the store, of each bucket, and of each folder at the top of a
 * bucket. All three are called folders here, and are named by their prefixes: "/", "/BUCKET/" and
 * "/BUCKET/FOLDER/". Every first part of a key counts as a bucket, whether or not S3 created it.
 *
 * Memory is bounded. The table has at most 65,535 buckets, and as many folders in buckets. A folder
 * that does not fit is still included in the total of its parent, and no total is ever partial.
 *
 * The functions do no locking. Several threads may read a finished table.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/protocol/reports/totals_report.h"

struct folder_totals;
struct meta;
struct record_view;

enum {
    TOTALS_PREFIX_MAX = 160,  /* A folder with a longer prefix does not fit. */
    TOTALS_PER_BUCKET = 1000, /* If a bucket has more folders, none of them is listed. */
};

struct totals_row {
    char prefix[TOTALS_PREFIX_MAX + 1];
    uint64_t figures[TOTAL_FIGURES];
};

/* The total of a folder, and some of the folders directly in it, in key order. */
struct totals_page {
    /* The caller sets these members, and zeroes the rest. */
    const char *prefix; /* "/" or "/BUCKET/". */
    const char *start;  /* Rows with a smaller prefix are skipped. */
    /* How many of the figures the caller may see. Unless that is all of them, a row is skipped if
     * those figures are 0. */
    size_t shown;
    size_t limit;
    struct totals_row *rows; /* Space for `limit` rows. */

    size_t count;
    char next[TOTALS_PREFIX_MAX + 1]; /* The `start` of the next page, or "" after the last. */
    uint64_t total[TOTAL_FIGURES];
    bool complete; /* `total` is known. */
    bool listed;   /* Every folder in `prefix` has a row, on this page or another. */
    /* census_get_totals() sets these two members. */
    bool current;    /* The index has not changed since the count began. */
    uint64_t age_ms; /* The time since the figures were last known to be accurate. */
};

[[nodiscard]] struct folder_totals *folder_totals_new(void);
/* Accepts NULL. */
void folder_totals_free(struct folder_totals *totals);

/* Adds a live key, which may be internal. `meta` is NULL if the index has no metadata for it. */
void folder_totals_add(struct folder_totals *totals, const char *key, size_t len,
                       const struct record_view *view, const struct meta *meta);
/* Prepares the table for reading. No key may be added afterwards. */
void folder_totals_finish(struct folder_totals *totals);
void folder_totals_read(const struct folder_totals *totals, struct totals_page *page);
