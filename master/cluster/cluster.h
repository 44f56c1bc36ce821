/*
 * A master cluster is a group of masters that keep copies of one index. A log in etcd orders all
 * changes. One master, the leader, appends to the log, and the followers apply it
 * (larder-design(7), 'Several masters').
 *
 * A store with a single master has no struct cluster. cluster_log(), cluster_stop(),
 * cluster_free(), cluster_ready(), cluster_fill_status() and cluster_metrics() accept NULL for that
 * case.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/loop.h"
#include "common/base/release.h"
#include "common/base/status.h"
#include "common/protocol/reports/store_status.h"
#include "master/cluster/sickness.h"

struct buf;
struct store_status;
struct cluster;
struct config;
struct index_log;
struct master;

/* Creates a cluster from the options, without starting anything. Invalid options are logged. */
[[nodiscard]] enum status cluster_new(struct cluster **to, const struct config *config,
                                      struct master *master);
/* Returns the log with which the index must be opened. Call cluster_start() once the index is
 * open. */
const struct index_log *cluster_log(struct cluster *cluster);
/* Attaches the index to the log and starts the cluster's threads. `port` is the port on which this
 * master listens. Returns ST_FOREIGN, and logs the reason, if the index is refused. It succeeds
 * even if etcd does not respond. */
[[nodiscard]] enum status cluster_start(struct cluster *cluster, uint16_t port);
/* Stops the threads within a few seconds, even if etcd hangs, and fails all waiting reads. The
 * event loops must still be running, and the index's committer must have stopped. The query
 * functions below remain usable. */
void cluster_stop(struct cluster *cluster);
/* Frees the cluster. The event loops must have stopped. */
void cluster_free(struct cluster *cluster);

/* --- queries, from any thread --- */

enum { CLUSTER_ADDRESS_MAX = 280 }; /* the buffer size for a master's "host:port" */

/* Returns true if this master is the leader, and so may change the index. Code that also runs
 * without a cluster uses master_may_write() instead, which in a cluster calls the stricter
 * cluster_has_epoch(). */
bool cluster_may_write(struct cluster *cluster);
/* Returns true if this master is the leader and its epoch has begun, so that it may send changes to
 * volume servers. */
bool cluster_has_epoch(struct cluster *cluster);
/* Returns this master's term as the leader, or 0 if it is not the leader. */
uint64_t cluster_term(struct cluster *cluster);
/* Copies the leader's address. Returns false if the leader is unknown or is this master. */
bool cluster_leader(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX]);
/* Returns the reason why this master has no readable index, not even an outdated one. Returns NULL
 * if it has one. */
const char *cluster_why_no_index(struct cluster *cluster);
/* Returns true if that reason is only that no other master has provided the index yet. */
bool cluster_awaits_index(struct cluster *cluster);
/* Returns true until the index has been compared with the log. Linearizable reads must not be
 * served before that. */
bool cluster_is_attaching(struct cluster *cluster);
/* Returns ST_OK if this master can serve requests. Returns ST_LAGGING if it has not caught up with
 * the log, or ST_NOT_LEADER if no leader is known. */
[[nodiscard]] enum status cluster_ready(struct cluster *cluster);
/* Returns true if this master has read the leader key and the head of the log from etcd in the last
 * few seconds. While those reads fail, the master can serve only stale reads. */
bool cluster_reaches_etcd(struct cluster *cluster);
/* Returns true if etcd is at its quota. */
bool cluster_etcd_is_full(struct cluster *cluster);
/* Returns true if the index follows the log, and the log has entries that it lacks. */
bool cluster_is_behind(struct cluster *cluster);
/* Returns true if this master's checks of another one keep failing (peer_check.h). */
bool cluster_cannot_reach(struct cluster *cluster, const char *address);
/* Returns true from the start until this master has first read the leader key, unless a request to
 * etcd has failed. */
bool cluster_is_starting(struct cluster *cluster);
/* Returns true if another master of the cluster is known to be running. Accepts NULL. */
bool cluster_has_other_masters(struct cluster *cluster);
/* Returns the worst release among the masters, and copies the address of a master that has it. An
 * offline master counts as RELEASE_UNKNOWN unless it has run this release. If all are current, or
 * if etcd has not been read yet, the address is "". Accepts NULL. */
enum release cluster_worst_release(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX]);

/* A member of etcd, as it was at most about 3 seconds ago. */
struct cluster_etcd {
    const char *url;  /* its entry in --cluster */
    bool healthy;     /* it has just served a read, which needs a quorum */
    char version[32]; /* "" if it has never responded */
};
/* Copies the member with the `i`th URL in --cluster. Returns false if there is none. Accepts
 * NULL. */
bool cluster_etcd_member(struct cluster *cluster, size_t i, struct cluster_etcd *member);

/* A running master. One that has failed stays on the list for --session-ttl, and the list does not
 * change while etcd has no quorum. */
struct cluster_master {
    char address[CLUSTER_ADDRESS_MAX];
    enum cluster_role role;
    bool has_index; /* its index follows the log, so it can become the leader */
    struct sickness sickness;
    uint64_t certificate_expires; /* the result of tls_expiry_announced() on that master */
    /* A master that cannot reach this one although both work otherwise, or "". */
    char unreachable_from[CLUSTER_ADDRESS_MAX];
};
/* Copies the `i`th running master, which may be this one. Returns false if there is none. Accepts
 * NULL. */
bool cluster_running_master(struct cluster *cluster, size_t i, struct cluster_master *master);
/* Copies the address of the `i`th master, running or not, for which etcd keeps the log. Returns
 * false if there is none. */
bool cluster_known_master(struct cluster *cluster, size_t i, char address[CLUSTER_ADDRESS_MAX]);

/* Returns true if the running masters have disagreed for 10 seconds about an option that must be
 * the same on all. `text` is then like "b:3000 runs with --replicas=2, but a:3000 with
 * --replicas=3", and otherwise "". Accepts NULL. */
enum { CLUSTER_DIFFERENCE_MAX = 448 };
bool cluster_options_differ(struct cluster *cluster, char text[CLUSTER_DIFFERENCE_MAX]);

/* A read that waits for the index to catch up. The caller owns the struct, and must not touch it
 * until `done` runs on `loop`. The status is ST_OK, or ST_LAGGING after at most 10 seconds. */
struct read_index_wait {
    struct loop *loop;
    void (*done)(void *arg, enum status st);
    void *arg;
    uint64_t waited_ms; /* The time already spent waiting, which counts towards CLUSTER_HOLD_MS. */
    unsigned slot;      /* The slot (read_slots.h) if one object is read, otherwise 0. */
    /* Private to read_index.c and handover.c: */
    uint64_t sequence, until_ms;
    uint64_t arrived_ms; /* when a write arrived, by clock_boot_ms() */
    uint64_t requested;  /* the sequence number that the caller asked for */
    bool leased;         /* `sequence` is the end of an append that may still fail */
    enum status st;
    struct loop_message message;
    struct read_index_wait *next;
};
/* Returns true if a linearizable read in this slot need not wait, which is usual on the leader. */
bool read_index_is_current(struct cluster *cluster, unsigned slot);
/* Waits until the index has applied everything that was in the log at the time of the call and that
 * concerns `wait->slot`, and has also reached `sequence`. */
void read_index_pass(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence);
/* Waits until the index has reached `sequence`. */
void read_index_reach(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence);

/* A follower gets the head of the log with GET /admin/health?HEAD_PARAMETER. The leader waits as
 * for a read, and responds with HEADER_LOG_HEAD, whose value read_index_describe() formats. */
#define HEAD_PARAMETER "log-head"
enum { HEAD_TEXT = 48 };
const char *read_index_describe(struct cluster *cluster, char text[HEAD_TEXT]);
/* Appends the header's value for a request whose parameter lists slots. The leader sends it without
 * waiting. Returns false if the list is invalid, or if this master has no read lease. */
bool read_index_describe_slots(struct cluster *cluster, const char *list, struct buf *out);

/* Returns true if this master has its epoch, and has a read lease to show that it is still the
 * leader. A write needs both, because its response may depend on the index alone, like a 404. */
bool handover_may_skip(struct cluster *cluster);
/* Holds a write until a leader can take it, or for about CLUSTER_HOLD_MS. `done` gets an error if
 * this master could not confirm that it still leads, and must otherwise check who the leader is.
 * Call this unless handover_may_skip() is true. */
enum { CLUSTER_HOLD_MS = 10000 };
void handover_await(struct cluster *cluster, struct read_index_wait *wait);
/* Returns the status for a write that can be neither handled nor passed on: ST_NO_SPACE if only
 * etcd's quota keeps this master from writing, and otherwise ST_NOT_LEADER. */
[[nodiscard]] enum status cluster_refusal(struct cluster *cluster);
/* Returns this master's "host:port". */
const char *cluster_address(const struct cluster *cluster);

/* Sets the member `cluster`. Does nothing if `cluster` is NULL. */
void cluster_fill_status(struct cluster *cluster, struct store_status *status);
void cluster_metrics(struct cluster *cluster, struct buf *out);
