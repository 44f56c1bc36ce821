/*
 * Computes the block checksums of a large object that has no usable ones, for example because an
 * earlier release stored it. This takes one pass over the object, which is compared with its MD5.
 *
 * S3 clients ask for many ranges of an object at once, so all requests for the same file share one
 * backfill. They take turns in running its steps, and no thread waits for another. If the result
 * cannot be saved, for example on a read-only disk, it stays in memory for later requests.
 *
 * These functions may be called on any thread. Only backfill_step() blocks.
 */
#ifndef LARDER_VOLUME_BACKFILL_H
#define LARDER_VOLUME_BACKFILL_H

#include "common/base/attr.h"
#include "volume/objects/check.h"

struct backfill;
struct backfills;
struct buf;

/* The backfills of one volume server. Returns NULL if there is no memory. */
struct backfills *backfills_new(void) MUST_CHECK;
void backfills_free(struct backfills *all);

/* Finds or starts the backfill of an open object. Returns NULL if there is no memory. */
struct backfill *backfill_join(struct backfills *all, const struct store_value *object) MUST_CHECK;
/* Accepts NULL. */
void backfill_leave(struct backfill *backfill);

/* Reads a few more megabytes of the object, or returns the result if there is one already. */
enum check_result backfill_step(struct backfill *backfill, const struct store_at *op,
                                const struct store_value *object) MUST_CHECK;

/* The encoded checksums, after backfill_step() has returned CHECK_GOOD. */
const struct buf *backfill_checksums(const struct backfill *backfill);

#endif
