/* Takes a snapshot of this shard's state for health checks, the status page and metrics. */
#include "master/shards/view.h"

#include <string.h>

#include "master/shards/members.h"
#include "master/shards/parts.h"

bool shards_view(struct shards *shards, struct shard_view *view)
{
    *view = (struct shard_view){0};
    if (!shards_active(shards))
        return false;
    bool is_leader = master_may_write(shards->master);
    const struct shard_map *map = shards_hold(shards);
    bool member = shard_map_find(map, map->self) != NULL;
    bool moves = member && is_leader && shard_map_moves(map);
    *view = (struct shard_view){.name = map->self,
                                .removed = map->self && !member,
                                .emptied = !member ||
                                           (map->leaves == map->self && shard_map_has_given(map)),
                                .serves = shards_serves(shards),
                                .cramped = shards_are_cramped(shards),
                                .count = map->count,
                                .gives = moves && !shard_map_has_given(map),
                                .passed = map->passed,
                                .moved = map->moved,
                                .settings = shards->settings};
    if (view->gives)
        view->still_ms = loop_now_ms() - shards->advanced_ms;
    if (member && shard_map_first(map) != map->self && strcmp(map->settings, shards->settings) != 0)
        memcpy(view->wanted, map->settings, SHARD_SETTINGS);
    for (size_t i = 0; i < map->count; i++)
        if ((shards->peers[i].down || shards->peers[i].news.astray) && view->away++ == 0)
            view->first_away = map->shards[i].name;
    shards_release(shards);
    view->awaited = moves ? shards_awaited(shards) : 0;
    return true;
}
