/*
 * How many keys there are, how large, and of how many copies each can be read now. Counted in the
 * background, again and again, at a small share of a core; whoever asks gets the last count at
 * once.
 */
#ifndef LARDER_MASTER_CENSUS_H
#define LARDER_MASTER_CENSUS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct buf;
struct census;
struct worker;

enum { CENSUS_COPIES = 8 }; /* keys with so many copies and more are counted together */

struct census_count {
    uint64_t keys;         /* that readers see */
    uint64_t sized, bytes; /* those whose size the index has; the sum of these sizes */
    uint64_t unlinked;     /* hidden, their values kept */
    uint64_t doubtful;     /* have a replica that was lost or corrupted on a working disk */
    uint64_t reported;     /* have a bad replica that is not being repaired */
    uint64_t copies[CENSUS_COPIES + 1]; /* keys by copies within reach */
};

struct census_report {
    struct census_count count; /* of clients' keys */
    struct census_count own;   /* of the store's own: key_is_internal() */
    bool whole; /* all keys are in these. Else a volume or shard has come or gone, or the master was
                   started, and they are of those that were looked at since */
    uint64_t keys, sized, bytes; /* of `count` when it was last whole, or has come further */
    bool exact;                  /* `bytes` is of all keys */
    uint64_t given;              /* keys that had left for other shards by then, in this move */
    uint64_t age_ms;             /* since all was so for sure */
};

/* On `worker`'s loop, and the pool. NULL: no memory. */
struct census *census_new(struct worker *worker) MUST_CHECK;
/* On the worker's loop: no further page is read. */
void census_stop(void *job);
/* True where nothing is under way (after census_stop). */
bool census_idle(const void *job);
/* When the pool has ended, before the loop is freed. NULL is fine. */
void census_free(void *job);

/* Counts faster until the number of under-replicated keys stops changing. Any thread. */
void census_hurry(struct census *census);

/* Says that the bad replicas of a key have changed. The count is not `whole` until the keys have
 * been counted again, which then happens without delay. Any thread; does nothing if `census` is
 * NULL. */
void census_outdate(struct census *census);

/* Any thread. */
void census_look(struct census *census, struct census_report *report);
/* How many of the counted keys have fewer copies within reach than `wanted`. */
uint64_t census_below(const struct census_count *count, unsigned wanted) MUST_CHECK;

/* Appends "census":{…} as a member of a JSON object, with a comma behind it. */
void census_json(const struct census_report *report, unsigned wanted, struct buf *out);

#endif
