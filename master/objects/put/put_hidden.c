/*
 * Lets a PUT replace a hidden object.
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
 * 5. put_remove_staged() removes the staged files, after the final commit.
 *
 * If one of steps 2 to 4 fails, put_keep_staged() makes the staged generation live instead, and the
 * PUT ends there. That also happens if the copy has fewer replicas than the staged object.
 *
 * The staged generation must never be made live first and then replaced by generation 0. A backup
 * of the index could be taken between those two commits. After restoring that backup, the master
 * would treat the files of generation 0 as an older version, and remove them.
 *
 * From step 1 until the final commit, the index lists the files of both objects as garbage. After a
 * crash or a change of leader in that interval, the PUT has failed and the janitor removes both.
 * The hidden object gets no tombstone, because that would cover generation 0 too. If the index is
 * rebuilt before the janitor has removed the files, either object may therefore come back.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/context.h"
#include "master/objects/put/put_state.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/objects/versions/sidecar.h"
#include "master/replicas/purge.h"

void put_keep_staged(struct put *put)
{
    put_move(put, PUT_KEEPING_STAGED);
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
    put_move(put, PUT_COPYING_STAGED);
    if (!st)
        put->reader = reader_new(&spec);
    if (st || !put->reader) {
        put_keep_staged(put);
        return;
    }

    st = put_start_replicas(put);
    if (st)
        put_keep_staged(put);
    else
        put->reader->read(put->reader, &sink, put);
}

/* Commits the intent for generation 0, if only the staged files remain as garbage. Generation 0
 * cannot be used if any files of the hidden object are left. Leftover files of generation 0 may
 * have the names that the new files need. Leftover files of a higher generation would look like the
 * newer object to a rebuild of the index. */
static void put_hidden_purged(void *arg)
{
    struct put *put = arg;
    size_t staged = put_set_due(put, 0);
    if (put->edit.rec.garbage.count > staged) {
        put_keep_staged(put);
        return;
    }

    enum status st = put_add_intent(put, 0);
    if (st)
        put_keep_staged(put);
    else
        edit_commit(&put->edit, false, put_copy_staged);
}

static void put_hidden_dropped(void *arg, enum status st)
{
    struct put *put = arg;
    struct edit *edit = &put->edit;
    (void)put_set_due(put, UINT64_MAX); /* The purge must spare the staged files. */
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                         put_hidden_purged, put);
    if (st) {
        (void)put_set_due(put, 0);
        put_keep_staged(put);
    }
}

/* Describes the staged object in `put->staged`, so that a reader can fetch it. It also turns the
 * operation into an ordinary upload of those bytes. */
static enum status describe_staged(struct put *put)
{
    enum status st = ST_OK;
    if (put->op.parts)
        put->received = (uint64_t)put->length;
    put->length = (int64_t)put->received;
    put->op.parts = NULL;
    put->op.adopts = false;
    (void)snprintf(put->op.md5, sizeof put->op.md5, "%s",
                   put->op.skip_md5 ? "" : replicate_md5(put->rep));

    put->staged = calloc(1, sizeof *put->staged);
    if (!put->staged)
        return ST_NO_MEMORY;
    struct record *rec = &put->staged->rec;
    put->staged->key = put->edit.key;
    put->staged->meta.stored_size = put->received;
    rec->generation = put->generation;
    rec->naming = put->naming;
    memcpy(rec->md5, put->op.md5, sizeof rec->md5);

    for (size_t i = 0; i < put->candidate_count && !st; i++) {
        put->staged_ends[i] = put_result_of(put, i);
        if (put->staged_ends[i] == REPLICA_STORED)
            st = record_add_file(rec, replica_at(put->candidates[i]));
        else if (put->staged_ends[i] == REPLICA_UNUSED)
            record_drop_garbage(&put->edit.rec, put->generation, replica_at(put->candidates[i]));
    }
    return st;
}

/*
 * Returns whether the PUT replaces a hidden object and can use generation 0. There are five cases
 * in which it cannot:
 *
 * - The PUT copies the hidden object to bring it back, so a crash must not lose both.
 * - The bucket has versioning.
 * - An object of generation 0 has left a sidecar.
 * - The key has a tombstone. A tombstone marks all generations up to its own as deleted, which
 *   includes generation 0.
 * - Another PUT has yielded the key. That PUT's files would be removed together with the hidden
 *   object.
 */
bool put_should_stage(const struct put *put)
{
    const struct record *rec = &put->edit.rec;
    if (rec->state != KEY_UNLINKED || rec->has_tombstone || put_is_versioned(put) ||
        (put->op.original && put->op.original->unlinked) ||
        sidecar_occupies_generation_0(put->edit.worker->master, &put->edit.key))
        return false;

    /* Another PUT that has yielded the key shows as an intent that is not due yet. */
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *copy = &rec->garbage.list[i];
        if (copy->generation > rec->generation && copy->due > loop_wall_ms())
            return false;
    }
    return true;
}

void put_staged(struct put *put)
{
    struct record *rec = &put->edit.rec;
    put_move(put, PUT_STAGED);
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

void put_remove_staged(struct put *put)
{
    struct edit *edit = &put->edit;
    enum status st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                                 put_staged_purged, put);
    if (st)
        put_succeeded(put);
}
