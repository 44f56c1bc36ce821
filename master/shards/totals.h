/* Reads the totals of buckets and their folders (repair/census/folder_totals.h), summed over all
 * shards. */
#pragma once

#include "master/repair/census/folder_totals.h"
#include "master/shards/broadcast.h"

/* Asks every shard for its part of a page, whose `prefix`, `start` and `shown` are set. */
void totals_page_ask_shards(struct worker *worker, const struct totals_page *page,
                            shards_broadcast_done *done, void *arg);
/* Fills in a page from the shards' responses, or from this master if `all` is NULL. */
void totals_page_read(struct master *master, const struct shard_responses *all,
                      struct totals_page *page);
/* Does the same for pages that have been read already. `parts` has one for each shard. */
void totals_page_merge(const struct shard_responses *all, const struct totals_report *parts,
                       struct totals_page *page);
