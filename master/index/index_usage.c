/*
 * Keeps the ledger (ledger.h) in step with the index.
 *
 * index_count_usage() adds up a bucket in a snapshot. From then on, index_stage_usage() collects
 * the metadata that each batch changes in the bucket, and index_apply_usage() compares it with the
 * database just before the batch is written. write_lock puts the snapshot between two batches.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "common/format/entry.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"
#include "master/index/ledger.h"

/* An operation of the batch that sets or removes a key's metadata. */
struct staged_size {
    const char *entry; /* INDEX_META and the key. It points into the batch's operations. */
    size_t len;
    size_t order; /* The position in the batch. */
    int64_t size;
    bool is_new; /* The key is certainly not in the database. */
};

static struct usage_bytes bytes_of(const char *key, size_t len, int64_t size)
{
    return (struct usage_bytes){.all = size, .parts = ledger_is_part(key, len) ? size : 0};
}

/* --- Following changes --- */

/* Returns whether the key's bucket has been counted or is being counted, so that its changes
 * matter. */
static bool is_followed(struct ledger *ledger, const char *key, size_t len)
{
    char bucket[KEY_BUCKET_MAX + 1];
    struct usage usage;
    return ledger_bucket_of(key, len, bucket) && ledger_get(ledger, bucket, &usage) &&
           usage.state != USAGE_UNCOUNTED;
}

void index_stage_usage(struct index *index, const char *ops, size_t len)
{
    const size_t skip = strlen(INDEX_META);
    struct ledger *ledger = index->options.ledger;
    struct entry_op op;
    if (ledger_is_empty(ledger))
        return;

    for (const char *end = ops + len; entry_next_op(&ops, end, &op);) {
        if (op.key_len <= skip || memcmp(op.key, INDEX_META "/", skip + 1) != 0 ||
            !is_followed(ledger, op.key + skip, op.key_len - skip))
            continue;

        index->sizes =
            grow_list(index->sizes, index->size_count, &index->size_capacity, sizeof *index->sizes);
        index->sizes[index->size_count] = (struct staged_size){
            .entry = op.key,
            .len = op.key_len,
            .order = index->size_count,
            .size = op.value ? meta_size(op.value, op.value_len) : 0,
            .is_new = index->key_filter &&
                      key_filter_lacks(index->key_filter, op.key + skip, op.key_len - skip)};
        index->size_count++;
    }
}

static int by_entry(const struct staged_size *a, const struct staged_size *b)
{
    return key_order(a->entry, a->len, b->entry, b->len);
}

static int by_entry_and_order(const void *left, const void *right)
{
    const struct staged_size *a = left, *b = right;
    int order = by_entry(a, b);
    return order ? order : (a->order > b->order) - (a->order < b->order);
}

/* Enters the difference between an entry's new size and its stored size in the ledger. If the
 * stored size cannot be read, all buckets must be counted again. */
static void apply_size(struct index *index, const struct staged_size *staged)
{
    const char *key = staged->entry + strlen(INDEX_META);
    size_t len = staged->len - strlen(INDEX_META);
    char bucket[KEY_BUCKET_MAX + 1];
    SCOPED_BUF old = {};
    enum status st;
    if (!index->db)
        st = ST_IO;
    else if (staged->is_new)
        st = ST_NOT_FOUND;
    else
        st = ldb_get(index->db, staged->entry, staged->len, &old);

    if (st && st != ST_NOT_FOUND)
        ledger_forget(index->options.ledger);
    else if (ledger_bucket_of(key, len, bucket))
        ledger_add(index->options.ledger, bucket,
                   bytes_of(key, len, staged->size - meta_size(buf_text(&old), old.len)));
}

/* If a batch changes an entry several times, only the last operation counts. */
void index_apply_usage(struct index *index)
{
    size_t count = index->size_count;
    if (count > 1)
        qsort(index->sizes, count, sizeof *index->sizes, by_entry_and_order);
    for (size_t i = 0; i < count; i++)
        if (i + 1 == count || by_entry(&index->sizes[i], &index->sizes[i + 1]) != 0)
            apply_size(index, &index->sizes[i]);
    index->size_count = 0;
}

/* --- Counting --- */

struct count {
    struct index_snapshot *snapshot;
    const char *bucket;
    const atomic_bool *stop;
    struct usage_bytes found;
};

/* Adds the size in the metadata at the cursor, if the key also has a record. minikeyvalue deletes a
 * record without its metadata. */
static void count_entry(struct count *count, const struct index_cursor *meta,
                        struct index_cursor *records)
{
    const struct buf key = {.data = (char *)meta->key + strlen(INDEX_META),
                            .len = meta->key_len - strlen(INDEX_META)};
    char bucket[KEY_BUCKET_MAX + 1];
    if (!ledger_bucket_of(key.data, key.len, bucket))
        return;

    bool found = index_cursor_seek(records, &key);
    if (!found || key_order(records->key, records->key_len, key.data, key.len) != 0)
        return;

    struct usage_bytes bytes = bytes_of(key.data, key.len, meta_size(meta->value, meta->value_len));
    count->found.all += bytes.all;
    count->found.parts += bytes.parts;
}

/* Counts the keys that start with `kind` and "/BUCKET/". Corrupt entries are left out. */
static enum status count_kind(struct count *count, struct index *index, const char *kind)
{
    char prefix[sizeof INDEX_META KEY_HISTORY + KEY_BUCKET_MAX + 2];
    const size_t skip = strlen(INDEX_META);
    size_t len = (size_t)snprintf(prefix, sizeof prefix, INDEX_META "%s/%s/", kind, count->bucket);
    struct index_cursor metas, records;
    index_cursor_begin(&metas, index, prefix, len, NULL);
    index_cursor_begin(&records, index, prefix + skip, len - skip, NULL);
    metas.snapshot = records.snapshot = count->snapshot;

    while (!*count->stop && index_cursor_next(&metas))
        count_entry(count, &metas, &records);

    enum status st = index_cursor_end(&metas);
    enum status records_st = index_cursor_end(&records);
    if (!st || st == ST_CORRUPT)
        st = records_st == ST_CORRUPT ? ST_OK : records_st;
    return *count->stop ? ST_CLOSED : st;
}

enum status index_count_usage(struct index *index, const char *bucket, const atomic_bool *stop)
{
    static const char *const kinds[] = {"", KEY_HISTORY, KEY_PARTS};
    struct count count = {.bucket = bucket, .stop = stop};
    uint64_t sequence;

    (void)pthread_mutex_lock(&index->write_lock);
    enum status st = index_snapshot_take(index, &count.snapshot, &sequence);
    ledger_begin_count(index->options.ledger, bucket);
    (void)pthread_mutex_unlock(&index->write_lock);

    for (size_t i = 0; !st && i < countof(kinds); i++)
        st = count_kind(&count, index, kinds[i]);
    index_snapshot_free(count.snapshot);

    ledger_end_count(index->options.ledger, bucket, st ? NULL : &count.found);
    return st;
}
