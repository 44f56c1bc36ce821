/*
 * This file compares the shard list and the other shards' owners on a volume with this master's
 * shard map. See sharing.h.
 *
 * A master that owns the volume's own directory sends its list if the volume's list differs and is
 * not newer.
 *
 * An index without shards can replace the indexes of a store that had shards, as after `larder
 * rebuild` of the whole store. The former shards then still own disks. The master claims such a
 * volume only if those owners are inactive and the index knows all their epochs, as a rebuilt index
 * does. It first posts the list `STORE 0 LAST 1=`, which declares that all shards except shard 1
 * have left. Shards that join later get names above LAST.
 */
#include "master/volumes/owners/sharing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/placement/shard_map.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"

static_assert((int)SHARDS_MAX <= (int)OWNER_SHARDS_MAX, "a list has room for every map");

void sharing_add_other(struct sharing *sharing, const char *line, bool active)
{
    struct disk_owner other = {.other_shard = true};
    if (!line || !owner_parse(&other.owner, line))
        return;
    other.active = active && !owner_has_released(&other.owner);

    sharing->others =
        xreallocarray(sharing->others, sharing->other_count + 1, sizeof *sharing->others);
    sharing->others[sharing->other_count++] = other;
}

void sharing_free(struct sharing *sharing)
{
    buf_free(&sharing->list);
    free(sharing->others);
    *sharing = (struct sharing){.shard = 0};
}

/* Checks that the report is for this master's shard. It may be for another shard, because this
 * master may have become a shard during the check. A volume that reports no shard has responded for
 * shard 1. */
bool sharing_applies(const struct master *master, struct volume_report *report)
{
    const struct sharing *found = report->sharing;
    unsigned self = shards_self(master->shards);
    if (!report->responded || report->foreign)
        return true;
    if (self == (found->shard ? found->shard : 1))
        return true;

    report->claims = 1; /* This makes writes wait for the next check. */
    report->waits = true;
    return false;
}

/* The inputs of one call to sharing_judge(). */
struct judgment {
    const struct master *master;
    const char *name;
    struct volume_report *report;
    enum ownership root;
    char store[IDENTITY_SIZE + 1];
    /* The volume's shard list. It is empty if it belongs to another store. */
    struct owner_list list;
};

/* Judges the volume for an index without shards. Such an index treats all files as its own, so it
 * must contain every change that any shard has made. */
static enum ownership judge_without_shards(const struct judgment *judgment, struct buf *new_list)
{
    struct volume_report *report = judgment->report;
    struct index *index = judgment->master->index;
    const struct sharing *found = report->sharing;
    const struct owner_list *list = &judgment->list;
    if (judgment->root == OWNERSHIP_OURS)
        return OWNERSHIP_OURS;

    /* This index is too old if the volume lists shards while the index is outdated or restored, or
     * if a former shard's owner has changes that the index lacks. */
    bool listed = list->count > 1 || owner_has_left(list, 1);
    bool may_judge = trust_may_judge_volumes(judgment->master);
    bool older = listed && (judgment->root == OWNERSHIP_OLDER || !may_judge);
    bool active = false;
    unsigned last = list->last_name;
    for (size_t i = 0; i < found->other_count; i++) {
        const struct owner *other = &found->others[i].owner;
        uint64_t known;
        if (strcmp(other->store, judgment->store) != 0)
            continue;
        older = older || index_epoch_last(index, other->epoch.id, &known) ||
                known < other->epoch.number;
        active = active || found->others[i].active;
        last = found->highest > last ? found->highest : last;
    }

    if (older) {
        (void)snprintf(report->why, sizeof report->why,
                       "%s says that " SHARDS_UNKNOWN ". " SHARDS_UNKNOWN_ADVICE, judgment->name);
        report->unknown_shards = true;
        shards_note_unknown(judgment->master->shards);
        return may_judge ? OWNERSHIP_OLDER : OWNERSHIP_WAIT;
    }

    /* The volume may be used if it has no trace of shards, or already has the list that ends them.
     * Otherwise that list must be sent first, once the former shards are inactive. */
    if (!list->number && last == list->last_name)
        return OWNERSHIP_OURS;
    if (!active && judgment->root == OWNERSHIP_FREE)
        buf_addf(new_list, "%s 0 %u 1=", judgment->store, last);
    return OWNERSHIP_WAIT;
}

static bool same_masters(const struct owner_shard *a, const struct owner_shard *b)
{
    return a && b && a->masters_len == b->masters_len &&
           memcmp(a->masters, b->masters, a->masters_len) == 0;
}

/* Judges the volume for the shard `self`, which must wait if the volume's list says that it has
 * left. If the volume needs this shard's list, that is appended to `new_list`. */
static enum ownership judge_shard(const struct judgment *judgment, unsigned self,
                                  const struct shard_map *map, struct buf *new_list)
{
    struct volume_report *report = judgment->report;
    const struct owner_list *list = &judgment->list;
    struct owner_list current = {.number = map->number,
                                 .last_name =
                                     map->last > list->last_name ? map->last : list->last_name};
    memcpy(current.store, judgment->store, sizeof current.store);

    bool same = current.number == list->number && map->count == list->count;
    for (; current.count < map->count; current.count++) {
        struct owner_shard *shard = &current.shards[current.count];
        shard->name = map->shards[current.count].name;
        shard->masters = map->shards[current.count].masters;
        shard->masters_len = (unsigned)strlen(shard->masters);
        same = same && same_masters(shard, owner_find_shard(list, shard->name));
    }

    if (owner_has_left(list, self)) {
        (void)snprintf(report->why, sizeof report->why,
                       "%s does not know this master as shard %u: if that shard has left the "
                       "store, or the store was rebuilt without it, stop this master",
                       judgment->name, self);
        return OWNERSHIP_WAIT;
    }

    if (judgment->root == OWNERSHIP_OURS && current.number && current.number >= list->number &&
        !report->lacks_shards && (!same || report->sharing->resend_list))
        owner_write_list(&current, new_list);
    return OWNERSHIP_OURS;
}

enum ownership sharing_judge(struct master *master, const char *name, struct volume_report *report,
                             enum ownership root, struct buf *new_list)
{
    struct judgment judgment = {.master = master, .name = name, .report = report, .root = root};
    index_store(master->index, judgment.store);
    if (owner_parse_list(&judgment.list, buf_text(&report->sharing->list)) &&
        strcmp(judgment.list.store, judgment.store) != 0)
        memset(&judgment.list, 0, sizeof judgment.list);

    if (judgment.list.last_name > master->last_shard)
        master->last_shard = judgment.list.last_name;

    if (!shards_active(master->shards))
        return judge_without_shards(&judgment, new_list);

    unsigned self = shards_self(master->shards);
    const struct shard_map *map = shards_hold(master->shards);
    enum ownership best = judge_shard(&judgment, self, map, new_list);
    shards_release(master->shards);
    return best;
}

/* A shard that is joining or leaving does not count as gone merely because the list omits it.
 * During that time, the list on the volumes may be one version behind or ahead of the shard's own
 * map. */
bool sharing_is_gone(struct master *master, const struct volume_report *report)
{
    struct owner_list list;
    char store[IDENTITY_SIZE + 1];
    unsigned self = shards_active(master->shards) ? shards_self(master->shards) : 0;
    index_store(master->index, store);
    if (!self || !owner_parse_list(&list, buf_text(&report->sharing->list)) ||
        strcmp(list.store, store) != 0 || !owner_has_left(&list, self))
        return false;

    const struct shard_map *map = shards_hold(master->shards);
    bool moves = list.number && (map->joins == self || map->leaves == self);
    shards_release(master->shards);
    return !moves;
}
