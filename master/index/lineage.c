/* Reads and writes INDEX_ENTRY. See lineage.h. */
#include "master/index/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/block_digest.h"
#include "common/base/text.h"
#include "common/format/entry.h"
#include "master/index/index_state.h"

struct entry_mark lineage_mark(const struct entry *entry)
{
    struct entry_mark mark = {.first = entry->first};
    char sum[BLOCK_DIGEST_SUM];
    block_digest_hash64(entry->ops, entry->ops_len, entry->term, sum);
    for (size_t i = 0; i < sizeof sum; i++)
        mark.hash = mark.hash << 8 | (unsigned char)sum[i];
    return mark;
}

void lineage_put_entry(struct index *index, const struct entry *entry)
{
    char text[48];
    struct entry_mark mark = lineage_mark(entry);
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, mark.first, mark.hash);
    index_put_text(index, INDEX_ENTRY, text);
}

bool lineage_last_entry(struct index *index, struct entry_mark *mark)
{
    struct buf value = BUF_INIT;
    enum status st = index_get_text(index, INDEX_ENTRY, &value);
    const char *space = st ? NULL : strchr(buf_text(&value), ' ');
    bool found = space &&
                 decimal_parse_bytes(value.data, (size_t)(space - value.data), &mark->first) &&
                 decimal_parse(space + 1, &mark->hash);
    buf_free(&value);
    return found;
}
