/* Locks the record of an unlisted file, applies the removal rule, and commits the result. */
#include "master/repair/audit/unlisted.h"

/* Wait up to 10 seconds for the key's lock. The janitor keeps locking a key that has no replica
 * left, and that is the key that most needs an unlisted file. */
enum { TRIES = 200, PAUSE_MS = 50 };

bool unlisted_is_known(const struct record *rec, const struct replica_file *file)
{
    return surplus_is_garbage(rec, file) ||
           (surplus_applies(rec, file->generation) && record_has_file(rec, surplus_file(file)));
}

static bool is_unlisted(const struct record *rec, const struct replica_file *file)
{
    return surplus_applies(rec, file->generation) && !unlisted_is_known(rec, file);
}

static void committed(void *arg, enum status st)
{
    struct unlisted *job = arg;
    job->done(job->arg, st ? UNLISTED_FAILED : UNLISTED_KEPT);
}

/* Commits the record if it is suspect, because surplus_check() may then have changed it. Otherwise,
 * the file is removable if the check allows that and the key needs no repair. */
static void checked(void *arg, uint64_t removable)
{
    struct unlisted *job = arg;
    const struct record *rec = &job->entry->rec;
    bool needs_repair = rec->under_replicated || record_bad_bits(rec);
    if (rec->suspect)
        locked_record_commit(job->entry, false, committed, job);
    else
        job->done(job->arg, removable && !needs_repair ? UNLISTED_REMOVABLE : UNLISTED_KEPT);
}

/* Locks the record, and starts the check if the file is still unlisted. It is called again while
 * the key is busy. */
static void try_lock(void *arg)
{
    struct unlisted *job = arg;
    struct locked_record *entry = job->entry;
    enum status st = locked_record_open_version(entry, job->file->generation, job->file->naming);
    if (st == ST_BUSY) {
        if (locked_record_retry(entry, &job->retry, TRIES, PAUSE_MS))
            return;
    }
    if (!st && !is_unlisted(&entry->rec, job->file)) {
        job->done(job->arg, UNLISTED_KEPT);
        return;
    }

    if (st)
        job->done(job->arg, UNLISTED_FAILED);
    else
        surplus_check(entry->worker, "audit", &entry->key, &entry->rec, job->file, 1, checked, job);
}

/* Classifies the file by a record that was read with the result `st`, and frees the record. */
static enum unlisted_case classify(const struct unlisted *job, enum status st, struct record *rec)
{
    enum unlisted_case found = UNLISTED_NO_VERSION;
    if (!st && surplus_applies(rec, job->file->generation))
        found = unlisted_is_known(rec, job->file) ? UNLISTED_IS_KNOWN : UNLISTED_STARTED;
    record_free(rec);
    return found;
}

/* Classifies the file without taking the key's lock, because nearly every file is listed. For the
 * same reason, the key's work entry, which lists the garbage, is read only if the current version
 * does not list the file. */
enum unlisted_case unlisted_start(struct unlisted *job)
{
    struct worker *worker = job->entry->worker;
    struct index *index = worker->master->index;
    struct key key = job->entry->key;
    struct record rec = {};
    if (locked_record_locate(index, &key, job->file->generation, job->file->naming))
        return UNLISTED_NO_VERSION;

    enum status st = index_get(index, &key, &rec);
    enum unlisted_case found = classify(job, st, &rec);
    if (found == UNLISTED_STARTED) {
        st = index_get_all(index, &key, &rec);
        found = classify(job, st, &rec);
    }

    job->retry = (struct loop_message){.fn = try_lock, .arg = job};
    if (found == UNLISTED_STARTED)
        loop_post(worker->loop, &job->retry);
    return found;
}
