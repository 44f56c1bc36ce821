/*
 * Values that turned out to be damaged, in `.larder/quarantine` of each subvolume:
 *
 *   ID.aa%bb%NAME   the value, with its attributes; what is too long is cut off
 *   ID.untold       JSON: path, reason, time. No master knows of it yet
 *   ID.reason       the same, afterwards
 *
 * All of it blocks.
 *
 * ID.untold is durable before the value moves, so that a crash leaves nothing of which nobody
 * knows. Where a crash left it without its value, the value is where it was, and to be examined.
 */
#ifndef LARDER_VOLUME_QUARANTINE_H
#define LARDER_VOLUME_QUARANTINE_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "volume/objects/store.h"

struct buf;
struct examine;
struct quarantine_walk;

enum { QUARANTINE_ID = 40 }; /* bytes, with the NUL */

/*
 * Moves the value away, durably, and sets its new `id`, if the file at its path still is the one
 * that was examined. ST_NOT_FOUND where it is gone, or another one by now: nothing has changed.
 * ST_READ_ONLY and others: it stands where it was (or its move may not be durable), and is to be
 * reported all the same. Errors of the disk are noted (subvolume_error).
 */
enum status quarantine_take(const struct store_at *op, const struct examine *examine,
                            char id[QUARANTINE_ID]) MUST_CHECK;

/* Notes that a master knows of it, durably: ID.untold becomes ID.reason. ST_NOT_FOUND: somebody has
 * removed it. */
enum status quarantine_told(const struct store_at *op, const char *id) MUST_CHECK;

/*
 * Calls `found` for each value of which no master knows, with its id and the path that it had. `id`
 * is "" where the value never came: it is to be examined where it stands, and its note is removed.
 * Not beside quarantine_take().
 */
void quarantine_scan(const struct store_at *op,
                     void (*found)(void *arg, const char *id, const char *path), void *arg);

/* Updates the subvolume's count of quarantined replicas, because an operator may have deleted some.
 * It must not run at the same time as quarantine_take(). */
void quarantine_recount(const struct store_at *op);

/* All values in the quarantine of a subvolume, as the JSON of /admin/quarantine, in pieces. `at`
 * must outlive the walk. On any result but ST_OK there is nothing to free. */
enum status quarantine_walk_begin(struct quarantine_walk **walk,
                                  const struct store_at *op) MUST_CHECK;
/* Appends the next part of {"quarantine": […]}, of about 64 KiB; *more is false when that was the
 * end. After an error the walk can only be freed. */
enum status quarantine_walk_next(struct quarantine_walk *walk, struct buf *out,
                                 bool *more) MUST_CHECK;
/* NULL is fine. */
void quarantine_walk_free(struct quarantine_walk *walk);

#endif
