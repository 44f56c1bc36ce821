/*
 * Decides which keys the lifecycle rules are applied to, and when. lifecycle_page.c applies them.
 *
 * A pass visits the buckets in the order of their names. In each bucket with rules, it lists this
 * shard's versions and then its upload markers, a page at a time, and pauses after each page. A
 * complete pass runs every hour. When a bucket's settings change in between, a pass visits only
 * that bucket.
 *
 * The log line after a pass counts the buckets and the versions and uploads that were examined
 * (`buckets`, `checked`), and the current objects, noncurrent versions, delete markers and uploads
 * that were removed (`expired`, `noncurrent`, `markers`, `uploads`).
 */
#include "master/s3/lifecycle_job.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/table.h"
#include "master/config.h"
#include "master/context.h"
#include "master/s3/lifecycle_page.h"
#include "master/s3/names.h"

enum { TICK_MS = 500, PAUSE_MIN_MS = 5, PAGE = 256, PASSES_PER_DAY = 24 };

struct lifecycle_job {
    struct loop_timer *timer;
    struct lifecycle_page page;
    /* Each of these is an array with the fingerprint() of every bucket that has rules. `visited` is
     * from the previous pass and is sorted. `visiting` grows during a pass. */
    struct buf visited, visiting;
    uint64_t due_ms; /* When the next complete pass is due, from loop_now_ms(). */
    uint64_t pass_began_ms, page_began_ms;
    bool in_pass;
    bool complete; /* The pass also visits the buckets whose settings have not changed. */
    bool busy;     /* A page is being processed. */
};

static uint64_t fingerprint(const struct bucket_settings *settings)
{
    return hash_bytes(settings->number, settings->bucket, strlen(settings->bucket));
}

static int compare_fingerprints(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool was_visited(const struct lifecycle_job *job, uint64_t print)
{
    return job->visited.len && bsearch(&print, job->visited.data, job->visited.len / sizeof print,
                                       sizeof print, compare_fingerprints);
}

/* Returns the first bucket after the name `after` that has usable rules, or NULL. */
static const struct bucket_settings *next_with_rules(const struct master *master, const char *after)
{
    const struct bucket_settings *settings = bucket_settings_next(master, after);
    while (settings && (settings->unknown || !settings->parsed[SETTING_LIFECYCLE]))
        settings = bucket_settings_next(master, settings->bucket);
    return settings;
}

static bool has_changes(const struct lifecycle_job *job)
{
    const struct master *master = job->page.worker->master;
    const struct bucket_settings *settings = next_with_rules(master, "");
    while (settings && was_visited(job, fingerprint(settings)))
        settings = next_with_rules(master, settings->bucket);
    return settings != NULL;
}

/* Makes the page start at the bucket's versions or uploads. Returns false if no rule concerns
 * them. */
static bool begin_listing(struct lifecycle_page *page, bool uploads)
{
    const struct lifecycle *rules = lifecycle_page_rules(page);
    struct catalog *catalog = &page->catalog;
    size_t len = 0;
    const char *prefix = rules ? lifecycle_common_prefix(rules, uploads, &len) : NULL;
    catalog->versions = !uploads;
    catalog->internal = uploads;
    buf_clear(&catalog->start);
    buf_clear(&catalog->prefix);
    buf_addf(&catalog->prefix, "%s/%s/", uploads ? NAMES_UPLOADS : "", page->bucket);
    page->name_offset = catalog->prefix.len;
    if (prefix)
        buf_add(&catalog->prefix, prefix, len);
    return prefix != NULL;
}

/* Selects the next page of the pass. Returns false if there is none. */
static bool advance(struct lifecycle_job *job)
{
    struct lifecycle_page *page = &job->page;
    struct catalog *catalog = &page->catalog;
    if (page->bucket[0] && catalog->next.len && lifecycle_page_rules(page)) {
        buf_clear(&catalog->start);
        buf_add(&catalog->start, catalog->next.data, catalog->next.len);
        return true;
    }
    if (page->bucket[0] && catalog->versions && begin_listing(page, true))
        return true;
    for (const struct bucket_settings *settings;
         (settings = next_with_rules(page->worker->master, page->bucket));) {
        uint64_t print = fingerprint(settings);
        memcpy(page->bucket, settings->bucket, sizeof page->bucket);
        buf_add(&job->visiting, &print, sizeof print);
        if ((job->complete || !was_visited(job, print)) &&
            (begin_listing(page, false) || begin_listing(page, true))) {
            page->counts.buckets++;
            return true;
        }
    }
    return false;
}

static void begin_pass(struct lifecycle_job *job)
{
    uint64_t now = loop_now_ms();
    job->complete = now >= job->due_ms;
    if (job->complete)
        job->due_ms = now + job->page.worker->master->config->lifecycle_day_ms / PASSES_PER_DAY;
    job->in_pass = true;
    job->pass_began_ms = now;
    job->page.bucket[0] = 0;
    job->page.counts = (struct lifecycle_counts){0};
}

static void end_pass(struct lifecycle_job *job, const char *event)
{
    const struct lifecycle_counts *counts = &job->page.counts;
    if (counts->buckets)
        log_event(counts->failed ? LOG_WARN : LOG_INFO, "lifecycle",
                  "event=%s buckets=%" PRIu64 " checked=%" PRIu64 " expired=%" PRIu64
                  " noncurrent=%" PRIu64 " markers=%" PRIu64 " uploads=%" PRIu64 " locked=%" PRIu64
                  " protected=%" PRIu64 " failed=%" PRIu64 " ms=%" PRIu64,
                  event, counts->buckets, counts->checked, counts->removed[LIFECYCLE_CURRENT],
                  counts->removed[LIFECYCLE_NONCURRENT], counts->removed[LIFECYCLE_LONE_MARKER],
                  counts->removed[LIFECYCLE_UPLOAD], counts->locked, counts->protected_objects,
                  counts->failed, loop_now_ms() - job->pass_began_ms);
    job->in_pass = false;
    buf_free(&job->visited);
    job->visited = job->visiting;
    job->visiting = (struct buf)BUF_INIT;
    if (job->visited.len)
        qsort(job->visited.data, job->visited.len / sizeof(uint64_t), sizeof(uint64_t),
              compare_fingerprints);
}

/* The pause is about as long as the page took, so the job works at most half of the time unless the
 * store is slow anyway. */
static void page_done(void *arg)
{
    struct lifecycle_job *job = arg;
    uint64_t took = loop_now_ms() - job->page_began_ms;
    job->busy = false;
    if (!job->page.stopped)
        loop_timer_set(job->timer, PAUSE_MIN_MS + (took < TICK_MS ? (unsigned)took : TICK_MS));
}

static void tick(void *arg)
{
    struct lifecycle_job *job = arg;
    if (!lifecycle_page_may_work(&job->page)) {
        if (job->in_pass)
            end_pass(job, "pass-interrupted");
        job->due_ms = 0;
    } else if (job->in_pass || loop_now_ms() >= job->due_ms || has_changes(job)) {
        if (!job->in_pass)
            begin_pass(job);
        if (advance(job)) {
            job->busy = true;
            job->page_began_ms = loop_now_ms();
            lifecycle_page_start(&job->page);
            return;
        }
        end_pass(job, "pass");
    }
    loop_timer_set(job->timer, TICK_MS);
}

struct lifecycle_job *lifecycle_job_new(struct worker *worker)
{
    struct lifecycle_job *job = calloc(1, sizeof *job);
    if (!job || !(job->timer = loop_timer_new(worker->loop, tick, job))) {
        free(job);
        return NULL;
    }
    job->page.worker = worker;
    job->page.done = page_done;
    job->page.arg = job;
    job->page.catalog.limit = PAGE;
    job->page.catalog.local = true;
    loop_timer_set(job->timer, TICK_MS);
    return job;
}

void lifecycle_job_stop(void *arg)
{
    struct lifecycle_job *job = arg;
    job->page.stopped = true;
    loop_timer_clear(job->timer);
}

bool lifecycle_job_idle(const void *arg)
{
    const struct lifecycle_job *job = arg;
    return !job->busy;
}

void lifecycle_job_free(void *arg)
{
    struct lifecycle_job *job = arg;
    loop_timer_free(job->timer);
    catalog_free(&job->page.catalog);
    buf_free(&job->visited);
    buf_free(&job->visiting);
    free(job);
}
