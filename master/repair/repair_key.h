/*
 * Does the janitor's work for one key: removes its garbage, finishes its deletion, and creates its
 * missing replicas.
 */
#pragma once

#include "common/format/objects/key.h"

struct attempts;
struct loop;
struct worker;

enum repair_key_result {
    REPAIR_KEY_DONE, /* The key has no work left. */
    REPAIR_KEY_MORE, /* The work that was due is done, but more remains. */
    /* No progress was possible: a volume is offline, no replica is intact, or nothing is due
     * yet. */
    REPAIR_KEY_LATER,
    REPAIR_KEY_UNREPAIRABLE, /* See place_replicas_is_hopeless(). */
    REPAIR_KEY_BUSY          /* The key's lock was not available. */
};

/*
 * Starts work on the key, on `worker`'s event loop. May be called from any thread.
 *
 * Garbage and tombstones are always handled. If `fix_replicas` is set, the key is also repaired if
 * it is under-replicated, or if a replica is known or suspected to be missing or corrupt. Work that
 * must wait for a change (attempts.h) is skipped.
 *
 * `done` is called once, on the loop `home`.
 */
void repair_key_start(struct worker *worker, struct loop *home, struct attempts *attempts,
                      const struct key *key, bool fix_replicas,
                      void (*done)(void *arg, enum repair_key_result end), void *arg);
