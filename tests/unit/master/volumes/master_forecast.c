/*
 * Compares the forecast with worked examples, and with stores that real placement has filled.
 *
 * The *forecast* estimates how much more data the store can accept. Placement follows the volumes'
 * weights and zones rather than their free space, so that is often less than the free space divided
 * by the number of replicas.
 */
#include "master/volumes/placement/forecast.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "master/volumes/placement/spread.h"
#include "master/volumes/volumes.h"
#include "tests/unit/suite.h"

enum { VOLUMES_MAX = 6, DISKS = 2, UNIT = 1 << 20 };

/* A volume has one disk, or two if `space[1]` is set. Sizes are in units. */
struct sample {
    unsigned space[DISKS];
    const char *zone;
    unsigned weight;
    unsigned shares_with; /* The number, from 1, of the volume whose file system this one uses. */
    enum { UP, DOWN, DRAINING, WEBDAV } condition;
};

static size_t file_system_of(const struct sample *list, size_t i, size_t disk)
{
    return (list[i].shares_with ? list[i].shares_with - 1 : i) * DISKS + disk;
}

static void add(struct volumes *volumes, const struct sample *list, size_t i, unsigned disks)
{
    struct volume_facts facts;
    char name[32];
    (void)snprintf(name, sizeof name, "%zu:1", i);
    ck_assert(!volumes_facts(volumes, name, &facts));
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, list[i].zone ? list[i].zone : ""));
    facts.zoning.weight = list[i].weight * 1000000ULL; /* Weights are in millionths. */
    facts.draining = list[i].condition == DRAINING;
    ck_assert_int_eq(volumes_set(volumes, name, &facts), ST_OK);
    struct volume_report report = {.address = name, .responded = list[i].condition != DOWN};
    if (report.responded && list[i].condition != WEBDAV) {
        report.subvolumes = calloc(disks, sizeof *report.subvolumes);
        report.subvolume_count = disks;
        ck_assert_ptr_nonnull(report.subvolumes);
    }
    for (unsigned n = 0; n < report.subvolume_count; n++) {
        report.subvolumes[n] =
            (struct subvolume_report){.state = VOLUME_UP,
                                      .device = 1 + file_system_of(list, i, n),
                                      .usable = (uint64_t)list[i].space[n] * UNIT};
        if (disks > 1)
            memcpy(report.subvolumes[n].name, n ? "sv01" : "sv00", sizeof "sv00");
    }
    (void)volumes_checked(volumes, i, &report);
}

static struct volumes *store_of(const struct sample *list, unsigned replicas)
{
    unsigned disks = list[0].space[1] ? 2 : 1;
    struct volumes *volumes = volumes_new(disks, 1000);
    ck_assert_ptr_nonnull(volumes);
    for (size_t i = 0; i < VOLUMES_MAX && list[i].space[0]; i++)
        add(volumes, list, i, disks);
    volumes_set_replicas(volumes, replicas);
    return volumes;
}

static const struct {
    unsigned wanted; /* The value of --replicas. A majority of them is the minimum. */
    /* The forecast: the replicas that a new object gets, the size of the objects that still fit,
     * and the part of that size whose replicas span as many zones as they should. */
    unsigned replicas, units, units_in_zones;
    struct sample list[VOLUMES_MAX];
} examples[] = {
    {1, 1, 400, 400, {{.space = {100}}, {.space = {300}}}},
    {3, 3, 100, 100, {{.space = {100}}, {.space = {200}}, {.space = {900}}}},
    /* The large disk helps only if its weight says so. */
    {2, 2, 150, 150, {{.space = {100}}, {.space = {100}}, {.space = {900}}}},
    {2, 2, 200, 200, {{.space = {100}}, {.space = {100}}, {.space = {900}, .weight = 9}}},
    {2, 2, 50, 50, {{.space = {100}}, {.space = {100}, .shares_with = 1}}},
    /* The second volume stops earlier, because its reserve is larger. */
    {2, 2, 20, 20, {{.space = {100}}, {.space = {40}, .shares_with = 1}}},
    /* Only 100 units can have a replica in each zone, and none can while zone "a" is down. */
    {2, 2, 950, 100, {{.space = {100}, "a"}, {.space = {900}, "b"}, {.space = {900}, "b"}}},
    {2,
     2,
     900,
     0,
     {{.space = {100}, "a", .condition = DOWN}, {.space = {900}, "b"}, {.space = {900}, "b"}}},
    {2, 2, 100, 100, {{.space = {100}}, {.space = {100}}, {.space = {900}, .condition = DRAINING}}},
    /* With a volume down, objects get fewer replicas, or none if that is below the minimum. */
    {3, 2, 100, 100, {{.space = {100}}, {.space = {200}}, {.space = {900}, .condition = DOWN}}},
    {2, 0, 0, 0, {{.space = {100}}, {.space = {900}, .condition = DOWN}}},
    /* Half of the keys belong on the small disk. */
    {1, 1, 200, 200, {{.space = {100, 900}}}},
};

START_TEST(the_forecast_matches_the_worked_examples)
{
    for (size_t i = 0; i < sizeof examples / sizeof *examples; i++) {
        unsigned wanted = examples[i].wanted;
        struct volumes *volumes = store_of(examples[i].list, wanted);
        struct forecast found;
        ck_assert(forecast_space(volumes, wanted, wanted / 2 + 1, &found));

        unsigned units = (unsigned)((found.bytes + UNIT / 2) / UNIT);
        unsigned in_zones = (unsigned)((found.bytes_in_zones + UNIT / 2) / UNIT);
        ck_assert_msg(found.replicas == examples[i].replicas && units == examples[i].units &&
                          in_zones == examples[i].units_in_zones,
                      "example %zu: %u replicas, %u, %u", i, found.replicas, units, in_zones);

        volumes_free(volumes);
    }
}
END_TEST

/* A plain WebDAV server does not report its file systems. */
START_TEST(nothing_is_forecast_for_a_webdav_server)
{
    const struct sample list[VOLUMES_MAX] = {{.space = {100}},
                                             {.space = {100}, .condition = WEBDAV}};
    struct volumes *volumes = store_of(list, 1);
    struct forecast found;
    ck_assert(!forecast_space(volumes, 1, 1, &found));
    volumes_free(volumes);
}
END_TEST

struct filling {
    const struct sample *list;
    unsigned used[VOLUMES_MAX * DISKS];
};

/* Returns the file system of a location such as "3:1/sv01", which is the second disk of volume
 * 3. */
static size_t locate(const struct filling *filling, const struct ranked *location)
{
    return file_system_of(filling->list, (size_t)(location->location[0] - '0'),
                          strstr(location->location, "sv01") != NULL);
}

static enum spread_fit has_space(const void *arg, const struct ranked *location)
{
    const struct filling *filling = arg;
    size_t at = locate(filling, location);
    return filling->used[at] < filling->list[at / DISKS].space[at % DISKS] ? SPREAD_FIT
                                                                           : SPREAD_UNFIT;
}

/* Places objects of one unit until one lacks a replica, and returns their number. */
static unsigned fill(struct volumes *volumes, const struct sample *list, unsigned replicas)
{
    struct filling filling = {.list = list};
    for (unsigned objects = 0;; objects++) {
        struct spread spread = {.fit = has_space, .arg = &filling};
        struct ranked *ranked;
        struct key key;
        char name[16];
        size_t len = (size_t)snprintf(name, sizeof name, "/%u", objects);
        if (key_from_bytes(&key, name, len) ||
            volumes_rank(volumes, &key, &ranked, &spread.ranked_count))
            abort();
        spread.ranked = ranked;
        spread_choose(&spread, replicas);
        for (size_t i = 0; i < spread.count; i++)
            filling.used[locate(&filling, spread.chosen[i])]++;
        free(ranked);
        if (spread.count < replicas)
            return objects;
    }
}

static unsigned below(unsigned *seed, unsigned limit)
{
    return (unsigned)rand_r(seed) % limit;
}

START_TEST(placement_fills_what_was_forecast)
{
    static const char *const zones[] = {"a", "b", "c"};
    unsigned seed = 1;

    for (int store = 0; store < 40; store++) {
        struct sample list[VOLUMES_MAX] = {0};
        unsigned replicas = 1 + below(&seed, 3), count = 3 + below(&seed, VOLUMES_MAX - 2);
        bool zoned = below(&seed, 2), weighted = below(&seed, 2), two_disks = !below(&seed, 4);
        for (unsigned i = 0; i < count; i++) {
            unsigned size = 1 + below(&seed, 6);
            list[i] =
                (struct sample){.space = {size * 200, two_disks * (1 + below(&seed, 6)) * 200},
                                .zone = zoned ? zones[below(&seed, 3)] : NULL,
                                .weight = weighted ? size : 1};
        }

        /* The forecast is within 15% of what placement can store. */
        struct volumes *volumes = store_of(list, replicas);
        struct forecast found;
        ck_assert(forecast_space(volumes, replicas, replicas, &found));
        double ratio = (double)found.bytes / (double)UNIT / fill(volumes, list, replicas);
        ck_assert_msg(ratio > 0.85 && ratio < 1.15, "store %d: %f", store, ratio);
        volumes_free(volumes);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_forecast");
    log_set_level(LOG_ERROR);
    (void)suite_case(suite, "forecast",
                     (const TTest *const[]){the_forecast_matches_the_worked_examples,
                                            nothing_is_forecast_for_a_webdav_server,
                                            placement_fills_what_was_forecast, NULL});
    return suite_run(suite);
}
