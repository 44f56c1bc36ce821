/*
 * This file implements cursors and snapshots (index_cursor.h). A cursor copies entries from LevelDB
 * into a buffer, called a page. Each entry in a page consists of a `struct lengths`, the key, the
 * value and a NUL. The first page is small, because many callers need only a few entries. Later
 * pages grow to at most ENTRIES_MAX entries, which take about a millisecond to read.
 */
#include "master/index/index_cursor.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "master/index/index_state.h"

enum {
    ENTRIES_AFTER_SEEK = 4,
    ENTRIES_FIRST = 64,
    ENTRIES_MAX = 1024,
    PAGE_BYTES = 60 * 1024 /* malloc() would use a separate mapping for a larger buffer. */
};

struct lengths {
    size_t key, value;
};

struct index_snapshot {
    struct index *index;
    struct ldb_snapshot *ldb;    /* NULL if the database was reopened. Protected by db_lock. */
    struct index_snapshot *next; /* The index's next snapshot. Protected by snapshots_lock. */
};

void index_cursor_begin(struct index_cursor *cursor, struct index *index, const char *prefix,
                        size_t prefix_len, const struct buf *start)
{
    *cursor = (struct index_cursor){.index = index, .entries = ENTRIES_FIRST};
    buf_add(&cursor->prefix, prefix, prefix_len);
    if (start && key_order(buf_text(start), start->len, prefix, prefix_len) > 0)
        buf_add(&cursor->next, start->data, start->len);
    else
        buf_add(&cursor->next, prefix, prefix_len);
}

void index_cursor_expect(struct index_cursor *cursor, uint64_t entries)
{
    cursor->expected = entries + 1;
}

/* Copies entries to the page. If the page is full, the iterator is left at its last entry. */
static void copy_entries(struct index_cursor *cursor, struct ldb_iter *iter)
{
    const struct buf *prefix = &cursor->prefix;
    for (unsigned n = 1; ldb_iter_valid(iter); n++, ldb_iter_next(iter)) {
        struct lengths lengths;
        const char *key = ldb_iter_key(iter, &lengths.key);
        const char *value = ldb_iter_value(iter, &lengths.value);
        if (lengths.key < prefix->len || memcmp(key, prefix->data, prefix->len) != 0)
            break;

        char *to = buf_extend(&cursor->page, sizeof lengths + lengths.key + lengths.value + 1);
        to = mempcpy(to, &lengths, sizeof lengths);
        to = mempcpy(to, key, lengths.key);
        *(char *)mempcpy(to, value, lengths.value) = 0;

        uint64_t entries_max = cursor->expected ? cursor->expected : cursor->entries;
        if (n == entries_max || cursor->page.len >= PAGE_BYTES) {
            cursor->is_last_page = false;
            cursor->expected -= cursor->expected ? n : 0;
            break;
        }
    }
}

/* Reads a page that starts at `cursor->next`, and sets `next` for the following page. */
static void fill_page(struct index_cursor *cursor, struct ldb_iter *iter)
{
    ldb_iter_seek(iter, buf_text(&cursor->next), cursor->next.len);
    copy_entries(cursor, iter);
    if (cursor->is_last_page)
        return;

    /* The next page starts at the smallest key that is greater than the last one. */
    size_t len;
    const char *key = ldb_iter_key(iter, &len);
    buf_clear(&cursor->next);
    buf_add(&cursor->next, key, len);
    buf_addc(&cursor->next, 0);
}

/* Reads the next page. LevelDB's iterator skips a block that it cannot read, and reports the error
 * only in its status. */
static enum status read_page(struct index_cursor *cursor)
{
    struct index *index = cursor->index;
    const struct index_snapshot *snapshot = cursor->snapshot;

    SCOPED_READ_LOCK(&index->db_lock);
    bool open = index->db && (!snapshot || snapshot->ldb);
    if (!open)
        return snapshot ? ST_GONE : ST_IO;

    struct ldb_iter *iter = snapshot ? ldb_iter_new_at(snapshot->ldb) : ldb_iter_new(index->db);
    fill_page(cursor, iter);
    enum status st = ldb_iter_status(iter);
    ldb_iter_free(iter);
    return st;
}

static void next_page(struct index_cursor *cursor)
{
    buf_clear(&cursor->page);
    cursor->at = 0;
    cursor->is_last_page = true;

    enum status st = read_page(cursor);
    if (cursor->entries < ENTRIES_MAX)
        cursor->entries *= 2;
    if (st && !cursor->st) {
        log_event(LOG_ERROR, "index", "event=scan-failed status=\"%s\"", status_text(st));
        cursor->st = st;
    }
    if (st == ST_CORRUPT)
        index_note_corrupt_files(cursor->index);
}

bool index_cursor_reads(const struct index_cursor *cursor)
{
    return cursor->at == cursor->page.len && !cursor->is_last_page;
}

bool index_cursor_next(struct index_cursor *cursor)
{
    if (index_cursor_reads(cursor))
        next_page(cursor);
    cursor->key = NULL;
    if (cursor->at == cursor->page.len)
        return false;

    struct lengths lengths;
    char *entry = cursor->page.data + cursor->at;
    memcpy(&lengths, entry, sizeof lengths);
    cursor->key = entry + sizeof lengths;
    cursor->key_len = lengths.key;
    cursor->value = entry + sizeof lengths + lengths.key;
    cursor->value_len = lengths.value;
    cursor->at += sizeof lengths + lengths.key + lengths.value + 1;
    return true;
}

static bool is_before(const char *bytes, size_t len, const struct buf *key)
{
    return key_order(bytes, len, buf_text(key), key->len) < 0;
}

/* A caller that skips the rest of a page is likely to do so again, so the next page is made
 * small. */
bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key)
{
    for (bool skips = false; !cursor->key || is_before(cursor->key, cursor->key_len, key);
         skips = true) {
        /* If the next page would start before `key`, let it start at `key` instead. */
        if (index_cursor_reads(cursor) &&
            is_before(buf_text(&cursor->next), cursor->next.len, key)) {
            buf_assign(&cursor->next, key);
            if (skips)
                cursor->entries = ENTRIES_AFTER_SEEK;
        }

        if (!index_cursor_next(cursor))
            return false;
    }
    return true;
}

enum status index_cursor_end(struct index_cursor *cursor)
{
    buf_free(&cursor->prefix);
    buf_free(&cursor->next);
    buf_free(&cursor->page);
    return cursor->st;
}

/* --- Snapshots --- */

enum status index_snapshot_scan(struct index_snapshot *snapshot, const struct buf *after,
                                bool (*fn)(void *arg, const char *key, size_t key_len,
                                           const char *value, size_t value_len),
                                void *arg)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, snapshot->index, "", 0, after);
    cursor.snapshot = snapshot;
    if (after->len)
        buf_addc(&cursor.next, 0); /* This is the smallest key that is greater than `after`. */

    for (bool more = true; more && index_cursor_next(&cursor);)
        more = fn(arg, cursor.key, cursor.key_len, cursor.value, cursor.value_len);
    return index_cursor_end(&cursor);
}

/* Reads the sequence number of the snapshot's last change, which is written with every batch. */
static enum status read_sequence(struct index_snapshot *snapshot, uint64_t *sequence)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, snapshot->index, INDEX_SEQUENCE, strlen(INDEX_SEQUENCE), NULL);
    cursor.snapshot = snapshot;
    bool found = index_cursor_next(&cursor);
    if (found)
        *sequence = strtoull(cursor.value, NULL, 10);

    enum status st = index_cursor_end(&cursor);
    if (st == ST_GONE) /* The database was reopened. */
        return ST_BUSY;
    if (st)
        return st;
    return found ? ST_OK : ST_CORRUPT;
}

enum status index_snapshot_take(struct index *index, struct index_snapshot **taken,
                                uint64_t *sequence)
{
    struct index_snapshot *snapshot = xcalloc(1, sizeof *snapshot);
    snapshot->index = index;

    (void)pthread_rwlock_rdlock(&index->db_lock);
    if (index->db)
        snapshot->ldb = ldb_snapshot_new(index->db);

    /* Add the snapshot to the list before releasing db_lock, so that reopening the database finds
     * it. */
    (void)pthread_mutex_lock(&index->snapshots_lock);
    snapshot->next = index->snapshots;
    index->snapshots = snapshot;
    (void)pthread_mutex_unlock(&index->snapshots_lock);
    bool made = snapshot->ldb != NULL;
    (void)pthread_rwlock_unlock(&index->db_lock);

    enum status st = made ? read_sequence(snapshot, sequence) : ST_IO;
    if (st) {
        log_event(LOG_ERROR, "index", "event=snapshot-failed status=\"%s\"", status_text(st));
        index_snapshot_free(snapshot);
        return st;
    }
    *taken = snapshot;
    return ST_OK;
}

void index_snapshot_free(struct index_snapshot *snapshot)
{
    if (!snapshot)
        return;

    struct index *index = snapshot->index;
    (void)pthread_rwlock_rdlock(&index->db_lock);
    (void)pthread_mutex_lock(&index->snapshots_lock);
    struct index_snapshot **at = &index->snapshots;
    while (*at != snapshot)
        at = &(*at)->next;
    *at = snapshot->next;
    (void)pthread_mutex_unlock(&index->snapshots_lock);
    ldb_snapshot_free(snapshot->ldb);
    (void)pthread_rwlock_unlock(&index->db_lock);

    free(snapshot);
}

void index_drop_snapshots(struct index *index)
{
    for (struct index_snapshot *at = index->snapshots; at; at = at->next) {
        ldb_snapshot_free(at->ldb);
        at->ldb = NULL;
    }
}
