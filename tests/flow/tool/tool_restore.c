/* Tests which directories `larder restore` accepts. No key is lost if a master starts and stops at
 * any moment during its checks. */
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "tests/unit/common/checkpoint/checkpoint_fixture.h"
#include "tools/larder/terminal/commands.h"

/* --- A master writes a key just before the command takes its n-th lock --- */

static int lock_to_meet; /* That n, or 0 for never. */
static bool came;        /* The master was able to start, and has written its key. */

/* This runs in another process, because a process's own locks do not keep it out. */
static void begin_and_end_a_master(void)
{
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        const struct ldb_options options = {.create = true};
        struct ldb *index;
        struct ldb_batch *batch = ldb_batch_new();
        if (ldb_open(&index, dir, &options, NULL) != ST_OK)
            _exit(1); /* The index is locked. */
        ldb_batch_put(batch, "/precious", 9, "a:1", 3);
        _exit(ldb_write(index, batch, true, NULL) == ST_OK ? 0 : 2);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status) && WEXITSTATUS(status) < 2);
    came = WEXITSTATUS(status) == 0;
}

/* Replaces the C library's function, for both the command and LevelDB. */
int fcntl(int fd, int cmd, ...)
{
    va_list values;
    va_start(values, cmd);
    void *value = va_arg(values, void *);
    va_end(values);
    if (cmd == F_SETLK && lock_to_meet && --lock_to_meet == 0)
        begin_and_end_a_master();
    return (int)syscall(SYS_fcntl, fd, cmd, value);
}

/* --- The tests --- */

static char backup[100];

static int restore(void)
{
    char name[] = "larder restore";
    char option[] = "--db";
    char *argv[] = {name, backup, option, dir, NULL};
    return restore_run(4, argv);
}

static void restore_setup(void)
{
    setup();
    (void)snprintf(backup, sizeof backup, "%s/backup", base);
    FILE *file = fopen(backup, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(stream.data, 1, stream.len, file), stream.len);
    ck_assert_int_eq(fclose(file), 0);
    lock_to_meet = 0;
    came = false;
}

static bool has_key(const char *key)
{
    const struct ldb_options options = {};
    struct ldb *db;
    struct buf value = {};
    ck_assert_int_eq(ldb_open(&db, dir, &options, NULL), ST_OK);
    enum status st = ldb_get(db, key, strlen(key), &value);
    ck_assert(st == ST_OK || st == ST_NOT_FOUND);
    ldb_close(db);
    buf_free(&value);
    return st == ST_OK;
}

/* Returns a hash of the names and sizes of the files in the index's directory. */
static uint64_t fingerprint(void)
{
    uint64_t sum = 0;
    DIR *list = opendir(dir);
    ck_assert_ptr_nonnull(list);
    const struct dirent *entry;
    while ((entry = readdir(list))) {
        struct stat is;
        uint64_t hash = 5381;
        ck_assert_int_eq(fstatat(dirfd(list), entry->d_name, &is, 0), 0);
        for (const char *c = entry->d_name; *c; c++)
            hash = hash * 33 + (unsigned char)*c;
        if (S_ISREG(is.st_mode))
            sum += hash * ((uint64_t)is.st_size + 1);
    }
    (void)closedir(list);
    return sum;
}

static void no_keys(void)
{
    make_index(dir, "!vhost:9");
}

/* A master starts before the lock `which`. Either the master is refused, or its key survives. */
static void restore_meets(int which)
{
    lock_to_meet = which;
    int result = restore();
    ck_assert_int_eq(result, came ? EXIT_FAILED : EXIT_OK);
    lock_to_meet = 0;
    ck_assert(has_key("/precious") == came);
    ck_assert(has_key("/key/a/0/000") != came);
}

LOOP_TEST(no_key_is_lost_to_a_restore, 4)
{
    no_keys();
    restore_meets(_i + 1);
}

LOOP_TEST(nor_where_there_was_no_index, 3)
{
    restore_meets(_i + 1);
}

TEST(an_index_with_keys_stays_as_it_is)
{
    make_index(dir, "/precious");
    uint64_t before = fingerprint();
    ck_assert_int_eq(restore(), EXIT_FAILED);
    ck_assert_uint_eq(fingerprint(), before);
    ck_assert(has_key("/precious"));
    ck_assert(!is_there(beside(".rebuild-old")) && !is_there(beside(".checkpoint-new")));
}

/* A key that is no longer visible, but has work left, still counts as a key. */
TEST(an_index_with_work_stays_as_it_is)
{
    make_index(dir, "!w/deleted");
    ck_assert_int_eq(restore(), EXIT_FAILED);
    ck_assert(has_key("!w/deleted"));
}

TEST(a_directory_of_somebody_elses_stays_as_it_is)
{
    char file[120];
    ck_assert_int_eq(mkdir(dir, 0755), 0);
    (void)snprintf(file, sizeof file, "%s/precious", dir);
    ck_assert_int_eq(mkdir(file, 0755), 0);
    ck_assert_int_eq(restore(), EXIT_FAILED);
    (void)snprintf(file, sizeof file, "%s/LOCK", dir);
    ck_assert(!is_there(file));
}

/* By the time that the master is refused, LevelDB has created its LOG file in the directory. */
TEST(nor_is_a_master_in_the_way_that_was_refused)
{
    lock_to_meet = 2; /* The first lock is the command's, and the second the new index's. */
    ck_assert_int_eq(truncate(backup, 1000), 0);
    ck_assert_int_eq(restore(), EXIT_FAILED);
    ck_assert(lock_to_meet == 0 && !came);
    ck_assert(!is_there(dir));
}

TEST(a_failure_leaves_what_was_there)
{
    ck_assert_int_eq(truncate(backup, 1000), 0);
    ck_assert_int_eq(restore(), EXIT_FAILED);
    ck_assert(!is_there(dir));
    ck_assert_int_eq(mkdir(dir, 0755), 0);
    ck_assert_int_eq(restore(), EXIT_FAILED);
    ck_assert_int_eq(rmdir(dir), 0); /* The directory is empty. */
}

int main(void)
{
    return run_tests_with_fixture(restore_setup, teardown);
}
