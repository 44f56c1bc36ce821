/* Describes the webhook targets in /admin/status and /admin/metrics. */
#pragma once

struct buf;
struct health;
struct master;
struct shard_statuses;
struct store_status;

/* Sets `webhooks`. `shards` is NULL to describe only this master. */
void webhook_status_fill(struct master *master, const struct shard_statuses *shards,
                         struct store_status *status);
/* Adds a finding if the shards have different targets. */
void webhook_status_compare(const struct shard_statuses *shards, struct health *health);
void webhook_status_metrics(struct master *master, struct buf *out);
