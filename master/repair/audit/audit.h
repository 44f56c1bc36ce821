/*
 * The audit compares the index with the files on the volumes. It makes one pass per --audit-days in
 * the background, and runs at full speed when an operator requests it with `larder scrub`. A pass
 * resumes after a restart. It does two things at once:
 *
 * 1. It sends a HEAD request for every file. If one is missing, unsealed or has the wrong MD5, it
 *    flags the key as suspect, and the janitor repairs the key.
 * 2. It lists the directories of every volume, and removes the files that no record refers to and
 *    that are older than --orphan-after (orphans.h).
 *
 * Call these functions on the worker's event loop unless stated otherwise.
 */
#pragma once

#include "common/format/wake_hours.h"

struct audit;
struct buf;
struct master;
struct status_audit;
struct worker;

/* Creates the audit. A minute later, it resumes the saved pass or begins a new one. If --audit-days
 * is 0, it only resumes a pass that an operator requested. */
[[nodiscard]] struct audit *audit_new(struct worker *worker);
/* Returns the hours, in UTC, to which background passes are limited. They are the master's
 * --wake-hours, or otherwise those of the volumes. May be called from any thread. */
struct wake_hours audit_hours(const struct master *master);
/* Requests a pass at full speed, which the next audit_tick() acts on. May be called from any
 * thread. */
void audit_request(struct audit *audit);
/* Starts a pass if one has been requested. Call it regularly. */
void audit_tick(struct audit *audit);
/* Stops starting new work. audit_idle() returns true once the work in progress has ended. */
void audit_stop(struct audit *audit);
bool audit_idle(const struct audit *audit);
void audit_free(struct audit *audit);
/* Reports the progress. May be called from any thread. */
void audit_fill_status(struct audit *audit, struct status_audit *status);
/* Appends the audit's metrics. May be called from any thread. */
void audit_metrics(struct audit *audit, struct buf *out);
