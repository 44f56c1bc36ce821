/*
 * Undoes a deletion in three steps, each of which can be repeated after a failure:
 *
 * 1. tick() cancels a stale mark, so that its DeleteBucket can no longer clear the settings.
 * 2. A later tick() finds the cancelled mark, and writes the bucket marker if that is missing.
 * 3. marker_written() removes the mark.
 */
#include "master/s3/buckets/deletion_undo.h"

#include <stdio.h>
#include <string.h>

#include "common/base/beat.h"
#include "common/base/log.h"
#include "common/format/index_keys.h"
#include "master/buckets/deletion_mark.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/objects/put/put.h"
#include "master/objects/settings_change.h"
#include "master/objects/shard_client.h"
#include "master/s3/names.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"

enum { TICK_MS = 1000 };
#define REQUEST_ID "undo-deletion"

struct deletion_undo {
    struct timed_job timed;
    char bucket[KEY_BUCKET_MAX + 1]; /* The last bucket that this pass has worked on, or "". */
    uint64_t leading_ms;             /* The time of the first tick as the leader, or 0. */
    uint64_t unmarked; /* The value of buckets->changes when a pass last found no mark. */
};

static void step_ended(void *arg, enum status, const struct setting_error *)
{
    struct deletion_undo *undo = arg;
    undo->timed.running = false;
    if (!undo->timed.stopped)
        loop_timer_set(undo->timed.timer, 0);
}

static void mark_removed(void *arg, enum status st, const struct setting_error *error)
{
    const struct deletion_undo *undo = arg;
    if (!st)
        log_event(LOG_INFO, "buckets", "event=deletion-undone bucket=\"%s\"", undo->bucket);
    step_ended(arg, st, error);
}

static void remove_mark(struct deletion_undo *undo)
{
    settings_replace_mark(undo->timed.worker, REQUEST_ID, undo->bucket, DELETION_MARK_CANCELLED,
                          DELETION_MARK_NONE, mark_removed, undo);
}

/*
 * Removes the mark once the marker exists. A lack of space is ignored, because a full store may be
 * unable to write the marker, and must still be able to delete the bucket.
 */
static void marker_written(void *arg, enum status st, const char *, const char *)
{
    struct deletion_undo *undo = arg;
    if (!st || st == ST_EXISTS || st == ST_NO_SPACE)
        remove_mark(undo);
    else
        step_ended(undo, st, NULL);
}

static void write_marker(struct deletion_undo *undo)
{
    static struct put_operation empty;
    const struct edit_operation op = {
        .request_id = REQUEST_ID, .put = &empty, .done = marker_written, .arg = undo};
    struct key path, marker;
    path.len = (size_t)snprintf(path.bytes, sizeof path.bytes, "/%s/", undo->bucket);
    names_bucket_marker(&marker, &path);
    shard_edit_submit(undo->timed.worker, &marker, &op);
}

/* Starts the next step for a bucket. Returns false if there is none. A mark without other settings
 * may have been stored just after another request deleted the bucket, so it gets no marker. */
static bool start_step(struct deletion_undo *undo, const struct bucket_settings *settings)
{
    const struct settings_change only_mark = {
        .clear = true, .text[SETTING_DELETING] = settings->text[SETTING_DELETING]};
    uint64_t mark = deletion_mark_of(settings);
    struct worker *worker = undo->timed.worker;

    struct key key;
    key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, KEY_SETTINGS "%s", undo->bucket);
    if (shards_other(worker->master->shards, &key))
        return false;

    if (mark == DELETION_MARK_CANCELLED && settings_change_is_void(&only_mark, settings))
        remove_mark(undo);
    else if (mark == DELETION_MARK_CANCELLED)
        write_marker(undo);
    else if (deletion_mark_is_stale(mark, undo->leading_ms, loop_wall_ms()))
        settings_replace_mark(worker, REQUEST_ID, undo->bucket, mark, DELETION_MARK_CANCELLED,
                              step_ended, undo);
    else
        return false;
    return true;
}

static void tick(void *arg)
{
    struct deletion_undo *undo = arg;
    const struct master *master = undo->timed.worker->master;
    uint64_t changes = master->buckets->changes;

    bool leads = master_may_write(master);
    if (!leads)
        undo->leading_ms = 0;
    else if (!undo->leading_ms)
        undo->leading_ms = loop_wall_ms();

    /* Continue the pass after the last bucket. When a step ends, this function runs again. */
    if (leads && changes != undo->unmarked) {
        for (const struct bucket_settings *settings = bucket_settings_next(master, undo->bucket);
             settings; settings = bucket_settings_next(master, settings->bucket)) {
            if (!deletion_mark_of(settings))
                continue;
            memcpy(undo->bucket, settings->bucket, sizeof undo->bucket);
            undo->timed.running = start_step(undo, settings);
            if (undo->timed.running)
                return;
        }

        /* This pass has found no mark, so skip the search until the settings change. */
        if (!undo->bucket[0])
            undo->unmarked = changes;
    }

    undo->bucket[0] = '\0';
    loop_timer_set(undo->timed.timer, beat_delay_ms(TICK_MS));
}

struct deletion_undo *deletion_undo_new(struct worker *worker)
{
    return timed_job_new(sizeof(struct deletion_undo), worker, tick, 0);
}
