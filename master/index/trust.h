/*
 * Decides how far the index may be trusted. Requests and background jobs ask three questions: may I
 * read, may I say that a key does not exist, and may I write? The table in trust.c has the answers.
 *
 * Two things can restrict the index, and an operation is allowed only if both allow it:
 *
 * - The votes of the volume servers (volumes/owners/votes.h), which start over with every process.
 * - The stored mark of a restored index (index_restored()), which lasts until the index has been
 *   reconciled with the volumes.
 *
 * All functions are thread-safe.
 */
#pragma once

#include "common/base/status.h"

struct master;

enum trust_state {
    TRUST_FULL,
    /* The votes lead to these states. */
    TRUST_CHECKING,    /* The first health checks are in progress. */
    TRUST_NO_QUORUM,   /* Too few volumes have responded to rule out a newer index. */
    TRUST_UNCONFIRMED, /* The index is empty, and most volumes have not responded. */
    TRUST_MIXED,       /* The index has keys, but some volumes belong to another store. */
    TRUST_NO_VOLUME,   /* The index is new, and no volume has accepted it. */
    TRUST_OTHER_STORE, /* The index is empty, and a volume belongs to another store. */
    TRUST_SUPERSEDED,  /* A newer copy of the index has taken over the volumes. */
    TRUST_SHARD_GONE,  /* This shard has left the store. */
    /* The mark leads to these states. */
    TRUST_MARKING,  /* The mark of an outdated copy is being committed. */
    TRUST_OUTDATED, /* The volumes have shown that the index is an outdated copy. */
    TRUST_RESTORED, /* An operator restored a backup, or asked for a reconciliation. */
    TRUST_STATES
};

/* --- May I read? --- */

/* Returns true if the keys that are in the index may be served. */
[[nodiscard]] bool trust_may_read(const struct master *master);
/* Returns true if a record must be confirmed with the volumes before it is served
 * (objects/confirm.h), because the object may have been replaced or deleted since. */
[[nodiscard]] bool trust_must_confirm(const struct master *master);
/* Returns true if an object may be served even though some replicas are missing, or a volume
 * cannot list its files. */
[[nodiscard]] bool trust_may_serve_in_doubt(const struct master *master);

/* --- May I say that a key does not exist? --- */

/* Returns the status for a key that is not in the index: ST_NOT_FOUND, or ST_LAGGING if the key
 * could exist anyway. */
[[nodiscard]] enum status trust_miss(const struct master *master);
/* Returns true if a listing may be served. */
[[nodiscard]] bool trust_may_list(const struct master *master);

/* --- May I write? --- */

/* Returns ST_OK if a client may change a key. Otherwise it returns ST_READ_ONLY, if the index must
 * be reconciled first, or ST_UNAVAILABLE, if it may be the wrong index or the master has
 * --founding. */
[[nodiscard]] enum status trust_check_write(const struct master *master);
/* Returns true if background jobs may act on the records. The votes do not restrict these jobs,
 * because they cannot change a disk that the master has not claimed. */
[[nodiscard]] bool trust_may_maintain(const struct master *master);
/* Returns true if the index may decide which disks to claim and which volumes are stale. A restored
 * index lacks changes, so it leaves that to `larder verify --repair` and the operator. */
[[nodiscard]] bool trust_may_judge_volumes(const struct master *master);
/* Returns true while the index has the stored mark, which `larder verify --repair` removes. */
[[nodiscard]] bool trust_needs_reconciling(const struct master *master);
/* Returns true once a volume has confirmed, since startup, that the index is not an outdated copy.
 * Until then, nothing may be removed on another shard because this index lacks a key. */
[[nodiscard]] bool trust_is_accepted(const struct master *master);

/* --- explanations --- */

/* Returns the state that the votes lead to. */
enum trust_state trust_voted(const struct master *master);
/* Returns the cause of a state for operators, and sets *advice. Returns NULL for TRUST_FULL. */
const char *trust_explain(const struct master *master, enum trust_state state, const char **advice);
/* Explains in `text` why the index is not trusted, and what to do. Returns `text`, or NULL if the
 * index is trusted. */
enum { TRUST_WHY = 512 };
const char *trust_why(const struct master *master, char text[TRUST_WHY]);

/* --- events --- */

void trust_set_voted(struct master *master, enum trust_state state);
void trust_note_accepted(struct master *master);
/* Ends TRUST_UNCONFIRMED immediately, so that a client can list what it has just written. */
void trust_note_write(struct master *master);
/* Returns true if a volume that has seen a newer index proves this one outdated. That is not so if
 * the index is marked already, or if another volume has accepted it: a mismatch after that is
 * blamed on the volume. */
[[nodiscard]] bool trust_would_be_outdated(const struct master *master);
/* Enters TRUST_MARKING. Returns false instead if the mark is not needed or is already on its way.
 * After true, the caller commits the mark, and then calls trust_end_marking(). */
[[nodiscard]] bool trust_begin_marking(struct master *master);
void trust_end_marking(struct master *master);
