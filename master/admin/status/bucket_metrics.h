/* The metrics that describe single buckets. */
#pragma once

struct buf;
struct master;

/* Appends this shard's figures for a bounded number of buckets: first those with quotas, and then
 * the largest. It must run on an event loop. */
void bucket_metrics(struct master *master, struct buf *out);
