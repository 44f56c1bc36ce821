/*
 * Compares the promised redundancy of new objects with the locations that placement chooses.
 *
 * An object's *redundancy* is the number of volumes, disks and zones that hold its replicas. The
 * *promise* is the lowest redundancy that redundancy_get_outlook() predicts for a new object. The
 * last two arguments of that function are --replicas and --min-replicas.
 */
#include "master/volumes/placement/redundancy.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/log.h"
#include "master/volumes/volumes.h"
#include "tests/unit/suite.h"

enum { STORES = 300, KEYS = 200, VOLUMES_MAX = 6, REPLICAS_MAX = 4 };

/* Adds a volume that is up, runs on the machine "Host", and has the file system `device`. */
static void add(struct volumes *volumes, const char *zone, uint64_t device)
{
    struct volume_facts facts;
    char name[32];
    size_t number = volumes_count(volumes);
    (void)snprintf(name, sizeof name, "node%zu:1", number);
    ck_assert(!volumes_facts(volumes, name, &facts));
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, zone));
    ck_assert_int_eq(volumes_set(volumes, name, &facts), ST_OK);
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
    struct redundancy weakest = {replicas, replicas, replicas};
    for (int n = 0; n < KEYS; n++) {
        struct key key;
        struct ranked *wanted;
        const char *locations[REPLICAS_MAX];
        char name[16];
        size_t count, len = (size_t)snprintf(name, sizeof name, "/%d", n);
        ck_assert_int_eq(key_from_bytes(&key, name, len), ST_OK);
        ck_assert_int_eq(volumes_wanted(volumes, &key, replicas, &wanted, &count), ST_OK);
        for (size_t i = 0; i < count; i++)
            locations[i] = wanted[i].location;
        weakest =
            redundancy_min(weakest, redundancy_of_locations(volumes, locations, count, UINT64_MAX));
        free(wanted);
    }
    return weakest;
}

/* The promise is exact for up to three replicas. With more, or if zones share a disk, it may
 * understate the disks. */
START_TEST(placement_keeps_the_promise)
{
    static const char *const zones[] = {"a", "b", "c"};
    unsigned seed = 1;
    for (int store = 0; store < 2 * STORES; store++) {
        bool zones_share = store >= STORES;
        struct volumes *volumes = volumes_new(1, 600000);
        unsigned replicas = 1 + (unsigned)rand_r(&seed) % REPLICAS_MAX;
        int zone_count = rand_r(&seed) % 4;
        for (int left = 1 + rand_r(&seed) % VOLUMES_MAX; left > 0; left--) {
            const char *zone = zone_count ? zones[rand_r(&seed) % zone_count] : "";
            /* Each volume is on one of three file systems. Unless zones share them, each zone has
             * its own three. */
            uint64_t machine = zones_share ? 0 : (uint64_t)zone[0];
            add(volumes, zone, 10 * machine + 1 + (uint64_t)rand_r(&seed) % 3);
        }

        struct redundancy promised = redundancy_get_outlook(volumes, replicas, 1).new_objects;
        struct redundancy placed = weakest_placement(volumes, replicas);
        ck_assert_uint_eq(promised.volumes, placed.volumes);
        ck_assert_uint_eq(promised.zones, placed.zones);
        ck_assert_uint_le(promised.disks, placed.disks);
        ck_assert(replicas > 3 || zones_share || promised.disks == placed.disks);

        volumes_free(volumes);
    }
}
END_TEST

/* The volume has the address "node0:1" and runs on "Host". A row says whether its zone counts as
 * the name of that machine. */
START_TEST(only_host_names_are_machines)
{
    static const struct {
        const char *zone;
        bool machine;
    } cases[] = {{"host", true},        {"host-10.0.0.2", true}, {"host-node0", true},
                 {"host-disk1", false}, {"hostel", false},       {"", false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct volumes *volumes = volumes_new(1, 600000);
        add(volumes, cases[i].zone, 1);
        ck_assert_int_eq(redundancy_get_outlook(volumes, 1, 1).machines, cases[i].machine);
        volumes_free(volumes);
    }
}
END_TEST

START_TEST(nothing_is_promised_about_unknown_zones_and_disks)
{
    struct volumes *volumes = volumes_new(1, 600000);
    /* One volume is fewer than the minimum of two, so no object can be stored. */
    add(volumes, "a", 1);
    struct redundancy_outlook outlook = redundancy_get_outlook(volumes, 3, 2);
    ck_assert(outlook.zoned && outlook.disks_known);
    ck_assert_uint_eq(outlook.new_objects.volumes, 0);

    /* The second volume has no zone, and reports no file system. */
    add(volumes, "", 0);
    outlook = redundancy_get_outlook(volumes, 3, 2);
    ck_assert(!outlook.zoned && !outlook.disks_known);
    ck_assert_uint_eq(outlook.new_objects.volumes, 2);
    volumes_free(volumes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_redundancy");
    log_set_level(LOG_ERROR);
    (void)suite_case(
        suite, "redundancy",
        (const TTest *const[]){placement_keeps_the_promise, only_host_names_are_machines,
                               nothing_is_promised_about_unknown_zones_and_disks, NULL});
    return suite_run(suite);
}
