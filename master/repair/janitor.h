/*
 * All periodic work of the master: finishes or removes what a crash, a volume that was away, or an
 * overwrite has left. It goes through the keys that have work ("!w" in the index), from start to
 * end and again, some at a time. It runs on one loop, and spreads the keys over all; who has made
 * work for it wakes it.
 */
#ifndef LARDER_MASTER_JANITOR_H
#define LARDER_MASTER_JANITOR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct buf;
struct janitor;
struct worker;

struct janitor *janitor_new(struct worker *worker) MUST_CHECK;
/* Begins no more; janitor_idle() tells when what is under way has ended. */
void janitor_stop(void *job);
bool janitor_idle(const void *job);
/* When nobody wakes it any more, and its loop has delivered what was posted. NULL is fine. */
void janitor_free(void *job);

/* There is something to do: ends the pause between two rounds. Any thread; no-op for NULL. */
void janitor_wake(struct janitor *janitor);
/* What an operator asks for: a look through the index for keys that need repair (sweep.h), which
 * also repairs the bad replicas that `larder verify` has reported; a comparison of index and
 * volumes (audit.h). Any thread. */
void janitor_demand_sweep(struct janitor *janitor);
void janitor_demand_audit(struct janitor *janitor);

/* Appends "repair", "sweep" and "audit" as members of a JSON object; metrics as Prometheus has
 * them. */
void janitor_json(struct janitor *janitor, struct buf *out);
void janitor_metrics(struct janitor *janitor, struct buf *out);

/* Keys that had work in the last round, and those settled since the start. Any thread. */
void janitor_counters(struct janitor *janitor, uint64_t *waiting, uint64_t *settled);

#endif
