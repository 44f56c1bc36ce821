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
 * Each test starts with no files, no earlier record, and no volume skipped by the scan (`unseen`).
 */
#include <stdlib.h>

#include "tests/unit/rows.h"
#include "tests/unit/tool/resolve_fixture.h"
#include "tests/unit/tool/resolve_volumes.h"

enum { SIZE = 10, REPLICAS = 3, BACKUP_MS = 1000000 };

static const struct code code_2_1 = {.data = 2, .parity = 1};
static const struct code code_3_1 = {.data = 3, .parity = 1};
static struct record known; /* The key's record in the earlier index. */

static void setup(void)
{
    begin_key("/???"); /* Its base64 has a slash, so the two namings differ. */
}

static void teardown(void)
{
    record_free(&known);
    end_key();
}

/* Each fragment's MD5 is the object's, with its position as the first digit. */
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

/* Adds a sealed fragment N on the Nth volume. */
static struct scan_file *add_fragment(struct code code, unsigned number, uint64_t generation,
                                      const char *md5)
{
    const struct manifest manifest = manifest_of(code, md5);
    struct scan_file *file = add_copy(number - 1, generation, manifest.fragments[number - 1]);
    file->label = (struct label){code, (uint8_t)number};
    file->size = label_file_size(file->label, SIZE);
    file->has_expected = true;
    file->expected = file->size;
    file->has_manifest = true;
    file->manifest = manifest;
    return file;
}

/* Adds all three fragments of 2+1 for the object MD5_A, and returns them as an array. */
static struct scan_file *add_complete_form(uint64_t generation)
{
    for (unsigned number = 1; number <= 3; number++)
        (void)add_fragment(code_2_1, number, generation, MD5_A);
    return &group.files.items[group.files.count - 3];
}

static void corrupt_md5(char *md5)
{
    md5[9] = 'f';
}

static void unseal(struct scan_file *file)
{
    file->has_manifest = false;
    file->is_unsealed = true;
}

static void strip_attributes(struct scan_file *file)
{
    file->has_manifest = false;
    file->has_expected = false;
    file->md5[0] = '\0';
}

/* The earlier index has three replicas, or a complete form of `code`. */
static void set_earlier_record(struct code code, uint64_t generation)
{
    const struct manifest manifest = manifest_of(code, MD5_A);
    known = (struct record){.state = KEY_LIVE, .generation = generation, .md5 = MD5_A};
    for (unsigned i = 0; i < 3; i++) {
        struct object_file file = replica_at(volumes[i]);
        if (code.data)
            file.label = (struct label){.code = code, .number = (uint8_t)(i + 1)};
        ck_assert_int_eq(record_add_file(&known, file), ST_OK);
    }
    if (code.data)
        record_set_manifest(&known, &manifest);
}

/* Reconciles the key if the test has set an earlier record, and otherwise rebuilds it. */
static void resolve_and_validate(void)
{
    if (known.state == KEY_ABSENT)
        resolve_key(VOLUMES, REPLICAS, /*known=*/NULL, /*made_ms=*/0);
    else
        resolve_key(VOLUMES, REPLICAS, &known, BACKUP_MS);
    ck_assert_uint_eq(record_violations(&got.record, &group.key), 0);
}

TEST(a_complete_form_needs_no_work)
{
    (void)add_complete_form(/*generation=*/0);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(!got.record.under_replicated);
    ck_assert(!got.record.suspect);
    ck_assert(!got.conflict);
    /* No replica shows the scheme of the file names, so the record gets the one that a new object
     * with this key and generation 0 would have, which is minikeyvalue's. */
    ck_assert_int_eq(got.record.naming, NAMING_MKV);
}

TEST(two_fragments_on_one_volume_are_not_complete)
{
    struct scan_file *first = add_complete_form(/*generation=*/5);
    first->volume = VOLUME_B;
    first->location = volumes[VOLUME_B];

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.record.under_replicated);
    ck_assert(!got.lacks_fragments);
}

TEST(fragments_of_two_codes_do_not_add_up)
{
    (void)add_fragment(code_2_1, /*number=*/1, /*generation=*/5, MD5_A);
    (void)add_fragment(code_3_1, /*number=*/2, /*generation=*/5, MD5_A);
    (void)add_fragment(code_3_1, /*number=*/3, /*generation=*/5, MD5_A);
    ADD_REPLICA(.volume = VOLUME_A, .generation = 4, .md5 = MD5_B);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.lacks_fragments);
    ck_assert(got.record.suspect);
    ck_assert(!got.fell_back);
}

TEST(drafts_are_garbage_and_do_not_displace_an_older_version)
{
    (void)add_complete_form(/*generation=*/5);
    for (size_t i = 0; i < group.files.count; i++) {
        unseal(&group.files.items[i]);
        group.files.items[i].is_draft = true;
    }
    ADD_REPLICA(.volume = VOLUME_A, .generation = 4, .md5 = MD5_B);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert_uint_eq(got.record.location_count, 1);
    ck_assert_uint_eq(got.record.garbage.count, 3);
}

TEST(a_draft_stays_beside_a_fragment_that_lost_its_manifest)
{
    unseal(add_fragment(code_3_1, /*number=*/1, /*generation=*/5, MD5_A));
    struct scan_file *draft = add_fragment(code_3_1, /*number=*/2, /*generation=*/5, MD5_A);
    unseal(draft);
    draft->is_draft = true;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 4, .md5 = MD5_B);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, "");
    ck_assert_uint_eq(got.record.location_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.lacks_fragments);
    ck_assert(!got.fell_back);
}

TEST(unsealed_fragments_are_garbage_if_their_version_has_a_replica)
{
    unseal(add_fragment(code_2_1, /*number=*/1, /*generation=*/5, MD5_A));
    unseal(add_fragment(code_2_1, /*number=*/3, /*generation=*/5, MD5_A));
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 1);
    ck_assert_uint_eq(got.record.garbage.count, 2);
    ck_assert(!got.lacks_fragments);
}

TEST(unsealed_fragments_are_garbage_if_their_version_was_deleted)
{
    unseal(add_fragment(code_2_1, /*number=*/1, /*generation=*/5, MD5_A));
    unseal(add_fragment(code_2_1, /*number=*/3, /*generation=*/5, MD5_A));
    ADD_REPLICA(.volume = VOLUME_A, .generation = 4, .md5 = MD5_A);
    add_tombstone(VOLUME_A, /*generation=*/5);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, "");
    ck_assert_uint_eq(got.record.location_count, 0);
    ck_assert_uint_eq(got.record.garbage.count, 3);
    ck_assert(!got.lacks_fragments);
}

TEST(unsealed_fragments_stay_if_their_version_has_no_other_files)
{
    unseal(add_fragment(code_2_1, /*number=*/1, /*generation=*/5, MD5_A));
    unseal(add_fragment(code_2_1, /*number=*/3, /*generation=*/5, MD5_A));
    ADD_REPLICA(.volume = VOLUME_A, .generation = 4, .md5 = MD5_A);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, "");
    ck_assert_uint_eq(got.record.location_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.lacks_fragments);
}

TEST(a_skipped_volume_may_complete_an_unsealed_fragment)
{
    struct scan_file *file = add_fragment(code_2_1, /*number=*/1, /*generation=*/0, MD5_A);
    unseal(file);
    file->is_draft = true;
    file->created = BACKUP_MS + 1;
    set_earlier_record(NO_CODE, /*generation=*/0);
    unseen = volumes[VOLUME_B];

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.lacks_fragments);
}

TEST(one_seal_vouches_for_the_fragments_that_match_it)
{
    struct scan_file *form = add_complete_form(/*generation=*/5);
    unseal(&form[1]);
    unseal(&form[2]);
    corrupt_md5(form[2].md5); /* This fragment no longer matches the manifest of the first. */

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(!got.lacks_fragments);
    ck_assert(got.unproven == 1);
    ck_assert(got.corrupt == 1);
}

TEST(committed_fragments_stay_without_their_seals)
{
    struct scan_file *form = add_complete_form(/*generation=*/5);
    for (int i = 0; i < 3; i++)
        unseal(&form[i]);
    set_earlier_record(code_2_1, /*generation=*/5);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(!got.lacks_fragments);
    ck_assert(got.record.suspect);
    ck_assert(!got.presumed_deleted);
}

TEST(a_readable_object_wins_but_a_newer_one_is_spared)
{
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = MD5_B);
    struct scan_file *first = add_fragment(code_3_1, /*number=*/1, /*generation=*/0, MD5_A);
    first->modified = 9; /* This is later than the replica's time, which is 0. */
    struct scan_file *second = add_fragment(code_3_1, /*number=*/2, /*generation=*/0, MD5_A);
    second->modified = 9;

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert_uint_eq(got.record.location_count, 1);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.conflict);
    ck_assert(got.may_hide_newer);
}

TEST(a_fragment_of_an_unlinked_predecessor_hides_nothing)
{
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = MD5_B, .modified = BACKUP_MS + 1);
    struct scan_file *fragment = add_fragment(code_2_1, /*number=*/1, /*generation=*/0, MD5_A);
    fragment->unlinked = true;
    set_earlier_record(code_2_1, /*generation=*/0);
    known.state = KEY_UNLINKED;

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_B);
    ck_assert_uint_eq(got.record.location_count, 1);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert_int_eq(got.record.state, KEY_LIVE);
}

TEST(a_skipped_volume_does_not_let_a_stale_replica_win)
{
    ADD_REPLICA(.volume = VOLUME_D, .generation = 0, .md5 = MD5_B);
    (void)add_fragment(code_2_1, /*number=*/1, /*generation=*/0, MD5_A);
    set_earlier_record(code_2_1, /*generation=*/0);
    unseen = volumes[VOLUME_B];

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 1);
    ck_assert(record_has_file(&got.record, record_file(&known, 1)));
}

TEST(a_truncated_replica_does_not_outvote_a_manifest)
{
    struct scan_file *truncated = ADD_REPLICA(.volume = VOLUME_D, .generation = 5, .md5 = "");
    truncated->size--;
    (void)add_fragment(code_2_1, /*number=*/1, /*generation=*/5, MD5_A);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 2);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(got.lacks_fragments);
    ck_assert(record_is_lost(&got.record));
}

/* In each row, one file's manifest has a wrong MD5 for another fragment. */
static const struct manifest_row {
    size_t file, fragment;
} manifest_rows[] = {
    {.file = 0, .fragment = 1},
    {.file = 1, .fragment = 2},
    {.file = 2, .fragment = 0},
};

LOOP_TEST(a_corrupt_manifest_is_outvoted, ROW_COUNT(manifest_rows))
{
    const struct manifest_row *row = &manifest_rows[_i];
    const struct manifest right = manifest_of(code_2_1, MD5_A);
    struct scan_file *form = add_complete_form(/*generation=*/5);
    corrupt_md5(form[row->file].manifest.fragments[row->fragment]);

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert(manifest_equal(record_manifest(&got.record, code_2_1), &right));
    ck_assert(!got.corrupt);
}

TEST(fragments_supply_a_pending_md5)
{
    (void)add_complete_form(/*generation=*/5);
    set_earlier_record(NO_CODE, /*generation=*/5);
    known.md5[0] = '\0';
    known.md5_pending = 1;

    resolve_and_validate();

    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert_uint_eq(got.record.location_count, 3);
    ck_assert_uint_eq(got.record.garbage.count, 0);
    ck_assert_uint_eq(got.record.md5_pending, 0);
}

static bool one_in(int chances, unsigned *seed)
{
    return rand_r(seed) % chances == 0;
}

enum fault { UNSEALED, NO_ATTRIBUTES, NO_ATTRIBUTES_AND_TRUNCATED, TRUNCATED, FAULTS };

/* Gives the file a random fault in half of the cases. Two of the faults apply only to fragments. */
static void maybe_add_fault(struct scan_file *file, unsigned *seed)
{
    switch (rand_r(seed) % (2 * FAULTS)) {
    case UNSEALED:
        if (file->has_manifest)
            unseal(file);
        break;
    case NO_ATTRIBUTES:
        strip_attributes(file);
        break;
    case NO_ATTRIBUTES_AND_TRUNCATED:
        strip_attributes(file);
        file->size--;
        break;
    case TRUNCATED:
        if (file->has_manifest)
            file->size--;
        break;
    default:
        break;
    }
}

/* Adds each possible fragment and replica with a chance of 1 in 4. */
static void add_random_files(unsigned *seed, uint64_t generation)
{
    static const struct {
        const struct code *code; /* NULL for replicas. */
        unsigned files;
    } forms[] = {{.code = &code_2_1, .files = 3},
                 {.code = &code_3_1, .files = 4},
                 {.code = NULL, .files = VOLUMES}};

    FOR_EACH (form, forms) {
        for (unsigned volume = 0; volume < form->files; volume++) {
            /* Only generation 0 is given two different objects. */
            const char *md5 = MD5_A;
            if (generation == 0 && one_in(3, seed))
                md5 = MD5_B;
            if (!one_in(4, seed))
                continue;

            struct scan_file *file;
            if (form->code)
                file = add_fragment(*form->code, volume + 1, generation, md5);
            else
                file = add_copy(volume, generation, md5);
            maybe_add_fault(file, seed);

            /* A skipped volume shows no file. */
            if (file->location == unseen)
                group.files.count--;
        }
    }
}

TEST(no_mixture_loses_a_sealed_fragment)
{
    static const struct {
        const char *name;
        bool exists;
        struct code code; /* The default is NO_CODE, which stands for replicas. */
        uint64_t generation;
    } earlier_records[] = {
        {.name = "a rebuild"},
        {.name = "newer fragments",
         .exists = true,
         .code = {.data = 2, .parity = 1},
         .generation = 5},
        {.name = "older replicas", .exists = true, .generation = 0},
        {.name = "another rebuild"},
        {.name = "older fragments",
         .exists = true,
         .code = {.data = 2, .parity = 1},
         .generation = 0},
        {.name = "newer replicas", .exists = true, .generation = 5},
    };
    unsigned seed = 1;

    for (int round = 0; round < 20000; round++) {
        /* The rounds take the earlier records in turn, and every fifth round skips a volume. */
        if (round % 5 == 0)
            unseen = volumes[VOLUME_C];
        add_random_files(&seed, /*generation=*/0);
        add_random_files(&seed, /*generation=*/5);
        int turn = round % ROW_COUNT(earlier_records);
        if (earlier_records[turn].exists)
            set_earlier_record(earlier_records[turn].code, earlier_records[turn].generation);

        resolve_and_validate();

        /* An intact, sealed fragment is in the record unless it is superseded or in conflict. */
        for (size_t i = 0; i < group.files.count; i++) {
            const struct scan_file *file = &group.files.items[i];
            bool is_intact = file->has_manifest && file->size == file->expected;
            if (!is_intact || file->generation < known.generation)
                continue;
            ck_assert_uint_gt(got.record.location_count, 0);
            ck_assert_uint_ge(got.record.generation, file->generation);

            bool is_superseded = file->generation != got.record.generation;
            bool is_in_conflict = file->generation == 0 && got.conflict;
            if (is_superseded || is_in_conflict)
                continue;
            uint64_t file_bit = record_file_bit(&got.record, scan_object_file(file));
            ck_assert_uint_ne(file_bit, 0); /* The record lists the file, */
            ck_assert_uint_eq(file_bit & record_bad_bits(&got.record), 0); /* and not as bad. */
            ck_assert_str_eq(record_file_md5(&got.record, file->label), file->md5);
        }

        teardown();
        setup();
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
