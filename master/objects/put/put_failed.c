/*
 * Lets the janitor remove the files of a PUT that has failed after a pause.
 *
 * put_yield.c has given the intent a due time, which is minutes away. Until then, the janitor would
 * keep the intent, and its volumes could not be removed from the store. The PUT may end without its
 * key's lock, so a separate job locks the key and clears that time. If the job fails, the intent
 * still becomes due.
 */
#include <stdlib.h>

#include "common/base/alloc.h"
#include "master/objects/put/put_state.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"

enum { RETRY_MS = 100 };

struct key_release {
    struct locked_record entry;
    uint64_t generation, due; /* These identify the intent's entries on the garbage list. */
    unsigned max_retries;
    struct loop_message message;
};

static void release_ended(void *arg, enum status)
{
    struct key_release *job = arg;
    locked_record_close(&job->entry);
    free(job);
}

/* Makes the intent's entries due at once. Returns whether it has found any. */
static bool clear_due_time(struct key_release *job)
{
    const struct garbage_list *garbage = &job->entry.rec.garbage;
    bool found = false;
    for (size_t i = 0; i < garbage->count; i++)
        if (garbage->list[i].generation == job->generation && garbage->list[i].due == job->due) {
            garbage->list[i].due = 0;
            found = true;
        }
    return found;
}

/* Locks the key and clears the due time. If the key is busy, this retries until the intent is due
 * anyway, because the client's next attempt may hold the lock throughout a long upload. */
static void release_try(void *arg)
{
    struct key_release *job = arg;
    struct locked_record *entry = &job->entry;
    enum status st = locked_record_open(entry);
    bool is_busy = !entry->locked && !shards_other(entry->worker->master->shards, &entry->key);
    if (is_busy && locked_record_retry(entry, &job->message, job->max_retries, RETRY_MS))
        return;

    bool changed = false;
    if (!st)
        changed = clear_due_time(job);
    if (changed)
        locked_record_commit(entry, true, release_ended, job);
    else
        release_ended(job, st);
}

void put_release_intent(const struct put *put)
{
    uint64_t now = loop_wall_ms();
    if (now >= put->saved_due)
        return;

    struct key_release *job = xmalloc(sizeof *job);
    *job = (struct key_release){.entry = {.worker = put->edit.worker, .key = put->edit.key},
                                .generation = put->generation,
                                .due = put->saved_due,
                                .max_retries = (unsigned)((put->saved_due - now) / RETRY_MS),
                                .message = {.fn = release_try, .arg = job}};
    loop_post(put->edit.worker->loop, &job->message);
}
