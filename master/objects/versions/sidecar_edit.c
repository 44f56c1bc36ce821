/*
 * The edit that changes a property of a version, and the check that keeps a locked version from
 * being destroyed. Both run while the object's own key is locked, so they exclude each other.
 *
 * The edit has these steps:
 *
 * 1. sidecar_begin() deals with failed writes, which a rebuild would prefer to the version.
 * 2. find_version() looks up the version with its present properties.
 * 3. version_found() checks the change.
 * 4. store_and_end() stores the new sidecar, and reports the result.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "common/store_key/masked_digests.h"
#include "master/buckets/object_lock.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/failed_write.h"
#include "master/objects/put/put.h"
#include "master/objects/stored.h"
#include "master/objects/text_source.h"
#include "master/objects/versions/sidecar.h"
#include "master/volumes/webdav_limits.h"

#define LOCK_UNREADABLE                                                                            \
    "the version's object lock cannot be read, so nothing was changed. Try again later; 'larder "  \
    "status' shows which volumes are down"

#define LOCK_LOST                                                                                  \
    "the version's object lock was lost with all replicas of its sidecar, so nothing was "         \
    "changed. Set its legal hold or its retention again; see larder-recovery(7)"

/* Returns whether the version may have an object lock, which is possible only in a bucket with
 * object lock. In any other bucket, a version can therefore be deleted even if its replicas are
 * lost. The result is true if the bucket's settings are unknown or missing. A version with an ID in
 * a bucket without versioning shows that they are missing. */
static bool may_have_locks(const struct edit *edit, struct version_id version)
{
    const struct bucket_settings *settings =
        bucket_settings_of(edit->worker->master, edit->key.bytes, edit->key.len);
    return settings->unknown || object_lock_is_enabled(settings) ||
           (!settings->versioning && version.kind != VERSION_NULL);
}

/* --- Storing a sidecar --- */

struct storing {
    struct edit *edit;
    struct buf lines;
    struct put_operation put;
    const char *stamp;
};

static void storing_free(struct storing *storing)
{
    text_source_free(storing->put.source);
    buf_free(&storing->lines);
    free(storing);
}

static void sidecar_stored(void *arg, enum status st, const char *why, const char *)
{
    struct storing *storing = arg;
    edit_end(storing->edit, st, why);
    storing_free(storing);
}

/* Adds what only the index stores: the properties if they do not fit into the stored headers, and
 * the import's stamp. */
static void add_index_headers(void *arg, struct buf *lines)
{
    const struct storing *storing = arg;
    if (!storing->put.headers)
        buf_adds(lines, buf_text(&storing->lines));
    if (storing->stamp)
        buf_addf(lines, IMPORT_STAMP ": %.*s\n", IMPORT_STAMP_LENGTH, storing->stamp);
}

/* Stores the sidecar of a version with a nested PUT, and then ends the edit. Takes over `lines`.
 * `stamp` is NULL, or an import's stamp that lives as long as the edit. */
static void store_and_end(struct edit *edit, uint64_t generation, struct buf *lines,
                          const char *stamp)
{
    struct storing *storing = xmalloc(sizeof *storing);
    *storing = (struct storing){edit,
                                *lines,
                                {.headers = lines->len <= STORED_HEADERS_MAX ? lines->data : NULL,
                                 .add_index_headers = add_index_headers,
                                 .overwrite = true},
                                stamp};
    const struct edit_operation op = {.request_id = edit->op.request_id,
                                      .put = &storing->put,
                                      .nested = true,
                                      .done = sidecar_stored,
                                      .arg = storing};

    struct key key;
    enum status st = version_sidecar_key(&key, &edit->key, generation);
    if (st) {
        sidecar_stored(storing, st, NULL, NULL);
        return;
    }

    if (lines->len)
        storing->put.source = text_source_new(edit->worker->loop, lines->data, lines->len);
    edit_submit(edit->worker, &key, &put_flow, &op);
}

void sidecar_add_and_end(struct edit *edit, const char *headers, const char *tags)
{
    struct master *master = edit->worker->master;
    struct buf lines = {};
    char why[VOLUMES_WHY];
    if (!index_has_versions(master->index) &&
        webdav_check_versions(master->volumes, why) == ST_CONFLICT) {
        edit_end(edit, ST_OK, NULL);
        return;
    }

    properties_replace(&lines, headers, PROPERTY_TAGS, tags);
    store_and_end(edit, edit->rec.generation, &lines, NULL);
}

/* --- Changing a property --- */

struct sidecar_edit {
    struct edit edit;
    struct stored object;
    char stamp[IMPORT_STAMP_LENGTH];
};

static enum status sidecar_check(void *arg)
{
    const struct edit *edit = arg;
    return edit->named || edit->rec.state == KEY_LIVE ? ST_OK : ST_NOT_FOUND;
}

static enum status check_retention(const struct sidecar_edit *sidecar, const char *before,
                                   const char *lines, const char **why)
{
    struct object_lock old, next;
    if (!object_lock_read(&old, before) || !object_lock_read(&next, lines)) {
        *why = LOCK_UNREADABLE;
        return ST_UNAVAILABLE;
    }

    if (retention_may_change(&old.retention, &next.retention,
                             clock_earliest_ms(sidecar->edit.worker->master),
                             sidecar->edit.op.bypass_governance))
        return ST_OK;

    *why = old.retention.mode == RETENTION_COMPLIANCE
               ? "the version is locked in compliance mode, so its retention can only be extended"
               : "the version is locked in governance mode, so its retention can only be extended. "
                 "For any other change, send x-amz-bypass-governance-retention with an access key "
                 "that has the admin permission";
    return ST_OBJECT_LOCKED;
}

static bool sets_lock(const struct sidecar_operation *op)
{
    return (!strcmp(op->name, PROPERTY_RETENTION) && *op->value) ||
           (!strcmp(op->name, PROPERTY_LEGAL_HOLD) && !strcmp(op->value, "ON"));
}

/* Finds the stamp (import_stamp.h) for the new sidecar, and reports whether it is a new stamp. An
 * import replaces the stamp only if neither the version nor the property has changed since it
 * examined them. Otherwise the result is ST_CONDITION. */
static enum status choose_stamp(struct sidecar_edit *sidecar, const char **stamp, bool *is_new)
{
    const struct sidecar_operation *op = sidecar->edit.op.sidecar;
    const char *headers = sidecar->object.meta.headers;
    char condition[sizeof "0123456789abcdef"];
    size_t len = 0;
    const char *old = stored_headers_find(headers, IMPORT_STAMP, &len);
    *stamp = len == IMPORT_STAMP_LENGTH ? old : NULL;
    *is_new = op->import != NULL;

    /* If a user sets a lock, the stamp must no longer say that the lock came from an import. */
    if (!op->import && *stamp && sets_lock(op)) {
        import_stamp_disown(sidecar->stamp, old);
        *is_new = memcmp(sidecar->stamp, old, IMPORT_STAMP_LENGTH) != 0;
        *stamp = sidecar->stamp;
    }

    if (!op->import)
        return ST_OK;
    if (!*stamp || strlen(op->import) < IMPORT_STAMP_LENGTH)
        return ST_CONDITION;

    /* A legal hold that is off, and tags that are lost, count as the empty value. */
    const char *value = stored_headers_find(headers, op->name, &len);
    const char *reads_as_unset = strcmp(op->name, PROPERTY_TAGS) ? "OFF" : TAGS_LOST;
    if (!value || text_equals(value, len, reads_as_unset))
        len = 0;
    char shown[IMPORT_STAMP_LENGTH];
    masked_digests_show_stamp(headers, old, shown);
    (void)snprintf(condition, sizeof condition, "%016" PRIx64,
                   import_stamp_condition(shown, len ? value : "", len));

    masked_digests_hide_stamp(headers, op->import, sidecar->stamp);
    *stamp = sidecar->stamp;
    return strcmp(op->import + IMPORT_STAMP_LENGTH, condition) ? ST_CONDITION : ST_OK;
}

/* Builds the version's new properties, checks the change, and stores the sidecar unless nothing
 * changes. */
static void version_found(void *arg, enum status st)
{
    struct sidecar_edit *sidecar = arg;
    const struct sidecar_operation *op = sidecar->edit.op.sidecar;
    const char *why = NULL, *stamp = NULL;
    bool has_new_stamp = false;
    if (!st)
        st = choose_stamp(sidecar, &stamp, &has_new_stamp);

    struct buf old = {}, lines = {};
    bool was_lost = !st && sidecar_lock_is_lost(&sidecar->object);
    bool sets_retention = !strcmp(op->name, PROPERTY_RETENTION);
    if (!st) {
        /* The hold that stands for a lost sidecar ends when the retention is set again, or if the
         * bucket cannot have locks. */
        bool lifts_hold =
            was_lost &&
            (sets_retention || !may_have_locks(&sidecar->edit, stored_version(&sidecar->object)));
        if (lifts_hold)
            properties_replace(&old, sidecar->object.meta.headers, PROPERTY_LEGAL_HOLD, NULL);
        else
            properties_select(&old, sidecar->object.meta.headers);
        properties_replace(&lines, buf_text(&old), op->name, op->value);
    }

    bool changes = was_lost || has_new_stamp || !buf_equal(&old, &lines);
    if (!st && sets_retention)
        st = check_retention(sidecar, buf_text(&old), buf_text(&lines), &why);
    buf_free(&old);

    sidecar->edit.result.id = stored_version(&sidecar->object);
    if (!st &&
        (changes || sidecar_has_failed_write(sidecar->edit.worker->master, &sidecar->object))) {
        store_and_end(&sidecar->edit, sidecar->object.rec.generation, &lines, stamp);
        return;
    }

    buf_free(&lines);
    edit_end(&sidecar->edit, st, why);
}

static void find_version(void *arg, enum status st, const char *why)
{
    struct sidecar_edit *sidecar = arg;
    if (st) {
        edit_end(&sidecar->edit, st, why);
        return;
    }

    sidecar->object.key = sidecar->edit.key;
    sidecar->object.version = sidecar->edit.op.version;
    stored_find_eager(sidecar->edit.worker, &sidecar->object, version_found, sidecar);
}

static void sidecar_begin(void *edit)
{
    failed_write_settle_eager(edit, find_version);
}

static void sidecar_free(void *arg)
{
    struct sidecar_edit *sidecar = arg;
    stored_free(&sidecar->object);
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

/* Decides whether the version may be destroyed. A lock that cannot be read forbids that only if the
 * version may have one. */
static void lock_found(void *arg, enum status st)
{
    struct lock_check *check = arg;
    struct object_lock lock;
    const char *why = NULL;
    if (!st && object_lock_read(&lock, check->object.meta.headers)) {
        why = object_lock_refusal(&lock, clock_earliest_ms(check->edit->worker->master),
                                  check->edit->op.bypass_governance);
        st = why ? ST_OBJECT_LOCKED : ST_OK;
    } else if (may_have_locks(check->edit, check->edit->op.version)) {
        why = !st && sidecar_lock_is_lost(&check->object) ? LOCK_LOST : LOCK_UNREADABLE;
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

    struct lock_check *check = xmalloc(sizeof *check);
    *check = (struct lock_check){edit, {.key = edit->key, .version = edit->op.version}, done};
    stored_find_eager(edit->worker, &check->object, lock_found, check);
}
