/*
 * Remembers the keys whose copies may be all that is left after a rollback of the source: those
 * that the target had, and that differed from the source, when the doubt about its history began.
 * Every other object in the target was equal to the source's then, so it can follow the source.
 *
 * The set is not stored. After a restart, every key is withheld until the set has been found again.
 * The new set has each key of the old one whose copy still differs.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

struct extras;
struct rclone_remotes;

/* A zeroed set is not known. */
struct withheld {
    bool is_known;
    struct buf hashes; /* Of the names, sorted. A collision only withholds another key. */
    uint64_t seed;
};

/* Call these in this order to find the set. The first takes the extras and the objects that differ,
 * and returns false if it cannot list them. The second adds a key that has changed meanwhile, and
 * that the listings may therefore have missed. The third makes the set known. */
[[nodiscard]] bool withheld_begin(struct withheld *withheld, const struct extras *extras,
                                  const struct rclone_remotes *remotes);
void withheld_add(struct withheld *withheld, const struct extras *extras, const char *name);
void withheld_finish(struct withheld *withheld);

/* Returns true for every name while the set is not known. */
[[nodiscard]] bool withheld_has(const struct withheld *withheld, const char *name);

/* Moves the seen extras aside and copies the objects that differ, except for the withheld keys.
 * `prefix` is that of the source's keys. It does not tell the caller about a failure. */
void withheld_follow_others(const struct withheld *withheld, const struct extras *extras,
                            struct rclone_remotes *remotes, const struct buf *prefix);

void withheld_forget(struct withheld *withheld);
