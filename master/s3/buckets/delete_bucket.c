/*
 * Handles DeleteBucket. After a search has found the bucket empty, the steps are:
 *
 * 1. store_mark() stores a deletion mark (buckets/deletion_mark.h), which stops uploads on all
 *    shards. The bucket is then searched again.
 * 2. abort_uploads() aborts the open multipart uploads, and the bucket is searched once more.
 * 3. delete_marker() deletes the bucket marker.
 * 4. marker_deleted() clears the settings together with the mark, unless the mark has been
 *    cancelled. This one change deletes the bucket, and no setting is removed before it.
 *
 * If a step fails, give_up() withdraws the mark. If that fails too, or the master crashes,
 * deletion_undo.h takes over.
 *
 * A bucket without settings has nothing to lose, and gets no mark. Its deletion ends by removing
 * the settings that have arrived meanwhile (leftovers.h).
 */
#include <string.h>

#include "common/protocol/headers.h"
#include "common/protocol/refusals.h"
#include "master/buckets/deletion_mark.h"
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
#define DELETION_CANCELLED "the deletion took too long, or a master has restarted. Try again"

struct deletion {
    struct s3 *s3;
    char bucket[KEY_BUCKET_MAX + 1];
    uint64_t mark;       /* The mark that this request may have stored, or DELETION_MARK_NONE. */
    bool touched_marker; /* The bucket marker may have been deleted. */
    struct catalog uploads;
    struct removal removal;
    bool had_uploads;
    enum status st; /* The last error from aborting an upload, or what give_up() will report. */
    struct buf why;
};

static const struct settings_change clear_all = {.clear = true};

static void deletion_clear(void *state)
{
    struct deletion *deletion = state;
    catalog_free(&deletion->uploads);
    buf_free(&deletion->why);
}

static bool has_settings(const struct s3 *s3)
{
    return !settings_change_is_void(&clear_all, s3_settings(s3));
}

static void replace_mark(struct deletion *deletion, uint64_t from, uint64_t to,
                         settings_changed *done)
{
    settings_replace_mark(deletion->s3->worker, http_request_id(deletion->s3->req),
                          deletion->bucket, from, to, done, deletion);
}

/* --- Giving up --- */

/* Sends the error that give_up() has saved, or BucketNotEmpty if that is ST_OK. */
static void refuse(void *arg, enum status, const struct setting_error *)
{
    const struct deletion *deletion = arg;
    struct s3 *s3 = deletion->s3;
    if (!s3_check(s3, deletion->st, deletion->why.len ? buf_text(&deletion->why) : NULL))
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

/* Withdraws the mark, and refuses the request. ST_OK means that the bucket is not empty.
 *
 * If the marker may be missing, the mark is left as cancelled, so that the marker is written again.
 * That is also necessary if the mark has been removed while the marker was being deleted. */
static void give_up(struct deletion *deletion, enum status st, const char *why)
{
    struct s3 *s3 = deletion->s3;
    uint64_t from = deletion->mark, to = DELETION_MARK_NONE;
    deletion->st = st;
    buf_adds(&deletion->why, why ? why : "");

    if (deletion->touched_marker) {
        to = DELETION_MARK_CANCELLED;
        if (has_settings(s3) && !deletion_mark_of(s3_settings(s3)))
            from = DELETION_MARK_NONE;
    }

    if (deletion->mark)
        replace_mark(deletion, from, to, refuse);
    else
        refuse(deletion, st, NULL);
}

/* --- Steps 3 and 4 --- */

static void deletion_ended(struct s3 *s3, enum status st)
{
    s3_deleted(s3, st, NULL, NULL);
}

static void settings_cleared(void *arg, enum status st, const struct setting_error *error)
{
    struct deletion *deletion = arg;
    if (!strcmp(error->code, SETTINGS_OVERTAKEN))
        give_up(deletion, ST_BUSY, DELETION_CANCELLED);
    else if (st)
        give_up(deletion, st, error->why);
    else
        deletion_ended(deletion->s3, ST_OK);
}

static void marker_deleted(void *arg, enum status st, const char *why, const char *)
{
    struct s3 *s3 = arg;
    struct deletion *deletion = s3->state;
    const struct settings_change change = {
        .clear = true, .text[SETTING_DELETING] = "", .if_number = deletion->mark};

    if (st && st != ST_NOT_FOUND) {
        give_up(deletion, st, why);
        return;
    }
    if (!deletion->mark) {
        s3_end_without_leftovers(s3, deletion_ended);
        return;
    }

    settings_change(s3->worker, http_request_id(s3->req), deletion->bucket, &change,
                    settings_cleared, deletion);
}

static void store_mark(struct deletion *deletion);

static bool needs_mark(const struct deletion *deletion)
{
    return !deletion->mark && has_settings(deletion->s3);
}

/*
 * Deletes the bucket marker. `searched` is ST_NOT_FOUND if the bucket is empty. The checks are
 * repeated first, because the settings may have changed since the request began.
 */
static void delete_marker(struct s3 *s3, enum status searched)
{
    struct deletion *deletion = s3->state;
    const char *denial = s3_quota_denial(s3, &clear_all);

    if (searched != ST_NOT_FOUND) {
        give_up(deletion, searched, NULL);
    } else if (denial) {
        give_up(deletion, ST_DENIED, denial);
    } else if (needs_mark(deletion)) {
        store_mark(deletion);
    } else if (deletion_mark_of(s3_settings(s3)) != deletion->mark) {
        give_up(deletion, ST_BUSY, DELETION_CANCELLED);
    } else {
        deletion->touched_marker = true;
        s3_change_marker(s3, false, marker_deleted);
    }
}

/* --- Step 2 --- */

static void upload_aborted(void *arg, const char *key, enum status st, const char *)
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
    if (st) {
        give_up(deletion, st, catalog_why(&deletion->uploads));
        return;
    }

    for (size_t i = 0; i < deletion->uploads.count; i++)
        removal_add(&deletion->removal, deletion->uploads.entries[i].key, "");
    removal_start(&deletion->removal);
}

/*
 * Continues with the next page of uploads. After the last page, it searches the bucket again,
 * unless it had neither uploads nor a mark. Without a mark, objects may have arrived while the
 * uploads were aborted. With a mark, one search is not enough either. It lists objects and then
 * noncurrent versions, so it misses a version that becomes current in between, because its delete
 * marker is removed.
 */
static void page_aborted(void *arg, enum status st)
{
    struct deletion *deletion = arg;
    struct catalog *page = &deletion->uploads;
    if (st || deletion->st) {
        give_up(deletion, st ? st : deletion->st, NULL);
    } else if (page->next.len) {
        buf_assign(&page->start, &page->next);
        catalog_start(page, deletion->s3->worker, uploads_listed, deletion);
    } else if (deletion->had_uploads || deletion->mark) {
        s3_search_contents(deletion->s3, delete_marker);
    } else {
        delete_marker(deletion->s3, ST_NOT_FOUND);
    }
}

static void abort_uploads(struct deletion *deletion)
{
    buf_clear(&deletion->uploads.start);
    catalog_start(&deletion->uploads, deletion->s3->worker, uploads_listed, deletion);
}

/* --- Step 1 --- */

/*
 * Continues after a search of the bucket. `searched` is ST_NOT_FOUND if the bucket is empty, and
 * ST_OK if it is not.
 */
static void delete_if_empty(struct s3 *s3, enum status searched)
{
    struct deletion *deletion = s3->state;
    if (searched != ST_NOT_FOUND)
        give_up(deletion, searched, NULL);
    else if (needs_mark(deletion))
        store_mark(deletion);
    else
        abort_uploads(deletion);
}

/* Searches the bucket again once the mark is stored. */
static void mark_stored(void *arg, enum status st, const struct setting_error *error)
{
    struct deletion *deletion = arg;
    if (error->code[0])
        deletion->mark = DELETION_MARK_NONE;

    if (!strcmp(error->code, SETTINGS_OVERTAKEN))
        give_up(deletion, ST_BUSY, DELETION_IN_PROGRESS);
    else if (st)
        give_up(deletion, st, error->why);
    else
        s3_search_contents(deletion->s3, delete_if_empty);
}

/*
 * Stores a mark, whose value is the current time. The values up to DELETION_MARK_CANCELLED have
 * special meanings, and are avoided.
 */
static void store_mark(struct deletion *deletion)
{
    uint64_t now_ms = loop_wall_ms();
    deletion->mark = now_ms > DELETION_MARK_CANCELLED ? now_ms : DELETION_MARK_CANCELLED + 1;
    replace_mark(deletion, DELETION_MARK_NONE, deletion->mark, mark_stored);
}

void s3_delete_bucket(struct s3 *s3)
{
    if (!s3_check_quota_change(s3, &clear_all))
        return;

    struct deletion *deletion = s3_state(s3, sizeof *deletion, deletion_clear);
    s3_bucket_name(s3, deletion->bucket);
    deletion->removal = (struct removal){.worker = s3->worker,
                                         .request = http_request_id(s3->req),
                                         .each = upload_aborted,
                                         .done = page_aborted,
                                         .arg = deletion};
    deletion->uploads =
        (struct catalog){.limit = UPLOADS_PAGE, .names_only = true, .internal = true};
    buf_addf(&deletion->uploads.prefix, KEY_UPLOADS "%s", s3->key.bytes);

    s3_search_contents(s3, delete_if_empty);
}

/* --- A missing bucket --- */

static void absence_confirmed(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND || s3_check(s3, st, NULL))
        s3_refuse(s3, S3_NoSuchBucket, NULL);
}

/*
 * Removes the bucket's leftovers, because an earlier deletion may have failed before that last
 * step.
 */
static void absence_recorded(void *s3, enum status st, const char *why, const char *)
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
    shard_edit_submit(s3->worker, &marker, &op);
}
