/*
 * The record that a rebuild or a reconciliation gives to a key with fragments.
 *
 * A rebuild computes a key's record from the files on the volumes. A reconciliation also has the
 * record from an earlier index. A generation is the number of a version. A tombstone records that
 * all generations up to its own are deleted. Garbage is the list of files that the master will
 * remove. The result is in `got`.
 *
 * The code 2+1 stores an object as three fragments, of which any two can restore it. A form is the
 * set of an object's replicas, or of its fragments of one code. A fragment is sealed if it has a
 * valid manifest, which lists the MD5s of the object and of all fragments. A draft is a fragment
 * that was never sealed. A file is spared if it is neither in the record nor garbage.
 *
 * add_copy(volume, generation, md5) adds a replica, and `unseen` is a volume that the scan skips.
 */
#include <stdlib.h>

#include "tests/unit/rows.h"
#include "tests/unit/tool/resolve_fixture.h"

enum { SIZE = 10, BACKUP_MS = 1000000 };

static const struct code two_one = {2, 1}, three_one = {3, 1};
static struct record known;

static void setup(void)
{
    begin_key("/???"); /* Its base64 has a slash, so the two namings differ. */
}

static void teardown(void)
{
    record_free(&known);
    end_key();
}

static struct manifest manifest_of(struct code code, const char *md5)
{
    struct manifest manifest = {.code = code, .size = SIZE};
    memcpy(manifest.md5, md5, sizeof manifest.md5);
    for (unsigned i = 0; i < code_fragments(code); i++) {
        memcpy(manifest.fragments[i], md5, sizeof manifest.md5);
        manifest.fragments[i][0] = (char)('0' + i);
    }
    return manifest;
}

/* Adds a sealed fragment N on volume N - 1. */
static struct scan_file *add_fragment(struct code code, unsigned number, uint64_t generation,
                                      const char *md5)
{
    const struct manifest manifest = manifest_of(code, md5);
    struct scan_file *file = add_copy(number - 1, generation, manifest.fragments[number - 1]);
    file->label = (struct label){code, (uint8_t)number};
    file->size = file->expected = label_file_size(file->label, SIZE);
    file->has_expected = file->has_manifest = true;
    file->manifest = manifest;
    return file;
}

/* Adds all three fragments of 2+1 for the object MD5_A, and returns them as an array. */
static struct scan_file *add_form(uint64_t generation)
{
    for (unsigned number = 1; number <= 3; number++)
        (void)add_fragment(two_one, number, generation, MD5_A);
    return &group.files.items[group.files.count - 3];
}

static void unseal(struct scan_file *file)
{
    file->has_manifest = false;
    file->is_unsealed = true;
}

static void strip_attributes(struct scan_file *file)
{
    file->has_manifest = file->has_expected = false;
    file->md5[0] = '\0';
}

/* The earlier index has three replicas, or a complete form of `code`. */
static void set_earlier_record(struct code code, uint64_t generation)
{
    const struct manifest manifest = manifest_of(code, MD5_A);
    known = (struct record){.state = KEY_LIVE, .generation = generation, .md5 = MD5_A};
    for (unsigned i = 0; i < 3; i++) {
        const struct object_file file = {volumes[i], {code, (uint8_t)(code.data ? i + 1 : 0)}};
        ck_assert_int_eq(record_add_file(&known, file), ST_OK);
    }
    if (code.data)
        ck_assert_int_eq(record_set_manifest(&known, &manifest), ST_OK);
}

static void resolve_and_validate(void)
{
    resolve_key(VOLUMES, 3, known.state ? &known : NULL, known.state ? BACKUP_MS : 0);
    ck_assert_uint_eq(record_violations(&got.record, &group.key), 0);
}

/* Resolves the key, and checks the record's MD5 and its numbers of files and of garbage files. */
static void resolves_to(const char *md5, size_t files, size_t garbage)
{
    resolve_and_validate();
    ck_assert_str_eq(got.record.md5, md5);
    ck_assert_uint_eq(got.record.location_count, files);
    ck_assert_uint_eq(got.record.garbage.count, garbage);
}

START_TEST(a_complete_form_needs_no_work)
{
    (void)add_form(0);
    resolves_to(MD5_A, 3, 0);
    ck_assert(!got.record.under_replicated && !got.record.suspect && !got.conflict);
    /* No replica shows the scheme of the file names, so the record gets the one that a new object
     * with this key and generation 0 would have, which is minikeyvalue's. */
    ck_assert_int_eq(got.record.naming, NAMING_MKV);
}
END_TEST

START_TEST(two_fragments_on_one_volume_are_not_complete)
{
    struct scan_file *first = add_form(5);
    first->volume = 1;
    first->location = volumes[1];
    resolves_to(MD5_A, 3, 0);
    ck_assert(got.record.under_replicated && !got.lacks_fragments);
}
END_TEST

START_TEST(fragments_of_two_codes_do_not_add_up)
{
    (void)add_fragment(two_one, 1, 5, MD5_A);
    (void)add_fragment(three_one, 2, 5, MD5_A);
    (void)add_fragment(three_one, 3, 5, MD5_A);
    (void)add_copy(0, 4, MD5_B);
    resolves_to(MD5_A, 3, 0);
    ck_assert(got.lacks_fragments && got.record.suspect && !got.fell_back);
}
END_TEST

START_TEST(drafts_show_no_version)
{
    (void)add_form(5);
    for (size_t i = 0; i < group.files.count; i++) {
        unseal(&group.files.items[i]);
        group.files.items[i].is_draft = true;
    }
    (void)add_copy(0, 4, MD5_B);
    resolves_to(MD5_B, 1, 3);
}
END_TEST

START_TEST(a_draft_stays_beside_a_fragment_that_lost_its_manifest)
{
    unseal(add_fragment(three_one, 1, 5, MD5_A));
    unseal(add_fragment(three_one, 2, 5, MD5_A));
    group.files.items[1].is_draft = true;
    (void)add_copy(0, 4, MD5_B);
    resolves_to("", 2, 0);
    ck_assert(got.lacks_fragments && !got.fell_back);
}
END_TEST

START_TEST(unsealed_fragments_stay_unless_deleted_or_replicated)
{
    unseal(add_fragment(two_one, 1, 5, MD5_A));
    unseal(add_fragment(two_one, 3, 5, MD5_A));
    (void)add_copy(0, _i == 0 ? 5 : 4, MD5_A);

    /* The version has a replica, or was deleted, or exists only as these fragments. */
    if (_i == 0) {
        resolves_to(MD5_A, 1, 2);
    } else if (_i == 1) {
        add_mark(&group.tombstones, 0, 5);
        resolves_to("", 0, 3);
    } else {
        resolves_to("", 2, 0);
    }
    ck_assert(got.lacks_fragments == (_i == 2));
}
END_TEST

START_TEST(a_skipped_volume_may_complete_an_unsealed_fragment)
{
    struct scan_file *file = add_fragment(two_one, 1, 0, MD5_A);
    unseal(file);
    file->is_draft = true;
    file->created = BACKUP_MS + 1;
    set_earlier_record(NO_CODE, 0);
    unseen = volumes[1];
    resolves_to(MD5_A, 2, 0);
    ck_assert(got.lacks_fragments);
}
END_TEST

START_TEST(one_seal_vouches_for_the_fragments_that_match_it)
{
    struct scan_file *form = add_form(5);
    unseal(&form[1]);
    unseal(&form[2]);
    form[2].md5[9] = 'f'; /* This fragment no longer matches the manifest of the first. */
    resolves_to(MD5_A, 3, 0);
    ck_assert(!got.lacks_fragments && got.unproven == 1 && got.corrupt == 1);
}
END_TEST

START_TEST(committed_fragments_stay_without_their_seals)
{
    struct scan_file *form = add_form(5);
    for (int i = 0; i < 3; i++)
        unseal(&form[i]);
    set_earlier_record(two_one, 5);
    resolves_to(MD5_A, 3, 0);
    ck_assert(!got.lacks_fragments && got.record.suspect && !got.presumed_deleted);
}
END_TEST

START_TEST(a_readable_object_wins_but_a_newer_one_is_spared)
{
    (void)add_copy(0, 0, MD5_B);
    add_fragment(three_one, 1, 0, MD5_A)->modified = 9;
    add_fragment(three_one, 2, 0, MD5_A)->modified = 9;
    resolves_to(MD5_B, 1, 0);
    ck_assert(got.conflict && got.may_hide_newer);
}
END_TEST

START_TEST(a_fragment_of_an_unlinked_predecessor_hides_nothing)
{
    add_copy(0, 0, MD5_B)->modified = BACKUP_MS + 1;
    add_fragment(two_one, 1, 0, MD5_A)->unlinked = true;
    set_earlier_record(two_one, 0);
    known.state = KEY_UNLINKED;
    resolves_to(MD5_B, 1, 1);
    ck_assert_int_eq(got.record.state, KEY_LIVE);
}
END_TEST

START_TEST(a_skipped_volume_does_not_let_a_stale_replica_win)
{
    (void)add_copy(3, 0, MD5_B);
    (void)add_fragment(two_one, 1, 0, MD5_A);
    set_earlier_record(two_one, 0);
    unseen = volumes[1];
    resolves_to(MD5_A, 2, 1);
    ck_assert(record_has_file(&got.record, record_file(&known, 1)));
}
END_TEST

START_TEST(a_truncated_replica_does_not_outvote_a_manifest)
{
    add_copy(3, 5, "")->size--;
    (void)add_fragment(two_one, 1, 5, MD5_A);
    resolves_to(MD5_A, 2, 0);
    ck_assert(got.lacks_fragments && record_is_lost(&got.record));
}
END_TEST

/* In each row, one file's manifest has a wrong MD5 for another fragment. */
static const struct manifest_row {
    size_t file, fragment;
} manifest_rows[] = {{0, 1}, {1, 2}, {2, 0}};

START_TEST(a_corrupt_manifest_is_outvoted)
{
    const struct manifest_row *row = &manifest_rows[_i];
    const struct manifest right = manifest_of(two_one, MD5_A);
    add_form(5)[row->file].manifest.fragments[row->fragment][9] = 'f';
    resolves_to(MD5_A, 3, 0);
    ck_assert(manifest_equal(record_manifest(&got.record, two_one), &right) && !got.corrupt);
}
END_TEST

START_TEST(fragments_supply_a_pending_md5)
{
    (void)add_form(5);
    set_earlier_record(NO_CODE, 5);
    known.md5[0] = '\0';
    known.md5_pending = 1;
    resolves_to(MD5_A, 3, 0);
    ck_assert_uint_eq(got.record.md5_pending, 0);
}
END_TEST

/* Considers the 3 fragments of 2+1, the 4 of 3+1, and a replica on each volume. Each exists with a
 * chance of 1 in 4, and may be unsealed, without attributes or truncated. */
static void add_random_files(unsigned *seed, uint64_t generation)
{
    for (unsigned slot = 0; slot < 3 + 4 + VOLUMES; slot++) {
        const char *md5 = generation || rand_r(seed) % 3 ? MD5_A : MD5_B;
        if (rand_r(seed) % 4)
            continue;
        struct scan_file *file = slot < 3   ? add_fragment(two_one, slot + 1, generation, md5)
                                 : slot < 7 ? add_fragment(three_one, slot - 2, generation, md5)
                                            : add_copy(slot - 7, generation, md5);
        int fault = rand_r(seed) % 8;
        if (fault == 0 && file->has_manifest)
            unseal(file);
        if (fault == 1 || fault == 2)
            strip_attributes(file);
        if (fault == 2 || (fault == 3 && file->has_manifest))
            file->size--;
        group.files.count -= file->location == unseen; /* A skipped volume shows no file. */
    }
}

START_TEST(no_mixture_loses_a_sealed_fragment)
{
    unsigned seed = 1;
    for (int round = 0; round < 20000; round++) {
        unseen = round % 5 ? NULL : volumes[2];
        add_random_files(&seed, 0);
        add_random_files(&seed, 5);
        if (round % 3)
            set_earlier_record(round % 3 == 1 ? two_one : NO_CODE, round % 2 ? 5 : 0);
        resolve_and_validate();

        /* An intact, sealed fragment is in the record unless it is superseded or in conflict. */
        for (size_t i = 0; i < group.files.count; i++) {
            const struct scan_file *file = &group.files.items[i];
            if (!file->has_manifest || file->size != file->expected ||
                file->generation < known.generation)
                continue;
            ck_assert(got.record.location_count && got.record.generation >= file->generation);
            if (file->generation != got.record.generation || (!file->generation && got.conflict))
                continue;
            ck_assert(record_file_bit(&got.record, scan_object_file(file)) &
                      ~record_bad_bits(&got.record));
            ck_assert_str_eq(record_file_md5(&got.record, file->label), file->md5);
        }

        teardown();
        setup();
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_complete_form_needs_no_work,
                                  two_fragments_on_one_volume_are_not_complete,
                                  fragments_of_two_codes_do_not_add_up,
                                  drafts_show_no_version,
                                  a_draft_stays_beside_a_fragment_that_lost_its_manifest,
                                  a_skipped_volume_may_complete_an_unsealed_fragment,
                                  one_seal_vouches_for_the_fragments_that_match_it,
                                  committed_fragments_stay_without_their_seals,
                                  a_readable_object_wins_but_a_newer_one_is_spared,
                                  a_fragment_of_an_unlinked_predecessor_hides_nothing,
                                  a_skipped_volume_does_not_let_a_stale_replica_win,
                                  a_truncated_replica_does_not_outvote_a_manifest,
                                  fragments_supply_a_pending_md5,
                                  no_mixture_loses_a_sealed_fragment,
                                  NULL};
    Suite *suite = suite_create("tool/resolve_forms");
    TCase *tcase = suite_case(suite, "forms", tests);
    tcase_add_loop_test(tcase, a_corrupt_manifest_is_outvoted, 0, ROW_COUNT(manifest_rows));
    tcase_add_loop_test(tcase, unsealed_fragments_stay_unless_deleted_or_replicated, 0, 3);
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
