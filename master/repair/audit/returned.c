/*
 * Checks a volume that has returned after a takeover (returned.h), in these steps:
 *
 * 1. tick() chooses a volume, and starts the audit's scan of its directories (orphans.h).
 * 2. visit_file() gets each file. If the index seems to contradict it, correct_entry() locks the
 *    key, decides again, and sends the correction.
 * 3. next_tombstone() lists the tombstones of each disk, and passes them to correct_entry() too.
 * 4. end_check() clears the volume's fact `unverified`, unless something was left out.
 */
#include "master/repair/audit/returned.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/buf.h"
#include "common/base/idle.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/version.h"
#include "common/http/client/http_client.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/index/trust.h"
#include "master/repair/audit/orphans.h"
#include "master/repair/audit/returned_rule.h"
#include "master/repair/janitor.h"
#include "master/repair/locked_record.h"
#include "master/replicas/fanout.h"
#include "master/replicas/surplus.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"
#include "master/volumes/registry.h"
#include "master/volumes/volume_request.h"

enum {
    TICK_MS = 1000,
    RETRY_MAX_MS = 3600 * 1000, /* The pause after a failed check doubles up to this. */
    LOCK_TRIES = 200,
    LOCK_PAUSE_MS = 50,
    FILE_MS = 10000,
    TOMBSTONES_MS = 10 * 60 * 1000,
    TOMBSTONES_MAX = 256 * 1024 * 1024 /* The maximum size of one disk's list, in bytes. */
};

struct returned {
    struct timed_job timed;
    size_t next_volume;        /* The volumes take turns, so that none can hold up the others. */
    uint64_t due_ms, pause_ms; /* When the next check may begin, and the last pause before one. */

    /* These members describe the check in progress. */
    struct registry_change change; /* Its `name` is the volume's. */
    uint64_t began_ms;             /* The Unix time, which names the directory of the files. */
    uint64_t corrections, failures;
    struct orphans *scan; /* This is NULL once all files have been visited. */
    struct buf disks;     /* The disks that the scan has found, as "/svXX" or "", with NULs. */
    size_t next_disk;     /* The offset in `disks` of the next disk whose tombstones are listed. */
    struct http_call *call;
    struct buf text;
    struct json *tombstones;
    size_t next_tombstone;

    /* These members describe the current file or tombstone. */
    struct key key;
    struct replica_file file;
    char object_md5[MD5_HEX + 1];
    bool is_unlinked;
    const char *event;                 /* The correction that is being sent, for the log. */
    struct locked_record own, version; /* The two keys whose records can refer to it. */
    unsigned tries;
    struct loop_timer *entry_timer; /* Runs correct_entry(). */
};

static void next_tombstone(struct returned *job);

static struct master *master_of(const struct returned *job)
{
    return job->timed.worker->master;
}

/* Returns true if the index has every key that this master is responsible for. That is not so while
 * keys move between shards. */
static bool may_judge(struct master *master)
{
    return master_may_write(master) && trust_may_maintain(master) &&
           shards_since_ms(master->shards) != UINT64_MAX;
}

/* --- One file or tombstone --- */

static void unlock_keys(struct returned *job)
{
    locked_record_close(&job->version);
    locked_record_close(&job->own);
}

/* Locks the key and its version key, and reads their records. */
static enum status lock_keys(struct returned *job)
{
    job->own.key = job->key;
    enum status st = locked_record_open(&job->own);
    if (st || key_is_internal(job->key.bytes, job->key.len))
        return st;

    struct version_id id = version_id_of(job->file.generation, job->file.naming);
    if (version_key(&job->version.key, &job->key, id) != ST_OK)
        return ST_OK; /* The key is too long to have versions. */
    return locked_record_open(&job->version);
}

static void end_entry(struct returned *job, bool has_failed)
{
    job->failures += has_failed;
    unlock_keys(job);
    if (job->scan)
        orphans_continue(job->scan);
    else
        next_tombstone(job);
}

static void ask_volume(struct returned *job, const char *method, const char *header,
                       fanout_done *done)
{
    const struct replica_file *file = &job->file;
    const struct fanout_item item = {file->location, file->generation, file->naming, file->label,
                                     header};
    fanout_start(job->timed.worker, "returned", method, &job->key, &item, 1, FILE_MS, done, job);
}

/* Logs the key, because this is the last trace of a change that a client may have seen succeed. */
static void corrected(void *arg, const struct fanout_response *response, size_t)
{
    struct returned *job = arg;
    bool is_done = !response->st && response->http == 204;
    bool was_gone = !response->st && response->http == 404;

    if (is_done) {
        SCOPED_BUF key = {};
        key_encode(&key, job->key.bytes, job->key.len);
        log_event(LOG_WARN, "returned", "event=%s place=%s key=%s", job->event, job->file.location,
                  buf_text(&key));
        job->corrections++;
    }
    end_entry(job, !is_done && !was_gone);
}

static enum returned_verdict judge_file(const struct returned *job, const struct record *rec)
{
    const struct returned_file found = {&job->file, job->object_md5, job->is_unlinked};
    return returned_judge_file(rec, &found);
}

static enum returned_verdict judge_locked_file(const struct returned *job)
{
    enum returned_verdict own = judge_file(job, &job->own.rec);
    enum returned_verdict version = judge_file(job, &job->version.rec);
    return MAX(own, version);
}

static void correct_file(struct returned *job, enum returned_verdict verdict)
{
    char header[64];
    if (verdict == RETURNED_AGREES) {
        end_entry(job, false);
    } else if (verdict == RETURNED_NOT_UNLINKED) {
        job->event = "abandoned-unlink";
        ask_volume(job, "UNLINK", HEADER_UNLINKED ": 0", corrected);
    } else {
        job->event = "set-aside";
        (void)snprintf(header, sizeof header, HEADER_SET_ASIDE ": %" PRIu64, job->began_ms);
        ask_volume(job, "DELETE", header, corrected);
    }
}

static void content_checked(void *arg, const struct fanout_response *response, size_t)
{
    struct returned *job = arg;
    if (response->st || response->http != 200) {
        end_entry(job, response->st || response->http != 404);
        return;
    }

    bool is_fragment = label_is_fragment(job->file.label);
    memcpy(job->object_md5, is_fragment ? response->manifest.md5 : response->md5,
           sizeof job->object_md5);
    correct_file(job, judge_locked_file(job));
}

static void correct_tombstone(struct returned *job)
{
    const char *location = job->file.location;
    if (returned_knows_tombstone(&job->own.rec, location) ||
        returned_knows_tombstone(&job->version.rec, location)) {
        end_entry(job, false);
        return;
    }

    job->event = "abandoned-deletion";
    ask_volume(job, "DELETE", HEADER_TOMBSTONE ": drop", corrected);
}

/* Locks the current entry's keys, and corrects the entry if their records contradict it. */
static void correct_entry(void *arg)
{
    struct returned *job = arg;
    enum status st = job->timed.stopped ? ST_CLOSED : lock_keys(job);
    if (st == ST_BUSY && job->tries++ < LOCK_TRIES) {
        unlock_keys(job);
        loop_timer_set(job->entry_timer, LOCK_PAUSE_MS);
        return;
    }
    if (st || job->own.rec.term == INDEX_NO_TERM || !may_judge(master_of(job))) {
        end_entry(job, true);
        return;
    }

    if (!job->scan) {
        correct_tombstone(job);
        return;
    }

    /* A write or a repair may have given the file other content since it was listed. */
    enum returned_verdict verdict = judge_locked_file(job);
    if (verdict == RETURNED_OTHER_CONTENT)
        ask_volume(job, "HEAD", NULL, content_checked);
    else
        correct_file(job, verdict);
}

static void begin_entry(struct returned *job)
{
    job->tries = 0;
    loop_timer_set(job->entry_timer, 0);
}

/* --- The files --- */

static void read_object_md5(struct returned *job, const struct json *entry)
{
    struct manifest manifest;
    const char *md5 = json_text(json_member(entry, "md5"));
    const char *seal = json_text(json_member(entry, "manifest"));
    if (label_is_fragment(job->file.label))
        md5 = seal && manifest_parse(seal, strlen(seal), &manifest) ? manifest.md5 : NULL;
    (void)snprintf(job->object_md5, sizeof job->object_md5, "%s", md5 ? md5 : "");
}

/* Returns true if the file's version agrees with it. This takes no lock, and rules out nearly every
 * file. */
static bool agrees_with_version(const struct returned *job)
{
    struct index *index = master_of(job)->index;
    struct key key = job->key;
    SCOPED_RECORD rec = {};
    return !locked_record_locate(index, &key, job->file.generation, job->file.naming) &&
           !index_get(index, &key, &rec) && judge_file(job, &rec) == RETURNED_AGREES;
}

/* A file that no master has written is left alone, because it belongs to neither history. */
static bool visit_file(void *arg, const struct key *key, const struct replica_file *file,
                       const struct json *entry)
{
    struct returned *job = arg;
    if (json_bool(json_member(entry, "loose"), false))
        return false;

    job->key = *key;
    job->file = *file;
    job->is_unlinked = json_bool(json_member(entry, "unlinked"), false);
    read_object_md5(job, entry);
    if (agrees_with_version(job))
        return false;

    begin_entry(job);
    return true;
}

static void visit_disk(void *arg, const char *disk)
{
    struct returned *job = arg;
    buf_add(&job->disks, disk, strlen(disk) + 1);
}

static void scan_ended(void *arg)
{
    struct returned *job = arg;
    job->failures += orphans_progress(job->scan).skipped;
    job->scan = NULL;
    next_tombstone(job);
}

/* --- The end of a check --- */

static enum status decide_verified(void *, bool known, struct volume_facts *facts)
{
    facts->local.unverified = false;
    return known ? ST_OK : ST_NOT_FOUND;
}

/* Ends the check. An audit follows a successful one, because the abandoned changes have also
 * removed files that the index still lists. */
static void check_ended(void *arg, enum status st)
{
    struct returned *job = arg;
    job->timed.running = false;
    job->pause_ms = st ? MIN(2 * job->pause_ms + TICK_MS, RETRY_MAX_MS) : 0;
    job->due_ms = loop_now_ms() + job->pause_ms;
    if (job->timed.stopped)
        return;

    log_event(st ? LOG_WARN : LOG_INFO, "returned",
              "volume=%s event=%s corrections=%" PRIu64 " failures=%" PRIu64, job->change.name,
              st ? "check-incomplete" : "checked", job->corrections, job->failures);
    if (st)
        return;
    janitor_request_audit(master_of(job)->janitor);
    loop_timer_set(job->timed.timer, 0);
}

static void end_check(struct returned *job)
{
    json_free(job->tombstones);
    job->tombstones = NULL;
    if (job->failures || job->timed.stopped || !may_judge(master_of(job))) {
        check_ended(job, ST_UNAVAILABLE);
        return;
    }

    job->change.decide = decide_verified;
    job->change.done = check_ended;
    job->change.arg = job;
    job->change.loop = job->timed.worker->loop;
    registry_submit(master_of(job)->registry, &job->change);
}

/* --- The tombstones --- */

static bool tombstones_data(void *arg, const char *data, size_t len)
{
    struct returned *job = arg;
    if (job->text.len + len > TOMBSTONES_MAX)
        return false;
    buf_add(&job->text, data, len);
    return true;
}

static void tombstones_arrived(void *arg, struct http_call *call, enum status st)
{
    struct returned *job = arg;
    job->call = NULL;
    if (!st && http_call_status(call) == 200)
        job->tombstones = json_parse_names(buf_text(&job->text), job->text.len, NULL);
    buf_free(&job->text);

    job->failures += !json_member(job->tombstones, "tombstones");
    next_tombstone(job);
}

/* Requests the tombstones of the next disk. They are addressed like replicas of generation 0. */
static void list_tombstones(struct returned *job)
{
    const char *disk = job->disks.data + job->next_disk;
    job->next_disk += strlen(disk) + 1;
    job->file = (struct replica_file){.naming = NAMING_LARDER, .label = REPLICA_LABEL};
    (void)snprintf(job->file.location, sizeof job->file.location, "%s%s", job->change.name, disk);

    json_free(job->tombstones);
    job->tombstones = NULL;
    job->next_tombstone = 0;

    char path[64];
    (void)snprintf(path, sizeof path, ROUTE_TOMBSTONES "?place=%s", *disk ? disk : "/");
    const struct http_call_spec spec = {.method = "GET",
                                        .write = tombstones_data,
                                        .done = tombstones_arrived,
                                        .arg = job,
                                        .timeout_ms = TOMBSTONES_MS};
    job->call = volume_request(job->timed.worker, job->change.name, path, &spec);
}

/* Sets the current key to that of a tombstone. Returns false if it has none of this shard's. */
static bool read_tombstone(struct returned *job, const struct json *item)
{
    const char *path = json_text(json_member(item, "path"));
    struct replica_file name;
    enum status st = ST_NOT_FOUND;
    if (path)
        st = name_parse(path, strlen(path), &job->key, &name.generation, &name.naming, &name.label);

    job->failures += st && st != ST_NOT_FOUND;
    return !st && shards_is_here(master_of(job)->shards, &job->key);
}

/* Continues with the next tombstone, the next disk, or the end of the check. */
static void next_tombstone(struct returned *job)
{
    const struct json *list = json_member(job->tombstones, "tombstones");
    while (!job->timed.stopped && job->next_tombstone < json_count(list)) {
        if (read_tombstone(job, json_item(list, job->next_tombstone++))) {
            begin_entry(job);
            return;
        }
    }

    if (!job->timed.stopped && job->next_disk < job->disks.len)
        list_tombstones(job);
    else
        end_check(job);
}

/* --- The job --- */

/* Returns true if the volume needs the check, and this master has claimed it again. */
static bool is_due(struct volumes *volumes, const char *name)
{
    struct volume_facts facts;
    if (!volumes_facts(volumes, name, &facts) || !facts.local.unverified)
        return false;

    return !facts.local.left_behind && !facts.removed && volumes_has_responded(volumes, name) &&
           volumes_are_claimed(volumes, name) && volume_erasable(volumes_state(volumes, name));
}

static void begin_check(struct returned *job, const char *name)
{
    (void)snprintf(job->change.name, sizeof job->change.name, "%s", name);
    job->timed.running = true;
    job->began_ms = loop_wall_ms();
    job->corrections = job->failures = job->next_disk = 0;
    buf_free(&job->disks);

    /* A WebDAV server has no tombstones, and cannot set a file aside. */
    if (volumes_kind(master_of(job)->volumes, name) != VOLUME_LARDER) {
        end_check(job);
        return;
    }

    const struct orphans_visitor visitor = {name, visit_disk, visit_file};
    job->scan = orphans_visit(job->timed.worker, &visitor, scan_ended, job);
}

static void tick(void *arg)
{
    struct returned *job = arg;
    struct master *master = master_of(job);
    loop_timer_set(job->timed.timer, idle_delay_ms(TICK_MS));
    if (job->scan && !may_judge(master)) {
        job->failures++;
        orphans_stop(job->scan);
    }
    if (job->timed.running || loop_now_ms() < job->due_ms || !may_judge(master))
        return;

    size_t count = volumes_count(master->volumes);
    for (size_t i = 0; i < count; i++) {
        const char *name = volumes_name(master->volumes, job->next_volume++ % count);
        if (is_due(master->volumes, name)) {
            begin_check(job, name);
            return;
        }
    }
}

struct returned *returned_new(struct worker *worker)
{
    struct returned *job = timed_job_new(sizeof *job, worker, tick, TICK_MS);
    job->own.worker = job->version.worker = worker;
    job->entry_timer = loop_timer_new(worker->loop, correct_entry, job);
    return job;
}

void returned_stop(void *arg)
{
    struct returned *job = arg;
    timed_job_stop(job);
    if (job->scan)
        orphans_stop(job->scan);

    if (job->call) {
        http_call_cancel(job->call);
        job->call = NULL;
        end_check(job);
    }
}

void returned_free(void *arg)
{
    struct returned *job = arg;
    loop_timer_free(job->entry_timer);
    registry_change_free(&job->change);
    json_free(job->tombstones);
    buf_free(&job->disks);
    buf_free(&job->text);
    timed_job_free(job);
}
