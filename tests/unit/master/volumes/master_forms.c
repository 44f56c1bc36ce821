/*
 * Compares the margins of forms with brute force, and checks which codes a store can hold.
 *
 * A *form* is one way in which an object is stored: as replicas (NO_CODE), or as the K+M fragments
 * of an erasure code, of which any K suffice. A form is *complete* if it has all its files on
 * different volumes, and no zone has more than M fragments unless that is unavoidable. Its
 * *redundancy* is the fewest volumes, disks or zones whose failure makes it unreadable, and its
 * *margin* is one less. The bit mask `usable` says which files count.
 */
#include "master/volumes/forms.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/format/erasure/code_set.h"
#include "common/format/erasure/form.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/forecast.h"
#include "master/volumes/volumes.h"
#include "master/volumes/volumes_state.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { VOLUMES_MAX = 12, FILES_MAX = 24, ROUNDS = 400, KEYS = 30, SPACE = 1000000 };
enum { REPLICAS = 3, MANY_REPLICAS = 5 }; /* Values of --replicas. */
enum { LOST_AFTER_MS = 600000 };          /* A volume that is down for this long counts as lost. */
#define CODE(k, m) ((struct code){k, m})

static struct volumes *volumes;
static unsigned seed = 1;
/* The number of the volume, disk and zone that each volume belongs to. */
static unsigned domain_of[DOMAIN_ZONE + 1][VOLUMES_MAX];
static char why[CODE_FIT_WHY];

/* The files of the object under test. */
static struct {
    const char *locations[FILES_MAX];
    struct label labels[FILES_MAX];
    unsigned volumes[FILES_MAX];
    size_t location_count;
} object;

static unsigned random_below(size_t limit)
{
    return (unsigned)rand_r(&seed) % (unsigned)limit;
}

static void report_health(unsigned volume, enum volume_state state, unsigned features)
{
    struct volume_report check = {.address = volumes_name(volumes, volume),
                                  .responded = true,
                                  .kind = VOLUME_LARDER,
                                  .features = features,
                                  .subvolumes = calloc(1, sizeof *check.subvolumes),
                                  .subvolume_count = 1};
    ck_assert_ptr_nonnull(check.subvolumes);
    *check.subvolumes = (struct subvolume_report){
        .state = state, .device = 1 + domain_of[DOMAIN_DISK][volume], .usable = SPACE};
    (void)volumes_checked(volumes, volume, &check);
}

enum disks { OWN_DISKS, SHARED_DISKS };

/* Replaces the store, and empties `object`. Each letter of `zones` is a volume in that zone, with
 * one disk of SPACE bytes. With SHARED_DISKS, random volumes use the same disk. */
static void make_store(const char *zones, enum disks disks)
{
    volumes_free(volumes);
    volumes = volumes_new(1, LOST_AFTER_MS);
    object.location_count = 0;
    for (unsigned i = 0; zones[i]; i++) {
        struct volume_facts facts;
        char name[32];
        (void)snprintf(name, sizeof name, "node%u:1", i);
        ck_assert(!volumes_facts(volumes, name, &facts));
        facts.zoning.zone[0] = zones[i];
        volumes_set(volumes, name, &facts);
        domain_of[DOMAIN_VOLUME][i] = i;
        domain_of[DOMAIN_DISK][i] = disks == SHARED_DISKS ? random_below(i + 1) : i;
        domain_of[DOMAIN_ZONE][i] = (unsigned)(zones[i] - 'a');
        report_health(i, VOLUME_UP, FEATURE_FRAGMENTS);
    }
}

static struct code random_code(void)
{
    unsigned data = CODE_DATA_MIN + random_below(CODE_DATA_MAX - 1);
    unsigned parity = 1 + random_below(data < CODE_PARITY_MAX ? data : CODE_PARITY_MAX);
    return (struct code){.data = (uint8_t)data, .parity = (uint8_t)parity};
}

/* Makes a store with random zones, and with enough volumes for the code. */
static void make_random_store(struct code code)
{
    unsigned fragments = code_fragments(code);
    unsigned volume_count = fragments + random_below(VOLUMES_MAX + 1 - fragments);
    unsigned zone_count = 1 + random_below(volume_count);
    char zones[VOLUMES_MAX + 1] = "";
    for (unsigned i = 0; i < volume_count; i++)
        zones[i] = (char)('a' + random_below(zone_count));
    make_store(zones, random_below(2) ? SHARED_DISKS : OWN_DISKS);
}

static void add_file(unsigned volume, struct code code, unsigned number)
{
    size_t i = object.location_count++;
    object.volumes[i] = volume;
    object.locations[i] = volumes_name(volumes, volume);
    object.labels[i] = (struct label){code, (uint8_t)(code.data ? number : 0)};
}

/* Each digit of `places` is the volume of the next file. */
static struct form_state add_form(struct code code, const char *places)
{
    for (unsigned i = 0; places[i]; i++)
        add_file((unsigned)(places[i] - '0'), code, i + 1);
    return forms_assess(volumes, FILES_OF(&object), ALL_FILES, code, REPLICAS);
}

/* Replaces the files of `object` with this form, and returns whether it is complete. */
static bool is_complete(struct code code, const char *places)
{
    object.location_count = 0;
    return add_form(code, places).complete;
}

/* Returns whether the form is readable after the volumes, disks or zones in the mask have failed.
 */
static bool survives(enum domain_kind kind, unsigned failed, uint64_t usable, struct code code)
{
    unsigned remaining =
        0; /* One bit for each fragment's number. All replicas have the number 0. */
    for (size_t i = 0; i < object.location_count; i++) {
        bool is_usable = (usable >> i) & 1;
        bool has_failed = (failed >> domain_of[kind][object.volumes[i]]) & 1;
        if (is_usable && !has_failed && code_equal(object.labels[i].code, code))
            remaining |= 1U << object.labels[i].number;
    }
    int needed = code.data ? code.data : 1;
    return __builtin_popcount(remaining) >= needed;
}

/* Lets every set of volumes, disks or zones fail, and returns the size of the smallest set that
 * makes the form unreadable. */
static unsigned brute_force(enum domain_kind kind, uint64_t usable, struct code code)
{
    unsigned fewest = VOLUMES_MAX;
    for (unsigned failed = 0; failed < 1U << volumes_count(volumes); failed++) {
        unsigned count = (unsigned)__builtin_popcount(failed);
        if (count < fewest && !survives(kind, failed, usable, code))
            fewest = count;
    }
    return fewest;
}

static void assert_matches_brute_force(uint64_t usable, struct code code)
{
    struct form_state form = forms_assess(volumes, FILES_OF(&object), usable, code, REPLICAS);
    ck_assert_uint_eq(form.redundancy.volumes, brute_force(DOMAIN_VOLUME, usable, code));
    ck_assert_uint_eq(form.redundancy.disks, brute_force(DOMAIN_DISK, usable, code));
    ck_assert_uint_eq(form.redundancy.zones, brute_force(DOMAIN_ZONE, usable, code));
    ck_assert_int_eq(form.readable, form.redundancy.volumes > 0);
}

TEST(margins_match_brute_force)
{
    for (int round = 0; round < ROUNDS; round++) {
        const struct code code = random_code();
        const unsigned fragments = code_fragments(code);
        make_random_store(code);

        /* Add every fragment, usually on a volume of its own. */
        for (unsigned i = 0; i < fragments; i++) {
            bool is_misplaced = random_below(8) == 0;
            unsigned volume = is_misplaced ? random_below(volumes_count(volumes)) : i;
            add_file(volume, code, i + 1);
        }

        /* Add further fragments and replicas at random. */
        for (unsigned left = random_below(FILES_MAX - fragments); left > 0; left--) {
            unsigned number = 1 + random_below(fragments);
            bool is_replica = random_below(2) == 1;
            unsigned volume = random_below(volumes_count(volumes));
            add_file(volume, is_replica ? NO_CODE : code, number);
        }

        /* Make up to four files unusable. */
        uint64_t usable = ALL_FILES;
        for (unsigned left = random_below(5); left > 0; left--)
            usable &= ~(UINT64_C(1) << random_below(object.location_count));

        assert_matches_brute_force(usable, code);
        assert_matches_brute_force(usable, NO_CODE);
    }
}

TEST(placement_keeps_the_promise_of_a_code)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct code code = random_code();
        make_random_store(code);
        struct redundancy promised = redundancy_of_code(volumes, &code);

        if (!code_fit_check(volumes, code, MANY_REPLICAS, why))
            continue;

        for (int n = 0; n < KEYS; n++) {
            struct key key = {.len = 2, .bytes = {'/', (char)('A' + n)}};
            struct ranked *wanted;
            ck_assert_int_eq(volumes_wanted(volumes, &key, code_fragments(code), &wanted,
                                            &object.location_count),
                             ST_OK);
            for (size_t i = 0; i < object.location_count; i++) {
                object.locations[i] = wanted[i].location;
                object.labels[i] = (struct label){code, (uint8_t)(i + 1)};
            }
            struct form_state form =
                forms_best(volumes, FILES_OF(&object), ALL_FILES, MANY_REPLICAS);

            ck_assert(form.complete);
            ck_assert_uint_eq(promised.volumes, form.redundancy.volumes);
            ck_assert_uint_eq(promised.zones, form.redundancy.zones);
            ck_assert_uint_le(promised.disks, form.redundancy.disks);
            free(wanted);
        }
    }
}

TEST(a_complete_form_has_each_file_on_a_volume_of_its_own)
{
    make_store("aabc", OWN_DISKS);

    ck_assert(is_complete(CODE(2, 1), "023"));
    ck_assert(is_complete(NO_CODE, "012"));
    ck_assert(!is_complete(CODE(2, 1), "02"));   /* A fragment is missing. */
    ck_assert(!is_complete(NO_CODE, "002"));     /* Volume 0 has two replicas. */
    ck_assert(!is_complete(CODE(2, 2), "0023")); /* Volume 0 has two fragments. */
}

TEST(a_form_must_use_a_zone_until_its_last_volume_is_removed)
{
    make_store("aabc", OWN_DISKS);

    /* The form has two fragments in zone "a", and none in zone "c". That zone counts although its
     * only volume is draining and down. */
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, "node3:1", &facts));
    facts.draining = true;
    volumes_set(volumes, "node3:1", &facts);
    report_health(3, VOLUME_DOWN, FEATURE_FRAGMENTS);
    ck_assert(!is_complete(CODE(2, 1), "012"));

    /* It no longer counts once the volume is removed. */
    facts.removed = true;
    volumes_set(volumes, "node3:1", &facts);
    ck_assert(is_complete(CODE(2, 1), "012"));
}

TEST(the_best_form_is_complete_or_survives_most)
{
    static const struct {
        const char *name;
        unsigned fragments, replicas; /* How many of the three files of each form are usable. */
        bool fragments_win;
    } cases[] = {
        {"both are complete", .fragments = 3, .replicas = 3, .fragments_win = false},
        {"only the fragments are complete", .fragments = 3, .replicas = 2, .fragments_win = true},
        {"the replicas have the wider margin", .fragments = 2, .replicas = 2,
         .fragments_win = false},
        {"replicas win a tie", .fragments = 2, .replicas = 1, .fragments_win = false},
        {"only the replica is readable", .fragments = 1, .replicas = 1, .fragments_win = false},
        {"only the fragments are readable", .fragments = 2, .replicas = 0, .fragments_win = true},
        {"nothing is readable, but a fragment is left", .fragments = 1, .replicas = 0,
         .fragments_win = true},
    };
    make_store("abc", OWN_DISKS);
    struct form_state coded = add_form(CODE(2, 1), "012");
    ck_assert(coded.complete);
    struct form_state replicated = add_form(NO_CODE, "012");
    ck_assert(replicated.complete);

    FOR_EACH (row, cases) {
        /* The fragments are the files 0 to 2, and the replicas follow them. */
        uint64_t usable_fragments = (UINT64_C(1) << row->fragments) - 1;
        uint64_t usable_replicas = (UINT64_C(1) << row->replicas) - 1;
        uint64_t usable = usable_fragments | (usable_replicas << 3);

        struct form_state best = forms_best(volumes, FILES_OF(&object), usable, REPLICAS);

        bool is_coded = best.code.data > 0;
        ck_row(is_coded == row->fragments_win);
    }
}

static void assert_does_not_fit(struct code code, const char *reason)
{
    ck_assert(!code_fit_check(volumes, code, REPLICAS, why));
    ck_assert_msg(strstr(why, reason), "%s", why);
}

static void assert_coded_space(struct code code, double bytes)
{
    const double tolerance = 100;
    ck_assert_double_eq_tol((double)forecast_coded_space(volumes, &code), bytes, tolerance);
}

TEST(six_volumes_in_one_zone_hold_4_plus_2_even_if_one_is_full)
{
    make_store("aaaaaa", OWN_DISKS);
    assert_coded_space(CODE(4, 2), 4 * SPACE);

    report_health(0, VOLUME_FULL, FEATURE_FRAGMENTS);

    ck_assert(code_fit_check(volumes, CODE(4, 2), REPLICAS, why));
}

TEST(a_code_needs_enough_volumes_and_enough_replicas)
{
    make_store("aaaaaa", OWN_DISKS);
    report_health(0, VOLUME_FULL, FEATURE_FRAGMENTS);

    assert_does_not_fit(CODE(8, 2),
                        "has only 6; add volumes, or use --erasure 4+2 or --erasure off");
    assert_does_not_fit(CODE(3, 3), "needs --replicas 4");
}

TEST(a_code_needs_volumes_that_support_fragments)
{
    make_store("aaaaaa", OWN_DISKS);
    const unsigned no_features = 0;
    report_health(0, VOLUME_UP, no_features);

    assert_does_not_fit(CODE(2, 1), "node0:1 is a WebDAV server");
}

TEST(with_two_zones_the_message_says_what_the_zones_allow)
{
    make_store("aaabbb", OWN_DISKS);

    assert_does_not_fit(CODE(4, 2), "--erasure 2+2");
    assert_does_not_fit(CODE(2, 1), "at most 1 in each zone");
}

/* Zone "c" has only volume 5, and gets one fragment of every object. */
TEST(three_zones_hold_2_plus_1_only_while_the_smallest_is_up)
{
    make_store("aaabbc", OWN_DISKS);
    assert_coded_space(CODE(2, 1), 2 * SPACE);
    ck_assert(code_fit_check(volumes, CODE(2, 1), REPLICAS, why));

    report_health(5, VOLUME_DOWN, FEATURE_FRAGMENTS);

    assert_does_not_fit(CODE(2, 1), "1 of the store's 6 cannot accept fragments now");
}

TEST(a_code_set_returns_its_codes_and_omits_replicas)
{
    code_set set = code_set_of(CODE(8, 4)) | code_set_of(NO_CODE) | code_set_of(CODE(2, 1));
    struct code code;

    ck_assert(code_set_take(&set, &code));
    ck_assert(code_equal(code, CODE(2, 1)));

    ck_assert(code_set_take(&set, &code));
    ck_assert(code_equal(code, CODE(8, 4)));
    ck_assert(!code_set_take(&set, &code));
}

/* Makes a store of one volume, whose own directory, sv00 and sv01 are on the file systems 1, 2 and
 * 2. The first of these is large and empty, and the second is nearly full. */
static void make_store_with_disks(enum volume_state sv00)
{
    struct volume_facts facts;
    volumes = volumes_new(2, LOST_AFTER_MS);
    ck_assert(!volumes_facts(volumes, "node:1", &facts));
    volumes_set(volumes, "node:1", &facts);
    struct subvolume_report *disks = calloc(3, sizeof *disks);
    ck_assert_ptr_nonnull(disks);
    disks[0] =
        (struct subvolume_report){.state = VOLUME_UP, .device = 1, .usable = SPACE, .total = SPACE};
    disks[1] = (struct subvolume_report){
        .name = "sv00", .state = sv00, .device = 2, .usable = 10, .total = 100};
    disks[2] = (struct subvolume_report){
        .name = "sv01", .state = VOLUME_UP, .device = 2, .usable = 10, .total = 100};
    struct volume_report check = {.address = "node:1",
                                  .responded = true,
                                  .kind = VOLUME_LARDER,
                                  .subvolumes = disks,
                                  .subvolume_count = 3};
    (void)volumes_checked(volumes, 0, &check);
}

/* Only the 10 free bytes of the file system with sv00 and sv01 count, and they count once. */
TEST(a_root_disk_without_objects_adds_no_space)
{
    make_store_with_disks(VOLUME_UP);
    ck_assert(code_fit_is_short_of_space(volumes, 11));
    ck_assert(!code_fit_is_short_of_space(volumes, 10));
}

TEST(a_file_system_counts_although_its_first_disk_is_lost)
{
    make_store_with_disks(VOLUME_DOWN);
    /* Take away the space of the volume's own directory, and mark sv00 as lost. sv01 still has the
     * 10 bytes of their shared file system. */
    struct volume *volume = volumes->list[0];
    volume->subvolumes[0].usable = volume->subvolumes[0].total = 0;
    volume->subvolumes[1].lost = true;
    ck_assert(code_fit_is_short_of_space(volumes, 11));
    ck_assert(!code_fit_is_short_of_space(volumes, 10));
}

static void teardown(void)
{
    volumes_free(volumes);
    volumes = NULL;
}

int main(void)
{
    log_set_level(LOG_ERROR);
    return run_tests_with_fixture(NULL, teardown);
}
