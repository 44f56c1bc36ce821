/*
 * Runs the real edits and key locks against an index of many keys in memory. The fixture also
 * tracks the files that uploads create and purges remove.
 */
#pragma once

#include "common/format/entry.h"
#include "common/format/index_keys.h"
#include "master/buckets/object_lock.h"
#include "master/index/index_later.h"
#include "master/index/keylock.h"
#include "master/objects/edit.h"
#include "master/objects/put/put.h"
#include "master/objects/put/volume_copy.h"
#include "master/objects/reader.h"
#include "master/objects/versions/sidecar.h"
#include "master/replicas/purge.h"
#include "master/webhooks/enqueue.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_index_object.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_prefetch.h"
#include "tests/flow/fakes/fake_replicate.h"
#include "tests/flow/fakes/fake_volumes.h"

enum { ENTRIES_MAX = 256, FILES_MAX = 1024, NAME_SIZE = 64 };

static struct world {
    struct {
        char name[NAME_SIZE], value[2048];
    } entries[ENTRIES_MAX];
    size_t entry_count;
    char files[FILES_MAX][NAME_SIZE]; /* Each is a location followed by a path. */
    size_t file_count;
    struct bucket_settings settings;
    struct index_change *pending;
    unsigned failing_commit; /* counts down to the commit that fails; 0 for none */
    bool purges_fail;        /* The volumes keep the files, and store a tombstone. */
    int event;               /* the last enum changes_event that was committed, or -1 */
    enum status lock;        /* the result of checking an object lock */
    bool ended;
    enum status status;
    struct version_result result;
} world;

/* --- The index --- */

static inline size_t entry_at(const char *name)
{
    size_t i = 0;
    while (i < world.entry_count && strcmp(world.entries[i].name, name) != 0)
        i++;
    return i;
}

static inline const char *entry_of(const char *prefix, const struct key *key)
{
    char name[NAME_SIZE];
    (void)snprintf(name, sizeof name, "%.2s%.60s", prefix, key->bytes);
    size_t i = entry_at(name);
    return i < world.entry_count ? world.entries[i].value : NULL;
}

static inline void apply(const struct buf *ops)
{
    struct entry_op op;
    char name[NAME_SIZE];
    for (const char *at = ops->data; entry_next_op(&at, ops->data + ops->len, &op);) {
        (void)snprintf(name, sizeof name, "%.*s", (int)op.key_len, op.key);
        size_t i = entry_at(name);
        if (strcmp(name, INDEX_EVENT) == 0) {
            world.event = (unsigned char)op.value[0];
        } else if (op.value) {
            ck_assert(i < ENTRIES_MAX && op.value_len < sizeof world.entries[i].value);
            world.entry_count += i == world.entry_count;
            memcpy(world.entries[i].name, name, sizeof name);
            *(char *)mempcpy(world.entries[i].value, op.value, op.value_len) = 0;
        } else if (i < world.entry_count) {
            memmove(&world.entries[i], &world.entries[--world.entry_count], sizeof *world.entries);
        }
    }
}

static inline enum status decode(struct record *rec, const char *value, const char *work)
{
    record_init(rec);
    return record_decode(rec, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0);
}

enum status index_get(struct index *, const struct key *key, struct record *rec)
{
    enum status st = decode(rec, entry_of("", key), NULL);
    return st || rec->location_count ? st : ST_NOT_FOUND;
}

enum status index_get_all(struct index *, const struct key *key, struct record *rec)
{
    return decode(rec, entry_of("", key), entry_of(INDEX_WORK, key));
}

bool index_is_inherited_intent(const struct index *, const struct key *, const struct record *,
                               const struct garbage_entry *)
{
    return false;
}

enum status index_get_meta(struct index *, const struct key *key, const struct record *rec,
                           struct buf *, struct meta *meta)
{
    static char copy[sizeof world.entries[0].value];
    const char *value = entry_of(INDEX_META, key);
    (void)snprintf(copy, sizeof copy, "%s", value ? value : "");
    return meta_decode(meta, copy, rec->generation, rec->md5) ? ST_OK : ST_NOT_FOUND;
}

bool index_may_have_history(const struct index *, const struct key *)
{
    return true;
}

enum status index_version_before(struct index *, const struct key *, uint64_t generation,
                                 struct version_id *id)
{
    struct version_parts parts;
    struct version_id best = {VERSION_NONE, 0};
    for (size_t i = 0; i < world.entry_count; i++)
        if (version_key_split(world.entries[i].name, strlen(world.entries[i].name), &parts) &&
            parts.id.kind != VERSION_SIDECAR && parts.id.generation < generation &&
            parts.id.generation > best.generation)
            *id = best = parts.id;
    return best.generation ? ST_OK : ST_NOT_FOUND;
}

void index_change_begin(struct index_change *change, struct loop *,
                        void (*committed)(void *arg, enum status st), void *arg)
{
    buf_clear(&change->ops);
    change->committed = committed;
    change->arg = arg;
}

static inline void add_op(struct index_change *change, const char *prefix, const struct key *key,
                          struct buf *value, bool present)
{
    entry_add_op(&change->ops, prefix, key->bytes, key->len, present ? buf_text(value) : NULL,
                 value->len);
    buf_free(value);
}

void index_change_record(struct index_change *change, const struct key *key,
                         const struct record *rec)
{
    struct buf value = {}, work = {};
    ck_assert_uint_eq(record_violations(rec, key), 0);
    add_op(change, "", key, &value, record_encode(rec, key, &value));
    add_op(change, INDEX_WORK, key, &work, record_encode_work(rec, &work));
}

void index_change_meta(struct index_change *change, const struct key *key, const struct record *rec,
                       const struct meta *meta)
{
    struct buf value = {};
    if (meta)
        meta_encode(&value, meta, rec->generation, rec->md5);
    add_op(change, INDEX_META, key, &value, meta != NULL);
}

void index_change_event(struct index_change *change, enum changes_event event, const struct key *,
                        uint64_t, const char *)
{
    entry_add_op(&change->ops, INDEX_EVENT, "", 0, &(char){(char)event}, 1);
}

/* No bucket has notification rules. */
enum status webhooks_enqueue(const struct master *, struct index_change *,
                             const struct object_event *)
{
    return ST_OK;
}

void index_change_free(struct index_change *change)
{
    buf_free(&change->ops);
}

void index_commit(struct index *, struct index_change *change)
{
    ck_assert_ptr_null(world.pending);
    world.pending = change;
}

void index_commit_later(struct index *index, struct index_change *change)
{
    index_commit(index, change);
}

void index_hurry(struct index *)
{
    ck_abort();
}

bool index_outdated(const struct index *)
{
    return false;
}

bool index_restored(const struct index *)
{
    return false;
}

/* Writes a record without an edit, and frees it. */
static inline void store_record(const struct key *key, struct record *rec)
{
    struct index_change change = {};
    index_change_record(&change, key, rec);
    apply(&change.ops);
    index_change_free(&change);
    record_free(rec);
}

/* --- Other modules --- */

static struct {
    const struct key *key;
    struct record *rec; /* NULL if no purge is in progress */
    void (*done)(void *arg);
    void *arg;
} purging;

enum status purge_start(struct worker *, const char *, const struct key *key, struct record *rec,
                        bool, void (*done)(void *arg), void *arg)
{
    purging.key = key;
    purging.rec = rec;
    purging.done = done;
    purging.arg = arg;
    return ST_OK;
}

const struct bucket_settings *bucket_settings_of(const struct master *, const char *, size_t)
{
    return &world.settings;
}

enum status object_lock_add_default(const struct bucket_settings *, struct buf *, uint64_t now_ms)
{
    return now_ms ? ST_OK : ST_CLOCK_UNSET;
}

bool sidecar_occupies_generation_0(const struct master *, const struct key *)
{
    return false;
}

void sidecar_add_and_end(struct edit *edit, const char *, const char *)
{
    edit_end(edit, ST_INTERNAL, NULL);
}

void sidecar_check_lock_eager(struct edit *edit,
                              void (*done)(void *edit, enum status st, const char *why))
{
    done(edit, world.lock, NULL);
}

/* These tests neither copy objects nor replace hidden ones without versioning. */
struct http_source *reader_new(const struct reader_spec *)
{
    return NULL;
}

void reader_free(struct http_source *)
{
}

struct volume_copy *volume_copy_new(const struct volume_copy_spec *)
{
    return NULL;
}

void volume_copy_free(struct volume_copy *)
{
}

struct http_call *volume_copy_call(struct volume_copy *, size_t, int, const char *,
                                   const struct http_call_spec *)
{
    return NULL;
}

bool volume_copy_abandoned(const struct volume_copy *)
{
    return false;
}

bool volume_copy_asked(const struct volume_copy *, size_t)
{
    return false;
}

/* --- Files --- */

/* Returns the position of a file in world.files, or world.file_count if it does not exist. */
static inline size_t file_at(const struct key *key, uint64_t generation, enum naming naming,
                             const char *location)
{
    struct buf path = {};
    size_t i = 0;
    buf_adds(&path, location);
    ck_assert_int_eq(name_path(&path, key, generation, naming, REPLICA_LABEL), ST_OK);
    while (i < world.file_count && strcmp(world.files[i], path.data) != 0)
        i++;
    buf_free(&path);
    return i;
}

/* Does what purge.c does if all volumes respond. */
static inline void purge(const struct key *key, struct record *rec, uint64_t now)
{
    for (size_t i = rec->garbage.count; i-- > 0;) {
        const struct garbage_entry *file = &rec->garbage.list[i];
        if (file->due > now)
            continue;
        size_t at = file_at(key, file->generation, file->naming, file->location);
        if (at < world.file_count)
            memmove(world.files[at], world.files[--world.file_count], NAME_SIZE);
        record_drop_garbage(rec, file->generation, replica_at(file->location));
    }
    if (!rec->garbage.count) {
        record_drop_holder(rec, "v1:1");
        rec->has_tombstone = false;
    }
}

/* The third candidate creates a file but fails, so that every version has some garbage. */
static inline void finish_upload(void)
{
    for (size_t i = 0; i < 4; i++) {
        ck_assert_uint_lt(world.file_count, FILES_MAX);
        (void)snprintf(world.files[world.file_count++], NAME_SIZE, "%.8s%.50s",
                       uploads.rep->spec.candidates[i], uploads.rep->path);
    }
    upload_ends(ST_OK, "SSFSU");
}

/* --- Running edits --- */

static inline void edit_ended(void *, enum status st, const char *, const char *)
{
    ck_assert(!world.ended);
    world.ended = true;
    world.status = st;
}

static inline void start(const struct edit_flow *flow, struct edit_operation op)
{
    static const struct put_operation empty = {.overwrite = true};
    op.request_id = "test";
    op.done = edit_ended;
    op.result = &world.result;
    if (flow == &put_flow && !op.put)
        op.put = &empty;
    world.ended = false;
    world.event = -1;
    world.result = (struct version_result){};
    trace[0] = 0;
    edit_submit_eager(&fake_worker, &fake_key, flow, &op);
}

static inline void finish_commit(void)
{
    struct index_change *change = world.pending;
    enum status st = ST_OK;
    world.pending = NULL;
    if (world.failing_commit && --world.failing_commit == 0)
        st = ST_IO;
    if (!st)
        apply(&change->ops);
    change->committed(change->arg, st);
}

/* Completes the one thing that an edit is waiting for. */
static inline void advance_edit(void)
{
    if (world.pending) {
        finish_commit();
    } else if (purging.rec) {
        if (!world.purges_fail)
            purge(purging.key, purging.rec, loop_wall_ms());
        if (purging.rec->garbage.count)
            record_add_holder(purging.rec, "v1:1");
        purging.rec = NULL;
        purging.done(purging.arg);
    } else if (uploads.rep && uploads.rep->ended && !uploads.rep->results) {
        finish_upload();
    } else if (questions.pending) {
        volumes_all_answer("412");
    } else {
        ck_assert_ptr_nonnull(first_due(UINT64_MAX));
        time_passes(100);
    }
}

/* Completes whatever the edit waits for, and a DELETE's last commit. Returns its status. */
static inline enum status finish(void)
{
    while (!world.ended || world.pending)
        advance_edit();
    return world.status;
}

static inline enum status run(const struct edit_flow *flow, struct edit_operation op)
{
    start(flow, op);
    return finish();
}

static inline void setup(void)
{
    master_is_new();
    volumes_are(6);
    memset(&world, 0, sizeof world);
    fake_now = 1000;
    fake_master.locks = keylock_new();
}

static inline void teardown(void)
{
    ck_assert_uint_eq(keylock_count(fake_master.locks), 0);
    ck_assert_ptr_null(fake_timers);
    keylock_free(fake_master.locks);
}
