/* This file measures how widely replicas are spread; see redundancy.h. */
#include "master/volumes/placement/redundancy.h"

#include <assert.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/format/objects/record.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/volumes_state.h"

/* The static functions of this file require the table's lock. */

struct redundancy redundancy_min(struct redundancy a, struct redundancy b)
{
    return (struct redundancy){MIN(a.volumes, b.volumes), MIN(a.disks, b.disks),
                               MIN(a.zones, b.zones)};
}

static bool all_have_zones(const struct volumes *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->list[i]->facts.removed && !volumes->list[i]->zoning.zone[0])
            return false;
    return true;
}

/* The position of a replica. `zone` is 0 if zones are ignored, and `device` if it is not known. */
struct position {
    const struct volume *volume;
    size_t zone;
    uint64_t device;
    const struct drives *drives;
};

static struct position position_of(const struct volume *volume, const char *disk, bool zoned)
{
    static const struct subvolume_report unreported;
    const struct subvolume_report *report = volumes_disk_report(volume, disk);
    if (!report)
        report = &unreported;
    return (struct position){volume, zoned ? volume->zone : 0, report->device, &report->drives};
}

/* Returns true if the disk has the file system at `position`, or shares a drive with it. */
static bool fails_with(const struct subvolume_report *disk, const struct position *position)
{
    return disk->device == position->device || drives_overlap(&disk->drives, position->drives);
}

static uint64_t hash_disk(uint64_t seed, uint64_t device, const struct drives *drives)
{
    uint64_t hash = hash_bytes(seed, (const char *)&device, sizeof device);
    return hash_bytes(hash, (const char *)drives->ids, drives->count * sizeof *drives->ids);
}

/* Returns true if two replicas may be on the same drive or file system. A device number includes
 * the machine's boot ID, so it also identifies a disk across zones. Two unknown devices are assumed
 * to be the same unless their zones differ. */
static bool on_same_disk(const struct position *a, const struct position *b)
{
    if (drives_overlap(a->drives, b->drives))
        return true;
    return a->device == b->device && (a->device || a->zone == b->zone);
}

/* --- Stored objects --- */

void redundancy_find_domains(struct volumes *volumes, const char *const *locations, size_t count,
                             uint64_t chosen, struct domains *domains)
{
    struct position seen[RECORD_REPLICAS_MAX];
    assert(count <= RECORD_REPLICAS_MAX);

    SCOPED_READ_LOCK(&volumes->lock);
    bool zoned = all_have_zones(volumes);
    for (size_t i = 0; i < count; i++) {
        const char *disk;
        const struct volume *volume =
            chosen >> i & 1 ? volumes_by_location(volumes, locations[i], &disk) : NULL;
        seen[i] = volume ? position_of(volume, disk, zoned) : (struct position){};
        domains[i] = (struct domains){{0}};

        /* A domain gets the bit of its first location. */
        for (size_t j = i + 1; volume && j-- > 0;) {
            if (!seen[j].volume)
                continue;
            const bool shares[] = {[DOMAIN_VOLUME] = seen[j].volume == volume,
                                   [DOMAIN_DISK] = on_same_disk(&seen[j], &seen[i]),
                                   [DOMAIN_ZONE] = seen[j].zone == seen[i].zone,
                                   [DOMAIN_PLACEMENT_ZONE] = seen[j].volume->zone == volume->zone};
            for (size_t kind = 0; kind < DOMAIN_KINDS; kind++)
                if (shares[kind])
                    domains[i].bits[kind] = j == i ? UINT64_C(1) << i : domains[j].bits[kind];
        }
    }
}

struct redundancy redundancy_of_locations(struct volumes *volumes, const char *const *locations,
                                          size_t count, uint64_t chosen)
{
    struct domains domains[RECORD_REPLICAS_MAX];
    struct redundancy found = {};
    redundancy_find_domains(volumes, locations, count, chosen, domains);

    /* Only the first location of a domain has its own bit, so each domain is counted once. */
    for (size_t i = 0; i < count; i++) {
        found.volumes += (unsigned)(domains[i].bits[DOMAIN_VOLUME] >> i & 1);
        found.disks += (unsigned)(domains[i].bits[DOMAIN_DISK] >> i & 1);
        found.zones += (unsigned)(domains[i].bits[DOMAIN_ZONE] >> i & 1);
    }
    return found;
}

/* --- New objects --- */

/* Returns true if new objects can go to the file system of the volume's disk number `i`. */
static bool disk_accepts(const struct volumes *volumes, const struct volume *volume, size_t i)
{
    const char *disk = volume->subvolumes[i].name;
    return layout_holds_objects(volume, volumes->subvolumes, disk) &&
           volume_writable(volumes_state_of(volume, disk));
}

/* The key determines which disk of a volume is used, so a volume may accept only some keys. A
 * slow volume accepts all keys, but gets them only as a last resort. */
enum acceptance { ACCEPTS_NONE, ACCEPTS_SOME, ACCEPTS_SLOWLY, ACCEPTS_ALL };

static enum acceptance acceptance_of(const struct volumes *volumes, const struct volume *volume)
{
    size_t used = 0, accepting = 0;
    bool slow = volume->state == VOLUME_SLOW;
    if (!volume_writable(volumes_state_of(volume, NULL)))
        return ACCEPTS_NONE;

    for (size_t i = 0; i < volume->subvolume_count; i++) {
        used += layout_holds_objects(volume, volumes->subvolumes, volume->subvolumes[i].name);
        accepting += disk_accepts(volumes, volume, i);
        slow = slow || volume->subvolumes[i].state == VOLUME_SLOW;
    }

    if (accepting < used)
        return accepting ? ACCEPTS_SOME : ACCEPTS_NONE;
    return slow ? ACCEPTS_SLOWLY : ACCEPTS_ALL;
}

/* Returns true if a volume of the zone with this number has at least the acceptance `least`. */
static bool zone_accepts(const struct volumes *volumes, size_t zone, enum acceptance least)
{
    for (size_t i = zone; i < volumes->count; i++)
        if (volumes->list[i]->zone == zone && acceptance_of(volumes, volumes->list[i]) >= least)
            return true;
    return false;
}

/* Returns true if volume `other` can put a new replica on the disk at `position`. */
static bool uses_disk(const struct volumes *volumes, const struct volume *other,
                      const struct position *position, bool zoned)
{
    if (zoned && !position->device && other->zone != position->zone)
        return false;
    for (size_t i = 0; i < other->subvolume_count; i++)
        if (fails_with(&other->subvolumes[i], position) && disk_accepts(volumes, other, i))
            return true;
    return false;
}

/* Returns the largest number of volumes that can put a new replica on the same disk, or 1 if no
 * disk is shared. */
static unsigned most_on_one_disk(const struct volumes *volumes, bool zoned)
{
    unsigned most = 1;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        for (size_t n = 0; n < volume->subvolume_count; n++) {
            struct position position = position_of(volume, volume->subvolumes[n].name, zoned);
            unsigned sharing = 0;
            for (size_t j = i; j < volumes->count; j++)
                sharing += uses_disk(volumes, volumes->list[j], &position, zoned);
            most = sharing > most ? sharing : most;
        }
    }
    return most;
}

/* Returns true if volumes in different zones can put new replicas on the same disk. */
static bool zones_share_disk(const struct volumes *volumes)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        for (size_t n = 0; n < volume->subvolume_count; n++) {
            struct position position = position_of(volume, volume->subvolumes[n].name, true);
            for (size_t j = i + 1; j < volumes->count && disk_accepts(volumes, volume, n); j++)
                if (volumes->list[j]->zone != volume->zone &&
                    uses_disk(volumes, volumes->list[j], &position, true))
                    return true;
        }
    }
    return false;
}

/* Returns true if the volume at position `i` is the first of its drive group that accepts all
 * keys. */
static bool opens_drive_group(const struct volumes *volumes, size_t i)
{
    size_t group = volumes->list[i]->drive_group;
    for (size_t j = group; j <= i; j++)
        if (volumes->list[j]->drive_group == group &&
            acceptance_of(volumes, volumes->list[j]) == ACCEPTS_ALL)
            return j == i;
    return false;
}

/* Returns how many of a new object's `files` are sure to get a drive group to themselves, or 0 if
 * placement ignores the drives. Placement works in rounds, in which each zone that has a volume
 * left gets one file. Within a round, the zones that have an unused drive group come first. */
static unsigned count_own_drives(const struct volumes *volumes, unsigned files)
{
    if (!volumes->has_drive_groups || (volumes->zoned && zones_share_disk(volumes)))
        return 0;

    /* Without zones, the volumes are chosen as if they were all in one zone. */
    struct zone_sizes by_volumes = {}, by_groups = {};
    for (size_t zone = 0; zone < (volumes->zoned ? volumes->count : 1); zone++) {
        unsigned accepting = 0, groups = 0;
        for (size_t i = zone; i < volumes->count; i++) {
            if (volumes->zoned && volumes->list[i]->zone != zone)
                continue;
            accepting += acceptance_of(volumes, volumes->list[i]) != ACCEPTS_NONE;
            groups += opens_drive_group(volumes, i);
        }
        zone_sizes_add(&by_volumes, accepting);
        zone_sizes_add(&by_groups, groups);
    }

    unsigned own = 0;
    for (size_t round = 0; round < FRAGMENTS_MAX; round++) {
        own += MIN(files, by_groups.above[round]);
        files -= MIN(files, by_volumes.above[round]);
    }
    return own;
}

/* Returns the fewest disks that `found.volumes` files of a new object can end up on, if placement
 * picks the volumes that share a disk. Each zone still adds a disk, unless zones share one. */
static unsigned fewest_disks(const struct volumes *volumes, bool zoned, struct redundancy found)
{
    unsigned most = most_on_one_disk(volumes, zoned), disks = (found.volumes + most - 1) / most;
    return disks < found.zones && !zones_share_disk(volumes) ? found.zones : disks;
}

/* Returns the lowest redundancy that a new object can get. Only volumes that accept all keys can be
 * relied on, but an object that is stored at all has --min-replicas replicas. */
static struct redundancy redundancy_of_new_objects(const struct volumes *volumes, bool zoned,
                                                   unsigned replicas, unsigned min_replicas)
{
    unsigned some = 0, all = 0, zones = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        enum acceptance acceptance = acceptance_of(volumes, volumes->list[i]);
        some += acceptance != ACCEPTS_NONE;
        all += acceptance >= ACCEPTS_SLOWLY;
    }

    /* If there are more volumes than replicas, placement may leave out the slow ones, so a zone
     * counts only if it has a volume that is not slow. */
    for (size_t i = 0; zoned && i < volumes->count; i++)
        zones += zone_accepts(volumes, i, some > replicas ? ACCEPTS_ALL : ACCEPTS_SLOWLY);
    if (some < min_replicas)
        return (struct redundancy){};

    struct redundancy found = {.volumes = all < min_replicas ? min_replicas : MIN(all, replicas)};
    found.zones = zones ? MIN(zones, found.volumes) : 1;
    unsigned own_drives = count_own_drives(volumes, found.volumes);
    found.disks = MAX(fewest_disks(volumes, zoned, found), own_drives);
    return found;
}

struct redundancy redundancy_of_code(struct volumes *volumes, const struct code *code)
{
    struct zone_sizes all = code_fit_zones(volumes, FRAGMENT_MEMBERS);
    struct zone_sizes accepting = code_fit_zones(volumes, FRAGMENT_ACCEPTING);
    const struct zone_sizes *used = zone_sizes_accept(&accepting, &all, *code) ? &accepting : &all;
    unsigned fatal = code->parity + 1U;
    struct redundancy found = {fatal, fatal, fatal};
    if (!zone_sizes_accept(used, &all, *code))
        return found;

    SCOPED_READ_LOCK(&volumes->lock);
    bool zoned = all_have_zones(volumes);
    found.zones = zoned ? zone_sizes_redundancy(used, *code) : 1;
    if (count_own_drives(volumes, code_fragments(*code)) < code_fragments(*code))
        found.disks = fewest_disks(volumes, zoned, found);
    return found;
}

/* --- The store --- */

/* Returns true if the volume's zone is its host name. `larder server` appends "-ADDRESS" if two
 * machines have the same name. Unlike a suffix such as "-disk1", an address has a dot or a colon,
 * unless it is the host in the volume's own address. */
static bool zone_is_host(const struct volume *volume)
{
    size_t len = strlen(volume->host);
    if (strncasecmp(volume->zoning.zone, volume->host, len) != 0)
        return false;
    const char *rest = volume->zoning.zone + len;
    if (*rest != '-')
        return !*rest;
    rest++;
    return strpbrk(rest, ".:") || (strncasecmp(volume->facts.address, rest, strlen(rest)) == 0 &&
                                   volume->facts.address[strlen(rest)] == ':');
}

struct redundancy_outlook redundancy_get_outlook(struct volumes *volumes, unsigned replicas,
                                                 unsigned min_replicas)
{
    struct redundancy_outlook outlook = {
        .checked = true, .one_zone = true, .machines = true, .disks_known = true};
    const char *zone = NULL;
    bool any_available = false;

    SCOPED_READ_LOCK(&volumes->lock);
    outlook.zoned = all_have_zones(volumes);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;

        outlook.checked &= volume->checked;
        outlook.one_zone &= !zone || strcmp(zone, volume->zoning.zone) == 0;
        zone = volume->zoning.zone;
        outlook.zone_closed |= volumes_keeps_replicas(volume, NULL) &&
                               !zone_accepts(volumes, volume->zone, ACCEPTS_SLOWLY);

        if (!volume_readable(volume->state))
            continue;
        outlook.machines &= volume->host[0] && zone_is_host(volume);
        any_available = true;
        outlook.disks_known &= volume->subvolume_count > 0;
        for (size_t n = 0; n < volume->subvolume_count; n++)
            outlook.disks_known &=
                volume->subvolumes[n].device || !volume_readable(volume->subvolumes[n].state);
    }

    outlook.machines &= any_available;
    outlook.new_objects = redundancy_of_new_objects(volumes, outlook.zoned, replicas, min_replicas);
    return outlook;
}

/* A disk on the same file system as the volume's own directory is left out, so that the fingerprint
 * stays the same when a PUT creates one. */
uint64_t redundancy_fingerprint(struct volumes *volumes)
{
    uint64_t fingerprint = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        const struct subvolume_report *disks = volume->subvolumes;
        fingerprint = hash_bytes(fingerprint, volume->zoning.zone, strlen(volume->zoning.zone) + 1);
        for (size_t n = 0; n < volume->subvolume_count; n++)
            if (n == 0 || disks[n].device != disks[0].device)
                fingerprint = hash_disk(fingerprint, disks[n].device, &disks[n].drives);
    }
    return fingerprint;
}

uint64_t redundancy_sweep_fingerprint(struct volumes *volumes)
{
    uint64_t fingerprint = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        for (size_t n = 0; n < VOLUME_DISKS; n++)
            fingerprint += volumes->list[i]->facts.local.disks[n].swept_ms;
    return fingerprint;
}

/* --- Locations --- */

/* Returns true if a volume other than the position's has a disk that fails with this one. */
static bool is_shared(const struct volumes *volumes, const struct position *position)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *other = volumes->list[i];
        for (size_t n = 0; other != position->volume && n < other->subvolume_count; n++)
            if (fails_with(&other->subvolumes[n], position))
                return true;
    }
    return false;
}

/* Returns a number that changes with the zones, and with which volumes may keep replicas. */
static uint64_t zones_fingerprint(const struct volumes *volumes)
{
    uint64_t fingerprint = 2U * all_have_zones(volumes) + volumes->zoned;
    for (size_t i = 0; volumes->zoned && i < volumes->count; i++) {
        const size_t zone[] = {volumes->list[i]->zone,
                               volumes_keeps_replicas(volumes->list[i], NULL)};
        fingerprint = hash_bytes(fingerprint, (const char *)zone, sizeof zone);
    }
    return fingerprint;
}

struct location_condition redundancy_condition(struct volumes *volumes, const char *location)
{
    struct location_condition condition = {};
    const char *disk;

    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    if (volume) {
        struct position position = position_of(volume, disk, false);
        uint64_t device = hash_disk(0, position.device, position.drives);
        /* It does not matter which disk a replica is on if no other volume uses it. */
        const uint64_t facts[] = {zones_fingerprint(volumes),
                                  volume->zone,
                                  volume_readable(volumes_state_of(volume, disk)),
                                  volumes_keeps_replicas(volume, disk),
                                  disks_is_in_doubt(volume, disk),
                                  position.device != 0,
                                  is_shared(volumes, &position) ? device : 0};

        uint64_t name = hash_bytes(0, volume->name, volume->name_len);
        condition = (struct location_condition){
            volume, hash_bytes(name, (const char *)facts, sizeof facts), device};
    } else {
        condition.fingerprint = hash_bytes(0, location, strlen(location));
    }
    return condition;
}
