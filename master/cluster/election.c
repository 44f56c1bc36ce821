/*
 * Elects the leader of a master cluster. Each master has a thread that holds a lease in etcd, and
 * the master that creates the key PREFIX/writer under its lease is the leader (larder-design(7),
 * 'Several masters').
 *
 * The thread repeats these steps:
 * 1. Obtain or renew the lease.
 * 2. Read the leader key and the head of the log, unless the renewal has shown no change.
 * 3. If there is no leader and the index has the complete log, try to create the key.
 * 4. If this master holds the key, begin the term.
 * 5. If this master is sick and another is not, end the term.
 *
 * After any failure during a term, the thread drops its lease and obtains a new one. The exception
 * is an etcd at its quota, which would grant none.
 *
 * The leader serves reads without asking etcd while it has a *read lease*. etcd's lease is not
 * enough for that, because etcd can revoke a lease before its time (etcd issue 15247), and so can
 * an operator. The read lease depends only on etcd's linearizable reads:
 *
 * - It lasts for READ_LEASE_MS from the time at which the leader *sent* a poll that showed its key,
 *   or an append that succeeded, which required the key.
 * - A successor's key was created after that time. The successor waits for SUCCESSION_MS after it
 *   has seen its key, so the read lease has ended before the first append.
 */
#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/cluster/sickness.h"
#include "master/index/clock.h"
#include "master/volumes/volumes.h"

enum {
    POLL_MS = 750,    /* the interval between polls of the leader key */
    RETRY_MS = 250,   /* the interval after a request has failed */
    REREAD_MS = 2000, /* how long after a read keepalives may replace reads */
    PROMPT_MS = 50,   /* how recent a keepalive must be to replace a read */
    READ_LEASE_MS = 250,
    SUCCESSION_MS = 300,  /* longer than READ_LEASE_MS, because clocks run at different speeds */
    VACANT_MS = 100,      /* the interval while there is no leader */
    SOON_MS = 50,         /* the interval while this master's term is about to begin */
    REVOKE_MS = 500,      /* the timeout for revoking a lease */
    EXIT_REVOKE_MS = 1500 /* the timeout for revoking a lease at shutdown */
};

/* Decides when a sick master (sickness.h) leaves the leadership to another. There is one rule: a
 * master gives way only to a running master that has the index, and is less sick. If all have the
 * same trouble, the leader therefore stays, and does what it still can. */
struct step_down {
    uint64_t outdone_ms;    /* since when a follower has been less sick than this leader, or 0 */
    uint64_t last_ms;       /* when this master last stepped down, or 0 */
    struct sickness reason; /* why it did so */
    unsigned repeats;       /* how often in a row it had stepped down for that reason before */
};

/* The private state of the election thread. Only this thread writes the lease and the leader in
 * struct cluster, except that lease_keeper.c may extend the lease. */
struct election {
    struct cluster *cluster;
    struct etcd *etcd;
    unsigned ttl_ms;       /* the requested lease time; etcd may grant more, but never less */
    uint64_t renewed_ms;   /* when the last keepalive was sent */
    uint64_t confirmed_ms; /* when the last keepalive that showed the revision of `view` was sent */
    uint64_t read_ms;      /* when the last read of the leader key was sent */
    int64_t term;    /* the leader key's create revision if this master holds it; otherwise 0 */
    int64_t begun;   /* the term that this thread has begun and not yet ended, or 0 */
    uint64_t won_ms; /* when a poll first showed `term` */
    struct oplog_view view;
    struct step_down step_down;
};

/* Expiry is checked against the clock, because the election thread may be stuck in a request, or
 * the process may just have been frozen.
 *
 * A race can pair an old lease with the next lease's expiry time. That is harmless, because etcd
 * rejects appends under the old lease. */
int64_t election_lease(struct cluster *cluster)
{
    int64_t lease = cluster->lease;
    return loop_now_ms() < cluster->lease_until_ms ? lease : 0;
}

bool election_is_parked(struct cluster *cluster)
{
    return cluster->parked && election_lease(cluster);
}

/* Only requests ask for the polls that extend the read lease, so an idle leader polls no more often
 * than a follower. */
bool election_leads_at(struct cluster *cluster, uint64_t ms)
{
    uint64_t until_ms = cluster->read_lease_until_ms;
    bool ends_soon = ms + READ_LEASE_MS / 2 >= until_ms;
    if (ends_soon) {
        bool was_wanted = atomic_exchange(&cluster->read_lease_wanted, true);
        if (!was_wanted)
            thread_wake(&cluster->threads[ELECTION]);
    }
    return ms < until_ms;
}

void election_extend_read_lease(struct cluster *cluster, uint64_t sent_ms)
{
    cluster->read_lease_until_ms = sent_ms + READ_LEASE_MS;
}

bool election_has_read_lease(struct cluster *cluster)
{
    return cluster_may_write(cluster) && election_leads_at(cluster, clock_boot_ms());
}

/* --- the lease --- */

/* Records a lease. Only 90% of its time to live is used, because etcd's clock may run at a slightly
 * different speed. */
static void set_lease(struct election *election, int64_t lease, uint64_t sent_ms, int64_t ttl_s)
{
    uint64_t until_ms = sent_ms + (uint64_t)ttl_s * 900;
    /* A lease keeper may have renewed the lease more recently. */
    if (lease != election->cluster->lease || until_ms > election->cluster->lease_until_ms)
        election->cluster->lease_until_ms = until_ms;
    election->cluster->lease = lease;
    election->renewed_ms = sent_ms;
}

/* Gives up the lease, and ends the term if there is one. */
static void drop_lease(struct election *election, const char *why)
{
    struct cluster *cluster = election->cluster;
    int64_t lease = cluster->lease;
    bool ending = thread_is_stopping(&cluster->threads[ELECTION]);

    cluster->lease = 0;
    cluster->read_lease_until_ms = 0;
    cluster->parked = false;
    (void)pthread_mutex_lock(&cluster->lock);
    if (election->term)
        cluster->leader[0] = 0;
    (void)pthread_mutex_unlock(&cluster->lock);

    if (election->begun) {
        index_end_term(cluster->master->index, (uint64_t)election->begun);
        log_event(ending ? LOG_INFO : LOG_WARN, "lead",
                  "event=term-over term=%" PRId64 " reason=\"%s\"", election->begun, why);
    }
    election->begun = 0;
    election->term = 0;
    election->view.revision = 0;

    /* If the revocation fails, the lease simply expires. */
    unsigned timeout_ms = ending ? EXIT_REVOKE_MS : REVOKE_MS;
    if (etcd_command(election->etcd, ETCD_REVOKE, lease, timeout_ms) == ST_OK)
        log_event(LOG_DEBUG, "lead", "event=lease-revoked");
}

/* Obtains a lease, or renews the current one. If the response to a grant is lost, the unused lease
 * expires. A renewal times out when the lease ends, and the lease is then dropped, so that
 * the next leader can claim the disks. A full etcd would grant no new lease and elect no leader, so
 * in that case the thread keeps trying until etcd says that the lease is gone. */
static void renew_lease(struct election *election)
{
    struct cluster *cluster = election->cluster;
    const struct etcd_response *response = etcd_last(election->etcd);
    uint64_t now = loop_now_ms();

    if (!cluster->lease) {
        enum status st =
            etcd_command(election->etcd, ETCD_GRANT, election->ttl_ms / 1000, election->ttl_ms);
        if (!st && response->lease && response->ttl > 0)
            set_lease(election, response->lease, now, response->ttl);
        return;
    }

    bool lapsed = now >= cluster->lease_until_ms;
    if (lapsed && !cluster_etcd_is_full(cluster)) {
        drop_lease(election, "the lease may have expired");
        return;
    }

    /* Renew often enough that several keepalives in a row can be lost. */
    if (now - election->renewed_ms < election->ttl_ms / 4)
        return;
    unsigned timeout_ms = lapsed ? election->ttl_ms : (unsigned)(cluster->lease_until_ms - now);
    enum status st = etcd_command(election->etcd, ETCD_KEEP_ALIVE, cluster->lease, timeout_ms);

    /* etcd's leader renews leases by itself, so its response does not show that it has a quorum. */
    if (!st && response->revision == election->view.revision &&
        !etcd_health_leads_others(cluster, etcd_selected(election->etcd)))
        election->confirmed_ms = now;

    if (!st)
        set_lease(election, cluster->lease, now, response->ttl);
    else if (st == ST_NOT_FOUND)
        drop_lease(election, "the lease expired in etcd");
}

/* --- stepping down --- */

enum {
    /* A leader waits this long, so that it learns if the others have just got the same trouble. */
    WAIT_MS = 3000,
    /* The wait doubles if the same sickness recurs within this time. That slows down a cycle of
     * failovers which the rule cannot prevent, as when the load makes every leader sick. */
    RECURS_MS = 30 * 60 * 1000,
    REPEATS_MAX = 8,
    /* After this time without a leader, a sick one is better than none. */
    HEAD_START_MS = 3000
};

/* Returns true if another master that has the index is less sick than this one. Always sets `own`
 * to this master's sickness. That too comes from the list of running masters, because only the
 * others can tell that this master is cut off. */
static bool is_outdone(struct cluster *cluster, struct sickness *own)
{
    struct cluster_master master;
    enum severity best = SEVERITY_NO_WRITES;
    *own = sickness_of(SICK_NOT, 0);
    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        enum severity severity = sickness_severity(master.sickness.kind);
        if (strcmp(master.address, cluster->address) == 0)
            *own = master.sickness;
        else if (master.has_index && severity < best)
            best = severity;
    }
    return best < sickness_severity(own->kind);
}

/* Returns true if the load on a leader can cause this sickness, so that a successor may get it
 * too. */
static bool may_come_from_load(enum sickness_kind kind)
{
    return kind != SICK_DISK_FULL && kind != SICK_DISK_HANGS && kind != SICK_DISK_FAILS;
}

/* Returns true if this master leads, and must stop now because of `step_down->reason`. That is so
 * once another master has been less sick for long enough. The leader stays while etcd is full,
 * because no successor could be elected. Call this after every poll, because it also updates the
 * times in `step_down`. */
static bool step_down_is_due(struct step_down *step_down, struct cluster *cluster)
{
    struct sickness own;
    uint64_t now = loop_now_ms();
    if (!cluster_may_write(cluster) || cluster_etcd_is_full(cluster) ||
        !is_outdone(cluster, &own)) {
        step_down->outdone_ms = 0;
        return false;
    }

    if (!step_down->outdone_ms)
        step_down->outdone_ms = now;

    bool recurs = may_come_from_load(own.kind) && own.kind == step_down->reason.kind &&
                  now - step_down->last_ms < RECURS_MS;
    unsigned repeats = recurs ? step_down->repeats : 0;
    if (recurs && repeats < REPEATS_MAX)
        repeats++;
    if (now - step_down->outdone_ms < (uint64_t)WAIT_MS << repeats)
        return false;

    *step_down = (struct step_down){.last_ms = now, .reason = own, .repeats = repeats};
    return true;
}

/* Returns true if this master should give the others a head start in the current election. A master
 * that has just stepped down is missing from the list, until it has a new lease. */
static bool step_down_defers(const struct step_down *step_down, struct cluster *cluster)
{
    struct sickness own;
    uint64_t led_ms = cluster->led_ms, now = loop_now_ms();
    if (step_down->last_ms && now - step_down->last_ms < HEAD_START_MS)
        return true;
    return now - led_ms < HEAD_START_MS && is_outdone(cluster, &own);
}

/* --- the leader --- */

/* Tries to create the leader key. The log cannot grow while there is no leader, so any master that
 * has the complete log may become the leader. */
static void campaign(struct election *election)
{
    struct cluster *cluster = election->cluster;
    const char *key = cluster->keys.leader;
    const struct etcd_txn txn = {
        .compares = {{key, ETCD_CREATED, .number = 0}},
        .puts = {{key, cluster->address, .lease = cluster->lease}},
    };
    enum status st = etcd_txn(election->etcd, &txn, election->ttl_ms);
    if (st == ST_NOT_FOUND)
        drop_lease(election, "the lease expired in etcd");

    /* The next poll shows the outcome, so poll at once. If the request certainly failed, wait for
     * the regular poll, so that retries do not overload etcd. */
    if (!st || st == ST_OUTCOME_UNKNOWN)
        thread_wake(&cluster->threads[ELECTION]);
}

/* Begins the term. This master must hold the leader key and must have applied the complete log. */
static void begin_term(struct election *election, uint64_t head)
{
    struct master *master = election->cluster->master;
    election->begun = election->term;
    election->cluster->slots.term_head = head;
    election->cluster->proposed = head;
    volumes_will_be_claimed(master->volumes);
    index_begin_term(master->index, (uint64_t)election->term);
    log_event(LOG_INFO, "lead", "event=term-begun term=%" PRId64 " head=%" PRIu64, election->term,
              head);
}

/* Handles a term that the index has ended, usually because the outcome of an append is unknown.
 * That append could still succeed, so the term cannot resume, and only dropping the lease settles
 * it. While etcd is full, this master is *parked* instead: it keeps the lease and refuses
 * writes. */
static void end_or_park(struct election *election)
{
    struct cluster *cluster = election->cluster;
    if (!cluster_etcd_is_full(cluster))
        drop_lease(election, "the index ended the term");
    else if (!atomic_exchange(&cluster->parked, true))
        log_event(LOG_WARN, "lead",
                  "event=term-suspended term=%" PRId64 " doing=\"refusing writes until etcd has "
                  "free space\"",
                  election->begun);
}

/* Shares the result of a poll with the other threads. */
static void publish_view(struct cluster *cluster, const struct oplog_view *view)
{
    char other[CLUSTER_ADDRESS_MAX];
    (void)pthread_mutex_lock(&cluster->lock);
    memcpy(cluster->leader, view->leader, sizeof cluster->leader);
    (void)pthread_mutex_unlock(&cluster->lock);

    cluster->polled_ms = loop_now_ms();
    if (cluster_leader(cluster, other) || cluster_has_epoch(cluster))
        cluster->led_ms = loop_now_ms();
    if (atomic_exchange(&cluster->leader_lease, view->lease) != view->lease)
        http_fetcher_interrupt(cluster->handover_fetcher); /* it may be asking a frozen leader */
    follower_note_head(cluster, view->head);
}

/* Returns true if a keepalive has just shown that nothing in etcd has changed. Only one member has
 * said so, and it may lag. Such a keepalive therefore gives no read lease, and replaces the read
 * for at most REREAD_MS. */
static bool may_skip_read(const struct election *election)
{
    uint64_t now = loop_now_ms();
    return election->view.revision && election->view.leader[0] &&
           election->term == election->begun && !election->cluster->read_lease_wanted &&
           now - election->confirmed_ms < PROMPT_MS && now - election->read_ms < REREAD_MS;
}

/* Reads the leader key and the head of the log, and acts on them. It runs even without a lease,
 * because redirects need the leader's address and reads need the head. */
static void poll_leader(struct election *election)
{
    struct cluster *cluster = election->cluster;
    struct index *index = cluster->master->index;
    const struct oplog_view *view = &election->view;

    /* Read the index's sequence number before the head. A change is in the log before it is
     * applied, so a head below `applied` can only mean that etcd was rolled back. */
    uint64_t applied = index_sequence(index);
    bool following = cluster->state == FOLLOWER_ACTIVE;

    uint64_t sent_ms = clock_boot_ms();
    bool reads = view->head != applied || !may_skip_read(election);
    election->confirmed_ms = 0;
    enum status st = ST_OK;
    if (reads) {
        election->read_ms = loop_now_ms();
        st = oplog_update_view(&cluster->keys, election->etcd, election->ttl_ms / 2,
                               &election->view);
    }
    cluster->revision = view->revision;

    /* ST_CORRUPT means that the log has no head. That is normal until the log is created. But if
     * this master was already following the log, etcd has lost it. */
    etcd_note_emptied(following && st == ST_CORRUPT);
    if (st) {
        election->view.revision = 0;
        return;
    }

    if (view->head < applied) {
        follower_note_rollback(cluster, view->head);
        /* End the term. If etcd was restored from a backup, the lease may have been restored too,
         * so a valid lease no longer proves that this master is the leader. */
        if (election->begun)
            drop_lease(election, "etcd was rolled back");
        return;
    }

    publish_view(cluster, view);

    /* Ownership of the key is decided by its lease, not by its value. This detects a successful
     * campaign whose response was lost, and is not misled by another master that uses the same
     * address. */
    int64_t term = cluster->lease && view->lease == cluster->lease ? view->term : 0;
    if (term != election->term)
        election->won_ms = loop_now_ms();
    election->term = term;

    if (reads) {
        if (term)
            election_extend_read_lease(cluster, sent_ms);
        bool was_wanted = atomic_exchange(&cluster->read_lease_wanted, false);
        if (was_wanted && term)
            thread_wake(&cluster->threads[HANDOVER]);
    }

    bool may_begin = term && loop_now_ms() - election->won_ms >= SUCCESSION_MS;
    /* A master that lacks entries does not campaign. If it won, all writes would wait until it had
     * caught up, whereas a master with the complete log can start at once. */
    bool up_to_date = index_sequence(index) == view->head;
    bool may_campaign = !view->leader[0] && up_to_date && cluster->lease &&
                        cluster->state == FOLLOWER_ACTIVE &&
                        !step_down_defers(&election->step_down, cluster);

    if (step_down_is_due(&election->step_down, cluster))
        drop_lease(election, election->step_down.reason.cause);
    else if (election->begun && election->begun != election->term)
        drop_lease(election, "the leader key is gone");
    else if (election->begun && index_term(index) != (uint64_t)election->begun)
        end_or_park(election);
    else if (may_begin && !election->begun && up_to_date)
        begin_term(election, view->head);
    else if (may_campaign)
        campaign(election);
}

/* Returns the pause before the next poll. It is short after a failure and while there is no leader,
 * and otherwise ends in time for the next keepalive. Polls can be rare while all is well, because a
 * write that finds no leader wakes the thread (handover.c). */
static unsigned usual_pause(const struct election *election)
{
    const struct oplog_view *view = &election->view;
    if (!view->revision)
        return RETRY_MS;
    if (!view->leader[0] && election->cluster->lease)
        return VACANT_MS;

    uint64_t due_ms = election->renewed_ms + election->ttl_ms / 4, now = loop_now_ms();
    if (now >= due_ms)
        return RETRY_MS;
    return due_ms - now < POLL_MS ? (unsigned)(due_ms - now) + 1 : POLL_MS;
}

/* The lease is renewed before each poll, so that the leader key is compared with a lease that is
 * known to be valid. */
void *election_run(void *arg)
{
    struct cluster *cluster = arg;
    struct election election = {.cluster = cluster,
                                .etcd = cluster->etcds[ELECTION],
                                .ttl_ms = (cluster->config->session_ttl_ms + 999) / 1000 * 1000};

    unsigned pause_ms = 0;
    while (!thread_pause(&cluster->threads[ELECTION], pause_ms)) {
        renew_lease(&election);
        poll_leader(&election);
        pause_ms = election.term && !election.begun ? SOON_MS : usual_pause(&election);
    }

    /* Revoke the lease, so that other masters need not wait for it to expire. */
    etcd_resume(election.etcd);
    if (cluster->lease)
        drop_lease(&election, "this master is stopping");
    return NULL;
}
