/*
 * Several masters as a whole: this master's share of a store whose changes are ordered by a log in
 * etcd (larder-design(7), 'Several masters'). Where there is one master only there is no struct
 * cluster: functions that take NULL say what holds then.
 */
#ifndef LARDER_MASTER_CLUSTER_H
#define LARDER_MASTER_CLUSTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/loop.h"
#include "common/base/status.h"

struct buf;
struct cluster;
struct config;
struct index;
struct index_log;
struct master;

/* From the options; nothing is started. What is wrong with them is logged. */
enum status cluster_new(struct cluster **to, const struct config *config,
                        struct master *master) MUST_CHECK;
/* For the index: it must be opened with this, and after it cluster_start() be called. */
const struct index_log *cluster_log(struct cluster *cluster);
/* Attaches the index to the store, and takes part from now on; `port` is where this master listens.
 * ST_FOREIGN: the index is refused (logged). etcd need not answer. */
enum status cluster_start(struct cluster *cluster, uint16_t port) MUST_CHECK;
/* Ends the threads, in a few seconds whatever etcd does; who waits is told so, on loops that still
 * run. The index' committer must have ended before. What is below may still be asked. */
void cluster_stop(struct cluster *cluster);
/* When the loops have ended. */
void cluster_free(struct cluster *cluster);

/* --- any thread --- */

enum { CLUSTER_ADDRESS_MAX = 280 }; /* "host:port" of a master */

/* True where this master may change the index and volumes at this moment (context.h has the
 * question for who does not know whether there are several). */
bool cluster_may_write(struct cluster *cluster);
/* … and volumes may be told to change something: its turn has begun (health.c). */
bool cluster_has_epoch(struct cluster *cluster);
/* The term in which it writes; 0: it does not. */
uint64_t cluster_term(struct cluster *cluster);
/* Another master that may; false where none is known. */
bool cluster_leader(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX]);
/* Why it has no index that could be read, not even an old one; NULL where it has. */
const char *cluster_why_void(struct cluster *cluster);
/* True as long as it is not known whether its index belongs to the log: not for linearizable reads.
 */
bool cluster_is_attaching(struct cluster *cluster);
/* ST_OK where this master can serve: it knows a writer, and has followed the log. */
enum status cluster_ready(struct cluster *cluster) MUST_CHECK;
/* True where etcd has answered within the last seconds; else only stale reads are served. */
bool cluster_hears_etcd(struct cluster *cluster);

/* A read that waits. The struct is the caller's, and stays untouched by it until `through` runs, on
 * `loop`, never before the call returned: ST_OK, or ST_LAGGING after 5 s at most. */
struct read_index_wait {
    struct loop *loop;
    void (*through)(void *arg, enum status st);
    void *arg;
    /* read_index.c's own: */
    uint64_t sequence, until_ms;
    enum status st;
    struct loop_message message;
    struct read_index_wait *next;
};
/* Until the index has everything that was in the log when this was called, and what belongs to
 * sequence `least`, whichever is more. */
void read_index_pass(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence);
/* Until the index has come to `least`. */
void read_index_reach(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence);

/* Appends "cluster":{…} as a member of a JSON object, with a comma behind it; nothing for NULL. */
void cluster_json(struct cluster *cluster, struct buf *out);
void cluster_metrics(struct cluster *cluster, struct buf *out);

#endif
