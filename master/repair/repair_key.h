/* What the janitor does for one key: removes its garbage, settles its tombstones, fills up its
 * copies. */
#ifndef LARDER_MASTER_REPAIR_KEY_H
#define LARDER_MASTER_REPAIR_KEY_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/format/key.h"

struct loop;
struct worker;

enum repair_key_end {
    REPAIR_KEY_DONE,  /* nothing is left to do for the key */
    REPAIR_KEY_MORE,  /* what was to be done now is done; more is to come */
    REPAIR_KEY_LATER, /* nothing could be done: a volume is away, no copy is good, or it is not due
                         yet */
    REPAIR_KEY_HOPELESS, /* see place_copies_is_hopeless() */
    REPAIR_KEY_BUSY      /* somebody else works on the key now */
};

/* Works on the loop of `worker`; from any thread. `copies`: also on its copies, where they are few,
 * suspect or bad; else on garbage and tombstones only. `done` is called once, on the loop `home`,
 * never before repair_key_start() returned; false: nothing will be called (no memory). */
bool repair_key_start(struct worker *worker, struct loop *home, const struct key *key,
                      bool fix_replicas, void (*done)(void *arg, enum repair_key_end end),
                      void *arg) MUST_CHECK;

#endif
