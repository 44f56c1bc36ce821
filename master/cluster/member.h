/*
 * The state shared by the threads that make this master a member of a cluster. This header is
 * private to master/cluster.
 *
 * election.c, member_keys.c, log_gc.c, follower.c, handover.c and maintenance.c each run a thread,
 * and read_index.c runs two. In addition, the index's committer thread appends to the log
 * (cluster.c). The threads block on etcd, so each has its own client. etcd_health.c and
 * lease_keeper.c each run one more thread for each member of etcd.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/base/thread.h"
#include "common/protocol/read_slots.h"
#include "common/protocol/reports/store_status.h"
#include "master/cluster/cluster.h"
#include "master/cluster/oplog.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"

/* The threads, in the order in which they are stopped. The election thread stops first, because no
 * other master can become the leader while it holds the lease. The lease is thus released before
 * the LOG_GC thread's final sync of the index, which can be slow. */
enum cluster_thread {
    ELECTION,
    MAINTENANCE,
    HANDOVER,
    MEMBER_KEYS,
    LOG_GC,
    SLOT_READS,
    READ_INDEX,
    FOLLOWER,
    THREAD_COUNT
};

enum follower_state {
    FOLLOWER_ATTACHING, /* the index has not been compared with the log yet */
    FOLLOWER_ACTIVE,    /* the index follows the log, but may still be catching up */
    FOLLOWER_JOINING,   /* the index is outdated and needs a checkpoint */
    FOLLOWER_EMPTY,     /* the index is empty and needs a checkpoint */
    FOLLOWER_REFUSED    /* the index does not belong to this log; this state is final */
};

enum { LOG_MARKS = 32 };

struct etcd_probe;
struct etcd_response;
struct http_fetcher;

struct cluster {
    const struct config *config;
    struct master *master; /* the master, which owns the index */
    struct oplog_keys keys;
    char address[CLUSTER_ADDRESS_MAX]; /* this master's address */
    /* The wildcard address that an earlier release published for this master, or "". */
    char former_address[CLUSTER_ADDRESS_MAX];
    struct index_log log;
    struct etcd *etcd; /* the committer thread's client */
    struct thread threads[THREAD_COUNT];
    struct etcd *etcds[THREAD_COUNT]; /* each thread's client; NULL if it was not started */
    struct etcd_probe *probes;        /* one for each URL in --cluster */
    struct lease_keeper *keepers;     /* likewise; see lease_keeper.h */
    /* The clients with which the HANDOVER, READ_INDEX and SLOT_READS threads ask the leader. */
    struct http_fetcher *handover_fetcher, *head_fetcher, *slots_fetcher;

    /* Any thread may read these members without the lock. */
    _Atomic int64_t lease;           /* the ID of this master's lease, or 0 */
    _Atomic uint64_t lease_until_ms; /* the lease is certainly valid until this time */
    _Atomic uint64_t polled_ms;      /* when the leader key was last read; 0 if never */
    _Atomic uint64_t head;           /* the highest sequence number known to be in the log */
    _Atomic uint64_t *unanswered_ms; /* see etcd_new() */
    _Atomic int64_t leader_lease;    /* the lease of the leader key, or 0 */
    _Atomic int64_t revision;        /* etcd's revision at the last poll; 0 if that failed */
    _Atomic uint64_t led_ms;         /* when there last was a leader, or when this master started */
    _Atomic uint64_t proposed; /* the end of the last entry that this leader may have appended */
    struct read_slots slots;   /* what this leader's entries have changed */
    _Atomic uint64_t avoids_leader_ms;    /* reads do not ask the leader until this time */
    _Atomic uint64_t read_lease_until_ms; /* see election_has_read_lease() */
    _Atomic size_t rank; /* the number of masters whose position keys come before this one's */
    _Atomic size_t member_count; /* the number of masters in `members` */
    _Atomic enum follower_state state;
    _Atomic bool read_index_sleeps; /* a read that begins to wait must wake the thread READ_INDEX */
    _Atomic bool space_alarm;       /* true if the last healthy member of etcd reported its quota */
    _Atomic bool parked;            /* see election_is_parked() */
    _Atomic bool read_lease_wanted; /* true once a request has asked for the next poll */
    _Atomic bool must_trim; /* true while etcd is too full to keep entries for other masters */
    /* true while etcd has no log, and --cluster-join forbids creating it */
    _Atomic bool awaits_log;
    _Atomic bool awaits_upgrade; /* true while a master of a refused release delays attaching */
    /* true if the index has reached the head since the last change of state */
    _Atomic bool caught_up;
    _Atomic bool has_synced; /* true once `synced` has been set */
    _Atomic uint64_t synced; /* the sequence number up to which the index is on disk */
    /* The size of the entries that were applied since the last sync. */
    _Atomic uint64_t unsynced_bytes;

    pthread_mutex_t lock;                    /* protects the members below */
    char leader[CLUSTER_ADDRESS_MAX];        /* the leader's address; "" if there is no leader */
    struct read_index_wait *awaiting_leader; /* writes that wait for a leader */
    struct read_index_wait *awaiting_slot;   /* reads that wait for their slot's last change */
    struct read_index_wait *awaiting_head;   /* reads that wait for the head to be fetched */
    struct read_index_wait *awaiting_index;  /* reads that wait for the index to catch up */

    /* Points in the log, in a ring buffer. Each is the last sequence number of an entry. They are
     * spaced so that about --log-retain bytes of the log follow the oldest one. */
    uint64_t marks[LOG_MARKS];
    size_t oldest_mark;
    uint64_t unmarked_bytes; /* the size of the entries after the newest mark */
    struct buf members;      /* the masters' published status, as a JSON array without brackets */
    struct buf masters;      /* the same masters, as an array of struct cluster_master */
    struct buf difference;   /* how their options differ; empty if they agree */
    uint64_t difference_ms;  /* when they began to differ */
    /* The masters that peer_check.c cannot reach, in CLUSTER_ADDRESS_MAX bytes each. */
    struct buf unreachable;
    struct buf checkers;        /* Likewise, the masters whose checks have arrived here. */
    enum release worst_release; /* see cluster_worst_release() */
    char worst_master[CLUSTER_ADDRESS_MAX];
    struct buf known_masters; /* an array of addresses; see cluster_known_master() */
};

/* The main functions of the threads. `arg` is the cluster. */
void *election_run(void *arg);
void *follower_run(void *arg);
void *read_index_run(void *arg);
void *slot_reads_run(void *arg);
void *member_keys_run(void *arg);
void *log_gc_run(void *arg);
void *handover_run(void *arg);
void *maintenance_run(void *arg);

/* Sends a GET to another master. Returns the HTTP status, or 0 if there was no response. */
int handover_ask(struct http_fetcher *fetcher, const char *address, const char *path, unsigned ms);

/* Returns this master's lease, or 0 if there is none or it may have expired. */
int64_t election_lease(struct cluster *cluster);
/* Returns true if this master's read lease lasts beyond `ms`, which is by clock_boot_ms(). If it
 * ends soon after that time, or has ended, asks for a poll, after which the HANDOVER thread is
 * woken. */
bool election_leads_at(struct cluster *cluster, uint64_t ms);
/* Notes that a request to etcd, which was sent at that time, has found this master's leader key. */
void election_extend_read_lease(struct cluster *cluster, uint64_t sent_ms);
/* Returns true if no other master can have appended to the log since this one became the leader. */
bool election_has_read_lease(struct cluster *cluster);
/* Returns true if this master's term has ended while etcd is at its quota. It then keeps the leader
 * key and refuses writes, because a full etcd would let nobody be elected. */
bool election_is_parked(struct cluster *cluster);
/* Compares the index with PREFIX/store, and sets *state to the result. If that key does not exist,
 * creates the log from this index, or returns ST_UNAVAILABLE with --cluster-join. An empty index
 * adopts the store's ID if the store also began empty. A refusal is logged with advice. Returns
 * ST_UNAVAILABLE if etcd does not respond. */
[[nodiscard]] enum status follower_attach(struct cluster *cluster, struct etcd *etcd,
                                          enum follower_state *state);
/* Refuses the index permanently, because etcd was rolled back and the log now ends at `head`,
 * before the index does. */
void follower_note_rollback(struct cluster *cluster, uint64_t head);
/* Records that the log has reached `head`, and wakes the follower thread if the index is behind. */
void follower_note_head(struct cluster *cluster, uint64_t head);
/* Returns this master's role. It appears in status output, and other masters use it to
 * choose the source of a checkpoint. */
enum cluster_role follower_role(struct cluster *cluster);

/* Releases the reads that were waiting for the index to reach `sequence`. `arg` is the struct
 * cluster. */
void read_index_applied(void *arg, uint64_t sequence);
/* Posts the result to the event loop of `wait`, which must be on no list, and must not be touched
 * afterwards. */
void read_index_finish(struct read_index_wait *wait, enum status st);
/* Fails all waiting reads with ST_LAGGING. */
void read_index_end(struct cluster *cluster);

[[nodiscard]] enum status etcd_health_start(struct cluster *cluster);
/* Probes all members now, so that a request that times out knows which one to try next. */
void etcd_health_wake(struct cluster *cluster);
/* If this master's disk is slow and etcd's leader is on the same host, asks it to hand over to
 * another member. Returns true if it has done so. */
bool etcd_health_move_leader(struct cluster *cluster, struct etcd *etcd);
/* Returns true if etcd has several endpoints, and endpoint `i` was its leader at the last probe. */
bool etcd_health_leads_others(struct cluster *cluster, size_t i);
void etcd_health_stop(struct cluster *cluster);
void etcd_health_free(struct cluster *cluster);
/* Sets `cluster.etcd`. */
void etcd_health_fill_status(struct cluster *cluster, struct store_status *status);

/* Writes the value of this master's key in PREFIX/members/ to the empty buffer `out`. */
void roll_call_describe(struct cluster *cluster, uint64_t synced, struct buf *out);
/* Replaces the list of running masters with the keys in PREFIX/members/. */
void roll_call_update(struct cluster *cluster, const struct etcd_response *members);

/* Records that an entry of size `bytes` was applied. `last` is the sequence number of its last
 * change. */
void log_gc_count(struct cluster *cluster, uint64_t last, size_t bytes);

/* Returns true if the link to any member of etcd is congested (http_congestion.h). */
bool cluster_is_congested(const struct cluster *cluster);
