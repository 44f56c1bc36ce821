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
#include "tests/unit/rows.h"

enum { DELETED = 200000, BATCH = 10000 };

/* A scan that reads fewer bytes than this cannot have stepped over the deleted entries. */
enum { QUICK_SCAN_BYTES = DELETED / 4 };

enum operation { STORE, DELETE };

/* Stores or deletes all keys under /gone/, and flushes them into a table. */
static void write_all(struct ldb *db, enum operation operation)
{
    struct ldb_batch *batch = ldb_batch_new();
    for (int i = 1; i <= DELETED; i++) {
        char key[32];
        size_t len = (size_t)snprintf(key, sizeof key, "/gone/%07d", i);
        if (operation == STORE)
            ldb_batch_put(batch, key, len, "v:1", strlen("v:1"));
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

/* Opens an index that has the key /before/1, then the deleted entries under /gone/, and then
 * `last_key` unless that is NULL. */
static void open_with_deletions(const char *last_key)
{
    index_is_opened(&(struct index_options){.path = path});
    ck_assert_int_eq(save("/before/1", "v:1", ""), ST_OK);
    if (last_key)
        ck_assert_int_eq(save(last_key, "v:1", ""), ST_OK);
    close_index();

    /* With this write buffer, the entries make one table and their deletions another. LevelDB sees
     * no reason to merge them. */
    const struct ldb_options large_buffer = {.buffer_bytes = 64 << 20};
    struct ldb *db;
    ck_assert_int_eq(ldb_open(&db, path, &large_buffer, NULL), ST_OK);
    write_all(db, STORE);
    write_all(db, DELETE);
    ldb_close(db);

    index_is_opened(&(struct index_options){.path = path, .sync = true});
}

static unsigned count_keys(const char *prefix)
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
static bool scan_is_quick(const char *prefix, unsigned keys)
{
    uint64_t before = bytes_read();
    ck_assert_uint_eq(count_keys(prefix), keys);
    return bytes_read() - before < QUICK_SCAN_BYTES;
}

/* A scan that was held up at another entry can delay the learning a little. */
static void expect_to_become_quick(const char *prefix, unsigned keys)
{
    for (int scans = 1; !scan_is_quick(prefix, keys); scans++)
        ck_assert_int_lt(scans, 8);
}

static const struct {
    const char *last_key;
    unsigned total_keys;
} layouts[] = {
    {.last_key = NULL, .total_keys = 1}, /* The deleted entries are at the end of the index. */
    {.last_key = "/last", .total_keys = 2},
};

LOOP_TEST(scans_learn_to_skip_deleted_entries, ROW_COUNT(layouts))
{
    open_with_deletions(layouts[_i].last_key);

    /* The first scan steps over the deleted entries in search of the end of its prefix. */
    ck_assert(!scan_is_quick("/before/", 1));
    expect_to_become_quick("/before/", 1);
    ck_assert(scan_is_quick("/gone/", 0));
    ck_assert(scan_is_quick("/gone/01", 0));
    ck_assert(scan_is_quick("/", layouts[_i].total_keys));

    /* A key that comes and goes within the range keeps the scans quick. Every write has such an
     * entry under INDEX_WORK. */
    for (int i = 1; i <= 20; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/gone/%07d", i * 7919 % DELETED); /* Scattered. */
        ck_assert_int_eq(save(key, "v:1", ""), ST_OK);
        ck_assert(scan_is_quick("/gone/", 1));
        ck_assert_int_eq(save(key, "", ""), ST_OK);
        ck_assert(scan_is_quick("/gone/", 0));
    }
}

static bool count_entry(void *arg, const char *key, size_t, const char *, size_t)
{
    unsigned *objects = arg;
    if (key[0] == '/') /* The other entries are the index's own. */
        (*objects)++;
    return true;
}

static unsigned count_keys_in_snapshot(struct index_snapshot *snapshot)
{
    unsigned keys = 0;
    ck_assert_int_eq(index_snapshot_scan(snapshot, &(struct buf){}, count_entry, &keys), ST_OK);
    return keys;
}

static struct index_snapshot *take_snapshot(void)
{
    struct index_snapshot *snapshot;
    ck_assert_int_eq(index_snapshot_take(tested, &snapshot, &(uint64_t){0}), ST_OK);
    return snapshot;
}

/* ListObjectVersions takes a snapshot for each page. */
TEST(snapshots_skip_only_what_was_deleted_before_them)
{
    open_with_deletions("/last");
    ck_assert_int_eq(save("/gone/0100000", "v:1", ""), ST_OK);
    struct index_snapshot *old = take_snapshot();
    ck_assert_int_eq(save("/gone/0100000", "", ""), ST_OK);

    /* After a few scans, a new snapshot no longer reads the deleted entries. */
    uint64_t bytes = UINT64_MAX;
    for (int scans = 0; bytes >= QUICK_SCAN_BYTES; scans++) {
        ck_assert_int_lt(scans, 8);
        struct index_snapshot *snapshot = take_snapshot();
        uint64_t before = bytes_read();
        ck_assert_uint_eq(count_keys_in_snapshot(snapshot), 2);
        bytes = bytes_read() - before;
        index_snapshot_free(snapshot);
    }

    /* The old snapshot still has the key that was deleted after it. */
    ck_assert_uint_eq(count_keys_in_snapshot(old), 3);
    index_snapshot_free(old);
}

static atomic_int syncs_until_slow;
static atomic_bool sync_is_slow, next_sync_fails;

static void pause_ms(long ms)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

/* Replaces the C library's function for LevelDB. The sync that counts `syncs_until_slow` down to 0
 * takes half a second. */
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
TEST(a_failed_sync_after_a_slow_scan_is_survived)
{
    open_with_deletions("/last");
    syncs_until_slow = 4;
    ck_assert_uint_eq(count_keys("/before/"), 1);

    /* If the scan has started a compaction, the failure below happens during its slow sync. */
    for (int i = 0; i < 100 && !sync_is_slow; i++)
        pause_ms(10);
    next_sync_fails = true;
    ck_assert_int_eq(save("/before/2", "v:1", ""), ST_IO);

    /* The index still works. */
    ck_assert_int_eq(save("/before/2", "v:1", ""), ST_OK);
    ck_assert_uint_eq(count_keys("/before/"), 2);
}

int main(void)
{
    return run_tests_with_fixture(place_is_made, place_is_removed);
}
