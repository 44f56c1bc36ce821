/*
 * Looks through the whole index for keys that have copies on volumes which no longer count (lost,
 * drained, removed) or on disks that were replaced, and flags them for the janitor. Started when
 * there is reason to: a volume was lost, an operator asked. On one loop.
 */
#ifndef LARDER_MASTER_SWEEP_H
#define LARDER_MASTER_SWEEP_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct sweep;
struct worker;

struct sweep *sweep_new(struct worker *worker) MUST_CHECK;
/* Called now and then: begins a sweep where the volumes give reason to, or one was demanded; one
 * that failed is begun anew after a pause. Between two, the keys are tried again that somebody else
 * has worked on for long. At the end of each the master's janitor is woken. */
void sweep_tick(struct sweep *sweep);
/* Another master has written meanwhile: what was swept has to be swept again. */
void sweep_forget(struct sweep *sweep);
/* A sweep at the next tick, or another one after that which is running. Any thread. */
void sweep_demand(struct sweep *sweep);
/* Begins no more; sweep_idle() tells when what is under way has ended. */
void sweep_stop(struct sweep *sweep);
bool sweep_idle(const struct sweep *sweep);
void sweep_free(struct sweep *sweep);
/* Appends "sweep" as a member of a JSON object, with a comma behind it. Any thread. */
void sweep_json(struct sweep *sweep, struct buf *out);

#endif
