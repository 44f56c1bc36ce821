/* Reports the totals of buckets and their folders (folder_totals.h), summed over all shards. */
#pragma once

struct http_request;
struct master;
struct shard_statuses;
struct store_status;
struct worker;

/* Handles GET /admin/totals?prefix=PREFIX&start=START. */
void totals_page_admin(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&totals&start=START, which shows only what the listing would. */
void totals_page_list(struct worker *worker, struct http_request *req);

/* Sets `buckets`. `shards` is NULL to describe only this master. */
void totals_page_fill_status(struct master *master, const struct shard_statuses *shards,
                             struct store_status *status);
