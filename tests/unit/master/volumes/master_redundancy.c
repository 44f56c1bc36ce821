/*
 * Compares the promised redundancy of new objects with the locations that placement chooses.
 *
 * An object's *redundancy* is the number of volumes, disks and zones that hold its replicas. The
 * *promise* is the lowest redundancy that redundancy_get_outlook() predicts for a new object.
 */
#include "master/volumes/placement/redundancy.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/log.h"
#include "master/volumes/volumes.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { STORES = 300, KEYS = 200, VOLUMES_MAX = 6, REPLICAS_MAX = 4 };
enum { DISKS_PER_VOLUME = 1, SOME_DEVICE = 1, UNKNOWN_DEVICE = 0 };
enum { LOST_AFTER_MS = 600000 }; /* A volume that is down for this long counts as lost. */

/* Adds a volume that is up, runs on the machine "Host", and has the file system `device`. */
static void add_volume(struct volumes *volumes, const char *zone, uint64_t device)
{
    struct volume_facts facts;
    char name[32];
    size_t number = volumes_count(volumes);
    (void)snprintf(name, sizeof name, "node%zu:1", number);
    ck_assert(!volumes_facts(volumes, name, &facts));
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, zone));
    volumes_set(volumes, name, &facts);
    struct volume_report report = {.address = name,
                                   .responded = true,
                                   .kind = VOLUME_LARDER,
                                   .host = "Host",
                                   .subvolumes = calloc(1, sizeof *report.subvolumes),
                                   .subvolume_count = 1};
    ck_assert_ptr_nonnull(report.subvolumes);
    *report.subvolumes = (struct subvolume_report){.state = VOLUME_UP, .device = device};
    (void)volumes_checked(volumes, number, &report);
}

static struct redundancy weakest_placement(struct volumes *volumes, unsigned replicas)
{
    struct redundancy weakest = {.volumes = replicas, .disks = replicas, .zones = replicas};
    for (int n = 0; n < KEYS; n++) {
        char name[16];
        size_t len = (size_t)snprintf(name, sizeof name, "/%d", n);
        struct key key;
        ck_assert_int_eq(key_from_bytes(&key, name, len), ST_OK);

        struct ranked *wanted;
        size_t count;
        ck_assert_int_eq(volumes_wanted(volumes, &key, replicas, &wanted, &count), ST_OK);
        const char *locations[REPLICAS_MAX];
        for (size_t i = 0; i < count; i++)
            locations[i] = wanted[i].location;

        const uint64_t all_locations = UINT64_MAX;
        struct redundancy placed =
            redundancy_of_locations(volumes, locations, count, all_locations);
        weakest = redundancy_min(weakest, placed);
        free(wanted);
    }
    return weakest;
}

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

enum disk_sharing { EACH_ZONE_HAS_ITS_DISKS, ZONES_SHARE_DISKS };

/* Makes a store with up to three zones. Each volume is on one of three file systems, which either
 * belong to its zone or are common to all zones. */
static struct volumes *random_store(enum disk_sharing sharing)
{
    static const char *const zones[] = {"a", "b", "c"};
    struct volumes *volumes = volumes_new(DISKS_PER_VOLUME, LOST_AFTER_MS);
    unsigned zone_count = random_below(4);
    for (unsigned left = 1 + random_below(VOLUMES_MAX); left > 0; left--) {
        const char *zone = zone_count ? zones[random_below(zone_count)] : "";
        uint64_t device = 1 + random_below(3);
        if (sharing == EACH_ZONE_HAS_ITS_DISKS)
            device += 10 * (uint64_t)zone[0];
        add_volume(volumes, zone, device);
    }
    return volumes;
}

/* With more than three replicas, the promise may understate the disks. */
TEST(the_promise_is_exact_for_up_to_three_replicas)
{
    for (int store = 0; store < STORES; store++) {
        unsigned replicas = 1 + random_below(REPLICAS_MAX);
        const unsigned min_replicas = 1;
        struct volumes *volumes = random_store(EACH_ZONE_HAS_ITS_DISKS);

        struct redundancy promised =
            redundancy_get_outlook(volumes, replicas, min_replicas).new_objects;
        struct redundancy placed = weakest_placement(volumes, replicas);

        ck_assert_uint_eq(promised.volumes, placed.volumes);
        ck_assert_uint_eq(promised.zones, placed.zones);
        ck_assert_uint_le(promised.disks, placed.disks);
        if (replicas <= 3)
            ck_assert_uint_eq(promised.disks, placed.disks);
        volumes_free(volumes);
    }
}

TEST(the_promise_never_overstates_the_disks_that_zones_share)
{
    for (int store = 0; store < STORES; store++) {
        unsigned replicas = 1 + random_below(REPLICAS_MAX);
        const unsigned min_replicas = 1;
        struct volumes *volumes = random_store(ZONES_SHARE_DISKS);

        struct redundancy promised =
            redundancy_get_outlook(volumes, replicas, min_replicas).new_objects;
        struct redundancy placed = weakest_placement(volumes, replicas);

        ck_assert_uint_eq(promised.volumes, placed.volumes);
        ck_assert_uint_eq(promised.zones, placed.zones);
        ck_assert_uint_le(promised.disks, placed.disks);
        volumes_free(volumes);
    }
}

/* The volume has the address "node0:1" and runs on "Host". A row says whether its zone counts as
 * the name of that machine. */
TEST(only_host_names_are_machines)
{
    static const struct {
        const char *zone;
        bool machine;
    } cases[] = {{"host", .machine = true},       {"host-10.0.0.2", .machine = true},
                 {"host-node0", .machine = true}, {"host-disk1", .machine = false},
                 {"hostel", .machine = false},    {"", .machine = false}};
    const unsigned replicas = 1;

    FOR_EACH (row, cases) {
        struct volumes *volumes = volumes_new(DISKS_PER_VOLUME, LOST_AFTER_MS);
        add_volume(volumes, row->zone, SOME_DEVICE);

        struct redundancy_outlook outlook = redundancy_get_outlook(volumes, replicas, replicas);

        ck_assert_msg(outlook.machines == row->machine, "zone '%s'", row->zone);
        volumes_free(volumes);
    }
}

TEST(nothing_is_promised_about_unknown_zones_and_disks)
{
    struct volumes *volumes = volumes_new(DISKS_PER_VOLUME, LOST_AFTER_MS);
    const unsigned replicas = 3;
    const unsigned min_replicas = 2;

    /* One volume is fewer than the minimum of two, so no object can be stored. */
    add_volume(volumes, "a", SOME_DEVICE);
    struct redundancy_outlook outlook = redundancy_get_outlook(volumes, replicas, min_replicas);
    ck_assert(outlook.zoned);
    ck_assert(outlook.disks_known);
    ck_assert_uint_eq(outlook.new_objects.volumes, 0);

    /* The second volume has no zone, and reports no file system. */
    add_volume(volumes, "", UNKNOWN_DEVICE);
    outlook = redundancy_get_outlook(volumes, replicas, min_replicas);
    ck_assert(!outlook.zoned);
    ck_assert(!outlook.disks_known);
    ck_assert_uint_eq(outlook.new_objects.volumes, 2);
    volumes_free(volumes);
}

int main(void)
{
    log_set_level(LOG_ERROR);
    return run_tests();
}
