/*
 * This module downloads a checkpoint from a running master (GET /admin/checkpoint) and passes it to
 * a checkpoint reader. An interrupted download is resumed. The call blocks, so it must not run on
 * an event loop.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct buf;
struct checkpoint_reader;

struct checkpoint_fetch {
    /* A NULL-terminated list of "http://host:port" URLs. A master that does not respond is skipped.
     * Only the master that started a checkpoint can resume it. */
    const char *const *masters;
    struct checkpoint_reader *reader; /* A new reader, or one whose download was interrupted. */
    /* Called if the master cannot resume the download, because it no longer has that checkpoint.
     * The callback must discard everything received so far, because a new checkpoint follows. An
     * error ends the fetch. May be NULL. */
    enum status (*restart)(void *arg);
    /* Called whenever data arrives, and at least once a second otherwise. If it returns true, the
     * fetch ends. May be NULL. */
    bool (*stopped)(void *arg);
    void *arg;
    /* Fetch only this master's shard. If false, a store with several shards refuses the request. */
    bool local;
    unsigned timeout_ms; /* Give up if no block arrives for this long. 0 means 60 seconds. */
};

/*
 * Downloads a checkpoint. Returns ST_OK when it is complete, or one of these errors:
 *
 * - ST_CLOSED if the `stopped` callback returned true.
 * - ST_UNAVAILABLE if a master is unreachable when the timeout expires. If the download has not
 *   started and the last master in the list is unreachable, this error is returned at once.
 * - ST_PEER or ST_PEER_TIMEOUT if the download was refused, or failed repeatedly.
 * - ST_CORRUPT or ST_NOT_IMPLEMENTED; see checkpoint_reader_error().
 * - ST_BUSY if no HTTP client can be created, normally for lack of descriptors.
 * - An error from the reader's sink or from the `restart` callback.
 *
 * On failure, a message is appended to `why`, which may be NULL. If the sink failed, the caller
 * must supply the message instead. Nothing is logged.
 */
[[nodiscard]] enum status checkpoint_fetch(const struct checkpoint_fetch *fetch, struct buf *why);
