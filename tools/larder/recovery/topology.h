/*
 * A topology is the list of a store's shards, together with the report that each shard gives about
 * itself. The functions that send requests block.
 */
#pragma once

#include "common/base/status.h"
#include "common/format/placement/shard_map.h"
#include "common/http/client/http_client.h"

struct client;
struct owner_list;

/* A zeroed struct is an empty topology. */
struct topology {
    struct shard_map *map; /* The newest shard list, or NULL if the store has no shards. */
    /* Each leader's report, in the order of map->shards. A report's map is NULL if the shard did
     * not respond. */
    struct shard_report *reports;
    char store[IDENTITY_SIZE + 1];
    struct json *volume_list; /* The last report that included the volume list, or NULL. */
    char why[300];         /* The reason why the first unresponsive shard has no report, or "". */
    enum http_fault fault; /* The cause of `why`, if that shard sent no response. */
};

/* Gets the shard list from the client's master, and then a report from each shard. Prints an error
 * on failure. An unresponsive shard is not a failure. */
[[nodiscard]] enum status topology_fetch(struct topology *topology, struct client *client);
/* Repeats topology_fetch() until all shards have responded. After a few seconds, it prints "could
 * not DOING" with the reason, and returns ST_SHARD_UNAVAILABLE. */
[[nodiscard]] enum status topology_require_all(struct topology *topology, struct client *client,
                                               const char *doing);
void topology_free(struct topology *topology);

/* Prints an error and returns ST_CONFLICT if `list`, the shard list on the volumes, is newer than
 * that of all masters. */
[[nodiscard]] enum status topology_check(const struct topology *topology,
                                         const struct owner_list *list);

/* Returns a shard's report, or NULL if the shard does not exist or did not respond. */
const struct shard_report *topology_report(const struct topology *topology, unsigned shard);
/* Returns the report of the best shard to get the volume list from. It prefers shards that are up
 * to date, and among those the one that maintains the list (shard_map_first()). Returns NULL if no
 * shard responded. */
const struct shard_report *topology_best_source(const struct topology *topology);

/* Returns whether the shard responded and its index is up to date. */
static inline bool topology_is_current(const struct shard_report *report)
{
    return report->map && !report->stale && report->map->state == SHARD_NORMAL;
}

/* Makes this command act as `shard`, whose new index has the ID `id`. From then on, topology->map
 * is that shard's own map, to be stored in the new index. Its state is SHARD_STALE until
 * topology_announce() succeeds. */
void topology_act_as(struct topology *topology, unsigned shard, const char *id);
/* Tells all other shards that this shard has a new index, so that they reject its old index from
 * then on. Their responses show how far any move of keys had got, which determines the keys that
 * this shard owns. This function stores the progress of the move in the map, and sets the map's
 * state to SHARD_NORMAL. Call topology_act_as() first. Prints an error on failure. */
[[nodiscard]] enum status topology_announce(struct topology *topology);
