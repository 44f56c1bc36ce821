/*
 * Remembers the intents that were in the index when it was opened.
 *
 * Such an intent normally belongs to an upload that a crash has interrupted. But if the index is a
 * copy that was made during the upload, the original index may have completed it. Its files are
 * then those of an acknowledged object.
 */
#include <stdlib.h>

#include "common/base/table.h"
#include "master/index/index_state.h"

/* The work alone does not show the key's current version, so this also notes overwritten files.
 * index_is_inherited_intent() tells them apart. */
static bool note_garbage(void *arg, const char *key, size_t len, const struct record *work)
{
    struct buf *hashes = arg;
    for (size_t i = 0; i < work->garbage.count; i++) {
        const struct garbage_entry *file = &work->garbage.list[i];
        bool repeats = i && file[-1].generation == file->generation;
        if (repeats || record_entombs(work, file->generation))
            continue;

        uint64_t hash = hash_bytes(file->generation, key, len);
        buf_add(hashes, &hash, sizeof hash);
    }
    return true;
}

enum status index_note_inherited(struct index *index)
{
    struct buf *hashes = &index->inherited;
    enum status st = index_scan_work(index, &(struct buf){}, note_garbage, hashes);

    if (hashes->len)
        qsort(hashes->data, hashes->len / sizeof(uint64_t), sizeof(uint64_t), compare_uint64);

    /* Nothing is removed on behalf of work that cannot be read. */
    return st == ST_CORRUPT ? ST_OK : st;
}

bool index_is_inherited_intent(const struct index *index, const struct key *key,
                               const struct record *rec, const struct garbage_entry *file)
{
    const struct buf *hashes = &index->inherited;
    if (!hashes->len || !record_is_intent(rec, file))
        return false;

    uint64_t hash = hash_bytes(file->generation, key->bytes, key->len);
    return bsearch(&hash, hashes->data, hashes->len / sizeof hash, sizeof hash, compare_uint64) !=
           NULL;
}
