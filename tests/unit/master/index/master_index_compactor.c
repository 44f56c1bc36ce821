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

/* These functions select keys by their number. */

static bool all_keys(int)
{
    return true;
}

static bool every_second_key(int number)
{
    return number % 2 == 0;
}

static bool every_tenth_key(int number)
{
    return number % 10 == 0;
}

static bool all_but_the_kept_keys(int number)
{
    return number % KEPT_EVERY != 0;
}

static void set_records(const char *bucket, bool (*is_selected)(int number), const char *record)
{
    for (int first = 0; first < KEYS; first += BATCH) {
        struct commit commit;
        begin_change(&commit);
        for (int i = first; i < first + BATCH; i++) {
            unsigned scattered = (unsigned)i * 2654435761U; /* A multiplicative hash. */
            char key[64];
            (void)snprintf(key, sizeof key, "/%s/%08x", bucket, scattered);
            if (is_selected(i))
                add_record(&commit, key, record, "");
        }
        ck_assert_int_eq(commit_alone(&commit), ST_OK);
    }
}

static void store_keys(const char *bucket, bool (*is_selected)(int number))
{
    set_records(bucket, is_selected, "v:1");
}

static void delete_keys(const char *bucket, bool (*is_selected)(int number))
{
    set_records(bucket, is_selected, "");
}

/* With gaps this short between the kept keys, a scan cannot skip the deleted entries. */
TEST(a_range_shrinks_after_mass_deletion)
{
    index_is_opened(&(struct index_options){.path = path});
    store_keys("gone", all_keys);
    store_keys("kept", all_keys);
    ck_assert_int_eq(ldb_flush(tested->db), ST_OK);
    uint64_t full = ldb_size(tested->db, "/gone/", "/gone0"); /* '0' follows '/' in ASCII. */

    /* The range shrinks to a tenth once most of its keys are deleted. */
    delete_keys("gone", all_but_the_kept_keys);
    for (int waited_ms = 0; ldb_size(tested->db, "/gone/", "/gone0") > full / 10; waited_ms += 10) {
        ck_assert_int_lt(waited_ms, WAIT_MS);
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

/* An upload of a new key removes its record, and then stores it. These changes fit into LevelDB's
 * log, so only the compactor could create a table. */
TEST(uploads_and_few_deletions_cause_no_compaction)
{
    index_is_opened(&(struct index_options){.path = path});
    struct index_snapshot *snapshot; /* It holds the compactor back until all has been written. */
    ck_assert_int_eq(index_snapshot_take(tested, &snapshot, &(uint64_t){0}), ST_OK);
    delete_keys("b", every_second_key);
    store_keys("b", every_second_key);
    delete_keys("b", every_tenth_key);
    index_snapshot_free(snapshot);

    /* The compactor gets time to act. The range from "!" to "0" covers the index's own entries and
     * all keys. */
    (void)nanosleep(&(struct timespec){.tv_sec = 5}, NULL);
    ck_assert_uint_eq(ldb_size(tested->db, "!", "0"), 0);
}

int main(void)
{
    return run_tests_with_fixture(place_is_made, place_is_removed);
}
