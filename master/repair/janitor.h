/*
 * The janitor does the background work that is left by crashes, offline volumes and overwrites. It
 * removes garbage, finishes deletions and repairs replicas. It also runs the sweep (sweep.h) and
 * the audit (audit.h).
 *
 * The janitor repeatedly scans the keys that have work (the entries under "!w" in the index), and
 * processes several at a time. It runs on one event loop, and spreads the keys over all loops.
 */
#pragma once

#include <stdint.h>

struct buf;
struct store_status;
struct janitor;
struct key;
struct worker;

[[nodiscard]] struct janitor *janitor_new(struct worker *worker);
/* Stops starting new work. janitor_idle() returns true once the work in progress has ended. Call
 * both on the janitor's event loop. */
void janitor_stop(void *job);
bool janitor_idle(const void *job);
/* Frees the janitor. No other thread may still call janitor_wake(), and a wakeup that was already
 * posted must have been delivered. Accepts NULL. */
void janitor_free(void *job);

/* Returns true if the current round, or one that has just ended, has made progress with a repair.
 * Call it on the janitor's event loop. */
[[nodiscard]] bool janitor_is_repairing(const struct janitor *janitor);

/* Ends the pause between rounds. Call it after adding work, from any thread. Does nothing if
 * `janitor` is NULL. */
void janitor_wake(struct janitor *janitor);
/* Lets the key's repair be tried again if it waits for a change (attempts.h). Call it from any
 * thread, with the key's lock. Does nothing if `janitor` is NULL. */
void janitor_retry(struct janitor *janitor, const struct key *key);
/*
 * These two functions handle an operator's requests, and may be called from any thread. Both
 * also retry all work that waits for a change.
 *
 * - janitor_request_sweep() makes the janitor search the index for keys that need repair (sweep.h).
 *   The janitor also repairs the bad replicas that `larder verify` has reported.
 * - janitor_request_audit() makes the janitor compare the index with the volumes (audit.h).
 */
void janitor_request_sweep(struct janitor *janitor);
void janitor_request_audit(struct janitor *janitor);

/* Sets `repair`, `sweep` and `audit`. */
void janitor_fill_status(struct janitor *janitor, struct store_status *status);
/* Appends the repair metrics in the Prometheus text format. */
void janitor_metrics(struct janitor *janitor, struct buf *out);

/* Gets the number of keys that still had work after the last round, and the number whose work has
 * been completed since the start. May be called from any thread. */
void janitor_counters(struct janitor *janitor, uint64_t *waiting, uint64_t *settled);
