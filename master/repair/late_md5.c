/*
 * Computes pending MD5s (late_md5.h). There is one job per key, which takes these steps:
 *
 * 1. job_begin() reads the record. A follower only asks the leader, and ends there.
 * 2. ask_next() goes through the replicas. The first intact one computes the MD5 from its verified
 *    blocks, and the others are given that MD5 (larder-protocol(7), 'Features').
 * 3. job_lock() locks the key, and commits the MD5 if the key still has the same object.
 *
 * The key is not locked before the last step, so clients can overwrite or delete it meanwhile. If a
 * replica cannot be reached, the MD5 is committed but stays marked as pending, and the janitor
 * repeats the job until every replica has it.
 */
#include "master/repair/late_md5.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/encryption/cipher_label.h"
#include "common/http/client/http_client.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/config.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/repair/janitor.h"
#include "master/repair/locked_record.h"
#include "master/repair/md5_retries.h"
#include "master/replicas/evidence.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    JOBS_MAX = 64,
    /* The janitor adds a job only while fewer than this many are running. */
    BACKGROUND_MAX = 2,
    URGENT_MAX = 8,
    /* After a failure, requests start no job for the key for this long. */
    DEMAND_RETRY_MS = 500,

    WATCH_MS = 100,
    START_MS = 10000, /* How long a job waits for a master that has just started. */
    LOCK_TRIES = 1000,
    LOCK_PAUSE_MS = 10,
    SET_MS = 5000, /* The timeout for passing a known MD5 on to a replica. */
    /* A volume gets COMPUTE_MS, plus a millisecond for every BYTES_PER_MS, to compute an MD5. */
    COMPUTE_MS = 30000,
    BYTES_PER_MS = 1024,
    COMPUTE_MAX_MS = 24 * 3600 * 1000
};

/* If `running` is set, the key has a job. */
struct slot {
    struct key key;
    bool running;
};

struct late_md5 {
    struct worker *worker;
    bool (*find_leader)(struct master *master, struct buf *address);
    _Atomic bool stopped;
    _Atomic unsigned running;
    pthread_mutex_t lock; /* Protects `slots`, `retries`, and changes of `stopped`. */
    struct slot slots[JOBS_MAX];
    struct md5_retries retries;
};

struct job {
    struct late_md5 *late;
    struct slot *slot;
    struct locked_record entry;
    struct record rec; /* The record as it was when the job began. */
    struct loop_message message;
    struct loop_timer *watch;
    uint64_t started_ms;
    unsigned compute_ms; /* The timeout for computing the MD5; 0 until volumes are asked. */
    struct http_call *call;
    size_t first, asked; /* The replica to begin with, and the number that are finished. */
    bool sets;           /* The request in progress passes the MD5 on. */
    char md5[MD5_HEX + 1];
    char digest[MD5_HEX + 1]; /* The block digest of the replica that supplied `md5`, or "". */
    /* These have a bit for each replica of `rec`. */
    struct bad_replicas bad;
    uint64_t unreached; /* The replicas that gave no usable response, and must be asked again. */
    bool found_bad;     /* The commit marks a replica as bad. */
};

static void ask_next(struct job *job);

static struct master *master_of(const struct job *job)
{
    return job->late->worker->master;
}

/* Frees the job. If it has `failed`, the key waits for a retry (md5_retries.h). A job that was no
 * longer needed has not failed. */
static void job_end(struct job *job, bool failed)
{
    struct late_md5 *late = job->late;
    locked_record_close(&job->entry);

    (void)pthread_mutex_lock(&late->lock);
    job->slot->running = false;
    if (failed)
        md5_retries_add(&late->retries, &job->slot->key, loop_now_ms());
    else
        md5_retries_forget(&late->retries, &job->slot->key);
    late->running--;
    (void)pthread_mutex_unlock(&late->lock);

    if (!late->stopped)
        janitor_wake(late->worker->master->janitor);
    loop_timer_free(job->watch);
    record_free(&job->rec);
    free(job);
}

/* Returns true if `rec` still has the object with which the job began. A key that is deleted and
 * stored again can have the same generation, but not the same time in `md5_pending`. */
static bool is_same_object(const struct job *job, const struct record *rec)
{
    return rec->location_count && rec->generation == job->rec.generation &&
           rec->md5_pending == job->rec.md5_pending;
}

/* --- Committing the result --- */

static void job_committed(void *arg, enum status st)
{
    struct job *job = arg;
    if (job->found_bad)
        census_invalidate(master_of(job)->census);
    job_end(job, st || job->entry.rec.md5_pending);
}

/* Applies what the volumes have said to the current record, whose replicas may have moved. Returns
 * true if the record has changed. */
static bool update_record(struct job *job)
{
    struct record *rec = &job->entry.rec;
    const struct bad_replicas before = rec->bad;
    bool unreached = false;
    for (size_t i = 0; i < job->rec.location_count; i++) {
        uint64_t bit = record_file_bit(rec, record_file(&job->rec, i));
        rec->bad.missing |= job->bad.missing >> i & 1 ? bit & ~rec->bad.corrupt : 0;
        rec->bad.corrupt |= job->bad.corrupt >> i & 1 ? bit & ~rec->bad.missing : 0;
        unreached = unreached || (bit && job->unreached >> i & 1);
    }

    job->found_bad = !bad_replicas_equal(before, rec->bad);
    if (job->found_bad) {
        rec->suspect = true;
        rec->since = rec->since ? rec->since : loop_wall_ms();
    }

    bool computed = job->md5[0] && !rec->md5[0];
    if (computed)
        memcpy(rec->md5, job->md5, sizeof rec->md5);

    /* The MD5 stays pending while a replica was not reached, or while it is unknown and some
     * replica is bad. If every replica is there but none can compute an MD5, the object stays
     * without one. */
    if (!unreached && (rec->md5[0] || !(job->bad.missing | job->bad.corrupt)))
        rec->md5_pending = 0;
    return job->found_bad || computed || !rec->md5_pending;
}

/* Commits what the job has found out. A job that has found nothing new counts as failed. The
 * metadata entry names the MD5 of its object, so it is committed together with the record. */
static void job_commit(struct job *job)
{
    struct locked_record *entry = &job->entry;
    struct index *index = master_of(job)->index;
    SCOPED_BUF text = {};
    struct meta meta;
    bool computed = job->md5[0] && !entry->rec.md5[0];
    enum status st = index_get_meta(index, &entry->key, &entry->rec, &text, &meta);

    if (st && st != ST_NOT_FOUND) {
        job_end(job, true);
        return;
    }

    bool has_changed = update_record(job);
    if (!has_changed) {
        job_end(job, true);
        return;
    }

    index_change_begin(&entry->change, entry->worker->loop, job_committed, job);
    index_change_record(&entry->change, &entry->key, &entry->rec);
    if (computed && !st) {
        index_change_meta(&entry->change, &entry->key, &entry->rec, &meta);
        /* The latest event of a noncurrent version's key is about another version. */
        if (!key_is_internal(entry->key.bytes, entry->key.len) && !meta_has_store_key(&meta))
            index_change_event(&entry->change, CHANGES_MD5, &entry->key, meta_client_size(&meta),
                               job->md5);
    }
    index_commit(index, &entry->change);
}

static void job_lock(void *arg)
{
    struct job *job = arg;
    enum status st = locked_record_open(&job->entry);
    job->message.fn = job_lock;
    if (!job->entry.locked) {
        bool retries = false;
        if (!job->late->stopped)
            retries = locked_record_retry(&job->entry, &job->message, LOCK_TRIES, LOCK_PAUSE_MS);
        if (!retries)
            job_end(job, true);
    } else if (st || !is_same_object(job, &job->entry.rec)) {
        job_end(job, st != ST_OK);
    } else {
        job_commit(job);
    }
}

/* --- Asking the volumes --- */

static size_t current_replica(const struct job *job)
{
    return (job->first + job->asked) % job->rec.location_count;
}

static bool ask(struct job *job, bool sets);

/* Records what the current replica has said, and asks the next one. The first MD5 that any replica
 * reports becomes the object's. `call` is NULL if job_watch() has given up on the volume. */
static void responded(void *arg, struct http_call *call, enum status st)
{
    struct job *job = arg;
    size_t i = current_replica(job);
    int http = st ? 0 : http_call_status(call);
    const char *reported = http == 200 ? http_call_header(call, "Content-MD5") : NULL;
    char md5[MD5_HEX + 1];
    bool has_md5 = reported && !md5_parse(reported, md5);
    job->call = NULL;

    /* A volume that does not know this master accepts no MD5 from it, and computes its own. */
    if (http == 403 && job->sets) {
        if (ask(job, false))
            return;
    }

    if (has_md5 && !job->md5[0])
        memcpy(job->md5, md5, sizeof md5);
    bool good = has_md5 && !strcmp(md5, job->md5);
    const char *digest = good ? http_call_header(call, HEADER_DIGEST) : NULL;
    if (digest && strlen(digest) == MD5_HEX)
        memcpy(job->digest, digest, sizeof job->digest);

    if (http == 404)
        job->bad.missing |= UINT64_C(1) << i;
    else if (http == 422 || (has_md5 && !good))
        job->bad.corrupt |= UINT64_C(1) << i;
    else if (!good && http != 409) /* With a 409, the file has lost its attributes. */
        job->unreached |= UINT64_C(1) << i;

    if (!good)
        log_event(LOG_WARN, "md5", "place=%s http=%d error=\"%s\"", job->rec.locations[i], http,
                  st ? status_text(st) : "the replica did not confirm the object's MD5");

    job->asked++;
    ask_next(job);
}

/* Sends the current replica the MD5 if `sets` is true, and otherwise asks it to compute that.
 * Returns false if the request could not be started. */
static bool ask(struct job *job, bool sets)
{
    char md5[64], digest[64];
    (void)snprintf(md5, sizeof md5, HEADER_MD5 ": %s", sets ? job->md5 : "compute");
    (void)snprintf(digest, sizeof digest, HEADER_DIGEST ": %s", job->digest);
    const char *const headers[] = {md5, sets ? digest : NULL, NULL};
    const struct http_call_spec spec = {.method = "POST",
                                        .headers = headers,
                                        .done = responded,
                                        .arg = job,
                                        .timeout_ms = sets ? SET_MS : job->compute_ms};

    SCOPED_BUF path = {};
    job->sets = sets;
    if (!name_path(&path, &job->entry.key, job->rec.generation, job->rec.naming, REPLICA_LABEL))
        job->call = volume_request(job->entry.worker, job->rec.locations[current_replica(job)],
                                   buf_text(&path), &spec);
    return job->call != NULL;
}

/* Asks the next replica, or goes on to the commit if none is left. Once a replica has supplied its
 * block digest, the others are given the MD5 instead of computing it.
 *
 * A replica on a volume without the feature is skipped, because it cannot be pending there. The
 * features of a volume that has not been checked yet are not known, so it is asked later. A
 * fragment is never asked, because its MD5 is not the object's. */
static void ask_next(struct job *job)
{
    struct volumes *volumes = master_of(job)->volumes;
    for (; job->asked < job->rec.location_count; job->asked++) {
        const char *location = job->rec.locations[current_replica(job)];
        enum volume_state state = volumes_state(volumes, location);
        bool readable = state != VOLUME_UNKNOWN && volume_readable(state);
        if (label_is_fragment(job->rec.labels[current_replica(job)]) ||
            (readable && !volumes_support(volumes, location, FEATURE_LATE_MD5)))
            continue;

        if (readable) {
            if (ask(job, job->digest[0]))
                return;
        }
        job->unreached |= UINT64_C(1) << current_replica(job);
    }

    loop_timer_clear(job->watch);
    job_lock(job);
}

/* --- Asking the leader --- */

static void leader_responded(void *arg, struct http_call *call, enum status st)
{
    size_t len = 0;
    const char *body = st || http_call_status(call) != 200 ? "" : http_call_body(call, &len);
    SCOPED_JSON *record = json_parse(body, len, NULL);
    job_end(arg, !*string_member(record, "md5"));
}

/* A request for the record makes the leader compute the MD5, which then arrives through the log. */
static void ask_leader(struct job *job, const struct buf *leader)
{
    const struct http_call_spec spec = {
        .method = "GET", .done = leader_responded, .arg = job, .timeout_ms = LATE_MD5_WAIT_MS};
    SCOPED_BUF path = {};
    key_encode(&path, job->entry.key.bytes, job->entry.key.len);
    buf_adds(&path, "?record");

    job->call = volume_request_at(job->entry.worker, buf_text(leader), buf_text(&path),
                                  SEND_ANONYMOUSLY, &spec);
}

/* --- Starting and watching a job --- */

static unsigned compute_timeout(struct job *job)
{
    SCOPED_BUF text = {};
    struct meta meta;
    if (index_get_meta(master_of(job)->index, &job->entry.key, &job->rec, &text, &meta))
        return COMPUTE_MAX_MS;
    return (unsigned)MIN(COMPUTE_MS + meta.stored_size / BYTES_PER_MS, (uint64_t)COMPUTE_MAX_MS);
}

/* Starts the first request, unless the master must first check its volumes or find a leader. */
static void start_asking(struct job *job)
{
    struct master *master = master_of(job);
    SCOPED_BUF leader = {};
    bool may_write = master_may_write(master);
    bool may_wait = loop_now_ms() - job->started_ms < START_MS;

    if (!may_write && job->late->find_leader(master, &leader)) {
        ask_leader(job, &leader);
    } else if (may_write &&
               !(may_wait && volumes_settling(master->volumes, master->config->replicas))) {
        job->compute_ms = compute_timeout(job);
        job->first = worker_random(job->entry.worker, job->rec.location_count);
        memcpy(job->md5, job->rec.md5, sizeof job->md5);
        ask_next(job);
    } else if (!may_wait) {
        job_end(job, true);
    }
}

/* Runs until the job locks its key. Ends a job that is no longer needed, and gives up on a volume
 * that has gone down. */
static void job_watch(void *arg)
{
    struct job *job = arg;
    struct master *master = master_of(job);
    SCOPED_RECORD rec = {};
    enum status st = index_get_all(master->index, &job->entry.key, &rec);
    bool obsolete = st || job->late->stopped || !is_same_object(job, &rec);

    loop_timer_set(job->watch, WATCH_MS);
    if (obsolete) {
        if (job->call)
            http_call_cancel(job->call);
        job_end(job, st != ST_OK);
    } else if (!job->call) {
        start_asking(job);
    } else if (job->compute_ms &&
               volumes_unresponsive(master->volumes, job->rec.locations[current_replica(job)])) {
        http_call_cancel(job->call);
        responded(job, NULL, ST_UNAVAILABLE);
    }
}

static void job_begin(void *arg)
{
    struct job *job = arg;
    job->started_ms = loop_now_ms();
    job->watch = loop_timer_new(job->entry.worker->loop, job_watch, job);
    if (index_get_all(master_of(job)->index, &job->entry.key, &job->rec))
        job_end(job, true);
    else if (!job->rec.md5_pending)
        job_end(job, false);
    else if (!job->rec.location_count) /* Another program has deleted the object. */
        job_end(job, true);
    else
        job_watch(job);
}

/* --- The table of jobs --- */

/* Returns the slot of the key's job, or else a free one, or else NULL. */
static struct slot *find_slot(struct late_md5 *late, const struct key *key)
{
    struct slot *unused = NULL;
    for (struct slot *slot = late->slots; slot < late->slots + JOBS_MAX; slot++) {
        if (!slot->running)
            unused = unused ? unused : slot;
        else if (!strcmp(slot->key.bytes, key->bytes))
            return slot;
    }
    return unused;
}

static void add_job(struct late_md5 *late, struct slot *slot, const struct key *key)
{
    struct job *job = xmalloc(sizeof *job);
    *job = (struct job){.late = late,
                        .slot = slot,
                        .entry = {.worker = late->worker, .key = *key},
                        .message = {.fn = job_begin, .arg = job}};
    *slot = (struct slot){.key = *key, .running = true};
    late->running++;
    loop_post(late->worker->loop, &job->message);
}

static unsigned running_retries(const struct late_md5 *late)
{
    unsigned count = 0;
    for (const struct slot *slot = late->slots; slot < late->slots + JOBS_MAX; slot++)
        count += slot->running && md5_retries_failed_ms(&late->retries, &slot->key);
    return count;
}

/* Returns false if a job that has failed would fail again. An unknown MD5 needs one good replica.
 * A known MD5 stays pending until all replicas can be reached. */
static bool can_retry(const struct master *master, const struct key *key)
{
    SCOPED_RECORD rec = {};
    if (index_get_all(master->index, key, &rec) || !rec.location_count)
        return true;

    uint64_t replicas = form_files(rec.labels, rec.location_count, NO_CODE);
    uint64_t readable = replicas & evidence_files_on(master->volumes, &rec, volume_readable);
    if (rec.md5[0] || !replicas)
        return readable == replicas;
    return (readable & ~record_bad_bits(&rec)) != 0;
}

/* Starts a job for the janitor if fewer than `limit` are running. Retries get only half of those,
 * so that keys that keep failing cannot starve the others. Returns true if the job has started or
 * only waits for others to end, and false if the key must wait for a retry. */
static bool add_background_job(struct late_md5 *late, struct slot *slot, const struct key *key,
                               unsigned limit)
{
    bool has_failed = md5_retries_failed_ms(&late->retries, key);
    if (has_failed && !can_retry(late->worker->master, key))
        return false;
    if (!md5_retries_may_start(&late->retries, key, loop_now_ms()))
        return false;

    bool must_wait = late->running >= limit || (has_failed && running_retries(late) >= limit / 2);
    if (!must_wait)
        add_job(late, slot, key);
    return true;
}

/* Starts a job for a request, which does not wait for the janitor's next retry. The result is as
 * for add_background_job(). */
static bool add_demanded_job(struct late_md5 *late, struct slot *slot, const struct key *key,
                             unsigned limit)
{
    uint64_t failed_ms = md5_retries_failed_ms(&late->retries, key);
    if (failed_ms && loop_now_ms() < failed_ms + DEMAND_RETRY_MS)
        return false;
    if (late->running < limit)
        add_job(late, slot, key);
    return true;
}

/* Calls `add` unless the key has a job. Returns true if the key has a job now, or can get one when
 * another has ended. */
static bool request_job(struct late_md5 *late, const struct key *key, unsigned limit,
                        bool (*add)(struct late_md5 *late, struct slot *slot, const struct key *key,
                                    unsigned limit))
{
    SCOPED_LOCK(&late->lock);
    struct slot *slot = find_slot(late, key);
    bool coming = !late->stopped;
    if (coming && slot && !slot->running)
        coming = add(late, slot, key, limit);
    return coming;
}

bool late_md5_schedule(struct late_md5 *late, const struct key *key, bool urgent)
{
    return request_job(late, key, urgent ? URGENT_MAX : BACKGROUND_MAX, add_background_job);
}

bool late_md5_demand(struct master *master, const struct key *key)
{
    SCOPED_RECORD rec = {};

    /* The first test is a cheap filter, which saves reading the work of most keys. It is true for
     * every key whose MD5 is pending. */
    if (!index_may_be_suspect(master->index, key) || !trust_may_maintain(master))
        return false;

    bool pending = !index_get_all(master->index, key, &rec) && record_awaits_md5(&rec);
    if (!pending)
        return false;

    return request_job(master->late_md5, key, JOBS_MAX, add_demanded_job);
}

/* --- Waiting --- */

struct wait {
    struct master *master;
    struct key key;
    struct loop_timer *timer;
    uint64_t started_ms;
    void (*done)(void *arg, enum status st);
    void *arg;
};

static void poll_md5(void *arg)
{
    struct wait *wait = arg;
    bool pending = late_md5_demand(wait->master, &wait->key);
    if (pending && loop_now_ms() - wait->started_ms < LATE_MD5_WAIT_MS) {
        loop_timer_set(wait->timer, LATE_MD5_POLL_MS);
        return;
    }
    wait->done(wait->arg, pending ? ST_BUSY : ST_OK);
    loop_timer_free(wait->timer);
    free(wait);
}

void late_md5_wait_eager(struct worker *worker, const struct key *key,
                         void (*done)(void *arg, enum status st), void *arg)
{
    if (!late_md5_demand(worker->master, key)) {
        done(arg, ST_OK);
        return;
    }

    struct wait *wait = xmalloc(sizeof *wait);
    struct loop_timer *timer = loop_timer_new(worker->loop, poll_md5, wait);
    *wait = (struct wait){worker->master, *key, timer, loop_now_ms(), done, arg};
    loop_timer_set(timer, LATE_MD5_POLL_MS);
}

/* --- Starting and stopping --- */

struct late_md5 *late_md5_new(struct worker *worker,
                              bool (*find_leader)(struct master *master, struct buf *address))
{
    struct late_md5 *late = xcalloc(1, sizeof *late);
    (void)pthread_mutex_init(&late->lock, NULL);
    late->worker = worker;
    late->retries.seed = hash_seed();
    late->find_leader = find_leader;
    return late;
}

void late_md5_stop(void *job)
{
    struct late_md5 *late = job;
    SCOPED_LOCK(&late->lock);
    late->stopped = true;
}

bool late_md5_idle(const void *job)
{
    return !((const struct late_md5 *)job)->running;
}

void late_md5_free(void *job)
{
    struct late_md5 *late = job;
    (void)pthread_mutex_destroy(&late->lock);
    md5_retries_free(&late->retries);
    free(late);
}
