/*
 * Tests which deletions make the index compact itself.
 *
 * The compactor is a thread that acts once many keys have been deleted, and the deletions have
 * paused for two seconds. ldb_size() measures a range of keys in LevelDB's tables, without its log.
 */
#include "tests/unit/master/index/index_fixture.h"

#include <time.h>

#include "master/index/index_state.h"

enum { KEYS = 30000, BATCH = 500, KEPT_EVERY = 100 };

/* Stores or removes the records in `bucket` whose numbers `every` divides or, if it is negative,
 * does not divide. */
static void change_keys(const char *bucket, int every, bool present)
{
    for (int first = 0; first < KEYS; first += BATCH) {
        struct commit commit;
        begin_change(&commit);
        for (int i = first; i < first + BATCH; i++) {
            char key[64];
            (void)snprintf(key, sizeof key, "/%s/%08x", bucket, (unsigned)i * 2654435761U);
            if ((i % every == 0) == (every > 0))
                add_record(&commit, key, present ? "v:1" : "", "");
        }
        ck_assert_int_eq(commit_alone(&commit), ST_OK);
    }
}

/* With gaps this short between the kept keys, a scan cannot skip the deleted entries. */
START_TEST(a_range_shrinks_after_mass_deletion)
{
    index_is_opened(&(struct index_options){.path = path});
    change_keys("gone", 1, true);
    change_keys("kept", 1, true);
    ck_assert_int_eq(ldb_flush(tested->db), ST_OK);
    uint64_t full = ldb_size(tested->db, "/gone/", "/gone0");

    /* The range shrinks to a tenth once most of its keys are deleted. */
    change_keys("gone", -KEPT_EVERY, false);
    for (int waited = 0; ldb_size(tested->db, "/gone/", "/gone0") > full / 10; waited += 10) {
        ck_assert_int_lt(waited, WAIT_MS);
        (void)nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }

    /* The compaction has lost no key. */
    struct index_cursor cursor;
    unsigned keys = 0;
    index_cursor_begin(&cursor, tested, "/", 1, NULL);
    while (index_cursor_next(&cursor))
        keys++;
    ck_assert_int_eq(index_cursor_end(&cursor), ST_OK);
    ck_assert_uint_eq(keys, KEYS + KEYS / KEPT_EVERY);
}
END_TEST

/* An upload of a new key removes its record, and then stores it. These changes fit into LevelDB's
 * log, so only the compactor could create a table. */
START_TEST(uploads_and_few_deletions_cause_no_writes)
{
    index_is_opened(&(struct index_options){.path = path});
    struct index_snapshot *snapshot; /* It holds the compactor back until all has been written. */
    ck_assert_int_eq(index_snapshot_take(tested, &snapshot, &(uint64_t){0}), ST_OK);
    change_keys("b", 2, false);
    change_keys("b", 2, true);
    change_keys("b", 10, false);
    index_snapshot_free(snapshot);

    /* The compactor gets time to act. The range from "!" to "0" covers the index's own entries and
     * all keys. */
    (void)nanosleep(&(struct timespec){.tv_sec = 5}, NULL);
    ck_assert_uint_eq(ldb_size(tested->db, "!", "0"), 0);
}
END_TEST

int main(void)
{
    const TTest *const all[] = {a_range_shrinks_after_mass_deletion,
                                uploads_and_few_deletions_cause_no_writes, NULL};
    Suite *suite = suite_create("master_index_compactor");
    TCase *tests = suite_case(suite, "compactor", all);
    tcase_add_checked_fixture(tests, place_is_made, place_is_removed);
    return suite_run(suite);
}
