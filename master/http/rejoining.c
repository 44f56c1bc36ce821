/* Waits until this machine has rejoined its cluster; see rejoining.h. */
#include "master/http/rejoining.h"

#include <stdatomic.h>
#include <string.h>

#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "master/cluster/cluster.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/cluster/peer_check.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/index.h"
#include "master/repair/census/replica_risk.h"
#include "master/timed_job.h"
#include "master/volumes/volumes_state.h"

enum {
    TICK_MS = 100,
    PASSING_TICK_MS = 1000,
    ASK_EVERY_MS = 500,
    ASK_TIMEOUT_MS = 2000,
    /* The leader stands in only after no other master has passed the probe for this long. That
     * gives machines that started together with it time to pass. Standing in too early is harmful,
     * because an orchestrator is slow to notice that a machine no longer passes. */
    STAND_IN_MS = 10000,
    /* A master must have been the leader for this long before it stands in. The previous leader may
     * have stood in too, and Kubernetes takes up to 18 seconds to notice that it has stopped. */
    LEAD_MS = 20000
};

struct rejoining {
    struct timed_job timed;
    bool (*can_serve)(struct master *master);
    uint64_t served_ms;               /* When `can_serve` last returned true. */
    char leader[CLUSTER_ADDRESS_MAX]; /* The leader at that time, or "" for this master. */
    struct risk_search search;
    struct pool_job roster_job;
    bool reads_roster;
    enum status roster_status; /* It belongs to the thread pool while `reads_roster` is set. */
    /* The leader probes the other masters in turn. If a master passes, the leader keeps probing
     * that master. */
    struct http_call *call;
    size_t peer;       /* A position in the list of running masters. */
    uint64_t round_ms; /* When `peer` last returned to the start of the list. */
    uint64_t asked_ms; /* When the last round ended, or a master last passed. */
    uint64_t alone_ms; /* Since when this master has led without seeing another one pass. */
    uint64_t led_ms;   /* Since when this master has led. */
    size_t machines;   /* The machines running or gone when `fails_for_others` was last false. */
};

/* The probe reads these variables from any thread. */
static _Atomic enum replica_risk last_risk = RISK_UNKNOWN; /* The result of the last search. */
/* `has_passed` is true once a search has found no risk since the start. `is_absent` is true while
 * this master has been unable to serve for STAND_IN_MS. `stands_in` is explained in rejoining.h.
 * `was_warned` is the result of is_warned() at the last tick. */
static atomic_bool has_passed, is_absent, stands_in, was_warned;
/* `reports_for_others` is true while this follower searches for risks on behalf of machines that
 * are gone. `fails_for_others` is true if such a search has made it fail the probe. Only the
 * background job uses these variables. */
static bool reports_for_others, fails_for_others;

static const char *const risk_texts[] = {
    [RISK_NONE] = NULL,
    [RISK_UNKNOWN] = "rejoining: the replicas are being checked",
    [RISK_REFILLING] =
        "rejoining: this machine is being refilled; 'larder status' shows the progress",
    [RISK_ONE_MACHINE] =
        ("rejoining: some objects would be lost with one more machine. Bring back any machine or "
         "disk that is down, free space or add a disk on each machine that is full, and run "
         "'larder repair --wait'. If that fails, follow the advice of 'larder status'")};

static const char one_machine_text[] =
    "rejoining: recent uploads could be stored on only one machine. Free space or add a disk on "
    "each machine that is full. The probe passes some seconds after the last such upload";

/* Returns whether the leader warns that an upload is about to be at risk
 * (one_machine_uploads.h). */
static bool is_warned(const struct master *master)
{
    return one_machine_is_warned() || one_machine_warns(master, cluster_address(master->cluster));
}

/* --- The machine's parts --- */

static bool is_on_this_machine(const struct cluster *cluster, const char *address)
{
    return address_same_host(cluster_address(cluster), address);
}

/* Returns true if this machine runs members of etcd, but none of them is healthy. */
static bool awaits_own_etcd(struct cluster *cluster)
{
    struct cluster_etcd member;
    bool has_member = false, works = false;
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++) {
        if (!is_on_this_machine(cluster, member.url + url_scheme_length(member.url)))
            continue;
        has_member = true;
        works = works || member.healthy;
    }
    return has_member && !works;
}

/* Returns true if this machine has volumes, but none is readable yet. One readable volume is
 * enough, so that a dead disk does not keep the machine out of service. Every machine of `larder
 * server` has a volume, so such a machine also waits if the store does not know its volume yet. */
static bool awaits_own_volume(const struct master *master)
{
    struct volumes *volumes = master->volumes;
    bool is_known = false, has_volume = false, works = false;

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (!is_on_this_machine(master->cluster, volume->facts.address))
            continue;
        is_known = true;
        has_volume |= !volume->facts.removed;
        works = works || volume_readable(volumes_state_of(volume, NULL));
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    return is_known ? has_volume && !works : health_has_roster();
}

/* Returns what this machine is still waiting for, apart from the replicas, or NULL. Once the probe
 * has passed, these parts are no longer checked. */
static const char *missing_part(const struct master *master)
{
    if (has_passed)
        return NULL;
    if (!peer_check_all_arrived(master->cluster))
        return "rejoining: not all other masters have reached this one yet";
    if (awaits_own_etcd(master->cluster))
        return "rejoining: this machine's etcd is not healthy yet";
    if (awaits_own_volume(master))
        return "rejoining: none of this machine's volumes is up yet";
    return NULL;
}

static void read_roster(void *arg)
{
    struct rejoining *job = arg;
    SCOPED_BUF text = {};
    job->roster_status = index_get_roster(job->timed.worker->master->index, &text);
    if (!job->roster_status)
        health_note_roster();
}

static void roster_read(void *arg)
{
    struct rejoining *job = arg;
    job->reads_roster = false;
}

/* Returns true once the index is known to have no roster, which means that this master does not
 * belong to `larder server`. Until then, it starts a read of the roster in the background. */
static bool lacks_roster(struct rejoining *job)
{
    struct worker *worker = job->timed.worker;
    if (job->reads_roster)
        return false;
    if (job->roster_status == ST_NOT_FOUND)
        return true;

    job->roster_job = (struct pool_job){
        .run = read_roster, .done = roster_read, .arg = job, .loop = worker->loop};
    job->reads_roster = pool_submit(worker->master->pool, &job->roster_job);
    return false;
}

/* --- The replicas --- */

static bool machine_runs_master(struct cluster *cluster, const char *address)
{
    struct cluster_master peer;
    for (size_t i = 0; cluster_running_master(cluster, i, &peer); i++)
        if (address_same_host(peer.address, address))
            return true;
    return false;
}

static size_t count_running_masters(struct cluster *cluster)
{
    struct cluster_master peer;
    size_t count = 0;
    while (cluster_running_master(cluster, count, &peer))
        count++;
    return count;
}

/* Counts the machines that are "gone": they have a volume that is down, and no running master to
 * report it. The count stops at 2. During a rolling restart, only one machine is gone. */
static unsigned count_gone_machines(const struct master *master)
{
    struct volume_facts facts;
    char first[sizeof facts.address] = "";
    for (size_t i = 0; i < volumes_count(master->volumes); i++) {
        const char *name = volumes_name(master->volumes, i);
        if (volume_readable(volumes_state(master->volumes, name)) ||
            !volumes_facts(master->volumes, name, &facts) || facts.removed ||
            machine_runs_master(master->cluster, facts.address))
            continue;

        if (*first && !address_same_host(first, facts.address))
            return 2;
        memcpy(first, facts.address, sizeof first);
    }
    return *first ? 1 : 0;
}

/* Returns true if at least two followers are running, and this follower has one of the two lowest
 * addresses. Those two report for a machine that is gone. One follower would protect nothing,
 * because Kubernetes lets the only unready pod be evicted. More than two would leave the service
 * needlessly. */
static bool is_one_of_two_reporters(struct cluster *cluster)
{
    struct cluster_master peer;
    size_t running = 0, earlier = 0;
    for (; cluster_running_master(cluster, running, &peer); running++)
        earlier +=
            peer.role != CLUSTER_ROLE_LEADER && strcmp(peer.address, cluster_address(cluster)) < 0;
    return running > 2 && earlier < 2;
}

/* Returns which risks to search for. A machine that has rejoined searches only for its own, unless
 * it reports for machines that are gone. */
static enum risk_scope current_scope(void)
{
    return last_risk == RISK_NONE && !reports_for_others ? RISKS_OWN : RISKS_ALL;
}

/* Records the result of a search. The result is ignored if the scope has changed meanwhile. */
static void searched(enum risk_scope scope, enum replica_risk risk)
{
    if (scope != current_scope() || risk == RISK_UNKNOWN || risk == last_risk)
        return;

    if (risk == RISK_NONE)
        has_passed = true;
    else
        log_event(has_passed ? LOG_WARN : LOG_INFO, "cluster", "event=rejoining advice=\"%s\"",
                  risk_texts[risk]);
    fails_for_others = last_risk == RISK_NONE && reports_for_others;
    last_risk = risk;
}

/* Decides whether this follower must search on behalf of machines that are gone. */
static void track_gone_machines(struct rejoining *job, bool leads)
{
    const struct master *master = job->timed.worker->master;
    unsigned gone = leads ? 0 : count_gone_machines(master);
    size_t running = count_running_masters(master->cluster);
    reports_for_others = gone > 1 || (gone && is_one_of_two_reporters(master->cluster));

    /* Stop failing for the other machines once they have all returned, or this master has become
     * the leader. A machine that has returned reports its own files, however long its refill takes.
     * A machine that was removed reports nothing, so its absence alone does not end the failure. */
    if (!fails_for_others)
        job->machines = running + gone;
    else if (leads || (!gone && running >= job->machines))
        searched(RISKS_ALL, RISK_NONE);
}

/* Continues the search for objects at risk. The search waits until every volume has been checked,
 * because an unchecked volume counts as up even if it is empty. A machine without volumes passes
 * without a search, because it has no replicas to wait for. */
static void check_replicas(struct rejoining *job)
{
    const struct master *master = job->timed.worker->master;
    struct volumes *volumes = master->volumes;
    bool has_volume = false, checked = true;

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        has_volume |= is_on_this_machine(master->cluster, volume->facts.address);
        checked &= volume->facts.removed || volume->checked;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    /* With one replica and no fragments, stop searching once the probe has passed. No wipe is ever
     * safe in such a store, so failing the probe again would not help. */
    bool is_final =
        has_passed && master->config->replicas == 1 && !index_has_fragments(master->index);
    bool needs_no_search = is_final;
    if (!is_final && !has_volume)
        needs_no_search = lacks_roster(job);
    if (needs_no_search)
        searched(RISKS_ALL, RISK_NONE);
    else if (checked && (has_volume || has_passed))
        risk_search_tick(&job->search, cluster_address(master->cluster), current_scope());
}

/* --- Standing in --- */

static void stand_back(struct rejoining *job)
{
    job->alone_ms = loop_now_ms();
    stands_in = false;
}

/* If the other master passes the probe, the leader stands back. Otherwise it asks the next one. */
static void peer_responded(void *arg, struct http_call *call, enum status st)
{
    struct rejoining *job = arg;
    job->call = NULL;
    if (!st && http_call_status(call) == 200) {
        job->asked_ms = loop_now_ms();
        stand_back(job);
    } else {
        job->peer++;
    }
}

/* Probes the next running master, to find out whether the leader must stand in. */
static void ask_next_peer(struct rejoining *job)
{
    struct cluster *cluster = job->timed.worker->master->cluster;
    struct cluster_master peer;
    if (job->call || loop_now_ms() - job->asked_ms < ASK_EVERY_MS)
        return;

    /* A round is complete, and no master has passed. The leader stands in if that round began late
     * enough. */
    if (!cluster_running_master(cluster, job->peer, &peer)) {
        stands_in =
            job->round_ms >= job->alone_ms + STAND_IN_MS && job->round_ms >= job->led_ms + LEAD_MS;
        job->round_ms = job->asked_ms = loop_now_ms();
        job->peer = 0;
        return;
    }

    if (strcmp(peer.address, cluster_address(cluster)) == 0) {
        job->peer++;
        return;
    }

    SCOPED_BUF url = {};
    url_begin(&url, peer.address, ROUTE_READY "?serving");
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .done = peer_responded,
                                        .arg = job,
                                        .name_timeout_ms = ASK_TIMEOUT_MS,
                                        .timeout_ms = ASK_TIMEOUT_MS};
    job->call = http_call_start(job->timed.worker->client, &spec);
}

/* Makes this master search for all risks again if it was unable to serve for a long time, because
 * the leader may have begun to stand in meanwhile. The limit is STAND_IN_MS, or LEAD_MS if the
 * leader has changed. An ordinary election is shorter than these limits. */
static void track_absence(struct rejoining *job, bool serves)
{
    uint64_t absence_ms = loop_now_ms() - job->served_ms;
    char leader[CLUSTER_ADDRESS_MAX] = "";
    if (serves) {
        bool is_same = cluster_leader(job->timed.worker->master->cluster, leader) &&
                       strcmp(leader, job->leader) == 0;
        if (last_risk == RISK_NONE && absence_ms >= (is_same ? STAND_IN_MS : LEAD_MS))
            last_risk = RISK_UNKNOWN;
        memcpy(job->leader, leader, sizeof leader);
        job->served_ms = loop_now_ms();
    }
    is_absent = !serves && absence_ms >= STAND_IN_MS;
}

/* Restarts the search when a warning (one_machine_uploads.h) ends. A search that began during the
 * warning may have missed the uploads that caused the warning. */
static void track_warning(struct rejoining *job)
{
    const struct master *master = job->timed.worker->master;
    bool warned = is_warned(master);
    if (was_warned && !warned) {
        key_walk_stop(&job->search.walk);
        if (last_risk == RISK_NONE)
            last_risk = RISK_UNKNOWN;
    }
    was_warned = warned;
}

/* Tells one_machine_uploads.h whether this master passes the probe. `passed` is the probe's result
 * at the start of this tick. It also counts, because a search can finish and let the probe pass
 * between two ticks. */
static void track_failing(const struct master *master, bool passed)
{
    one_machine_note_probe(passed || !rejoining_obstacle(master));
    if (one_machine_warns(master, cluster_address(master->cluster)))
        one_machine_note_reply(one_machine_failing_ms());
}

/* --- The job --- */

static void tick(void *arg)
{
    struct rejoining *job = arg;
    struct master *master = job->timed.worker->master;
    if (!master->cluster)
        return;

    bool serves = job->can_serve(master), leads = cluster_may_write(master->cluster);
    bool passed = !rejoining_obstacle(master);
    track_absence(job, serves);
    if (!leads)
        job->led_ms = loop_now_ms();
    track_gone_machines(job, leads);
    track_warning(job);

    if (serves && !missing_part(master))
        check_replicas(job);

    bool passes = last_risk == RISK_NONE && !was_warned;
    if (serves && leads && !passes)
        ask_next_peer(job);
    else
        stand_back(job);

    track_failing(master, passed);
    loop_timer_set(job->timed.timer, serves && passes ? idle_delay_ms(PASSING_TICK_MS) : TICK_MS);
}

const char *rejoining_obstacle(const struct master *master)
{
    if (!master->cluster || (stands_in && cluster_may_write(master->cluster)))
        return NULL;

    /* Read `was_warned` before `last_risk`, because track_warning() sets `last_risk` before it
     * clears `was_warned`. */
    bool warned = was_warned;
    const char *why = missing_part(master);
    if (!why)
        why = risk_texts[is_absent ? RISK_UNKNOWN : last_risk];
    return !why && warned ? one_machine_text : why;
}

struct rejoining *rejoining_new(struct worker *worker, bool (*can_serve)(struct master *master))
{
    struct rejoining *job = timed_job_new(sizeof *job, worker, tick, TICK_MS);
    job->can_serve = can_serve;
    job->search.done = searched;
    job->led_ms = loop_now_ms();
    stand_back(job);

    risk_search_init(&job->search, worker);
    return job;
}

void rejoining_stop(void *arg)
{
    struct rejoining *job = arg;
    timed_job_stop(job);
    key_walk_stop(&job->search.walk);
}

bool rejoining_idle(const void *arg)
{
    const struct rejoining *job = arg;
    return !job->search.walk.running && !job->reads_roster;
}

void rejoining_free(void *arg)
{
    struct rejoining *job = arg;
    if (job->call)
        http_call_cancel(job->call);
    key_walk_free(&job->search.walk);
    timed_job_free(job);
}
