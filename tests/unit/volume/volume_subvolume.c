/* Tests a disk's ID and states, and the lock and the ID of the volume's directory. */
#include "volume/disk/subvolume.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>

#include "common/base/files/durable.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/identity.h"

static char *full(const char *path)
{
    static char text[4][256];
    static unsigned turn;
    char *to = text[turn++ % 4];
    (void)snprintf(to, 256, "%s/%s", dir, path);
    return to;
}

static void move(const char *from, const char *to)
{
    ck_assert_int_eq(rename(full(from), full(to)), 0);
}

static enum subvolume_state state(unsigned index)
{
    subvolumes_check(all);
    struct subvolume *sub = subvolumes_find(all, index);
    return sub ? subvolume_state(sub) : SUBVOLUME_MISSING;
}

static enum status look(const char *file)
{
    struct store_op where = at(file);
    struct store_object value;
    enum status st = store_open(&where, &value);
    if (!st)
        (void)close(value.fd);
    return st;
}

static void check_refused(enum status wanted, const char *says)
{
    char *error = NULL;
    ck_assert_int_eq(dir_try(&error), wanted);
    ck_assert_ptr_nonnull(error);
    ck_assert_msg(strstr(error, says) != NULL, "%s", error);
    free(error);
}

TEST(test_new_directory)
{
    char id[IDENTITY_SIZE + 1];
    int fd = open(dir, O_RDONLY | O_DIRECTORY);

    ck_assert_int_eq(identity_read(fd, ".larder/id", id), ST_OK);
    ck_assert_str_eq(id, subvolumes_id(all));
    ck_assert_int_eq(state(0), SUBVOLUME_UP);
    ck_assert_ptr_null(subvolumes_find(all, 1));

    /* The first PUT gives the disk an ID, which both the disk and the volume record. */
    char recorded[IDENTITY_SIZE + 1];
    ck_assert_int_eq(put("aa/bb/x", "x"), ST_OK);
    ck_assert_int_eq(identity_read(fd, "sv00/.larder/id", id), ST_OK);
    ck_assert_int_eq(identity_read(fd, ".larder/subvolumes/sv00", recorded), ST_OK);
    ck_assert_str_eq(id, recorded);
    (void)close(fd);
}

TEST(test_second_process)
{
    struct subvolumes *first = all;
    check_refused(ST_LOCKED, "in use by another");
    all = first;
    dir_close();
    dir_open();
}

TEST(test_identity_that_is_gone)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    ck_assert_int_eq(unlink(full(".larder/id")), 0);
    check_refused(ST_FOREIGN, "has lost its identity");
    write_file(".larder/id", "rubbish\n");
    check_refused(ST_FOREIGN, "corrupt");
}

TEST(test_subvolume_is_no_volume)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    size_t len = strlen(dir);
    (void)snprintf(dir + len, sizeof dir - len, "/sv00");
    check_refused(ST_FOREIGN, "subvolume");
    dir[len] = 0;
}

TEST(test_missing_mount)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    move("sv00", "away"); /* The disk is unmounted, and leaves an empty mount point. */
    ck_assert_int_eq(mkdir(full("sv00"), 0755), 0);
    ck_assert_int_eq(look("x"), ST_UNAVAILABLE); /* This is noticed at once, before any check. */
    ck_assert_int_eq(put("y", "y"), ST_UNAVAILABLE);
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);
    ck_assert(!exists("sv00/y") && !exists("sv00/.larder"));
    struct store_op where = at("x");
    ck_assert_int_eq(store_delete(&where), ST_UNAVAILABLE);

    ck_assert_int_eq(rmdir(full("sv00")), 0); /* Now the mount point is gone too. */
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);
    ck_assert_int_eq(put("y", "y"), ST_UNAVAILABLE);
    dir_close();
    dir_open(); /* A restart does not change that. */
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);

    move("away", "sv00");
    ck_assert_int_eq(state(1), SUBVOLUME_UP);
    ck_assert_int_eq(look("x"), ST_OK);
}

/* A check that fails for lack of descriptors does not mean that the disk is missing. */
TEST(test_no_descriptors)
{
    struct rlimit all_of_them, few;
    ck_assert_int_eq(put("x", "x"), ST_OK);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);

    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &all_of_them), 0);
    int next = dup(0);
    ck_assert_int_ge(next, 0);
    (void)close(next);

    /* The disks stay up with no, one or two free descriptors. */
    for (unsigned more = 0; more < 3; more++) {
        few = all_of_them;
        few.rlim_cur = (rlim_t)next + more;
        ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
        ck_assert_int_eq(state(0), SUBVOLUME_UP);
        ck_assert_int_eq(state(1), SUBVOLUME_UP);
    }

    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &all_of_them), 0);
    ck_assert_int_eq(look("x"), ST_OK);
}

/* Wrong permissions are an operator's mistake, so the disk is up again as soon as they are
 * corrected. */
TEST(test_identity_that_may_not_be_read)
{
    uid_t own = geteuid();
    ck_assert_int_eq(put("aa/bb/x", "x"), ST_OK);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);

    ck_assert_int_eq(chmod(dir, 0755), 0);
    ck_assert_int_eq(chmod(full("sv00/.larder/id"), own ? 0 : 0600), 0);
    if (own == 0) /* Root may read anything. */
        ck_assert_int_eq(seteuid(65534), 0);
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);

    ck_assert_int_eq(seteuid(own), 0);
    ck_assert_int_eq(chmod(full("sv00/.larder/id"), 0644), 0);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);
    ck_assert_int_eq(look("aa/bb/x"), ST_OK);
    ck_assert_int_eq(put("aa/bb/y", "y"), ST_OK);
}

TEST(test_swapped_disks)
{
    struct store_op other = at("x");
    other.subvolume = 2;
    ck_assert_int_eq(put("x", "x"), ST_OK);
    ck_assert_int_eq(put_at(&other, "y", NULL), ST_OK);
    move("sv00", "t");
    move("sv01", "sv00");
    move("t", "sv01");
    ck_assert_int_eq(look("x"), ST_UNAVAILABLE);
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);
    ck_assert_int_eq(state(2), SUBVOLUME_MISSING);
}

/* A disk from another machine is accepted as it is, but a disk that appears twice is not. */
TEST(test_adopted_and_copied)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    ck_assert_int_eq(unlink(full(".larder/subvolumes/sv00")), 0);
    dir_open();
    ck_assert_int_eq(state(1), SUBVOLUME_UP);
    ck_assert(exists(".larder/subvolumes/sv00"));

    ck_assert_int_eq(symlink("sv00", full("sv07")), 0);
    ck_assert_int_eq(state(8), SUBVOLUME_MISSING);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);

    /* The disk is reported as missing. Otherwise, masters would assume that it has yet to be
     * created, and keep writing there. It can be created once the link is gone. */
    struct subvolume_report report;
    struct subvolume *twice = subvolumes_find(all, 8);
    subvolume_report(twice, &report);
    ck_assert(report.present && report.state == SUBVOLUME_MISSING);
    ck_assert_int_eq(subvolume_admit(twice, SUBVOLUME_WRITE, 0), ST_UNAVAILABLE);
    ck_assert_int_eq(unlink(full("sv07")), 0);
    ck_assert_int_eq(state(8), SUBVOLUME_MISSING);
    subvolume_report(twice, &report);
    ck_assert(!report.present);
    ck_assert_int_eq(subvolume_admit(twice, SUBVOLUME_WRITE, 0), ST_OK);
}

/* Counts the lines of the log in `captured` that contain `text`. */
static unsigned lines_with(FILE *captured, const char *text)
{
    char line[2048];
    unsigned count = 0;
    rewind(captured);
    while (fgets(line, sizeof line, captured))
        count += strstr(line, text) != NULL;
    return count;
}

/* Checks a volume whose sv07 cannot be entered. The disk is reported as missing, nothing is written
 * there, and the log gives the advice once. */
static void check_cannot_enter(FILE *captured, const char *advice)
{
    struct subvolume_report report;
    unsigned said = lines_with(captured, advice);
    for (int look_again = 0; look_again < 3; look_again++)
        ck_assert_int_eq(state(8), SUBVOLUME_MISSING);
    ck_assert_uint_eq(lines_with(captured, advice), said + 1);
    struct subvolume *sub = subvolumes_find(all, 8);
    subvolume_report(sub, &report);
    ck_assert_msg(report.present, "%s", advice);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_WRITE, 0), ST_UNAVAILABLE);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_READ, 0), ST_UNAVAILABLE);
}

static void check_can_be_made(const char *path)
{
    ck_assert_int_eq(remove(path), 0);
    ck_assert_int_eq(state(8), SUBVOLUME_MISSING);
    ck_assert_int_eq(subvolume_admit(subvolumes_find(all, 8), SUBVOLUME_WRITE, 0), ST_OK);
}

TEST(test_directories_that_cannot_be_entered)
{
    uid_t own = geteuid();
    char *sv07 = strdup(full("sv07"));
    FILE *captured = tmpfile();
    int kept_stderr = dup(STDERR_FILENO);
    ck_assert(sv07 && captured && kept_stderr >= 0);
    ck_assert_int_ge(dup2(fileno(captured), STDERR_FILENO), 0);
    log_set_level(LOG_ERROR);

    write_file("sv07", "no directory");
    check_cannot_enter(captured, "move this file away");
    check_can_be_made(sv07);
    ck_assert_int_eq(symlink("sv07", sv07), 0);
    check_cannot_enter(captured, "move this file away");
    check_can_be_made(sv07);
    ck_assert_int_eq(symlink("not-mounted", sv07), 0);
    check_cannot_enter(captured, "a dangling link");
    check_can_be_made(sv07);
    ck_assert_int_eq(chmod(dir, 0755), 0);
    ck_assert_int_eq(mkdir(sv07, 0), 0);
    if (own == 0) /* Root may enter anything. */
        ck_assert_int_eq(seteuid(65534), 0);
    check_cannot_enter(captured, "check its owner and mode");
    ck_assert_int_eq(seteuid(own), 0);
    check_can_be_made(sv07);

    ck_assert_int_ge(dup2(kept_stderr, STDERR_FILENO), 0);
    (void)close(kept_stderr);
    (void)fclose(captured);
    free(sv07);
}

/* A known disk lacks even its mount point at the start. Its state then never changes, so the check
 * itself must log the problem. */
TEST(test_a_disk_that_is_gone_at_the_start_is_logged)
{
    FILE *captured = tmpfile();
    int kept_stderr = dup(STDERR_FILENO);
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    move("sv00", "away");

    ck_assert_int_ge(dup2(fileno(captured), STDERR_FILENO), 0);
    log_set_level(LOG_ERROR);
    dir_open();
    ck_assert_int_eq(state(1), SUBVOLUME_MISSING);

    ck_assert_int_ge(dup2(kept_stderr, STDERR_FILENO), 0);
    (void)close(kept_stderr);
    ck_assert_uint_eq(lines_with(captured, "its directory is gone"), 1);
    (void)fclose(captured);
}

/* The disk has its ID, but the volume's record of that ID has not been renamed into place yet. */
TEST(test_killed_while_it_recorded_an_identity)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    move(".larder/subvolumes/sv00", ".larder/subvolumes/sv00.new");
    dir_open();
    ck_assert_int_eq(state(1), SUBVOLUME_UP);
    ck_assert_int_eq(look("x"), ST_OK);
    ck_assert_int_eq(put("y", "y"), ST_OK);
    ck_assert(exists(".larder/subvolumes/sv00") && !exists(".larder/subvolumes/sv00.new"));
}

TEST(test_symlinked_disk)
{
    ck_assert_int_eq(mkdir(full("elsewhere"), 0755), 0);
    ck_assert_int_eq(symlink("elsewhere", full("sv00")), 0);
    ck_assert_int_eq(put("aa/x", "x"), ST_OK);
    ck_assert(exists("elsewhere/aa/x"));
    ck_assert_int_eq(unlink(full("sv00")), 0);
    ck_assert_int_eq(look("aa/x"), ST_UNAVAILABLE);
}

/* The directory has minikeyvalue's objects, and none of larder's own files. */
TEST(test_plain_directory)
{
    write_file("sv00/aa/bb/x", "old");
    ck_assert_int_eq(look("aa/bb/x"), ST_OK);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);
    ck_assert(!exists("sv00/.larder"));
    ck_assert_int_eq(put("aa/bb/y", "new"), ST_OK);
    ck_assert(exists("sv00/.larder/id"));
    ck_assert_int_eq(look("aa/bb/x"), ST_OK);
}

TEST(test_temp_files_of_the_dead)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    write_file("sv00/.larder/tmp/0123456789abcdef-1", "left");
    write_file(".larder/tmp/0123456789abcdef-1", "left");
    dir_open();
    ck_assert(!exists("sv00/.larder/tmp/0123456789abcdef-1"));
    ck_assert(!exists(".larder/tmp/0123456789abcdef-1"));
}

TEST(test_errors)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    struct subvolume *sub = subvolumes_find(all, 1);
    struct subvolume_report report;

    ck_assert_int_eq(subvolume_error(sub, "-", "write", "x", ENOSPC), ST_NO_SPACE);
    ck_assert_int_eq(subvolume_state(sub), SUBVOLUME_FULL);
    ck_assert_int_eq(put("y", "y"), ST_NO_SPACE);
    ck_assert_int_eq(look("x"), ST_OK);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_DELETE, 0), ST_OK);
    ck_assert_int_eq(state(1), SUBVOLUME_UP); /* The disk reports free space. */

    ck_assert_int_eq(subvolume_error(sub, "-", "write", "x", EROFS), ST_READ_ONLY);
    ck_assert_int_eq(put("y", "y"), ST_READ_ONLY);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_DELETE, 0), ST_READ_ONLY);
    ck_assert_int_eq(state(1), SUBVOLUME_UP);

    ck_assert_int_eq(subvolume_error(sub, "-", "write", "x", EACCES), ST_IO);
    ck_assert_int_eq(state(1), SUBVOLUME_UP); /* This error is not the disk's fault. */
    ck_assert_int_eq(subvolume_error(sub, "-", "write", "x", EFBIG), ST_TOO_LARGE);

    ck_assert_int_eq(subvolume_sync_error(sub, "-", "fsync", "x", ENOSPC), ST_NO_SPACE);
    ck_assert(subvolume_failed(sub));
    ck_assert_int_eq(state(1), SUBVOLUME_READ_ONLY); /* The state lasts. */
    ck_assert_int_eq(put("y", "y"), ST_READ_ONLY);
    ck_assert_int_eq(look("x"), ST_OK);
    subvolume_report(sub, &report);
    ck_assert_uint_eq(report.errors, 4);
    ck_assert_str_eq(report.name, "sv00");
    ck_assert_uint_gt(report.total, 0);
    ck_assert_int_eq(state(0), SUBVOLUME_UP); /* The other disks are not affected. */
}

TEST(test_reserve)
{
    dir_close();
    struct subvolumes_options options = {
        .dir = dir, .disk = &disk_unsynced, .queues = queues, .reserve = UINT64_MAX / 2};
    char *error;
    ck_assert_int_eq(subvolumes_open(&all, &options, &error), ST_OK);
    write_file("sv00/x", "x");
    ck_assert_int_eq(state(1), SUBVOLUME_FULL);
    ck_assert_int_eq(put("y", "y"), ST_NO_SPACE);
    ck_assert_int_eq(look("x"), ST_OK);
    struct store_op where = at("x");
    ck_assert_int_eq(store_delete(&where), ST_OK);
}

TEST(test_too_large_for_the_disk)
{
    ck_assert_int_eq(put("x", "x"), ST_OK);
    struct subvolume *sub = subvolumes_find(all, 1);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_WRITE, 1000), ST_OK);
    ck_assert_int_eq(subvolume_admit(sub, SUBVOLUME_WRITE, UINT64_MAX / 2), ST_NO_SPACE);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
