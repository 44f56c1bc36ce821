/* Reads /etc/fstab and the kernel's mount table with getmntent(). */
#include "tools/larder/server/disks/mounts.h"

#include <dirent.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/larder/server/files.h"

/* Returns whether `path` is at or below the mount point. The root does not count as a mount point,
 * because it is always mounted. */
static bool contains(const char *point, const char *path)
{
    return strcmp(point, "/") != 0 && files_is_inside(path, point);
}

/* Returns whether the directory is bind-mounted on itself. systemd does that for each directory in
 * ReadWritePaths=, which does not make it a disk. The parent's entry for a mount point has the
 * inode number of the directory that is covered. */
static bool is_mounted_on_itself(const char *point)
{
    char parent[DISK_PATH_SIZE + 3];
    struct stat own, above;
    (void)snprintf(parent, sizeof parent, "%s/..", point);
    if (stat(point, &own) || stat(parent, &above) || own.st_dev != above.st_dev)
        return false;

    DIR *listing = opendir(parent);
    if (!listing)
        return false;

    const char *name = strrchr(point, '/') + 1;
    const struct dirent *entry;
    do
        entry = readdir(listing);
    while (entry && strcmp(entry->d_name, name) != 0);
    bool same = entry && entry->d_ino == own.st_ino;

    (void)closedir(listing);
    return same;
}

/* Returns whether a file system is mounted at `point`, or between it and `path`. An automounter's
 * placeholder does not count. Neither does a directory that is mounted on itself, unless `is_bind`
 * says that /etc/fstab asks for a bind mount. Without a mount table, the result is true. */
static bool is_mounted(const char *point, const char *path, bool is_bind)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    if (!table)
        return true;

    bool mounted = false;
    for (const struct mntent *entry; !mounted && (entry = getmntent(table));)
        mounted = contains(point, entry->mnt_dir) && contains(entry->mnt_dir, path) &&
                  strcmp(entry->mnt_type, "autofs") != 0 &&
                  (is_bind || !is_mounted_on_itself(entry->mnt_dir));

    (void)endmntent(table);
    return mounted;
}

bool mounts_find_missing(const char *path, char point[DISK_PATH_SIZE])
{
    FILE *fstab = setmntent("/etc/fstab", "re");
    if (!fstab)
        return false;

    bool missing = false;
    for (const struct mntent *entry; !missing && (entry = getmntent(fstab));) {
        bool is_bind = hasmntopt(entry, "bind") || hasmntopt(entry, "rbind");
        if (*entry->mnt_dir != '/' || files_make_absolute(entry->mnt_dir, true, point))
            continue;

        /* is_mounted() overwrites `entry`. */
        missing = contains(point, path) && !is_mounted(point, path, is_bind);
    }

    (void)endmntent(fstab);
    return missing;
}
