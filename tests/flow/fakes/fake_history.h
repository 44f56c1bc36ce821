/* The history of a key in a bucket without versioning: it has no versions and no sidecar. */
#pragma once

#include "master/buckets/object_lock.h"
#include "master/index/keylock.h"
#include "master/objects/versions/history.h"
#include "master/objects/versions/history_change.h"
#include "master/objects/versions/sidecar.h"
#include "tests/flow/fakes/fake_base.h"

bool keylock_try_nested(struct keylock *locks, const struct key *key)
{
    return keylock_try(locks, key);
}

enum status history_mode(struct edit *, struct history_mode *mode)
{
    *mode = (struct history_mode){.versioning = VERSIONING_NEVER};
    return ST_OK;
}

const struct bucket_settings *bucket_settings_of(const struct master *, const char *, size_t)
{
    static struct bucket_settings none;
    return &none;
}

enum status object_lock_add_default(const struct bucket_settings *, struct buf *, uint64_t)
{
    return ST_INTERNAL;
}

bool sidecar_occupies_generation_0(const struct master *, const struct key *)
{
    return false;
}

void sidecar_add_and_end(struct edit *edit, const char *, const char *)
{
    edit_end(edit, ST_INTERNAL, NULL);
}

void sidecar_check_lock_eager(struct edit *edit,
                              void (*done)(void *edit, enum status st, const char *why))
{
    done(edit, ST_OK, NULL);
}

enum status history_prepare(struct edit *, const struct edit_flow **)
{
    return ST_OK;
}

enum status history_next_generation(const struct edit *, enum naming, uint64_t, uint64_t *)
{
    return ST_INTERNAL;
}

void history_lock_for_put_eager(struct edit *edit, bool, uint64_t, enum naming,
                                history_locked *locked)
{
    locked(edit, ST_OK);
}

void history_lock_for_delete_eager(struct edit *edit, history_locked *locked)
{
    locked(edit, ST_OK);
}

enum status history_displace(struct edit *, enum naming)
{
    return ST_INTERNAL;
}

enum status history_file_marker(struct edit *, const struct meta *)
{
    return ST_INTERNAL;
}

enum status history_want_abandoned(struct edit *, struct version_id)
{
    return ST_INTERNAL;
}

enum status history_null_generation(const struct edit *edit, uint64_t *generation)
{
    *generation = edit->rec.generation;
    return edit->rec.location_count ? ST_OK : ST_NOT_FOUND;
}

void history_lock_version_eager(struct edit *edit, struct version_id, history_locked *locked)
{
    locked(edit, ST_INTERNAL);
}

struct edit_version *history_entomb_abandoned(struct edit *, struct version_id)
{
    return NULL;
}

struct edit_version *history_record(const struct edit *, size_t)
{
    return NULL;
}

void history_add_changes(const struct edit *, struct index_change *)
{
}

void history_release(struct edit *)
{
}
