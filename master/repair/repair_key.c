/*
 * Does the janitor's work for one key. The steps are:
 *
 * 1. repair_key_start() moves from the janitor's event loop to the worker's.
 * 2. try_lock() locks the key, reads its record and starts removing the garbage that is due.
 * 3. cleared() starts creating the missing replicas. If there is none to copy, no_source() tries
 *    to write them from the index (rewrite.h).
 * 4. placed() commits the record.
 * 5. finish() unlocks the key and sends the result back to the janitor's loop.
 *
 * A step that cannot be done now, or must wait for a change (attempts.h), is skipped, and its work
 * stays in the record. The record is committed only if it has changed.
 *
 * A copy that fails on corrupt files marks or quarantines them, and only then can their intact
 * blocks be combined. Step 3 is therefore repeated until survey() finds the files as they were
 * before the last failure. The attempt remembers those files, so that they are not read again.
 */
#include "master/repair/repair_key.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/index/index.h"
#include "master/repair/attempts.h"
#include "master/repair/census/census.h"
#include "master/repair/locked_record.h"
#include "master/repair/retry_fingerprint.h"
#include "master/repair/rewrite.h"
#include "master/replicas/evidence.h"
#include "master/replicas/place_replicas.h"
#include "master/replicas/purge.h"
#include "master/replicas/surplus.h"

/* A locked key is normally left for the next round. But a key that clients overwrite constantly is
 * unlocked only briefly, and its garbage would keep growing. Above MUCH_GARBAGE entries, its lock
 * is therefore polled for about a second. */
enum { MUCH_GARBAGE = 200, TRIES = 200, PAUSE_MS = 5 };

enum {
    SURVEY_MS = 5000,
    SURVEYS_MAX = 8 /* The most surveys while the key is locked once. */
};

/* The work on one key. The struct moves from the janitor's event loop to the worker's and back, and
 * only one loop uses it at a time. notify_caller() frees it. */
struct repair {
    struct locked_record entry;
    struct loop *home; /* The janitor's event loop. */
    struct loop_message message;
    bool fix_replicas;
    struct buf before;              /* The encoded record as it was read, for has_changed(). */
    struct bad_replicas bad_before; /* The record's bad replicas as they were read. */
    bool checked_replicas;          /* The replicas were checked, and may have changed. */
    bool no_progress;               /* Checking the replicas did not improve anything. */
    bool is_undecided; /* The repair has failed, but its next attempt may well succeed. */
    struct attempts *attempts;
    struct attempt
        attempt;      /* The purge or the repair in progress. Its `id` is 0 if there is none. */
    uint64_t asked;   /* The files of the survey in progress. */
    unsigned surveys; /* The surveys that have found the files changed. */
    enum repair_key_result end;
    void (*done)(void *arg, enum repair_key_result end);
    void *arg;
};

static void purge(struct repair *repair);
static void cleared(void *arg);
static void copy_ended(void *arg, enum status st, size_t copied, uint64_t bytes);
static void placed(void *arg, enum status st, size_t copied, uint64_t bytes);
static void committed(void *arg, enum status st);

/* The request ID in log lines, since there is no client request. */
static const char request[] = "janitor";

/* Reports the result. Runs on the janitor's event loop. */
static void notify_caller(void *arg)
{
    struct repair *repair = arg;
    repair->done(repair->arg, repair->end);
    free(repair);
}

/* Frees everything that belongs to the worker's loop, and then posts the result to the
 * janitor's. */
static void finish(struct repair *repair, enum repair_key_result end)
{
    if (end == REPAIR_KEY_LATER && repair->fix_replicas && !repair->is_undecided &&
        place_replicas_is_hopeless(repair->entry.worker, &repair->entry.rec))
        end = REPAIR_KEY_UNREPAIRABLE;

    locked_record_close(&repair->entry);
    buf_free(&repair->before);

    repair->end = end;
    repair->message.fn = notify_caller;
    loop_post(repair->home, &repair->message);
}

/* Appends the record and its work to `out`, encoded as in the index. Returns false if the record
 * has no work. */
static bool encode_record(const struct repair *repair, struct buf *out)
{
    if (record_encode(&repair->entry.rec, &repair->entry.key, out))
        buf_addc(out, '\n');
    return record_encode_work(&repair->entry.rec, out);
}

/* Reads the record without its lock, which is good enough for deciding whether to wait. */
static bool has_much_garbage(const struct locked_record *entry)
{
    SCOPED_RECORD rec = {};
    return index_get_all(entry->worker->master->index, &entry->key, &rec) == ST_OK &&
           rec.garbage.count > MUCH_GARBAGE;
}

/* Returns true if the key has deleted this generation, but a rebuild would bring it back, or if the
 * key's record cannot be read. */
static bool could_revive(struct index *index, const struct key *key, uint64_t generation)
{
    SCOPED_RECORD rec = {};
    if (index_get_all(index, key, &rec))
        return true;
    if (!record_lacks_tombstone_file(&rec))
        return false;

    for (size_t i = 0; i < rec.garbage.count; i++)
        if (rec.garbage.list[i].generation == generation)
            return true;
    return false;
}

/* Returns true if the key is a deleted sidecar whose object a rebuild could still bring back.
 * Without the sidecar, that object would have its former ACL, tags and lock. */
static bool is_needed_sidecar(const struct locked_record *entry)
{
    struct key object, version;
    struct version_id id = version_key_object(&object, &entry->key);
    if (id.kind != VERSION_SIDECAR || entry->rec.state != KEY_DELETED)
        return false;

    /* The files of a null version belong to the object's own key. */
    struct index *index = entry->worker->master->index;
    if (could_revive(index, &object, id.generation))
        return true;

    id.kind = VERSION_OBJECT;
    return !version_key(&version, &object, id) && could_revive(index, &version, id.generation);
}

static void try_lock(void *arg)
{
    struct repair *repair = arg;
    struct locked_record *entry = &repair->entry;
    enum status st = locked_record_open(entry);
    if (!entry->locked) {
        bool waits = entry->retries || has_much_garbage(entry);
        if (waits)
            waits = locked_record_retry(entry, &repair->message, TRIES, PAUSE_MS);
        if (!waits)
            finish(repair, REPAIR_KEY_BUSY);
        return;
    }

    repair->bad_before = repair->entry.rec.bad;
    bool has_work = encode_record(repair, &repair->before);

    /* A record that may be outdated must not be used to delete anything. Work on an index that
     * cannot be written would only have to be repeated. */
    if (st || entry->rec.term == INDEX_NO_TERM || index_write_failed(entry->worker->master->index))
        finish(repair, REPAIR_KEY_LATER);
    else if (!has_work)
        finish(repair, REPAIR_KEY_DONE);
    else if (!record_has_due(&repair->entry.rec, loop_wall_ms()) || is_needed_sidecar(entry))
        cleared(repair);
    else
        purge(repair);
}

void repair_key_start(struct worker *worker, struct loop *home, struct attempts *attempts,
                      const struct key *key, bool fix_replicas,
                      void (*done)(void *arg, enum repair_key_result end), void *arg)
{
    struct repair *repair = xcalloc(1, sizeof *repair);
    repair->entry.worker = worker;
    repair->entry.key = *key;
    repair->home = home;
    repair->attempts = attempts;
    repair->fix_replicas = fix_replicas;
    repair->done = done;
    repair->arg = arg;

    repair->message = (struct loop_message){.fn = try_lock, .arg = repair};
    loop_post(worker->loop, &repair->message);
}

/* Returns true if the record differs from the one that was read. */
static bool has_changed(const struct repair *repair)
{
    SCOPED_BUF now = {};
    (void)encode_record(repair, &now);
    return !buf_equal(&now, &repair->before);
}

/* Begins an attempt. Returns false if the work must wait for a change (attempts.h). */
static bool begin_attempt(struct repair *repair, enum attempt_kind kind, uint64_t fingerprint)
{
    if (attempts_begin(repair->attempts, &repair->entry.key, kind, fingerprint, &repair->attempt))
        return true;
    repair->attempt.id = 0;
    return false;
}

static void end_attempt(struct repair *repair, enum attempt_result result)
{
    if (repair->attempt.id)
        attempts_end(repair->attempts, &repair->attempt, result, loop_now_ms());
    repair->attempt.id = 0;
}

/* Records the result of the purge, and goes on to the repair. A purge that has changed nothing was
 * blocked if the removal rule (surplus.h) may have held back files of the current version. Any
 * other file stays only if a request has failed. */
static void purged(void *arg)
{
    struct repair *repair = arg;
    const struct record *rec = &repair->entry.rec;
    bool has_surplus = false;
    for (size_t i = 0; i < rec->garbage.count; i++)
        has_surplus |= surplus_applies(rec, rec->garbage.list[i].generation);

    enum attempt_result failure = has_surplus ? ATTEMPT_BLOCKED : ATTEMPT_ERROR;
    end_attempt(repair, has_changed(repair) ? ATTEMPT_PROGRESS : failure);
    cleared(repair);
}

/* Starts to remove the garbage that is due. A purge that would send no request is not an attempt,
 * so it never has to wait. */
static void purge(struct repair *repair)
{
    struct locked_record *entry = &repair->entry;
    uint64_t fingerprint = retry_fingerprint_of_purge(entry);
    bool may_purge = true;
    if (fingerprint)
        may_purge = begin_attempt(repair, ATTEMPT_PURGE, fingerprint);
    if (!may_purge) {
        cleared(repair);
        return;
    }

    if (purge_start(entry->worker, request, &entry->key, &entry->rec, true, purged, repair))
        finish(repair, REPAIR_KEY_LATER);
}

/* Continues after a rewrite from the index. The key stays suspect, so a later round checks the new
 * replicas and adds any others. */
static void rewritten(void *arg, bool stored)
{
    placed(arg, stored ? ST_OK : ST_UNAVAILABLE, stored, 0);
}

/* Handles a key that has no file to copy from. If it cannot be rewritten from the index, the repair
 * ends with the error `st`. */
static void no_source(struct repair *repair, enum status st)
{
    struct locked_record *entry = &repair->entry;
    if (!rewrite_start(entry->worker, request, &entry->key, &entry->rec, rewritten, repair))
        placed(repair, st, 0, 0);
}

static void copy(struct repair *repair)
{
    struct locked_record *entry = &repair->entry;
    enum status st =
        place_replicas_start(entry->worker, request, &entry->key, &entry->rec, copy_ended, repair);
    if (st)
        placed(repair, st, 0, 0);
}

/* Copies again if the files differ from those that the last copy read in vain, and otherwise gives
 * up on them. */
static void surveyed(void *arg, const struct fanout_response *responses, size_t)
{
    struct repair *repair = arg;
    uint32_t files = retry_fingerprint_of_files(&repair->entry.rec, repair->asked, responses);
    bool is_unchanged = files == repair->attempt.corrupt_files;
    if (!is_unchanged)
        repair->surveys++;
    if (is_unchanged || repair->surveys == SURVEYS_MAX) {
        no_source(repair, ST_CORRUPT);
        return;
    }

    repair->attempt.corrupt_files = files;
    copy(repair);
}

/* Asks the volumes which of the key's files they have. */
static void survey(struct repair *repair)
{
    struct locked_record *entry = &repair->entry;
    repair->asked = evidence_files_on(entry->worker->master->volumes, &entry->rec, volume_readable);
    evidence_ask(entry->worker, request, "HEAD", &entry->key, &entry->rec, repair->asked, SURVEY_MS,
                 surveyed, repair);
}

static void copy_ended(void *arg, enum status st, size_t copied, uint64_t bytes)
{
    struct repair *repair = arg;
    if (st != ST_CORRUPT)
        repair->attempt.corrupt_files = 0;
    if (st == ST_CORRUPT)
        survey(repair);
    else if (st == ST_NOT_FOUND)
        no_source(repair, st);
    else
        placed(repair, st, copied, bytes);
}

/* Starts the repair, if one was requested and the key needs it. Replicas that were only reported as
 * bad now make the key suspect. If an earlier attempt has failed on corrupt files, a survey first
 * finds out whether those have changed. */
static void cleared(void *arg)
{
    struct repair *repair = arg;
    struct worker *worker = repair->entry.worker;
    struct record *rec = &repair->entry.rec;
    if (repair->fix_replicas && record_bad_bits(rec) && !rec->suspect) {
        rec->suspect = true;
        rec->since = rec->since ? rec->since : loop_wall_ms();
    }

    bool has_object = rec->state == KEY_LIVE || rec->state == KEY_UNLINKED;
    bool needs_repair =
        repair->fix_replicas && has_object &&
        (rec->suspect ||
         (rec->under_replicated && place_replicas_would_help(worker, &repair->entry.key, rec)));
    repair->checked_replicas = false;
    if (needs_repair)
        repair->checked_replicas =
            begin_attempt(repair, ATTEMPT_REPAIR, retry_fingerprint_of_repair(&repair->entry));

    if (!repair->checked_replicas)
        placed(repair, ST_OK, 0, 0);
    else if (repair->attempt.corrupt_files)
        survey(repair);
    else
        copy(repair);
}

/* Commits the record after all work on it has ended. A record that has nothing left in it becomes
 * KEY_ABSENT, which removes it from the index. */
static void placed(void *arg, enum status st, size_t copied, uint64_t bytes)
{
    struct repair *repair = arg;
    struct record *rec = &repair->entry.rec;
    if (copied)
        log_event(LOG_INFO, "janitor", "event=copied bytes=%llu copies=%zu",
                  (unsigned long long)bytes, rec->location_count);

    if ((rec->state == KEY_DELETED && !rec->has_tombstone) ||
        (rec->state == KEY_PENDING && rec->garbage.count == 0))
        record_move(rec, KEY_ABSENT);

    /* A repair makes no progress if volumes are offline or no replica is intact. */
    repair->no_progress =
        repair->checked_replicas && (st || (!copied && (rec->suspect || rec->under_replicated)));
    bool is_error = st && st != ST_NOT_FOUND && st != ST_CORRUPT;
    enum attempt_result failure = is_error ? ATTEMPT_ERROR : ATTEMPT_BLOCKED;
    end_attempt(repair, repair->no_progress ? failure : ATTEMPT_PROGRESS);
    repair->is_undecided = is_error && repair->attempt.failures < ATTEMPTS_MAX;

    /*
     * If only garbage was removed, the commit is not synced. Should it be lost, the janitor's next
     * round finds that the files are already gone.
     *
     * It is safe to commit even if creating a replica has failed halfway. The attempt has added its
     * target locations to the record's garbage, but it has already committed those entries as its
     * intent.
     */
    if (has_changed(repair))
        locked_record_commit(&repair->entry, !repair->checked_replicas, committed, repair);
    else
        finish(repair, REPAIR_KEY_LATER);
}

static void committed(void *arg, enum status st)
{
    struct repair *repair = arg;
    SCOPED_BUF work = {};
    bool more = record_encode_work(&repair->entry.rec, &work);
    if (!bad_replicas_equal(repair->bad_before, repair->entry.rec.bad))
        census_invalidate(repair->entry.worker->master->census);

    if (st || (more && repair->no_progress))
        finish(repair, REPAIR_KEY_LATER);
    else
        finish(repair, more ? REPAIR_KEY_MORE : REPAIR_KEY_DONE);
}
