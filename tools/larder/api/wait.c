/*
 * Waits for the master's background work by polling /admin/status; see wait.h. Each poll checks
 * whether work remains, and whether it is still making progress.
 *
 * A round is one pass of the master's janitor over all keys that have work. Three things complicate
 * the waiting:
 *
 * - The reported repair queue is that of the last complete round, so it may lack keys that have
 *   been flagged as needing repair since then. The round in progress may miss them too. An empty
 *   queue is therefore trusted only after two more rounds have ended.
 * - The amount of work left may stay the same while a large object is being copied or a retry is
 *   pending. Work therefore counts as stalled only after several rounds without progress.
 * - A restarted master counts its rounds from zero again. If the number of rounds decreases, the
 *   wait therefore starts over instead of failing.
 */
#include "tools/larder/api/wait.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/format/placement/placement.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    PAUSE_MS = 300, /* The pause between polls. */
    /* The longest wait for a master that is offline, for example during a restart. */
    OFFLINE_MS = 60 * 1000,
    OFFLINE_PAUSE_MS = 1000, /* The pause between attempts to reach that master. */
    /* After this long without progress, check whether there are enough writable volumes. */
    VOLUME_CHECK_MS = 10 * 1000,
    /* The number of rounds without progress before work counts as stalled. One is not enough,
     * because the keys may just be waiting for their next retry. */
    ROUNDS_MIN = 3
};

/* --- Polling --- */

/* Fetches a JSON document, which the caller frees. It retries and fails like
 * wait_fetch_status(). */
static enum status fetch_json(struct client *client, const char *path, struct json **json)
{
    uint64_t began = loop_now_ms();
    enum status st;
    *json = NULL;
    while (!interrupt_seen()) {
        *json = client_get_json(client, path, &st);
        if (*json)
            return ST_OK;

        /* Retrying cannot fix a 4xx response. */
        bool final = !st && client_status(client) / 100 == 4;
        if (final || loop_now_ms() - began > OFFLINE_MS) {
            client_explain(client, st, "get the status", NULL);
            return st ? st : ST_PEER;
        }
        interrupt_sleep(OFFLINE_PAUSE_MS);
    }
    return ST_CLOSED;
}

enum status wait_fetch_status(struct client *client, struct store_status *status)
{
    struct json *json;
    store_status_free(status);
    enum status st = fetch_json(client, ROUTE_STATUS, &json);
    (void)store_status_take(status, json);
    return st;
}

enum status wait_fetch_volumes(struct client *client, struct volume_list *list)
{
    struct json *json;
    enum status st = fetch_json(client, ROUTE_VOLUMES, &json);
    (void)volume_list_read(list, json);
    return st;
}

/* Updates the members of `state` that concern shards. The store has completed a round once every
 * shard has completed one. */
static void update_shard_state(const struct store_status *status, const struct wait_state *before,
                               struct wait_state *state)
{
    size_t count = status->shard_count < SHARDS_MAX ? status->shard_count : SHARDS_MAX;
    bool round_ended = true;

    state->moving = status->has_move;
    state->disturbed = before->disturbed || state->moving;
    state->map_number = before->map_number;

    for (size_t i = 0; i < count; i++) {
        uint64_t rounds = status->shards[i].rounds;
        round_ended &= rounds > before->shard_rounds[i];
        state->disturbed |=
            rounds < before->shard_rounds[i] || status->shards[i].list != state->map_number;
        state->shard_rounds[i] = rounds;
    }

    /* Until the round has ended on every shard, keep the shards' counts from its start. */
    for (size_t i = 0; i < count; i++)
        if (!round_ended && before->rounds && before->shard_rounds[i] < state->shard_rounds[i])
            state->shard_rounds[i] = before->shard_rounds[i];

    /* The first poll sets `rounds` to 1, so that 0 means that there are no earlier counts. */
    state->rounds = before->rounds + (round_ended || !before->rounds);

    if (state->moving && !before->moving)
        output_error(
            "keys are moving between shards, which may cause a delay; see 'larder status'");
}

static bool has_restored_shard(const struct store_status *status)
{
    for (size_t i = 0; i < status->shard_count; i++)
        if (status->shards[i].state == SHARD_IS_RESTORED)
            return true;
    return false;
}

/* Polls until the status covers all shards, because partial counts cannot show that work is
 * finished. Replaces *status. Fails immediately if a shard has a restored index, because that shard
 * stays unavailable until an operator acts. */
static enum status wait_for_shards(struct client *client, struct store_status *status)
{
    uint64_t began = loop_now_ms();
    enum status st = ST_OK;
    for (bool first = true; !st && status->partial; first = false) {
        bool late = loop_now_ms() - began > OFFLINE_MS || has_restored_shard(status);
        if (first || late)
            output_error("%s: %s", late ? "cannot continue" : "waiting",
                         status->problems.count ? status->problems.list[0].problem
                                                : status_text(ST_SHARD_UNAVAILABLE));
        if (late)
            return ST_SHARD_UNAVAILABLE;

        interrupt_sleep(OFFLINE_PAUSE_MS);
        st = wait_fetch_status(client, status);
    }
    return st;
}

/* Fetches the leader's status and updates `state`. A follower's status is useless, because
 * followers do no background work, so their counters never change. */
static enum status poll_status(struct client *client, struct wait_state *state)
{
    SCOPED_STATUS status = {};
    if (!client) {
        *state = (struct wait_state){};
        return interrupt_seen() ? ST_CLOSED : ST_OK;
    }

    uint64_t began = loop_now_ms();
    enum status st = wait_fetch_status(client, &status);
    while (!st && !store_status_is_leader(&status) && loop_now_ms() - began < OFFLINE_MS) {
        client_find_leader(client);
        st = wait_fetch_status(client, &status);
        if (!st && !store_status_is_leader(&status)) /* An election is in progress. */
            interrupt_sleep(OFFLINE_PAUSE_MS);
    }
    if (!st)
        st = wait_for_shards(client, &status);

    const struct wait_state before = *state;
    *state = (struct wait_state){
        .work = status.work,
        .settled = status.settled,
        .queue = status.repair.queue,
        .unrepairable = status.repair.unrepairable,
        .rounds = status.repair.rounds,
        .replicas = status.replicas,
        .sweeping = status.sweep.running,
        .auditing = status.audit.running,
        .restored = status.restored,
        .sweep_keys = status.sweep.keys,
        .sweep_flagged = status.sweep.flagged,
        .sweep_finished = status.sweep.finished,
        .counting = status.has_census && !status.census.whole,
        .counted = status.census.counted,
        .under_replicated = status.census.below + status.census.own_below,
        .unreadable = status.census.unreadable,
        .confined = status.survives.confined,
        .count_age = status.census.age_seconds,
        .audit_keys = status.audit.keys,
        .audit_suspects = status.audit.suspects,
        .audit_files = status.audit.files,
        .audit_orphans = status.audit.orphans,
        .audit_skipped = status.audit.skipped,
        .term = status.cluster.term,
    };

    if (status.has_shards)
        update_shard_state(&status, &before, state);
    else
        state->disturbed = before.disturbed || state->rounds < before.rounds ||
                           (before.term && state->term != before.term);
    return st;
}

/* --- Detecting stalls --- */

/* Tracks a count that is expected to decrease. */
struct pace {
    uint64_t least;    /* The lowest count so far. */
    uint64_t since_ms; /* The time at which that count was first seen. */
    uint64_t rounds;   /* The master's number of rounds at that time. */
};

/* Records the current count, and returns the milliseconds since it last decreased. Returns 0 until
 * the master has completed ROUNDS_MIN rounds since then. The measurement starts over if the master
 * was restarted. */
static uint64_t stalled_ms(struct pace *pace, uint64_t number, uint64_t rounds)
{
    uint64_t now = loop_now_ms();
    if (number < pace->least || rounds < pace->rounds)
        *pace = (struct pace){.least = number, .since_ms = now, .rounds = rounds};
    return rounds - pace->rounds >= ROUNDS_MIN ? now - pace->since_ms : 0;
}

/* Returns true if the work has stalled for longer than the limit, or has stalled briefly while
 * there are too few writable volumes. It then prints an error that begins with `what`. */
static bool report_if_stuck(struct client *client, const struct wait_state *state,
                            uint64_t stall_ms, uint64_t stall_limit_ms, const char *what)
{
    SCOPED_VOLUME_LIST volumes = {};
    SCOPED_BUF time = {};
    bool stuck = stall_ms > stall_limit_ms;
    if (!stuck && stall_ms < VOLUME_CHECK_MS)
        return false;

    enum status st = wait_fetch_volumes(client, &volumes);
    uint64_t writable = 0;
    for (size_t i = 0; i < volumes.count; i++)
        writable += volume_writable(volumes.items[i].now.state);

    bool too_few = !st && writable < state->replicas;
    if (too_few) {
        output_error(
            "%s: only %" PRIu64 " volumes are writable, but %" PRIu64
            " replicas are required. Add a volume; the master then continues automatically",
            what, writable, state->replicas);
    } else if (stuck) {
        progress_duration(&time, stall_ms);
        output_error("%s: no progress for %s. The master keeps trying; check 'larder status' and "
                     "the master's log",
                     what, buf_text(&time));
    }
    return too_few || stuck;
}

/* --- Waiting --- */

enum wait_result wait_for_job(struct client *client, const struct wait_job *job,
                              struct wait_state *state)
{
    char what[VOLUME_NAME_MAX + 80];
    struct pace pace = {.least = UINT64_MAX, .since_ms = loop_now_ms()};
    struct progress *progress = job->label ? progress_new(job->label, job->unit, 0) : NULL;
    *state = (struct wait_state){.map_number = client ? client_map_number(client) : 0};
    enum status st = poll_status(client, state);

    enum wait_result end = WAIT_DONE;
    int64_t left = 0;
    while (!st) {
        left = job->left(job->arg, state, progress);
        if (left <= 0)
            break;

        /* Do not look for a stall while keys are moving between shards. The amount left is
         * unreliable then, because two shards may count the same key, and the search for keys to
         * repair may not have reached a moved key yet. */
        if (state->moving)
            pace.least = UINT64_MAX;
        uint64_t stall = stalled_ms(&pace, (uint64_t)left, state->rounds);
        (void)snprintf(what, sizeof what, "%" PRId64 " %s", left, job->what ? job->what : "");

        if (state->restored) {
            output_error("the master does not check, repair or move objects, because its index is "
                         "restored or outdated; run 'larder status' for instructions");
            end = WAIT_STUCK;
            break;
        }
        if (job->what && report_if_stuck(client, state, stall, job->stall_limit_ms, what)) {
            end = WAIT_STUCK;
            break;
        }

        interrupt_sleep(PAUSE_MS);
        st = poll_status(client, state);
    }
    progress_free(progress);

    if (st == ST_CLOSED || (left < 0 && interrupt_seen()))
        return WAIT_INTERRUPTED;
    return st || left < 0 ? WAIT_FAILED : end;
}

/* Tracks the master's rounds during a wait. */
struct rounds {
    /* The round count to wait for. From then on, the reported queue includes every key that was
     * flagged before the wait began. */
    uint64_t target;
    /* The count of settled keys when `target` was set, and the longest queue so far. */
    uint64_t settled, peak;
    uint64_t until_ms; /* The deadline of wait_until_idle(). */
};

/* Returns whether the master has completed a round that began during the wait. That takes two
 * rounds, because the current one began earlier. The first call sets the target. It is set again if
 * the master restarts, or while keys and their work are moving between shards. */
static bool has_full_round(struct rounds *rounds, const struct wait_state *state)
{
    if (!rounds->target || state->moving || state->rounds + 2 < rounds->target) {
        rounds->target = state->rounds + 2;
        rounds->settled = state->settled;
    }
    return state->rounds >= rounds->target;
}

/* Returns the number of keys that still need repair. The queue length is updated only once per
 * round, so the progress indicator also uses the count of settled keys. */
static int64_t left_in_queue(void *arg, const struct wait_state *state, struct progress *progress)
{
    struct rounds *rounds = arg;
    bool complete = has_full_round(rounds, state);

    if (state->queue > rounds->peak)
        rounds->peak = state->queue;
    uint64_t done = rounds->peak - state->queue;
    uint64_t settled = state->settled > rounds->settled ? state->settled - rounds->settled : 0;
    if (settled > done)
        done = settled < rounds->peak ? settled : rounds->peak;
    progress_set(progress, done, rounds->peak);

    if (complete && state->queue <= state->unrepairable)
        return 0;
    /* Until a full round has ended, the queue length is unreliable. Return INT64_MAX instead, so
     * that the first reliable length counts as progress. */
    return complete ? (int64_t)state->queue : INT64_MAX;
}

enum wait_result wait_until_repaired(struct client *client, uint64_t stall_limit_ms)
{
    struct rounds rounds = {};
    struct wait_state state;
    const struct wait_job job = {.label = "repairing",
                                 .unit = "keys",
                                 .left = left_in_queue,
                                 .arg = &rounds,
                                 .what = "keys still need repair",
                                 .stall_limit_ms = stall_limit_ms};
    enum wait_result end = wait_for_job(client, &job, &state);
    if (end != WAIT_DONE || !state.queue)
        return end;

    if (state.queue == 1)
        output_error("1 key still needs repair, but no intact replica of it is known");
    else
        output_error("%" PRIu64 " keys still need repair, but no intact replica of them is known",
                     state.queue);

    /* The caller prints the master's list of problems next. That list includes these keys only
     * after the master has counted the replicas. */
    (void)wait_for_count(client, VOLUME_CHECK_MS);
    return WAIT_STUCK;
}

/*
 * Returns 1 until a full round has ended, and then 0. The two callbacks below also return only 1 or
 * 0.
 */
static int64_t round_left(void *arg, const struct wait_state *state, struct progress *progress)
{
    return left_in_queue(arg, state, progress) == INT64_MAX;
}

enum wait_result wait_for_round(struct client *client)
{
    struct rounds rounds = {};
    struct wait_state state;
    const struct wait_job job = {
        .label = "repairing", .unit = "keys", .left = round_left, .arg = &rounds};
    return wait_for_job(client, &job, &state);
}

static int64_t still_counting(void *arg, const struct wait_state *state, struct progress *)
{
    const uint64_t *until_ms = arg;
    return state->counting && !state->moving && loop_now_ms() < *until_ms;
}

bool wait_for_count(struct client *client, uint64_t timeout_ms)
{
    uint64_t until_ms = loop_now_ms() + timeout_ms;
    struct wait_state state;
    const struct wait_job job = {.left = still_counting, .arg = &until_ms};
    return wait_for_job(client, &job, &state) == WAIT_DONE && !state.counting;
}

static int64_t any_work_left(void *arg, const struct wait_state *state, struct progress *)
{
    struct rounds *rounds = arg;
    return (!has_full_round(rounds, state) || state->work) && loop_now_ms() < rounds->until_ms;
}

/* This shows no progress, because it is only a short wait at the end of a command. */
enum wait_result wait_until_idle(struct client *client, uint64_t timeout_ms)
{
    struct rounds rounds = {.until_ms = loop_now_ms() + timeout_ms};
    struct wait_state state;
    const struct wait_job job = {.left = any_work_left, .arg = &rounds};
    return wait_for_job(client, &job, &state);
}
