/*
 * Remembers the *gaps* of a database: ranges that have no entries, but are slow to iterate over.
 *
 * LevelDB keeps a marker for each deleted entry until a compaction happens to reach it. An iterator
 * steps over these markers one by one, even if it only needs to find out that its prefix has ended.
 * A million of them take a quarter of a second. An iterator that knows the gap seeks to its end
 * instead. Gaps are kept only in memory.
 *
 * A range includes its `from`, but not its `to`. Only ldb.c uses these functions, and all of them
 * are thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

struct ldb_gaps;

[[nodiscard]] struct ldb_gaps *ldb_gaps_new(void);
void ldb_gaps_free(struct ldb_gaps *gaps);

/* --- For iterators --- */

/* Call this just before creating an iterator, and pass the result to the next two functions. It
 * tells them which writes the iterator is certain to see. */
[[nodiscard]] uint64_t ldb_gaps_horizon(struct ldb_gaps *gaps);
/* If `key` is in a gap, replaces it with the end of that gap, and returns true. Sets `next` to the
 * start of the following gap, or empties it if there is none. */
bool ldb_gaps_skip(struct ldb_gaps *gaps, uint64_t horizon, struct buf *key, struct buf *next);
/* Reports that an iterator found no entry in a range, which took as long as `weight` slow steps.
 * The range becomes a gap once a later iterator has reported it too. */
void ldb_gaps_report(struct ldb_gaps *gaps, uint64_t horizon, const struct buf *from,
                     const char *to, size_t to_len, uint64_t weight);

/* --- For writes --- */

/* These two enclose every write. If the first returns false, the write needs no other calls. */
[[nodiscard]] bool ldb_gaps_begin_write(struct ldb_gaps *gaps);
void ldb_gaps_end_write(struct ldb_gaps *gaps);
/* Takes a key out of the gaps. This must be called before the key is stored. */
void ldb_gaps_put(struct ldb_gaps *gaps, const char *key, size_t len);
/* Joins the gaps on both sides of a key. This may be called after the key has been deleted. */
void ldb_gaps_deleted(struct ldb_gaps *gaps, const char *key, size_t len);
