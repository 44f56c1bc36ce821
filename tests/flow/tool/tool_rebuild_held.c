/* `larder rebuild` locks the index's directory while it runs, and leaves it unchanged if it
 * fails. */
#include <fcntl.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "tests/flow/tool/rebuild_fixture.h"

/* Opens the index in another process, and holds it until the pipe is closed. */
static pid_t hold_index(int *release)
{
    int ready[2];
    int end[2];
    char byte = 0;
    ck_assert_int_eq(pipe(ready), 0);
    ck_assert_int_eq(pipe(end), 0);
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        const struct ldb_options options = {.create = true};
        struct ldb *index;
        (void)close(end[1]);
        if (ldb_open(&index, db, &options, NULL) || write(ready[1], "x", 1) != 1)
            _exit(1);
        (void)!read(end[0], &byte, 1);
        _exit(0);
    }
    ck_assert_int_eq(read(ready[0], &byte, 1), 1);
    (void)close(end[0]);
    (void)close(ready[0]);
    (void)close(ready[1]);
    *release = end[1];
    return child;
}

TEST(an_index_in_use_is_refused)
{
    int release;
    pid_t child = hold_index(&release);
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);
    ck_assert_uint_eq(count_files("db"), 1);
    (void)close(release);
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
    ck_assert_int_eq(rebuild(""), EXIT_OK);
}

/* Tries to open the index as a master does, and then to rebuild it. Returns 0 if both are refused.
 */
static int run_intruder(const char *path)
{
    (void)snprintf(db, sizeof db, "%s", path);
    fake_server("a:1");
    fake_server("b:1");

    const struct ldb_options options = {.create = true};
    struct ldb *index;
    if (ldb_open(&index, db, &options, NULL) != ST_LOCKED)
        return 1;
    return rebuild("") == EXIT_FAILED ? 0 : 2;
}

static int intrusion; /* The intruder's wait status, or -1 if it has not run yet. */

/* Runs the intruder once, while a rebuild scans the volumes. The intruder is a new instance of this
 * program, because a forked process would inherit the locks that the rebuild's threads hold. */
static void intrude(const char *, const char *url)
{
    if (intrusion >= 0 || !strstr(url, "/sv00/"))
        return;

    char program[] = "/proc/self/exe";
    char *const arguments[] = {program, db, NULL};
    pid_t child;
    ck_assert_int_eq(posix_spawn(&child, program, NULL, NULL, arguments, environ), 0);

    int status = -1;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    intrusion = status;
}

TEST(a_directory_that_was_not_there_is_held)
{
    intrusion = -1;
    fake_before = intrude;
    (void)fake_copy("a:1/sv00", "/k", 0, 5, NULL, "");
    ck_assert_int_eq(rebuild(""), EXIT_OK);
    ck_assert_int_eq(intrusion, 0);
    check_index("/k", "a:1/sv00");
    ck_assert_uint_eq(count_files("db"), 1);
}

/* After a failure, an empty directory still exists, and a missing directory is still missing. */
TEST(a_failure_leaves_what_was_there)
{
    char lock[120];
    (void)fake_answer("http://b:1/?meta&fragments&client-keys", 500, "");
    (void)snprintf(lock, sizeof lock, "%s/LOCK", db);
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);
    ck_assert_uint_eq(count_files("db"), 0);
    ck_assert_int_eq(mkdir(db, 0755), 0);
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);
    ck_assert_uint_eq(count_files("db"), 1);
    ck_assert_int_ne(access(lock, F_OK), 0);
}

TEST(a_directory_that_is_no_index_is_refused)
{
    char file[120];
    ck_assert_int_eq(mkdir(db, 0755), 0);
    (void)snprintf(file, sizeof file, "%s/precious", db);
    int fd = open(file, O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
    ck_assert_int_ge(fd, 0);
    (void)close(fd);
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);
    ck_assert_int_eq(access(file, F_OK), 0);
    ck_assert_int_eq(unlink(file), 0);
    ck_assert_int_eq(rebuild(""), EXIT_OK); /* An empty directory is accepted. */
    ck_assert_uint_eq(count_files("db"), 1);
}

TEST(leftovers_of_a_killed_run_are_removed)
{
    char path[120];
    const struct ldb_options options = {.create = true};
    const char *const suffixes[] = {"checkpoint-new", "rebuild-scan"};
    for (size_t i = 0; i < 2; i++) {
        struct ldb *left;
        struct ldb_batch *batch = ldb_batch_new();
        (void)snprintf(path, sizeof path, "%s.%s", db, suffixes[i]);
        ck_assert_int_eq(ldb_open(&left, path, &options, NULL), ST_OK);
        ldb_batch_put(batch, "/left", 5, "a:1", 3);
        ck_assert_int_eq(ldb_write(left, batch, true, NULL), ST_OK);
        ldb_batch_free(batch);
        ldb_close(left);
    }

    /* The rebuild removes both directories, and uses none of their keys. */
    ck_assert_int_eq(rebuild(""), EXIT_OK);
    check_index("/left", "");
    ck_assert_uint_eq(count_files("db"), 1);
}

int main(int argc, char **argv)
{
    if (argc == 2)
        return run_intruder(argv[1]);
    return run_tests_with_fixture(setup, teardown);
}
