/*
 * Compares the margins of forms with brute force, and checks which codes a store can hold.
 *
 * A *form* is one way in which an object is stored: as replicas (NO_CODE), or as the K+M fragments
 * of an erasure code, of which any K suffice. A form is *complete* if it has all its files on
 * different volumes, and no zone has more than M fragments unless that is unavoidable. Its
 * *redundancy* is the fewest volumes, disks or zones whose failure makes it unreadable, and its
 * *margin* is one less. The bit mask `usable` says which files count. A bare 3 or 5 among the
 * arguments is --replicas.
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
#include "tests/unit/suite.h"

enum { VOLUMES_MAX = 12, FILES_MAX = 24, ROUNDS = 400, KEYS = 30, SPACE = 1000000 };
#define CODE(k, m) ((struct code){k, m})

static struct volumes *volumes;
static unsigned seed = 1;
static unsigned domain_of[DOMAIN_ZONE + 1][VOLUMES_MAX];
static char why[CODE_FIT_WHY];

static struct {
    const char *locations[FILES_MAX];
    struct label labels[FILES_MAX];
    unsigned volumes[FILES_MAX];
    size_t location_count;
} object;

static unsigned below(size_t limit)
{
    return (unsigned)rand_r(&seed) % (unsigned)limit;
}

static void report(unsigned volume, enum volume_state state, unsigned features)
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

/* Each letter of `zones` is a volume in that zone. */
static void make_store(const char *zones, bool shares_disks)
{
    volumes_free(volumes);
    volumes = volumes_new(1, 600000);
    object.location_count = 0;
    for (unsigned i = 0; zones[i]; i++) {
        struct volume_facts facts;
        char name[32];
        (void)snprintf(name, sizeof name, "node%u:1", i);
        ck_assert(!volumes_facts(volumes, name, &facts));
        facts.zoning.zone[0] = zones[i];
        ck_assert_int_eq(volumes_set(volumes, name, &facts), ST_OK);
        domain_of[DOMAIN_VOLUME][i] = i;
        domain_of[DOMAIN_DISK][i] = shares_disks ? below(i + 1) : i;
        domain_of[DOMAIN_ZONE][i] = (unsigned)(zones[i] - 'a');
        report(i, VOLUME_UP, FEATURE_FRAGMENTS);
    }
}

/* Returns a code for which the store has enough volumes. */
static struct code make_random_store(void)
{
    char zones[VOLUMES_MAX + 1] = "";
    struct code code = {.data = (uint8_t)(CODE_DATA_MIN + below(CODE_DATA_MAX - 1))};
    code.parity = (uint8_t)(1 + below(code.data < CODE_PARITY_MAX ? code.data : CODE_PARITY_MAX));
    unsigned count = code_fragments(code) + below(VOLUMES_MAX + 1 - code_fragments(code));
    for (unsigned i = 0, zone_count = 1 + below(count); i < count; i++)
        zones[i] = (char)('a' + below(zone_count));
    make_store(zones, below(2));
    return code;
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
    return forms_assess(volumes, FILES_OF(&object), ALL_FILES, code, 3);
}

static bool is_complete(struct code code, const char *places)
{
    object.location_count = 0;
    return add_form(code, places).complete;
}

/* Lets every set of volumes, disks or zones fail, and returns the size of the smallest set that
 * makes the form unreadable. */
static unsigned brute_force(enum domain_kind kind, uint64_t usable, struct code code)
{
    unsigned fewest = VOLUMES_MAX;
    for (unsigned failed = 0; failed < 1U << volumes_count(volumes); failed++) {
        unsigned numbers = 0, count = (unsigned)__builtin_popcount(failed);
        if (count >= fewest)
            continue;
        for (size_t i = 0; i < object.location_count; i++)
            if (usable >> i & 1 && code_equal(object.labels[i].code, code) &&
                !(failed >> domain_of[kind][object.volumes[i]] & 1))
                numbers |= 1U << object.labels[i].number;
        if (!numbers || __builtin_popcount(numbers) < code.data)
            fewest = count;
    }
    return fewest;
}

START_TEST(margins_match_brute_force)
{
    for (int round = 0; round < ROUNDS; round++) {
        const struct code codes[] = {make_random_store(), NO_CODE};
        unsigned fragments = code_fragments(codes[0]);
        uint64_t usable = ALL_FILES;

        /* Add every fragment, usually on a volume of its own. Then add random further fragments and
         * replicas, and make up to four files unusable. */
        for (unsigned i = 0; i < fragments; i++)
            add_file(below(8) ? i : below(volumes_count(volumes)), codes[0], i + 1);
        for (unsigned left = below(FILES_MAX - fragments); left; left--)
            add_file(below(volumes_count(volumes)), codes[below(2)], 1 + below(fragments));
        for (unsigned left = below(5); left; left--)
            usable &= ~(UINT64_C(1) << below(object.location_count));

        for (size_t i = 0; i < 2; i++) {
            struct form_state form = forms_assess(volumes, FILES_OF(&object), usable, codes[i], 3);
            ck_assert_uint_eq(form.redundancy.volumes,
                              brute_force(DOMAIN_VOLUME, usable, codes[i]));
            ck_assert_uint_eq(form.redundancy.disks, brute_force(DOMAIN_DISK, usable, codes[i]));
            ck_assert_uint_eq(form.redundancy.zones, brute_force(DOMAIN_ZONE, usable, codes[i]));
            ck_assert_int_eq(form.readable, form.redundancy.volumes > 0);
        }
    }
}
END_TEST

START_TEST(placement_keeps_the_promise_of_a_code)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct code code = make_random_store();
        struct redundancy promised = redundancy_of_code(volumes, &code);

        for (int n = 0; n < KEYS && code_fit_check(volumes, code, 5, why); n++) {
            struct key key = {.len = 2, .bytes = {'/', (char)('A' + n)}};
            struct ranked *wanted;
            ck_assert_int_eq(volumes_wanted(volumes, &key, code_fragments(code), &wanted,
                                            &object.location_count),
                             ST_OK);
            for (size_t i = 0; i < object.location_count; i++) {
                object.locations[i] = wanted[i].location;
                object.labels[i] = (struct label){code, (uint8_t)(i + 1)};
            }
            struct form_state form = forms_best(volumes, FILES_OF(&object), ALL_FILES, 5);
            ck_assert(form.complete && promised.volumes == form.redundancy.volumes &&
                      promised.zones == form.redundancy.zones &&
                      promised.disks <= form.redundancy.disks);
            free(wanted);
        }
    }
}
END_TEST

START_TEST(completeness_needs_volumes_and_zones)
{
    struct volume_facts facts;
    make_store("aabc", false);

    /* A complete form has all its files, each on a volume of its own. */
    ck_assert(is_complete(CODE(2, 1), "023") && is_complete(NO_CODE, "012"));
    ck_assert(!is_complete(CODE(2, 1), "02") && !is_complete(NO_CODE, "002"));
    ck_assert(!is_complete(CODE(2, 2), "0023"));

    /* A zone counts while its volume is draining and down. */
    ck_assert(volumes_facts(volumes, "node3:1", &facts));
    facts.draining = true;
    ck_assert_int_eq(volumes_set(volumes, "node3:1", &facts), ST_OK);
    report(3, VOLUME_DOWN, FEATURE_FRAGMENTS);
    ck_assert(!is_complete(CODE(2, 1), "012"));

    /* It no longer counts once the volume is removed. */
    facts.removed = true;
    ck_assert_int_eq(volumes_set(volumes, "node3:1", &facts), ST_OK);
    ck_assert(is_complete(CODE(2, 1), "012"));
}
END_TEST

START_TEST(the_best_form_is_complete_or_survives_most)
{
    static const struct {
        uint64_t usable; /* One octal digit for the three replicas, and one for the fragments. */
        bool coded;      /* The fragments are the best form. Replicas win a tie. */
    } cases[] = {{077, false}, {037, true}, {033, false}, {013, false},
                 {011, false}, {003, true}, {001, true}};
    make_store("abc", false);
    ck_assert(add_form(CODE(2, 1), "012").complete && add_form(NO_CODE, "012").complete);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_int_eq(forms_best(volumes, FILES_OF(&object), cases[i].usable, 3).code.data > 0,
                         cases[i].coded);
}
END_TEST

static void assert_does_not_fit(struct code code, const char *reason)
{
    ck_assert(!code_fit_check(volumes, code, 3, why));
    ck_assert_msg(strstr(why, reason), "%s", why);
}

START_TEST(a_store_says_why_it_cannot_hold_a_code)
{
    /* Six volumes in one zone can hold 4+2, even if one is full. */
    make_store("aaaaaa", false);
    ck_assert_double_eq_tol((double)forecast_coded_space(volumes, &CODE(4, 2)), 4 * SPACE, 100);
    report(0, VOLUME_FULL, FEATURE_FRAGMENTS);
    ck_assert(code_fit_check(volumes, CODE(4, 2), 3, why));

    /* A code needs enough volumes, enough replicas and recent servers. */
    assert_does_not_fit(CODE(8, 2),
                        "has only 6; add volumes, or use --erasure 4+2 or --erasure off");
    assert_does_not_fit(CODE(3, 3), "needs --replicas 4");
    report(0, VOLUME_UP, 0);
    assert_does_not_fit(CODE(2, 1), "node0:1 runs a larder-volume that is too old");

    /* With two zones, the message says what the zones allow. */
    make_store("aaabbb", false);
    assert_does_not_fit(CODE(4, 2), "--erasure 2+2");
    assert_does_not_fit(CODE(2, 1), "at most 1 in each zone");

    /* With three zones, 2+1 fits while the smallest zone is up. */
    make_store("aaabbc", false);
    ck_assert_double_eq_tol((double)forecast_coded_space(volumes, &CODE(2, 1)), 2 * SPACE, 100);
    ck_assert(code_fit_check(volumes, CODE(2, 1), 3, why));
    report(5, VOLUME_DOWN, FEATURE_FRAGMENTS);
    assert_does_not_fit(CODE(2, 1), "1 of the store's 6 cannot accept fragments now");
}
END_TEST

START_TEST(a_code_set_returns_its_codes_and_omits_replicas)
{
    code_set set = code_set_of(CODE(8, 4)) | code_set_of(NO_CODE) | code_set_of(CODE(2, 1));
    struct code code;
    ck_assert(code_set_take(&set, &code) && code.data == 2 && code.parity == 1);
    ck_assert(code_set_take(&set, &code) && code.data == 8 && code.parity == 4);
    ck_assert(!code_set_take(&set, &code));
}
END_TEST

/* Makes a store of one volume, whose own directory, sv00 and sv01 are on the file systems 1, 2 and
 * 2. The first of these is large and empty, and the second is nearly full. */
static void make_store_with_disks(enum volume_state sv00)
{
    struct volume_facts facts;
    volumes = volumes_new(2, 600000);
    ck_assert(!volumes_facts(volumes, "node:1", &facts));
    ck_assert_int_eq(volumes_set(volumes, "node:1", &facts), ST_OK);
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
START_TEST(a_root_disk_without_objects_adds_no_space)
{
    make_store_with_disks(VOLUME_UP);
    ck_assert(code_fit_is_short_of_space(volumes, 11));
    ck_assert(!code_fit_is_short_of_space(volumes, 10));
}
END_TEST

START_TEST(a_file_system_counts_although_its_first_disk_is_lost)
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
END_TEST

static void teardown(void)
{
    volumes_free(volumes);
    volumes = NULL;
}

int main(void)
{
    Suite *suite = suite_create("master_forms");
    log_set_level(LOG_ERROR);
    TCase *tcase = suite_case(
        suite, "forms",
        (const TTest *const[]){
            margins_match_brute_force, placement_keeps_the_promise_of_a_code,
            completeness_needs_volumes_and_zones, the_best_form_is_complete_or_survives_most,
            a_store_says_why_it_cannot_hold_a_code, a_code_set_returns_its_codes_and_omits_replicas,
            a_root_disk_without_objects_adds_no_space,
            a_file_system_counts_although_its_first_disk_is_lost, NULL});
    tcase_add_checked_fixture(tcase, NULL, teardown);
    return suite_run(suite);
}
