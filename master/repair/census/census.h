/*
 * The census counts the keys, their total size, and how many replicas of each are available. It
 * also adds up each bucket. It counts repeatedly in the background, so that a caller can get the
 * latest result without waiting. Once it has a result, it uses only a small share of one core.
 */
#pragma once

#include <stdint.h>

#include "common/format/erasure/code_set.h"
#include "master/volumes/placement/redundancy.h"

struct store_status;
struct census;
struct index;
struct totals_page;
struct worker;

/* Keys with this many replicas or more are counted together. It is the highest --replicas. */
enum { CENSUS_REPLICAS = 16 };

struct census_count {
    uint64_t keys;         /* Live keys, which are those that readers can see. */
    uint64_t sized, bytes; /* The keys whose size is in the index, and the sum of those sizes. */
    uint64_t unlinked;     /* Keys that are soft-deleted. */
    uint64_t acknowledged; /* Keys whose loss is acknowledged. No other member includes them. */
    uint64_t doubtful;     /* Keys with a replica that was lost or corrupted on a working disk. */
    uint64_t reported;     /* Keys with a bad replica that is not being repaired. */
    uint64_t crowded;      /* Keys whose replicas span fewer zones than they could. */
    uint64_t confined;     /* Keys that lack no file, but would be lost with one zone. */
    struct redundancy weakest; /* The lowest redundancy of any key, if `keys` > 0. */
    /* Element N counts the keys with N available replicas. A coded key appears only in element 0,
     * and only if it cannot be read. */
    uint64_t replicas[CENSUS_REPLICAS + 1];
    uint64_t coded;       /* Keys whose best form is fragments. */
    uint64_t coded_below; /* Those of them that can be read, but have no complete form. */
    /* The remaining members include unlinked keys. */
    code_set codes;                    /* The codes of all fragments. */
    uint64_t awaiting, awaiting_bytes; /* The objects that await conversion, and their size. */
};

/* Returns true if a key with a bad file on a working disk is being repaired, and is not lost. */
static inline bool census_awaits_repair(const struct census_count *count)
{
    return count->doubtful > count->replicas[0] + count->reported;
}

struct census_report {
    struct census_count count;    /* The counts for clients' keys. */
    struct census_count internal; /* Those for key_is_internal(), and unlinked coded keys. */
    /*
     * True if the counts cover all keys and are current. It is false in these cases:
     *
     * - The master has started or the shards have changed, and no count has finished since. The
     *   counts then cover only the keys counted so far.
     * - The volumes have changed. The counts are usually updated within a second. If they cannot be
     *   (see census.c), the first case applies.
     * - census_invalidate() was called, and the keys have not been counted again yet.
     * - This master is a follower, some replicas await repair, and the index has changed.
     * - census_hurry() was called, and only the count in progress has found under-replicated keys.
     */
    bool complete;
    /* Totals from the last complete count, or from the count in progress if that has seen more
     * keys. */
    uint64_t keys, sized, bytes;
    bool exact; /* `bytes` includes every key. */
    /* The number of keys that the current shard move had sent to other shards by the end of the
     * count. */
    uint64_t moved;
    uint64_t age_ms; /* The time since the counts were last known to be accurate. */
};

/* Returns the number of keys of any kind that lack no file, but would be lost with one zone. */
static inline uint64_t census_confined(const struct census_report *report)
{
    return report->count.confined + report->internal.confined;
}

/* Creates the census, which runs on `worker`'s event loop and on the thread pool. */
[[nodiscard]] struct census *census_new(struct worker *worker);
/* Stops counting after the current page. Call it on the worker's event loop. */
void census_stop(void *job);
/* Returns true if no count is in progress. */
bool census_idle(const void *job);
/* Frees the census. Call it after the thread pool has ended and before the event loop is freed.
 * Accepts NULL. */
void census_free(void *job);

/* Counts faster until the number of under-replicated keys stops changing. May be called from any
 * thread. */
void census_hurry(struct census *census);

/* Records that the bad replicas of a key have changed. The keys are counted again without delay,
 * and the report is not `complete` until then. May be called from any thread. Does nothing if
 * `census` is NULL. */
void census_invalidate(struct census *census);

/* Copies the latest counts to `report`. May be called from any thread. */
void census_get_report(struct census *census, struct census_report *report);
/* Fills in `page` (folder_totals.h) from the last complete count. Leaves it unchanged if there is
 * none. May be called from any thread. */
void census_get_totals(struct census *census, struct totals_page *page);
/* Returns the number of keys that have neither `wanted` available replicas nor all fragments. */
[[nodiscard]] uint64_t census_below(const struct census_count *count, unsigned wanted);

/* Returns index_version(). May be called from any thread. */
[[nodiscard]] uint64_t census_index_version(struct index *index);

/* Sets `census`. */
void census_fill_status(const struct census_report *report, unsigned wanted,
                        struct store_status *status);
