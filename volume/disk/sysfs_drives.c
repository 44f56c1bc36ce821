/* Follows partitions, LVM, LUKS, RAID and Btrfs down to whole drives; see sysfs_drives.h. */
#include "volume/disk/sysfs_drives.h"

#include <glob.h>
#include <limits.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/table.h"

enum { LAYERS_MAX = 8 }; /* The most devices that are followed from a file system to a drive. */

/* Resolves the link to a block device's directory. For a partition, the result is its parent. */
static bool find_whole_device(const char *link, char path[PATH_MAX])
{
    char marker[PATH_MAX + sizeof "/partition"];
    if (!realpath(link, path))
        return false;

    (void)snprintf(marker, sizeof marker, "%s/partition", path);
    if (access(marker, F_OK) == 0)
        *strrchr(path, '/') = '\0';
    return true;
}

/* Adds the drives below the matching devices, and returns false if none matches. The directory
 * "slaves" of a device lists the devices that it consists of, and is empty for a drive. */
/* NOLINTNEXTLINE(misc-no-recursion): `layers` limits the depth */
static bool add_drives(struct drives *drives, const char *pattern, unsigned layers)
{
    glob_t devices = {};
    bool matches = layers && glob(pattern, 0, NULL, &devices) == 0;

    for (size_t i = 0; matches && i < devices.gl_pathc; i++) {
        char path[PATH_MAX], parts[PATH_MAX + sizeof "/slaves/*"];
        if (!find_whole_device(devices.gl_pathv[i], path))
            continue;

        const char *name = strrchr(path, '/') + 1;
        (void)snprintf(parts, sizeof parts, "%s/slaves/*", path);
        if (!add_drives(drives, parts, layers - 1))
            drives_add(drives, hash_bytes(0, name, strlen(name)));
    }

    globfree(&devices);
    return matches;
}

struct drives sysfs_drives_below(const char *pattern)
{
    struct drives drives = {};
    (void)add_drives(&drives, pattern, LAYERS_MAX);
    return drives;
}

/* Btrfs has made-up device numbers, but sysfs lists its devices below the file system's UUID. */
static bool name_btrfs_devices(int fd, struct buf *pattern)
{
    struct statfs fs;
    struct btrfs_ioctl_fs_info_args info = {};
    if (fstatfs(fd, &fs) || fs.f_type != BTRFS_SUPER_MAGIC || ioctl(fd, BTRFS_IOC_FS_INFO, &info))
        return false;

    buf_adds(pattern, "/sys/fs/btrfs/");
    for (size_t i = 0; i < sizeof info.fsid; i++) {
        bool begins_group = i == 4 || i == 6 || i == 8 || i == 10;
        buf_addf(pattern, "%s%02x", begins_group ? "-" : "", info.fsid[i]);
    }
    buf_adds(pattern, "/devices/*");
    return true;
}

struct drives sysfs_drives_of(int fd)
{
    SCOPED_BUF pattern = {};
    struct stat info;
    if (fstat(fd, &info))
        return (struct drives){};

    if (!name_btrfs_devices(fd, &pattern))
        buf_addf(&pattern, "/sys/dev/block/%u:%u", major(info.st_dev), minor(info.st_dev));
    return sysfs_drives_below(buf_text(&pattern));
}
