/* A fake lock for one key. It checks that each lock is released exactly once, by its holder. */
#pragma once

#include "common/format/objects/key.h"
#include "master/index/keylock.h"
#include "tests/flow/fakes/fake_base.h"

static struct {
    bool taken;              /* Another request holds the lock. */
    bool held;               /* The flow under test holds the lock. */
    bool quiet;              /* The janitor holds the lock. */
    bool is_deleted;         /* The last commit of a DELETE holds the lock. */
    bool is_for_maintenance; /* The flow has asked for the lock with keylock_try_maintenance(). */
    /* Background work may lock one version key in addition. */
    bool version_taken, version_held;
} fake_lock;

bool keylock_try(struct keylock *, const struct key *)
{
    if (fake_lock.taken || fake_lock.quiet || fake_lock.is_deleted)
        return false;
    ck_assert(!fake_lock.held);
    fake_lock.held = true;
    note("lock");
    return true;
}

bool keylock_try_background(struct keylock *locks, const struct key *key)
{
    if (!fake_lock.held || !key_is_internal(key->bytes, key->len))
        return keylock_try(locks, key);
    ck_assert(!fake_lock.version_held);
    fake_lock.version_held = !fake_lock.version_taken;
    return fake_lock.version_held;
}

bool keylock_try_maintenance(struct keylock *locks, const struct key *key)
{
    fake_lock.is_for_maintenance = true;
    return keylock_try(locks, key);
}

bool keylock_held_by_client(struct keylock *, const struct key *)
{
    return fake_lock.taken;
}

void keylock_mark_deleted(struct keylock *, const struct key *)
{
    ck_assert(fake_lock.held);
    fake_lock.is_deleted = true;
}

bool keylock_is_deleted(struct keylock *, const struct key *)
{
    return fake_lock.is_deleted;
}

void keylock_release(struct keylock *, const struct key *key)
{
    if (fake_lock.version_held && key_is_internal(key->bytes, key->len)) {
        fake_lock.version_held = false;
        return;
    }
    ck_assert_msg(fake_lock.held, "a lock is released that is not held");
    fake_lock.held = fake_lock.is_deleted = false;
    note("unlock");
}
