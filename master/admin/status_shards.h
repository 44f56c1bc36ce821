/* /admin/status of a store with shards, made of what each of them answers to STATUS_PART. */
#ifndef LARDER_MASTER_STATUS_SHARDS_H
#define LARDER_MASTER_STATUS_SHARDS_H

#include "master/shards/broadcast.h"

struct census_report;
struct master;
struct health;

/* As ?own, with "part", and with the problems of health_of_master() alone. */
#define STATUS_PART "/admin/status?own&part"

/* How the shards' numbers become one. `true` counts as 1. */
enum status_fold { STATUS_SUM, STATUS_MOST, STATUS_LEAST };
/* Of the member `name` of the object `group`; with NULL, of the page itself. */
uint64_t status_fold(const struct shard_answers *all, const char *group, const char *name,
                     enum status_fold fold);

void status_sum_census(const struct shard_answers *all, struct census_report *census);
/* Adds what the shards have found and `verdict` has not, and who does not answer. */
void status_add_problems(const struct shard_answers *all, struct health *health);

/* Both append members of a JSON object, with a comma behind: "part"; and "repair", "sweep",
 * "audit", "partial", "shards", "move". */
void status_write_part(struct master *master, const struct census_report *census, struct buf *out);
void status_write_shards(const struct shard_answers *all, struct buf *out);

#endif
