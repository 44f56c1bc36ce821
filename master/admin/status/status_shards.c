/* Combines the statuses of all shards, and reports what each shard contributes to that sum. */
#include "master/admin/status/status_shards.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "master/admin/status/survival.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/repair/census/census.h"
#include "master/shards/view.h"

void status_fill_part(struct master *master, const struct census_report *census,
                      struct store_status *status)
{
    struct shard_view view;
    (void)shards_view(master->shards, &view);

    /* The number of keys that the current move must examine, according to the last count. */
    uint64_t total = census->keys + census->count.unlinked + census->internal.keys + census->moved;
    if (!view.sending || total < view.passed)
        total = view.passed;

    status->has_part = true;
    status->part = (struct status_part){.writes = master_may_write(master),
                                        .serves = view.serves,
                                        .awaited = view.awaited,
                                        .passed = view.passed,
                                        .total = total,
                                        .moved = view.moved,
                                        .own_unreadable = census->internal.replicas[0]};
}

void shard_statuses_read(struct shard_statuses *shards, const struct shard_responses *all)
{
    *shards = (struct shard_statuses){all, xcalloc(all->map->count, sizeof *shards->list),
                                      all->map->count};

    /* A shard that did not respond has no status, which is not an error. */
    for (size_t i = 0; i < shards->count; i++)
        (void)store_status_read(&shards->list[i], all->list[i].json);
}

void shard_statuses_free(struct shard_statuses *shards)
{
    for (size_t i = 0; i < shards->count; i++)
        store_status_free(&shards->list[i]);
    free(shards->list);
}

/* Returns a shard's status, or NULL if it did not respond. */
static const struct store_status *status_of(const struct shard_statuses *shards, size_t i)
{
    return shards->all->list[i].json ? &shards->list[i] : NULL;
}

/* --- Combining numbers --- */

static void raise_to(uint64_t *number, uint64_t other)
{
    *number = other > *number ? other : *number;
}

static void lower_to(uint64_t *number, uint64_t other)
{
    *number = other < *number ? other : *number;
}

/* Returns true if any shard did not respond, or is not accepting writes or serving reads. */
static bool is_partial(const struct shard_statuses *shards)
{
    for (size_t i = 0; i < shards->count; i++)
        if (!shards->list[i].part.writes || !shards->list[i].part.serves)
            return true;
    return shards->all->why[0];
}

/* Adds a shard's counts. Internal keys are those of buckets, uploads and parts. A shard does not
 * report their replica counts, only how many of them are unreadable and how many are
 * under-replicated. So each one that is under-replicated but readable is counted as having one
 * replica. */
static void add_census(struct census_report *sum, const struct store_status *shard)
{
    const struct status_census *census = &shard->census;
    sum->count.keys += census->counted;
    sum->count.unlinked += census->unlinked;
    sum->count.acknowledged += census->acknowledged;
    sum->count.doubtful += census->doubtful;
    sum->count.confined += shard->survives.confined;
    sum->count.coded += census->coded;
    sum->count.coded_below += census->coded_below;
    sum->count.reported += census->reported;
    for (size_t n = 0; n <= CENSUS_REPLICAS; n++)
        sum->count.replicas[n] += status_copies(census, n);

    sum->internal.keys += census->own;
    sum->internal.doubtful += census->own_doubtful;
    sum->internal.reported += census->own_reported;
    sum->internal.coded += census->own_coded;
    sum->internal.coded_below += census->own_coded_below;
    sum->internal.replicas[0] += shard->part.own_unreadable;
    sum->internal.replicas[1] +=
        census->own_below - shard->part.own_unreadable - census->own_coded_below;

    sum->keys += census->keys;
    sum->complete &= census->whole;
    sum->exact &= census->whole && shard->room.exact;
    raise_to(&sum->age_ms, census->age_seconds * 1000);
}

void status_sum_census(const struct shard_statuses *shards, struct census_report *census)
{
    bool steady =
        shards->all->agree && !is_partial(shards) && !shard_map_is_moving(shards->all->map);
    *census = (struct census_report){.complete = steady, .exact = steady};
    for (size_t i = 0; i < shards->count; i++)
        add_census(census, &shards->list[i]);
}

void status_merge_survival(const struct shard_statuses *shards, const struct census_report *census,
                           struct survival *survival)
{
    /* This master's own numbers are replaced, because its shard is among those that responded. */
    *survival = (struct survival){.zones = INT64_MAX,
                                  .disks = INT64_MAX,
                                  .volumes = INT64_MAX,
                                  .machines = survival->machines,
                                  .one_zone = survival->one_zone,
                                  .zone_closed = survival->zone_closed};
    for (size_t i = 0; i < shards->count; i++)
        survival_merge_shard(survival, status_of(shards, i));
    if (!census->complete && !survival->unknown)
        survival_set_unknown(survival, "not known yet: the shards are changing");
}

/*
 * Adds a shard's background work. A round or a finish counts only when every shard has reached it,
 * so those members take the lowest value. `is_first` resets them before the first shard.
 */
static void add_work(struct store_status *sum, const struct store_status *shard, bool is_first)
{
    if (is_first) {
        sum->repair.rounds = sum->audit.rounds = UINT64_MAX;
        sum->sweep.finished = sum->audit.finished = UINT64_MAX;
    }
    sum->work += shard->work;
    sum->settled += shard->settled;

    sum->repair.queue += shard->repair.queue;
    sum->repair.unrepairable += shard->repair.unrepairable;
    raise_to(&sum->repair.oldest_seconds, shard->repair.oldest_seconds);
    lower_to(&sum->repair.rounds, shard->repair.rounds);

    sum->sweep.running |= shard->sweep.running;
    sum->sweep.keys += shard->sweep.keys;
    sum->sweep.flagged += shard->sweep.flagged;
    lower_to(&sum->sweep.finished, shard->sweep.finished);

    sum->audit.running |= shard->audit.running;
    sum->audit.forced |= shard->audit.forced;
    sum->audit.behind |= shard->audit.behind;
    sum->audit.keys += shard->audit.keys;
    sum->audit.suspects += shard->audit.suspects;
    sum->audit.files += shard->audit.files;
    sum->audit.orphans += shard->audit.orphans;
    sum->audit.skipped += shard->audit.skipped;
    lower_to(&sum->audit.rounds, shard->audit.rounds);
    lower_to(&sum->audit.finished, shard->audit.finished);

    sum->move.passed += shard->part.passed;
    sum->move.total += shard->part.total;
    sum->move.moved += shard->part.moved;
    raise_to(&sum->move.awaited, shard->part.awaited);
}

/* Sets the size of all shards' objects. With `at_most`, a shard has derived its size from the used
 * disk space. That space includes the objects of all shards, so the largest size replaces the
 * sum. */
static void merge_object_size(const struct shard_statuses *shards, struct status_room *room)
{
    uint64_t sum = 0, largest = 0;
    room->at_most = false;
    for (size_t i = 0; i < shards->count; i++) {
        room->at_most |= shards->list[i].room.at_most;
        sum += shards->list[i].room.values_estimate;
        raise_to(&largest, shards->list[i].room.values_estimate);
    }
    room->values_estimate = room->at_most ? largest : sum;
}

/* --- Describing each shard --- */

void status_add_problems(const struct shard_statuses *shards, struct health *health)
{
    for (size_t i = 0; i < shards->count; i++) {
        const struct shard_response *response = &shards->all->list[i];
        unsigned name = shards->all->map->shards[i].name;
        if (response->json)
            health_merge_shard(health, &shards->list[i].problems, name, response->address);
        else
            health_add(
                health, HEALTH_SOME_KEYS,
                "Start its master. If it is running, check its --advertise and --db. If its "
                "index is lost, see larder-services(7)",
                "shard %u (%s) does not respond: its objects and all listings are unavailable, "
                "and counts are partial",
                name, response->address);
    }
}

/* Returns a shard's condition. A shard that did not respond has an empty `part`, so it is down. */
static enum shard_condition state_of(const struct shard_map *map, unsigned name,
                                     const struct status_part *part)
{
    if (!part->writes)
        return SHARD_IS_DOWN;
    if (!part->serves)
        return SHARD_IS_RESTORED;
    if (name == map->joins)
        return SHARD_IS_JOINING;
    return name == map->leaves ? SHARD_IS_LEAVING : SHARD_IS_UP;
}

static struct status_shard describe_shard(const struct shard_statuses *shards, size_t i,
                                          struct wire_memory *memory)
{
    const struct shard *shard = &shards->all->map->shards[i];
    const struct shard_response *response = &shards->all->list[i];
    const struct store_status *status = &shards->list[i];
    struct status_shard entry = {.name = shard->name,
                                 .state = state_of(shards->all->map, shard->name, &status->part),
                                 .has_keys = response->json != NULL,
                                 .keys = status->census.keys,
                                 .list = response->number,
                                 .rounds = status->repair.rounds};

    char address[SHARD_ADDRESS];
    status_texts_add(&entry.masters, memory, response->address);
    for (size_t n = 0; shard_master(shard, n, address); n++)
        if (strcmp(address, response->address) != 0)
            status_texts_add(&entry.masters, memory, address);
    return entry;
}

void status_fill_shards(const struct shard_statuses *shards, struct store_status *status)
{
    const struct shard_map *map = shards->all->map;
    status->has_shards = true;
    status->partial = is_partial(shards);
    status->has_move = shard_map_is_moving(map);
    status->move = (struct status_move){.joins = map->joins, .leaves = map->leaves};

    status->shards = wire_allocate(&status->memory, shards->count, sizeof *status->shards);
    for (size_t i = 0, added = 0; i < shards->count; i++) {
        status->shards[status->shard_count++] = describe_shard(shards, i, &status->memory);
        if (status_of(shards, i))
            add_work(status, &shards->list[i], added++ == 0);
    }

    merge_object_size(shards, &status->room);
}
