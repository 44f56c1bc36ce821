/*
 * This file tracks three kinds of keys:
 *
 * - "Suspect" keys, all of whose replicas must be checked, because one may be missing or corrupt.
 * - Keys with a replica that is already marked as missing or corrupt.
 * - Keys whose MD5 is pending.
 *
 * That information is stored in a key's work, which an ordinary GET should not have to read. A
 * bitmap therefore has a bit set for the hash of each affected key. If a key's bit is clear, its
 * work need not be read. Writes set bits, and a scan of the work clears those that are no longer
 * needed.
 */
#include <stdcountof.h>
#include <string.h>

#include "common/base/lock.h"
#include "common/base/table.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

/* Returns true if the work marks the key as suspect, a replica as bad or the MD5 as pending. This
 * runs for every write, so it searches for the lines of record_encode_work() instead of parsing the
 * text. */
static bool shows_suspect(const char *work, size_t len)
{
    static const char *const lines[] = {"\nsuspect\n", "\nmissing ", "\ncorrupt ",
                                        "\nmd5-pending "};
    for (size_t i = 0; i < countof(lines); i++)
        if (memmem(work, len, lines[i], strlen(lines[i])))
            return true;
    return false;
}

static uint64_t position_of(const char *key, size_t len)
{
    return hash_bytes(0, key, len) % ((uint64_t)INDEX_SUSPECT_WORDS * 64);
}

void index_note_suspect(struct index *index, const char *key, size_t key_len, const char *value,
                        size_t value_len)
{
    size_t skip = strlen(INDEX_WORK);
    if (!value_len || key_len <= skip || memcmp(key, INDEX_WORK, skip) != 0 ||
        !shows_suspect(value, value_len))
        return;

    uint64_t at = position_of(key + skip, key_len - skip);
    index->suspects[at / 64] |= (uint64_t)1 << at % 64;
    index->suspects_next = true;
}

void index_suspect_all(struct index *index)
{
    for (size_t i = 0; i < INDEX_SUSPECT_WORDS; i++)
        index->suspects[i] = UINT64_MAX;
    index->suspicions++;
}

bool index_may_be_suspect(const struct index *index, const struct key *key)
{
    if (index->suspicions == index->suspicions_cleared)
        return false;

    uint64_t at = position_of(key->bytes, key->len);
    return index->suspects[at / 64] >> at % 64 & 1;
}

void index_recheck_suspects(struct index *index)
{
    size_t skip = strlen(INDEX_WORK);
    uint64_t before = index->suspicions, words[INDEX_SUSPECT_WORDS] = {};
    struct index_cursor entry;
    bool found = false;
    if (before == index->suspicions_cleared)
        return;

    index_cursor_begin(&entry, index, INDEX_WORK, skip, NULL);
    while (index_cursor_next(&entry)) {
        if (!shows_suspect(entry.value, entry.value_len))
            continue;
        uint64_t at = position_of(entry.key + skip, entry.key_len - skip);
        words[at / 64] |= (uint64_t)1 << at % 64;
        found = true;
    }
    if (index_cursor_end(&entry))
        return;

    SCOPED_LOCK(&index->write_lock);
    if (index->suspicions == before) { /* Otherwise the scan may have missed a key. */
        for (size_t i = 0; i < INDEX_SUSPECT_WORDS; i++)
            index->suspects[i] = words[i];
        if (!found)
            index->suspicions_cleared = before;
    }
}
