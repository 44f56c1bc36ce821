/*
 * Asks a master what an object file without an MD5 attribute should contain (larder-design(7),
 * 'Missing attributes'). All functions may be called on any thread.
 */
#pragma once

#include <stdint.h>

#include "common/base/pool.h"
#include "volume/objects/store.h"

struct access_list;
struct lookups;

struct lookup {
    /* Set by the caller: */
    const struct store_op *op;
    struct store_object *object; /* receives the MD5 and the stored headers that it lacks */
    /* The result: */
    bool found;
    bool failed;   /* No master gave a definite response, so a retry may succeed. */
    bool has_size; /* The index has a size. */
    /* The index's size differs from the file's. Either one may be wrong, because the master may
     * have taken its size from a truncated replica. */
    bool other_size;
    /* Private: */
    struct lookups *lookups;
    uint64_t queued_ms;
    struct pool_job job;
    void (*done)(void *arg);
    void *arg;
};

/* `masters` must outlive the result. Returns NULL if no thread can be started. */
[[nodiscard]] struct lookups *lookups_new(struct access_list *masters);
/* Waits for the lookups that were started. NULL is allowed. */
void lookups_free(struct lookups *lookups);

/* Returns true if the file has no MD5 attribute and a master should be asked for the MD5. Returns
 * false if the attributes are malformed, if the disk cannot store attributes, or if a master
 * recently had no MD5 for this file. A fragment is useless without its MD5, so it is looked up on
 * any disk. The function does not block. */
[[nodiscard]] bool lookup_is_needed(struct lookups *lookups, const struct lookup *lookup);
/* Asks a master, and blocks for a few seconds at most. It does not touch the file. */
void lookup_run(struct lookups *lookups, struct lookup *lookup);
/* Calls lookup_run() on a thread of the lookups' own pool, and then calls `done` on `loop`. */
void lookup_start(struct lookups *lookups, struct lookup *lookup, struct loop *loop,
                  void (*done)(void *arg), void *arg);
