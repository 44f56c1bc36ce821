/*
 * This module moves or copies the replicas of a key to the locations that placement chooses.
 * REBALANCE uses it, and so does the janitor for under-replicated keys. It does the same for
 * fragments. If a record has several forms (forms.h), it completes the best and drops the others.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct key;
struct record;
struct worker;

/* Receives the number of files that were written, and their total size. */
typedef void place_replicas_done(void *arg, enum status st, size_t replicas, uint64_t bytes);

/*
 * Checks which replicas exist, copies the object to the wanted locations that lack one, and updates
 * `rec`. Surplus replicas become garbage that is due after the grace period. The intent is
 * committed before any copy starts, so a crash leaves no unknown files.
 *
 * The caller must hold the key's lock, and must commit the record afterwards, before any garbage is
 * removed. `key` and `rec` must stay valid until `done` is called.
 *
 * `done` is called once. Its status is ST_OK on success, ST_NOT_FOUND if the object cannot be read
 * now, ST_UNAVAILABLE if no volume can accept a salvaged replica, or the error that stopped the
 * job. In every case, `rec->bad` is updated to match the volumes' responses. If this function
 * returns an error, `done` is not called.
 */
[[nodiscard]] enum status place_replicas_start(struct worker *worker, const char *request,
                                               const struct key *key, struct record *rec,
                                               place_replicas_done *done, void *arg);

/*
 * Returns true if place_replicas_start() is worth calling for a key that is flagged as
 * under-replicated. Sends no requests. The call is worthwhile in any of these cases:
 *
 * - Some location can accept another replica now.
 * - At least --replicas of the record's locations count (volumes_keeps()), so the flag may only
 *   need to be cleared. That does not apply while the key is SPREADING_BLOCKED.
 * - None of them counts, so the object may have to be written from the index (rewrite.h).
 */
[[nodiscard]] bool place_replicas_would_help(struct worker *worker, const struct key *key,
                                             const struct record *rec);

/*
 * Returns true if only an operator can help. Sends no requests. There are two such cases:
 *
 * - The object cannot be read without files that are bad or on volumes that are gone.
 * - One replica is corrupt, and the record has no MD5 with which to check the others.
 */
[[nodiscard]] bool place_replicas_is_hopeless(struct worker *worker, const struct record *rec);
