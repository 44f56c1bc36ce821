/*
 * Tests scans of an index that has many deleted entries.
 *
 * LevelDB steps over deleted entries one by one. The index therefore remembers the ranges that have
 * slowed down earlier scans, and skips them.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v:1" is the location of the object's replica, and "" removes the key.
 */
#include "tests/unit/master/index/index_fixture.h"

#include <errno.h>
#include <time.h>

#include "master/index/index_cursor.h"

enum { DELETED = 200000, BATCH = 10000 };

/* Stores or deletes all keys under /gone/, and flushes them into a table. */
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
    index_is_opened(&(struct index_options){.path = path, .sync = true});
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

/* Returns how many bytes this thread has read from files. */
static uint64_t bytes_read(void)
{
    char line[64] = "";
    FILE *io = fopen("/proc/thread-self/io", "re");
    ck_assert_ptr_nonnull(io);
    ck_assert_ptr_nonnull(fgets(line, sizeof line, io));
    (void)fclose(io);
    return strtoull(line + strlen("rchar: "), NULL, 10);
}

/* Checks the number of keys under `prefix`. Returns true if the scan read too few bytes to have
 * stepped over the deleted entries. */
static bool is_quick(const char *prefix, unsigned keys)
{
    uint64_t before = bytes_read();
    ck_assert_uint_eq(count(prefix), keys);
    return bytes_read() - before < DELETED / 4;
}

/* A scan that was held up at another entry can delay the learning a little. */
static void expect_to_become_quick(const char *prefix, unsigned keys)
{
    for (int scans = 1; !is_quick(prefix, keys); scans++)
        ck_assert_int_lt(scans, 8);
}

/* The deleted entries lie between the prefix and another key, or the end of the index. */
START_TEST(scans_learn_to_skip_deleted_entries)
{
    open_with_deletions(_i);
    ck_assert(!is_quick("/before/", 1));
    expect_to_become_quick("/before/", 1);
    ck_assert(is_quick("/gone/", 0));
    ck_assert(is_quick("/gone/01", 0));
    ck_assert(is_quick("/", _i ? 2 : 1));

    /* A key that comes and goes within the range keeps the scans quick. Every write has such an
     * entry under INDEX_WORK. */
    for (int i = 1; i <= 20; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/gone/%07d", i * 7919 % DELETED);
        ck_assert_int_eq(save(key, "v:1", ""), ST_OK);
        ck_assert(is_quick("/gone/", 1));
        ck_assert_int_eq(save(key, "", ""), ST_OK);
        ck_assert(is_quick("/gone/", 0));
    }
}
END_TEST

static bool count_entry(void *arg, const char *key, size_t key_len UNUSED, const char *value UNUSED,
                        size_t value_len UNUSED)
{
    *(unsigned *)arg += *key == '/';
    return true;
}

static unsigned count_at(struct index_snapshot *snapshot)
{
    unsigned keys = 0;
    ck_assert_int_eq(index_snapshot_scan(snapshot, &(struct buf)BUF_INIT, count_entry, &keys),
                     ST_OK);
    return keys;
}

static struct index_snapshot *take_snapshot(void)
{
    struct index_snapshot *snapshot;
    ck_assert_int_eq(index_snapshot_take(tested, &snapshot, &(uint64_t){0}), ST_OK);
    return snapshot;
}

/* ListObjectVersions takes a snapshot for each page. */
START_TEST(snapshots_skip_only_what_was_deleted_before_them)
{
    open_with_deletions(true);
    ck_assert_int_eq(save("/gone/0100000", "v:1", ""), ST_OK);
    struct index_snapshot *old = take_snapshot();
    ck_assert_int_eq(save("/gone/0100000", "", ""), ST_OK);

    /* After a few scans, a new snapshot no longer reads the deleted entries. */
    uint64_t bytes = UINT64_MAX;
    for (int scans = 0; bytes >= DELETED / 4; scans++) {
        ck_assert_int_lt(scans, 8);
        struct index_snapshot *snapshot = take_snapshot();
        uint64_t before = bytes_read();
        ck_assert_uint_eq(count_at(snapshot), 2);
        bytes = bytes_read() - before;
        index_snapshot_free(snapshot);
    }

    /* The old snapshot still has the key that was deleted after it. */
    ck_assert_uint_eq(count_at(old), 3);
    index_snapshot_free(old);
}
END_TEST

static atomic_int syncs_until_slow;
static atomic_bool sync_is_slow, next_sync_fails;

static void pause_ms(long ms)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

/* Replaces the C library's function for LevelDB. */
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
int fdatasync(int fd)
{
    if (atomic_exchange(&next_sync_fails, false)) {
        errno = EIO;
        return -1;
    }
    if (--syncs_until_slow == 0) {
        sync_is_slow = true;
        pause_ms(500);
    }
    return fsync(fd);
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

/* LevelDB 1.23 crashes if a sync of its log fails during a manual compaction, so a slow scan must
 * not start one. It would begin with three syncs for the memtable, and the next would be its own.
 */
START_TEST(a_failed_sync_after_a_slow_scan_is_survived)
{
    open_with_deletions(true);
    syncs_until_slow = 4;
    ck_assert_uint_eq(count("/before/"), 1);
    for (int i = 0; i < 100 && !sync_is_slow; i++)
        pause_ms(10);
    next_sync_fails = true;
    ck_assert_int_eq(save("/before/2", "v:1", ""), ST_IO);
    ck_assert_int_eq(save("/before/2", "v:1", ""), ST_OK);
    ck_assert_uint_eq(count("/before/"), 2);
}
END_TEST

int main(void)
{
    const TTest *const all[] = {snapshots_skip_only_what_was_deleted_before_them,
                                a_failed_sync_after_a_slow_scan_is_survived, NULL};
    Suite *suite = suite_create("master_index_deleted");
    TCase *tests = suite_case(suite, "deleted", all);
    tcase_add_loop_test(tests, scans_learn_to_skip_deleted_entries, 0, 2);
    tcase_add_checked_fixture(tests, place_is_made, place_is_removed);
    return suite_run(suite);
}
