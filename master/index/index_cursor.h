/*
 * A cursor iterates over the entries of the index, and is the basis of all scans. It reads a page
 * of entries at a time, and holds a lock only while it does so. A long scan therefore does not
 * delay other threads, and the caller may read the index between entries. Cursors block on the
 * disk.
 *
 *     struct index_cursor cursor;
 *     index_cursor_begin(&cursor, index, "/", 1, NULL);
 *     while (index_cursor_next(&cursor))
 *         use(cursor.key, cursor.key_len, cursor.value, cursor.value_len);
 *     enum status st = index_cursor_end(&cursor);
 *
 * A snapshot is a view of the index at one sequence number, which later changes do not affect.
 * LevelDB keeps all the data that a snapshot needs, so holding one for a long time costs disk
 * space.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/format/index_keys.h"

struct index;
struct index_snapshot;

struct index_cursor {
    /* The current entry, which is valid until the next call. The value is NUL-terminated and may be
     * modified. */
    const char *key;
    size_t key_len;
    char *value;
    size_t value_len;
    /* The remaining members are used only within master/index. */
    struct index *index;
    struct index_snapshot *snapshot; /* If NULL, each page shows the latest data. */
    struct buf prefix;
    struct buf next; /* The key at which the next page starts. */
    struct buf page;
    size_t at;         /* The offset of the next entry in the page. */
    unsigned entries;  /* The maximum number of entries in the next page. */
    uint64_t expected; /* If not 0, the number of entries still expected. Overrides `entries`. */
    bool is_last_page; /* No page follows the current one. */
    enum status st;
};

/* Prepares to iterate over the entries whose keys begin with `prefix`, which may also select
 * internal entries. Iteration starts at `start`, or at the first match if `start` is NULL or sorts
 * before the prefix. Concurrent changes may or may not be seen. */
void index_cursor_begin(struct index_cursor *cursor, struct index *index, const char *prefix,
                        size_t prefix_len, const struct buf *start);
/* Limits read-ahead for a caller that expects to need `entries` entries. The cursor reads one more
 * than that, so that the caller can tell whether further entries follow. */
void index_cursor_expect(struct index_cursor *cursor, uint64_t entries);
/* Advances to the next entry. Returns false at the end, or if nothing more can be read. */
[[nodiscard]] bool index_cursor_next(struct index_cursor *cursor);
/* Advances to the first entry that is not less than `key`, which may be the current entry. Returns
 * false if there is none. */
[[nodiscard]] bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key);
/* Returns true if the next index_cursor_next() will read a page. */
[[nodiscard]] bool index_cursor_reads(const struct index_cursor *cursor);
/* Frees the cursor's buffers, and returns the first error in any page that it read. After
 * ST_CORRUPT or ST_IO, the cursor has continued with the entries that were readable. ST_GONE means
 * that the snapshot is no longer valid. */
[[nodiscard]] enum status index_cursor_end(struct index_cursor *cursor);

/* Takes a snapshot, and sets *sequence to the number of its last change. Returns ST_OK, ST_IO or
 * ST_CORRUPT, or ST_BUSY if the caller should try again. */
[[nodiscard]] enum status index_snapshot_take(struct index *index, struct index_snapshot **taken,
                                              uint64_t *sequence);
/* Frees a snapshot, which may be NULL. This must be done before the index is closed. */
void index_snapshot_free(struct index_snapshot *snapshot);
/* Calls fn for each entry after the key `after`, including internal entries, until fn returns
 * false. An empty `after` selects all entries. The key and value are valid only during the call.
 * Returns ST_GONE if the database was reopened, which invalidates all snapshots. Several threads
 * may scan a snapshot at once. */
[[nodiscard]] enum status index_snapshot_scan(struct index_snapshot *snapshot,
                                              const struct buf *after,
                                              bool (*fn)(void *arg, const char *key, size_t key_len,
                                                         const char *value, size_t value_len),
                                              void *arg);
