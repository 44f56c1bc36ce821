/*
 * Tracks whether any key is suspect or has replicas that are marked as missing or corrupt. That is
 * stored in a key's work, which an ordinary GET should not have to read.
 */
#include <string.h>

#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

/* The lines are those of record_encode_work(). They are not parsed, since every write comes here.
 */
static bool shows_suspect(const char *work, size_t len)
{
    static const char *const lines[] = {"\nsuspect\n", "\nmissing ", "\ncorrupt "};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        if (memmem(work, len, lines[i], strlen(lines[i])))
            return true;
    return false;
}

void index_note_suspect(struct index *index, const char *key, size_t key_len, const char *value,
                        size_t value_len)
{
    size_t len = strlen(INDEX_WORK);
    if (value_len && key_len > len && !memcmp(key, INDEX_WORK, len) &&
        shows_suspect(value, value_len))
        index->suspects_next = true;
}

bool index_may_have_suspects(const struct index *index)
{
    return index->suspicions != index->suspicions_cleared;
}

void index_recheck_suspects(struct index *index)
{
    uint64_t before = index->suspicions;
    struct index_cursor at;
    bool found = false;
    if (before == index->suspicions_cleared)
        return;
    index_cursor_begin(&at, index, INDEX_WORK, strlen(INDEX_WORK), NULL);
    while (!found && index_cursor_next(&at))
        found = shows_suspect(at.value, at.value_len);
    if (!index_cursor_end(&at) && !found)
        index->suspicions_cleared = before;
}
