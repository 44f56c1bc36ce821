/*
 * The sweep scans the whole index and flags keys for the janitor to repair. It flags a key that has
 * a replica on a replaced disk, or on a volume that no longer counts because it is lost, drained or
 * removed. It also flags a key that has too few replicas, or whose replicas can be spread over the
 * zones more evenly, and a coded key unless its files are exactly one complete form (forms.h).
 *
 * A sweep runs when such a change occurs, or when an operator requests one. Call these functions on
 * the worker's event loop unless stated otherwise.
 *
 * A sweep also runs when a zone joins or accepts objects again. Another one runs after the
 * master starts, if the store has several zones and one of them has several volumes.
 */
#pragma once

#include <stdint.h>

struct status_sweep;
struct sweep;
struct worker;

[[nodiscard]] struct sweep *sweep_new(struct worker *worker);
/* Starts a sweep if the volumes have changed, a sweep was requested, or a failed one is due to be
 * repeated. Between sweeps, retries the keys that were locked. Call it regularly. Each sweep wakes
 * the janitor when it ends. */
void sweep_tick(struct sweep *sweep);
/* Forgets that earlier sweeps have completed, so that the index is swept again if any loss has
 * occurred since this master started. Call it when another master may have changed the index. */
void sweep_invalidate(struct sweep *sweep);
/* Requests a sweep at the next tick, or after the one in progress. May be called from any
 * thread. */
void sweep_request(struct sweep *sweep);
/* Returns the loss count (volumes_loss_count()) for which the last successful sweep ran. */
uint64_t sweep_loss_count_done(const struct sweep *sweep);
/* Stops starting new work. sweep_idle() returns true once the work in progress has ended. */
void sweep_stop(struct sweep *sweep);
bool sweep_idle(const struct sweep *sweep);
void sweep_free(struct sweep *sweep);
/* Reports the progress. May be called from any thread. */
void sweep_fill_status(struct sweep *sweep, struct status_sweep *status);
