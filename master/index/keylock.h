/*
 * Locks of keys: whoever writes or deletes a key holds its lock from before it reads the record
 * until after its last commit. Nobody waits here: a second writer is told so, and may ask again.
 */
#ifndef LARDER_MASTER_KEYLOCK_H
#define LARDER_MASTER_KEYLOCK_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/format/key.h"

struct keylock;

struct keylock *keylock_new(void) MUST_CHECK;
void keylock_free(struct keylock *locks);

/* From now on no lock is given while closed(arg, key) says so; those that are held stay. Before the
 * first lock. */
void keylock_guard(struct keylock *locks, bool (*closed)(const void *arg, const struct key *key),
                   const void *arg);

/* False where another has it, or memory is short. From any thread. */
bool keylock_try(struct keylock *locks, const struct key *key) MUST_CHECK;
/* The same for work that no client has asked for. */
bool keylock_try_quietly(struct keylock *locks, const struct key *key) MUST_CHECK;
/* True where the key is locked by such work. */
bool keylock_is_quiet(struct keylock *locks, const struct key *key);
/* By whoever holds it, on any thread. */
void keylock_release(struct keylock *locks, const struct key *key);
/* Calls fn for each key that is held; it must not come here. */
void keylock_each(struct keylock *locks, void (*fn)(void *arg, const char *key, size_t len),
                  void *arg);

/* How many are held. */
size_t keylock_count(struct keylock *locks);

#endif
