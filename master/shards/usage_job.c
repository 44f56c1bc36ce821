/* Keeps the ledger up to date for the buckets that have quotas. It counts this shard's bytes on the
 * thread pool, and asks the other shards for theirs. */
#include "master/shards/usage_job.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/pool.h"
#include "common/protocol/routes.h"
#include "master/buckets/quota.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/ledger.h"
#include "master/shards/broadcast.h"
#include "master/timed_job.h"

enum {
    TICK_MS = 250,
    ASK_MS = 1000,   /* The interval at which the other shards are asked. */
    SHARD_MS = 1500, /* The timeout for a shard's response. */
    RETRY_MS = 10000 /* The pause after a count has failed. */
};

struct usage_job {
    struct timed_job timed;
    uint64_t changes; /* The value of buckets->changes to which the ledger's buckets belong. */
    struct pool_job count;
    uint64_t count_ms, ask_ms; /* The earliest times for the next of each, from loop_now_ms(). */
    bool counting, asking;
    bool failed; /* A bucket could not be counted. */
};

/* --- This shard --- */

/* Gives the ledger the buckets that have a quota, if the settings have changed. */
static void choose_buckets(struct usage_job *job)
{
    const struct master *master = job->timed.worker->master;
    uint64_t changes = master->buckets->changes;
    if (changes == job->changes)
        return;

    const struct bucket_list *list = master->buckets->list;
    const char **names = (const char **)xcalloc(list->count + 1, sizeof *names);

    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        if (quota_bytes(list->entries[i]))
            names[count++] = list->entries[i]->bucket;

    ledger_set_buckets(master->ledger, names, count);
    job->changes = changes;
    free((void *)names);
}

/* Counts the bytes of each bucket that has not been counted yet. Runs on the thread pool. */
static void count_buckets(void *arg)
{
    struct usage_job *job = arg;
    const struct master *master = job->timed.worker->master;
    job->failed = false;
    for (struct usage usage = {}; !job->timed.stopped && ledger_next(master->ledger, &usage);)
        if (usage.state == USAGE_UNCOUNTED)
            job->failed |=
                index_count_usage(master->index, usage.bucket, &job->timed.stopped) != ST_OK;
}

static void buckets_counted(void *arg)
{
    struct usage_job *job = arg;
    job->counting = false;
    job->count_ms = job->failed ? loop_now_ms() + RETRY_MS : 0;
}

/* --- The other shards --- */

/* Returns the name under which a bucket appears in JSON. It is stored in `name`. */
static const char *member_name(const struct usage *usage, struct buf *name)
{
    buf_clear(name);
    key_encode(name, usage->bucket, strlen(usage->bucket));
    return buf_text(name);
}

void usage_json(struct ledger *ledger, struct buf *out)
{
    SCOPED_BUF name = {};
    json_begin(out);
    json_open_object(out, USAGE_PARAMETER);
    for (struct usage usage = {}; ledger_next(ledger, &usage);)
        if (usage.state == USAGE_KNOWN)
            json_put_int(out, member_name(&usage, &name), usage.here.all);
    json_close_object(out);
    json_close_object(out);
    json_break(out);
}

/* Returns the bytes that the other shards have in a bucket. A shard that has not responded counts
 * as empty, so that it stops no writes on the others. */
static uint64_t bytes_elsewhere(const struct shard_responses *all, const char *name)
{
    uint64_t sum = 0;
    for (size_t i = 0; all && i < all->map->count; i++) {
        const struct json *buckets = json_member(all->list[i].json, USAGE_PARAMETER);
        int64_t bytes = json_int(json_member(buckets, name), 0);
        if (bytes > 0 && all->map->shards[i].name != all->map->self)
            sum += (uint64_t)bytes;
    }
    return sum;
}

/* Updates the ledger with the other shards' bytes. If `all` is NULL, they become 0. */
static void shards_responded(void *arg, const struct shard_responses *all)
{
    struct usage_job *job = arg;
    struct ledger *ledger = job->timed.worker->master->ledger;
    SCOPED_BUF name = {};
    job->asking = false;
    for (struct usage usage = {}; ledger_next(ledger, &usage);)
        ledger_set_elsewhere(ledger, usage.bucket,
                             bytes_elsewhere(all, member_name(&usage, &name)));
}

/* Asks the other shards for their bytes if that is due. Only the leader of a shard asks, and any
 * other master discards what it was told earlier. */
static void ask_shards(struct usage_job *job)
{
    const struct master *master = job->timed.worker->master;
    if (!shards_active(master->shards) || !master_may_write(master)) {
        if (job->ask_ms) /* The earlier responses would become outdated. */
            shards_responded(job, NULL);
        job->ask_ms = 0;
    } else if (loop_now_ms() >= job->ask_ms) {
        job->ask_ms = loop_now_ms() + ASK_MS - TICK_MS / 2;
        job->asking = true;
        shards_broadcast(job->timed.worker, "GET", ROUTE_TOTALS "?own&" USAGE_PARAMETER, SHARD_MS,
                         shards_responded, job);
    }
}

/* --- The job --- */

static void tick(void *arg)
{
    struct usage_job *job = arg;
    const struct master *master = job->timed.worker->master;
    loop_timer_set(job->timed.timer, beat_delay_ms(idle_now() ? IDLE_TICK_MS : TICK_MS));
    choose_buckets(job);

    bool may_count = !job->counting && loop_now_ms() >= job->count_ms;
    if (may_count && ledger_take_uncounted(master->ledger)) {
        job->counting = true;
        job->count = (struct pool_job){.run = count_buckets,
                                       .done = buckets_counted,
                                       .arg = job,
                                       .loop = job->timed.worker->loop};
        pool_continue(master->pool, &job->count);
    }

    if (!job->asking && !ledger_is_empty(master->ledger))
        ask_shards(job);
}

struct usage_job *usage_job_new(struct worker *worker)
{
    return timed_job_new(sizeof(struct usage_job), worker, tick, 0);
}

bool usage_job_idle(const void *arg)
{
    const struct usage_job *job = arg;
    return !job->counting && !job->asking;
}
