/*
 * Closes the plan's buckets, and uploads the keys in their order. It opens each bucket as soon as
 * its objects and settings have arrived. A later run knows an unfinished bucket by the policy that
 * closes it.
 */
#include "tools/larder/offsite/restore/execution.h"

#include <assert.h>

#include "tools/larder/offsite/restore/key_upload.h"
#include "tools/larder/offsite/restore/restore_settings.h"
#include "tools/larder/offsite/restore/store_cursor.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct execution {
    struct plan *plan;
    struct remote s3;     /* This one changes the buckets. */
    struct client *admin; /* It is NULL until an empty bucket has to be closed. */
    struct uploader uploaders[RESTORE_THREADS];
    struct task_batch batch;
};

/* --- Buckets --- */

/* In a closed bucket, an upload could replace what a client has written since the plan. */
static bool close_empty_bucket(struct execution *execution, const struct restored_bucket *bucket)
{
    struct offsite_store *store = execution->plan->store;
    if (store->owns_key && !execution->admin && !(execution->admin = offsite_admin_client()))
        return false;

    /* Without an access key of its own, the restore gets here only if the store needs none. */
    struct client *admin = store->owns_key ? execution->admin : store->client;
    if (!restore_close_bucket(admin, &execution->s3, bucket->name))
        return false;

    bool is_empty = false;
    bool is_listed = store_bucket_is_empty(store->client, bucket->name, &is_empty);
    if (is_listed && is_empty)
        return true;

    if (restore_reopen_bucket(&execution->s3, bucket->name, bucket->present) && is_listed)
        output_error("did not restore /%s/, because the bucket is not empty any more",
                     bucket->name);
    return false;
}

static bool begin_bucket(struct execution *execution, const struct restored_bucket *bucket)
{
    if (bucket->course == COURSE_OPEN)
        return true;

    bool is_closed = bucket->course == COURSE_EMPTY
                         ? close_empty_bucket(execution, bucket)
                         : restore_create_bucket(&execution->s3, bucket->name);
    if (!is_closed)
        return false;
    return restore_begin_bucket(&execution->s3, bucket->name, bucket->saved);
}

/* Opens a closed bucket whose keys have all been tried. */
static void end_bucket(struct execution *execution, struct restored_bucket *bucket)
{
    if (bucket->has_ended)
        return;
    bucket->has_ended = true;
    if (bucket->course == COURSE_OPEN)
        return;

    if (interrupt_seen()) {
        bucket->has_failed = true;
        output_error("/%s/ stays closed to clients, because the restore was interrupted",
                     bucket->name);
        return;
    }
    if (bucket->awaits_key) {
        output_error("/%s/ stays closed to clients, because the versions, locks or ACLs of its "
                     "encrypted objects could not be added later. Repeat the command with "
                     "--root-password-file. To open the bucket without those objects, repeat it "
                     "with --salvage, which also skips missing files, and restores corrupt files "
                     "as they are",
                     bucket->name);
        return;
    }
    if (bucket->awaits_files) {
        output_error("/%s/ stays closed to clients, because files are missing or corrupt whose "
                     "versions, locks or ACLs could not be added later. Repeat the command with "
                     "another disk in --from. To give up intact copies of those files, repeat it "
                     "with --salvage, which skips missing files, restores corrupt files as they "
                     "are, and opens the bucket",
                     bucket->name);
        return;
    }
    if (bucket->has_failed) {
        output_error("/%s/ stays closed to clients until a restore succeeds. If some objects "
                     "cannot be restored, open it by restoring %s with --settings-only",
                     bucket->name, bucket->name);
        return;
    }

    struct summary *summary = &execution->plan->source->summary;
    uint64_t omitted = 0;
    bucket->has_failed = !restore_finish_bucket(&execution->s3, bucket->name, bucket->saved,
                                                bucket->lacks_tags, &omitted);
    summary->counts[RESULT_NO_SETTING] += omitted;
    if (bucket->has_failed)
        output_error("/%s/ stays closed to clients until %s", bucket->name,
                     interrupt_seen() ? "a restore succeeds" : "the store accepts that setting");
    else
        summary->counts[RESULT_BUCKET]++;
}

/* --- Keys --- */

static bool upload_key(void *arg, unsigned thread, const struct key_task *task)
{
    struct execution *execution = arg;
    return key_upload(execution->plan->source, &execution->uploaders[thread], task);
}

/* `filled` is the last bucket that has got a key, or NULL. */
static bool add_key(struct execution *execution, struct key_task *task,
                    struct restored_bucket **filled)
{
    struct plan *plan = execution->plan;
    task->bucket = plan_bucket_of(plan, &task->lines.key, *filled);
    if (task->plan.verdict == KEY_SKIPPED || task->bucket->has_ended)
        return true;

    if (task->bucket != &plan->outside && task->bucket != *filled) {
        if (*filled && (*filled)->course != COURSE_OPEN) {
            if (!task_batch_run(&execution->batch))
                return false;
            end_bucket(execution, *filled);
        }
        *filled = task->bucket;
    }

    bool is_replaced = task->plan.verdict == KEY_DIFFERS && plan->source->options->overwrite;
    return task_batch_add(&execution->batch, task, is_replaced ? 1 : task->plan.pending);
}

static bool upload_keys(struct execution *execution)
{
    struct plan *plan = execution->plan;
    struct restored_bucket *filled = NULL;
    struct key_task task = {};
    enum list_step step;
    for (size_t i = 0; (step = source_next(plan->source, &task.lines)) == LIST_GOT_ONE; i++) {
        assert(i < plan->key_count);
        task.plan = plan->keys[i];
        if (!add_key(execution, &task, &filled))
            break;
    }

    key_lines_free(&task.lines);
    return step == LIST_ENDED && task_batch_run(&execution->batch);
}

/* --- The whole plan --- */

static bool run(struct execution *execution)
{
    struct plan *plan = execution->plan;
    uint64_t keys = plan->outside.figures.keys;
    for (size_t i = 0; i < plan->count; i++) {
        struct restored_bucket *bucket = plan->buckets[i];
        if (!plan_includes(plan, bucket))
            bucket->has_ended = true;
        else if (interrupt_seen() || !begin_bucket(execution, bucket))
            bucket->has_failed = true;
        else
            keys += bucket->figures.keys;
        bucket->has_ended |= bucket->has_failed;
    }

    execution->batch.progress = progress_new("restoring", "objects", keys);
    bool has_tried_all = plan->source->options->settings_only || upload_keys(execution);
    progress_free(execution->batch.progress);

    bool is_finished = has_tried_all && !plan->outside.has_failed;
    for (size_t i = 0; i < plan->count; i++) {
        struct restored_bucket *bucket = plan->buckets[i];
        if (!has_tried_all && bucket->figures.keys)
            bucket->has_failed = true;
        end_bucket(execution, bucket);
        is_finished &= !bucket->has_failed;
    }
    return is_finished;
}

bool plan_execute(struct plan *plan)
{
    struct execution execution = {.plan = plan};
    execution.batch = (struct task_batch){plan->source, upload_key, .arg = &execution};
    for (size_t i = 0; i < RESTORE_THREADS; i++)
        execution.uploaders[i].store = plan->store;

    bool is_finished = offsite_store_open_s3(plan->store, &execution.s3) ? run(&execution) : false;

    task_batch_free(&execution.batch);
    for (size_t i = 0; i < RESTORE_THREADS; i++)
        uploader_close(&execution.uploaders[i]);
    client_free(execution.admin);
    remote_close(&execution.s3);
    return is_finished;
}
