/*
 * These functions build /admin/status for a store with shards. The master that receives the request
 * sends STATUS_PART to every shard and combines the responses.
 */
#pragma once

#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "master/shards/broadcast.h"

struct census_report;
struct master;
struct health;
struct survival;

/* The path that requests one shard's status. The response has an additional "part" member. Its
 * "problems" list leaves out problems with other shards and with replica counts (see
 * health_of_master()). */
#define STATUS_PART ROUTE_STATUS "?own&part"

struct shard_statuses {
    const struct shard_responses *all;
    /* There is one status for each shard of the map. It is empty if the shard did not respond. */
    struct store_status *list;
    size_t count;
};

/* `all` must outlive the result. */
void shard_statuses_read(struct shard_statuses *shards, const struct shard_responses *all);
void shard_statuses_free(struct shard_statuses *shards);

/* Replaces *census with the key counts of all shards together. */
void status_sum_census(const struct shard_statuses *shards, struct census_report *census);
/* Limits `survival` to what the weakest shard survives. `census` is the sum of all shards. */
void status_merge_survival(const struct shard_statuses *shards, const struct census_report *census,
                           struct survival *survival);
/* Adds the shards' problems that `health` lacks, and one for each shard that did not respond. */
void status_add_problems(const struct shard_statuses *shards, struct health *health);

/* Sets the members that describe the shards and their background work, and the size of the
 * objects. */
void status_fill_shards(const struct shard_statuses *shards, struct store_status *status);
/* Sets `part`. */
void status_fill_part(struct master *master, const struct census_report *census,
                      struct store_status *status);
