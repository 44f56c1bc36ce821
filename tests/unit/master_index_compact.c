/* Tests that a range of deleted entries is compacted after it has slowed down a cursor. */
#include "tests/unit/index_fixture.h"

#include <time.h>

#include "master/index/index_state.h"

/* It takes many times INDEX_SLOW_PAGE_MS to step over this many entries and their deletions. */
enum { DELETED = 400000, BATCH = 10000 };

static void write_all(struct ldb *db, bool present)
{
    struct ldb_batch *batch = ldb_batch_new();
    for (int i = 1; i <= DELETED; i++) {
        char key[32];
        size_t len = (size_t)snprintf(key, sizeof key, "/gone/%07d", i);
        if (present)
            ldb_batch_put(batch, key, len, "v:1", 3);
        else
            ldb_batch_delete(batch, key, len);
        if (i % BATCH == 0) {
            ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
            ldb_batch_clear(batch);
        }
    }
    ldb_batch_free(batch);
    ldb_flush(db);
}

/* With this write buffer, the entries make one table and their deletions another. LevelDB sees no
 * reason to merge them. */
static void open_with_deletions(bool has_key_after)
{
    struct ldb *db;
    index_is_opened(&(struct index_options){.path = path});
    ck_assert_int_eq(save("/before/1", "v:1", ""), ST_OK);
    if (has_key_after)
        ck_assert_int_eq(save("/last", "v:1", ""), ST_OK);
    close_index();
    ck_assert_int_eq(ldb_open(&db, path, &(struct ldb_options){.buffer_bytes = 64 << 20}, NULL),
                     ST_OK);
    write_all(db, true);
    write_all(db, false);
    ldb_close(db);
    index_is_opened(&(struct index_options){.path = path});
}

static unsigned count(const char *prefix)
{
    struct index_cursor cursor;
    unsigned keys = 0;
    index_cursor_begin(&cursor, tested, prefix, strlen(prefix), NULL);
    while (index_cursor_next(&cursor))
        keys++;
    ck_assert_int_eq(index_cursor_end(&cursor), ST_OK);
    return keys;
}

static uint64_t deleted_bytes(void)
{
    return ldb_size(tested->db, "/gone/", "/gone0");
}

/* The deleted entries lie between the prefix and another key, or the end of the index. */
START_TEST(deleted_entries_after_a_prefix_are_removed)
{
    open_with_deletions(_i);
    ck_assert_uint_gt(deleted_bytes(), DELETED);
    ck_assert_uint_eq(count("/before/"), 1);
    for (uint64_t until = loop_now_ms() + WAIT_MS; deleted_bytes() > DELETED / 10;) {
        if (loop_now_ms() > until)
            ck_abort_msg("the range was not compacted");
        (void)nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }
    ck_assert_uint_eq(count("/"), _i ? 2 : 1);
}
END_TEST

int main(void)
{
    const TTest *const none[] = {NULL};
    Suite *suite = suite_create("master_index_compact");
    TCase *tests = suite_case(suite, "compact", none);
    tcase_add_loop_test(tests, deleted_entries_after_a_prefix_are_removed, 0, 2);
    tcase_add_checked_fixture(tests, place_is_made, place_is_removed);
    return suite_run(suite);
}
