/*
 * Compares the counts that are derived from sets of locations with those of each single key.
 *
 * The table groups keys by their set of locations, so that replica_sets_update() can adjust the
 * counts after a change of the volumes without reading the keys. It returns false if the keys must
 * be counted again. A full table first *merges* the disks of a volume into one location, and then
 * forgets keys.
 *
 * A key is *crowded* if it spans too few zones, and *doubtful* if a file was lost or corrupted on a
 * working disk. After a disk is replaced, a *sweep* flags its keys as *suspect*. The loop tests run
 * with a LARGE table and with a MEDIUM one.
 *
 * The fixture has five volumes with four disks each, all up. Volumes 0 and 1 are in zone "a" and
 * were swept at SWEPT_MS. Volumes 2 and 3 are in zone "b", and volume 4 is alone in zone "c".
 */
#include "master/repair/census/replica_sets.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/log.h"
#include "common/format/objects/record.h"
#include "master/repair/census/replica_counts.h"
#include "master/volumes/volumes.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { VOLUMES = 5, DISKS = 4, REPLICAS = 3, KEYS = 2000, SWEPT_MS = 1000 };
/* Table sizes that hold every set, only the merged sets, and not even those. */
enum { LARGE = 1 << 20, MEDIUM = 12000, SMALL = 100 };
static const size_t table_sizes[] = {LARGE, MEDIUM};
enum { LOST_AFTER_MS = 600000 }; /* A volume that is down for this long counts as lost. */

static struct volumes *volumes;
static struct replica_sets *sets;
static struct census_count counts[KEY_KINDS];
static char names[VOLUMES][16], locations[VOLUMES][DISKS][32];
static bool has_fragments; /* Most keys are coded, and a few have a fragment twice, or two forms. */
static bool shares_disks;  /* Disk N of every volume is the same file system. */

enum { NO_DISK = DISKS };

/* Reports that a volume is up, and so are all its disks except `down_disk`. */
static void report_disk_down(size_t volume, unsigned down_disk)
{
    struct volume_report report = {.address = names[volume],
                                   .responded = true,
                                   .kind = VOLUME_LARDER,
                                   .features = FEATURE_FRAGMENTS,
                                   .subvolumes = calloc(DISKS, sizeof *report.subvolumes),
                                   .subvolume_count = DISKS};
    ck_assert_ptr_nonnull(report.subvolumes);
    for (unsigned i = 0; i < DISKS; i++) {
        report.subvolumes[i].state = i == down_disk ? VOLUME_DOWN : VOLUME_UP;
        report.subvolumes[i].device = 1 + i + (shares_disks ? 0 : volume * DISKS);
        (void)snprintf(report.subvolumes[i].name, sizeof report.subvolumes[i].name, "sv%02X", i);
    }
    (void)volumes_checked(volumes, volume, &report);
}

static void report_up(size_t volume)
{
    report_disk_down(volume, NO_DISK);
}

/* A volume is down after it has missed two health checks. */
static void report_down(size_t volume)
{
    for (int i = 0; i < 2; i++)
        (void)volumes_checked(volumes, volume, &(struct volume_report){.address = names[volume]});
    ck_assert_int_eq(volumes_state(volumes, locations[volume][0]), VOLUME_DOWN);
}

/* Sets a volume's zone, and the state of the sweep for the volume as a whole. */
static void set_facts(size_t volume, const char *zone, struct disk_facts whole)
{
    struct volume_facts facts;
    (void)volumes_facts(volumes, names[volume], &facts);
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, zone));
    facts.local.disks[0] = whole;
    volumes_set(volumes, names[volume], &facts);
}

static void move_to_zone(size_t volume, const char *zone)
{
    set_facts(volume, zone, (struct disk_facts){});
}

/* Each key draws one of 100 variants, and all but these are ordinary. */
enum {
    LACKS_A_FILE,
    TWO_FILES_ON_ONE_VOLUME,
    HAS_A_CORRUPT_FILE,
    SUSPECT_BEFORE_SWEEP,
    SUSPECT_AFTER_SWEEP,
    /* The remaining variants matter only with `has_fragments`. */
    HAS_A_REPLICA_TOO,
    HAS_A_FRAGMENT_TWICE,
    FIRST_UNCODED = 90,
    VARIANTS = 100
};

/* Says whether a key's file is a replica, or which fragment of the code 2+1 it is. */
static struct label label_of(int variant, size_t file)
{
    if (!has_fragments || variant >= FIRST_UNCODED)
        return REPLICA_LABEL;
    if (variant == HAS_A_REPLICA_TOO && file == 0)
        return REPLICA_LABEL;
    size_t different_fragments = variant == HAS_A_FRAGMENT_TWICE ? 2 : 3;
    size_t number = 1 + (file + (size_t)variant) % different_fragments;
    return (struct label){.code = {.data = 2, .parity = 1}, .number = (uint8_t)number};
}

/* Makes the next key of a seeded series. `view` gets its files, and `work` its need for repair. */
static enum key_kind make_key(unsigned *seed, struct record_view *view, struct record *work)
{
    int variant = rand_r(seed) % VARIANTS;
    int volume = rand_r(seed) % VOLUMES;
    view->location_count = variant == LACKS_A_FILE ? REPLICAS - 1 : REPLICAS;
    for (size_t i = 0; i < view->location_count; i++) {
        view->locations[i] = locations[volume][rand_r(seed) % DISKS];
        view->labels[i] = label_of(variant, i);
        bool stays_on_volume = variant == TWO_FILES_ON_ONE_VOLUME && i == 0;
        if (!stays_on_volume)
            volume = (volume + 1 + rand_r(seed) % 2) % VOLUMES;
    }

    *work = (struct record){.since = SWEPT_MS + 1};
    if (variant == HAS_A_CORRUPT_FILE)
        work->bad.corrupt = 1U << 1; /* The second file. */
    if (variant == SUSPECT_BEFORE_SWEEP || variant == SUSPECT_AFTER_SWEEP)
        work->suspect = true;
    if (variant == SUSPECT_BEFORE_SWEEP)
        work->since = SWEPT_MS - 1;

    bool is_internal = rand_r(seed) % 10 == 0;
    return is_internal ? KEYS_INTERNAL : KEYS_OF_CLIENTS;
}

/* Makes the same keys again, counts each by itself, and compares the sums with `counts`. */
static void assert_counts_are_right(void)
{
    struct census_count expected[KEY_KINDS] = {};
    unsigned seed = 1;
    for (int n = 0; n < KEYS; n++) {
        struct record_view view;
        struct record work;
        enum key_kind kind = make_key(&seed, &view, &work);
        struct object_count found = count_object(volumes, FILES_OF(&view), &work, REPLICAS);
        bool is_coded = found.code.data != 0;

        struct census_count *count = &expected[kind];
        if (count->keys == 0)
            count->weakest = found.redundancy;
        else
            count->weakest = redundancy_min(count->weakest, found.redundancy);
        count->keys++;
        /* `replicas[N]` counts the keys with N available replicas. A coded key appears there
         * only if it is unavailable. */
        if (!is_coded || !found.available)
            count->replicas[found.available]++;
        if (is_coded)
            count->coded++;
        if (is_coded && found.available && found.lacking)
            count->coded_below++;
        count->doubtful += found.doubtful;
        count->crowded += found.crowded;
    }
    for (size_t kind = 0; kind < KEY_KINDS; kind++) {
        ck_assert_uint_eq(counts[kind].keys, expected[kind].keys);
        ck_assert_uint_eq(counts[kind].doubtful, expected[kind].doubtful);
        ck_assert_uint_eq(counts[kind].crowded, expected[kind].crowded);
        ck_assert_uint_eq(counts[kind].coded, expected[kind].coded);
        ck_assert_uint_eq(counts[kind].coded_below, expected[kind].coded_below);
        ck_assert_mem_eq(counts[kind].replicas, expected[kind].replicas, sizeof expected->replicas);
        ck_assert_mem_eq(&counts[kind].weakest, &expected[kind].weakest, sizeof expected->weakest);
    }
}

static void update_and_check_counts(void)
{
    ck_assert(replica_sets_update(sets, counts));
    assert_counts_are_right();
}

/* Counts all keys into a new table of this size, and checks the counts. */
static void count_and_check_keys(size_t max_bytes)
{
    unsigned seed = 1;
    replica_sets_free(sets);
    sets = replica_sets_new(volumes, REPLICAS, max_bytes);
    ck_assert_ptr_nonnull(sets);
    memset(counts, 0, sizeof counts);
    for (int n = 0; n < KEYS; n++) {
        struct record_view view;
        struct record work;
        enum key_kind kind = make_key(&seed, &view, &work);
        replica_sets_add(sets, &view, &work, kind, counts);
    }
    assert_counts_are_right();
}

static void setup(void)
{
    static const char *const zones[VOLUMES] = {"a", "a", "b", "b", "c"};
    shares_disks = false;
    has_fragments = false;
    volumes = volumes_new(DISKS, LOST_AFTER_MS);
    for (size_t i = 0; i < VOLUMES; i++) {
        (void)snprintf(names[i], sizeof names[i], "node%zu:1", i);
        for (unsigned n = 0; n < DISKS; n++)
            (void)snprintf(locations[i][n], sizeof locations[i][n], "node%zu:1/sv%02X", i, n);
        set_facts(i, zones[i], (struct disk_facts){.swept_ms = i < 2 ? SWEPT_MS : 0});
        report_up(i);
    }
}

static void teardown(void)
{
    replica_sets_free(sets);
    sets = NULL;
    volumes_free(volumes);
}

LOOP_TEST(counts_follow_volumes_that_fail_and_return, ROW_COUNT(table_sizes))
{
    report_down(4);
    report_disk_down(2, 0);
    count_and_check_keys(table_sizes[_i]);

    report_up(4);
    update_and_check_counts();

    /* Once every volume is down, no key has a replica. */
    for (size_t i = 0; i < VOLUMES; i++) {
        report_down(i);
        update_and_check_counts();
    }
    ck_assert_uint_eq(counts[KEYS_OF_CLIENTS].replicas[0] + counts[KEYS_INTERNAL].replicas[0],
                      KEYS);

    report_up(1);
    update_and_check_counts();
}

LOOP_TEST(coded_keys_follow_the_volumes, ROW_COUNT(table_sizes))
{
    has_fragments = true;
    count_and_check_keys(table_sizes[_i]);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].coded, KEYS / 2);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].crowded, KEYS / 4);

    move_to_zone(4, "b");
    update_and_check_counts();

    /* With only volume 0 left, most keys are unavailable. */
    for (size_t i = 1; i < VOLUMES; i++) {
        report_down(i);
        update_and_check_counts();
    }
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].replicas[0], KEYS * 3 / 4);
}

LOOP_TEST(counts_follow_a_change_of_zones, ROW_COUNT(table_sizes))
{
    count_and_check_keys(table_sizes[_i]);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].crowded, 0);

    move_to_zone(4, "b");
    update_and_check_counts();

    move_to_zone(4, "");
    update_and_check_counts();
}

LOOP_TEST(counts_follow_a_replaced_disk_until_its_sweep_ends, ROW_COUNT(table_sizes))
{
    count_and_check_keys(table_sizes[_i]);
    set_facts(4, "c", (struct disk_facts){.unswept = true});
    update_and_check_counts();
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].doubtful, KEYS / 3);

    /* The table cannot know which keys the sweep has flagged. */
    set_facts(4, "c", (struct disk_facts){.swept_ms = SWEPT_MS});
    ck_assert(!replica_sets_update(sets, counts));
}

TEST(counts_follow_a_single_disk_in_a_large_table)
{
    count_and_check_keys(LARGE);
    report_disk_down(3, 1);
    update_and_check_counts();
}

TEST(a_table_with_merged_disks_needs_a_recount_if_a_single_disk_fails)
{
    count_and_check_keys(MEDIUM);
    report_disk_down(3, 1);
    ck_assert(!replica_sets_update(sets, counts));
}

TEST(disks_that_volumes_share_are_not_merged)
{
    count_and_check_keys(MEDIUM);
    shares_disks = true;
    for (size_t i = 0; i < VOLUMES; i++)
        report_up(i);

    /* The merged table is useless now, but a new count of the same size is right. */
    ck_assert(!replica_sets_update(sets, counts));
    count_and_check_keys(MEDIUM);
}

TEST(keys_that_do_not_fit_are_counted_but_need_a_recount_after_a_change)
{
    count_and_check_keys(SMALL);
    report_down(0);
    ck_assert(!replica_sets_update(sets, counts));
}

int main(void)
{
    log_set_level(LOG_ERROR);
    return run_tests_with_fixture(setup, teardown);
}
