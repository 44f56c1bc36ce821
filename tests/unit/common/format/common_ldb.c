/* Tests the wrapper for LevelDB: synced writes are kept, and corruption is an error. */
#include "common/format/leveldb/ldb.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"

static char dir[64];
static char path[80];

static void make_dir(void)
{
    strcpy(dir, "/tmp/larder-ldb.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/db", dir);
}

static void remove_dir(void)
{
    (void)ldb_destroy(path);
    DIR *list = opendir(path);
    struct dirent *entry;
    while (list && (entry = readdir(list))) {
        char name[400];
        (void)snprintf(name, sizeof name, "%s/%s", path, entry->d_name);
        (void)unlink(name);
    }
    if (list)
        (void)closedir(list);
    (void)rmdir(path);
    (void)rmdir(dir);
}

static struct ldb *open_db(void)
{
    struct ldb_options options = {.create = true};
    struct ldb *db;
    char *error = NULL;
    enum status st = ldb_open(&db, path, &options, &error);
    ck_assert_msg(st == ST_OK, "%s", error ? error : "");
    return db;
}

static void put(struct ldb *db, const char *key, const char *value)
{
    struct ldb_batch *batch = ldb_batch_new();
    ck_assert_ptr_nonnull(batch);
    ldb_batch_put(batch, key, strlen(key), value, strlen(value));
    ck_assert_int_eq(ldb_write(db, batch, true, NULL), ST_OK);
    ldb_batch_free(batch);
}

static void check_value(struct ldb *db, const char *key, const char *expected)
{
    struct buf value = {};
    enum status st = ldb_get(db, key, strlen(key), &value);
    ck_assert_int_eq(st, expected ? ST_OK : ST_NOT_FOUND);
    ck_assert_str_eq(buf_text(&value), expected ? expected : "");
    buf_free(&value);
}

TEST(values_come_back)
{
    struct ldb *db = open_db();
    put(db, "/a", "1");
    put(db, "/b", "");
    check_value(db, "/a", "1");
    check_value(db, "/b", "");
    check_value(db, "/c", NULL);
    ldb_close(db);
    db = open_db();
    check_value(db, "/a", "1");
    ldb_close(db);
}

TEST(value_is_appended)
{
    struct ldb *db = open_db();
    put(db, "/a", "value");
    struct buf out = {};
    buf_adds(&out, "the ");
    ck_assert_int_eq(ldb_get(db, "/a", 2, &out), ST_OK);
    ck_assert_str_eq(buf_text(&out), "the value");
    buf_free(&out);
    ldb_close(db);
}

TEST(any_bytes_are_keys_and_values)
{
    struct ldb *db = open_db();
    char bytes[256];
    for (int i = 0; i < 256; i++)
        bytes[i] = (char)i;

    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, bytes, sizeof bytes, bytes, sizeof bytes);
    ck_assert_int_eq(ldb_write(db, batch, true, NULL), ST_OK);
    ldb_batch_free(batch);

    struct buf out = {};
    ck_assert_int_eq(ldb_get(db, bytes, sizeof bytes, &out), ST_OK);
    ck_assert_uint_eq(out.len, sizeof bytes);
    ck_assert_mem_eq(out.data, bytes, sizeof bytes);

    buf_free(&out);
    ldb_close(db);
}

TEST(batches_are_applied_in_order)
{
    struct ldb *db = open_db();
    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, "a", 1, "1", 1);
    ldb_batch_put(batch, "b", 1, "1", 1);
    ldb_batch_delete(batch, "a", 1);
    ldb_batch_put(batch, "b", 1, "2", 1);

    ck_assert_int_eq(ldb_write(db, batch, true, NULL), ST_OK);
    check_value(db, "a", NULL);
    check_value(db, "b", "2");

    /* A cleared batch can be used again. */
    ldb_batch_clear(batch);
    ldb_batch_put(batch, "c", 1, "3", 1);
    ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
    ldb_batch_free(batch);
    check_value(db, "b", "2");
    check_value(db, "c", "3");
    ldb_close(db);
}

TEST(iteration_is_in_bytewise_order)
{
    struct ldb *db = open_db();
    static const char *const keys[] = {"/b", "/a", "/\xff", "/B", "/a/1", "!w/a"};
    static const char *const sorted[] = {"/B", "/a", "/a/1", "/b", "/\xff"};
    for (size_t i = 0; i < countof(keys); i++)
        put(db, keys[i], keys[i]);

    struct ldb_iter *iter = ldb_iter_new(db);
    ck_assert_ptr_nonnull(iter);
    ldb_iter_seek(iter, "/", 1);
    for (size_t i = 0; i < countof(sorted); i++) {
        size_t len;
        ck_assert(ldb_iter_valid(iter));
        const char *key = ldb_iter_key(iter, &len);
        ck_assert_uint_eq(len, strlen(sorted[i]));
        ck_assert_mem_eq(key, sorted[i], len);
        const char *value = ldb_iter_value(iter, &len);
        ck_assert_mem_eq(value, sorted[i], len);
        ldb_iter_next(iter);
    }

    ck_assert(!ldb_iter_valid(iter));
    ck_assert_int_eq(ldb_iter_status(iter), ST_OK);

    ldb_iter_free(iter);
    ldb_close(db);
}

TEST(what_is_written_meanwhile_is_not_seen)
{
    struct ldb *db = open_db();
    put(db, "/a", "old");

    struct ldb_iter *iter = ldb_iter_new(db);
    ck_assert_ptr_nonnull(iter);
    put(db, "/a", "new");
    put(db, "/b", "later");

    /* The iterator sees neither the new value nor the new key. */
    ldb_iter_seek(iter, "/", 1);
    ck_assert(ldb_iter_valid(iter));
    size_t len;
    ck_assert_mem_eq(ldb_iter_value(iter, &len), "old", 3);
    ldb_iter_next(iter);
    ck_assert(!ldb_iter_valid(iter));
    ldb_iter_free(iter);

    check_value(db, "/a", "new");
    ldb_close(db);
}

static void check_cannot_open(struct ldb_options options, enum status expected)
{
    struct ldb *db = NULL;
    char *error = NULL;
    ck_assert_int_eq(ldb_open(&db, path, &options, &error), expected);
    ck_assert_ptr_null(db);
    ck_assert_ptr_nonnull(error);
    ck_assert_uint_gt(strlen(error), 0);
    free(error);
    ck_assert_int_eq(ldb_open(&db, path, &options, NULL), expected);
}

TEST(missing_is_not_made_unasked)
{
    check_cannot_open((struct ldb_options){.create = false}, ST_NOT_FOUND);
}

TEST(second_opening_is_refused)
{
    struct ldb *db = open_db();
    check_cannot_open((struct ldb_options){.create = true}, ST_LOCKED);
    ldb_close(db);
    ldb_close(open_db());
}

TEST(exclusive_refuses_one_that_is_there)
{
    ldb_close(open_db());
    struct ldb_options options = {.create = true, .exclusive = true};
    struct ldb *db;
    ck_assert_int_ne(ldb_open(&db, path, &options, NULL), ST_OK);
    ck_assert_int_eq(ldb_destroy(path), ST_OK);
    ck_assert_int_eq(ldb_open(&db, path, &options, NULL), ST_OK);
    ldb_close(db);
}

/* Applies `change` to each file of the database whose name has this ending. */
static void damage(const char *ending, void (*change)(int fd, off_t size))
{
    DIR *list = opendir(path);
    ck_assert_ptr_nonnull(list);
    struct dirent *entry;
    int done = 0;
    while ((entry = readdir(list))) {
        size_t len = strlen(entry->d_name);
        if (len < strlen(ending) || strcmp(entry->d_name + len - strlen(ending), ending) != 0)
            continue;
        int fd = openat(dirfd(list), entry->d_name, O_RDWR);
        struct stat is;
        ck_assert_int_eq(fstat(fd, &is), 0);
        if (is.st_size > 100) {
            change(fd, is.st_size);
            done++;
        }
        close(fd);
    }
    closedir(list);
    ck_assert_int_gt(done, 0);
}

static void flip_a_byte(int fd, off_t size)
{
    unsigned char byte = 0;
    ck_assert_int_eq(pread(fd, &byte, 1, size / 2), 1);
    byte ^= 1;
    ck_assert_int_eq(pwrite(fd, &byte, 1, size / 2), 1);
}

static void cut_half(int fd, off_t size)
{
    ck_assert_int_eq(ftruncate(fd, size / 2), 0);
}

static void make_many_keys(void)
{
    struct ldb *db = open_db();
    for (int i = 0; i < 1000; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/key-%d", i);
        put(db, key, "a value of some length");
    }
    ldb_close(db);
}

/* A flipped bit in the log must be an error. Otherwise, it would silently hide synced keys. */
TEST(damaged_log_is_an_error)
{
    make_many_keys();
    damage(".log", flip_a_byte);
    check_cannot_open((struct ldb_options){.create = true}, ST_CORRUPT);
}

/* A table is truncated while it is open. If it were mapped, its filter would read as zeros and
 * silently hide keys, and a read past the last page would raise SIGBUS. */
TEST(what_an_open_table_loses_is_an_error)
{
    make_many_keys();
    struct ldb *db = open_db(); /* This turns the log into a table. */
    check_value(db, "/key-0", "a value of some length");

    damage(".ldb", cut_half); /* The database has these files open. */
    int errors = 0;
    for (int i = 0; i < 1000; i++) {
        char key[32];
        struct buf value = {};
        (void)snprintf(key, sizeof key, "/key-%d", i);
        enum status st = ldb_get(db, key, strlen(key), &value);
        ck_assert_msg(st == ST_OK || st == ST_CORRUPT || st == ST_IO, "%s: %s", key,
                      status_text(st));
        errors += st != ST_OK;
        buf_free(&value);
    }
    ck_assert_int_gt(errors, 0);

    ldb_close(db);
}

/* Counts the tables among the files in a directory or, with `links`, among its links' targets. */
static int count_tables(const char *folder, bool links)
{
    DIR *list = opendir(folder);
    ck_assert_ptr_nonnull(list);
    struct dirent *entry;
    int count = 0;
    while ((entry = readdir(list))) {
        char target[200] = "";
        if (links)
            (void)!readlinkat(dirfd(list), entry->d_name, target, sizeof target - 1);
        count += strstr(links ? target : entry->d_name, ".ldb") != NULL;
    }
    (void)closedir(list);
    return count;
}

/* If a table did not stay open, each read would have to open it and read its index. */
TEST(all_tables_stay_open)
{
    enum { TABLES = 40, DESCRIPTORS = 120 };
    struct rlimit files;
    char key[32];
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    files.rlim_cur = DESCRIPTORS;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);

    struct ldb *db = open_db();
    for (int i = 0; i < TABLES; i++) {
        (void)snprintf(key, sizeof key, "/%03d", i);
        put(db, key, "value");
        ldb_flush(db);
    }

    /* After all keys were read, every table is open. */
    for (int i = 0; i < TABLES; i++) {
        (void)snprintf(key, sizeof key, "/%03d", i);
        check_value(db, key, "value");
    }
    int open_ones = count_tables("/proc/self/fd", true);
    ck_assert_int_gt(open_ones, TABLES / 2); /* Some tables were merged by a compaction. */
    ck_assert_int_eq(open_ones, count_tables(path, false));
    ldb_close(db);
}

TEST(free_of_null_is_safe)
{
    ldb_close(NULL);
    ldb_batch_free(NULL);
    ldb_iter_free(NULL);
}

/* Each opening makes a table of the log, and the fourth table starts a compaction. */
TEST(the_compaction_thread_takes_no_signal)
{
    for (int i = 0; i < 8; i++) {
        struct ldb *db = open_db();
        put(db, "key", "value");
        ldb_close(db);
    }
    sigset_t signals;
    ck_assert(!sigemptyset(&signals) && !sigaddset(&signals, SIGUSR1));
    ck_assert_int_eq(sigprocmask(SIG_BLOCK, &signals, NULL), 0);
    ck_assert_int_eq(kill(getpid(), SIGUSR1), 0);
    ck_assert_int_eq(sigwaitinfo(&signals, NULL), SIGUSR1);
}

int main(void)
{
    return run_tests_with_fixture(make_dir, remove_dir);
}
