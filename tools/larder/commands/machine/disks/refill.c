/*
 * Waits for a refill; see refill.h. While a machine is absent, the repair queue never empties, so
 * `larder repair --wait` would stall and fail. The wait then ends when the queue has stopped
 * shrinking, and the master has counted as many replicas as the present machines can hold.
 */
#include "tools/larder/commands/machine/disks/refill.h"

#include <inttypes.h>

#include "common/base/loop.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/terminal/output.h"

/* The repair has ended after IDLE_ROUNDS of the master's rounds without progress. It has failed if
 * replicas are still missing PATIENCE_MS after the last progress. */
enum { IDLE_ROUNDS = 3, PATIENCE_MS = 60 * 1000 };

struct refill_watch {
    struct client *client;
    unsigned replicas;               /* How many each object must have. */
    uint64_t swept_ms;               /* When the master was last searching for objects to repair. */
    uint64_t least;                  /* The lowest amount of work so far. */
    uint64_t least_ms, least_rounds; /* When that was first seen. */
};

static bool is_sweeping(const struct wait_state *state, const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].unswept && volume_readable(volumes->items[i].now.state))
            return true;
    return state->sweeping;
}

/* Returns 1 to keep waiting, 0 if the refill has ended, and -1 after an error. */
static int64_t poll_refill(void *arg, const struct wait_state *state, struct progress *)
{
    struct refill_watch *watch = arg;
    SCOPED_STATUS status = {};
    SCOPED_VOLUME_LIST volumes = {};
    if (wait_fetch_status(watch->client, &status) || wait_fetch_volumes(watch->client, &volumes))
        return -1;

    uint64_t now_ms = loop_now_ms(), lacking = 0;
    for (unsigned replicas = 1; replicas < watch->replicas; replicas++)
        lacking += status_copies(&status.census, replicas);

    /* Note any progress. A master that has restarted counts its rounds from zero. */
    bool starts_over = is_sweeping(state, &volumes) || state->rounds < watch->least_rounds;
    if (starts_over)
        watch->swept_ms = now_ms;
    if (starts_over || state->queue + lacking < watch->least) {
        watch->least = starts_over ? UINT64_MAX : state->queue + lacking;
        watch->least_ms = now_ms;
        watch->least_rounds = state->rounds;
    }
    if (state->counting || state->rounds < watch->least_rounds + IDLE_ROUNDS)
        return 1;

    /* A count from before the sweep includes the replicas of the old disks. */
    uint64_t age_ms = (state->count_age + 1) * 1000;
    if (state->under_replicated && watch->swept_ms + age_ms > now_ms)
        return 1;
    if (!lacking)
        return 0;
    if (watch->least_ms + PATIENCE_MS + age_ms > now_ms)
        return 1;

    output_error("%" PRIu64 " objects still lack replicas on the machines that are up. Correct the "
                 "cause that 'larder status' shows, and run the same command again",
                 lacking);
    return -1;
}

/* Returns what disk_rules_reachable_replicas() does for the store's last state. */
static unsigned count_reachable(const struct job *job)
{
    return disk_rules_reachable_replicas(&job->store.volumes, (unsigned)job->store.status.replicas,
                                         job->survey.members->host);
}

static bool await_reachable(struct job *job)
{
    SCOPED_BUF summary = {};
    output_note("Waiting until every object has the replicas that the machines can hold now. The "
                "store continues if you press Ctrl-C.");
    if (!job_run_command(job, (const char *[]){"repair", "--no-wait", NULL}, &summary))
        return false;

    struct refill_watch watch = {.client = job->client,
                                 .replicas = count_reachable(job),
                                 .swept_ms = loop_now_ms(),
                                 .least = UINT64_MAX};
    struct wait_state state;
    if (wait_for_job(job->client, &(struct wait_job){.left = poll_refill, .arg = &watch}, &state) !=
        WAIT_DONE)
        return false;
    if (!state.unreadable)
        return true;

    output_error("the store has accepted the change, but %" PRIu64 " objects still lack replicas, "
                 "and cannot be read; 'larder lost' lists them. Start any machine that is down, or "
                 "recover them from an old disk, and run the same command again",
                 state.unreadable);
    return false;
}

bool refill_await(struct job *job)
{
    job_refresh_store(job);
    if (!count_reachable(job))
        return job_await_repair(job);
    if (!await_reachable(job))
        return false;

    /* The other machine may only have paused. */
    job_refresh_store(job);
    if (count_reachable(job))
        return true;
    return job_await_repair(job);
}

void refill_say_rest(const struct job *job)
{
    const struct status_census *census = &job->store.status.census;
    if (!count_reachable(job) || (census->whole && !census->below && !census->own_below))
        return;

    SCOPED_BUF absent = {};
    for (size_t i = 0; i < job->store.volumes.count; i++) {
        const struct listed_volume *volume = &job->store.volumes.items[i];
        if (!volume_readable(volume->now.state))
            buf_addf(&absent, "%s%s is %s", absent.len ? ", " : "", volume->address,
                     volume->now.state_text);
    }
    say("Objects still lack replicas, because %s.\n"
        "The store adds them as soon as another machine returns or joins.\n",
        absent.len ? buf_text(&absent) : "the store has too few disks");
}
