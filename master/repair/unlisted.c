/* Locks the record of an unlisted file, applies the removal rule, and commits the result. */
#include "master/repair/unlisted.h"

/* The janitor keeps retrying a key that has no replica left, so its lock is worth waiting for. */
enum { TRIES = 200, PAUSE_MS = 50 };

bool unlisted_is_known(const struct record *rec, const struct replica_file *file)
{
    return surplus_is_garbage(rec, file) ||
           (surplus_applies(rec, file->generation) && record_has_location(rec, file->location));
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

/* The check changes only records that are suspect afterwards. */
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

static void try_lock(void *arg)
{
    struct unlisted *job = arg;
    struct locked_record *entry = job->entry;
    enum status st = locked_record_open_version(entry, job->file->generation, job->file->naming);
    if (st == ST_BUSY && locked_record_retry(entry, &job->retry, TRIES, PAUSE_MS))
        return;
    if (!st && !is_unlisted(&entry->rec, job->file))
        job->done(job->arg, UNLISTED_KEPT);
    else if (st || surplus_check(entry->worker, "audit", &entry->key, &entry->rec, job->file, 1,
                                 checked, job))
        job->done(job->arg, UNLISTED_FAILED);
}

/* Nearly every file is listed, so these reads take no lock, and the first leaves out the work. */
bool unlisted_start(struct unlisted *job)
{
    struct worker *worker = job->entry->worker;
    struct key key = job->entry->key;
    struct record rec = {0};
    bool applies = !locked_record_locate(worker->master->index, &key, job->file->generation,
                                         job->file->naming) &&
                   !index_get(worker->master->index, &key, &rec) && is_unlisted(&rec, job->file);
    record_free(&rec);
    applies = applies && !index_get_all(worker->master->index, &key, &rec) &&
              is_unlisted(&rec, job->file);
    record_free(&rec);
    job->retry = (struct loop_message){.fn = try_lock, .arg = job};
    if (applies)
        loop_post(worker->loop, &job->retry);
    return applies;
}
