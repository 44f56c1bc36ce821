/* Removes a file that a later write has replaced (superseded.h). It locks the key, confirms the
 * key's current version, and then deletes the file. */
#include "master/repair/audit/superseded.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "master/repair/locked_record.h"
#include "master/replicas/evidence.h"
#include "master/replicas/surplus.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum { TIMEOUT_MS = 10000 };

struct removal {
    struct locked_record entry;
    struct replica_file file;
    uint64_t asked; /* The recorded files that were sent a HEAD. */
    void (*done)(void *arg, enum status st);
    void *arg;
};

/* Returns true if the record's version has replaced the file, by the first two conditions in
 * superseded.h. A file that the record lists as garbage is left to the janitor. */
static bool supersedes(const struct record *rec, const struct replica_file *file,
                       uint64_t written_ms)
{
    return (rec->state == KEY_LIVE || rec->state == KEY_UNLINKED) && naming_is_null(rec->naming) &&
           naming_is_null(file->naming) && file->generation < rec->generation && written_ms &&
           written_ms <= rec->generation && !surplus_is_garbage(rec, file);
}

static void finish(struct removal *job, enum status st)
{
    locked_record_close(&job->entry);
    job->done(job->arg, st);
    free(job);
}

static void deleted(void *arg, const struct fanout_response *response, size_t)
{
    struct removal *job = arg;
    enum status st = response->st;
    if (!st && response->http != 204 && response->http != 404)
        st = ST_PEER;

    if (!st)
        log_event(LOG_WARN, "audit", "event=superseded place=%s generation=%" PRIu64,
                  job->file.location, job->file.generation);
    finish(job, st);
}

bool superseded_confirms_current(const struct record *rec, uint64_t asked,
                                 const struct fanout_response *response)
{
    uint64_t confirmed = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (asked & file_bit(i) &&
            evidence_confirms(rec, i, evidence_of(rec, rec->labels[i], response++)))
            confirmed |= file_bit(i);
    return form_is_readable(rec->labels, rec->location_count, confirmed);
}

static void replicas_checked(void *arg, const struct fanout_response *response, size_t)
{
    struct removal *job = arg;
    const struct fanout_item item = {job->file.location, job->file.generation, job->file.naming,
                                     job->file.label, NULL};

    if (superseded_confirms_current(&job->entry.rec, job->asked, response))
        fanout_start(job->entry.worker, "audit", "DELETE", &job->entry.key, &item, 1, TIMEOUT_MS,
                     deleted, job);
    else
        finish(job, ST_CONFLICT);
}

/* Asks the volumes for the files of the current version, except for those known to be corrupt. */
static void check_replicas(struct removal *job)
{
    struct worker *worker = job->entry.worker;
    const struct record *rec = &job->entry.rec;
    job->asked =
        evidence_files_on(worker->master->volumes, rec, volume_readable) & ~rec->bad.corrupt;
    evidence_ask(worker, "audit", "HEAD", &job->entry.key, rec, job->asked, TIMEOUT_MS,
                 replicas_checked, job);
}

/* Returns true if the file may be superseded. This test takes no lock, and rules out most files. It
 * returns false while keys move between shards. */
static bool is_candidate(const struct master *master, const struct key *key,
                         const struct replica_file *file, uint64_t written_ms)
{
    SCOPED_RECORD rec = {};
    if (volumes_kind(master->volumes, file->location) != VOLUME_LARDER ||
        !volume_erasable(volumes_state(master->volumes, file->location)) ||
        shards_since_ms(master->shards) == UINT64_MAX)
        return false;

    enum status st = index_get_all(master->index, key, &rec);
    return !st && supersedes(&rec, file, written_ms);
}

enum status superseded_remove(struct worker *worker, const struct key *key,
                              const struct replica_file *file, uint64_t written_ms,
                              void (*done)(void *arg, enum status st), void *arg)
{
    if (!is_candidate(worker->master, key, file, written_ms))
        return ST_CONFLICT;

    struct removal *job = xmalloc(sizeof *job);
    *job = (struct removal){{.worker = worker, .key = *key}, *file, 0, done, arg};

    /* Lock the key, and repeat the test with a record that can no longer change. */
    enum status st = locked_record_open_version(&job->entry, file->generation, file->naming);
    if (!st && job->entry.rec.term == INDEX_NO_TERM)
        st = ST_NOT_LEADER;
    if (!st && !supersedes(&job->entry.rec, file, written_ms))
        st = ST_CONFLICT;
    if (st) {
        locked_record_close(&job->entry);
        free(job);
        return st;
    }

    check_replicas(job);
    return ST_OK;
}
