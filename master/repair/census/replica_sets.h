/*
 * Counts keys by their sets of replica locations. All keys of a set have the same number of
 * available replicas, so the effect of a volume's failure or return can be derived from the sets,
 * without reading the keys again.
 *
 * The sets of coded keys also have the code, but not which fragment is where.
 *
 * A store with many disks has nearly as many sets as keys, so memory is bounded in two steps:
 *
 * 1. When the table is full, the disks of a volume that are in the same condition are merged into
 *    one location. 120 volumes then give 280,840 sets of three, however many disks they have. The
 *    counts can be updated for as long as the merged disks fail and return together.
 * 2. If the table fills up again, further keys are counted but not remembered. The counts can then
 *    not be updated after any change.
 *
 * The functions may take seconds, so call them on the thread pool, from one thread at a time.
 */
#pragma once

#include <stddef.h>

#include "master/repair/census/census.h"

struct record;
struct record_view;
struct replica_sets;
struct volumes;

/* The sets keep separate counts for these kinds of keys. */
enum key_kind { KEYS_OF_CLIENTS, KEYS_INTERNAL, KEY_KINDS };

/* Creates an empty table, whose sets take at most `max_bytes`. A set of three takes 28 bytes.
 * `wanted` is --replicas. */
[[nodiscard]] struct replica_sets *replica_sets_new(struct volumes *volumes, unsigned wanted,
                                                    size_t max_bytes);
/* Accepts NULL. */
void replica_sets_free(struct replica_sets *sets);

/* Adds a key to the table, and to the members `keys`, `doubtful`, `crowded`, `confined`,
 * `weakest`, `coded`, `coded_below` and `replicas` of counts[kind]. `work` is as for
 * count_replicas(). */
void replica_sets_add(struct replica_sets *sets, const struct record_view *view,
                      const struct record *work, enum key_kind kind,
                      struct census_count counts[KEY_KINDS]);

/* Brings those members up to date with the volumes. Returns false if that is not possible, in which
 * case the keys must be counted again with a new table. */
[[nodiscard]] bool replica_sets_update(struct replica_sets *sets,
                                       struct census_count counts[KEY_KINDS]);
