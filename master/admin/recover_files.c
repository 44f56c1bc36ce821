/*
 * Records the intent to add files to a key, as a repair does for its own copies:
 *
 * 1. try_lock() locks the key, and commits the announced files as garbage of the current version.
 *    A DELETE removes them from then on, whatever happens to their sender.
 * 2. committed() responds, and keeps the lock while the sender adds the files.
 * 3. hold_ended() leaves the key to the janitor, which takes the files back (replicas/surplus.h).
 */
#include "master/admin/recover_files.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/meta.h"
#include "common/http/server/http_server.h"
#include "common/protocol/arrival.h"
#include "master/http/input.h"
#include "master/repair/janitor.h"
#include "master/repair/locked_record.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes.h"

/* An arrival tries to lock its key for twice as long as another arrival can hold it. */
enum { JOBS_MAX = 4096, PAUSE_MS = 50, TRIES = 2 * ARRIVAL_MS / PAUSE_MS };

struct job {
    struct locked_record entry;
    struct arrival arrival;
    struct http_request *req;
    struct loop_message retry;
    struct loop_timer *hold; /* Releases the lock ARRIVAL_MS after the response. */
};

static atomic_uint job_count;

static void job_free(struct job *job)
{
    locked_record_close(&job->entry);
    loop_timer_free(job->hold);
    free(job);
    job_count--;
}

static void hold_ended(void *arg)
{
    struct job *job = arg;
    struct janitor *janitor = job->entry.worker->master->janitor;
    janitor_retry(janitor, &job->entry.key);
    locked_record_close(&job->entry);
    janitor_wake(janitor);
    job_free(job);
}

static void committed(void *arg, enum status st)
{
    struct job *job = arg;
    http_reply_outcome(job->req, st);
    if (st)
        job_free(job);
    else
        loop_timer_set(job->hold, ARRIVAL_MS);
}

/*
 * Adds the announced files to the record's garbage, and flags the key for the janitor. Returns
 * ST_CONDITION if the files hold another object than the record's.
 */
static enum status add_intent(struct locked_record *entry, const struct arrival *arrival)
{
    struct record *rec = &entry->rec;
    SCOPED_BUF text = {};
    struct meta meta;
    bool has_meta = !index_get_meta(entry->worker->master->index, &entry->key, rec, &text, &meta);
    if (!arrival_matches(arrival, rec, has_meta ? &meta : NULL))
        return ST_CONDITION;

    for (unsigned n = 0; n <= FRAGMENTS_MAX; n++) {
        const struct object_file file = {arrival->location, {arrival->code, (uint8_t)n}};
        /* The delay keeps this master's successor from dropping the entry too early. */
        if (arrival->files >> n & 1 && !record_has_file(rec, file))
            record_add_late_garbage(rec, rec->generation, rec->naming, file,
                                    loop_wall_ms() + ARRIVAL_MS);
    }

    rec->suspect = true;
    if (!rec->since)
        rec->since = loop_wall_ms();
    return ST_OK;
}

static void try_lock(void *arg)
{
    struct job *job = arg;
    enum status st = locked_record_open(&job->entry);
    if (st == ST_BUSY && locked_record_retry(&job->entry, &job->retry, TRIES, PAUSE_MS))
        return;

    if (!st)
        st = add_intent(&job->entry, &job->arrival);
    if (st)
        committed(job, st);
    else
        locked_record_commit(&job->entry, false, committed, job);
}

/* Parses the query. Returns false if it is invalid, or names no disk of the store. */
static bool read_arrival(struct volumes *volumes, struct http_request *req, struct arrival *arrival)
{
    SCOPED_BUF location = {}, code = {}, md5 = {};
    char name[VOLUME_NAME_MAX + 1];
    if (input_text(req, "arrival", &location) || input_text(req, "code", &code) ||
        input_text(req, "md5", &md5))
        return false;

    (void)snprintf(arrival->location, sizeof arrival->location, "%s", buf_text(&location));
    if (!volumes_find(volumes, arrival->location, name) &&
        !disks_find(volumes, arrival->location, name))
        return false;
    /* A record must have the volume's name, and not its address. */
    if (strncmp(arrival->location, name, strlen(name)) != 0)
        return false;

    if (code.len && !code_parse(buf_text(&code), code.len, &arrival->code))
        return false;
    return !md5_parse(buf_text(&md5), arrival->md5) &&
           input_number(req, "generation", &arrival->generation) &&
           input_number(req, "files", &arrival->files) &&
           input_number(req, "size", &arrival->size) &&
           input_number(req, "time", &arrival->time_ms) && arrival_is_valid(arrival);
}

void recover_files_start(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct job *job = xmalloc(sizeof *job);
    *job = (struct job){.entry = {.worker = worker, .key = *key},
                        .req = req,
                        .retry = {.fn = try_lock, .arg = job},
                        .hold = loop_timer_new(worker->loop, hold_ended, job)};
    unsigned jobs = ++job_count;

    if (jobs > JOBS_MAX)
        committed(job, ST_BUSY);
    else if (!read_arrival(worker->master->volumes, req, &job->arrival))
        committed(job, ST_BAD_REQUEST);
    else
        try_lock(job);
}

bool recover_files_idle(void)
{
    return !job_count;
}
