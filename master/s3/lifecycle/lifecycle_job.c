/*
 * Decides which keys the lifecycle rules are applied to, and when. lifecycle_page.c applies them.
 *
 * A visit to a bucket lists this shard's versions and then its upload markers, a page at a time.
 * Every bucket with rules is visited once an hour, and when its settings change. The buckets take
 * turns page by page, so a long visit does not hold up the others.
 *
 * A pass lasts until no visit is left, or for an hour at most. The log line after it counts the
 * buckets and the versions and uploads that were examined (`buckets`, `checked`), and the current
 * objects, noncurrent versions, delete markers and uploads that were removed (`expired`,
 * `noncurrent`, `markers`, `uploads`).
 */
#include "master/s3/lifecycle/lifecycle_job.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/log.h"
#include "common/base/log_notice.h"
#include "master/buckets/table.h"
#include "master/config.h"
#include "master/context.h"
#include "master/s3/lifecycle/lifecycle_page.h"
#include "master/timed_job.h"

enum { TICK_MS = 500, PASSES_PER_DAY = 24 };

/* What the bucket's next page lists. */
enum stage { STAGE_NONE, STAGE_VERSIONS, STAGE_UPLOADS };

/* Where a listing continues. */
struct bookmark {
    struct lifecycle_history history;
    size_t len;
    char start[];
};

/* A bucket that has rules. */
struct bucket {
    char name[KEY_BUCKET_MAX + 1];
    uint64_t number; /* The number of its settings. */
    bool due;        /* A visit begins as soon as none is in progress. */
    bool counted;    /* The bucket is included in the counts of this pass. */
    enum stage stage;
    struct bookmark *bookmark; /* NULL before the first page of a listing. */
};

struct lifecycle_job {
    struct timed_job timed; /* It is running while a page is being processed. */
    struct lifecycle_page page;
    struct bucket *buckets; /* Sorted by name. It does not change while the job is running. */
    size_t count;
    size_t turn;      /* The bucket that had the last page, unless the list has changed since. */
    uint64_t changes; /* The state of the table of settings that `buckets` reflects. */
    uint64_t due_ms;  /* When all buckets are due again, from loop_now_ms(). */
    uint64_t pass_began_ms, page_began_ms;
    uint64_t removed_before; /* The value of removed() when the page began. */
    bool in_pass;
};

/* --- The list of buckets --- */

static void forget_buckets(struct lifecycle_job *job)
{
    for (size_t i = 0; i < job->count; i++)
        free(job->buckets[i].bookmark);
    free(job->buckets);
    job->buckets = NULL;
    job->count = 0;
}

/* Brings the list up to date, and keeps the visits that are in progress. Buckets with new settings
 * become due, and so do all others if `all_due` is set. */
static void update_buckets(struct lifecycle_job *job, bool all_due)
{
    const struct buckets *table = job->page.worker->master->buckets;
    uint64_t changes = table->changes; /* This is read before the list, so it misses no change. */
    const struct bucket_list *list = table->list;
    struct bucket *buckets = xcalloc(list->count + 1, sizeof *buckets);
    size_t count = 0, old = 0;

    /* Both lists are sorted by name, so they can be merged. */
    for (size_t i = 0; i < list->count; i++) {
        const struct bucket_settings *settings = list->entries[i];
        if (settings->unknown || !settings->parsed[SETTING_LIFECYCLE])
            continue;

        struct bucket *bucket = &buckets[count++];
        while (old < job->count && strcmp(job->buckets[old].name, settings->bucket) < 0)
            old++;
        bool known = old < job->count && strcmp(job->buckets[old].name, settings->bucket) == 0;
        if (known) {
            *bucket = job->buckets[old];
            job->buckets[old].bookmark = NULL;
        }

        memcpy(bucket->name, settings->bucket, sizeof bucket->name);
        bucket->due |= all_due || !known || bucket->number != settings->number;
        bucket->number = settings->number;
    }

    forget_buckets(job);
    job->buckets = buckets;
    job->count = count;
    job->changes = changes;
}

/* --- Pages --- */

static void next_stage(struct bucket *bucket)
{
    free(bucket->bookmark);
    bucket->bookmark = NULL;
    bucket->stage = bucket->stage == STAGE_VERSIONS ? STAGE_UPLOADS : STAGE_NONE;
}

/* Sets up the next page of the bucket's stage. Returns false if no rule concerns that stage. */
static bool prepare_page(struct lifecycle_page *page, const struct bucket *bucket)
{
    bool uploads = bucket->stage == STAGE_UPLOADS;
    struct catalog *catalog = &page->catalog;
    size_t len = 0;

    memcpy(page->bucket, bucket->name, sizeof page->bucket);
    const struct lifecycle *rules = lifecycle_page_rules(page);
    const char *prefix = rules ? lifecycle_common_prefix(rules, uploads, &len) : NULL;
    if (!prefix)
        return false;

    catalog->versions = !uploads;
    catalog->internal = uploads;
    buf_clear(&catalog->prefix);
    buf_addf(&catalog->prefix, "%s/%s/", uploads ? KEY_UPLOADS : "", page->bucket);
    page->name_offset = catalog->prefix.len;
    buf_add(&catalog->prefix, prefix, len);

    buf_clear(&catalog->start);
    page->before.key.len = 0;
    if (bucket->bookmark) {
        buf_add(&catalog->start, bucket->bookmark->start, bucket->bookmark->len);
        page->before = bucket->bookmark->history;
    }
    return true;
}

/* Sets up the next page of the bucket. Returns false if it has nothing left to do. */
static bool take_turn(struct lifecycle_page *page, struct bucket *bucket)
{
    for (; bucket->stage != STAGE_NONE || bucket->due; next_stage(bucket)) {
        if (bucket->stage == STAGE_NONE) {
            bucket->stage = STAGE_VERSIONS;
            bucket->due = false;
        }
        if (prepare_page(page, bucket)) {
            page->counts.buckets += !bucket->counted;
            bucket->counted = true;
            return true;
        }
    }
    return false;
}

static uint64_t removed(const struct lifecycle_counts *counts)
{
    uint64_t sum = 0;
    for (size_t role = 0; role < LIFECYCLE_ROLES; role++)
        sum += counts->removed[role];
    return sum;
}

/* Starts a page of the next bucket that has work. Returns false if there is none. */
static bool start_page(struct lifecycle_job *job)
{
    for (size_t i = 0; i < job->count; i++) {
        job->turn = (job->turn + 1) % job->count;
        if (!take_turn(&job->page, &job->buckets[job->turn]))
            continue;

        job->timed.running = true;
        job->page_began_ms = loop_now_ms();
        job->removed_before = removed(&job->page.counts);
        lifecycle_page_start(&job->page);
        return true;
    }
    return false;
}

/* Notes where the listing continues. */
static void set_bookmark(struct lifecycle_page *page, struct bucket *bucket)
{
    const struct buf *next = &page->catalog.next;
    if (!next->len) {
        next_stage(bucket);
        return;
    }

    struct bookmark *bookmark = xmalloc(sizeof *bookmark + next->len);
    bookmark->history = page->after;
    bookmark->len = next->len;
    memcpy(bookmark->start, next->data, next->len);
    free(bucket->bookmark);
    bucket->bookmark = bookmark;
}

/* While the job only searches, it pauses for as long as each page took. While it removes objects,
 * it pauses for an eighth of that time, so that it keeps up with the clients that create them. */
static void page_done(void *arg)
{
    struct lifecycle_job *job = arg;
    uint64_t pause_ms = loop_now_ms() - job->page_began_ms;
    if (removed(&job->page.counts) != job->removed_before)
        pause_ms /= 8;

    job->timed.running = false;
    set_bookmark(&job->page, &job->buckets[job->turn]);
    if (!job->page.stopped)
        loop_timer_set(job->timed.timer, 1 + (pause_ms < TICK_MS ? pause_ms : TICK_MS));
}

/* --- Passes --- */

static void end_pass(struct lifecycle_job *job, const char *event)
{
    const struct lifecycle_counts *counts = &job->page.counts;
    if (counts->buckets)
        log_notice(counts->failed ? LOG_WARN : LOG_INFO, "lifecycle",
                   "event=%s buckets=%" PRIu64 " checked=%" PRIu64 " expired=%" PRIu64
                   " noncurrent=%" PRIu64 " markers=%" PRIu64 " uploads=%" PRIu64 " locked=%" PRIu64
                   " protected=%" PRIu64 " failed=%" PRIu64 " ms=%" PRIu64,
                   event, counts->buckets, counts->checked, counts->removed[LIFECYCLE_CURRENT],
                   counts->removed[LIFECYCLE_NONCURRENT], counts->removed[LIFECYCLE_LONE_MARKER],
                   counts->removed[LIFECYCLE_UPLOAD], counts->locked, counts->protected_objects,
                   counts->failed, loop_now_ms() - job->pass_began_ms);

    job->in_pass = false;
    job->page.counts = (struct lifecycle_counts){};
    for (size_t i = 0; i < job->count; i++)
        job->buckets[i].counted = false;
}

/* Begins or extends a pass if the hour is over or any settings have changed. */
static void plan(struct lifecycle_job *job)
{
    const struct master *master = job->page.worker->master;
    uint64_t now = loop_now_ms();
    bool all_due = now >= job->due_ms;
    if (!all_due && job->changes == master->buckets->changes)
        return;

    update_buckets(job, all_due);
    if (all_due) {
        end_pass(job, "pass");
        job->due_ms = now + master->config->lifecycle_day_ms / PASSES_PER_DAY;
    }

    if (!job->in_pass)
        job->pass_began_ms = now;
    job->in_pass = true;
}

static void tick(void *arg)
{
    struct lifecycle_job *job = arg;
    if (!lifecycle_page_may_work(&job->page)) {
        end_pass(job, "pass-interrupted");
        forget_buckets(job);
        job->due_ms = 0;
    } else {
        plan(job);
        if (job->in_pass && start_page(job))
            return;
        if (job->in_pass)
            end_pass(job, "pass");
    }

    loop_timer_set(job->timed.timer, beat_delay_ms(TICK_MS));
}

struct lifecycle_job *lifecycle_job_new(struct worker *worker)
{
    struct lifecycle_job *job = timed_job_new(sizeof *job, worker, tick, TICK_MS);
    job->page = (struct lifecycle_page){.worker = worker,
                                        .done = page_done,
                                        .arg = job,
                                        .catalog = {.limit = LIFECYCLE_PAGE, .local = true}};
    return job;
}

void lifecycle_job_stop(void *arg)
{
    struct lifecycle_job *job = arg;
    job->page.stopped = true;
    timed_job_stop(job);
}

void lifecycle_job_free(void *arg)
{
    struct lifecycle_job *job = arg;
    catalog_free(&job->page.catalog);
    forget_buckets(job);
    timed_job_free(job);
}
