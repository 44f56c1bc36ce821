/*
 * Tests what readers see of present and missing keys in an index with a key filter.
 *
 * The key filter is a Bloom filter that lets most reads of missing keys skip LevelDB. It takes
 * effect once the thread of index_warm() has added all existing keys.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v:1" is the location of the object's replica, and "" removes the key.
 */
#include "tests/unit/master/index/index_fixture.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/table.h"
#include "master/index/index_state.h"

enum { MANY = 3000 };

static void open_index(void)
{
    struct index_options options = {.path = path, .key_filter_bytes = 1 << 16};
    index_is_opened(&options);
}

static void setup(void)
{
    place_is_made();
    open_index();
}

static void reopen(void)
{
    close_index();
    open_index();
}

static void save_one(const char *name, const char *value)
{
    ck_assert_int_eq(save(name, value, ""), ST_OK);
}

static const char *name_of(int i)
{
    static char name[32];
    (void)snprintf(name, sizeof name, "/key/%04d", i);
    return name;
}

static void save_many(void)
{
    struct commit commit;
    begin_change(&commit);
    for (int i = 0; i < MANY; i++)
        add_record(&commit, name_of(i), "v:1", "");
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
}

/* --- Reading --- */

static enum status read_key(const char *name)
{
    struct key key = key_of(name);
    struct buf text = {};
    struct record_view view;
    struct record_cache_ticket ticket;
    enum status st = index_get_view(tested, &key, &text, &view, &ticket);
    buf_free(&text);
    return st;
}

/* Returns whether the filter rules the key out. With 3,000 keys in 16 KiB, it has about one false
 * positive in a million, so none of these names is one. */
static bool is_ruled_out(const char *name)
{
    return key_filter_lacks(tested->key_filter, name, strlen(name));
}

/* Waits until the filter takes effect, which shows in its ruling out a missing key. */
static void wait_for_complete_filter(void)
{
    uint64_t until = loop_now_ms() + WAIT_MS;
    while (!is_ruled_out("/no/1") && !is_ruled_out("/no/2")) {
        ck_assert_uint_lt(loop_now_ms(), until);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

/* index_warm() needs a callback for a value to cache with each record. */
static uint64_t no_memo(void *, const struct key *, const struct record_view *)
{
    return 0;
}

static void run_warm_up_to_its_end(void)
{
    index_warm(tested, no_memo, NULL);
    ck_assert(tested->warmer_started);
    (void)pthread_join(tested->warmer, NULL);
    tested->warmer_started = false; /* Closing the index must not join the thread again. */
}

TEST(missing_keys_are_ruled_out_after_the_warm_up)
{
    save_many();
    reopen();

    /* The filter rules out nothing before the index has been read. */
    ck_assert(!is_ruled_out("/no/1"));
    ck_assert_int_eq(read_key("/no/1"), ST_NOT_FOUND);

    /* Afterwards, every existing key is still found. */
    index_warm(tested, no_memo, NULL);
    wait_for_complete_filter();
    for (int i = 0; i < MANY; i++)
        ck_assert_int_eq(read_key(name_of(i)), ST_OK);
    ck_assert_int_eq(read_key("/no/1"), ST_NOT_FOUND);

    /* A new key is found at once, and stays in the filter after its deletion. */
    save_one("/no/1", "v:1");
    ck_assert_int_eq(read_key("/no/1"), ST_OK);
    save_one("/no/1", "");
    ck_assert_int_eq(read_key("/no/1"), ST_NOT_FOUND);
    ck_assert(!is_ruled_out("/no/1"));
}

/* The space that the keys take on the disk says nothing about their number. */
TEST(long_keys_do_not_disable_the_filter)
{
    enum { FILTER_BYTES = 4096 }; /* Eleven bits for each key. */
    struct commit commit;
    begin_change(&commit);
    for (uint64_t i = 0; i < MANY; i++) {
        /* The key has 192 random digits, which LevelDB cannot compress much. */
        SCOPED_BUF name = {};
        buf_adds(&name, "/key/");
        for (uint64_t seed = 0; seed < 12; seed++)
            buf_addf(&name, "%016" PRIx64, hash_bytes(seed, (const char *)&i, sizeof i));
        add_record(&commit, name.data, "v:1", "");
    }
    ck_assert_int_eq(commit_alone(&commit), ST_OK);

    close_index();
    index_is_opened(&(struct index_options){.path = path, .key_filter_bytes = FILTER_BYTES});
    run_warm_up_to_its_end();

    /* The filter still rules out nine in ten missing keys. */
    unsigned ruled_out = 0;
    for (int i = 0; i < MANY; i++)
        if (is_ruled_out(name_of(i))) /* This test has stored none of these short names. */
            ruled_out++;
    ck_assert_uint_gt(ruled_out, MANY * 9 / 10);
}

/* A new index has nothing to read, and then grows. */
TEST(the_filter_grows_with_the_index)
{
    index_warm(tested, no_memo, NULL);
    wait_for_complete_filter();
    save_many();
    for (int i = 0; i < MANY; i++)
        ck_assert_int_eq(read_key(name_of(i)), ST_OK);
}

/* Returns a new name among the existing keys. The prime 7919 scatters these names over the index.
 */
static const char *scattered_name(int i)
{
    static char name[32];
    (void)snprintf(name, sizeof name, "/key/%04d/%d", i * 7919 % MANY, i);
    return name;
}

/* Keys are added before, after and at the position at which the index is being read. */
TEST(keys_added_during_the_warm_up_are_found)
{
    enum { ADDED = 300 };
    save_many();
    reopen();

    index_warm(tested, no_memo, NULL);
    for (int i = 0; i < ADDED; i++) {
        save_one(scattered_name(i), "v:1");
        ck_assert_int_eq(read_key(scattered_name(i)), ST_OK);
    }

    /* The keys are still found once the filter is in use. */
    wait_for_complete_filter();
    for (int i = 0; i < ADDED; i++)
        ck_assert_int_eq(read_key(scattered_name(i)), ST_OK);
}

/* --- Unreadable blocks --- */

/* Flips a bit in a block of keys, and avoids the index's own entries at the start and the table's
 * footer. Returns false for a small table, which has only what the index wrote when it was
 * closed. */
static bool corrupt_table(const char *file)
{
    enum { SMALL = 4096 };
    char table_path[400];
    (void)snprintf(table_path, sizeof table_path, "%s/%s", path, file);
    int fd = open(table_path, O_RDWR | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    struct stat info;
    ck_assert_int_eq(fstat(fd, &info), 0);

    bool has_keys = info.st_size > SMALL;
    if (has_keys) {
        off_t offset = info.st_size / 3 * 2;
        char byte;
        ck_assert_int_eq(pread(fd, &byte, 1, offset), 1);
        byte ^= 1;
        ck_assert_int_eq(pwrite(fd, &byte, 1, offset), 1);
    }
    ck_assert_int_eq(close(fd), 0);
    return has_keys;
}

/* Returns the number of tables that it has corrupted. */
static unsigned corrupt_tables(void)
{
    unsigned count = 0;
    DIR *directory = opendir(path);
    ck_assert_ptr_nonnull(directory);
    for (struct dirent *entry = readdir(directory); entry; entry = readdir(directory)) {
        const char *dot = strrchr(entry->d_name, '.');
        bool is_table = dot && (strcmp(dot, ".ldb") == 0 || strcmp(dot, ".sst") == 0);
        if (is_table && corrupt_table(entry->d_name))
            count++;
    }
    (void)closedir(directory);
    return count;
}

/* LevelDB's iterator skips a block that it cannot read. Reading one of that block's keys must be an
 * error, and must not report the key as missing. */
TEST(a_block_that_cannot_be_read_hides_no_keys)
{
    save_many();
    reopen(); /* This turns the log into a table. */
    close_index();
    unsigned corrupted = corrupt_tables();
    ck_assert_uint_gt(corrupted, 0);
    open_index();

    run_warm_up_to_its_end();

    ck_assert_uint_eq(index_corrupt_count(tested), 1); /* The scan has reported the corruption. */

    /* Only some reads fail, and none reports a missing key. */
    unsigned failed = 0;
    for (int i = 0; i < MANY; i++) {
        enum status st = read_key(name_of(i));
        ck_assert_msg(st != ST_NOT_FOUND, "%s is hidden", name_of(i));
        if (st != ST_OK)
            failed++;
    }
    ck_assert_uint_gt(failed, 0);
    ck_assert_uint_lt(failed, MANY);
    ck_assert_uint_eq(index_corrupt_count(tested), 1); /* The files count only once. */

    /* The incomplete filter is not used. */
    ck_assert(!is_ruled_out("/no/1"));
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
