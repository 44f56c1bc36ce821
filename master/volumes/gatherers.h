/*
 * An object's fragments are read by a *gatherer*, which is a volume server that follows a plan
 * (common/format/erasure/gather_plan.h). This module makes such plans from records, and finds the
 * servers that should follow them. It sends no requests.
 *
 * In a set of files, bit N stands for the record's file N.
 */
#pragma once

#include <stdint.h>

#include "common/format/erasure/gather_plan.h"
#include "common/format/objects/record.h"

struct volumes;
struct worker;

/* Appends the path and the query that make any volume server gather and return the object. The
 * plan's sources are the fragments of the manifest's code, or the replicas if the manifest is from
 * gather_describe_replicas(). Sources that are in doubt, lagging or down come last, and there may
 * be fewer than K sources. Returns ST_UNAVAILABLE if `manifest` is NULL, or an error of
 * name_path(). */
[[nodiscard]] enum status gatherers_add_path(struct buf *url, struct volumes *volumes,
                                             const struct key *key, const struct record *rec,
                                             const struct manifest *manifest);

/* Returns the set of fragments whose servers are best suited to gather the object. Each server
 * would use the code of its own fragment. `failed` is the set of fragments whose servers have
 * already failed to gather it. Returns 0 if another attempt is pointless: fewer than K fragments
 * are available, or more than M gatherers have failed. */
[[nodiscard]] uint64_t gatherers_find(struct volumes *volumes, const struct record *rec,
                                      uint64_t failed);

/* Chooses a fragment from the set `gatherers`, which must not be empty, and returns its position in
 * the record. It prefers a fragment that holds part of the range to be read, because that part then
 * crosses the network one time less. */
size_t gatherers_choose(struct worker *worker, const struct record *rec, uint64_t gatherers,
                        uint64_t offset, uint64_t length);
