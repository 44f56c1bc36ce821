/*
 * Records where the index's history comes from, so that two histories with the same sequence
 * numbers can be told apart. All functions are thread-safe.
 */
#pragma once

#include <stdint.h>

#include "common/base/files/durable.h"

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
[[nodiscard]] bool lineage_last_entry(struct index *index, struct entry_mark *mark);

/* A point in an index's history. A later point descends from it if it has the same `index` and
 * `reconciled_ms`, and if that index reached `sequence` in `epoch`. */
struct lineage {
    char store[IDENTITY_SIZE + 1];
    char index[IDENTITY_SIZE + 1]; /* A restore or a rebuild changes this. */
    uint64_t reconciled_ms;        /* A takeover or the repair of an outdated copy changes this. */
    char epoch[IDENTITY_SIZE + 1]; /* It is "" before a cluster's first epoch. */
    uint64_t sequence;             /* The last durable change. */
};

/* Reads the current point from disk. */
[[nodiscard]] enum status lineage_read(struct index *index, struct lineage *lineage);
