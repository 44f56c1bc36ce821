/* The shards of a store, and what each of them says of itself at /admin/shards. All of it blocks.
 */
#ifndef LARDER_TOOLS_TOPOLOGY_H
#define LARDER_TOOLS_TOPOLOGY_H

#include "common/base/status.h"
#include "common/format/shard_map.h"

struct client;
struct owner_list;

/* Zero it to make an empty one. */
struct topology {
    struct shard_map *map; /* the latest list; NULL: the store has no shards */
    struct shard_report
        *reports; /* of their writers, as map->shards; without a map: it is silent */
    char store[IDENTITY_SIZE + 1];
    struct json *volume_list; /* the last answer that had "volumes" */
    char why[300];            /* the first silent one is so */
};

/* Asks the client's master, then all shards. Says why where it fails; silent shards are no failure.
 */
enum status topology_fetch(struct topology *topology, struct client *client) MUST_CHECK;
/* The same until all have answered, for some seconds: else ST_SHARD_UNAVAILABLE. `doing` is for the
 * message. */
enum status topology_require_all(struct topology *topology, struct client *client,
                                 const char *doing) MUST_CHECK;
void topology_free(struct topology *topology);

/* ST_CONFLICT (said) where the volumes' list is ahead of all these masters. */
enum status topology_check(const struct topology *topology,
                           const struct owner_list *list) MUST_CHECK;

/* NULL: it is silent, or no shard. */
const struct shard_report *topology_report(const struct topology *topology, unsigned shard);
/* A master that knows the volumes best; NULL: none has answered. */
const struct shard_report *topology_best_source(const struct topology *topology);

/* Its index is not out of date. */
static inline bool topology_is_current(const struct shard_report *report)
{
    return report->map && !report->astray && report->map->standing == SHARD_WHOLE;
}

/* Makes topology->map that of a new index `id` of this shard, astray. */
void topology_act_as(struct topology *topology, unsigned shard, const char *id);
/* After that: all others learn its new life, and refuse its old index from then on; the map has its
 * positions, and is whole. Says why where it fails. */
enum status topology_announce(struct topology *topology) MUST_CHECK;

#endif
