/*
 * Handles DeleteBucket. It aborts open uploads, clears the settings, deletes the bucket marker, and
 * then removes settings that have arrived meanwhile (leftovers.h). If the request fails halfway,
 * the client can repeat it.
 *
 * Writes are not stopped meanwhile, so a bucket with settings is searched again before they are
 * cleared. Only versioning and the object lock are removed before that search, and are restored
 * unless the bucket is still empty. A PUT that began with versioning and ends after their removal
 * fails (objects/put/put_publish.c).
 */
#include <string.h>

#include "common/protocol/headers.h"
#include "common/protocol/refusals.h"
#include "master/context.h"
#include "master/objects/catalog.h"
#include "master/objects/shard_client.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/buckets.h"
#include "master/s3/buckets/leftovers.h"
#include "master/s3/multipart/expiry.h"
#include "master/s3/names.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/removal.h"
#include "master/s3/s3.h"

enum { UPLOADS_PAGE = 1000 };

struct deletion {
    struct s3 *s3;
    const struct bucket_settings *settings; /* Those before versioning was removed, or NULL. */
    struct catalog uploads;
    struct removal removal;
    bool had_uploads;
    bool restores; /* The second search has ended. */
    unsigned attempts;
    enum status st; /* The last error from aborting an upload, or the second search's result. */
};

static void deletion_clear(void *state)
{
    struct deletion *deletion = state;
    catalog_free(&deletion->uploads);
    bucket_settings_release(deletion->settings);
}

static void upload_aborted(void *arg, const char *key, enum status st, const char *why UNUSED)
{
    struct deletion *deletion = arg;
    struct key upload;
    deletion->had_uploads = true;
    if (st)
        deletion->st = st;
    if (!key_from_bytes(&upload, key, strlen(key)))
        expiry_upload_ended(deletion->s3->worker->master->expiry, &upload);
}

static void uploads_listed(void *arg, enum status st)
{
    struct deletion *deletion = arg;
    if (!s3_check(deletion->s3, st, catalog_why(&deletion->uploads)))
        return;
    for (size_t i = 0; i < deletion->uploads.count; i++)
        removal_add(&deletion->removal, deletion->uploads.entries[i].key, "");
    removal_start(&deletion->removal);
}

/* Refuses the request after a search that has found something, or has failed. */
static void refuse_deletion(struct s3 *s3, enum status st)
{
    if (!s3_check(s3, st, NULL))
        return;
    bool is_versioned = s3_is_versioned(s3, &s3->key);
    http_reply_header(
        s3->req, HEADER_ERROR,
        refusal_code(is_versioned ? REFUSAL_BUCKET_HAS_VERSIONS : REFUSAL_BUCKET_HAS_OBJECTS));
    s3_refuse(s3, S3_BucketNotEmpty,
              is_versioned
                  ? "The bucket is not empty. Delete all of its versions and delete markers first"
                  : NULL);
}

static void deletion_ended(struct s3 *s3, enum status st)
{
    s3_deleted(s3, st, NULL, NULL);
}

static void marker_deleted(void *s3, enum status st, const char *why, const char *md5 UNUSED)
{
    if (st == ST_NOT_FOUND || s3_check(s3, st, why))
        s3_end_without_leftovers(s3, deletion_ended);
}

static void settings_cleared(struct s3 *s3)
{
    s3_change_marker(s3, false, marker_deleted);
}

static void clear_settings(struct s3 *s3)
{
    s3_change_settings_then(s3, &(struct settings_change){.clear = true}, settings_cleared);
}

static void switch_versioning(struct deletion *deletion);

static void searched_again(struct s3 *s3, enum status st)
{
    struct deletion *deletion = s3->state;
    deletion->st = st;
    deletion->restores = true;
    deletion->attempts = 0;
    if (st == ST_NOT_FOUND)
        clear_settings(s3);
    else if (deletion->settings)
        switch_versioning(deletion);
    else
        refuse_deletion(s3, st);
}

static void versioning_switched(void *arg, enum status st, const struct setting_error *error)
{
    struct deletion *deletion = arg;
    struct s3 *s3 = deletion->s3;
    if (!strcmp(error->code, SETTINGS_OVERTAKEN))
        switch_versioning(deletion);
    else if (!s3_check_settings_change(s3, st, error))
        return;
    else if (deletion->restores)
        refuse_deletion(s3, deletion->st);
    else
        s3_search_contents(s3, searched_again);
}

/* Removes or restores versioning and the object lock. Only a change with `clear` may do that, so
 * the change repeats all other settings, on the condition that they are still current.
 * A newer document is kept, unless it could suspend the versioning of a restored lock. */
static void switch_versioning(struct deletion *deletion)
{
    struct s3 *s3 = deletion->s3;
    const struct bucket_settings *current = s3_settings(s3);
    struct settings_change change = {.clear = true,
                                     .is_conditional = true,
                                     .if_number = current->number,
                                     .may_drop_condition = true};
    if (!deletion->restores) {
        bucket_settings_release(deletion->settings);
        deletion->settings = bucket_settings_hold(current);
    }
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (i != SETTING_VERSIONING && i != SETTING_OBJECT_LOCK)
            change.text[i] = current->text[i];
        else if (deletion->restores)
            change.text[i] = current->text[i] && (current->text[SETTING_OBJECT_LOCK] ||
                                                  !deletion->settings->text[SETTING_OBJECT_LOCK])
                                 ? current->text[i]
                                 : deletion->settings->text[i];
    if (deletion->attempts++ == SETTINGS_ATTEMPTS_MAX)
        s3_refuse(s3, S3_SlowDown, SETTINGS_CONTESTED);
    else
        (void)s3_start_settings_change(s3, &change, versioning_switched, deletion);
}

static void uploads_aborted(struct deletion *deletion)
{
    const struct bucket_settings *settings = s3_settings(deletion->s3);
    if (settings->text[SETTING_VERSIONING] || settings->text[SETTING_OBJECT_LOCK])
        switch_versioning(deletion);
    else if (settings->number)
        s3_search_contents(deletion->s3, searched_again);
    else
        clear_settings(deletion->s3);
}

static void searched_after_uploads(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        uploads_aborted(s3->state);
    else
        refuse_deletion(s3, st);
}

static void page_aborted(void *arg, enum status st)
{
    struct deletion *deletion = arg;
    struct catalog *page = &deletion->uploads;
    if (st || deletion->st) {
        s3_fail(deletion->s3, st ? st : deletion->st, NULL);
    } else if (page->next.len) {
        buf_clear(&page->start);
        buf_add(&page->start, page->next.data, page->next.len);
        catalog_start(page, deletion->s3->worker, uploads_listed, deletion);
    } else if (deletion->had_uploads) { /* Time has passed since the bucket was found empty. */
        s3_search_contents(deletion->s3, searched_after_uploads);
    } else {
        uploads_aborted(deletion);
    }
}

static void abort_uploads(struct s3 *s3)
{
    struct deletion *deletion = s3_state(s3, sizeof *deletion, deletion_clear);
    if (!deletion)
        return;
    deletion->removal = (struct removal){.worker = s3->worker,
                                         .request = http_request_id(s3->req),
                                         .each = upload_aborted,
                                         .done = page_aborted,
                                         .arg = deletion};
    deletion->uploads =
        (struct catalog){.limit = UPLOADS_PAGE, .names_only = true, .internal = true};
    buf_addf(&deletion->uploads.prefix, NAMES_UPLOADS "%s", s3->key.bytes);
    catalog_start(&deletion->uploads, s3->worker, uploads_listed, deletion);
}

static void delete_empty(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        abort_uploads(s3);
    else
        refuse_deletion(s3, st);
}

void s3_delete_bucket(struct s3 *s3)
{
    if (s3_check_quota_change(s3, &(struct settings_change){.clear = true}))
        s3_search_contents(s3, delete_empty);
}

static void absence_confirmed(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND || s3_check(s3, st, NULL))
        s3_refuse(s3, S3_NoSuchBucket, NULL);
}

/* An earlier deletion may have failed before its last step. */
static void absence_recorded(void *s3, enum status st, const char *why, const char *md5 UNUSED)
{
    if (st == ST_NOT_FOUND || st == ST_CONDITION || s3_check(s3, st, why))
        s3_end_without_leftovers(s3, absence_confirmed);
}

/* The edit completes an earlier deletion that has stored no tombstone (objects/failed_write.h). Its
 * condition never holds, so it spares a bucket that has just been created. */
void s3_delete_missing_bucket(struct s3 *s3)
{
    const struct edit_operation op = {.request_id = http_request_id(s3->req),
                                      .match = "\"none\"",
                                      .done = absence_recorded,
                                      .arg = s3};
    struct key marker;
    names_bucket_marker(&marker, &s3->key);
    enum status st = shard_edit_submit(s3->worker, &marker, &op);
    if (st)
        s3_fail(s3, st, NULL);
}
