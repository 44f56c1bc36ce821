/*
 * Describes the webhook targets in /admin/status and /admin/metrics.
 *
 * The status has the array `webhooks` if there is a target. Each element has `name`, `configured`
 * (the master has the target in its file), `oldest_seconds`, and the counts `delivered` and
 * `dropped` since the master started. A leader adds `backlog`, and `error` while a failed event
 * waits. With shards, the elements combine those of all leaders.
 */
#ifndef LARDER_MASTER_WEBHOOK_STATUS_H
#define LARDER_MASTER_WEBHOOK_STATUS_H

struct buf;
struct health;
struct master;
struct shard_responses;

/* `all` holds the responses of all shards, or is NULL to describe only this master. */
void webhook_status_json(struct master *master, const struct shard_responses *all, struct buf *out);
/* Adds a finding if the shards have different targets. */
void webhook_status_compare(const struct shard_responses *all, struct health *health);
void webhook_status_metrics(struct master *master, struct buf *out);

#endif
