/*
 * A backfill computes the block checksums of a large object that has no usable ones, for example
 * because an earlier release stored it. It reads the object once and also compares it with its MD5.
 * If the MD5 is pending, it compares the object with its block digest, and so learns the MD5.
 *
 * S3 clients request many ranges of an object at once, so all requests for the same file share one
 * backfill. Any of them may run the next step, and no thread waits for another. If the result
 * cannot be saved, for example on a read-only disk, it stays in memory for later requests.
 *
 * A read that has started a backfill finishes it even if its client disconnects.
 *
 * These functions may be called on any thread. Only backfill_step() blocks.
 */
#pragma once

#include "volume/objects/check.h"

struct backfill;
struct backfills;
struct buf;

/* Creates the set of backfills for a volume server. */
[[nodiscard]] struct backfills *backfills_new(void);
void backfills_free(struct backfills *all);

/* Finds or starts the backfill of an open object. Returns NULL if OpenSSL lacks MD5. */
[[nodiscard]] struct backfill *backfill_join(struct backfills *all,
                                             const struct store_object *object);
/* Releases the reference that backfill_join() returned. Accepts NULL. */
void backfill_leave(struct backfill *backfill);

/* Reads a few more megabytes of the object. Returns CHECK_AGAIN if more steps are needed,
 * CHECK_WAIT if another thread is running a step, and otherwise the final result. */
[[nodiscard]] enum check_result backfill_step(struct backfill *backfill, const struct store_op *op,
                                              const struct store_object *object);

/* Returns the encoded checksums. Call this only after backfill_step() has returned CHECK_GOOD. */
const struct buf *backfill_checksums(const struct backfill *backfill);
/* Returns the MD5 of the verified object. Call this only after
 * backfill_step() has returned CHECK_GOOD. */
const char *backfill_md5(const struct backfill *backfill);
