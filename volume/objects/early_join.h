/*
 * An early join concatenates the parts of a multipart upload in a temporary file while later parts
 * are still arriving. The real join (join.h) continues that file if its list begins with exactly
 * the same parts, and otherwise starts from the beginning. The parts are only read, so an early
 * join can be dropped at any time, and a crash loses nothing.
 *
 * An early join is dropped if no part arrives for a few seconds, if a part is replaced, deleted or
 * corrupt, if free space is short, or if the file system can share blocks and so does not need it.
 *
 * All functions are thread-safe. Only early_joins_take(), early_joins_wait() and early_joins_free()
 * block.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "volume/objects/store.h"

struct backfills;
struct early_joins;
struct path;
struct writing;

/* Identifies a part and its content. */
struct early_part {
    struct verified_file file;
    char md5[MD5_HEX + 1];
};
struct early_part early_part_of(const struct store_object *part);

/* `backfills` must outlive the result. */
[[nodiscard]] struct early_joins *early_joins_new(struct backfills *backfills);
/* Drops all early joins, and starts no new ones. */
void early_joins_stop(struct early_joins *joins);
/* Waits for the early joins to end. Returns false if one is still running, for example because its
 * disk hangs. */
[[nodiscard]] bool early_joins_wait(struct early_joins *joins, unsigned timeout_ms);
/* Stops the early joins, and waits without a limit until their files have been removed. Accepts
 * NULL. */
void early_joins_free(struct early_joins *joins);

/* These functions report that an object has been stored or is being deleted. They ignore objects
 * that are not parts. A placed part (in_place.h) only continues an early join that an ordinary
 * first part has begun. */
void early_joins_note_put(struct early_joins *joins, struct subvolumes *disks,
                          const struct path *path, uint64_t size, bool is_placed);
void early_joins_note_delete(struct early_joins *joins, const struct path *path);

/* Ends the early join that began with parts[0]. If it holds a prefix of `parts`, this returns its
 * write, which now belongs to `op` and has a deferred MD5, and sets *held to the number of parts in
 * it. Otherwise it returns NULL. */
[[nodiscard]] struct writing *early_joins_take(struct early_joins *joins, const struct store_op *op,
                                               const struct early_part *parts, size_t count,
                                               size_t *held);
