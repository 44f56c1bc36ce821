/*
 * Keeps slow reads of the index off the event loops. A read from memory or from a fast disk costs
 * less than a handover to another thread, so requests read the index on their loop. While reads are
 * slow, a request first has its entries read into the cache by a thread pool:
 *
 *     if (!index_should_prefetch(index, &lookup) || !index_prefetch(index, &lookup, loop, go, arg))
 *         go(arg);
 *
 * A prefetch returns no data and reports no errors. The request still does its own reads
 * afterwards, so a change to the key in the meantime cannot make its result outdated.
 */
#pragma once

#include "master/index/index.h"

/* Describes what a request is about to read. */
struct index_lookup {
    const struct key *key;
    enum {
        INDEX_LOOKUP_RECORD,   /* The record. */
        INDEX_LOOKUP_REDIRECT, /* The record, and the work if the key may be suspect. */
        INDEX_LOOKUP_OBJECT,   /* The record and the metadata, perhaps from the key's history. */
        INDEX_LOOKUP_EDIT,     /* The record and the work. With versions, all of the above. */
        INDEX_LOOKUP_CONDITION /* The same as an edit, and the metadata in any case. */
    } kind;
    struct version_id version; /* The version that the request names, if any. */
};

/* Returns true if reads have recently been slow, and the lookup may need the disk. Reads only
 * memory. */
[[nodiscard]] bool index_should_prefetch(struct index *index, const struct index_lookup *lookup);
/* Reads the entries on another thread, and then calls `done` on `loop`. The lookup and its key are
 * copied. Returns false, and never calls `done`, if too many prefetches are waiting. */
[[nodiscard]] bool index_prefetch(struct index *index, const struct index_lookup *lookup,
                                  struct loop *loop, void (*done)(void *arg), void *arg);
