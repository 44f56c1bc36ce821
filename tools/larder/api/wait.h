/*
 * Waiting for what the master does by itself: sweeps, audits, repairs, the removal of old copies.
 * All waits end at a signal (interrupt.h), which must be watched for. A master that is started
 * again meanwhile is waited for.
 */
#ifndef LARDER_TOOLS_WAIT_H
#define LARDER_TOOLS_WAIT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/shard_map.h"
#include "tools/larder/api/client.h"

struct progress;

/* What /admin/status says of it. */
struct watch_state {
    uint64_t work, settled; /* keys with work of any kind; those settled so far */
    uint64_t queue;         /* keys that need repair, as of the last round */
    uint64_t unrepairable;  /* of those, the keys that cannot be repaired without an operator */
    uint64_t rounds;        /* through all of the work */
    uint64_t replicas;
    bool sweeping, auditing;
    bool restored; /* the master does none of this for as long as its index is */
    uint64_t sweep_keys, sweep_flagged, sweep_finished;
    bool counting;      /* the master has not counted the replicas of all keys yet */
    uint64_t counted;   /* keys so far */
    uint64_t below;     /* under-replicated keys, including the store's own */
    uint64_t count_age; /* in seconds, rounded down */
    uint64_t audit_keys, audit_suspects, audit_files, audit_orphans;
    /* Of a store with shards: */
    bool moving;    /* keys are, between them */
    bool disturbed; /* they have moved, or a shard was restarted, since the wait began */
    uint64_t list;  /* its number, when the wait began */
    uint64_t shard_rounds[SHARDS_MAX]; /* of each, when `rounds` last rose */
};

/* Asks for a page until the master answers, for a minute at most. The JSON is the caller's. Has
 * said why not, but for ST_CLOSED: a signal. */
enum status watch_fetch(struct client *client, const char *path, struct json **json) MUST_CHECK;

/* Reads the "census" of /admin/status: the number of under-replicated keys, including the store's
 * own, and whether that number is still incomplete. */
uint64_t watch_below(const struct json *status) MUST_CHECK;
bool watch_is_counting(const struct json *status) MUST_CHECK;

/* The worst of /admin/status; NULL: it has none. */
const char *watch_problem(const struct json *status);
/* Appends its "move" as a sentence: "shard 2 joins: …". */
void watch_tell_move(struct buf *out, const struct json *move);

enum watch_end {
    WATCH_DONE,
    WATCH_STUCK,       /* it does not go on */
    WATCH_INTERRUPTED, /* a signal came */
    WATCH_FAILED       /* said */
};

/* Something that goes on by itself, to be waited for. */
struct watch_job {
    const char *label, *unit; /* of its progress; NULL: it has none */
    /* How much is left to do, as of a state that was just looked at; 0: nothing, below 0: it cannot
     * be told (said). Tells the progress. */
    int64_t (*left)(void *arg, const struct watch_state *state, struct progress *progress);
    void *arg;
    const char *what;     /* is left: "keys still need repair"; NULL: it is never given up */
    uint64_t patience_ms; /* for how long `left` may stand still; then WATCH_STUCK (said) */
};

/* Until nothing is left; *state is the last one. A master that does not answer is asked again for
 * up to a minute. `client` NULL: others are at it, and the master is not asked. */
enum watch_end watch_wait(struct client *client, const struct watch_job *job,
                          struct watch_state *state) MUST_CHECK;

/* Until no key needs repair any more, with progress. WATCH_STUCK (said): their number has not
 * shrunk for `patience_ms`, or there are fewer volumes than copies, or only keys without an intact
 * replica are left. */
enum watch_end watch_repairs(struct client *client, uint64_t stall_limit_ms) MUST_CHECK;

/* Waits until the master has counted the replicas of all keys, for at most `most_ms`. Returns false
 * if it is still counting. */
bool watch_count(struct client *client, uint64_t timeout_ms) MUST_CHECK;

/* Until the master has nothing to do at all, so old copies are gone; for `most_ms` at most. */
enum watch_end watch_settle(struct client *client, uint64_t timeout_ms) MUST_CHECK;

#endif
