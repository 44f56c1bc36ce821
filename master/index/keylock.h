/*
 * This module provides a lock for each key. Code that changes a key holds its lock from before it
 * reads the record until after its last commit. Locking never blocks: if the key is already locked,
 * the attempt fails and the caller may retry.
 */
#pragma once

#include <stddef.h>

#include "common/format/objects/key.h"

struct keylock;

[[nodiscard]] struct keylock *keylock_new(void);
void keylock_free(struct keylock *locks);

/* Installs a callback that makes locking fail for any key for which it returns true. Locks that are
 * already held are not affected. Call this before the first lock is taken. */
void keylock_guard(struct keylock *locks, bool (*closed)(const void *arg, const struct key *key),
                   const void *arg);

/* Locks a key. Returns false if it is already locked, or if the guard refuses it. Thread-safe. */
[[nodiscard]] bool keylock_try(struct keylock *locks, const struct key *key);
/* Locks a key as keylock_try() does, but on behalf of background work. */
[[nodiscard]] bool keylock_try_background(struct keylock *locks, const struct key *key);
/* Works like that, for background work that a command awaits. Other background work that holds the
 * key gives it up, as it does for a client. */
[[nodiscard]] bool keylock_try_maintenance(struct keylock *locks, const struct key *key);
/* Locks a history key (common/format/objects/version.h) for a caller that holds the lock of the
 * object's own key. The guard is not asked, because a shard move waits for that lock anyway. */
[[nodiscard]] bool keylock_try_nested(struct keylock *locks, const struct key *key);
/* Returns true if the key is locked, and not by background work. */
bool keylock_held_by_client(struct keylock *locks, const struct key *key);
/* Returns true if background work that holds the key should give it up, because an edit has tried
 * to lock it since, or the guard now refuses it. */
[[nodiscard]] bool keylock_is_contended(struct keylock *locks, const struct key *key);
/* Records that the key and all its files are gone, and that the caller holds the lock only until
 * the index has removed the key's work entry. The lock then counts as that of background work. */
void keylock_mark_deleted(struct keylock *locks, const struct key *key);
/* Returns true if the key's lock has that mark, so that the key counts as absent. */
[[nodiscard]] bool keylock_is_deleted(struct keylock *locks, const struct key *key);
/* Releases a lock that the caller holds. Any thread may do this. */
void keylock_release(struct keylock *locks, const struct key *key);
/* Calls fn for each locked key. fn must not call into this module. */
void keylock_each(struct keylock *locks, void (*fn)(void *arg, const char *key, size_t len),
                  void *arg);

/* Returns the number of locked keys. */
size_t keylock_count(struct keylock *locks);
