/*
 * Runs a *round* for the keys that the watch reports, which ends with a changes list. A night is
 * made at the start, at 03:00, after a gap in the watch or in the store's history, and repeatedly
 * while the copy is incomplete. Only a night notices a change of tags, locks or old versions.
 */
#include "tools/larder/offsite/job/continuous.h"

#include <stdlib.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/offsite/job/key_batch.h"
#include "tools/larder/offsite/job/night.h"
#include "tools/larder/offsite/job/store_listing.h"
#include "tools/larder/offsite/job/watcher.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    POLL_MS = 200,
    /* Each changes list since the night lengthens the pause after a round, to limit their number.
     */
    PAUSE_PER_LIST_MS = 10,
    PAUSE_MAX_MS = 10 * 1000,
    SETTINGS_MS = 5 * 60 * 1000,
    /* The pause before an incomplete copy's next night doubles between these two. */
    FIRST_RETRY_MS = 2000,
    LAST_RETRY_MS = 2 * 60 * 60 * 1000
};

struct follower {
    struct copy_job *job;
    time_t next_night;
    uint64_t lists;          /* The number of rounds with changes since the night. */
    uint64_t settings_at_ms; /* When the settings of all buckets are next read. */
    /* Both are 0 while the copy is complete. */
    uint64_t retry_ms, retry_at_ms;
};

/* --- A round --- */

static int order_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Returns the different keys in their order, followed by NULL. */
static const char **sort_keys(const struct buf *text)
{
    size_t count = 0;
    const char **keys = (const char **)xcalloc(text->len / KEY_MIN + 1, sizeof *keys);
    for (size_t at = 0; at < text->len; at += strlen(text->data + at) + 1)
        keys[count++] = text->data + at;
    qsort((void *)keys, count, sizeof *keys, order_keys);

    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (!kept || strcmp(keys[kept - 1], keys[i]) != 0)
            keys[kept++] = keys[i];
    keys[kept] = NULL;
    return keys;
}

/* Returns whether TARGET has the current settings of each bucket that has one of the keys. */
static bool has_settings_for(const struct copy_job *job, const char *const *keys)
{
    SCOPED_BUF bucket = {};
    for (; *keys; keys++) {
        const char *name = *keys + 1;
        size_t len = strcspn(name, "/");
        if (!name[len] || text_equals(name, len, buf_text(&bucket)))
            continue;

        buf_clear(&bucket);
        buf_add(&bucket, name, len);
        if (restore_is_bucket_name(buf_text(&bucket)) &&
            !offsite_settings_are_current(job->store.client, job->buckets, bucket.data))
            return false;
    }
    return true;
}

/* Runs the batch, and lists its keys. An incomplete key keeps its earlier lines until the night. */
static bool run_batch(struct key_batch *batch, struct list_writer *changes)
{
    bool good = key_batch_run(batch);
    for (size_t i = 0; good && i < batch->count; i++)
        if (!batch->keys[i].lacking)
            good = list_write_key(changes, &batch->keys[i].lines);
    key_batch_clear(batch);
    return good;
}

static bool copy_keys(struct key_batch *batch, const char *const *keys, struct list_writer *changes,
                      struct buf *needed_keys)
{
    for (; *keys; keys++) {
        struct batch_key key = {};
        if (key_from_bytes(&key.lines.key, *keys, strlen(*keys)))
            return false;
        if (!store_listing_find(batch->job->store.client, &key.lines)) {
            batch_key_free(&key);
            return false;
        }

        needed_keys_add(needed_keys, &key.lines);
        key_batch_add(batch, &key);
        if (key_batch_is_full(batch) && !run_batch(batch, changes))
            return false;
    }
    return run_batch(batch, changes);
}

static enum job_result copy_changes(struct follower *follower, const char *const *keys)
{
    struct copy_job *job = follower->job;
    struct key_batch batch = {.job = job};
    struct list_writer changes = {};
    enum job_result result = JOB_FAILED;

    SCOPED_BUF needed_keys = {};
    bool is_copied = copy_keys(&batch, keys, &changes, &needed_keys);
    if (is_copied && !needed_keys_are_in(&needed_keys, buf_text(&job->saved_keys))) {
        result = JOB_BROKEN; /* The store has a new key, which only a night can save. */
    } else if (is_copied) {
        /* The settings are read last, so that a restore cannot put an object under an old policy.
         */
        bool is_due = loop_now_ms() >= follower->settings_at_ms;
        if (is_due)
            follower->settings_at_ms = loop_now_ms() + SETTINGS_MS;
        copy_job_await_next_second(job);
        bool needs_settings = is_due || !has_settings_for(job, keys);
        result = copy_job_add_changes(job, &changes,
                                      needs_settings ? CHANGES_WITH_SETTINGS : CHANGES_OF_KEYS);
    }

    key_batch_clear(&batch);
    list_writer_free(&changes);
    return result == JOB_DONE && batch.lacking ? JOB_INCOMPLETE : result;
}

static enum job_result run_round(struct follower *follower, const struct buf *text)
{
    struct copy_job *job = follower->job;
    const char **keys = sort_keys(text);

    enum job_result result = JOB_FAILED;
    job->copy.medium = offsite_target_check_same(&job->target) ? medium_open(&job->target) : NULL;
    if (job->copy.medium)
        result = copy_changes(follower, keys);

    free((void *)keys);
    follower->lists += text->len > 0;
    return result;
}

/* --- The schedule --- */

static enum job_result run_night(struct follower *follower)
{
    follower->next_night = offsite_next_night(time(NULL));
    follower->lists = 0;
    follower->retry_at_ms = 0;
    offsite_outcome_forget_messages();

    enum job_result result = night_make(follower->job, 0);
    follower->settings_at_ms = loop_now_ms() + SETTINGS_MS;
    if (result == JOB_DONE)
        follower->retry_ms = 0;
    return result;
}

static bool is_night_due(const struct follower *follower)
{
    /* The comparison also notices a clock that has been set back. */
    return offsite_next_night(time(NULL)) != follower->next_night ||
           (follower->retry_at_ms && loop_now_ms() >= follower->retry_at_ms);
}

static enum job_result catch_up(struct follower *follower, const struct watch_news *news)
{
    if (news->has_gap || is_night_due(follower))
        return run_night(follower);

    /* Another index can accept the watch's position as its own, so each heartbeat is checked. */
    bool has_work = news->keys.len || loop_now_ms() >= follower->settings_at_ms;
    enum job_result result = copy_job_renew_lineage(follower->job);
    if (result == JOB_DONE && has_work)
        result = run_round(follower, &news->keys);
    return result == JOB_BROKEN ? run_night(follower) : result;
}

static void schedule_retry(struct follower *follower)
{
    if (follower->retry_at_ms)
        return;

    uint64_t doubled_ms = follower->retry_ms ? 2 * follower->retry_ms : FIRST_RETRY_MS;
    follower->retry_ms = doubled_ms < LAST_RETRY_MS ? doubled_ms : LAST_RETRY_MS;
    follower->retry_at_ms = loop_now_ms() + follower->retry_ms;
}

/* Brings TARGET up to the news, and returns whether the job can continue. */
static bool handle_news(struct follower *follower, const struct watch_news *news)
{
    struct copy_job *job = follower->job;
    enum job_result result = catch_up(follower, news);

    /* An open TARGET would keep its disk from being unmounted. */
    medium_close(job->copy.medium);
    job->copy.medium = NULL;
    if (result == JOB_FAILED)
        return false;

    if (result == JOB_INCOMPLETE) {
        schedule_retry(follower);
        return !offsite_store_has_moved(&job->store);
    }
    if (follower->retry_at_ms)
        return true;

    if (!copy_job_note_complete(job, &news->time))
        return false;
    offsite_outcome_note_round();
    return true;
}

bool continuous_run(struct copy_job *job)
{
    struct follower follower = {.job = job};
    struct watcher watcher;
    bool is_well = watcher_start(&watcher, &job->store.token);

    while (is_well && !interrupt_seen()) {
        struct watch_news news = watcher_take(&watcher);
        bool is_retry_due = follower.retry_at_ms && loop_now_ms() >= follower.retry_at_ms;
        if (is_retry_due && !news.time.tv_sec)
            (void)clock_gettime(CLOCK_REALTIME, &news.time);
        if (news.time.tv_sec)
            is_well = handle_news(&follower, &news);
        is_well &= !news.has_ended;

        uint64_t pause_ms = news.keys.len ? follower.lists * PAUSE_PER_LIST_MS : 0;
        buf_free(&news.keys);
        interrupt_sleep(POLL_MS + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS));
    }

    bool was_stopped = interrupt_seen();
    watcher_stop(&watcher);
    return was_stopped;
}
