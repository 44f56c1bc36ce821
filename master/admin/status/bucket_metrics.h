/* The metrics that describe single buckets. */
#ifndef LARDER_MASTER_BUCKET_METRICS_H
#define LARDER_MASTER_BUCKET_METRICS_H

struct buf;
struct master;

/* Appends this shard's figures for a bounded number of buckets: first those with quotas, and then
 * the largest. It must run on an event loop. */
void bucket_metrics(struct master *master, struct buf *out);

#endif
