/* Reads and writes the entries that identify the index's history. See lineage.h. */
#include "master/index/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/text.h"
#include "common/format/entry.h"
#include "master/index/index_state.h"

struct entry_mark lineage_mark(const struct entry *entry)
{
    char sum[BLOCK_DIGEST_SUM];
    block_digest_hash64(entry->ops, entry->ops_len, entry->term, sum);
    return (struct entry_mark){.first = entry->first, .hash = big_endian_decode(sum, sizeof sum)};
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
    SCOPED_BUF value = {};
    enum status st = index_get_text(index, INDEX_ENTRY, &value);
    const char *space = st ? NULL : strchr(buf_text(&value), ' ');
    return space && decimal_parse_bytes(value.data, (size_t)(space - value.data), &mark->first) &&
           decimal_parse(space + 1, &mark->hash);
}

/* The sequence number is read first, so that it is not from a later epoch. */
enum status lineage_read(struct index *index, struct lineage *lineage)
{
    SCOPED_BUF epoch = {}, reconciled = {};
    (void)pthread_mutex_lock(&index->lock);
    lineage->sequence = index->options.log ? index->sequence : index->durable;
    (void)pthread_mutex_unlock(&index->lock);

    index_store(index, lineage->store);
    index_id(index, lineage->index);

    enum status st = index_get_text(index, INDEX_EPOCH, &epoch);
    if (!st || st == ST_NOT_FOUND)
        st = index_get_text(index, INDEX_RECONCILED, &reconciled);
    (void)snprintf(lineage->epoch, sizeof lineage->epoch, "%s", buf_text(&epoch));
    lineage->reconciled_ms = strtoull(buf_text(&reconciled), NULL, 10);
    return st == ST_NOT_FOUND ? ST_OK : st;
}
