/*
 * PUT /key. The happy path, from where edit.c has locked and read the key:
 *   put_check          the request's head is good
 *   put_begin          its conditions hold; refusals leave here, before the body
 *   put_cleared        nothing stands in the way, and a generation is chosen
 *   put_intent_saved   the places that may get a copy are in the index; now the body is read
 *   put_body_data      … and streams to the volumes (copies/replicate.h)
 *   put_body_ended     the body is complete
 *   put_replicated     every volume has answered or was dropped, and enough copies are durable
 *   put_staged         only if the key is unlinked: see "replacing a hidden object"
 *   put_committed      the index says so
 *   put_end            answered, unlocked, freed
 *
 * Possible failures: the client goes away or its digest does not match (nothing becomes visible),
 * too few volumes take the value (503, 507) or they do not agree on what it is (502), the index
 * cannot be written (507, 500), more old versions of the key wait to be removed than the janitor
 * could keep up with (503). Whatever a failure leaves on volumes is in the intent, which stays in
 * the index as work for the janitor. The lock of the key keeps the janitor from it until the PUT
 * has ended; a crash ends it as well, since locks are in memory only.
 *
 * Intent and value are two commits. With the intent in memory only there would be one fsync less;
 * but a power loss would then leave files on volumes that no record knows, and a second version of
 * the same generation could meet them when an index is made anew from the volumes.
 */
#include "master/objects/put.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/base/log.h"
#include "common/format/stored_headers.h"
#include "common/http/http_source.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/purge.h"
#include "master/copies/replicate.h"
#include "master/objects/edit.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    PAUSE_MS = 1000,   /* without a byte, after which an order gives way */
    MOVE_PAUSES = 5,   /* of those in a row, where a move waits for the key */
    RELOCK_MS = 60000, /* that it may need to get its key back */
    SPARES = 2,        /* candidates beyond --replicas, for those that fail */
    GARBAGE_MAX = 2000 /* copies that wait to be removed; with more a key has to come to rest */
};

struct put {
    struct edit edit;
    struct put_operation op;
    int64_t length;      /* -1: not known */
    uint64_t generation; /* of the new version */
    enum naming naming;  /* of its files */
    struct ranked *ranked;
    const char *candidates[RECORD_COPIES_MAX]; /* --replicas are 16 at most; into `ranked` */
    size_t candidate_count;
    struct replicate *rep;
    struct buf why; /* of a refusal that is this key's, or value's; empty: none */
    uint64_t received;
    /* Of an order, which gives way while its source pauses: */
    enum { LOCKED, YIELDING, YIELDED, RELOCKING } lock;
    struct loop_timer *pause;
    uint64_t received_before; /* when that was set */
    unsigned pauses;          /* in a row */
    bool backpressure;        /* it is the volumes that make it pause, not the client */
    uint64_t due;             /* of its intent */
    bool wants_lock, ended;   /* the source has gone on meanwhile; to its end */
    enum status failure;      /* that waits for the end of LEAVING or RETURNING */
    bool overtaken;           /* the key has got a later generation */
    struct buf part;          /* then: its files, as a list of one part, */
    struct record part_at;    /* and their places */
    /* If the key was unlinked: */
    struct stored *staged; /* what the upload stored under a later generation */
    enum replica_end staged_ends[RECORD_COPIES_MAX]; /* each candidate's result for `staged` */
    struct http_source *reader; /* set while `rep` copies `staged` to generation 0 */
};

static void put_save_intent(struct put *put, enum status st);
static void put_intent_saved(void *arg, enum status st);
static size_t put_body_data(void *arg, const char *data, size_t len);
static void put_body_ended(void *arg, enum status st);
static void watch_pauses(struct put *put);
static void request_lock(struct put *put);
static void put_relocked(struct put *put);
static void put_replicated(void *arg, enum status st);
static void put_publish(struct put *put);
static void put_committed(void *arg, enum status st);
static void put_end(struct put *put, enum status st);

static const struct http_body_sink put_body = {put_body_data, put_body_ended};

enum status copy_object_headers(struct put_operation *put, const struct stored *original,
                                const struct checksum_value *checksum, struct buf *text)
{
    size_t len = 0;
    const char *type = stored_headers_find(original->meta.fields, "Content-Type", &len);
    char *lines = strdup(original->meta.fields);
    char *at = lines;
    buf_clear(text);
    for (const char *name, *value; stored_headers_next(&at, &name, &value);)
        if (!stored_headers_is_internal(name)) /* the copy comes in one piece */
            stored_headers_collect(text, name, value);
    if (checksum)
        stored_checksum_add(text, checksum, NULL);
    buf_addc(text, 0);
    buf_add(text, type ? type : "", len);
    enum status st = lines && buf_ok(text) ? ST_OK : ST_NO_MEMORY;
    free(lines);
    put->fields = buf_text(text);
    put->type = type && !st ? text->data + text->len - len : NULL;
    return st;
}

/* --- before the body --- */

static bool undoes_change(const struct put *put)
{
    const struct stored *original = put->op.original;
    return original && !strcmp(original->key.bytes, put->edit.key.bytes) &&
           !stored_is_in(original, &put->edit.rec);
}

static enum status put_check(void *arg)
{
    struct put *put = arg;
    const struct config *config = put->edit.worker->master->config;
    if (put->lock != RELOCKING)
        put->op = *put->edit.op.put;
    put->length = put->op.source ? put->op.source->length : 0;
    enum status st = undoes_change(put) ? ST_CONFLICT : put->op.refusal;
    bool too_large =
        config->max_value && put->length > 0 && (uint64_t)put->length > config->max_value;
    return too_large ? ST_TOO_LARGE : st;
}

static bool can_store(const struct put *put, const struct ranked *volume)
{
    return volume_writable(volume->state) &&
           (!put->op.parts ||
            (volume->kind == VOLUME_LARDER && record_has_place(put->op.parts_at, volume->place)));
}

/* The volumes that can take a copy now, best first; those that are slow come last. */
static enum status choose_candidates(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    size_t count;
    bool full = false;
    const struct key *key = put->op.beside ? put->op.beside : &put->edit.key;
    enum status st = volumes_rank(master->volumes, key, &put->ranked, &count);
    if (st || !put->ranked)
        return st ? st : ST_UNAVAILABLE;
    size_t limit = master->config->replicas + SPARES;
    for (int slow = 0; slow < 2; slow++)
        for (size_t i = 0; i < count && put->candidate_count < limit; i++) {
            enum volume_state state = put->ranked[i].state;
            if (can_store(put, &put->ranked[i]) && (state == VOLUME_SLOW) == slow)
                put->candidates[put->candidate_count++] = put->ranked[i].place;
            full = full || state == VOLUME_FULL;
        }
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
        /* Every version makes more, faster than the janitor could remove them. */
        log_event(LOG_WARN, "put", "request=%s event=much-garbage copies=%zu", put->edit.op.request,
                  rec->garbage.count);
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

/* Everything that may come to hold a file of the new version is in the index before it does. */
static enum status add_intent(struct put *put, uint64_t generation)
{
    enum status st = ST_OK;
    put->generation = generation;
    put->naming = name_naming(&put->edit.key, generation);
    for (size_t i = 0; i < put->candidate_count && !st; i++)
        st = record_add_garbage(&put->edit.rec, generation, put->naming, put->candidates[i]);
    return st;
}

static void put_save_intent(struct put *put, enum status st)
{
    struct record *rec = &put->edit.rec;
    if (!st)
        st = add_intent(put, record_next_generation(rec, loop_wall_ms()));
    if (rec->state == KEY_ABSENT)
        record_move(rec, KEY_PENDING);
    if (st)
        put_end(put, st);
    else
        edit_commit(&put->edit, false, put_intent_saved);
}

/* --- the body --- */

static void put_resume(void *arg)
{
    const struct put *put = arg;
    struct http_source *source = put->reader ? put->reader : put->op.source;
    source->resume(source);
}

static enum status start_replicas(struct put *put)
{
    const struct config *config = put->edit.worker->master->config;
    /* The last byte is held back if the source may still be rejected or the key be unlocked. */
    bool may_complete_early = put->op.unverified && put->edit.op.exclusive;
    struct buf *path = &put->edit.worker->texts[0]; /* This scratch buffer saves an allocation. */
    buf_clear(path);
    enum status st = name_path(path, &put->edit.key, put->generation, put->naming);
    const struct replicate_spec spec = {
        .worker = put->edit.worker,
        .request = put->edit.op.request,
        .path = buf_text(path),
        .candidates = put->candidates,
        .candidate_count = put->candidate_count,
        .wanted = config->replicas,
        .minimum = config->min_replicas,
        .length = put->length,
        .type = put->op.type,
        .fields = put->op.fields,
        .last_headers = put->op.last_headers ? &put->op.fields : NULL,
        .digest = !put->op.skip_md5,
        .expected_md5 = put->op.md5[0] ? put->op.md5 : NULL,
        .checked_late = put->reader || (put->op.source && !may_complete_early),
        .parts = put->op.parts,
        .room = put_resume,
        .done = put_replicated,
        .arg = put,
    };
    if (!st && !(put->rep = replicate_start(&spec)))
        st = ST_NO_MEMORY;
    return st;
}

static void put_intent_saved(void *arg, enum status st)
{
    struct put *put = arg;
    if (!st)
        st = start_replicas(put);
    if (st) {
        put_end(put, st);
    } else if (put->op.source && !put->op.parts) {
        if (!put->edit.op.exclusive)
            watch_pauses(put);
        put->op.source->read(put->op.source, &put_body, put);
    } else {
        replicate_end(put->rep);
    }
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
    if (limit && put->received > limit) { /* a chunked body did not say so before */
        put_end(put, ST_TOO_LARGE);
        return len;
    }
    return taken;
}

/* Adding the trailer may move the stored headers, so `rep` must learn of it at once. */
static void end_replicas(struct put *put)
{
    if (put->op.last_headers)
        put->op.fields = put->op.last_headers(put->edit.op.arg);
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

/* --- giving way ---
 *
 * S3's clients give up on a connection that hangs and send the value on another; and of several
 * writes the one that ends last wins. So an order whose source pauses lets go of its key:
 *   put_paused     the intent gets a time, which keeps the janitor from it instead of the lock
 *   put_left       unlocked; no volume can complete the value, since its last byte is held back
 *   call_back      the source goes on
 *   put_returned   locked, the conditions hold still, and nobody has touched the intent
 *   put_anew       where it was overtaken, the volumes copy its files to the next generation */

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

/* Returns how many copies of the intent had the time that was set before. */
static size_t set_due(struct put *put, uint64_t due)
{
    const struct copies *garbage = &put->edit.rec.garbage;
    size_t count = 0;
    for (size_t i = 0; i < garbage->count; i++)
        if (garbage->list[i].generation == put->generation && garbage->list[i].due == put->due) {
            garbage->list[i].due = due;
            count++;
        }
    put->due = due;
    return count;
}

/* A move that waits for the key takes it away, and the value cannot follow: so it waits longer. */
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

/* Without memory for that it keeps its key. */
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
        edit_again(&put->edit);
    }
}

static void put_relocked(struct put *put)
{
    const struct record *rec = &put->edit.rec;
    bool intact = loop_wall_ms() < put->due && set_due(put, 0) == put->candidate_count &&
                  !(rec->has_tombstone && rec->tombstone >= put->generation);
    put->lock = LOCKED;
    put->overtaken = record_next_generation(rec, 0) > put->generation + 1;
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

/* The first files stay garbage. Plain servers cannot do it: ST_UNAVAILABLE. */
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

/* --- replacing a hidden object ---
 *
 * minikeyvalue reads only generation 0, so an object that replaces an unlinked one must get that
 * generation, and with it the file names that the hidden object occupies. The body is therefore
 * staged under a later generation, and the hidden object stays until that is verified and durable:
 *   put_staged          the index drops the hidden object
 *   put_hidden_dropped  its files are removed
 *   put_hidden_purged   generation 0 is entered as an intent
 *   put_copy_staged     the staged object is copied there; after the commit, it is removed
 * If a later step fails, put_keep_staged() commits the staged generation instead. It must not be
 * committed before that: a restore would take generation 0 for an older version, and remove it. */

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
                                     .request = put->edit.op.request,
                                     .value = put->staged,
                                     .length = put->received};
    if (st || !(put->reader = reader_new(&spec)) || start_replicas(put))
        put_keep_staged(put);
    else
        put->reader->read(put->reader, &sink, put);
}

/* If files of the hidden object are left, generation 0 cannot be used: they may occupy its names,
 * and if their generation is higher, a rebuild would take them for the newer object. */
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
        st = purge_start(edit->worker, edit->op.request, &edit->key, &edit->rec, false,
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
        put->staged_ends[i] = replicate_result(put->rep, i);
        if (put->staged_ends[i] == REPLICA_STORED)
            st = record_add_place(rec, put->candidates[i]);
        else if (put->staged_ends[i] == REPLICA_UNUSED)
            record_drop_garbage(&put->edit.rec, put->generation, put->candidates[i]);
    }
    return st;
}

/* Staging is pointless if a tombstone would cover generation 0. It is not possible while another
 * upload has given way, because it would remove that upload's files with the hidden object. */
static bool should_stage(const struct put *put)
{
    const struct record *rec = &put->edit.rec;
    if (rec->state != KEY_UNLINKED || rec->has_tombstone)
        return false;
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct copy *copy = &rec->garbage.list[i];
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
    rec->has_tombstone = false; /* It would cover the new object too. */
    replicate_free(put->rep);
    put->rep = NULL;
    edit_commit(&put->edit, false, put_hidden_dropped);
}

/* The object is stored even if this fails. The janitor then removes the staged files. */
static void put_staged_forgotten(void *arg, enum status st UNUSED)
{
    put_end(arg, ST_OK);
}

static void put_staged_purged(void *arg)
{
    edit_commit(&((struct put *)arg)->edit, true, put_staged_forgotten);
}

/* --- after the body --- */

/* What was live becomes garbage, which stays for a while: readers may have been sent there already.
 */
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

/* Makes the record what it is to be: the new version live, the intent resolved. A copy counts where
 * its volume still keeps copies: one that began to drain, or was lost, while the value came in has
 * one that is to be replaced, and a sweep that is over by now has not seen this key there. */
static enum status update_record(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    struct record *rec = &put->edit.rec;
    const char *stored[RECORD_COPIES_MAX];
    size_t count = 0;
    size_t kept = 0;
    enum status st = retire_old_version(put);
    for (size_t i = 0; i < put->candidate_count; i++) {
        const char *place = put->candidates[i];
        enum replica_end end = put->rep ? replicate_result(put->rep, i) : put->staged_ends[i];
        if (end == REPLICA_STORED) {
            stored[count++] = place;
            kept += volumes_keeps(master->volumes, place);
        }
        if (end != REPLICA_FAILED) /* a failed one may have a file, or get one yet */
            record_drop_garbage(rec, put->generation, place);
    }
    if (!st)
        st = record_set_places(rec, stored, count);
    record_move(rec, KEY_LIVE);
    rec->generation = put->generation;
    rec->naming = put->naming;
    rec->few_copies = kept < master->config->replicas;
    rec->suspect = false;
    rec->since = rec->few_copies ? loop_wall_ms() : 0;
    const char *md5 = put->rep ? replicate_md5(put->rep) : put->staged->rec.md5;
    (void)snprintf(rec->md5, sizeof rec->md5, "%s", put->op.skip_md5 ? "" : md5);
    return st;
}

static void put_publish(struct put *put)
{
    enum changes_event event = put->edit.rec.state == KEY_LIVE ? CHANGES_OVERWRITE : CHANGES_PUT;
    enum status st = update_record(put);
    struct buf lines = BUF_INIT;
    meta_add_type(&lines, put->op.type);
    if (put->op.fields)
        buf_adds(&lines, put->op.fields);
    if (!st && put->op.note)
        put->op.note(put->edit.op.arg, &lines);
    const struct meta meta = {.size = put->op.parts ? (uint64_t)put->length : put->received,
                              .time_ms = loop_wall_ms(),
                              .fields = buf_text(&lines)};
    if (st || !buf_ok(&lines))
        put_end(put, st ? st : ST_NO_MEMORY);
    else
        edit_publish(&put->edit, event, &meta, put_committed);
    buf_free(&lines);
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
    } else if (should_stage(put)) {
        put_staged(put);
    } else {
        put_publish(put);
    }
}

static void put_committed(void *arg, enum status st)
{
    struct put *put = arg;
    const struct record *rec = &put->edit.rec;
    if (!st && rec->few_copies)
        log_event(LOG_WARN, "put", "request=%s event=few-copies stored=%zu wanted=%u",
                  put->edit.op.request, rec->place_count,
                  put->edit.worker->master->config->replicas);
    if (st || !put->reader ||
        purge_start(put->edit.worker, put->edit.op.request, &put->edit.key, &put->edit.rec, false,
                    put_staged_purged, put))
        put_end(put, st);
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
    reader_free(put->reader);
    if (put->staged)
        record_free(&put->staged->rec);
    free(put->staged);
    buf_free(&put->why);
    buf_free(&put->part);
    record_free(&put->part_at);
    loop_timer_free(put->pause);
    free(put->ranked);
}

const struct edit_flow put_flow = {.size = sizeof(struct put),

                                   .check = put_check,
                                   .begin = put_begin,
                                   .free = put_free};
