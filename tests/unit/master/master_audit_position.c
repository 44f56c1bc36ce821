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
#include "tests/unit/rows.h"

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

/* Returns a position within a pass. Its ten counters have arbitrary values. */
static struct audit_position position_after(const char *last_key)
{
    struct audit_position position = {.forced = 1,
                                      .elapsed_ms = 2,
                                      .wall_ms = 3,
                                      .keys_done = 0,
                                      .slice = 5,
                                      .keys = 6,
                                      .suspects = 7,
                                      .files = 8,
                                      .orphans = 9,
                                      .skipped = 10,
                                      .in_pass = true};
    if (last_key)
        position.after = key_of(last_key);
    return position;
}

static const char *const last_keys[] = {
    NULL,        /* No key has been checked yet. */
    "/a b%\xff", /* These bytes need escaping. */
};

LOOP_TEST(saving_the_position_changes_neither_the_sequence_number_nor_the_digest,
          ROW_COUNT(last_keys))
{
    const struct audit_position position = position_after(last_keys[_i]);
    uint64_t keys;
    uint64_t sequence_before;
    char digest_before[MD5_HEX + 1];
    ck_assert_int_eq(index_digest(tested, &sequence_before, &keys, digest_before), ST_OK);

    ck_assert_int_eq(audit_position_save(&position, tested), ST_OK);

    uint64_t sequence_after;
    char digest_after[MD5_HEX + 1];
    ck_assert_int_eq(index_digest(tested, &sequence_after, &keys, digest_after), ST_OK);
    ck_assert_uint_eq(sequence_after, sequence_before);
    ck_assert_str_eq(digest_after, digest_before);
}

LOOP_TEST(the_position_survives_a_restart, ROW_COUNT(last_keys))
{
    const struct audit_position saved = position_after(last_keys[_i]);
    ck_assert_int_eq(audit_position_save(&saved, tested), ST_OK);

    close_index();
    open_index();

    struct audit_position loaded;
    audit_position_load(&loaded, tested);
    ck_assert(loaded.in_pass);
    const size_t size_of_counters = offsetof(struct audit_position, after);
    ck_assert_mem_eq(&loaded, &saved, size_of_counters);
    ck_assert_str_eq(loaded.after.bytes, saved.after.bytes);
}

LOOP_TEST(the_end_of_a_pass_replaces_the_saved_position, ROW_COUNT(last_keys))
{
    struct audit_position saved = position_after(last_keys[_i]);
    ck_assert_int_eq(audit_position_save(&saved, tested), ST_OK);
    close_index();
    open_index();

    saved.in_pass = false;
    ck_assert_int_eq(audit_position_save(&saved, tested), ST_OK);

    struct audit_position loaded;
    audit_position_load(&loaded, tested);
    ck_assert(!loaded.in_pass);
}

/* A valid text has the format 1, ten counters and a percent-encoded key. The sixth counter is
 * `keys`, which is 1 here, so that a partly loaded position would show. */
static const char *const invalid_texts[] = {
    "2 0 0 0 0 0 1 0 0 0 0 /k",  /* an unknown format */
    "1 0 0 0 0 0 1",             /* too few counters */
    "1 0 0 0 0 0 1 0 0 0 0 /%",  /* a malformed escape */
    "1 0 0 0 0 0 1 0 0 0 -1 /k", /* a negative counter */
};

LOOP_TEST(an_invalid_position_is_ignored, ROW_COUNT(invalid_texts))
{
    const bool with_sync = false;
    ck_assert_int_eq(index_save_local(tested, INDEX_AUDIT, "", invalid_texts[_i], with_sync),
                     ST_OK);

    struct audit_position loaded;
    audit_position_load(&loaded, tested);

    ck_assert(!loaded.in_pass);
    ck_assert_uint_eq(loaded.keys, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
