/*
 * Asks the kernel about the journals of XFS and ext4 (journal.h). Nothing is remembered, because
 * another file system may later get the same device number, and a remount may change the options.
 */
#include "volume/disk/journal.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

enum { TEXT_MAX = 2048 };

/* Finds the kernel's name for the block device of `fd`, such as "sda1". */
static bool name_device(int fd, char name[NAME_MAX + 1])
{
    char path[64], target[PATH_MAX];
    struct stat info;
    if (fstat(fd, &info))
        return false;

    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(info.st_dev),
                   minor(info.st_dev));
    ssize_t len = readlink(path, target, sizeof target - 1);
    if (len < 0)
        return false;

    target[len] = '\0';
    (void)snprintf(name, NAME_MAX + 1, "%.255s", basename(target));
    return true;
}

/* Reads TOP/fs/ext4/DEVICE/FILE. `text` is "" if that fails, or if the file is too long. */
static void read_ext4_file(const char *top, const char *device, const char *file,
                           char text[TEXT_MAX])
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/fs/ext4/%s/%s", top, device, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        text[0] = '\0';
        return;
    }

    ssize_t len = read(fd, text, TEXT_MAX);
    text[len > 0 && len < TEXT_MAX ? len : 0] = '\0';
    (void)close(fd);
}

/* `journal_task` is a process ID if there is a journal, and "<none>" otherwise. */
static bool ext4_has_journal(int fd)
{
    char device[NAME_MAX + 1], task[TEXT_MAX];
    if (!name_device(fd, device))
        return false;

    read_ext4_file("/sys", device, "journal_task", task);
    return task[0] >= '0' && task[0] <= '9';
}

bool journal_exists(int fd)
{
    struct statfs fs;
    if (fstatfs(fd, &fs))
        return false;
    return fs.f_type == XFS_SUPER_MAGIC || (fs.f_type == EXT4_SUPER_MAGIC && ext4_has_journal(fd));
}

/*
 * With `nobarrier` or `journal_async_commit`, no flush precedes a commit. The other data modes and
 * fast commits are refused only because they are too rare to be tested well. The kernel does not
 * show whether fast commits are enabled, but it counts them, and claiming a disk causes the first.
 */
bool journal_ext4_options_suit(const char *options, const char *fast_commits)
{
    return strstr(options, "\nbarrier\n") && strstr(options, "\ndata=ordered\n") &&
           !strstr(options, "\njournal_async_commit\n") &&
           strstr(fast_commits, "\n0 commits\n0 ineligible\n");
}

/* An internal journal is named after the device and its inode, which is number 8. */
static bool ext4_flushes_data(int fd)
{
    char device[NAME_MAX + 1], journal[PATH_MAX], options[TEXT_MAX], fast_commits[TEXT_MAX];
    if (!name_device(fd, device))
        return false;

    (void)snprintf(journal, sizeof journal, "/proc/fs/jbd2/%s-8", device);
    read_ext4_file("/proc", device, "options", options);
    read_ext4_file("/proc", device, "fc_info", fast_commits);
    return access(journal, F_OK) == 0 && journal_ext4_options_suit(options, fast_commits);
}

/* This follows struct xfs_fsop_geom_v1 and XFS_IOC_FSGEOMETRY_V1, which are only in the headers of
 * xfsprogs. */
struct xfs_geometry {
    uint32_t sizes[8];
    uint64_t data_blocks, realtime_blocks, realtime_extents;
    uint64_t log_start; /* 0 for an external log */
    uint32_t rest[11];
};

static bool xfs_flushes_data(int fd)
{
    struct xfs_geometry geometry = {};
    if (ioctl(fd, _IOR('X', 100, struct xfs_geometry), &geometry) != 0)
        return false;
    return geometry.log_start && !geometry.realtime_blocks;
}

bool journal_flushes_data(int fd)
{
    struct statfs fs;
    if (fstatfs(fd, &fs))
        return false;
    if (fs.f_type == XFS_SUPER_MAGIC)
        return xfs_flushes_data(fd);
    return fs.f_type == EXT4_SUPER_MAGIC && ext4_flushes_data(fd);
}
