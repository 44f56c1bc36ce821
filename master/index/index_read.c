/*
 * This file implements reads and scans of the index. They are local, but may block on the disk.
 * Each holds db_lock for reading while it uses LevelDB. If the database could not be reopened after
 * a failed write, index->db is NULL and they return ST_IO.
 *
 * LevelDB's checksums catch corruption on the disk, so a record that cannot be parsed comes from a
 * later release, from another program, or from a bug. Reading such a record is an error, and is
 * never reported as a missing key. A scan of the work skips it, so that one bad record does not
 * block the keys after it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"
#include "master/index/rebuild_advice.h"

/* --- Records that cannot be parsed --- */

/* Returns true the first time that a key's hash is seen, unless the table is full. This limits
 * logging, since the janitor reads the same record several times per second. A hash collision only
 * suppresses a log line. */
static bool remember_corrupt(struct index *index, uint64_t hash)
{
    SCOPED_LOCK(&index->corrupt_lock);
    bool is_new = index->corrupt_count < INDEX_CORRUPT_MAX;
    for (size_t i = 0; i < index->corrupt_count && is_new; i++)
        is_new = index->corrupt_keys[i] != hash;
    if (is_new)
        index->corrupt_keys[index->corrupt_count++] = hash;
    return is_new;
}

/* Returns `st`, the result of decoding a key's record. Logs the key the first time that the result
 * is ST_CORRUPT. */
static enum status report_if_corrupt(struct index *index, enum status st, const char *key,
                                     size_t len)
{
    if (st != ST_CORRUPT || !remember_corrupt(index, hash_bytes(0, key, len)))
        return st;

    SCOPED_BUF text = {}, remedy = {};
    key_encode(&text, key, len);
    rebuild_advice_add(&remedy, index->path);
    log_event(
        LOG_ERROR, "index",
        "event=damaged-record key=\"%s\" error=\"this release of larder cannot parse the record\" "
        "advice=\"Requests for this key fail with 500, and its replicas are not repaired. If a "
        "later release has used this index, upgrade this master. Otherwise, %s\"",
        buf_text(&text), buf_text(&remedy));
    return st;
}

void index_note_corrupt_files(struct index *index)
{
    if (!remember_corrupt(index, 0))
        return;

    SCOPED_BUF remedy = {};
    rebuild_advice_add(&remedy, index->path);
    log_event(LOG_ERROR, "index",
              "event=corrupt-files path=\"%s\" advice=\"To replace the index, %s\"", index->path,
              buf_text(&remedy));
}

uint64_t index_corrupt_count(struct index *index)
{
    SCOPED_LOCK(&index->corrupt_lock);
    return index->corrupt_count;
}

/* --- Reading one key --- */

/* Reads the entry whose name is `prefix` and `key`, and records how long that took. If `once` is
 * set, the read does not fill LevelDB's block cache. The coarse clock is cheap, and is exact enough
 * on average. */
static enum status read_entry(struct index *index, const char *prefix, const struct key *key,
                              bool once, struct buf *out)
{
    uint64_t began = loop_coarse_ms();
    char full[sizeof INDEX_WORK + KEY_CAPACITY];
    size_t prefix_len = strlen(prefix);
    memcpy(mempcpy(full, prefix, prefix_len), key->bytes, key->len);

    (void)pthread_rwlock_rdlock(&index->db_lock);
    enum status st = ST_IO;
    if (index->db)
        st = (once ? ldb_get_uncached : ldb_get)(index->db, full, prefix_len + key->len, out);
    (void)pthread_rwlock_unlock(&index->db_lock);

    index_note_read(index, loop_coarse_ms() - began);
    return st;
}

bool index_load_entry(struct index *index, const char *prefix, const struct key *key)
{
    SCOPED_BUF value = {};
    enum status st = read_entry(index, prefix, key, false, &value);
    return !st;
}

/* Works like read_entry(), but also logs a failure. */
static enum status get(struct index *index, const char *prefix, const struct key *key, bool once,
                       struct buf *out)
{
    enum status st = read_entry(index, prefix, key, once, out);
    if (st && st != ST_NOT_FOUND)
        log_event(LOG_ERROR, "index", "event=read-failed status=\"%s\"", status_text(st));
    if (st == ST_CORRUPT)
        index_note_corrupt_files(index);
    return st;
}

enum status index_get(struct index *index, const struct key *key, struct record *rec)
{
    SCOPED_BUF value = {};
    record_init(rec);
    enum status st = get(index, "", key, false, &value);
    if (st)
        return st;

    st = record_decode(rec, buf_text(&value), value.len, NULL, 0);
    return report_if_corrupt(index, st, key->bytes, key->len);
}

enum status index_get_all(struct index *index, const struct key *key, struct record *rec)
{
    SCOPED_BUF value = {};
    SCOPED_BUF work = {};
    record_init(rec);

    /* Get the term before reading the record. Otherwise, another master could lead and change the
     * record after the read, and this master could then start a new term. The outdated record would
     * carry that new term, and a change to it would be accepted. The same goes for a hidden write,
     * which could appear just after the read. */
    uint64_t term = index->has_hidden_write ? INDEX_NO_TERM : index_reading_term(index);

    enum status value_st = get(index, "", key, false, &value);
    enum status work_st = get(index, INDEX_WORK, key, false, &work);
    enum status st = value_st && value_st != ST_NOT_FOUND ? value_st : work_st;
    if (!st || st == ST_NOT_FOUND) {
        st = record_decode(rec, value_st ? NULL : buf_text(&value), value.len,
                           work_st ? NULL : buf_text(&work), work.len);
        st = report_if_corrupt(index, st, key->bytes, key->len);
    }

    rec->term = term;
    rec->inherited = record_violations(rec, key);
    return st;
}

enum status index_get_text(struct index *index, const char *key, struct buf *text)
{
    SCOPED_READ_LOCK(&index->db_lock);
    return index->db ? ldb_get(index->db, key, strlen(key), text) : ST_IO;
}

enum status index_get_roster(struct index *index, struct buf *text)
{
    return index_get_text(index, INDEX_ROSTER, text);
}

enum status index_get_offsite(struct index *index, struct buf *text)
{
    return index_get_text(index, INDEX_OFFSITE, text);
}

enum status index_get_meta(struct index *index, const struct key *key, const struct record *rec,
                           struct buf *text, struct meta *meta)
{
    buf_clear(text);
    enum status st = get(index, INDEX_META, key, false, text);
    if (st)
        return st;
    return meta_decode(meta, buf_text(text), rec->generation, rec->md5) ? ST_OK : ST_NOT_FOUND;
}

enum status index_get_view(struct index *index, const struct key *key, struct buf *text,
                           struct record_view *view, struct record_cache_ticket *ticket)
{
    *ticket = (struct record_cache_ticket){.found = false};
    if (index->record_cache && record_cache_find(index->record_cache, key, view, ticket))
        return ST_OK;
    if (index->key_filter && key_filter_lacks(index->key_filter, key->bytes, key->len))
        return ST_NOT_FOUND;

    buf_clear(text);

    /* If the record cache can keep the record, LevelDB's block cache need not. */
    enum status st = get(index, "", key, index->record_cache != NULL, text);
    if (st)
        return st;

    st = record_view_decode(view, text->data, text->len);
    return report_if_corrupt(index, st, key->bytes, key->len);
}

void index_cache_view(struct index *index, const struct key *key, const struct record_view *view,
                      const struct record_cache_ticket *ticket)
{
    if (index->record_cache)
        record_cache_put(index->record_cache, key, view, ticket);
}

void index_cache_counters(struct index *index, uint64_t *hits, uint64_t *misses, uint64_t *keys)
{
    *hits = *misses = *keys = 0;
    if (index->record_cache)
        record_cache_counters(index->record_cache, hits, misses, keys);
}

/* --- Scans --- */

/* Starts a cursor over the keys of objects. An empty prefix becomes "/", which excludes internal
 * entries. */
static void begin_keys(struct index_cursor *cursor, struct index *index, const struct buf *prefix,
                       const struct buf *start)
{
    bool all = !prefix || !prefix->len;
    index_cursor_begin(cursor, index, all ? "/" : prefix->data, all ? 1 : prefix->len, start);
}

enum status index_scan(struct index *index, const struct buf *prefix, const struct buf *start,
                       bool (*fn)(void *arg, const char *key, size_t len, const struct record *rec),
                       void *arg)
{
    enum status st = ST_OK;
    struct index_cursor cursor;
    begin_keys(&cursor, index, prefix, start);

    for (bool more = true; more && index_cursor_next(&cursor);) {
        SCOPED_RECORD rec = {};
        st = record_decode(&rec, cursor.value, cursor.value_len, NULL, 0);
        st = report_if_corrupt(index, st, cursor.key, cursor.key_len);
        more = !st && fn(arg, cursor.key, cursor.key_len, &rec);
    }

    enum status end = index_cursor_end(&cursor);
    return end ? end : st;
}

enum status index_scan_states(
    struct index *index, const struct buf *prefix, const struct buf *start, uint64_t expected,
    bool (*fn)(void *arg, const char *key, size_t len, enum key_state state), void *arg)
{
    struct index_cursor cursor;
    enum status st = ST_OK;
    begin_keys(&cursor, index, prefix, start);
    if (expected)
        index_cursor_expect(&cursor, expected);

    for (bool more = true; more && index_cursor_next(&cursor);) {
        struct record_view view;
        st = record_view_decode(&view, cursor.value, cursor.value_len);
        st = report_if_corrupt(index, st, cursor.key, cursor.key_len);
        more = !st && fn(arg, cursor.key, cursor.key_len, view.state);
    }

    enum status end = index_cursor_end(&cursor);
    return end ? end : st;
}

enum status index_scan_work(struct index *index, const struct buf *start,
                            bool (*fn)(void *arg, const char *key, size_t len,
                                       const struct record *rec),
                            void *arg)
{
    static const size_t skip = sizeof INDEX_WORK - 1;
    struct index_cursor cursor;
    SCOPED_BUF from = {};
    enum status st = ST_OK;

    buf_adds(&from, INDEX_WORK);
    buf_add(&from, buf_text(start), start->len);
    index_cursor_begin(&cursor, index, INDEX_WORK, skip, &from);

    for (bool more = true; more && index_cursor_next(&cursor);) {
        SCOPED_RECORD rec = {};
        enum status read = record_decode(&rec, NULL, 0, cursor.value, cursor.value_len);
        read = report_if_corrupt(index, read, cursor.key + skip, cursor.key_len - skip);
        if (read)
            st = read;
        else
            more = fn(arg, cursor.key + skip, cursor.key_len - skip, &rec);
    }

    enum status end = index_cursor_end(&cursor);
    return end ? end : st;
}

enum status index_scan_volumes(struct index *index,
                               bool (*fn)(void *arg, const char *name, const char *value),
                               void *arg)
{
    static const size_t skip = sizeof INDEX_VOLUME - 1;
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, INDEX_VOLUME, skip, NULL);

    for (bool more = true; more && index_cursor_next(&cursor);) {
        char *name = xstrndup(cursor.key + skip, cursor.key_len - skip);
        more = fn(arg, name, cursor.value);
        free(name);
    }
    return index_cursor_end(&cursor);
}

/* --- The digest that the masters of a cluster compare --- */

/* Adds the snapshot's entries to the digest, except for those that may differ between masters. */
static enum status digest_snapshot(struct index *index, struct index_snapshot *snapshot,
                                   struct md5 *md5, uint64_t *keys)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, "", 0, NULL);
    cursor.snapshot = snapshot;
    while (index_cursor_next(&cursor)) {
        char lengths[48]; /* They make the boundary between key and value unambiguous. */
        *keys += cursor.key_len && cursor.key[0] == '/';
        if (cursor.key_len >= strlen(INDEX_LOCAL) &&
            memcmp(cursor.key, INDEX_LOCAL, strlen(INDEX_LOCAL)) == 0)
            continue;

        int len = snprintf(lengths, sizeof lengths, "%zu,%zu:", cursor.key_len, cursor.value_len);
        md5_update(md5, lengths, (size_t)len);
        md5_update(md5, cursor.key, cursor.key_len);
        md5_update(md5, cursor.value, cursor.value_len);
    }
    return index_cursor_end(&cursor);
}

enum status index_digest(struct index *index, uint64_t *sequence, uint64_t *keys,
                         char digest[MD5_HEX + 1])
{
    unsigned char bytes[MD5_SIZE];
    struct index_snapshot *snapshot = NULL;
    *sequence = *keys = 0;

    struct md5 *md5 = md5_new();
    enum status st = md5 ? index_snapshot_take(index, &snapshot, sequence) : ST_INTERNAL;
    if (!st)
        st = digest_snapshot(index, snapshot, md5, keys);
    index_snapshot_free(snapshot);

    if (!st)
        st = md5_finish(md5, bytes);
    if (!st)
        md5_hex(bytes, digest);
    md5_free(md5);
    return st == ST_GONE ? ST_BUSY : st; /* The database was reopened, so try again. */
}
