/* Reports the totals of buckets and their folders (folder_totals.h), summed over all shards. */
#ifndef LARDER_MASTER_TOTALS_PAGE_H
#define LARDER_MASTER_TOTALS_PAGE_H

struct buf;
struct http_request;
struct master;
struct shard_responses;
struct worker;

/* Handles GET /admin/totals?prefix=PREFIX&start=START. */
void totals_page_admin(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&totals&start=START, which shows only what the listing would. */
void totals_page_list(struct worker *worker, struct http_request *req);

/* Appends the member "buckets" of /admin/status. `all` holds the statuses of all shards, or is NULL
 * to describe only this master. */
void totals_page_status(struct master *master, const struct shard_responses *all, struct buf *out);

#endif
