/*
 * Decides whether the store's key (common/store_key/key_ring.h) encrypts a new object.
 *
 * It may do so only if no data disk gives the key away, and if the root password gives it back.
 * Each machine of `larder server` says in the roster how it keeps the secrets. For masters that run
 * without it, the operator vouches with --store-key.
 *
 * These functions must run on an event loop.
 */
#pragma once

#include "common/base/status.h"
#include "master/volumes/encryption_rule.h"

struct buf;
struct client_key;
struct key;
struct master;

/* Unless the key may encrypt, this appends the reason, without a final period. */
[[nodiscard]] enum key_use store_key_examine(const struct master *master, struct buf *why);
/* Returns whether the store has begun to encrypt with its key, and still can. */
[[nodiscard]] bool store_key_is_in_use(const struct master *master);
/* Returns whether the store can confirm AES256, because of its key or of its disks. If not, it
 * appends the reason like store_key_examine(). */
[[nodiscard]] bool store_can_encrypt(const struct master *master, struct buf *why);
/* Returns the key for new objects, or NULL without a cluster secret. */
const struct client_key *store_key_current(void);

/* Sets *key to the key with which the new object `name` is encrypted, or to NULL. The stored key
 * ring must have that key before it is used (objects/encryption/key_ring_change.h). After an error,
 * `why` has full sentences for the client. */
[[nodiscard]] enum status store_key_choose(const struct master *master, const struct key *name,
                                           bool is_requested, const struct client_key **key,
                                           struct buf *why);
