/*
 * Finds the extras of `larder follow`: the objects that the target has and the source lacks. An
 * extra is "seen" if the watch has reported its deletion. The files in RCLONE_REMOVED are no
 * extras.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

struct rclone_remotes;

/* The caller sets the first four members, and zeroes the rest. */
struct extras {
    bool (*saw_deletion)(void *arg, const char *name);
    void *arg;
    size_t allowed;      /* At most this many unseen extras may be deleted. */
    bool is_whole_store; /* The files in RCLONE_RESERVED are then no extras. */

    size_t source_count, common_count, unseen_count;
    /* Names for rclone_delete(). `unseen` is complete only if it is allowed, but always has the
     * names for the log. */
    struct buf seen, unseen;
    struct buf expired; /* For removed_delete_expired(). */

    /* The sorted hashes of the source's names. A collision only postpones a deletion. */
    struct buf hashes;
    uint64_t seed;
    bool *is_common;         /* For each hash, whether the target has that name too. */
    struct buf extra_hashes; /* The hashes of all extras, unsorted. */
};

/* Orders items that begin with the hash of a name, for qsort() and bsearch(). */
int hash_order(const void *a, const void *b);

/* Call these in this order. They print an error and return false on failure. */
[[nodiscard]] bool extras_list_source(struct extras *extras, const char *source);
[[nodiscard]] bool extras_list_target(struct extras *extras, const struct rclone_remotes *remotes);

/* Returns whether extras_list_source() has found this name. */
[[nodiscard]] bool extras_source_has(const struct extras *extras, const char *name);
/* Returns whether both listings have this name. extras_list_differing() makes that unreliable. */
[[nodiscard]] bool extras_both_have(const struct extras *extras, const char *name);
/* Appends a line for each object that differs between the two sides. After a failure, `names` has
 * those that were found. */
[[nodiscard]] bool extras_list_differing(struct extras *extras,
                                         const struct rclone_remotes *remotes, struct buf *names);

/* These log the first 100 keys of some lines, or of the unseen extras. `prefix` is that of the
 * source's keys. */
void extras_log_names(const struct buf *names, const struct buf *prefix, const char *event);
void extras_log_unseen(const struct extras *extras, const struct buf *prefix, const char *event);

void extras_free(struct extras *extras);
