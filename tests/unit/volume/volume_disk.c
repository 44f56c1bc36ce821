/* Tests the volume server's system calls (`disk_real`) on real file systems. Without root, loop
 * devices and xfsprogs, the test with XFS passes without checking a sync. */
#include "volume/disk/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "tests/unit/suite.h"

static char dir[] = "/tmp/larder-unit-XXXXXX";

/* Runs a shell command in `dir`, and returns whether it has succeeded. */
static bool run(const char *command)
{
    char line[512];
    (void)snprintf(line, sizeof line, "cd %s && { %s; } >/dev/null 2>&1", dir, command);
    return system(line) == 0; /* NOLINT(cert-env33-c): the test's own commands */
}

/* XFS shuts down between a rename and the fsync of its directory, so the rename is lost. */
START_TEST(the_sync_of_a_directory_fails_after_a_shutdown)
{
    ck_assert_ptr_nonnull(mkdtemp(dir));
    bool mounted = run("command -v xfs_io && truncate -s 320M image && mkfs.xfs -q image && "
                       "mkdir disk && mount -o loop image disk");
    if (mounted) {
        bool prepared = run("mkdir disk/d && touch disk/d/old && sync -f disk");
        int root = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        int fd = openat(root, "disk/d", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

        int before = disk_real.sync(fd);
        int renamed = renameat(fd, "old", fd, "new");
        bool down = run("xfs_io -x -c shutdown disk");
        errno = 0;
        int after = disk_real.sync(fd);
        int why = errno;

        (void)close(fd);
        (void)close(root);
        bool unmounted = run("umount disk");

        /* Only the sync after the shutdown fails. */
        ck_assert(prepared && renamed == 0 && down && unmounted);
        ck_assert_int_eq(before, 0);
        ck_assert_int_eq(after, -1);
        ck_assert_int_eq(why, EIO);
    }

    ck_assert(run("rm -f image && { test ! -d disk || rmdir disk; }"));
    ck_assert_int_eq(rmdir(dir), 0);
}
END_TEST

/* Makes cachestat(2) fail in this process, as it does before Linux 6.5. */
static void remove_cachestat(void)
{
    enum { CACHESTAT = 451 }; /* The number of the system call. */
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CACHESTAT, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
    struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
    ck_assert_int_eq(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    ck_assert_int_eq(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
}

/* cached() returns 1 if the entire range is in the page cache. The byte that was just written is
 * there, but a hole that nobody has read is not. */
START_TEST(cached_pages_are_found_without_cachestat)
{
    enum { SIZE = 1024 * 1024 };
    FILE *file = tmpfile();
    ck_assert_ptr_nonnull(file);
    int fd = fileno(file);
    ck_assert_int_eq(write(fd, "x", 1), 1);
    ck_assert_int_eq(ftruncate(fd, SIZE), 0);
    remove_cachestat();
    ck_assert_int_eq(disk_real.cached(fd, 0, 1), 1);
    ck_assert_int_eq(disk_real.cached(fd, 0, SIZE), 0);
    (void)fclose(file);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_sync_of_a_directory_fails_after_a_shutdown,
                                  cached_pages_are_found_without_cachestat, NULL};
    Suite *suite = suite_create("volume disk");
    suite_case(suite, "disk", tests);
    return suite_run(suite);
}
