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

enum status history_mode(struct edit *edit UNUSED, struct history_mode *mode)
{
    *mode = (struct history_mode){.versioning = VERSIONING_NEVER};
    return ST_OK;
}

const struct bucket_settings *bucket_settings_of(const struct master *master UNUSED,
                                                 const char *path UNUSED, size_t len UNUSED)
{
    static struct bucket_settings none;
    return &none;
}

enum status object_lock_add_default(const struct bucket_settings *settings UNUSED,
                                    struct buf *lines UNUSED, uint64_t now_ms UNUSED)
{
    return ST_INTERNAL;
}

bool sidecar_occupies_generation_0(const struct master *master UNUSED, const struct key *key UNUSED)
{
    return false;
}

void sidecar_add_and_end(struct edit *edit, const char *headers UNUSED, const char *tags UNUSED)
{
    edit_end(edit, ST_INTERNAL, NULL);
}

void sidecar_check_lock_eager(struct edit *edit,
                              void (*done)(void *edit, enum status st, const char *why))
{
    done(edit, ST_OK, NULL);
}

enum status history_prepare(struct edit *edit UNUSED, const struct edit_flow **flow UNUSED)
{
    return ST_OK;
}

enum status history_next_generation(const struct edit *edit UNUSED, enum naming naming UNUSED,
                                    uint64_t now_ms UNUSED, uint64_t *generation UNUSED)
{
    return ST_INTERNAL;
}

void history_lock_for_put_eager(struct edit *edit, bool versioned UNUSED,
                                uint64_t generation UNUSED, enum naming naming UNUSED,
                                history_locked *locked)
{
    locked(edit, ST_OK);
}

void history_lock_for_delete_eager(struct edit *edit, history_locked *locked)
{
    locked(edit, ST_OK);
}

enum status history_displace(struct edit *edit UNUSED, enum naming naming UNUSED)
{
    return ST_INTERNAL;
}

enum status history_file_marker(struct edit *edit UNUSED, const struct meta *meta UNUSED)
{
    return ST_INTERNAL;
}

enum status history_want_abandoned(struct edit *edit UNUSED, struct version_id id UNUSED)
{
    return ST_INTERNAL;
}

enum status history_null_generation(const struct edit *edit, uint64_t *generation)
{
    *generation = edit->rec.generation;
    return edit->rec.location_count ? ST_OK : ST_NOT_FOUND;
}

void history_lock_version_eager(struct edit *edit, struct version_id id UNUSED,
                                history_locked *locked)
{
    locked(edit, ST_INTERNAL);
}

enum status history_entomb_abandoned(struct edit *edit UNUSED, struct version_id id UNUSED,
                                     struct edit_version **version UNUSED)
{
    return ST_INTERNAL;
}

struct edit_version *history_record(const struct edit *edit UNUSED, size_t i UNUSED)
{
    return NULL;
}

void history_add_changes(const struct edit *edit UNUSED, struct index_change *change UNUSED)
{
}

void history_release(struct edit *edit UNUSED)
{
}
