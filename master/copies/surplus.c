/*
 * Decides whether surplus files may be removed. See surplus.h. The steps are:
 *
 * 1. surplus_check() sends a HEAD for each recorded replica, and replicas_checked() counts them.
 * 2. If there are too few, files_checked() finds out which surplus files exist. If no replica is
 *    left, it takes back those that hold the object.
 * 3. If the key is unlinked, mark_replicas() marks what remains. A surplus file may have the only
 *    mark, without which a rebuild would make the key visible.
 *
 * After any failure, no file is removable.
 */
#include "master/copies/surplus.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/planted.h"
#include "common/format/meta.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/index/index.h"
#include "master/volumes/redundancy.h"
#include "master/volumes/volumes.h"

enum { TIMEOUT_MS = 5000 };

struct surplus {
    struct worker *worker;
    struct volumes *volumes;
    const char *request;
    const struct key *key;
    struct record *rec;
    const struct replica_file *files;
    size_t count;
    /* These three have a bit for each of the record's locations. */
    uint64_t asked, confirmed;
    uint64_t unknown; /* The replica may still exist, but its volume has not said so. */
    uint64_t removable;
    surplus_done *done;
    void *arg;
};

static uint64_t bit(size_t i)
{
    return (uint64_t)1 << i;
}

bool surplus_is_garbage(const struct record *rec, const struct replica_file *file)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation == file->generation &&
            strcmp(rec->garbage.list[i].location, file->location) == 0)
            return true;
    return false;
}

static void finish(struct surplus *job, uint64_t removable)
{
    job->done(job->arg, removable);
    free(job);
}

/* Sends a request for each replica in `asked`. */
static enum status ask_replicas(struct surplus *job, const char *method,
                                void (*done)(void *, const struct fanout_response *, size_t))
{
    const struct record *rec = job->rec;
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (job->asked & bit(i))
            items[count++] = (struct fanout_item){rec->locations[i], rec->generation, rec->naming,
                                                  rec->labels[i], NULL};
    return fanout_start(job->worker, job->request, method, job->key, items, count, TIMEOUT_MS, done,
                        job);
}

/* --- What a response shows --- */

enum evidence {
    NO_RESPONSE,
    ABSENT,
    DIFFERENT, /* The file has the wrong MD5 or size. */
    PLAUSIBLE, /* The record or the file lacks an MD5. */
    PROVEN
};

static enum evidence evidence_of(const struct surplus *job, const struct fanout_response *response)
{
    if (response->st || (response->http != 200 && response->http != 404))
        return NO_RESPONSE;
    if (response->http == 404)
        return ABSENT;
    if (job->rec->md5[0] && response->md5[0])
        return strcmp(job->rec->md5, response->md5) == 0 ? PROVEN : DIFFERENT;
    struct buf text = BUF_INIT;
    struct meta meta;
    bool differs = response->length >= 0 &&
                   !index_get_meta(job->worker->master->index, job->key, job->rec, &text, &meta) &&
                   meta.size != (uint64_t)response->length;
    buf_free(&text);
    return differs ? DIFFERENT : PLAUSIBLE;
}

/* A record has one naming for all replicas, so a file with another name cannot become one. */
static bool has_replica_name(const struct surplus *job, const struct replica_file *file)
{
    return file->naming == job->rec->naming ||
           (!file->generation && name_is_same_in_both(job->key));
}

static void make_suspect(struct record *rec)
{
    rec->suspect = true;
    rec->since = rec->since ? rec->since : loop_wall_ms();
}

/* --- Step 3 --- */

/* One mark is enough. A volume without extended attributes responds with 501. */
static void replicas_marked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct surplus *job = arg;
    bool marked = false, markable = false;
    for (size_t i = 0; i < count; i++) {
        marked |= !responses[i].st && responses[i].http == 204;
        markable |= responses[i].st || responses[i].http != 501;
    }
    finish(job, marked || !markable ? job->removable : 0);
}

static void mark_replicas(struct surplus *job)
{
    const struct record *rec = job->rec;
    job->asked = 0;
    for (size_t i = 0; i < rec->location_count && rec->state == KEY_UNLINKED; i++)
        if (volumes_kind(job->volumes, rec->locations[i]) == VOLUME_LARDER)
            job->asked |= job->confirmed & bit(i);
    if (!job->asked)
        finish(job, job->removable);
    else if (ask_replicas(job, "UNLINK", replicas_marked))
        finish(job, 0);
}

/* --- Step 2 --- */

static void take_back(struct surplus *job, const struct replica_file *file)
{
    struct record *rec = job->rec;
    if (record_has_file(rec, replica_at(file->location)) ||
        rec->location_count == RECORD_REPLICAS_MAX ||
        record_add_file(rec, replica_at(file->location)))
        return;
    job->confirmed |= bit(rec->location_count - 1);
    record_drop_garbage(rec, rec->generation, replica_at(file->location));
    make_suspect(rec);
    log_event(LOG_WARN, "surplus", "request=%s event=taken-back place=%s", job->request,
              file->location);
}

/* Without an MD5, a file is taken back only if no recorded replica is expected to return. Names of
 * generation 0 are reused, so such a file may hold an earlier object, unless the record lists it as
 * garbage. A larder-volume notices that when it compares the file with the record's MD5. */
static enum evidence evidence_needed(const struct surplus *job, const struct replica_file *file)
{
    bool is_checked_later =
        job->rec->md5[0] && volumes_kind(job->volumes, file->location) == VOLUME_LARDER;
    bool is_this_object = file->generation || surplus_is_garbage(job->rec, file);
    return !job->unknown && (is_this_object || is_checked_later) ? PLAUSIBLE : PROVEN;
}

static void files_checked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct surplus *job = arg;
    bool is_readable = job->confirmed;
    for (size_t i = 0; i < count; i++) {
        const struct replica_file *file = &job->files[i];
        enum evidence found = evidence_of(job, &responses[i]);
        if (found == ABSENT)
            job->removable |= bit(i);
        else if (!is_readable && found >= evidence_needed(job, file) && has_replica_name(job, file))
            take_back(job, file);
    }
    if (is_readable && !job->removable)
        finish(job, 0);
    else
        mark_replicas(job);
}

static void check_files(struct surplus *job)
{
    struct fanout_item items[SURPLUS_FILES_MAX];
    for (size_t i = 0; i < job->count; i++) {
        const struct replica_file *file = &job->files[i];
        items[i] = (struct fanout_item){file->location, file->generation, file->naming,
                                        REPLICA_LABEL, NULL};
    }
    if (fanout_start(job->worker, job->request, "HEAD", job->key, items, job->count, TIMEOUT_MS,
                     files_checked, job))
        finish(job, 0);
}

/* --- Step 1 --- */

/* Counts the volumes with a confirmed replica on a disk that this master has claimed. From any
 * other disk, a deposed leader may still be deleting that replica. */
static unsigned count_safe_volumes(const struct surplus *job)
{
    const struct record *rec = job->rec;
    uint64_t safe = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (volume_erasable(volumes_state(job->volumes, rec->locations[i])))
            safe |= job->confirmed & bit(i);
    return redundancy_of_locations(job->volumes, (const char *const *)rec->locations,
                                   rec->location_count, safe)
        .volumes;
}

static void choose_removable(struct surplus *job)
{
    unsigned safe = count_safe_volumes(job);
    for (size_t i = 0; i < job->count; i++) {
        const struct replica_file *file = &job->files[i];
        bool could_be_replica = has_replica_name(job, file);
        /* minikeyvalue can leave a replica on the garbage list; see record.h. */
        if (could_be_replica && record_has_file(job->rec, replica_at(file->location)))
            record_drop_garbage(job->rec, file->generation, replica_at(file->location));
        else if (safe >= (could_be_replica ? job->worker->master->config->replicas : 1))
            job->removable |= bit(i);
    }
}

static void replicas_checked(void *arg, const struct fanout_response *response, size_t count UNUSED)
{
    struct surplus *job = arg;
    struct record *rec = job->rec;
    for (size_t i = 0; i < rec->location_count; i++) {
        bool was_asked = job->asked & bit(i);
        enum evidence found = was_asked ? evidence_of(job, response++) : NO_RESPONSE;
        if (rec->bad.corrupt & bit(i)) /* A HEAD cannot refute that. */
            continue;
        if (found >= PLAUSIBLE)
            job->confirmed |= bit(i);
        else if (found != NO_RESPONSE)
            make_suspect(rec);
        else if (was_asked || volumes_keeps(job->volumes, rec->locations[i]))
            job->unknown |= bit(i);
    }
    choose_removable(job);
    if (planted("skip-removal-rule"))
        finish(job, UINT64_MAX);
    else if (job->removable)
        mark_replicas(job);
    else
        check_files(job);
}

enum status surplus_check(struct worker *worker, const char *request, const struct key *key,
                          struct record *rec, const struct replica_file *files, size_t count,
                          surplus_done *done, void *arg)
{
    assert(count > 0 && count <= SURPLUS_FILES_MAX && surplus_applies(rec, files->generation));
    struct surplus *job = malloc(sizeof *job);
    if (!job)
        return ST_NO_MEMORY;
    *job = (struct surplus){.worker = worker,
                            .volumes = worker->master->volumes,
                            .request = request,
                            .key = key,
                            .rec = rec,
                            .files = files,
                            .count = count,
                            .done = done,
                            .arg = arg};
    for (size_t i = 0; i < rec->location_count; i++)
        if (volume_readable(volumes_state(job->volumes, rec->locations[i])))
            job->asked |= bit(i);
    enum status st = ask_replicas(job, "HEAD", replicas_checked);
    if (st)
        free(job);
    return st;
}
