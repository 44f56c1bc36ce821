/*
 * A join builds one object from the parts of a multipart upload, which must all be on the same disk
 * as the new object. A join that fails leaves every listed part intact. The functions block.
 *
 * The list of parts has one line "MD5 /aa/bb/NAME" per part. They return ST_NOT_FOUND if
 * a part is missing, ST_DIGEST if a part has another MD5 or is corrupt, and ST_BAD_REQUEST if the
 * list is malformed.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/status.h"

struct early_joins;
struct local_copy;
struct store_op;
struct writing;

struct join {
    const struct store_op *op; /* Names the new object. */
    const struct local_copy *copy;
    const char *list;
    /* These members are set by join_measure(). */
    uint64_t size; /* The total size of the parts. */
    size_t parts;
    char md5[MD5_HEX + 1]; /* The MD5 of the last part. */
    bool is_unaligned;     /* A part begins inside a block, so its blocks cannot be shared. */
    /* The parts that are in their places in the shared file of one upload (in_place.h). */
    char upload[MD5_HEX + 1];
    size_t placed;
    uint64_t placed_size;
    struct buf identities; /* A struct early_part for each part. The caller frees this. */
    /* The parts that the new object already has, and their size. Set by join_adopt(). */
    size_t adopted;
    uint64_t adopted_size;
};

/* Counts the parts and adds up their sizes, without reading them. It does not use
 * join->copy->writing. */
[[nodiscard]] enum status join_measure(struct join *join);

/* Returns the write of an early join (early_join.h) that holds the first parts, or NULL. Call this
 * after join_measure(). */
[[nodiscard]] struct writing *join_adopt(struct join *join, struct early_joins *early);

/* Moves the parts that are ordinary files to their places, as far as the layout allows, and
 * measures again. That costs a sync per part, but needs free space for only one part at a time. */
[[nodiscard]] enum status join_move_to_places(struct join *join);

/* Makes a new write continue the shared file of the placed parts. Call this after join_measure().
 * If all parts must be copied, it still succeeds, but sets `placed` and `placed_size` to 0. */
[[nodiscard]] enum status join_take_placed(struct join *join, struct writing *writing);

/* Appends the parts to the new object, except for those that were adopted. */
[[nodiscard]] enum status join_parts(struct join *join);
