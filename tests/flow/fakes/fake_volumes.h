/* The fake volumes "v1:1" to "v6:1". Every key is placed in that order. The test sets their
 * states. */
#pragma once

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/redundancy.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_base.h"

enum { FAKE_VOLUMES = 6 };

struct fake_volume {
    enum volume_state state;
    enum volume_kind kind;
    unsigned features;
    bool lost, settled;
    bool discounted; /* Its replicas do not count. */
    bool removed;
    bool hesitates;
    bool replaced;     /* Its disk was replaced, and the index has not been swept since. */
    bool moved;        /* It has another address than its name. */
    unsigned failures; /* The number of failures that were reported for it. */
    uint64_t space;    /* The largest object that fits, or 0 for any. */
    size_t zone;       /* Only volumes_rank() reports it. */
};

static struct fake_volume fake_volumes[FAKE_VOLUMES];
static size_t fake_volume_count = FAKE_VOLUMES;
static bool fake_settling; /* The disks are still being claimed. */
static struct wake_hours fake_wake_hours;

/* Resets the store to `count` volumes. Each is a larder-volume that is up and settled. */
static inline void volumes_are(size_t count)
{
    fake_volume_count = count;
    fake_settling = false;
    fake_wake_hours = (struct wake_hours){};
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i] =
            (struct fake_volume){.kind = VOLUME_LARDER, .state = VOLUME_UP, .settled = true};
}

/* Returns the volume of a location such as "v3:1". */
static inline struct fake_volume *volume_at(const char *location)
{
    ck_assert_msg(location[0] == 'v' && location[1] >= '1' && location[1] <= '0' + FAKE_VOLUMES,
                  "no place: %s", location);
    return &fake_volumes[location[1] - '1'];
}

enum status volumes_rank(struct volumes *, const struct key *, struct ranked **list, size_t *count)
{
    *count = fake_volume_count;
    *list = xcalloc(fake_volume_count + 1, sizeof **list);
    for (size_t i = 0; i < fake_volume_count; i++) {
        (void)snprintf((*list)[i].location, sizeof(*list)[i].location, "v%zu:1", i + 1);
        (*list)[i].state = fake_volumes[i].state;
        (*list)[i].kind = fake_volumes[i].kind;
        (*list)[i].keeps = !fake_volumes[i].discounted;
        (*list)[i].zone = fake_volumes[i].zone;
    }
    return ST_OK;
}

enum status volumes_wanted(struct volumes *volumes, const struct key *key, size_t wanted,
                           struct ranked **list, size_t *count)
{
    size_t all;
    *count = 0;
    enum status st = volumes_rank(volumes, key, list, &all);
    for (size_t i = 0; !st && i < all && *count < wanted; i++)
        if ((*list)[i].keeps)
            (*list)[(*count)++] = (*list)[i];
    return st;
}

enum volume_state volumes_state(struct volumes *, const char *location)
{
    return volume_at(location)->state;
}

bool volumes_support(struct volumes *, const char *location, enum feature feature)
{
    return volume_at(location)->features & feature;
}

enum volume_kind volumes_kind(struct volumes *, const char *location)
{
    return volume_at(location)->kind;
}

/* If its volume has moved, the location "v1:1/sv00" has the address "a1:1/sv00". */
void volumes_add_address(struct volumes *, const char *location, struct buf *out)
{
    buf_addf(out, "%c%s", volume_at(location)->moved ? 'a' : 'v', location + 1);
}

const char *volumes_reach(struct volumes *volumes, const char *location, struct buf *out,
                          char header[VOLUMES_HEADER], size_t *batch_base)
{
    *batch_base = 0;
    volumes_add_address(volumes, location, out);
    (void)snprintf(header, VOLUMES_HEADER, "Larder-Identity: id-of-%.4s", location);
    return header;
}

bool volumes_keeps(struct volumes *, const char *location)
{
    return !volume_at(location)->discounted;
}

/* All volumes are in one zone. */
enum spreading volumes_spreading(struct volumes *, const struct key *, const char *const *, size_t,
                                 size_t)
{
    return SPREADING_DONE;
}

bool volumes_lack_zones(struct volumes *, const char *const *, size_t, size_t)
{
    return false;
}

/* Every volume has a disk of its own. */
struct redundancy redundancy_of_locations(struct volumes *, const char *const *, size_t,
                                          uint64_t chosen)
{
    unsigned replicas = (unsigned)__builtin_popcountll(chosen);
    return (struct redundancy){.volumes = replicas, .disks = replicas, .zones = replicas > 0};
}

void redundancy_find_domains(struct volumes *, const char *const *locations, size_t count,
                             uint64_t chosen, struct domains *domains)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t zone = chosen >> i & 1, own = zone << (volume_at(locations[i]) - fake_volumes);
        domains[i] = (struct domains){{own, own, zone, zone}};
    }
}

struct zone_sizes code_fit_zones(struct volumes *, enum fragment_volumes)
{
    struct zone_sizes sizes = {};
    zone_sizes_add(&sizes, (unsigned)fake_volume_count);
    return sizes;
}

struct redundancy redundancy_min(struct redundancy a, struct redundancy b)
{
    return a.volumes < b.volumes ? a : b;
}

uint64_t redundancy_fingerprint(struct volumes *)
{
    return 0;
}

uint64_t volumes_reach_fingerprint(struct volumes *)
{
    uint64_t memo = 1;
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        memo = 2 * memo + volume_readable(fake_volumes[i].state);
    return memo;
}

bool volumes_is_removed(struct volumes *, const char *location)
{
    return volume_at(location)->removed;
}

bool volumes_in_doubt(struct volumes *, const char *location, uint64_t)
{
    return volume_at(location)->replaced;
}

bool volumes_await_sweep(struct volumes *)
{
    bool awaits = false;
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        awaits = awaits || fake_volumes[i].replaced;
    return awaits;
}

void volumes_swept(struct volumes *, uint64_t)
{
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i].replaced = false;
}

bool volumes_stalled(struct volumes *, const char *)
{
    return false;
}

struct wake_hours volumes_wake_hours(struct volumes *)
{
    return fake_wake_hours;
}

unsigned volumes_spin_up_ms(struct volumes *, const char *)
{
    return wake_hours_spin_up_ms(fake_wake_hours);
}

void volumes_failed(struct volumes *, const char *location)
{
    volume_at(location)->failures++;
}

bool volumes_lack_space(struct volumes *, const char *location, uint64_t size)
{
    return volume_at(location)->space && size > volume_at(location)->space;
}

void volumes_await_space(struct volumes *, const char *, uint64_t)
{
    ck_abort();
}

bool volumes_unresponsive(struct volumes *, const char *location)
{
    return volume_at(location)->lost;
}

bool volumes_lookup(struct volumes *volumes, const struct key *key, size_t wanted,
                    const char *const *locations, size_t count, struct buf *text,
                    struct replica_status *replicas, uint64_t *memo)
{
    struct ranked *ranked;
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        buf_adds(text, i ? "," : "");
        replicas[i] = (struct replica_status){.offset = text->len,
                                              .state = volume_at(locations[i])->state,
                                              .lagging = volume_at(locations[i])->hesitates};
        volumes_add_address(volumes, locations[i], text);
        replicas[i].len = text->len - replicas[i].offset;
    }
    *memo = 1;
    bool same = volumes_wanted(volumes, key, wanted, &ranked, &found) == ST_OK && found == count;
    for (size_t i = 0; i < count && same; i++)
        same = strcmp(ranked[i].location, locations[i]) == 0;
    free(ranked);
    return same;
}

bool volumes_lagging(struct volumes *, const char *location)
{
    return volume_at(location)->hesitates;
}

bool volumes_settling(struct volumes *, unsigned)
{
    return fake_settling;
}

bool volumes_settled(struct volumes *, const char *location)
{
    return volume_at(location)->settled;
}
