/*
 * A deposit is a complete upload from a follower that is still a temporary file. It becomes an
 * object only if the leader adopts it; see larder-protocol(7), 'Deposits'. Nothing has been
 * acknowledged before that, so a deposit may be dropped at any time.
 *
 * All functions are thread-safe. Only deposits_add() and deposits_free() block.
 */
#pragma once

#include "common/protocol/trailer.h"
#include "volume/objects/writing.h"

enum {
    DEPOSITS_MAX = 1024, /* Each keeps up to four files open. */
    /* How long a deposit waits to be adopted. This covers the follower's waits for the slowest
     * volume server and for a leader, and the leader's wait for the key's lock. */
    DEPOSIT_KEEP_MS = 90000
};

struct deposits;

struct deposited {
    struct writing *writing;
    struct trailer trailer;
    uint64_t size;
};

struct deposit_counts {
    uint64_t waiting, adopted, discarded, expired;
};

[[nodiscard]] struct deposits *deposits_new(void);
/* Removes the remaining deposits. Accepts NULL. */
void deposits_free(struct deposits *deposits);

/* Keeps a write that `op` has begun as the deposit `id`. Takes ownership of the write, even on
 * failure. Returns ST_BUSY if there are too many deposits. */
[[nodiscard]] enum status deposits_add(struct deposits *deposits, const char *id,
                                       const struct store_op *op, const struct deposited *upload);
/* Hands the deposit's write over to `op`. Returns false if the disk of `op` has no such deposit. */
[[nodiscard]] bool deposits_take(struct deposits *deposits, const char *id,
                                 const struct store_op *op, struct deposited *upload);

/* These functions drop deposits, whose files the disks' threads then remove. */
void deposits_discard(struct deposits *deposits, const char *id, unsigned subvolume);
void deposits_expire(struct deposits *deposits, uint64_t now_ms);

struct deposit_counts deposits_count(struct deposits *deposits);
