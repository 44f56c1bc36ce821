/*
 * What a rebuild makes of quarantined files, and which of them stay uncertain.
 *
 * A rebuild computes a key's record from the files on the volumes. A quarantined file is a replica
 * that its volume found corrupt. It is "needed" if its version is known not to have been deleted.
 * An earlier release did not record that, so its files stay uncertain unless the record explains
 * them. A generation is the number of a version. A tombstone records that all generations up to its
 * own are deleted. Garbage is the list of files that the master will remove.
 */
#include "tests/unit/tool/resolve_fixture.h"

#include "tools/larder/recovery/uncertain.h"

enum { NONE = -1 };

static void setup(void)
{
    begin_key("/key");
}

/* Volume 1 has a quarantined file of generation 500. Volume 0 may have a replica or a tombstone. */
static const struct {
    int generation, written; /* The replica's generation and time. */
    int tombstone;           /* The tombstone's generation. */
    int served;              /* The expected generation of the record. */
    unsigned garbage;        /* The expected number of garbage files. */
    bool is_needed;          /* This is an input. */
    bool is_lost;            /* The record lists the quarantined version, which cannot be read. */
    bool is_reported;        /* The result says that the newest version is in quarantine. */
} cases[] = {
    /* The file is known to be needed. */
    {NONE, 0, NONE, 500, 0, true, true, true},
    {0, 100, NONE, 500, 1, true, true, true},     /* The overwritten object does not return. */
    {500, 500, NONE, 500, 0, true, false, false}, /* It may complete another replica. */
    {700, 700, NONE, 700, 1, true, false, false}, /* It was overwritten. */
    {0, 900, NONE, 0, 0, true, false, false},     /* The key may have started again. */
    {NONE, 0, 500, NONE, 1, true, false, false},  /* It was deleted while its volume was down. */
    {NONE, 0, 300, 500, 0, true, true, true},     /* An earlier object was deleted. */
    /* An earlier release has quarantined the file. */
    {NONE, 0, NONE, NONE, 0, false, false, true},
    {0, 100, NONE, 0, 0, false, false, true},
    {500, 500, NONE, 500, 1, false, false, false},
    {700, 700, NONE, 700, 1, false, false, false},
    {0, 900, NONE, 0, 1, false, false, false},
    {NONE, 0, 500, NONE, 1, false, false, false},
};

START_TEST(only_a_needed_file_in_quarantine_makes_a_record)
{
    add_mark(&group.quarantined, 1, 500);
    struct scan_file *file = group.quarantined.items;
    file->is_needed = cases[_i].is_needed;
    file->size = 10;
    file->modified = 500;
    memcpy(file->md5, MD5_A, sizeof file->md5);
    if (cases[_i].generation != NONE)
        add_copy(0, (uint64_t)cases[_i].generation, MD5_B)->modified = (uint64_t)cases[_i].written;
    if (cases[_i].tombstone != NONE)
        add_mark(&group.tombstones, 0, (uint64_t)cases[_i].tombstone);
    resolve_key(3, 2, NULL, 0);

    const struct record *record = &got.record;
    ck_assert_int_eq(record->state == KEY_LIVE ? (int)record->generation : NONE, cases[_i].served);
    ck_assert_uint_eq(record->garbage.count, cases[_i].garbage);
    ck_assert_int_eq(record_is_lost(record), cases[_i].is_lost);
    ck_assert_int_eq(strcmp(record->md5, MD5_A) == 0, cases[_i].is_lost);
    ck_assert_int_eq(got.quarantined, cases[_i].is_reported);
    ck_assert_uint_eq(record_violations(record, &group.key), 0);
    /* The record explains the file if it has that generation or a later one, or lists garbage. */
    ck_assert_int_eq(
        uncertain_is_explained(&group.key, (struct version_records){record, NULL}, file),
        cases[_i].served >= 500 || cases[_i].garbage > 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {NULL};
    Suite *suite = suite_create("tool/resolve_quarantined");
    TCase *tcase = suite_case(suite, "quarantined", tests);
    tcase_add_checked_fixture(tcase, setup, end_key);
    tcase_add_loop_test(tcase, only_a_needed_file_in_quarantine_makes_a_record, 0,
                        sizeof cases / sizeof cases[0]);
    return suite_run(suite);
}
