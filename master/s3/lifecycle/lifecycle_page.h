/* Lists one page of a bucket's versions or uploads, and removes those that have expired. */
#pragma once

#include "master/buckets/lifecycle.h"
#include "master/objects/catalog.h"

enum { LIFECYCLE_PAGE = 256 }; /* The number of entries in a page. */

struct lifecycle_counts {
    uint64_t buckets, checked;
    uint64_t removed[LIFECYCLE_ROLES];
    uint64_t locked;            /* Expired versions that object lock has kept. */
    uint64_t protected_objects; /* Expired objects that --protect has kept. */
    uint64_t failed;
};

/* What is known from the newer versions of a key. */
struct lifecycle_history {
    struct key key;
    uint64_t successor_ms; /* The time of the next newer version. */
    /* The newest noncurrent objects that the pass has left, up to as many as a rule can keep. */
    struct version_id newer[LIFECYCLE_KEPT_MAX];
    size_t newer_count;
};

/* The caller owns this struct, which must start as zero. It sets the members up to `arg`. */
struct lifecycle_page {
    struct worker *worker;
    char bucket[KEY_BUCKET_MAX + 1];
    struct catalog catalog; /* Lists upload markers, unless its `versions` is set. */
    size_t name_offset;     /* Where the object's name begins in the listed keys. */
    /* The `after` of the listing's previous page. On the first page, its key is empty. */
    struct lifecycle_history before;
    bool stopped; /* No further edit is started. */
    void (*done)(void *arg);
    void *arg;
    struct lifecycle_counts counts;
    struct lifecycle_history after; /* The state at the end of this page. */
    struct parallel keys;           /* This member is private. */
};

/* Returns whether this master may act on lifecycle rules now. */
[[nodiscard]] bool lifecycle_page_may_work(const struct lifecycle_page *page);
/* Returns the bucket's rules, or NULL if it has none or they must not be used now. They are valid
 * until the event loop's current callback returns. */
[[nodiscard]] const struct lifecycle *lifecycle_page_rules(const struct lifecycle_page *page);
/* Processes the page, and calls `done` once. `catalog.next` is then empty if the listing has ended
 * or has failed. */
void lifecycle_page_start(struct lifecycle_page *page);
