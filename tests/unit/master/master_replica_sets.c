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
 */
#include "master/repair/census/replica_sets.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/log.h"
#include "common/format/objects/record.h"
#include "master/repair/census/replica_counts.h"
#include "master/volumes/volumes.h"
#include "tests/unit/suite.h"

enum { VOLUMES = 5, DISKS = 4, REPLICAS = 3, KEYS = 2000, SWEPT_MS = 1000 };
/* Table sizes that hold every set, only the merged sets, and not even those. */
enum { LARGE = 1 << 20, MEDIUM = 12000, SMALL = 100 };

static struct volumes *volumes;
static struct replica_sets *sets;
static struct census_count counts[KEY_KINDS];
static char names[VOLUMES][16], locations[VOLUMES][DISKS][32];
static bool has_fragments; /* Most keys are coded, and a few have a fragment twice, or two forms. */
static bool shares_disks;  /* Disk N of every volume is the same file system. */

/* Reports that a volume is up, and that the disks in the bit mask `down` are not. */
static void report_up(size_t volume, unsigned down)
{
    struct volume_report report = {.address = names[volume],
                                   .responded = true,
                                   .kind = VOLUME_LARDER,
                                   .features = FEATURE_FRAGMENTS,
                                   .subvolumes = calloc(DISKS, sizeof *report.subvolumes),
                                   .subvolume_count = DISKS};
    ck_assert_ptr_nonnull(report.subvolumes);
    for (unsigned i = 0; i < DISKS; i++) {
        report.subvolumes[i].state = down >> i & 1 ? VOLUME_DOWN : VOLUME_UP;
        report.subvolumes[i].device = 1 + i + (shares_disks ? 0 : volume * DISKS);
        (void)snprintf(report.subvolumes[i].name, sizeof report.subvolumes[i].name, "sv%02X", i);
    }
    (void)volumes_checked(volumes, volume, &report);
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
    ck_assert_int_eq(volumes_set(volumes, names[volume], &facts), ST_OK);
}

/* Makes the next key of a seeded series. `oddity` makes a few keys special: 0 lacks a replica, 1
 * has two on one volume, 2 has a corrupt one, and 3 and 4 became suspect before and after the
 * sweep. With fragments of the code 2+1, 5 also has a replica, and 6 has a fragment twice. */
static enum key_kind make_key(unsigned *seed, struct record_view *view, struct record *work)
{
    int oddity = rand_r(seed) % 100;
    int volume = rand_r(seed) % VOLUMES;
    view->location_count = oddity == 0 ? REPLICAS - 1 : REPLICAS;
    for (size_t i = 0; i < view->location_count; i++) {
        view->locations[i] = locations[volume][rand_r(seed) % DISKS];
        view->labels[i] = REPLICA_LABEL;
        if (has_fragments && oddity < 90 && (oddity != 5 || i))
            view->labels[i] =
                (struct label){{2, 1}, (uint8_t)(1 + (i + (size_t)oddity) % (oddity == 6 ? 2 : 3))};
        volume = (volume + (oddity == 1 && i == 0 ? 0 : 1 + rand_r(seed) % 2)) % VOLUMES;
    }
    *work = (struct record){.bad.corrupt = oddity == 2 ? 2 : 0,
                            .suspect = oddity == 3 || oddity == 4,
                            .since = oddity == 3 ? SWEPT_MS - 1 : SWEPT_MS + 1};
    return rand_r(seed) % 10 ? KEYS_OF_CLIENTS : KEYS_INTERNAL;
}

/* Makes the same keys again, counts each by itself, and compares the sums with `counts`. */
static void assert_counts_are_right(void)
{
    struct census_count right[KEY_KINDS] = {0};
    unsigned seed = 1;
    for (int n = 0; n < KEYS; n++) {
        struct record_view view;
        struct record work;
        struct census_count *count = &right[make_key(&seed, &view, &work)];
        struct object_count found = count_object(volumes, FILES_OF(&view), &work, REPLICAS);
        count->weakest =
            count->keys++ ? redundancy_min(count->weakest, found.redundancy) : found.redundancy;
        count->replicas[found.available] += !found.code.data || !found.available;
        count->coded += found.code.data != 0;
        count->coded_below += found.code.data && found.available && found.lacking;
        count->doubtful += found.doubtful;
        count->crowded += found.crowded;
    }
    for (size_t kind = 0; kind < KEY_KINDS; kind++) {
        ck_assert_uint_eq(counts[kind].keys, right[kind].keys);
        ck_assert_uint_eq(counts[kind].doubtful, right[kind].doubtful);
        ck_assert_uint_eq(counts[kind].crowded, right[kind].crowded);
        ck_assert_uint_eq(counts[kind].coded, right[kind].coded);
        ck_assert_uint_eq(counts[kind].coded_below, right[kind].coded_below);
        ck_assert_mem_eq(counts[kind].replicas, right[kind].replicas, sizeof right->replicas);
        ck_assert_mem_eq(&counts[kind].weakest, &right[kind].weakest, sizeof right->weakest);
    }
}

static void assert_updates(void)
{
    ck_assert(replica_sets_update(sets, counts));
    assert_counts_are_right();
}

/* Counts all keys into a new table of this size, and checks the counts. */
static void count_keys(size_t max_bytes)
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
    shares_disks = has_fragments = false;
    volumes = volumes_new(DISKS, 600000);
    for (size_t i = 0; i < VOLUMES; i++) {
        (void)snprintf(names[i], sizeof names[i], "node%zu:1", i);
        for (unsigned n = 0; n < DISKS; n++)
            (void)snprintf(locations[i][n], sizeof locations[i][n], "node%zu:1/sv%02X", i, n);
        set_facts(i, zones[i], (struct disk_facts){.swept_ms = i < 2 ? SWEPT_MS : 0});
        report_up(i, 0);
    }
}

static void teardown(void)
{
    replica_sets_free(sets);
    sets = NULL;
    volumes_free(volumes);
}

START_TEST(counts_follow_volumes_that_fail_and_return)
{
    report_down(4);
    report_up(2, 1);
    count_keys(_i ? MEDIUM : LARGE);

    report_up(4, 0);
    assert_updates();

    /* Once every volume is down, no key has a replica. */
    for (size_t i = 0; i < VOLUMES; i++) {
        report_down(i);
        assert_updates();
    }
    ck_assert_uint_eq(counts[KEYS_OF_CLIENTS].replicas[0] + counts[KEYS_INTERNAL].replicas[0],
                      KEYS);

    report_up(1, 0);
    assert_updates();
}
END_TEST

START_TEST(coded_keys_follow_the_volumes)
{
    has_fragments = true;
    count_keys(_i ? MEDIUM : LARGE);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].coded, KEYS / 2);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].crowded, KEYS / 4);
    set_facts(4, "b", (struct disk_facts){0});
    assert_updates();
    for (size_t i = 1; i < VOLUMES; i++) {
        report_down(i);
        assert_updates();
    }
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].replicas[0], KEYS * 3 / 4);
}
END_TEST

START_TEST(counts_follow_a_change_of_zones)
{
    count_keys(_i ? MEDIUM : LARGE);
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].crowded, 0);
    set_facts(4, "b", (struct disk_facts){0});
    assert_updates();
    set_facts(4, "", (struct disk_facts){0});
    assert_updates();
}
END_TEST

START_TEST(counts_follow_a_replaced_disk_until_its_sweep_ends)
{
    count_keys(_i ? MEDIUM : LARGE);
    set_facts(4, "c", (struct disk_facts){.unswept = true});
    assert_updates();
    ck_assert_uint_gt(counts[KEYS_OF_CLIENTS].doubtful, KEYS / 3);

    /* The table cannot know which keys the sweep has flagged. */
    set_facts(4, "c", (struct disk_facts){.swept_ms = SWEPT_MS});
    ck_assert(!replica_sets_update(sets, counts));
}
END_TEST

START_TEST(counts_follow_one_disk_only_if_disks_are_not_merged)
{
    count_keys(LARGE);
    report_up(3, 2);
    assert_updates();
    report_up(3, 0);
    count_keys(MEDIUM);
    report_up(3, 2);
    ck_assert(!replica_sets_update(sets, counts));
}
END_TEST

START_TEST(disks_that_volumes_share_are_not_merged)
{
    count_keys(MEDIUM);
    shares_disks = true;
    for (size_t i = 0; i < VOLUMES; i++)
        report_up(i, 0);
    ck_assert(!replica_sets_update(sets, counts));
    count_keys(MEDIUM);
}
END_TEST

START_TEST(keys_that_do_not_fit_are_counted)
{
    count_keys(SMALL);
    report_down(0);
    ck_assert(!replica_sets_update(sets, counts));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_replica_sets");
    log_set_level(LOG_ERROR);
    TCase *tcase =
        suite_case(suite, "sets",
                   (const TTest *const[]){counts_follow_one_disk_only_if_disks_are_not_merged,
                                          disks_that_volumes_share_are_not_merged,
                                          keys_that_do_not_fit_are_counted, NULL});
    tcase_add_loop_test(tcase, counts_follow_volumes_that_fail_and_return, 0, 2);
    tcase_add_loop_test(tcase, coded_keys_follow_the_volumes, 0, 2);
    tcase_add_loop_test(tcase, counts_follow_a_change_of_zones, 0, 2);
    tcase_add_loop_test(tcase, counts_follow_a_replaced_disk_until_its_sweep_ends, 0, 2);
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
