/*
 * The store's key ring (common/store_key/key_ring.h) is a setting of ACCOUNTS_BUCKET, in its
 * wrapped form. It is a setting of its own, so discarding the access keys leaves it alone. It
 * exists from just before the first encrypted object, and no change may drop a key.
 *
 * The functions must run on an event loop.
 */
#pragma once

#include "master/buckets/settings.h"

struct buf;
struct client_key;

extern const struct setting_kind stored_key_ring_kind;

/* Returns the wrapped form, or "". The rules of bucket_settings_of() apply. */
const char *stored_key_ring_text(const struct master *master);
/* Returns whether the store has a key ring, or had one that the index has lost. */
[[nodiscard]] bool stored_key_ring_exists(const struct master *master);
[[nodiscard]] bool stored_key_ring_has(const struct master *master, const struct client_key *key);
/* Returns whether the ring exists, but lacks a key of this process, or needs the previous secret.
 */
[[nodiscard]] bool stored_key_ring_is_outdated(const struct master *master);
