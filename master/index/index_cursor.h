/*
 * A way through the index, from one entry to the next: the one for all who look at many. It reads a
 * page at a time, and nothing is locked between pages, nor while an entry is looked at. So a scan
 * of any length keeps nobody waiting, and whoever scans may read the index. Blocks on the disk.
 *
 *     struct index_cursor cursor;
 *     index_cursor_begin(&cursor, index, "/", 1, NULL);
 *     while (index_cursor_next(&cursor))
 *         look_at(cursor.key, cursor.key_len, cursor.value, cursor.value_len);
 *     enum status st = index_cursor_end(&cursor);
 *
 * And snapshots: the index as it was at one sequence number, while it goes on. LevelDB keeps what a
 * snapshot still needs, so one that is held for long costs disk space.
 */
#ifndef LARDER_MASTER_INDEX_CURSOR_H
#define LARDER_MASTER_INDEX_CURSOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/format/index_keys.h"

struct index;
struct index_snapshot;

struct index_cursor {
    /* The entry, until the next call. The value may be written to, and a NUL is behind it. */
    const char *key;
    size_t key_len;
    char *value;
    size_t value_len;
    /* The cursor's own: */
    struct index *index;
    struct index_snapshot *snapshot; /* NULL: each page is of its own moment */
    struct buf prefix;
    struct buf next; /* the next page begins here */
    struct buf page;
    size_t at;         /* in the page */
    unsigned entries;  /* that the next page has at most */
    uint64_t expected; /* … or so many, until they were read */
    bool is_last_page; /* it is the page here */
    enum status st;
};

/* Over the entries whose keys (clients' or the index's own) begin with `prefix`, from `start` on,
 * bytewise; NULL or one that is before all of them: from the first. What changes meanwhile may be
 * seen or not. */
void index_cursor_begin(struct index_cursor *cursor, struct index *index, const char *prefix,
                        size_t prefix_len, const struct buf *start);
/* So many entries will be wanted, and a look at one more: no more are read ahead. */
void index_cursor_expect(struct index_cursor *cursor, uint64_t entries);
/* False behind the last entry, and where nothing more can be read. */
bool index_cursor_next(struct index_cursor *cursor) MUST_CHECK;
/* The same, to the first entry that is not before `key`; the one where it is counts. */
bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key) MUST_CHECK;
/* True where index_cursor_next() will read a page. */
bool index_cursor_reads(const struct index_cursor *cursor) MUST_CHECK;
/* Frees what it has. ST_OK, or what could not be read up to where it came, or up to a page further:
 * ST_CORRUPT and ST_IO, after which the readable rest was seen; ST_GONE where a snapshot is no
 * more; ST_NO_MEMORY. */
enum status index_cursor_end(struct index_cursor *cursor) MUST_CHECK;

/* Takes one of now; *sequence is that of the last change in it. ST_NO_MEMORY, ST_IO, ST_CORRUPT,
 * ST_BUSY: it can be asked again. */
enum status index_snapshot_take(struct index *index, struct index_snapshot **taken,
                                uint64_t *sequence) MUST_CHECK;
/* Before the index is closed. NULL is fine. */
void index_snapshot_free(struct index_snapshot *snapshot);
/* Calls fn for each entry of the index, its own ("!…") too, behind the key `after` (empty: from the
 * first on), until fn returns false. ST_OK, or why it ended early: ST_GONE where the index had to
 * be opened anew after a failed write, which no snapshot survives. Key and value are fn's to look
 * at only. Any number of threads at the same time. */
enum status index_snapshot_scan(struct index_snapshot *snapshot, const struct buf *after,
                                bool (*fn)(void *arg, const char *key, size_t key_len,
                                           const char *value, size_t value_len),
                                void *arg) MUST_CHECK;

#endif
