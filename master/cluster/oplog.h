/*
 * The log in etcd that orders the changes of a master cluster (larder-protocol(7), 'Log in etcd').
 * Each change has a sequence number. An entry holds one or more consecutive changes, and the head
 * is the sequence number of the last change in the log.
 *
 * Functions that take an etcd client block until it responds or times out. Only one append may be
 * in progress at a time, because two could reach etcd in the wrong order.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/entry.h"
#include "master/cluster/cluster.h"

struct etcd;

enum { OPLOG_PREFIX_MAX = 200, OPLOG_KEY_MAX = OPLOG_PREFIX_MAX + 320 };

/* The etcd keys under the cluster's prefix. Each `…_end` member is the exclusive end of a range. */
struct oplog_keys {
    char store[OPLOG_KEY_MAX], head[OPLOG_KEY_MAX], leader[OPLOG_KEY_MAX];
    char log[OPLOG_KEY_MAX], log_end[OPLOG_KEY_MAX];
    char members[OPLOG_KEY_MAX], members_end[OPLOG_KEY_MAX];
    char positions[OPLOG_KEY_MAX], positions_end[OPLOG_KEY_MAX];
};

/* Builds the keys. Returns false if the prefix is too long. */
[[nodiscard]] bool oplog_keys_init(struct oplog_keys *keys, const char *prefix);
/* Builds the key of the entry whose first change has sequence number `first`. */
void oplog_entry_key(const struct oplog_keys *keys, uint64_t first, char key[OPLOG_KEY_MAX]);

/* Reads the head as of an etcd revision, or linearizably if `revision` is 0. Returns ST_UNAVAILABLE
 * if etcd does not respond, ST_CORRUPT if there is no valid head, or ST_PEER if the revision has
 * been compacted. */
[[nodiscard]] enum status oplog_head(const struct oplog_keys *keys, struct etcd *etcd,
                                     int64_t revision, unsigned ms, uint64_t *head);

/* The leader and the head at a single moment. If the view names this master as the leader, its head
 * includes every entry of earlier leaders, because they can no longer append. */
struct oplog_view {
    char leader[CLUSTER_ADDRESS_MAX]; /* the leader's address; "" if there is no leader */
    int64_t term;                     /* the create revision of PREFIX/writer */
    int64_t lease;
    uint64_t head;
    int64_t revision; /* etcd's revision; 0 if the view could not be read */
};
/* Reads the view linearizably, and returns the same errors as oplog_head(). `view` is zeroed or
 * holds an earlier view, which saves a request if nothing in etcd has changed. */
[[nodiscard]] enum status oplog_update_view(const struct oplog_keys *keys, struct etcd *etcd,
                                            unsigned ms, struct oplog_view *view);

/* The term and lease that entitle a master to append. */
struct oplog_leadership {
    int64_t term, lease;
    /* Called before each attempt. `again` is true for a retry, in which case the function should
     * pause briefly. It returns false if the lease may have expired or the term has ended. */
    bool (*may_try)(void *arg, bool again);
    void *arg;
};

/* Appends an entry, provided that the head is still `entry->first - 1`. Fills in `entry->term`, and
 * `entry->token` with random bytes that identify this append. If a response is lost, retries for a
 * few seconds while the leadership holds. Returns:
 *   ST_OK               The entry is in the log.
 *   ST_NOT_LEADER       It never will be: the leadership has ended, or the head has moved.
 *   ST_NO_SPACE         It never will be: etcd is out of space.
 *   ST_PEER             It never will be: etcd rejected it for another reason.
 *   ST_OUTCOME_UNKNOWN  The retries ended before the outcome was known.
 *   ST_TOO_LARGE, ST_INTERNAL  Nothing was sent. */
[[nodiscard]] enum status oplog_append(const struct oplog_keys *keys, struct etcd *etcd,
                                       const struct oplog_leadership *leadership,
                                       struct entry *entry);

enum { OPLOG_FETCH = 16 }; /* the most entries in one fetch; each is at most 1 MiB */

/* Fetches entries starting at sequence number `from`, and calls `fn` for each. If `fn` fails, stops
 * and returns its status. `local` allows a stale read from a single etcd member. Sets *count to the
 * number of entries fetched, and *revision to etcd's revision. Returns ST_UNAVAILABLE if etcd does
 * not respond, or ST_CORRUPT, which is logged, for an invalid entry. */
[[nodiscard]] enum status
oplog_fetch(const struct oplog_keys *keys, struct etcd *etcd, uint64_t from, bool local,
            enum status (*fn)(void *arg, const struct entry *entry, size_t size), void *arg,
            size_t *count, int64_t *revision);

/* Reads the entry that starts at sequence number `first`, which must not be beyond the head.
 * `entry` is valid until the client's next request. Returns ST_NOT_FOUND if that part of the log
 * has been deleted, ST_CONFLICT if no entry starts there, or the errors of oplog_fetch(). */
[[nodiscard]] enum status oplog_find(const struct oplog_keys *keys, struct etcd *etcd,
                                     uint64_t first, struct entry *entry);
