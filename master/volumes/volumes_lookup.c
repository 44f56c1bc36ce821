/*
 * This file looks up all replicas of a record while taking the table's lock only once. It is on the
 * hot path of reads. All event loops share the lock, so taking it for each query would cost more
 * than the queries themselves.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes_state.h"

/* A health check normally takes about a millisecond, and a volume is lagging if its check has taken
 * LAG_MS. If the master's machine is so overloaded that all checks take that long, no volume is
 * preferred, which is harmless. */
enum { LAG_MS = 250 };

static bool is_lagging(const struct volume *volume)
{
    if (volume->is_stopping)
        return true;
    return volume->check_started_ms && loop_now_ms() - volume->check_started_ms >= LAG_MS;
}

bool volumes_lagging(struct volumes *volumes, const char *location)
{
    const char *disk;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    return volume && is_lagging(volume);
}

/* Fills in `replica`, and appends its address to `text`. The caller holds the lock. */
static void describe_replica(const struct volumes *volumes, const char *location, struct buf *text,
                             struct replica_status *replica)
{
    const char *rest;
    const struct volume *volume = volumes_by_location(volumes, location, &rest);
    replica->offset = text->len;
    volumes_write_address(volume, location, text);
    replica->len = text->len - replica->offset;
    replica->state = volume ? volumes_state_of(volume, rest) : VOLUME_UNKNOWN;
    replica->unswept = volume && disks_is_in_doubt(volume, rest);
    replica->is_larder = volume && volume->kind == VOLUME_LARDER;
    replica->lagging = volume && is_lagging(volume);
}

/* Returns a nonzero number of 63 bits that changes with the set of volumes that keep replicas, and
 * with any zone, weight or drive group. The caller holds the lock. */
static uint64_t placement_inputs(const struct volumes *volumes)
{
    return (volumes->keeping_digest ^ volumes->zoning_changes * 0x9e3779b97f4a7c15ULL) >> 1 | 1;
}

/* This and the next function set `*balanced` to whether `locations` are the key's wanted locations.
 * This one allocates nothing, but does not know the drives. The caller holds the lock. */
static enum status compare_by_zones(const struct volumes *volumes, const struct key *key,
                                    size_t wanted, const char *const *locations, size_t count,
                                    bool *balanced)
{
    struct placement_best best = {.limit = wanted, .count = 0};
    assert(wanted <= PLACEMENT_BEST_MAX);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        const struct placement_volume offered = {
            .name = volume->name,
            .len = volume->name_len,
            .zone = volume->zone,
            .weight = volumes->weighted ? volume->effective_weight : 0};
        if (!volumes_keeps_replicas(volume, NULL))
            continue;
        enum status st = placement_offer(&best, key, &offered);
        if (st)
            return st;
    }

    *balanced = best.count == count;
    for (size_t i = 0; i < count && *balanced; i++)
        *balanced = placement_matches(&best, i, volumes->subvolumes, locations[i]);
    return ST_OK;
}

static enum status compare_by_drives(const struct volumes *volumes, const struct key *key,
                                     size_t wanted, const char *const *locations, size_t count,
                                     bool *balanced)
{
    struct ranked *chosen;
    size_t chosen_count;
    enum status st = volumes_choose(volumes, key, wanted, &chosen, &chosen_count);
    if (st)
        return st;

    *balanced = chosen_count == count;
    for (size_t i = 0; i < count && *balanced; i++)
        *balanced = strcmp(chosen[i].location, locations[i]) == 0;
    free(chosen);
    return ST_OK;
}

/* Returns true if `locations` are the key's wanted locations. `*memo` caches the result in its
 * lowest bit, with placement_inputs() above it, and is recomputed if those have changed. The caller
 * holds the lock. */
static bool check_balance(const struct volumes *volumes, const struct key *key, size_t wanted,
                          const char *const *locations, size_t count, uint64_t *memo)
{
    uint64_t now = placement_inputs(volumes);
    if (*memo >> 1 == now)
        return *memo & 1;

    bool balanced = false;
    enum status st = volumes->has_drive_groups
                         ? compare_by_drives(volumes, key, wanted, locations, count, &balanced)
                         : compare_by_zones(volumes, key, wanted, locations, count, &balanced);

    /* A failure must not fail the read, and its result is not cached. */
    *memo = st ? 0 : now << 1 | balanced;
    return balanced;
}

uint64_t volumes_balance_memo(struct volumes *volumes, const struct key *key, size_t wanted,
                              const char *const *locations, size_t count)
{
    uint64_t memo = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    (void)check_balance(volumes, key, wanted, locations, count, &memo);
    return memo;
}

bool volumes_lookup(struct volumes *volumes, const struct key *key, size_t wanted,
                    const char *const *locations, size_t count, struct buf *text,
                    struct replica_status *replicas, uint64_t *memo)
{
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < count; i++) {
        if (i)
            buf_addc(text, ',');
        describe_replica(volumes, locations[i], text, &replicas[i]);
    }
    return check_balance(volumes, key, wanted, locations, count, memo);
}

/* Returns the bits of volumes_nearest(), even if no location is remote. The caller has the lock. */
static uint64_t find_on_host(struct volumes *volumes, const char *address,
                             const char *const *locations, size_t count, bool *any_remote)
{
    uint64_t nearest = 0;
    for (size_t i = 0; i < count; i++) {
        const char *disk;
        const struct volume *volume = volumes_by_location(volumes, locations[i], &disk);
        if (!volume || !address_same_host(address, volume->facts.address)) {
            *any_remote = true;
            continue;
        }

        enum volume_state state = volumes_state_of(volume, disk);
        if (volume_readable(state) && state != VOLUME_SLOW && !is_lagging(volume) &&
            !disks_is_in_doubt(volume, disk))
            nearest |= (uint64_t)1 << i;
    }
    return nearest;
}

uint64_t volumes_nearest(struct volumes *volumes, const char *address, const char *const *locations,
                         size_t count)
{
    bool any_remote = false;
    SCOPED_READ_LOCK(&volumes->lock);
    uint64_t nearest = find_on_host(volumes, address, locations, count, &any_remote);
    return any_remote ? nearest : 0;
}

uint64_t volumes_on_same_host(struct volumes *volumes, const char *location,
                              const char *const *locations, size_t count)
{
    const char *disk;
    bool any_remote = false;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    return volume ? find_on_host(volumes, volume->facts.address, locations, count, &any_remote) : 0;
}
