/*
 * Gives generation 0 to an object that has replaced a hidden object.
 *
 * A hidden object is the object of an unlinked key. An object that replaces it should get
 * generation 0, because that is the only generation that minikeyvalue can read. However, the hidden
 * object may occupy the file names of generation 0. The new object is therefore first staged under
 * a later generation, and published like any other, so that a failed PUT leaves the hidden object
 * intact. With the key still locked, these steps follow:
 *
 * 1. put_staged() removes the hidden object's files.
 * 2. put_hidden_purged() commits an intent for generation 0.
 * 3. put_copy_staged() copies the staged object to generation 0.
 * 4. put_switch_to_copy() commits the copy in place of the staged files.
 * 5. put_switched() removes the staged files.
 *
 * If one of steps 1 to 3 fails, the object keeps its staged generation, and the PUT still succeeds.
 * That also happens if the copy has fewer replicas than the staged object.
 *
 * A backup of the index that is made before step 4 has a later generation than the files. To a
 * reconciliation, that looks like a key that was deleted and written again.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/alloc.h"
#include "master/context.h"
#include "master/objects/put/put_state.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/objects/versions/sidecar.h"
#include "master/replicas/purge.h"

/* The object is stored even if this commit fails. The janitor then repeats the purge. */
static void put_purge_recorded(void *arg, enum status)
{
    put_succeeded(arg);
}

static void put_record_purge(void *arg)
{
    edit_commit(&((struct put *)arg)->edit, true, put_purge_recorded);
}

void put_keep_staged(struct put *put)
{
    put_move(put, PUT_KEEPING_STAGED);
    reader_free(put->reader);
    put->reader = NULL;
    replicate_free(put->rep);
    put->rep = NULL;
    put_record_purge(put);
}

/* After a failed commit, the index may have either generation, so the files of both must stay. */
static void put_switched(void *arg, enum status st)
{
    struct put *put = arg;
    struct edit *edit = &put->edit;
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                         put_record_purge, put);
    if (st)
        put_succeeded(put);
}

/* Clients see the same object afterwards, so the commit has no event. */
void put_switch_to_copy(struct put *put)
{
    struct edit *edit = &put->edit;
    struct index *index = edit->worker->master->index;
    SCOPED_BUF text = {};
    struct meta meta;

    enum status st = index_get_meta(index, &edit->key, &edit->rec, &text, &meta);
    if (!st)
        st = put_update_record(put);
    if (st) {
        put_succeeded(put);
        return;
    }

    index_change_begin(&edit->change, edit->worker->loop, put_switched, put);
    index_change_record(&edit->change, &edit->key, &edit->rec);
    index_change_meta(&edit->change, &edit->key, &edit->rec, &meta);
    index_commit(index, &edit->change);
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
    if (st) {
        put_keep_staged(put);
        return;
    }

    put->reader = reader_new(&spec);
    st = put_start_replicas(put);
    if (st)
        put_keep_staged(put);
    else
        put->reader->read(put->reader, &sink, put);
}

static bool has_other_generation(const struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation != rec->generation)
            return true;
    return false;
}

/* Commits the intent for generation 0, unless any files of the hidden object are left. Leftover
 * files of generation 0 may have the names that the new files need. Leftover files of a higher
 * generation would look like the newer object to a rebuild of the index. */
static void put_hidden_purged(void *arg)
{
    struct put *put = arg;
    if (has_other_generation(&put->edit.rec)) {
        put_keep_staged(put);
        return;
    }

    put_add_intent(put, 0);
    edit_commit(&put->edit, false, put_copy_staged);
}

/* Describes the staged object in `put->staged`, so that a reader can fetch it. It also turns the
 * operation into an ordinary upload of those bytes. */
static void describe_staged(struct put *put)
{
    if (put->op.parts)
        put->received = (uint64_t)put->length;
    put->length = (int64_t)put->received;
    put->op.parts = NULL;
    put->op.adopts = false;
    (void)snprintf(put->op.md5, sizeof put->op.md5, "%s",
                   put->op.skip_md5 ? "" : replicate_md5(put->rep));

    put->staged = xcalloc(1, sizeof *put->staged);
    struct record *rec = &put->staged->rec;
    put->staged->key = put->edit.key;
    put->staged->meta.stored_size = put->received;
    rec->generation = put->generation;
    rec->naming = put->naming;
    memcpy(rec->md5, put->op.md5, sizeof rec->md5);
    record_copy_files(rec, &put->edit.rec);
}

/*
 * Returns whether the PUT replaces a hidden object and can use generation 0. There are six cases
 * in which it cannot:
 *
 * - The PUT copies the hidden object to bring it back.
 * - The tags need a sidecar, whose key depends on the generation.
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
        put->large_tags || (put->op.original && put->op.original->unlinked) ||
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
    struct edit *edit = &put->edit;
    describe_staged(put);
    replicate_free(put->rep);
    put->rep = NULL;

    enum status st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                                 put_hidden_purged, put);
    if (st)
        put_keep_staged(put);
}
