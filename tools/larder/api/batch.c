/*
 * Runs bulk operations; see batch.h. The calling thread lists the items and queues them for worker
 * threads, each of which has its own connections. On a terminal, the items are listed twice,
 * because the progress indicator needs their total first.
 */
#include "tools/larder/api/batch.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/workers.h"

/* The operation stops after this many consecutive BATCH_STORE_ERROR results. */
enum { ERRORS_IN_A_ROW_MAX = 10 };

struct batch {
    atomic_bool kept_versions; /* Whether a deleted object remains as a version. */
    const struct batch_plan *plan;
    struct client *client;     /* The client of the listing thread. */
    struct workers *workers;   /* NULL during the pass that only counts the items. */
    struct progress *progress; /* NULL unless standard error is a terminal. */
    uint64_t total_items, total_bytes;
    bool listing_failed;
    _Atomic uint64_t results[BATCH_STORE_ERROR + 1]; /* The number of items with each result. */
    _Atomic uint64_t bytes; /* The total size of the items with the result BATCH_DONE. */
    atomic_uint errors_in_a_row;
    /* `aborted` stops the operation. `met_existing_key` is set if the master has refused to
     * overwrite an object. */
    atomic_bool aborted, met_existing_key;
};

struct item {
    struct listed_object object;
    char path[];
};

static bool should_continue(const struct batch *batch)
{
    return !batch->aborted && !interrupt_seen();
}

/* --- Listing the items --- */

bool batch_is_counting(const struct batch *batch)
{
    return !batch->workers;
}

bool batch_add(struct batch *batch, const struct listed_object *object, const char *path)
{
    if (batch_is_counting(batch)) {
        batch->total_items++;
        batch->total_bytes += object->size;
        progress_add(batch->progress, 1);
        return should_continue(batch);
    }

    const struct batch_plan *plan = batch->plan;
    if (plan->admits && !plan->admits(plan->arg, object)) {
        batch->results[BATCH_FAILED]++;
        if (batch->progress)
            progress_add(batch->progress, plan->moves_bytes ? object->size : 1);
        return should_continue(batch);
    }

    size_t size = strlen(path) + 1;
    struct item *item = xmalloc(sizeof *item + size);
    item->object = *object;
    memcpy(item->path, path, size);
    workers_submit(batch->workers, item);

    return should_continue(batch);
}

bool batch_omit(struct batch *batch, enum batch_result result, const char *path, const char *why)
{
    /* The pass that only counts reports nothing, because the second pass meets the file again. */
    if (!batch_is_counting(batch)) {
        output_file_error(result == BATCH_SKIPPED ? "skipped" : "could not store", path, why);
        batch->results[result]++;
    }
    return should_continue(batch);
}

void batch_fail_listing(struct batch *batch)
{
    batch->listing_failed = true;
}

struct client *batch_client(const struct batch *batch)
{
    return batch->client;
}

/* Passes every item to batch_add(). Prints an error and returns false if the listing fails, or if
 * no key has the prefix. */
static bool list_items(struct batch *batch)
{
    const struct batch_plan *plan = batch->plan;
    if (plan->list) {
        plan->list(plan->arg, batch);
        return !batch->listing_failed;
    }

    struct object_list list = {.client = batch->client, .prefix = plan->prefix, .retry = true};
    struct listed_object object;
    enum status st = object_list_next(&list, &object);
    bool empty = st == ST_NOT_FOUND;
    while (!st && batch_add(batch, &object, ""))
        st = object_list_next(&list, &object);
    object_list_free(&list);

    if (empty) {
        SCOPED_BUF name = {};
        key_encode(&name, plan->prefix->data, plan->prefix->len);
        output_error("no key begins with %s", buf_text(&name));
    }
    return !empty && (!st || st == ST_NOT_FOUND);
}

/* --- Processing one item --- */

static void *job_new(void *arg)
{
    struct batch_job *job = xcalloc(1, sizeof *job);
    job->batch = arg;
    return job;
}

static void job_free(void *state)
{
    struct batch_job *job = state;
    client_free(job->client);
    http_fetcher_free(job->fetcher);
    free(job);
}

/*
 * Creates the thread's client, unless it has one. Aborts the operation and returns false on
 * failure.
 *
 * Each thread does this when it gets its first item, for two reasons. A small operation then opens
 * few connections. Also, creating a client probes the master, so if the master is unresponsive, the
 * threads wait for it at the same time instead of one after another.
 */
static bool job_connect(struct batch_job *job)
{
    if (!job->client) {
        job->client = client_new(job->batch->plan->options->master);
        job->fetcher = http_fetcher_new();
    }
    if (job->client && job->fetcher)
        return true;

    if (!atomic_exchange(&job->batch->aborted, true))
        output_error("could not open another connection; try fewer --jobs");
    return false;
}

/* Returns whether the item failed after a signal, in which case the failure is not counted. The two
 * failures are the last values of the enum. */
static bool is_interrupted(enum batch_result result)
{
    return result >= BATCH_FAILED && interrupt_seen();
}

static void job_run(void *state, void *queued)
{
    struct batch_job *job = state;
    struct batch *batch = job->batch;
    const struct batch_plan *plan = batch->plan;
    struct item *item = queued;
    if (should_continue(batch) && job_connect(job)) {
        job->object = &item->object;
        job->path = item->path;
        job->share = (struct progress_share){.progress = batch->progress};

        enum batch_result result = plan->work(plan->arg, job);
        if (result == BATCH_DONE && !plan->tallies)
            batch_tally(job, item->object.size);
        else if (result != BATCH_DONE && !is_interrupted(result))
            batch->results[result]++;

        if (result != BATCH_STORE_ERROR)
            batch->errors_in_a_row = 0;
        else if (++batch->errors_in_a_row >= ERRORS_IN_A_ROW_MAX)
            batch->aborted = true;

        progress_share_update(&job->share, plan->moves_bytes ? item->object.size : 1);
    }
    free(item);
}

static enum batch_result fail(const char *action, const struct key *key, const char *why)
{
    SCOPED_BUF name = {};
    key_encode(&name, key->bytes, key->len);
    output_error("could not %s %s: %s", action, buf_text(&name), why);
    return BATCH_FAILED;
}

enum batch_result batch_fail(const struct batch_job *job, const char *action, const char *why)
{
    return fail(action, &job->object->key, why);
}

/*
 * Classifies a failed request. A missing response, a refused access key and an unavailable store
 * are likely to affect the other items too.
 */
static enum batch_result failure_of(enum status st, int http)
{
    return st || http == 401 || http == 403 || http > 500 ? BATCH_STORE_ERROR : BATCH_FAILED;
}

enum batch_result batch_fail_request(const struct batch_job *job, const char *action,
                                     const struct buf *why)
{
    int http = client_status(job->client);
    if (should_continue(job->batch))
        (void)batch_fail(job, action, buf_text(why) + strspn(buf_text(why), ": "));
    return failure_of(http ? ST_OK : ST_PEER, http);
}

enum batch_result batch_explain(const struct batch_job *job, enum status st, const char *action,
                                const struct key *key)
{
    int http = client_status(job->client);
    if (should_continue(job->batch))
        client_explain(job->client, st, action, key);
    return failure_of(st, http);
}

enum batch_result batch_check_readable(const struct batch_job *job, const struct key *key)
{
    struct info info;
    enum status st;
    unsigned tries = 0;
    bool found, readable;
    do {
        info_init(&info);
        found = info_fetch_quietly(job->client, key, &info, &st);
        readable = !info.under_replicated || info.available > 0;
        info_free(&info);
    } while (client_should_retry(job->client, st, &tries));

    if (!found)
        return batch_explain(job, st, "read the record of", key);
    return readable ? BATCH_SAME : BATCH_DONE;
}

enum batch_result batch_not_stored(const struct batch_job *job, enum status st,
                                   const struct key *key, const char *md5)
{
    struct listed_object existing;
    if (st || client_status(job->client) != 403 || !client_refused(job->client, REFUSAL_KEY_EXISTS))
        return batch_explain(job, st, "store", key);

    bool known = false;
    if (*md5 && object_list_find(job->client, key, &existing, &st) == OBJECT_FOUND)
        known = *existing.md5 != 0;
    if (known && strcmp(existing.md5, md5) == 0) {
        enum batch_result result = batch_check_readable(job, key);
        if (result != BATCH_DONE)
            return result;
        return fail("store", key,
                    "it exists but has no readable replica, and this master runs without "
                    "--overwrite. If 'larder stat' shows that its replicas are lost, delete it "
                    "with 'larder rm', and run the command again");
    }

    if (interrupt_seen())
        return BATCH_FAILED;
    job->batch->met_existing_key = true;
    return fail("store", key, known ? "it exists with different content" : "it exists");
}

void batch_tally(const struct batch_job *job, uint64_t bytes)
{
    job->batch->results[BATCH_DONE]++;
    job->batch->bytes += bytes;
}

void batch_note_delete(const struct batch_job *job)
{
    if (versions_added_marker(job->client))
        job->batch->kept_versions = true;
}

void batch_print(const struct batch_job *job)
{
    const struct key *key = &job->object->key;
    SCOPED_BUF name = {};
    key_encode(&name, key->bytes, key->len);
    say("%s\n", job->batch->plan->options->raw ? key->bytes : buf_text(&name));
}

/* --- Running the operation --- */

/* Lists and processes all items. Prints an error and returns false if the work could not start or
 * the listing failed. Failures of single items are only counted. */
static bool process_items(struct batch *batch)
{
    const struct batch_plan *plan = batch->plan;
    enum status st = client_request(batch->client, "GET", ROUTE_HEALTH);
    if (st) {
        client_explain(batch->client, st, "start", NULL);
        return false;
    }

    if (output_is_terminal()) {
        batch->progress = progress_new("counting", plan->unit, 0);
        if (!list_items(batch))
            return false;

        progress_free(batch->progress);
        if (plan->moves_bytes && batch->total_bytes)
            batch->progress = progress_new_bytes(plan->doing, batch->total_bytes);
        else
            batch->progress = progress_new(plan->doing, plan->unit, batch->total_items);
        output_transient(plan->doing);
    }

    const struct workers_callbacks work = {job_new, job_run, job_free, batch};
    unsigned jobs = plan->options->jobs;
    batch->workers = workers_new(jobs ? jobs : client_affordable_threads(BATCH_JOBS), &work);
    if (!batch->workers) {
        output_error("could not start threads; try fewer --jobs");
        return false;
    }

    bool listed = false;
    if (should_continue(batch))
        listed = list_items(batch);
    workers_finish(batch->workers);
    return listed;
}

static void add_count(struct buf *line, const char *text, uint64_t count)
{
    if (count)
        progress_counts(line, text, &count);
}

/* Prints a summary such as "1,200 stored (3.4G), 17 already present, 1 failed, in 0:41". */
static void print_summary(const struct batch *batch, uint64_t failed, uint64_t ms)
{
    SCOPED_BUF line = {};
    progress_number(&line, batch->results[BATCH_DONE]);
    buf_addf(&line, " %s", batch->plan->done);
    if (batch->bytes) {
        buf_adds(&line, " (");
        progress_bytes(&line, batch->bytes);
        buf_addc(&line, ')');
    }

    add_count(&line, ", # already present", batch->results[BATCH_SAME]);
    add_count(&line, ", # skipped", batch->results[BATCH_SKIPPED]);
    add_count(&line, ", # failed", failed);
    buf_adds(&line, ", in ");
    progress_duration(&line, ms);

    output_note(buf_text(&line));
    if (batch->kept_versions)
        output_note(VERSIONS_KEPT);
}

int batch_run(const struct batch_plan *plan)
{
    uint64_t began = loop_now_ms();
    struct batch batch = {.plan = plan, .client = client_new(plan->options->master)};
    if (!batch.client)
        return EXIT_TROUBLE;

    client_raise_fd_limit();
    interrupt_watch();
    bool listed = process_items(&batch);
    progress_free(batch.progress);
    client_free(batch.client);

    uint64_t failed = batch.results[BATCH_FAILED] + batch.results[BATCH_STORE_ERROR];
    bool flushed = output_flush();

    /*
     * A successful batch prints its summary only on a terminal. Any other prints it if an item was
     * done or has failed.
     */
    bool ok = flushed && listed && !failed && should_continue(&batch);
    bool has_results = failed || batch.results[BATCH_DONE];
    if (ok ? output_is_terminal() : has_results)
        print_summary(&batch, failed, loop_now_ms() - began);

    if (batch.met_existing_key)
        output_error("this master does not overwrite objects. Restart it with --overwrite, or "
                     "delete those keys with 'larder rm', and then run the command again");
    if (!should_continue(&batch))
        output_error("%s; run the command again to resume",
                     interrupt_seen() ? "interrupted" : "gave up after repeated failures");
    return ok ? EXIT_OK : EXIT_FAILED;
}
