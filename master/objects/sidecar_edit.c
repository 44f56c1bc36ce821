/*
 * The edit that changes a property of a version, and the check that keeps a locked version from
 * being destroyed. Both run while the object's own key is locked, so they exclude each other.
 *
 * The edit has these steps:
 *
 * 1. sidecar_begin() looks up the version with its present properties.
 * 2. version_found() checks the change, and stores the new sidecar with a nested PUT.
 * 3. sidecar_stored() reports the result.
 */
#include <stdlib.h>
#include <string.h>

#include "common/format/properties.h"
#include "common/format/stored_headers.h"
#include "master/buckets/object_lock.h"
#include "master/context.h"
#include "master/objects/put.h"
#include "master/objects/sidecar.h"
#include "master/objects/stored.h"
#include "master/objects/text_source.h"

#define LOCK_UNREADABLE                                                                            \
    "the version's object lock cannot be read, so nothing was changed. Try again later; 'larder "  \
    "status' shows which volumes are down"

struct sidecar_edit {
    struct edit edit;
    struct stored object;
    struct buf lines; /* the new properties */
    struct put_operation put;
};

static enum status sidecar_check(void *arg)
{
    const struct edit *edit = arg;
    return edit->named || edit->rec.state == KEY_LIVE ? ST_OK : ST_NOT_FOUND;
}

static void sidecar_stored(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct sidecar_edit *sidecar = arg;
    sidecar->edit.result.id = stored_version(&sidecar->object);
    edit_end(&sidecar->edit, st, why);
}

static void add_index_headers(void *arg, struct buf *lines)
{
    const struct sidecar_edit *sidecar = arg;
    if (!sidecar->put.headers)
        buf_adds(lines, buf_text(&sidecar->lines));
}

static enum status store_sidecar(struct sidecar_edit *sidecar)
{
    const struct edit *edit = &sidecar->edit;
    const struct buf *lines = &sidecar->lines;
    struct key key;
    struct http_source *source = NULL;
    if (lines->len && !(source = text_source_new(edit->worker->loop, lines->data, lines->len)))
        return ST_NO_MEMORY;
    sidecar->put =
        (struct put_operation){.source = source,
                               .headers = lines->len <= STORED_HEADERS_MAX ? lines->data : NULL,
                               .add_index_headers = add_index_headers,
                               .overwrite = true};
    const struct edit_operation op = {.request_id = edit->op.request_id,
                                      .put = &sidecar->put,
                                      .nested = true,
                                      .done = sidecar_stored,
                                      .arg = sidecar};
    enum status st = version_sidecar_key(&key, &edit->key, sidecar->object.rec.generation);
    return st ? st : edit_submit(edit->worker, &key, &put_flow, &op);
}

static enum status check_retention(const struct sidecar_edit *sidecar, const char **why)
{
    struct object_lock old, next;
    if (!object_lock_read(&old, sidecar->object.meta.headers) ||
        !object_lock_read(&next, buf_text(&sidecar->lines))) {
        *why = LOCK_UNREADABLE;
        return ST_UNAVAILABLE;
    }
    if (retention_may_change(&old.retention, &next.retention, loop_wall_ms(),
                             sidecar->edit.op.bypass_governance))
        return ST_OK;
    *why = old.retention.mode == RETENTION_COMPLIANCE
               ? "the version is locked in compliance mode, so its retention can only be extended"
               : "the version is locked in governance mode, so its retention can only be extended. "
                 "For any other change, send x-amz-bypass-governance-retention with an account "
                 "that has the admin permission";
    return ST_OBJECT_LOCKED;
}

static void version_found(void *arg, enum status st)
{
    struct sidecar_edit *sidecar = arg;
    const struct sidecar_operation *op = sidecar->edit.op.sidecar;
    const char *why = NULL;
    struct buf old = BUF_INIT;
    if (!st) {
        properties_select(&old, sidecar->object.meta.headers);
        properties_replace(&sidecar->lines, buf_text(&old), op->name, op->value);
        st = buf_ok(&old) && buf_ok(&sidecar->lines) ? ST_OK : ST_NO_MEMORY;
    }
    bool changes = !buf_equal(&old, &sidecar->lines);
    buf_free(&old);
    if (!st && !strcmp(op->name, PROPERTY_RETENTION))
        st = check_retention(sidecar, &why);
    if (!st && changes)
        st = store_sidecar(sidecar);
    if (st || !changes)
        sidecar_stored(sidecar, st, why, NULL);
}

static void sidecar_begin(void *arg)
{
    struct sidecar_edit *sidecar = arg;
    sidecar->object.key = sidecar->edit.key;
    sidecar->object.version = sidecar->edit.op.version;
    stored_find_eager(sidecar->edit.worker, &sidecar->object, version_found, sidecar);
}

static void sidecar_free(void *arg)
{
    struct sidecar_edit *sidecar = arg;
    stored_free(&sidecar->object);
    text_source_free(sidecar->put.source);
    buf_free(&sidecar->lines);
}

const struct edit_flow sidecar_flow = {.size = sizeof(struct sidecar_edit),
                                       .check = sidecar_check,
                                       .begin = sidecar_begin,
                                       .free = sidecar_free};

/* --- Enforcing the lock --- */

struct lock_check {
    struct edit *edit;
    struct stored object;
    void (*done)(void *edit, enum status st, const char *why);
};

/* Only a bucket with object lock can have locked versions. In any other bucket, a version can
 * therefore be deleted even if its replicas are lost. A version with an ID in a bucket without
 * versioning shows that the bucket's settings are missing. */
static bool may_have_locks(const struct edit *edit)
{
    const struct bucket_settings *settings =
        bucket_settings_of(edit->worker->master, edit->key.bytes, edit->key.len);
    return settings->unknown || object_lock_is_enabled(settings) ||
           (!settings->versioning && edit->op.version.kind != VERSION_NULL);
}

static void lock_found(void *arg, enum status st)
{
    struct lock_check *check = arg;
    struct object_lock lock;
    const char *why = NULL;
    if (!st && object_lock_read(&lock, check->object.meta.headers)) {
        why = object_lock_refusal(&lock, loop_wall_ms(), check->edit->op.bypass_governance);
        st = why ? ST_OBJECT_LOCKED : ST_OK;
    } else if (may_have_locks(check->edit)) {
        why = LOCK_UNREADABLE;
        st = ST_UNAVAILABLE;
    } else {
        st = ST_OK;
    }
    check->done(check->edit, st, why);
    stored_free(&check->object);
    free(check);
}

void sidecar_check_lock_eager(struct edit *edit,
                              void (*done)(void *edit, enum status st, const char *why))
{
    const struct record *rec = &edit->named->rec;
    if (naming_is_marker(rec->naming) || rec->state != KEY_LIVE) {
        done(edit, ST_OK, NULL);
        return;
    }
    struct lock_check *check = malloc(sizeof *check);
    if (!check) {
        done(edit, ST_NO_MEMORY, NULL);
        return;
    }
    *check = (struct lock_check){edit, {.key = edit->key, .version = edit->op.version}, done};
    stored_find_eager(edit->worker, &check->object, lock_found, check);
}
