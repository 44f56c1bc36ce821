/*
 * The audit's position survives in the index, and is no change of the store.
 *
 * The *audit* is the master's background check of all keys and files. Its *position* says how far
 * the current pass has come. The index fixture provides the open index `tested` in a temporary
 * directory.
 */
#include "common/format/index_keys.h"
#include "master/repair/audit/audit_position.h"
#include "tests/unit/master/index/index_fixture.h"

static void open_index(void)
{
    struct index_options options = {.path = path};
    index_is_opened(&options);
}

static void setup(void)
{
    place_is_made();
    open_index();
}

/* The ten counters have arbitrary values. The second run also sets the last checked key, with bytes
 * that need escaping. */
START_TEST(the_position_survives_a_restart)
{
    struct audit_position saved = {1, 2, 3, 0, 5, 6, 7, 8, 9, 10, .in_pass = true}, loaded;
    char before[MD5_HEX + 1], after[MD5_HEX + 1];
    uint64_t sequence, later, keys;
    if (_i)
        saved.after = key_of("/a b%\xff");

    /* Saving the position changes neither the sequence number nor the digest. */
    ck_assert_int_eq(index_digest(tested, &sequence, &keys, before), ST_OK);
    ck_assert_int_eq(audit_position_save(&saved, tested), ST_OK);
    ck_assert_int_eq(index_digest(tested, &later, &keys, after), ST_OK);
    ck_assert(sequence == later && strcmp(before, after) == 0);

    close_index();
    open_index();
    audit_position_load(&loaded, tested);
    ck_assert(loaded.in_pass);
    ck_assert_mem_eq(&loaded, &saved, offsetof(struct audit_position, after));
    ck_assert_str_eq(loaded.after.bytes, saved.after.bytes);

    /* The end of a pass is saved too. */
    saved.in_pass = false;
    ck_assert_int_eq(audit_position_save(&saved, tested), ST_OK);
    audit_position_load(&loaded, tested);
    ck_assert(!loaded.in_pass);
}
END_TEST

START_TEST(an_invalid_position_is_ignored)
{
    /* A valid text has the format 1, ten counters and a percent-encoded key. The sixth counter is
     * `keys`, which is 1 here, so that a partly loaded position would show. */
    static const char *const texts[] = {
        "2 0 0 0 0 0 1 0 0 0 0 /k",  /* an unknown format */
        "1 0 0 0 0 0 1",             /* too few counters */
        "1 0 0 0 0 0 1 0 0 0 0 /%",  /* a malformed escape */
        "1 0 0 0 0 0 1 0 0 0 -1 /k", /* a negative counter */
    };
    struct audit_position loaded;
    ck_assert_int_eq(index_save_local(tested, INDEX_AUDIT, "", texts[_i], false), ST_OK);
    audit_position_load(&loaded, tested);
    ck_assert(!loaded.in_pass && !loaded.keys);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {NULL};
    Suite *suite = suite_create("master_audit_position");
    TCase *tcase = suite_case(suite, "position", tests);
    tcase_add_loop_test(tcase, the_position_survives_a_restart, 0, 2);
    tcase_add_loop_test(tcase, an_invalid_position_is_ignored, 0, 4);
    tcase_add_checked_fixture(tcase, setup, place_is_removed);
    return suite_run(suite);
}
