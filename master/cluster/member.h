/*
 * What the threads of one of several masters share. All of them block on etcd, so each has a client
 * of its own; the index' committer is the fifth, which appends (cluster.c).
 */
#ifndef LARDER_MASTER_MEMBER_H
#define LARDER_MASTER_MEMBER_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/base/thread.h"
#include "master/cluster/cluster.h"
#include "master/cluster/oplog.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"

/* In the order in which they end. The lease first: while this master has it nobody writes, and the
 * last sync may take its time. */
enum cluster_thread { ELECTION, LOG_GC, READ_INDEX, FOLLOWER, THREAD_COUNT };

enum follower_state {
    FOLLOWER_ATTACHING, /* etcd has not answered yet */
    FOLLOWER_ACTIVE,    /* it has what a member has, or will have soon */
    FOLLOWER_JOINING,   /* waits for a checkpoint: what it has is old */
    FOLLOWER_EMPTY,     /* the same, and it has nothing at all */
    FOLLOWER_REFUSED    /* the index does not belong to this store; for ever */
};

enum { LOG_MARKS = 32 };

struct cluster {
    const struct config *config;
    struct master *master; /* which has the index */
    struct oplog_keys keys;
    char address[CLUSTER_ADDRESS_MAX]; /* ours */
    struct index_log log;
    struct etcd *etcd; /* the committer's */
    struct thread threads[THREAD_COUNT];
    struct etcd *etcds[THREAD_COUNT]; /* theirs; NULL: it was not started */

    /* For all to read at any time. */
    _Atomic int64_t lease;           /* election.c's; 0: none */
    _Atomic uint64_t lease_until_ms; /* it cannot have expired before */
    _Atomic uint64_t polled_ms;      /* when it was seen who writes; 0: never */
    _Atomic uint64_t head;           /* the log is known to have come so far */
    _Atomic enum follower_state state;
    _Atomic bool caught_up;  /* it was at the end of the log, since it is REPLICA_GOING */
    _Atomic uint64_t synced; /* up to here the index is on the disk */
    /* The size of the entries that were applied since the last sync. */
    _Atomic uint64_t unsynced_bytes;

    pthread_mutex_t lock;                   /* guards what follows */
    char leader[CLUSTER_ADDRESS_MAX];       /* "": nobody */
    struct read_index_wait *awaiting_head;  /* for the head */
    struct read_index_wait *awaiting_index; /* until the index has come so far */

    /* log_gc.c: ends of entries, the last ones with --log-retain bytes between them. */
    uint64_t marks[LOG_MARKS];
    size_t oldest_mark;
    uint64_t unmarked_bytes; /* of entries behind the last mark, the last sync */
    struct buf members;      /* as they last told of themselves: the inside of a JSON array */
};

/* What the threads do; `arg` is the cluster. */
void *election_run(void *arg);
void *follower_run(void *arg);
void *read_index_run(void *arg);
void *log_gc_run(void *arg);

/* Our lease; 0 where there is none, or it may have expired. */
int64_t election_lease(struct cluster *cluster);
/* Compares the index with PREFIX/store; where there is none yet, publishes the index as the store.
 * A blank index becomes one of the store, if that was blank itself when it was published. What it
 * finds is in *state, REPLICA_REFUSED is logged with what can be done. ST_UNAVAILABLE: etcd does
 * not answer, nothing is known. */
enum status follower_attach(struct cluster *cluster, struct etcd *etcd,
                            enum follower_state *state) MUST_CHECK;
/* The log ends before what the index has: etcd was set back. Refuses the index from now on. */
void follower_note_rollback(struct cluster *cluster, uint64_t head);
/* The log has come to this sequence: fetch until there, without pause. */
void follower_note_head(struct cluster *cluster, uint64_t head);
/* For people, and for who looks for a checkpoint. */
const char *follower_role(struct cluster *cluster);

/* The index has come to this sequence. */
void read_index_applied(void *cluster, uint64_t sequence);
/* Tells all who wait that it was in vain. */
void read_index_end(struct cluster *cluster);

/* An entry of so many bytes, with `last` the sequence of its last change, was applied. */
void log_gc_count(struct cluster *cluster, uint64_t last, size_t bytes);

#endif
