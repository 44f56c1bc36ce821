/*
 * The edit that stores an object. After edit.c has locked the key, it has these steps:
 *
 * 1. put_check() and put_begin() may refuse the PUT before any data is read. They also choose the
 *    candidates, which are the locations that may receive a replica.
 * 2. put_save_intent() chooses a generation and commits the intent. The intent lists the new files
 *    as garbage, so that they are removed if the PUT never completes.
 * 3. put_intent_saved() starts to read the source.
 * 4. put_body_data() streams the bytes to the volumes (copies/replicate.h), until put_body_ended().
 *    If the volumes copy an existing object themselves (volume_copy.h), the source is not read.
 * 5. put_replicated() runs when every volume has responded or has been dropped. If the key was
 *    unlinked, the steps under "Replacing a hidden object" follow.
 * 6. put_publish() commits the new record, which makes the object visible. In a bucket with
 *    versioning, the same commit moves the previous record to its version key (history_change.h).
 *
 * A delete marker is stored by the same steps, as an empty object that ends up under a version key.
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
#include "master/objects/put.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/base/log.h"
#include "common/format/properties.h"
#include "common/format/stored_headers.h"
#include "common/http/http_source.h"
#include "master/buckets/object_lock.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/purge.h"
#include "master/copies/replicate.h"
#include "master/objects/edit.h"
#include "master/objects/history.h"
#include "master/objects/history_change.h"
#include "master/objects/reader.h"
#include "master/objects/sidecar.h"
#include "master/objects/stored.h"
#include "master/objects/volume_copy.h"
#include "master/shards/map/shards.h"
#include "master/volumes/spread.h"
#include "master/volumes/volumes.h"

enum {
    /* A PUT unlocks its key after this long without data; see "Yielding the key" below. */
    PAUSE_MS = 1000,
    /* If a shard move is waiting for the key, the PUT yields only after this many consecutive
     * periods of PAUSE_MS without data. */
    MOVE_PAUSES = 5,
    RELOCK_MS = 60000, /* the time that a yielded PUT's intent allows for locking the key again */
    /* A PUT is refused if the key has more replicas than this waiting to be removed. */
    GARBAGE_MAX = 2000
};

struct put {
    struct edit edit;
    struct put_operation op;
    int64_t length;      /* the object's size, or -1 if it is not known in advance */
    uint64_t generation; /* the generation of the new version */
    enum naming naming;  /* the naming scheme of the new version's files */
    enum { OBJECT, DELETE_MARKER, UNLINK_MARKER } stores;
    struct history_mode mode; /* the bucket's settings when the PUT began */
    struct ranked *ranked;
    /* The candidate locations, which point into `ranked`, and their zones. The first --replicas are
     * followed by spares, which replace any that fail. */
    const char *candidates[SPREAD_MAX];
    size_t zones[SPREAD_MAX];
    size_t candidate_count;
    struct replicate *rep;
    struct volume_copy *copy; /* not NULL while the volumes are copying `op.original` */
    bool asked[SPREAD_MAX];   /* The candidate may have a file from a copy that was abandoned. */
    struct buf why;           /* a specific error message for the client, or empty */
    /* Holds `op.headers` if the bucket's default retention or `op.tags` had to be added. */
    struct buf headers;
    uint64_t received;
    bool large_tags; /* `op.tags` did not fit into `op.headers`. */
    /* The following members are used for yielding the key while the source pauses. */
    enum { LOCKED, YIELDING, YIELDED, RELOCKING } lock;
    struct loop_timer *pause;
    uint64_t received_before; /* the value of `received` when `pause` was set */
    unsigned pauses;          /* the number of consecutive periods without data */
    bool backpressure;        /* The volumes caused the last pause, not the source. */
    uint64_t due;             /* the time after which the janitor may remove the intent's files */
    /* `wants_lock` is set if the source has continued since the PUT began to yield. `ended` is set
     * when the source has ended. */
    bool wants_lock, ended;
    enum status failure; /* an error that is held back until YIELDING or RELOCKING is over */
    bool overtaken;      /* Another write has used a later generation meanwhile. */
    /* If the PUT was `overtaken`, the volumes copy the file that was just written to a new
     * generation. This names that file, as a list of parts (replicate.h) with one entry. */
    struct buf part;
    struct record part_at; /* the locations of the files in `part` */
    /* The following members are used only for replacing a hidden object. */
    struct stored *staged; /* the new object, as first stored under a later generation */
    enum replica_end staged_ends[RECORD_REPLICAS_MAX]; /* each candidate's result for `staged` */
    /* the source from which `staged` is copied to generation 0, or NULL */
    struct http_source *reader;
};

static void put_save_intent(struct put *put, enum status st);
static void put_intent_saved(void *arg, enum status st);
static size_t put_body_data(void *arg, const char *data, size_t len);
static void put_body_ended(void *arg, enum status st);
static void watch_pauses(struct put *put);
static void request_lock(struct put *put);
static void put_relocked(struct put *put);
static void put_copied(void *arg, enum status st);
static void put_replicated(void *arg, enum status st);
static void put_publish(struct put *put);
static void put_committed(void *arg, enum status st);
static void put_succeeded(struct put *put);
static void put_end(struct put *put, enum status st);

static const struct http_body_sink put_body = {put_body_data, put_body_ended};

enum status copy_object_headers(struct put_operation *put, const struct stored *original,
                                const struct checksum_value *checksum, struct buf *text)
{
    size_t len = 0;
    const char *type = stored_headers_find(original->meta.headers, "Content-Type", &len);
    char *lines = strdup(original->meta.headers);
    char *at = lines;
    buf_clear(text);
    /* Internal headers are left out, because they describe how the original was stored. */
    for (const char *name, *value; stored_headers_next(&at, &name, &value);)
        if (!stored_headers_is_internal(name))
            stored_headers_collect(text, name, value);
    if (checksum)
        stored_checksum_add(text, checksum, NULL);
    buf_addc(text, 0);
    buf_add(text, type ? type : "", len);
    enum status st = lines && buf_ok(text) ? ST_OK : ST_NO_MEMORY;
    free(lines);
    put->headers = buf_text(text);
    put->type = type && !st ? text->data + text->len - len : NULL;
    return st;
}

/* --- Before the body --- */

static bool undoes_change(const struct put *put)
{
    const struct stored *original = put->op.original;
    return original && original->version.kind == VERSION_NONE &&
           !strcmp(original->key.bytes, put->edit.key.bytes) &&
           !stored_is_current(original, &put->edit.rec);
}

/* If this fails, the PUT keeps the headers from the previous call. */
static enum status set_headers(struct put *put, const char *headers)
{
    const struct edit *edit = &put->edit;
    struct buf lines = BUF_INIT;
    bool has_tags = put->op.tags && *put->op.tags;
    if (!put->mode.lock_stamp && !has_tags) {
        put->op.headers = headers;
        return ST_OK;
    }
    buf_adds(&lines, headers ? headers : "");
    enum status st = object_lock_add_default(
        bucket_settings_of(edit->worker->master, edit->key.bytes, edit->key.len), &lines,
        loop_wall_ms());
    bool large_tags = stored_headers_add(&lines, PROPERTY_TAGS, put->op.tags) != ST_OK;
    if (st || !buf_ok(&lines)) {
        buf_free(&lines);
        return st ? st : ST_NO_MEMORY;
    }
    put->large_tags = large_tags;
    buf_free(&put->headers);
    put->headers = lines;
    put->op.headers = lines.data;
    return ST_OK;
}

static enum status put_check(void *arg)
{
    struct put *put = arg;
    const struct config *config = put->edit.worker->master->config;
    enum status st = ST_OK;
    if (put->lock != RELOCKING) {
        put->op = *put->edit.op.put;
        if (!(st = history_mode(&put->edit, &put->mode)))
            st = set_headers(put, put->op.headers);
    }
    put->length = put->op.source ? put->op.source->length : 0;
    if (!st)
        st = undoes_change(put) ? ST_CONFLICT : put->op.refusal;
    bool too_large =
        config->max_value && put->length > 0 && (uint64_t)put->length > config->max_value;
    return too_large ? ST_TOO_LARGE : st;
}

static bool is_versioned(const struct put *put)
{
    return put->mode.versioning != VERSIONING_NEVER;
}

/* Returns the naming of a new version in a bucket with versioning. An unlink must not destroy
 * anything, so its marker never replaces the null version. */
static enum naming versioned_naming(const struct put *put)
{
    bool enabled = put->mode.versioning == VERSIONING_ENABLED;
    if (put->stores == OBJECT)
        return enabled ? NAMING_VERSION : NAMING_LARDER;
    return enabled || put->stores == UNLINK_MARKER ? NAMING_MARKER : NAMING_NULL_MARKER;
}

static enum status next_generation(const struct put *put, uint64_t now_ms, uint64_t *generation)
{
    if (is_versioned(put))
        return history_next_generation(&put->edit, versioned_naming(put), now_ms, generation);
    *generation = record_next_generation(&put->edit.rec, now_ms);
    if (!*generation && sidecar_occupies_generation_0(put->edit.worker->master, &put->edit.key))
        *generation = now_ms;
    return ST_OK;
}

static enum spread_fit can_store(const void *arg, const struct ranked *volume)
{
    const struct put *put = arg;
    if (!volume_writable(volume->state) ||
        (put->op.parts &&
         (volume->kind != VOLUME_LARDER || !record_has_place(put->op.parts_at, volume->place))))
        return SPREAD_UNFIT;
    return volume->state == VOLUME_SLOW ? SPREAD_LAST_RESORT : SPREAD_FIT;
}

/* Chooses the locations that can store a replica now, in different zones if possible. Slow volumes
 * come last. */
static enum status choose_candidates(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    size_t count;
    bool full = false;
    const struct key *key = put->op.placement_key ? put->op.placement_key : &put->edit.key;
    enum status st = volumes_rank(master->volumes, key, &put->ranked, &count);
    if (st || !put->ranked)
        return st ? st : ST_UNAVAILABLE;
    struct spread spread = {
        .ranked = put->ranked, .ranked_count = count, .fit = can_store, .arg = put};
    spread_choose(&spread, master->config->replicas);
    spread_add_spares(&spread);
    for (size_t i = 0; i < spread.count; i++) {
        put->candidates[i] = spread.chosen[i]->place;
        put->zones[i] = spread.chosen[i]->zone;
    }
    put->candidate_count = spread.count;
    for (size_t i = 0; i < count; i++)
        full = full || put->ranked[i].state == VOLUME_FULL;
    if (put->candidate_count >= master->config->min_replicas)
        return ST_OK;
    return full ? ST_NO_SPACE : ST_UNAVAILABLE;
}

static void put_begin(void *arg)
{
    struct put *put = arg;
    const struct record *rec = &put->edit.rec;
    enum status st = ST_OK;
    if (put->lock == RELOCKING) {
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
        st = choose_candidates(put);
    }
    put_save_intent(put, st);
}

/* Adds every candidate to the record as garbage. The record must be committed before any file of
 * this generation is written. */
static enum status add_intent(struct put *put, uint64_t generation)
{
    enum status st = ST_OK;
    put->generation = generation;
    memset(put->asked, 0, sizeof put->asked);
    put->naming =
        is_versioned(put) ? versioned_naming(put) : name_choose_naming(&put->edit.key, generation);
    for (size_t i = 0; i < put->candidate_count && !st; i++)
        st = record_add_garbage(&put->edit.rec, generation, put->naming, put->candidates[i]);
    return st;
}

static void put_save_intent(struct put *put, enum status st)
{
    struct record *rec = &put->edit.rec;
    uint64_t generation;
    if (!st && !(st = next_generation(put, loop_wall_ms(), &generation)))
        st = add_intent(put, generation);
    if (rec->state == KEY_ABSENT)
        record_move(rec, KEY_PENDING);
    if (st)
        put_end(put, st);
    else
        edit_commit(&put->edit, false, put_intent_saved);
}

/* --- The body --- */

static void put_resume(void *arg)
{
    const struct put *put = arg;
    struct http_source *source = put->reader ? put->reader : put->op.source;
    source->resume(source);
}

static struct http_call *put_copy_call(void *arg, size_t candidate, int failed_http,
                                       const char *path, const struct http_call_spec *spec)
{
    return volume_copy_call(((struct put *)arg)->copy, candidate, failed_http, path, spec);
}

/* A PUT that replaces a hidden object needs the MD5 at once, to verify its second copy. */
static bool may_defer_md5(const struct put *put)
{
    const struct master *master = put->edit.worker->master;
    bool may = put->op.late_md5 && put->op.parts && put->length >= LATE_MD5_SIZE_MIN &&
               master->config->md5sum && put->edit.rec.state != KEY_UNLINKED;
    for (size_t i = 0; i < put->candidate_count && may; i++)
        may = volumes_support(master->volumes, put->candidates[i], FEATURE_LATE_MD5);
    return may;
}

static enum status start_replicas(struct put *put)
{
    const struct config *config = put->edit.worker->master->config;
    /* Normally the last byte is held back until the source has ended, so that no volume completes
     * its file too early. There are two reasons: the source may still reject the data because of a
     * digest, and the PUT may yield its key. This is true if neither reason applies. */
    bool may_complete_early = put->op.unverified && put->edit.op.exclusive;
    struct buf *path = &put->edit.worker->scratch[0]; /* This scratch buffer saves an allocation. */
    buf_clear(path);
    enum status st = name_path(path, &put->edit.key, put->generation, put->naming);
    const struct replicate_spec spec = {
        .worker = put->edit.worker,
        .request = put->edit.op.request_id,
        .path = buf_text(path),
        .candidates = put->candidates,
        .candidate_count = put->candidate_count,
        .zones = put->zones,
        .wanted = config->replicas,
        .minimum = config->min_replicas,
        .length = put->length,
        .type = put->op.type,
        .headers = put->op.headers,
        .last_headers = put->op.last_headers ? &put->op.headers : NULL,
        .digest = !put->op.skip_md5,
        .expected_md5 = put->op.md5[0] && !put->copy ? put->op.md5 : NULL,
        .checked_late = put->reader || (put->op.source && !may_complete_early),
        .parts = put->op.parts,
        .late_md5 = may_defer_md5(put),
        .copy = put->copy ? put_copy_call : NULL,
        .resume = put_resume,
        .done = put->copy ? put_copied : put_replicated,
        .arg = put,
    };
    if (!st && !(put->rep = replicate_start(&spec)))
        st = ST_NO_MEMORY;
    return st;
}

/* Returns the result for a candidate, once the volumes have responded. */
static enum replica_end result_of(const struct put *put, size_t candidate)
{
    enum replica_end end = replicate_result(put->rep, candidate);
    return end == REPLICA_UNUSED && put->asked[candidate] ? REPLICA_FAILED : end;
}

static void start_writing(struct put *put, enum status st)
{
    if (!st)
        st = start_replicas(put);
    if (st) {
        put_end(put, st);
    } else if (put->op.source && !put->op.parts && !put->copy) {
        if (!put->edit.op.exclusive)
            watch_pauses(put);
        put->op.source->read(put->op.source, &put_body, put);
    } else {
        replicate_end(put->rep);
    }
}

static void put_intent_saved(void *arg, enum status st)
{
    struct put *put = arg;
    const struct put_operation *op = &put->op;
    if (!st && is_versioned(put) && put->edit.op.result)
        put->edit.op.result->id = version_id_of(put->generation, put->naming);
    /* If the client expects a different MD5 from the original's, the master finds out which of the
     * two is wrong. */
    if (!st && op->original && !op->parts &&
        (!op->md5[0] || !strcmp(op->md5, op->original->rec.md5))) {
        const struct volume_copy_spec spec = {.worker = put->edit.worker,
                                              .request_id = put->edit.op.request_id,
                                              .original = op->original,
                                              .offset = op->original_offset,
                                              .length = (uint64_t)put->length,
                                              .candidates = put->candidates,
                                              .candidate_count = put->candidate_count};
        put->copy = volume_copy_new(&spec);
    }
    start_writing(put, st);
}

/* Returns true if the copy has a single replica, but the original has several. That replica may
 * share unverified blocks with a corrupt one, and a move would then delete the intact ones. */
static bool is_lone_copy(const struct put *put)
{
    size_t stored = 0;
    for (size_t i = 0; i < put->candidate_count; i++)
        stored += replicate_result(put->rep, i) == REPLICA_STORED;
    return stored == 1 && put->op.original->rec.place_count > 1;
}

/* Continues after the volumes have tried to copy the object. If one of them could not, all replicas
 * are written again through the master, under the same intent. */
static void put_copied(void *arg, enum status st)
{
    struct put *put = arg;
    bool wrong = !st && put->op.md5[0] && strcmp(put->op.md5, replicate_md5(put->rep)) != 0;
    bool again = st != ST_NOT_LEADER &&
                 (wrong || volume_copy_abandoned(put->copy) || (!st && is_lone_copy(put)));
    for (size_t i = 0; i < put->candidate_count && again; i++)
        put->asked[i] = volume_copy_asked(put->copy, i);
    volume_copy_free(put->copy);
    put->copy = NULL;
    if (!again) {
        put->received = (uint64_t)put->length;
        put_replicated(put, st);
        return;
    }
    log_event(LOG_INFO, "put", "request=%s event=copy-through-master", put->edit.op.request_id);
    replicate_free(put->rep);
    put->rep = NULL;
    start_writing(put, ST_OK);
}

static size_t put_body_data(void *arg, const char *data, size_t len)
{
    struct put *put = arg;
    unsigned long long limit = put->edit.worker->master->config->max_value;
    if (put->lock != LOCKED) {
        request_lock(put);
        return 0;
    }
    size_t taken = replicate_data(put->rep, data, len);
    put->received += taken;
    put->backpressure = taken < len;
    /* Check the size limit here too. put_check() cannot check a chunked body, whose length is not
     * known in advance. */
    if (limit && put->received > limit) {
        put_end(put, ST_TOO_LARGE);
        return len;
    }
    return taken;
}

/* Ends the upload to the volumes. replicate_end() reads put->op.headers, so the final headers are
 * stored there first. */
static void end_replicas(struct put *put)
{
    if (put->op.last_headers)
        (void)set_headers(put, put->op.last_headers(put->edit.op.arg));
    replicate_end(put->rep);
}

static void put_body_ended(void *arg, enum status st)
{
    struct put *put = arg;
    put->ended = true;
    if (st)
        put_end(put, st);
    else if (put->lock != LOCKED)
        request_lock(put);
    else
        end_replicas(put);
}

/*
 * --- Yielding the key ---
 *
 * If a connection hangs, an S3 client abandons it and sends the object again on a new one. The
 * hanging PUT must not block that retry by keeping the key locked. A PUT that is not exclusive
 * therefore yields its key: it unlocks the key while its source pauses. If both PUTs complete, the
 * one that finishes last must win. The steps are:
 *
 * 1. put_paused() gives the intent a due time. The janitor does not remove the intent's files
 *    before that time, even though the key is unlocked.
 * 2. put_yielded() unlocks the key. No volume can complete the object meanwhile, because its last
 *    byte is held back.
 * 3. request_lock() runs when the source continues.
 * 4. put_relocked() runs when the key is locked again and the conditions still hold. It checks that
 *    the intent is unchanged.
 * 5. Another write may have used a later generation meanwhile. To win, this PUT needs the highest
 *    generation. put_to_next_generation() then chooses a new one, and the volumes copy the finished
 *    files to it.
 */

static void put_yielded(void *arg, enum status st)
{
    struct put *put = arg;
    put->lock = YIELDED;
    edit_yield(&put->edit);
    if (st || put->failure)
        put_end(put, st ? st : put->failure);
    else if (put->wants_lock)
        request_lock(put);
}

/* Sets the due time of the intent's entries. Returns how many entries still had the previous due
 * time. */
static size_t set_due(struct put *put, uint64_t due)
{
    const struct garbage_list *garbage = &put->edit.rec.garbage;
    size_t count = 0;
    for (size_t i = 0; i < garbage->count; i++)
        if (garbage->list[i].generation == put->generation && garbage->list[i].due == put->due) {
            garbage->list[i].due = due;
            count++;
        }
    put->due = due;
    return count;
}

/*
 * Yields the key if the source has stalled.
 *
 * If a shard move is waiting for the key, yielding would let the key move to another shard, and the
 * PUT would fail. In that case the PUT waits for MOVE_PAUSES periods instead of one, and does not
 * count periods in which the volumes held up the data.
 */
static void put_paused(void *arg)
{
    struct put *put = arg;
    bool stays = shards_may_change(put->edit.worker->master->shards, &put->edit.key);
    bool stalled = put->received == put->received_before && (stays || !put->backpressure);
    put->pauses = stalled ? put->pauses + 1 : 0;
    if (put->pauses < (stays ? 1 : MOVE_PAUSES)) {
        watch_pauses(put);
    } else if (!put->ended) {
        (void)set_due(put, loop_wall_ms() + put->edit.worker->master->config->upload_pause_ms +
                               RELOCK_MS);
        put->lock = YIELDING;
        put->wants_lock = false;
        edit_commit(&put->edit, true, put_yielded);
    }
}

/* Starts the next period of PAUSE_MS. If there is no memory for the timer, the PUT keeps its key
 * locked. */
static void watch_pauses(struct put *put)
{
    put->received_before = put->received;
    if (put->pause || (put->pause = loop_timer_new(put->edit.worker->loop, put_paused, put)))
        loop_timer_set(put->pause, PAUSE_MS);
}

static void request_lock(struct put *put)
{
    put->wants_lock = true;
    if (put->lock == YIELDED) {
        put->lock = RELOCKING;
        edit_restart(&put->edit);
    }
}

static void put_relocked(struct put *put)
{
    const struct record *rec = &put->edit.rec;
    bool intact =
        loop_wall_ms() < put->due && set_due(put, 0) == put->candidate_count &&
        !(naming_is_null(put->naming) && rec->has_tombstone && rec->tombstone >= put->generation);
    uint64_t next = 0;
    enum status st = next_generation(put, 0, &next);
    put->lock = LOCKED;
    put->overtaken = next > put->generation + 1;
    put->failure = put->failure ? put->failure : st;
    if (put->failure || !intact) {
        put_end(put, put->failure ? put->failure : ST_CONFLICT);
    } else if (rec->state == KEY_LIVE && !put->op.overwrite) {
        put_end(put, ST_EXISTS);
    } else if (put->ended) {
        end_replicas(put);
    } else {
        watch_pauses(put);
        put_resume(put);
    }
}

/* Starts over with a new generation. The volumes copy its files from those just written, which stay
 * on the garbage list. WebDAV volumes cannot make such a copy, so the PUT fails if too few larder
 * volumes have the object. */
static void put_to_next_generation(struct put *put)
{
    buf_addf(&put->part, "%s ", replicate_md5(put->rep));
    enum status st = name_path(&put->part, &put->edit.key, put->generation, put->naming);
    for (size_t i = 0; i < put->candidate_count && !st; i++)
        if (replicate_result(put->rep, i) == REPLICA_STORED)
            st = record_add_place(&put->part_at, put->candidates[i]);
    replicate_free(put->rep);
    free(put->ranked);
    put->rep = NULL;
    put->ranked = NULL;
    put->candidate_count = 0;
    put->overtaken = false;
    put->length = (int64_t)put->received;
    put->op.parts = put->part.data;
    put->op.parts_at = &put->part_at;
    put_save_intent(put, st ? st : choose_candidates(put));
}

/*
 * --- Replacing a hidden object ---
 *
 * A hidden object is the object of an unlinked key. An object that replaces it should get
 * generation 0, because that is the only generation that minikeyvalue can read. However, the hidden
 * object may occupy the file names of generation 0. The new object is therefore first staged under
 * a later generation. The hidden object stays until the staged one is verified and durable. Then:
 *
 * 1. put_staged() drops the hidden object from the index.
 * 2. put_hidden_dropped() removes its files.
 * 3. put_hidden_purged() commits an intent for generation 0.
 * 4. put_copy_staged() copies the staged object to generation 0.
 * 5. put_committed() removes the staged files.
 *
 * If one of steps 2 to 4 fails, put_keep_staged() makes the staged generation live instead, and the
 * PUT ends there.
 *
 * The staged generation must never be made live first and then replaced by generation 0. A backup
 * of the index could be taken between those two commits. After restoring that backup, the master
 * would treat the files of generation 0 as an older version, and remove them.
 */

static void put_keep_staged(struct put *put)
{
    reader_free(put->reader);
    put->reader = NULL;
    replicate_free(put->rep);
    put->rep = NULL;
    put->generation = put->staged->rec.generation;
    put->naming = put->staged->rec.naming;
    put_publish(put);
}

static size_t staged_data(void *arg, const char *data, size_t len)
{
    return replicate_data(((struct put *)arg)->rep, data, len);
}

static void staged_ended(void *arg, enum status st)
{
    struct put *put = arg;
    if (st)
        put_keep_staged(put);
    else
        replicate_end(put->rep);
}

static void put_copy_staged(void *arg, enum status st)
{
    static const struct http_body_sink sink = {staged_data, staged_ended};
    struct put *put = arg;
    const struct reader_spec spec = {.worker = put->edit.worker,
                                     .request_id = put->edit.op.request_id,
                                     .object = put->staged,
                                     .length = put->received};
    if (st || !(put->reader = reader_new(&spec)) || start_replicas(put))
        put_keep_staged(put);
    else
        put->reader->read(put->reader, &sink, put);
}

/* Generation 0 cannot be used if any files of the hidden object are left. Leftover files of
 * generation 0 may have the names that the new files need. Leftover files of a higher generation
 * would look like the newer object to a rebuild of the index. */
static void put_hidden_purged(void *arg)
{
    struct put *put = arg;
    size_t staged = set_due(put, 0);
    if (put->edit.rec.garbage.count > staged || add_intent(put, 0))
        put_keep_staged(put);
    else
        edit_commit(&put->edit, false, put_copy_staged);
}

static void put_hidden_dropped(void *arg, enum status st)
{
    struct put *put = arg;
    struct edit *edit = &put->edit;
    (void)set_due(put, UINT64_MAX); /* The purge must spare the staged files. */
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                         put_hidden_purged, put);
    if (st) {
        (void)set_due(put, 0);
        put_keep_staged(put);
    }
}

static enum status describe_staged(struct put *put)
{
    enum status st = ST_OK;
    if (put->op.parts)
        put->received = (uint64_t)put->length;
    put->length = (int64_t)put->received;
    put->op.parts = NULL;
    (void)snprintf(put->op.md5, sizeof put->op.md5, "%s",
                   put->op.skip_md5 ? "" : replicate_md5(put->rep));
    if (!(put->staged = calloc(1, sizeof *put->staged)))
        return ST_NO_MEMORY;
    struct record *rec = &put->staged->rec;
    put->staged->key = put->edit.key;
    put->staged->meta.size = put->received;
    rec->generation = put->generation;
    rec->naming = put->naming;
    memcpy(rec->md5, put->op.md5, sizeof rec->md5);
    for (size_t i = 0; i < put->candidate_count && !st; i++) {
        put->staged_ends[i] = result_of(put, i);
        if (put->staged_ends[i] == REPLICA_STORED)
            st = record_add_place(rec, put->candidates[i]);
        else if (put->staged_ends[i] == REPLICA_UNUSED)
            record_drop_garbage(&put->edit.rec, put->generation, put->candidates[i]);
    }
    return st;
}

/*
 * Returns whether the PUT replaces a hidden object and can use generation 0. There are four cases
 * in which it cannot:
 *
 * - The bucket has versioning.
 * - An object of generation 0 has left a sidecar.
 * - The key has a tombstone. A tombstone marks all generations up to its own as deleted, which
 *   includes generation 0.
 * - Another PUT has yielded the key. That PUT's files would be removed together with the hidden
 *   object.
 */
static bool should_stage(const struct put *put)
{
    const struct record *rec = &put->edit.rec;
    if (rec->state != KEY_UNLINKED || rec->has_tombstone || is_versioned(put) ||
        sidecar_occupies_generation_0(put->edit.worker->master, &put->edit.key))
        return false;
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *copy = &rec->garbage.list[i];
        if (copy->generation > rec->generation && copy->due > loop_wall_ms())
            return false;
    }
    return true;
}

static bool has_fewer_replicas_than_staged(const struct put *put)
{
    size_t stored = 0;
    for (size_t i = 0; i < put->candidate_count; i++)
        stored += replicate_result(put->rep, i) == REPLICA_STORED;
    return stored < put->staged->rec.place_count;
}

static void put_staged(struct put *put)
{
    struct record *rec = &put->edit.rec;
    enum status st = describe_staged(put);
    if (!st)
        st = record_mark_deleted(rec);
    if (st) {
        put_end(put, st);
        return;
    }
    rec->has_tombstone = false; /* A tombstone would cover the new object too. */
    replicate_free(put->rep);
    put->rep = NULL;
    edit_commit(&put->edit, false, put_hidden_dropped);
}

/* The object is stored even if this commit fails. The janitor then removes the staged files. */
static void put_staged_forgotten(void *arg, enum status st UNUSED)
{
    put_succeeded(arg);
}

static void put_staged_purged(void *arg)
{
    edit_commit(&((struct put *)arg)->edit, true, put_staged_forgotten);
}

/* --- After the body --- */

/* Turns the replicas of the previous version into garbage. They are kept for the grace period,
 * because clients may already have been redirected to them. */
static enum status retire_old_version(struct put *put)
{
    struct record *rec = &put->edit.rec;
    enum status st = ST_OK;
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return ST_OK;
    uint64_t due = loop_wall_ms() + put->edit.worker->master->config->grace_ms;
    for (size_t i = 0; i < rec->place_count && !st; i++)
        st = record_add_late_garbage(rec, rec->generation, rec->naming, rec->places[i], due);
    return st;
}

/*
 * Makes the new version live in the record, and resolves the intent.
 *
 * A replica does not count towards --replicas if its volume began to drain or was lost during the
 * upload. The key is then marked as under-replicated here, because the sweep (sweep.h) that looks
 * for that volume's keys may already have passed it. The same applies if the replicas could be
 * spread over the zones more evenly by now.
 */
static enum status update_record(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    struct record *rec = &put->edit.rec;
    const char *stored[RECORD_REPLICAS_MAX];
    size_t count = 0;
    size_t kept = 0;
    enum status st =
        is_versioned(put) ? history_displace(&put->edit, put->naming) : retire_old_version(put);
    if (st)
        return st;
    for (size_t i = 0; i < put->candidate_count; i++) {
        const char *place = put->candidates[i];
        enum replica_end end = put->rep ? result_of(put, i) : put->staged_ends[i];
        if (end == REPLICA_STORED) {
            stored[count++] = place;
            kept += volumes_keeps(master->volumes, place);
        }
        /* A candidate that failed stays listed as garbage, because it may have a file or may still
         * create one. */
        if (end != REPLICA_FAILED)
            record_drop_garbage(rec, put->generation, place);
    }
    st = record_set_places(rec, stored, count);
    record_move(rec, KEY_LIVE);
    rec->generation = put->generation;
    rec->naming = put->naming;
    rec->under_replicated = kept < master->config->replicas ||
                            volumes_can_spread(master->volumes, &put->edit.key, stored, count,
                                               master->config->replicas);
    rec->suspect = false;
    rec->since = rec->under_replicated ? loop_wall_ms() : 0;
    const char *md5 = put->rep ? replicate_md5(put->rep) : put->staged->rec.md5;
    (void)snprintf(rec->md5, sizeof rec->md5, "%s", put->op.skip_md5 ? "" : md5);
    rec->md5_pending = put->op.late_md5 && !rec->md5[0] ? loop_wall_ms() : 0;
    return st;
}

/* Watchers are notified only if the marker hides an object. */
static void publish_marker(struct put *put, const struct meta *meta, bool was_live)
{
    enum status st = history_file_marker(&put->edit, meta);
    if (st)
        put_end(put, st);
    else if (was_live)
        edit_publish(&put->edit, CHANGES_DELETE, NULL, put_committed);
    else
        edit_commit(&put->edit, false, put_committed);
}

static void put_publish(struct put *put)
{
    bool was_live = put->edit.rec.state == KEY_LIVE;
    enum status st = update_record(put);
    if (is_versioned(put))
        put->edit.result = (struct version_result){version_id_of(put->generation, put->naming),
                                                   put->stores != OBJECT};
    struct buf lines = BUF_INIT;
    meta_add_type(&lines, put->op.type);
    if (put->op.headers)
        buf_adds(&lines, put->op.headers);
    if (put->large_tags)
        buf_addf(&lines, PROPERTY_TAGS ": %s\n", put->op.tags);
    if (!st && put->op.add_index_headers)
        put->op.add_index_headers(put->edit.op.arg, &lines);
    const struct meta meta = {.size = put->op.parts ? (uint64_t)put->length : put->received,
                              .time_ms = loop_wall_ms(),
                              .headers = buf_text(&lines)};
    if (st || !buf_ok(&lines))
        put_end(put, st ? st : ST_NO_MEMORY);
    else if (put->stores != OBJECT)
        publish_marker(put, &meta, was_live);
    else
        edit_publish(&put->edit, was_live ? CHANGES_OVERWRITE : CHANGES_PUT, &meta, put_committed);
    buf_free(&lines);
}

/* The files' names and headers were chosen for the settings at the start of the PUT. */
static enum status check_mode(struct put *put)
{
    struct history_mode mode;
    enum status st = history_mode(&put->edit, &mode);
    if (st || (mode.versioning == put->mode.versioning && mode.lock_stamp == put->mode.lock_stamp))
        return st;
    buf_adds(
        &put->why,
        "the bucket's versioning or object lock setting changed during the request. Try again");
    return ST_BUSY;
}

static void put_history_locked(void *arg, enum status st)
{
    struct put *put = arg;
    if (st || (st = check_mode(put)))
        put_end(put, st);
    else if (should_stage(put))
        put_staged(put);
    else
        put_publish(put);
}

static void put_replicated(void *arg, enum status st)
{
    struct put *put = arg;
    const char *failures = replicate_failures(put->rep);
    if (put->reader && (st || has_fewer_replicas_than_staged(put))) {
        put_keep_staged(put);
    } else if (st) {
        if (st != ST_DIGEST && st != ST_NOT_LEADER && failures[0])
            buf_addf(&put->why, "too few volumes stored the object; %s%s", failures,
                     st == ST_NO_SPACE ? ". Add a volume with 'larder add-volume', or free up space"
                                       : "");
        put_end(put, st);
    } else if (put->overtaken) {
        put_to_next_generation(put);
    } else if (put->reader) {
        put_publish(put);
    } else {
        history_lock_for_put_eager(&put->edit, is_versioned(put), put->generation, put->naming,
                                   put_history_locked);
    }
}

static void put_committed(void *arg, enum status st)
{
    struct put *put = arg;
    const struct record *rec = &put->edit.rec;
    if (!st && put->stores == OBJECT &&
        rec->place_count < put->edit.worker->master->config->replicas)
        log_event(LOG_WARN, "put", "request=%s event=few-copies stored=%zu wanted=%u",
                  put->edit.op.request_id, rec->place_count,
                  put->edit.worker->master->config->replicas);
    if (st)
        put_end(put, st);
    else if (!put->reader || purge_start(put->edit.worker, put->edit.op.request_id, &put->edit.key,
                                         &put->edit.rec, false, put_staged_purged, put))
        put_succeeded(put);
}

/* Tags that only the index has would not survive a rebuild, so they are also put in a sidecar. */
static void put_succeeded(struct put *put)
{
    if (put->large_tags && !key_is_internal(put->edit.key.bytes, put->edit.key.len))
        sidecar_add_and_end(&put->edit, buf_text(&put->headers), put->op.tags);
    else
        put_end(put, ST_OK);
}

static void put_end(struct put *put, enum status st)
{
    if (put->lock == YIELDING || put->lock == RELOCKING)
        put->failure = st;
    else
        edit_end(&put->edit, st, put->why.len ? buf_text(&put->why) : NULL);
}

static void put_free(void *arg)
{
    struct put *put = arg;
    replicate_free(put->rep);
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
    free(put->ranked);
}

const struct edit_flow put_flow = {.size = sizeof(struct put),

                                   .check = put_check,
                                   .begin = put_begin,
                                   .free = put_free};

/* --- Delete markers --- */

/* The native API, whose edits are exclusive, reports a missing key as it does without versioning.
 * --protect refuses only a marker that would destroy the current object. */
static enum status marker_check(struct put *put)
{
    const struct edit *edit = &put->edit;
    bool live = edit->rec.state == KEY_LIVE;
    bool exists = live || (edit->rec.state == KEY_UNLINKED && put->stores == DELETE_MARKER);
    put->op.overwrite = true;
    enum status st = history_mode(&put->edit, &put->mode);
    if (!st && !exists && edit->op.exclusive)
        st = ST_NOT_FOUND;
    if (!st && live && edit->worker->master->config->protect && naming_is_null(edit->rec.naming) &&
        naming_is_null(versioned_naming(put)))
        st = ST_PROTECTED;
    return st;
}

static enum status delete_marker_check(void *arg)
{
    struct put *put = arg;
    put->stores = DELETE_MARKER;
    return marker_check(put);
}

static enum status unlink_marker_check(void *arg)
{
    struct put *put = arg;
    put->stores = UNLINK_MARKER;
    return marker_check(put);
}

const struct edit_flow delete_marker_flow = {
    .size = sizeof(struct put), .check = delete_marker_check, .begin = put_begin, .free = put_free};
const struct edit_flow unlink_marker_flow = {
    .size = sizeof(struct put), .check = unlink_marker_check, .begin = put_begin, .free = put_free};
