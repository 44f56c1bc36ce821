/* This file finds the versions of a key among the history keys
 * (common/format/objects/version.h). */
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

bool index_may_have_history(const struct index *index, const struct key *key)
{
    return !index->key_filter || !key_filter_lacks_history(index->key_filter, key);
}

enum status index_version_before(struct index *index, const struct key *key, uint64_t generation,
                                 struct version_id *id)
{
    struct key first;
    struct index_cursor cursor;
    struct version_parts parts;
    bool found = false;

    /* Newer versions sort first, so the search starts at `generation` - 1. Of the keys of one
     * generation, that of a delete marker sorts first. */
    if (generation < 2 || !index_may_have_history(index, key) ||
        version_key(&first, key, (struct version_id){VERSION_MARKER, generation - 1}))
        return ST_NOT_FOUND;

    const struct buf start = {.data = first.bytes, .len = first.len};
    index_cursor_begin(&cursor, index, first.bytes, first.len - VERSION_TAIL, &start);
    index_cursor_expect(&cursor, 1);

    /* The range also has sidecars, and the history of longer keys that continue with \x01. */
    while (!found && index_cursor_next(&cursor))
        found = version_key_split(cursor.key, cursor.key_len, &parts) && parts.len == key->len &&
                (parts.id.kind == VERSION_OBJECT || parts.id.kind == VERSION_MARKER);
    enum status st = index_cursor_end(&cursor);

    if (st)
        return st;
    if (!found)
        return ST_NOT_FOUND;
    *id = parts.id;
    return ST_OK;
}
