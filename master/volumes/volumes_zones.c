/*
 * This file answers questions about zones (larder-design(7), 'Placement'): which zone a volume is
 * in, and whether the replicas of a key could be spread over the zones and drives more evenly.
 */
#include <string.h>

#include "common/base/lock.h"
#include "common/format/network/address.h"
#include "common/format/objects/record.h"
#include "common/format/placement/shares.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/volumes_state.h"

void volumes_reopen_zones(struct volumes *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        volumes->list[i]->zone_openness = 0;
}

/* Sets each volume's `zoning` from the facts. Only a larder-volume has an identity, which the index
 * remembers, so the zones do not depend on which volumes are up. */
static void assign_zones(struct volumes *volumes)
{
    size_t count = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume_facts *facts = &volumes->list[i]->facts;
        if (!facts->removed)
            volumes->zonings[count++] = (struct zoned_volume){.address = facts->address,
                                                              .is_larder = facts->id[0] != '\0',
                                                              .given = &facts->zoning};
    }
    volumes->host_zones = host_zones_assign(volumes->zonings, count, volumes->code);

    bool has_changed = false;
    for (size_t i = 0, member = 0; i < volumes->count; i++) {
        struct volume *volume = volumes->list[i];
        const struct zoning *zoning =
            volume->facts.removed ? &volume->facts.zoning : &volumes->zonings[member++].effective;
        has_changed |= strcmp(volume->zoning.zone, zoning->zone) != 0;
        volume->zoning = *zoning;
    }
    if (has_changed)
        volumes_reopen_zones(volumes);
}

/* Gives each volume the position of the first volume in its zone. A volume without a zone is a zone
 * of its own. */
static void number_zones(struct volumes *volumes)
{
    size_t zones = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        struct volume *volume = volumes->list[i];
        const struct zoning *zoning = &volume->zoning;
        volume->zone = i;
        for (size_t j = 0; zoning->zone[0] && j < i && volume->zone == i; j++)
            if (strcmp(volumes->list[j]->zoning.zone, zoning->zone) == 0)
                volume->zone = j;
        zones += volume->zone == i;
    }
    volumes->zoned = zones > 1 && zones < volumes->count;
}

/* Computes the effective weights (shares.h). Volumes count in every state, so that a failure does
 * not move the replicas of other volumes. */
static void set_effective_weights(struct volumes *volumes)
{
    struct share *shares = volumes->shares;
    size_t count = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (!volume->facts.removed)
            shares[count++] =
                (struct share){.volume = i, .name = volume->name, .zoning = &volume->zoning};
    }
    shares_compute(shares, count, volumes->replicas);

    volumes->weighted = false;
    for (size_t i = 0; i < count; i++) {
        volumes->list[shares[i].volume]->effective_weight = shares[i].effective_weight;
        volumes->weighted |= shares[i].effective_weight != shares[0].effective_weight;
    }
}

void volumes_apply_zoning(struct volumes *volumes)
{
    volumes->zoning_changes++;
    assign_zones(volumes);
    number_zones(volumes);
    volumes_group_drives(volumes);
    set_effective_weights(volumes);
}

void volumes_set_replicas(struct volumes *volumes, unsigned replicas)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    volumes->replicas = replicas;
    volumes_apply_zoning(volumes);
}

void volumes_set_code(struct volumes *volumes, struct code code)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    volumes->code = code;
    volumes_apply_zoning(volumes);
}

bool volumes_forgo_host_zones(struct volumes *volumes)
{
    SCOPED_READ_LOCK(&volumes->lock);
    return volumes->host_zones == HOST_ZONES_UNFIT;
}

/* --- Spreading replicas over zones --- */

static bool keeps_replicas(const struct volume *volume)
{
    return volumes_keeps_replicas(volume, NULL);
}

static bool accepts_replicas(const struct volume *volume)
{
    return volume->checked && keeps_replicas(volume) &&
           volume_writable(volumes_state_of(volume, ""));
}

/* Returns a number that rises when a zone begins to accept replicas of more keys, and is SIZE_MAX
 * if it accepts all. The key determines which disk of a volume is used, so a volume with a full or
 * failed disk accepts only some keys. The disks that refuse are counted instead of those that
 * accept, because a PUT may create one that accepts. With drive groups, the number rises with every
 * volume that accepts replicas, because that volume may have another drive. */
static size_t zone_openness(const struct volumes *volumes, size_t zone)
{
    size_t openness = 0;
    for (size_t i = zone; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->zone != zone || !accepts_replicas(volume))
            continue;

        size_t refusing = 0;
        for (size_t n = 0; n < volume->subvolume_count; n++)
            refusing += !volume_writable(volume->subvolumes[n].state);
        if (!refusing && !volumes->has_drive_groups)
            return SIZE_MAX;
        openness += PLACEMENT_SUBVOLUMES_MAX + 1 - refusing;
    }
    return openness;
}

bool volumes_zone_opened(struct volumes *volumes)
{
    bool opened = false;
    for (size_t zone = 0; zone < volumes->count; zone++) {
        bool spreads = volumes->zoned || volumes->has_drive_groups;
        size_t openness = spreads ? zone_openness(volumes, zone) : 0;
        opened = opened || openness > volumes->list[zone]->zone_openness;
        volumes->list[zone]->zone_openness = openness;
    }
    return opened;
}

/* The volumes that hold those replicas of a key that count. */
struct holders {
    const struct volume *list[RECORD_REPLICAS_MAX];
    size_t count;
    size_t zones; /* The number of zones that they span. */
    size_t most;  /* The largest number of them in one zone. */
};

static size_t holders_in_zone(const struct holders *holders, size_t zone)
{
    size_t count = 0;
    for (size_t i = 0; i < holders->count; i++)
        count += holders->list[i]->zone == zone;
    return count;
}

static bool is_holder(const struct holders *holders, const struct volume *volume)
{
    for (size_t i = 0; i < holders->count; i++)
        if (holders->list[i] == volume)
            return true;
    return false;
}

static void find_holders(const struct volumes *volumes, const char *const *locations, size_t count,
                         struct holders *holders)
{
    holders->count = holders->zones = holders->most = 0;
    for (size_t i = 0; i < count && i < RECORD_REPLICAS_MAX; i++) {
        const char *disk;
        const struct volume *volume = volumes_by_location(volumes, locations[i], &disk);
        if (!volume || !volumes_keeps_replicas(volume, disk) || is_holder(holders, volume))
            continue;

        holders->list[holders->count++] = volume;
        size_t together = holders_in_zone(holders, volume->zone);
        holders->zones += together == 1;
        holders->most = together > holders->most ? together : holders->most;
    }
}

/* Returns true if the key's disk on this volume accepts a replica. */
static bool accepts_key(const struct volumes *volumes, const struct volume *volume,
                        const struct key *key)
{
    const char *name = volume->name;
    struct location location;
    if (placement_rank(key, &name, 1, volumes->subvolumes, &location))
        return false;
    const char *disk = location.name + volume->name_len;
    return volume_writable(volumes_state_of(volume, disk + (*disk == '/')));
}

bool volumes_lack_zones(struct volumes *volumes, const char *const *locations, size_t count,
                        size_t wanted)
{
    struct holders holders;
    bool lacks = false;

    SCOPED_READ_LOCK(&volumes->lock);
    find_holders(volumes, locations, volumes->zoned ? count : 0, &holders);
    if (holders.most > 1 && holders.zones < wanted)
        for (size_t i = 0; i < volumes->count && !lacks; i++)
            lacks = keeps_replicas(volumes->list[i]) &&
                    !holders_in_zone(&holders, volumes->list[i]->zone);
    return lacks;
}

static size_t holders_in_drive_group(const struct holders *holders, const struct volume *volume)
{
    size_t count = 0;
    for (size_t i = 0; i < holders->count; i++)
        count += holders->list[i]->drive_group == volume->drive_group;
    return count;
}

/* Returns true if the volume's drive group has no replica, and two replicas that share a group are
 * in the volume's zone. Without zones, they may be anywhere. spread_choose() then prefers the
 * volume to one of the two. */
static bool would_add_drive(const struct volumes *volumes, const struct holders *holders,
                            const struct volume *volume)
{
    if (holders_in_drive_group(holders, volume))
        return false;

    struct holders nearby = {};
    for (size_t i = 0; i < holders->count; i++)
        if (!volumes->zoned || holders->list[i]->zone == volume->zone)
            nearby.list[nearby.count++] = holders->list[i];

    for (size_t i = 0; i < nearby.count; i++)
        if (holders_in_drive_group(&nearby, nearby.list[i]) > 1)
            return true;
    return false;
}

enum spreading volumes_spreading(struct volumes *volumes, const struct key *key,
                                 const char *const *locations, size_t count, size_t wanted)
{
    struct holders holders;
    bool can = false;

    (void)pthread_rwlock_rdlock(&volumes->lock);
    bool is_zoned = volumes->zoned;
    find_holders(volumes, locations, is_zoned || volumes->has_drive_groups ? count : 0, &holders);

    /* Look for a volume whose zone would still have fewer replicas than the fullest zone has
     * now. */
    if (is_zoned && holders.most > 1 && holders.zones < wanted)
        for (size_t i = 0; i < volumes->count && !can; i++) {
            const struct volume *volume = volumes->list[i];
            can = holders_in_zone(&holders, volume->zone) + 1 < holders.most &&
                  !is_holder(&holders, volume) && accepts_replicas(volume) &&
                  accepts_key(volumes, volume, key);
        }

    for (size_t i = 0; volumes->has_drive_groups && i < volumes->count && !can; i++) {
        const struct volume *volume = volumes->list[i];
        can = would_add_drive(volumes, &holders, volume) && accepts_replicas(volume) &&
              accepts_key(volumes, volume, key);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    if (can)
        return SPREADING_POSSIBLE;
    bool is_confined = is_zoned && holders.zones == 1 && holders.count == count && count >= wanted;
    if (is_confined && machine_layout_get(volumes, (unsigned)wanted).spreads)
        return SPREADING_BLOCKED;
    return SPREADING_DONE;
}

static bool share_host(const struct volume *a, const struct volume *b)
{
    return !a->facts.removed && !b->facts.removed &&
           address_same_host(a->facts.address, b->facts.address);
}

bool volumes_on_most_hosts(struct volumes *volumes, bool (*test)(const void *arg, size_t i),
                           const void *arg)
{
    size_t hosts = 0, passing = 0;

    SCOPED_READ_LOCK(&volumes->lock);

    /* Each host is counted at its first volume, and passes if any of its volumes does. */
    for (size_t i = 0; i < volumes->count; i++) {
        bool is_first = !volumes->list[i]->facts.removed, passes = false;
        for (size_t j = 0; j < volumes->count && is_first; j++) {
            if (!share_host(volumes->list[i], volumes->list[j]))
                continue;
            is_first = j >= i;
            passes = passes || test(arg, j);
        }
        hosts += is_first;
        passing += is_first && passes;
    }
    return 2 * passing > hosts;
}
