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
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { VOLUMES_MAX = 6, DISKS = 2, UNIT = 1 << 20 };

/* A volume has one disk, or two if `space[1]` is set. Sizes are in units. */
struct sample {
    unsigned space[DISKS];
    const char *zone;
    unsigned weight;
    bool on_first_volume; /* It uses the file system of the first volume. */
    enum { UP, DOWN, DRAINING, WEBDAV } condition;
};

static size_t file_system_of(const struct sample *samples, size_t i, size_t disk)
{
    size_t owner = samples[i].on_first_volume ? 0 : i;
    return owner * DISKS + disk;
}

static void add_volume(struct volumes *volumes, const struct sample *samples, size_t i,
                       unsigned disks)
{
    struct volume_facts facts;
    char name[32];
    (void)snprintf(name, sizeof name, "%zu:1", i);
    ck_assert(!volumes_facts(volumes, name, &facts));
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, samples[i].zone ? samples[i].zone : ""));
    facts.zoning.weight = samples[i].weight * 1000000ULL; /* Weights are in millionths. */
    facts.draining = samples[i].condition == DRAINING;
    volumes_set(volumes, name, &facts);

    /* Record a health check. */
    struct volume_report report = {.address = name, .responded = samples[i].condition != DOWN};
    if (report.responded && samples[i].condition != WEBDAV) {
        report.subvolumes = calloc(disks, sizeof *report.subvolumes);
        report.subvolume_count = disks;
        ck_assert_ptr_nonnull(report.subvolumes);
    }
    for (unsigned n = 0; n < report.subvolume_count; n++) {
        report.subvolumes[n] =
            (struct subvolume_report){.state = VOLUME_UP,
                                      .device = 1 + file_system_of(samples, i, n),
                                      .usable = (uint64_t)samples[i].space[n] * UNIT};
        if (disks > 1)
            memcpy(report.subvolumes[n].name, n ? "sv01" : "sv00", sizeof "sv00");
    }
    (void)volumes_checked(volumes, i, &report);
}

/* The list ends at the first sample without space. */
static struct volumes *store_of(const struct sample *samples, unsigned replicas)
{
    unsigned disks = samples[0].space[1] ? 2 : 1;
    const uint64_t lost_after_ms = 1000;
    struct volumes *volumes = volumes_new(disks, lost_after_ms);
    ck_assert_ptr_nonnull(volumes);
    for (size_t i = 0; i < VOLUMES_MAX && samples[i].space[0]; i++)
        add_volume(volumes, samples, i, disks);
    volumes_set_replicas(volumes, replicas);
    return volumes;
}

static const struct {
    const char *name;
    unsigned wanted; /* The value of --replicas. A majority of them is the minimum. */
    struct sample samples[VOLUMES_MAX];
    /* The forecast: the replicas that a new object gets, the size of the objects that still fit,
     * and the part of that size whose replicas span as many zones as they should. */
    unsigned replicas, units, units_in_zones;
} examples[] = {
    {.name = "one replica uses all space",
     .wanted = 1,
     .samples = {{.space = {100}}, {.space = {300}}},
     .replicas = 1,
     .units = 400,
     .units_in_zones = 400},
    {.name = "three replicas are limited by the smallest volume",
     .wanted = 3,
     .samples = {{.space = {100}}, {.space = {200}}, {.space = {900}}},
     .replicas = 3,
     .units = 100,
     .units_in_zones = 100},
    {.name = "a large volume without a weight helps little",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {100}}, {.space = {900}}},
     .replicas = 2,
     .units = 150,
     .units_in_zones = 150},
    {.name = "a large volume with a weight helps fully",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {100}}, {.space = {900}, .weight = 9}},
     .replicas = 2,
     .units = 200,
     .units_in_zones = 200},
    {.name = "two volumes share a file system",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {100}, .on_first_volume = true}},
     .replicas = 2,
     .units = 50,
     .units_in_zones = 50},
    {.name = "a volume on a shared file system stops earlier because its reserve is larger",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {40}, .on_first_volume = true}},
     .replicas = 2,
     .units = 20,
     .units_in_zones = 20},
    {.name = "a small zone limits the objects that span both zones",
     .wanted = 2,
     .samples = {{.space = {100}, .zone = "a"},
                 {.space = {900}, .zone = "b"},
                 {.space = {900}, .zone = "b"}},
     .replicas = 2,
     .units = 950,
     .units_in_zones = 100},
    {.name = "no object spans both zones while one is down",
     .wanted = 2,
     .samples = {{.space = {100}, .zone = "a", .condition = DOWN},
                 {.space = {900}, .zone = "b"},
                 {.space = {900}, .zone = "b"}},
     .replicas = 2,
     .units = 900,
     .units_in_zones = 0},
    {.name = "a draining volume does not count",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {100}}, {.space = {900}, .condition = DRAINING}},
     .replicas = 2,
     .units = 100,
     .units_in_zones = 100},
    {.name = "objects get fewer replicas while a volume is down",
     .wanted = 3,
     .samples = {{.space = {100}}, {.space = {200}}, {.space = {900}, .condition = DOWN}},
     .replicas = 2,
     .units = 100,
     .units_in_zones = 100},
    {.name = "too few volumes are up for the minimum",
     .wanted = 2,
     .samples = {{.space = {100}}, {.space = {900}, .condition = DOWN}},
     .replicas = 0,
     .units = 0,
     .units_in_zones = 0},
    {.name = "half of the keys belong on the small disk",
     .wanted = 1,
     .samples = {{.space = {100, 900}}},
     .replicas = 1,
     .units = 200,
     .units_in_zones = 200},
};

static unsigned rounded_units(uint64_t bytes)
{
    return (unsigned)((bytes + UNIT / 2) / UNIT);
}

TEST(the_forecast_matches_the_worked_examples)
{
    FOR_EACH (row, examples) {
        struct volumes *volumes = store_of(row->samples, row->wanted);
        unsigned min_replicas = row->wanted / 2 + 1;

        struct forecast found;
        ck_row(forecast_space(volumes, row->wanted, min_replicas, &found));

        ck_row(found.replicas == row->replicas);
        ck_row(rounded_units(found.bytes) == row->units);
        ck_row(rounded_units(found.bytes_in_zones) == row->units_in_zones);
        volumes_free(volumes);
    }
}

/* A plain WebDAV server does not report its file systems. */
TEST(nothing_is_forecast_for_a_webdav_server)
{
    const struct sample samples[VOLUMES_MAX] = {{.space = {100}},
                                                {.space = {100}, .condition = WEBDAV}};
    const unsigned replicas = 1;
    struct volumes *volumes = store_of(samples, replicas);

    struct forecast found;
    ck_assert(!forecast_space(volumes, replicas, replicas, &found));
    volumes_free(volumes);
}

struct filling {
    const struct sample *samples;
    unsigned used[VOLUMES_MAX * DISKS]; /* The units on each file system. */
};

/* Returns the file system of a location such as "3:1/sv01", which is the second disk of volume
 * 3. */
static size_t locate(const struct filling *filling, const struct ranked *location)
{
    size_t volume = (size_t)(location->location[0] - '0');
    size_t disk = strstr(location->location, "sv01") ? 1 : 0;
    return file_system_of(filling->samples, volume, disk);
}

static enum spread_fit has_space(const void *arg, const struct ranked *location)
{
    const struct filling *filling = arg;
    size_t at = locate(filling, location);
    unsigned space = filling->samples[at / DISKS].space[at % DISKS];
    return filling->used[at] < space ? SPREAD_FIT : SPREAD_UNFIT;
}

/* Places objects of one unit until one lacks a replica, and returns their number. */
static unsigned fill(struct volumes *volumes, const struct sample *samples, unsigned replicas)
{
    struct filling filling = {.samples = samples};
    for (unsigned objects = 0;; objects++) {
        struct spread spread = {.fit = has_space, .arg = &filling};
        struct ranked *ranked;
        struct key key;
        char name[16];
        size_t len = (size_t)snprintf(name, sizeof name, "/%u", objects);
        ck_assert_int_eq(key_from_bytes(&key, name, len), ST_OK);
        ck_assert_int_eq(volumes_rank(volumes, &key, &ranked, &spread.ranked_count), ST_OK);

        spread.ranked = ranked;
        spread_choose(&spread, replicas);
        for (size_t i = 0; i < spread.count; i++)
            filling.used[locate(&filling, spread.chosen[i])]++;
        free(ranked);
        if (spread.count < replicas)
            return objects;
    }
}

static unsigned random_below(unsigned *seed, unsigned limit)
{
    return (unsigned)rand_r(seed) % limit;
}

TEST(placement_fills_what_was_forecast)
{
    static const char *const zones[] = {"a", "b", "c"};
    unsigned seed = 1;

    for (int store = 0; store < 40; store++) {
        struct sample samples[VOLUMES_MAX] = {};
        unsigned replicas = 1 + random_below(&seed, 3);
        unsigned volume_count = 3 + random_below(&seed, VOLUMES_MAX - 2);
        bool zoned = random_below(&seed, 2) == 1;
        bool weighted = random_below(&seed, 2) == 1;
        bool two_disks = random_below(&seed, 4) == 0;
        for (unsigned i = 0; i < volume_count; i++) {
            unsigned size = 1 + random_below(&seed, 6);
            unsigned second_size = 1 + random_below(&seed, 6);
            samples[i].space[0] = size * 200;
            samples[i].space[1] = two_disks ? second_size * 200 : 0;
            samples[i].zone = zoned ? zones[random_below(&seed, 3)] : NULL;
            samples[i].weight = weighted ? size : 1;
        }

        /* The forecast is within 15% of what placement can store. */
        struct volumes *volumes = store_of(samples, replicas);
        struct forecast found;
        ck_assert(forecast_space(volumes, replicas, replicas, &found));
        unsigned stored_units = fill(volumes, samples, replicas);
        double ratio = (double)found.bytes / (double)UNIT / stored_units;
        ck_assert_msg(ratio > 0.85 && ratio < 1.15, "store %d: %f", store, ratio);
        volumes_free(volumes);
    }
}

int main(void)
{
    log_set_level(LOG_ERROR);
    return run_tests();
}
