/*
 * The edit that stores an object. After edit.c has locked the key, it has these steps:
 *
 * 1. put_check() and put_begin() may refuse the PUT before any data is read.
 * 2. put_intent.c chooses the candidates, which are the locations that may receive a replica. It
 *    then chooses a generation and commits the intent. The intent lists the new files as garbage,
 *    so that they are removed if the PUT never completes.
 * 3. put_body.c streams the bytes to the volumes, until every volume has responded or has been
 *    dropped. While the source pauses, put_yield.c may unlock the key.
 * 4. put_publish.c commits the new record, which makes the object visible. If only one machine
 *    has stored the object, it first waits until the others have been warned
 *    (one_machine_uploads.h).
 * 5. If the key was unlinked, put_hidden.c moves the object to generation 0.
 * 6. If the write had to start over, put_abandoned.c deletes the files of its earlier version ID.
 * 7. put_end() reports the result.
 *
 * These files share put_state.h. A delete marker is stored by the same steps (put_marker.c).
 *
 * A PUT fails if its source fails or a digest does not match, if too few volumes store the object
 * or they disagree about its contents, if the index cannot be written, or if too many old versions
 * are waiting to be removed. Any files that it leaves on the volumes are covered by the intent,
 * which stays in the index as work for the janitor. The key's lock keeps the janitor away until the
 * PUT has ended. Locks exist only in memory, so a crash releases them too.
 *
 * The intent and the new record are separate commits. Keeping the intent only in memory would save
 * one fsync. However, a power failure would then leave files that no record lists, and a rebuild of
 * the index could confuse them with a later object of the same generation.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/reserve.h"
#include "master/buckets/object_lock.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/put/put_state.h"
#include "master/objects/put/volume_copy.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/repair/erasure/conversion.h"
#include "master/repair/large_uploads.h"

/* A PUT is refused if the key has more replicas than this waiting to be removed. */
enum { GARBAGE_MAX = 2000 };

/* A transition that is not in the table is a bug. Failures and timeouts need none, because
 * put_end() ends a PUT in the state that it has. */
void put_move(struct put *put, enum put_state to)
{
    static const bool moves[PUT_STATES][PUT_STATES] = {
        [PUT_WRITING] = {[PUT_YIELDING] = true, [PUT_STAGED] = true},
        [PUT_YIELDING] = {[PUT_YIELDED] = true},
        [PUT_YIELDED] = {[PUT_RELOCKING] = true},
        [PUT_RELOCKING] = {[PUT_WRITING] = true, [PUT_OVERTAKEN] = true},
        /* The source paused again, or the replicas are complete and get a new generation. */
        [PUT_OVERTAKEN] = {[PUT_YIELDING] = true, [PUT_WRITING] = true},
        /* The staged object is kept if a step fails. */
        [PUT_STAGED] = {[PUT_COPYING_STAGED] = true, [PUT_KEEPING_STAGED] = true},
        [PUT_COPYING_STAGED] = {[PUT_KEEPING_STAGED] = true},
    };
    assert(moves[put->state][to]);
    put->state = to;
}

/* Returns whether the PUT copies the key's current object onto itself, although that object has
 * changed since it was looked up. */
static bool undoes_change(const struct put *put)
{
    const struct stored *original = put->op.original;
    return original && original->version.kind == VERSION_NONE &&
           !strcmp(original->key.bytes, put->edit.key.bytes) &&
           !stored_is_current(original, &put->edit.rec);
}

/* Sets the headers to store: `headers`, the bucket's default retention, and the tags if they fit.
 * If this fails, the PUT keeps the headers from the previous call. */
enum status put_set_headers(struct put *put, const char *headers)
{
    const struct edit *edit = &put->edit;
    SCOPED_BUF lines = {};
    bool has_tags = put->op.tags && *put->op.tags;
    if (!put->mode.lock_fingerprint && !has_tags) {
        put->op.headers = headers;
        return ST_OK;
    }

    buf_adds(&lines, headers ? headers : "");
    enum status st = ST_OK;
    if (!edit->op.is_import)
        st = object_lock_add_default(
            bucket_settings_of(edit->worker->master, edit->key.bytes, edit->key.len), &lines,
            clock_retention_start_ms(edit->worker->master));
    bool large_tags = stored_headers_add(&lines, PROPERTY_TAGS, put->op.tags) != ST_OK;
    if (st)
        return st;

    put->large_tags = large_tags;
    buf_assign(&put->headers, &lines);
    put->op.headers = buf_text(&put->headers);
    return ST_OK;
}

/* Returns whether an object of this stored size exceeds --max-value. The limit applies to the size
 * that clients see, which is smaller if the object is encrypted. It does not apply to the store's
 * own documents, such as its access keys and the settings of buckets. */
bool put_is_too_large(const struct put *put, uint64_t stored_size)
{
    uint64_t limit = put->edit.worker->master->config->max_value;
    if (!limit || stored_size <= limit)
        return false;

    const struct key *key = &put->edit.key;
    if (!key_is_client_object(key) && !text_after_prefix(key->bytes, KEY_PARTS))
        return false;

    const struct meta meta = {.stored_size = stored_size,
                              .headers = put->op.headers ? put->op.headers : ""};
    return meta_client_size(&meta) > limit;
}

/* Checks the operation. This runs again when a PUT locks its key after a pause (put_yield.c), and
 * then keeps the settings that it chose the first time. */
static enum status put_check(void *arg)
{
    struct put *put = arg;
    enum status st = ST_OK;
    if (put->state != PUT_RELOCKING) {
        put->op = *put->edit.op.put;
        st = history_mode(&put->edit, &put->mode);
        if (!st)
            st = put_set_headers(put, put->op.headers);
    }

    put->edit.adds_data = !reserve_is_open_to(&put->edit.key, NAMING_LARDER);
    put->length = put->op.source ? put->op.source->length : 0;
    if (!st)
        st = undoes_change(put) ? ST_CONFLICT : put->op.refusal;
    bool too_large = put->length > 0 && put_is_too_large(put, (uint64_t)put->length);
    return too_large ? ST_TOO_LARGE : st;
}

/* Counts the PUT as a large upload until it is freed. A chunked body counts once enough of it has
 * arrived. */
void put_count_if_large(struct put *put)
{
    bool is_large = put->length >= LARGE_UPLOAD_MIN || put->received >= LARGE_UPLOAD_MIN;
    if (!is_large || put->is_counted)
        return;

    put->is_counted = true;
    large_uploads_begin();
}

void put_begin(void *arg)
{
    struct put *put = arg;
    const struct record *rec = &put->edit.rec;
    enum status st = ST_OK;
    if (put->state == PUT_RELOCKING) {
        put_relocked(put);
        return;
    }

    if (rec->state == KEY_LIVE && !put->op.overwrite) {
        st = ST_EXISTS;
    } else if (rec->garbage.count > GARBAGE_MAX) {
        /* The key is being overwritten faster than the janitor can remove its old versions. */
        log_event(LOG_WARN, "put", "request=%s event=much-garbage copies=%zu",
                  put->edit.op.request_id, rec->garbage.count);
        buf_addf(&put->why,
                 "%zu replicas of earlier versions of this object are waiting to be removed. Try "
                 "again later",
                 rec->garbage.count);
        st = ST_BUSY;
    } else {
        put_count_if_large(put);
        st = put_choose_candidates(put);
    }
    put_save_intent(put, st);
}

/* Ends the PUT. While the key is being yielded or locked again, a step is in progress that still
 * uses the PUT. The error is then held back until that step has ended. */
void put_end(struct put *put, enum status st)
{
    /* Clients retry after a 503, but not after a 507. A refused join is first tried again on other
     * disks (complete.c). */
    if (st == ST_NO_SPACE && !put->op.parts && conversion_frees_space(put->edit.worker->master)) {
        st = ST_BUSY;
        buf_clear(&put->why);
        buf_adds(&put->why, "the disks are full until erasure coding has converted more objects. "
                            "Try again, or upload more slowly");
    }

    if (put->state == PUT_YIELDING || put->state == PUT_RELOCKING)
        put->failure = st;
    else
        edit_end(&put->edit, st, put->why.len ? buf_text(&put->why) : NULL);
}

void put_free(void *arg)
{
    struct put *put = arg;
    if (put->is_counted)
        large_uploads_end(put->op.adopts);

    replicate_free(put->rep);
    put_release_intent(put);
    volume_copy_free(put->copy);
    reader_free(put->reader);
    if (put->staged)
        record_free(&put->staged->rec);
    free(put->staged);
    buf_free(&put->why);
    buf_free(&put->headers);
    buf_free(&put->part);
    record_free(&put->part_at);
    loop_timer_free(put->pause);
    loop_timer_free(put->one_machine_timer);
    if (put->one_machine.keeps_warning)
        one_machine_release();
    free(put->ranked);
}

const struct edit_flow put_flow = {
    .size = sizeof(struct put), .check = put_check, .begin = put_begin, .free = put_free};
