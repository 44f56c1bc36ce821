/* The *head* is the first line of a list. It has all that does not belong to a key. */
#pragma once

#include "common/protocol/wire.h"

enum { LIST_FORMAT = 1 };

/* What the status shows of a night. It counts current objects, relative to the night before. */
struct night_summary {
    uint64_t number;
    uint64_t objects, bytes, added, changed, deleted;
    uint64_t lacking; /* The versions that lack their file or their headers. */
};

struct hold_summary {
    uint64_t number; /* The last list before the store's history broke. */
    uint64_t lost;   /* The versions of that state that the store no longer has. */
};

/* A zeroed struct is an empty head. */
struct list_head {
    uint64_t format;
    uint64_t follows; /* The number of the previous list, or 0. */
    uint64_t lines;   /* How many lines follow, because a list may be cut between gzip's members. */
    bool is_checkpoint; /* This changes list has saved the progress of an unfinished night. */

    /* Each of these may be NULL. */
    const struct json *lineage; /* See api/lineage.h. */
    const struct json *buckets; /* See saved_settings.h. A changes list omits them if unchanged. */
    const struct json *store;   /* A night has the store's own settings and its access keys. */

    /* Only a night has the rest. */
    uint64_t scrubbed;            /* Which thirtieth of the files was checked last. */
    struct night_summary *nights; /* The earlier nights that TARGET has, and then this one. */
    struct hold_summary *holds;
    size_t night_count, hold_count;

    /* The job's choices (config.h), for a job that replaces it. Release 1.8.0 did not save them. */
    bool has_choices, is_nightly;
    uint64_t keep_seconds;

    struct wire_memory memory; /* This owns all of a parsed head. */
};

void head_format(struct buf *out, const struct list_head *head);
/* Fills a zeroed struct. Returns false if the text is no head. Call head_free() in both cases. */
[[nodiscard]] bool head_parse(struct list_head *head, const char *text, size_t len);
void head_free(struct list_head *head); /* Leaves an empty head. */

/* These return the summary of a night or a hold, or NULL. */
const struct night_summary *head_find_night(const struct list_head *head, uint64_t number);
const struct hold_summary *head_find_hold(const struct list_head *head, uint64_t number);
