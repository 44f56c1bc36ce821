/*
 * This module turns a checkpoint into an index. The entries are written to a new LevelDB database
 * in DIR.checkpoint-new, next to the index directory DIR. When the new database is complete,
 * verified and synced, it replaces DIR. A crash at any point leaves either the old or the new index
 * intact.
 *
 * All functions block. On failure, those that take `why` store a message in it, unless `why` is
 * NULL.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/checkpoint/checkpoint.h"

struct buf;
struct checkpoint_load;

enum checkpoint_load_kind {
    /* Copies every entry unchanged, so that a master can continue from the state of another. */
    CHECKPOINT_LOAD_COPY,
    /* Restores a backup. Changes made after the backup are lost. The index gets a new ID and is
     * marked as restored (INDEX_RESTORED). Its sequence numbers start above any that were used
     * before. */
    CHECKPOINT_LOAD_RESTORE
};

/* Creates DIR.checkpoint-new, after removing the remains of an interrupted load. DIR itself is not
 * touched, and may be in use. */
[[nodiscard]] enum status checkpoint_load_begin(struct checkpoint_load **out, const char *dir,
                                                enum checkpoint_load_kind kind, struct buf *why);
/* A sink for a checkpoint reader. Its argument is the load. */
extern const struct checkpoint_sink checkpoint_load_sink;
/* Stores a message in `why` for the error `st` that the sink returned, unless `why` already has
 * one. Returns `st`. */
enum status checkpoint_load_explain(const struct checkpoint_load *load, enum status st,
                                    struct buf *why);
/* Discards all entries so far, so that another checkpoint can be loaded. */
[[nodiscard]] enum status checkpoint_load_restart(struct checkpoint_load *load);
/* Syncs and verifies the new index, after the last entry. DIR.checkpoint-new is then ready for the
 * swap, and the load can only be freed. Returns ST_CORRUPT if the data that is read back differs
 * from what was written. */
[[nodiscard]] enum status checkpoint_load_finish(struct checkpoint_load *load, struct buf *why);
/* Frees the load. If it was not finished, removes DIR.checkpoint-new. */
void checkpoint_load_free(struct checkpoint_load *load);

/* Durably replaces DIR with the finished DIR.checkpoint-new, and removes the old index. DIR must
 * not be open. */
[[nodiscard]] enum status checkpoint_load_swap(const char *dir, struct buf *why);
/* Completes or rolls back an interrupted swap, and removes leftover directories. A master calls
 * this before it opens DIR. Returns ST_OK if there is nothing to do. */
[[nodiscard]] enum status checkpoint_load_clean(const char *dir, struct buf *why);

/*
 * Downloads a checkpoint and loads it with CHECKPOINT_LOAD_COPY, for a master that joins a cluster.
 * The result is ready for checkpoint_load_swap(). DIR may be in use in the meantime, for example
 * for stale reads.
 *
 * `masters` is a NULL-terminated list of "http://host:port" URLs. `stopped`, which may be NULL, is
 * called regularly; if it returns true, the result is ST_CLOSED. On success, *head is the
 * checkpoint's header, and the master must apply the changes after head->sequence. The errors are
 * those of checkpoint_fetch(), ST_NO_SPACE and ST_IO.
 */
[[nodiscard]] enum status checkpoint_load_fetch(const char *const *masters, const char *dir,
                                                bool (*stopped)(void *arg), void *arg,
                                                struct checkpoint_header *head, struct buf *why);
