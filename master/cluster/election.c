/*
 * Who of several masters writes: a thread with a lease in etcd, which takes PREFIX/writer where
 * nobody has it (larder-design(7), 'Several masters').
 *
 * Grant or keep alive the lease → look who writes → campaign where nobody does and our index has
 * the whole log → begin the term. Whatever goes wrong in a term ends with a new lease.
 */
#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/volumes/volumes.h"

enum {
    POLL_MS = 250,        /* between two looks */
    SOON_MS = 20,         /* … while our own term is about to begin */
    REVOKE_MS = 500,      /* patience for giving a lease back, */
    EXIT_REVOKE_MS = 1500 /* and when nobody waits for the next one */
};

/* The thread's own. It alone writes what it shares of the election. */
struct election {
    struct cluster *cluster;
    struct etcd *etcd;
    unsigned ttl_ms;     /* of the lease, as it is asked for: etcd may grant more, but never less */
    uint64_t renewed_ms; /* when the last keepalive was sent */
    int64_t term;        /* the create revision of our key at the last look; 0: we do not hold it */
    int64_t begun;       /* the term that has begun, and was not ended by us; 0: none */
};

/* By the clock, not by what the thread has come to do: it may hang in a request, or this process
 * may have been frozen a moment ago. */
/* An old lease with the time of the next one does no harm: etcd refuses what is appended under it.
 */
int64_t election_lease(struct cluster *cluster)
{
    int64_t lease = cluster->lease;
    return loop_now_ms() < cluster->lease_until_ms ? lease : 0;
}

/* --- the lease --- */

/* etcd's clock and ours may run at slightly different speeds, so a tenth is left off. */
static void set_lease(struct election *election, int64_t lease, uint64_t sent_ms, int64_t ttl_s)
{
    election->cluster->lease_until_ms = sent_ms + (uint64_t)ttl_s * 900;
    election->cluster->lease = lease;
    election->renewed_ms = sent_ms;
}

/* Everything that rests on the lease is over. */
static void drop_lease(struct election *election, const char *why)
{
    struct cluster *cluster = election->cluster;
    int64_t lease = cluster->lease;
    bool ending = thread_is_ending(&cluster->threads[ELECTION]);
    cluster->lease = 0;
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
    /* Not done in time is fine, too: it expires. */
    if (etcd_command(election->etcd, ETCD_REVOKE, lease, ending ? EXIT_REVOKE_MS : REVOKE_MS) ==
        ST_OK)
        log_event(LOG_DEBUG, "lead", "event=lease-revoked");
}

/* A grant whose answer is lost leaves a lease that nobody uses, and that expires. An answer after
 * the end of the lease would be of no use, so that is the deadline of all that is sent. */
static void renew_lease(struct election *election)
{
    struct cluster *cluster = election->cluster;
    const struct etcd_answer *response = etcd_last(election->etcd);
    uint64_t now = loop_now_ms();
    if (!cluster->lease) {
        if (!etcd_command(election->etcd, ETCD_GRANT, election->ttl_ms / 1000, election->ttl_ms) &&
            response->lease && response->ttl > 0)
            set_lease(election, response->lease, now, response->ttl);
        return;
    }
    if (now >= cluster->lease_until_ms) {
        drop_lease(election, "the lease may have expired");
        return;
    }
    /* Often enough that three in a row may be lost. */
    if (now - election->renewed_ms < election->ttl_ms / 4)
        return;
    enum status st = etcd_command(election->etcd, ETCD_KEEP_ALIVE, cluster->lease,
                                  (unsigned)(cluster->lease_until_ms - now));
    if (!st)
        set_lease(election, cluster->lease, now, response->ttl);
    else if (st == ST_NOT_FOUND)
        drop_lease(election, "the lease expired in etcd");
}

/* --- who writes --- */

/* Nobody writes, so the head stands still: whoever has all of the log may become the writer. */
static void campaign(struct election *election)
{
    struct cluster *cluster = election->cluster;
    const char *key = cluster->keys.writer;
    const struct etcd_txn txn = {
        .compares = {{key, ETCD_CREATED, .number = 0}},
        .puts = {{key, cluster->address, .lease = cluster->lease}},
    };
    enum status st = etcd_txn(election->etcd, &txn, election->ttl_ms);
    if (st == ST_NOT_FOUND)
        drop_lease(election, "the lease expired in etcd");
    /* What came of it is seen at the next look: at once, but where it was certainly not done, and
     * asked for again and again it would be a load. */
    if (!st || st == ST_OUTCOME_UNKNOWN)
        thread_wake(&cluster->threads[ELECTION]);
}

/* The key is ours, nobody else can append, and all of the log is applied. */
static void begin_term(struct election *election, uint64_t head)
{
    struct master *master = election->cluster->master;
    election->begun = election->term;
    volumes_will_be_claimed(master->volumes);
    index_begin_term(master->index, (uint64_t)election->term);
    log_event(LOG_INFO, "lead", "event=term-begun term=%" PRId64 " head=%" PRIu64, election->term,
              head);
}

/* Also without a lease: clients want to know who writes, and readers how far the log is. */
static void poll_leader(struct election *election)
{
    struct cluster *cluster = election->cluster;
    struct index *index = cluster->master->index;
    struct oplog_view view;
    /* What is applied was in the log before, so a head that is read now cannot be lower. */
    uint64_t applied = index_sequence(index);
    bool following = cluster->state == FOLLOWER_ACTIVE;
    enum status st = oplog_look(&cluster->keys, election->etcd, election->ttl_ms / 2, &view);
    /* ST_CORRUPT means that the log has no head, which is normal until the log is created. */
    etcd_note_emptied(following && st == ST_CORRUPT);
    if (st)
        return;
    if (view.head < applied) {
        follower_note_rollback(cluster, view.head);
        /* Not even our lease means anything there: it may be one of then. */
        if (election->begun)
            drop_lease(election, "etcd was rolled back");
        return;
    }
    (void)pthread_mutex_lock(&cluster->lock);
    memcpy(cluster->leader, view.writer, sizeof cluster->leader);
    (void)pthread_mutex_unlock(&cluster->lock);
    cluster->polled_ms = loop_now_ms();
    follower_note_head(cluster, view.head);
    /* The key is ours by its lease, not by its value: a campaign whose answer was lost is seen
     * here, and so is a master that has taken our address. */
    election->term = cluster->lease && view.lease == cluster->lease ? view.term : 0;
    /* An index that lacks entries would keep everybody waiting, if it got the key, until it has
     * them. Nobody writes meanwhile, so whoever has all of them is there sooner. */
    bool up_to_date = index_sequence(index) == view.head;
    if (election->begun && election->begun != election->term)
        drop_lease(election, "the leader key is gone");
    else if (election->begun && index_term(index) != (uint64_t)election->begun)
        drop_lease(election, "the index ended the term");
    else if (election->term && !election->begun && up_to_date)
        begin_term(election, view.head);
    else if (!view.writer[0] && up_to_date && cluster->lease && cluster->state == FOLLOWER_ACTIVE)
        campaign(election);
}

/* The lease comes before the look, so that what the look finds is judged by one that is known to be
 * alive. */
void *election_run(void *arg)
{
    struct cluster *cluster = arg;
    struct election election = {.cluster = cluster,
                                .etcd = cluster->etcds[ELECTION],
                                .ttl_ms = (cluster->config->session_ttl_ms + 999) / 1000 * 1000};
    bool soon = true;
    while (!thread_pause(&cluster->threads[ELECTION], soon ? SOON_MS : POLL_MS)) {
        renew_lease(&election);
        poll_leader(&election);
        soon = election.term && !election.begun;
    }
    etcd_resume(election.etcd); /* others need not wait for the lease to expire */
    if (cluster->lease)
        drop_lease(&election, "this master is stopping");
    return NULL;
}
