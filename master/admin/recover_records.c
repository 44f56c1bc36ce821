/*
 * Handles a revival:
 *
 * 1. body_read() parses the request.
 * 2. try_locks() locks the object's own key, and then the history keys that matter.
 * 3. decide() applies the rule (recover_records_rule.h).
 * 4. commit() stores the version and its sidecar together, so no version appears without its lock.
 */
#include "master/admin/recover_records.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/acl.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_server.h"
#include "master/admin/admin.h"
#include "master/admin/recover_records_rule.h"
#include "master/buckets/deletion_mark.h"
#include "master/http/input.h"
#include "master/index/clock.h"
#include "master/repair/locked_record.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes.h"

enum { PAUSE_MS = 50, TRIES = 200 };

/*
 * The keys in the order in which they are locked. OWN is the object's own key, and the others are
 * the history keys that the revival may use. An internal object has only the first.
 */
enum slot { OWN, NULL_VERSION, NUMBERED_VERSION, SIDECAR, SLOTS };

struct job {
    struct master *master;
    struct http_request *req;
    struct revival revival;
    struct locked_record slots[SLOTS];
    size_t slot_count;
    struct loop_message retry;
};

static void try_locks(void *arg);
static void decide(struct job *job);
static void commit(struct job *job, const struct recover_records_facts *facts);

static void job_free(struct job *job)
{
    for (size_t i = SLOTS; i-- > 0;)
        locked_record_close(&job->slots[i]);
    revival_free(&job->revival);
    free(job);
}

static void fail(struct job *job, enum status st, const char *why)
{
    http_reply_status(job->req, st, why);
    job_free(job);
}

/* --- Step 1: parsing the request --- */

/* Returns true if all of the record's files are on volumes of the store. A record must have the
 * volume's name, and not its address. */
static bool is_on_members(struct volumes *volumes, const struct record *rec)
{
    for (size_t i = 0; i < rec->location_count; i++) {
        const char *location = rec->locations[i];
        char name[VOLUME_NAME_MAX + 1];
        if (!volumes_find(volumes, location, name) && !disks_find(volumes, location, name))
            return false;
        if (strncmp(location, name, strlen(name)) != 0)
            return false;
    }
    return true;
}

/* Sets the keys of the job's slots. Returns false if the revival does not suit the key. */
static bool name_slots(struct job *job, struct worker *worker, const struct key *key)
{
    const struct revival *revival = &job->revival;
    bool is_marker = revival->version.rec.naming == NAMING_MARKER;
    const struct version_id ids[SLOTS] = {
        [NULL_VERSION] = {VERSION_NULL, 0},
        [NUMBERED_VERSION] = {is_marker ? VERSION_MARKER : VERSION_OBJECT, revival->generation},
        [SIDECAR] = {VERSION_SIDECAR, revival->generation}};

    job->slots[job->slot_count++] = (struct locked_record){.worker = worker, .key = *key};
    if (key_is_internal(key->bytes, key->len)) {
        struct version_parts parts;
        return !version_key_split(key->bytes, key->len, &parts) &&
               !revival->sidecar.rec.location_count;
    }

    for (; job->slot_count < SLOTS; job->slot_count++) {
        struct locked_record *slot = &job->slots[job->slot_count];
        slot->worker = worker;
        if (version_key(&slot->key, key, ids[job->slot_count]))
            return false;
    }
    return true;
}

static void body_read(struct worker *worker, struct http_request *req, enum status st,
                      const struct buf *text, int)
{
    struct key key;
    if (!findings_accept_key(worker, req, &key))
        return;

    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }

    struct job *job = xcalloc(1, sizeof *job);
    job->master = worker->master;
    job->req = req;
    job->retry = (struct loop_message){.fn = try_locks, .arg = job};

    if (!revival_read(&job->revival, buf_text(text), text->len))
        fail(job, ST_BAD_REQUEST, "the body is not a revival");
    else if (!is_on_members(job->master->volumes, &job->revival.version.rec) ||
             !is_on_members(job->master->volumes, &job->revival.sidecar.rec))
        fail(job, ST_BAD_REQUEST, "the records must name disks of the store");
    else if (!name_slots(job, worker, &key))
        fail(job, ST_BAD_REQUEST, "key= must be an object's own key");
    else
        try_locks(job);
}

void recover_records_start(struct worker *worker, struct http_request *req, const struct key *)
{
    input_body(worker, req, REVIVAL_BODY_MAX, body_read, 0, "send a revival as the body");
}

/* --- Step 2: locking the keys --- */

/*
 * Returns true if the slot has yet to be locked. NUMBERED_VERSION is skipped for generation 0,
 * because no numbered version has that generation, and no shard would own such a key.
 */
static bool needs_lock(const struct job *job, size_t slot)
{
    return !job->slots[slot].locked && (slot != NUMBERED_VERSION || job->revival.generation);
}

static void try_locks(void *arg)
{
    struct job *job = arg;
    enum status st = ST_OK;
    for (size_t i = 0; i < job->slot_count && !st; i++)
        if (needs_lock(job, i))
            st = locked_record_open(&job->slots[i]);

    if (st == ST_BUSY && locked_record_retry(&job->slots[OWN], &job->retry, TRIES, PAUSE_MS))
        return;
    if (st)
        fail(job, st, NULL);
    else
        decide(job);
}

/* --- Step 3: applying the rule --- */

/* Returns true if a tombstone or the janitor could take a revived file for an obsolete one. */
static bool is_removing(const struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (!rec->location_count || rec->garbage.list[i].generation != rec->generation)
            return true;
    return rec->has_tombstone;
}

static void note_generation(struct recover_records_facts *facts, uint64_t generation)
{
    facts->has_versions = true;
    if (generation > facts->newest)
        facts->newest = generation;
}

/*
 * Adds a version that the store has to the facts. It becomes `facts->version` if it has the ID of
 * the offered version or, if only a sidecar is offered, that sidecar's generation.
 */
static void note_version(const struct job *job, const struct locked_record *slot,
                         struct recover_records_facts *facts)
{
    const struct record *rec = &slot->rec, *offered = &job->revival.version.rec;
    bool matches = rec->generation == job->revival.generation;
    if (offered->location_count)
        matches = version_id_equal(version_id_of(rec->generation, rec->naming),
                                   version_id_of(offered->generation, offered->naming));

    note_generation(facts, rec->generation);
    facts->has_generation |= rec->generation == job->revival.generation;
    if (!matches)
        return;

    SCOPED_BUF text = {};
    struct meta meta;
    struct object_lock lock;
    facts->version = rec;
    if (index_get_meta(job->master->index, &slot->key, rec, &text, &meta) ||
        !object_lock_read(&lock, meta.headers))
        return;
    facts->version_ms = meta.time_ms;
    facts->retention = lock.retention;
}

/*
 * Collects what the store has for the key. Returns ST_LAGGING if the bucket's settings are unknown,
 * and ST_BUSY if the bucket is being deleted.
 */
static enum status gather_facts(const struct job *job, struct recover_records_facts *facts)
{
    const struct key *key = &job->slots[OWN].key;
    facts->is_settings = key_is_settings(key);
    facts->is_unlinked = job->slots[OWN].rec.state == KEY_UNLINKED;
    for (size_t i = 0; i < job->slot_count; i++) {
        const struct locked_record *slot = &job->slots[i];
        facts->is_removing |= is_removing(&slot->rec);
        if (slot->rec.location_count && i == SIDECAR)
            facts->sidecar = &slot->rec;
        else if (slot->rec.location_count)
            note_version(job, slot, facts);
    }

    /* An open upload has its object's lock among its headers, but is not locked itself. */
    if (key_is_internal(key->bytes, key->len)) {
        facts->has_lock = true;
        return ST_OK;
    }

    const struct bucket_settings *settings = bucket_settings_of(job->master, key->bytes, key->len);
    if (settings->unknown)
        return ST_LAGGING;
    if (deletion_mark_of(settings))
        return ST_BUSY;
    facts->has_versioning = settings->versioning != VERSIONING_NEVER;
    facts->has_lock = settings->text[SETTING_OBJECT_LOCK];

    /*
     * The slots do not cover the other numbered versions. Find the newest of them, and the newest
     * whose generation is not above the revival's.
     */
    struct version_id newest, nearest;
    enum status st = index_version_before(job->master->index, key, UINT64_MAX, &newest);
    if (!st) {
        note_generation(facts, newest.generation);
        st = index_version_before(job->master->index, key, job->revival.generation + 1, &nearest);
    }
    if (!st)
        facts->has_generation |= nearest.generation == job->revival.generation;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Sets a response header if the version is or may be public. A sidecar overrides the version's ACL,
 * even if that sidecar has never left the store. */
static void report_public_acl(const struct job *job, const struct recover_records_facts *facts)
{
    SCOPED_BUF text = {};
    const struct revival *revival = &job->revival;
    bool has_sidecar = facts->sidecar || revival->sidecar.rec.location_count;
    struct meta meta = has_sidecar ? revival->sidecar.meta : revival->version.meta;
    enum status st = ST_OK;
    if (facts->sidecar)
        st = index_get_meta(job->master->index, &job->slots[SIDECAR].key, facts->sidecar, &text,
                            &meta);

    /* Properties that do not fit among the stored headers are only in the sidecar's content. */
    if (st || !meta.headers || (has_sidecar && strlen(meta.headers) < meta.stored_size)) {
        http_reply_header(job->req, REVIVAL_PUBLIC, "maybe");
        return;
    }

    struct acl acl = {};
    acl.text = stored_headers_find(meta.headers, PROPERTY_ACL, &acl.len);
    if (acl.text && acl_is_public(acl))
        http_reply_header(job->req, REVIVAL_PUBLIC, "yes");
}

static void decide(struct job *job)
{
    struct recover_records_facts facts = {.now_ms = clock_earliest_ms(job->master)};
    enum status st = gather_facts(job, &facts);
    const char *why = st ? NULL : recover_records_refusal(&job->revival, &facts);
    if (st || why) {
        fail(job, st ? st : ST_CONDITION, why);
        return;
    }

    report_public_acl(job, &facts);
    bool is_news = !facts.version || (job->revival.sidecar.rec.location_count && !facts.sidecar);
    if (is_news && !job->revival.dry_run) {
        commit(job, &facts);
        return;
    }
    http_reply(job->req, is_news ? 204 : 200, NULL, 0);
    job_free(job);
}

/* --- Step 4: storing the records --- */

/*
 * Adds the part's record to the change, under the key of `slot`. All its files are marked as
 * missing until an arrival brings them (recover_files.c).
 */
static void add_part(struct job *job, enum slot slot, struct revival_part *part)
{
    struct locked_record *own = &job->slots[OWN];
    part->rec.term = own->rec.term;
    for (size_t i = 0; i < part->rec.location_count; i++)
        part->rec.bad.missing |= UINT64_C(1) << i;

    index_change_record(&own->change, &job->slots[slot].key, &part->rec);
    index_change_meta(&own->change, &job->slots[slot].key, &part->rec, &part->meta);
    if (slot == OWN && part->rec.state == KEY_LIVE && key_is_client_object(&own->key))
        index_change_event(&own->change, CHANGES_PUT, &own->key, meta_client_size(&part->meta),
                           part->rec.md5);
}

static void committed(void *arg, enum status st)
{
    struct job *job = arg;
    http_reply_outcome(job->req, st);
    job_free(job);
}

/*
 * Stores the parts that the store lacks. The version goes to the object's own key, unless the key
 * has other versions or the version is a delete marker. It then goes to its history key.
 */
static void commit(struct job *job, const struct recover_records_facts *facts)
{
    struct locked_record *own = &job->slots[OWN];
    enum naming naming = job->revival.version.rec.naming;
    enum slot slot = OWN;
    if (facts->has_versions || naming_is_marker(naming))
        slot = naming_is_null(naming) ? NULL_VERSION : NUMBERED_VERSION;

    index_change_begin(&own->change, own->worker->loop, committed, job);
    if (!facts->version)
        add_part(job, slot, &job->revival.version);
    if (!facts->sidecar && job->revival.sidecar.rec.location_count)
        add_part(job, SIDECAR, &job->revival.sidecar);
    index_commit(job->master->index, &own->change);
}
