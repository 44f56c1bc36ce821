/*
 * Waits for the master's background work: repairs, the removal of old replicas, sweeps (searches of
 * the index for keys to repair) and audits (comparisons of the index with the volumes). A wait
 * survives a restart of the master, and ends when a signal arrives. Call interrupt_watch() first.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/placement/shard_map.h"
#include "tools/larder/api/client.h"

struct progress;
struct store_status;
struct volume_list;

/* The state of the background work, as /admin/status reports it. A round is one pass of the
 * master's janitor over all keys that have work. */
struct wait_state {
    /* `work` is the number of keys that have work of any kind. `settled` is the number of keys
     * whose work the janitor has completed since the master started. */
    uint64_t work, settled;
    uint64_t queue; /* The number of keys that need repair, as of the last round. */
    /* The number of keys in `queue` that cannot be repaired without an operator. */
    uint64_t unrepairable;
    uint64_t rounds; /* The number of completed rounds. */
    uint64_t replicas;
    bool sweeping, auditing;
    /* Whether the index was restored from a backup or is an outdated copy. The master then does no
     * background work. */
    bool restored;
    uint64_t sweep_keys, sweep_flagged, sweep_finished;
    bool counting;    /* Whether the master is still counting the replicas of all keys. */
    uint64_t counted; /* The number of keys counted so far. */
    /* The number of under-replicated keys, including the internal keys under which the master
     * stores S3 buckets and multipart uploads. */
    uint64_t under_replicated;
    uint64_t unreadable; /* The number of keys with no available replica. */
    uint64_t confined;   /* The number of keys that lack no file, but depend on one machine. */
    uint64_t count_age;  /* The age of the count in seconds, rounded down. */
    uint64_t audit_keys, audit_suspects, audit_files, audit_orphans, audit_skipped;
    uint64_t term; /* The leader's term, or 0 if there is only one master. */
    /* Whether keys have moved, or a master has restarted or been replaced, since the wait began. */
    bool disturbed;
    /* The remaining members are used only if the store has shards. */
    bool moving;         /* Whether keys are moving between shards. */
    uint64_t map_number; /* The version of the shard list when the wait began. */
    /* Each shard counts its own rounds, and `rounds` increases once every shard has completed
     * another one. To detect that, this array holds each shard's count from the last time that
     * `rounds` increased. */
    uint64_t shard_rounds[SHARDS_MAX];
};

/* These fetch a message from the master, and retry for up to a minute. They print an error on
 * failure, unless they return ST_CLOSED because of a signal. `status` or `list` must be zeroed or
 * hold an earlier result, and the caller frees it even after a failure. */
[[nodiscard]] enum status wait_fetch_status(struct client *client, struct store_status *status);
[[nodiscard]] enum status wait_fetch_volumes(struct client *client, struct volume_list *list);

enum wait_result {
    WAIT_DONE,
    WAIT_STUCK,       /* The work cannot make progress. The reason was printed. */
    WAIT_INTERRUPTED, /* A signal arrived. */
    WAIT_FAILED       /* An error was printed. */
};

/* Describes the background work to wait for. */
struct wait_job {
    /* The text for the progress indicator. If `label` is NULL, no progress is shown. */
    const char *label, *unit;
    /* Called after each poll. Updates the progress indicator, and returns the amount of work left,
     * or 0 when the work is done. To fail the wait, it prints an error and returns a negative
     * number. */
    int64_t (*left)(void *arg, const struct wait_state *state, struct progress *progress);
    void *arg;
    /* Describes the remaining work, such as "keys still need repair". If the work stalls, the error
     * message begins with the amount left, followed by this text. If `what` is NULL, stalls are not
     * detected. */
    const char *what;
    /* The wait ends with WAIT_STUCK if the amount left has not decreased for this long. */
    uint64_t stall_limit_ms;
};

/* Waits until no work is left, and stores the last state in *state. An unresponsive master is
 * retried for up to a minute. If `client` is NULL, the master is not polled, and job->left() must
 * get the progress from another source. */
[[nodiscard]] enum wait_result wait_for_job(struct client *client, const struct wait_job *job,
                                            struct wait_state *state);

/* Waits until no key needs repair, and shows the progress. Returns WAIT_STUCK if the queue has not
 * shrunk for `stall_limit_ms`, if there are too few writable volumes, or if the remaining keys have
 * no intact replica. */
[[nodiscard]] enum wait_result wait_until_repaired(struct client *client, uint64_t stall_limit_ms);

/* Waits until the master has tried all the work that is due now. */
[[nodiscard]] enum wait_result wait_for_round(struct client *client);

/* Waits up to `timeout_ms` for the master to count the replicas of all keys. Returns false if it is
 * still counting, or if the wait failed. */
[[nodiscard]] bool wait_for_count(struct client *client, uint64_t timeout_ms);

/* Waits until the master has no work left. By then, it has finished deleting old replicas. Also
 * returns WAIT_DONE if `timeout_ms` passes first. */
[[nodiscard]] enum wait_result wait_until_idle(struct client *client, uint64_t timeout_ms);
