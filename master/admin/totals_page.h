/* Reports the totals of buckets and their folders (folder_totals.h), summed over all shards. */
#ifndef LARDER_MASTER_TOTALS_PAGE_H
#define LARDER_MASTER_TOTALS_PAGE_H

#include "master/shards/broadcast.h"

struct buf;
struct http_request;
struct master;
struct totals_page;
struct worker;

/* Handles GET /admin/totals?prefix=PREFIX&start=START. */
void totals_page_admin(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&totals&start=START, which shows only what the listing would. */
void totals_page_list(struct worker *worker, struct http_request *req);

/* Asks every shard for its part of a page, whose `prefix`, `start` and `shown` are set. If memory
 * runs out, `done` is called at once. */
void totals_page_ask_shards(struct worker *worker, const struct totals_page *page,
                            shards_broadcast_done *done, void *arg);
/* Fills in a page from the shards' responses, or from this master if `all` is NULL. Returns false
 * if out of memory. */
bool totals_page_read(struct master *master, const struct shard_responses *all,
                      struct totals_page *page) MUST_CHECK;

/* Appends the member "buckets" of /admin/status. `all` holds the statuses of all shards, or is NULL
 * to describe only this master. */
void totals_page_status(struct master *master, const struct shard_responses *all, struct buf *out);

#endif
