/*
 * Delays a request until the index can serve it: until a batch in flight has been handed over, or
 * until the volume servers have confirmed the index. Each wait polls with a timer, for at most
 * SHARDS_WAIT_MS.
 *
 * A batch normally takes a few milliseconds. Redirecting the client instead would be just as safe,
 * but would send it back and forth between the source and the destination.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "master/index/trust.h"
#include "master/shards/map/state.h"

enum { POLL_MS = 2 };

struct wait {
    struct worker *worker;
    /* Checks the condition, and returns true if it has ended the wait. If `failure` is set, it must
     * end the wait. */
    bool (*check)(const struct wait *wait, enum status failure);
    struct loop_timer *timer;
    uint64_t until_ms;

    /* The first struct serves the waits for trust and for a key, and the second the wait for a
     * batch. */
    union {
        struct {
            struct key key;
            shards_located *located;
            void (*trusted)(void *arg, enum status st);
            void *arg;
        };
        struct {
            struct pool_job *job;
            shards_refused *refused;
            bool complete;             /* see shards_submit_list() */
            uint64_t number;           /* the version of the list when the wait began */
            char sent[SHARD_POSITION]; /* the end of the batch that was in flight then */
        };
    };
};

/* Checks the wait's condition once, and returns true if the wait has ended. The wait must end with
 * an error if its time is up, or if waiting cannot help: the index is restored, or the volume
 * servers have refused it. */
static bool wait_check(const struct wait *wait)
{
    const struct master *master = wait->worker->master;
    bool late = loop_now_ms() >= wait->until_ms;

    /* In a cluster, keep waiting even if the volume servers have refused the index. A master in a
     * cluster starts with an empty index and fills it from the cluster's log. The volume servers
     * may therefore accept the index at the next health check. */
    bool may_pass = trust_voted(master) == TRUST_CHECKING || master->cluster;
    if (!trust_may_read(master))
        return wait->check(wait, late || !may_pass ? ST_LAGGING : ST_OK);
    return wait->check(wait, late || master->shards->restored ? ST_SHARD_UNAVAILABLE : ST_OK);
}

static void wait_due(void *arg)
{
    struct wait *wait = arg;
    if (!wait_check(wait)) {
        loop_timer_set(wait->timer, POLL_MS);
        return;
    }
    loop_timer_free(wait->timer);
    free(wait);
}

/* Checks the condition at once, and polls it afterwards if necessary. `first` is copied, so it may
 * be on the caller's stack. */
static void wait_start(struct wait *first)
{
    first->until_ms = loop_now_ms() + SHARDS_WAIT_MS;
    if (wait_check(first))
        return;

    struct wait *wait = xmalloc(sizeof *wait);
    *wait = *first;
    wait->timer = loop_timer_new(wait->worker->loop, wait_due, wait);
    loop_timer_set(wait->timer, POLL_MS);
}

/* --- waiting for the volume servers to confirm the index --- */

static bool check_trust(const struct wait *wait, enum status failure)
{
    bool trusted = trust_may_read(wait->worker->master);
    if (trusted || failure)
        wait->trusted(wait->arg, trusted ? ST_OK : failure);
    return trusted || failure;
}

void shards_await_trust_eager(struct worker *worker, void (*done)(void *arg, enum status st),
                              void *arg)
{
    if (shards_refuse_clients(worker->master->shards))
        done(arg, ST_SHARD_UNAVAILABLE);
    else if (trust_may_read(worker->master))
        done(arg, ST_OK);
    else
        wait_start(
            &(struct wait){.worker = worker, .check = check_trust, .trusted = done, .arg = arg});
}

/* --- waiting for a key --- */

static bool check_key(const struct wait *wait, enum status failure)
{
    unsigned other;
    bool found = shards_find(wait->worker->master->shards, &wait->key, &other);
    if (found || failure)
        wait->located(wait->arg, found ? ST_OK : failure, other);
    return found || failure;
}

void shards_locate_eager(struct worker *worker, const struct key *key, shards_located *located,
                         void *arg)
{
    unsigned other;
    if (shards_find(worker->master->shards, key, &other))
        located(arg, ST_OK, other);
    else
        wait_start(&(struct wait){
            .worker = worker, .check = check_key, .key = *key, .located = located, .arg = arg});
}

/* --- waiting to scan the index --- */

/* A refusal on its way through the event loop. */
struct refusal {
    struct loop_message message;
    shards_refused *refused;
    void *arg;
    enum status st;
    char why[];
};

static void deliver_refusal(void *arg)
{
    struct refusal *refusal = arg;
    refusal->refused(refusal->arg, refusal->st, refusal->why[0] ? refusal->why : NULL);
    free(refusal);
}

static void refuse(struct worker *worker, shards_refused *refused, void *arg, enum status st,
                   const char *why)
{
    struct refusal *refusal = xmalloc(sizeof *refusal + SHARDS_WHY);
    *refusal = (struct refusal){{.fn = deliver_refusal, .arg = refusal}, refused, arg, st};
    (void)snprintf(refusal->why, SHARDS_WHY, "%s", why ? why : "");
    loop_post(worker->loop, &refusal->message);
}

static void submit(struct worker *worker, struct pool_job *job, shards_refused *refused)
{
    if (!pool_submit(worker->master->pool, job))
        refuse(worker, refused, job->arg, ST_BUSY, NULL);
}

/* Returns true if the store has no shards, not even ones that this index does not know. */
static bool is_unsharded(struct shards *shards)
{
    return !shards_active(shards) && !shards_are_unknown(shards);
}

/* Submits the job once the batch that was in flight at the start of the wait has been handed over.
 * There is no need to wait for later batches, because their records were still current when the
 * scan was requested. */
static bool check_batch(const struct wait *wait, enum status failure)
{
    char why[SHARDS_WHY];
    struct shards *shards = wait->worker->master->shards;
    const struct shard_map *map = shards_hold(shards);
    bool ready = shards_serves(shards) &&
                 (map->number != wait->number || strcmp(map->given, wait->sent) >= 0);
    shards_release(shards);
    ready = (ready || is_unsharded(shards)) && trust_may_read(wait->worker->master);

    if (ready && wait->complete && !trust_may_list(wait->worker->master))
        refuse(wait->worker, wait->refused, wait->job->arg, ST_LAGGING,
               trust_why(wait->worker->master, why));
    else if (ready)
        submit(wait->worker, wait->job, wait->refused);
    else if (failure)
        refuse(wait->worker, wait->refused, wait->job->arg, failure, shards_why(shards, 0, why));
    return ready || failure;
}

static void submit_when_ready(struct worker *worker, struct pool_job *job, shards_refused *refused,
                              bool complete)
{
    struct shards *shards = worker->master->shards;
    if (is_unsharded(shards) && trust_may_list(worker->master)) {
        submit(worker, job, refused);
        return;
    }

    const struct shard_map *map = shards_hold(shards);
    struct wait wait = {.worker = worker,
                        .check = check_batch,
                        .job = job,
                        .refused = refused,
                        .complete = complete,
                        .number = map->number};
    memcpy(wait.sent, map->sent, SHARD_POSITION);
    shards_release(shards);
    wait_start(&wait);
}

void shards_submit(struct worker *worker, struct pool_job *job, shards_refused *refused)
{
    submit_when_ready(worker, job, refused, false);
}

void shards_submit_list(struct worker *worker, struct pool_job *job, shards_refused *refused)
{
    submit_when_ready(worker, job, refused, true);
}
