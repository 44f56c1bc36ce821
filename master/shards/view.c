/* Takes a snapshot of this shard's state for health checks, the status page and metrics. */
#include "master/shards/view.h"

#include <string.h>

#include "master/shards/internal.h"
#include "master/shards/shard_requests.h"

bool shards_view(struct shards *shards, struct shard_view *view)
{
    *view = (struct shard_view){};
    if (!shards_active(shards))
        return false;

    bool is_leader = master_may_write(shards->master);
    const struct shard_map *map = shards_hold(shards);
    bool member = shard_map_find(map, map->self) != NULL;
    bool moves = member && is_leader && shard_map_is_moving(map);
    *view = (struct shard_view){
        .name = map->self,
        .removed = map->self && !member,
        .emptied = !member || (map->leaves == map->self && shard_map_sent_all(map)),
        .serves = shards_serves(shards) && (member || !shards_refuse_clients(shards)),
        .low_on_space = shards_lack_space(shards),
        .count = map->count,
        .sending = moves && !shard_map_sent_all(map),
        .passed = map->passed,
        .moved = map->moved,
        .settings = shards->settings};

    if (view->sending)
        view->stalled_ms = loop_now_ms() - shards->advanced_ms;
    if (member && shard_map_first(map) != map->self && strcmp(map->settings, shards->settings) != 0)
        memcpy(view->wanted, map->settings, SHARD_SETTINGS);

    for (size_t i = 0; i < map->count; i++) {
        if (!shards->peers[i].down && !shards->peers[i].status.stale)
            continue;
        if (!view->unavailable)
            view->first_unavailable = map->shards[i].name;
        view->unavailable++;
    }
    shards_release(shards);

    view->awaited = moves ? shards_awaited(shards) : 0;
    return true;
}
