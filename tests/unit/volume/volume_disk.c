/* Tests the volume server's system calls (`disk_real`) on real file systems. The test with XFS
 * needs root, a loop device and xfsprogs. Without them, it prints that it was skipped. */
#include "volume/disk/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdcountof.h>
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

/* Mounts a new XFS on "disk" in `dir`. Returns false if this machine cannot do that. */
static bool mount_xfs(void)
{
    return run("command -v xfs_io && truncate -s 320M image && mkfs.xfs -q image && "
               "mkdir disk && mount -o loop image disk");
}

static void remove_test_directory(void)
{
    ck_assert(run("rm -f image && { test ! -d disk || rmdir disk; }"));
    ck_assert_int_eq(rmdir(dir), 0);
}

/* XFS shuts down between a rename and the fsync of its directory, so the rename is lost. */
TEST(the_sync_of_a_directory_fails_after_a_shutdown)
{
    ck_assert_ptr_nonnull(mkdtemp(dir));
    if (!mount_xfs()) {
        remove_test_directory();
        suite_skip("volume_disk", "needs root, a loop device and xfsprogs to mount XFS");
        return;
    }

    /* The results are checked only after the unmount, so that a failure leaves no mount behind. */
    bool is_prepared = run("mkdir disk/d && touch disk/d/old && sync -f disk");
    int root = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int directory = openat(root, "disk/d", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int sync_before_shutdown = disk_real.sync(directory);

    int rename_result = renameat(directory, "old", directory, "new");
    bool is_shut_down = run("xfs_io -x -c shutdown disk");
    errno = 0;
    int sync_after_shutdown = disk_real.sync(directory);
    int errno_after_shutdown = errno;

    (void)close(directory);
    (void)close(root);
    ck_assert(run("umount disk"));
    remove_test_directory();

    ck_assert(is_prepared);
    ck_assert_int_eq(sync_before_shutdown, 0);
    ck_assert_int_eq(rename_result, 0);
    ck_assert(is_shut_down);
    ck_assert_int_eq(sync_after_shutdown, -1);
    ck_assert_int_eq(errno_after_shutdown, EIO);
}

/* Makes cachestat(2) fail in this process, as it does before Linux 6.5. */
static void remove_cachestat(void)
{
    enum { CACHESTAT = 451 }; /* The number of the system call. */
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CACHESTAT, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
    struct sock_fprog program = {.len = countof(filter), .filter = filter};
    ck_assert_int_eq(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    ck_assert_int_eq(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
}

/* cached(fd, offset, length) returns 1 if the entire range is in the page cache. The byte that was
 * just written is there, but a hole that nobody has read is not. */
TEST(cached_pages_are_found_without_cachestat)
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

int main(void)
{
    return run_tests();
}
