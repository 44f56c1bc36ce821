/* Reports on erasure coding in /admin/status. */
#pragma once

struct census_report;
struct master;
struct shard_statuses;
struct store_status;

/* Sets `erasure`. `shards` is NULL to describe only this master. `census` must cover the same
 * keys. */
void erasure_status_fill(const struct master *master, const struct shard_statuses *shards,
                         const struct census_report *census, struct store_status *status);
