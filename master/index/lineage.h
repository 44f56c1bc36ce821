/*
 * Records where the index's history comes from, so that two histories with the same sequence
 * numbers can be told apart. All functions are thread-safe.
 */
#ifndef LARDER_MASTER_LINEAGE_H
#define LARDER_MASTER_LINEAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct entry;
struct index;

/* Identifies an entry of a cluster's log. */
struct entry_mark {
    uint64_t first, hash;
};

struct entry_mark lineage_mark(const struct entry *entry);
/* Adds the entry's mark to the batch that applies it. The caller holds write_lock. */
void lineage_put_entry(struct index *index, const struct entry *entry);
/* Reads the mark of the entry that was applied last. Returns false if the index has none. */
bool lineage_last_entry(struct index *index, struct entry_mark *mark) MUST_CHECK;

#endif
