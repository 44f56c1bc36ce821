/* Finds and removes the empty folders that stand for buckets; see bucket_folders.h. */
#include "tools/larder/server/disks/bucket_folders.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/format/bucket_name.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/terminal/output.h"

static bool is_empty(const char *path)
{
    DIR *listing = opendir(path);
    const struct dirent *entry = NULL;
    if (!listing)
        return false;

    errno = 0;
    do
        entry = readdir(listing);
    while (entry && (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, "..")));
    bool empty = !entry && !errno;

    (void)closedir(listing);
    return empty;
}

bool bucket_folders_is_one(const char *path, const char *name)
{
    char folder[DISK_PATH_SIZE + NAME_MAX + 1], point[DISK_PATH_SIZE];
    struct stat outer, inner;
    (void)snprintf(folder, sizeof folder, "%s/%s", path, name);

    if (name[0] == '.' || strcmp(name, "lost+found") == 0)
        return false;
    if (stat(path, &outer) || lstat(folder, &inner) || !S_ISDIR(inner.st_mode))
        return false;

    bool is_mount_point = inner.st_dev != outer.st_dev || mounts_find_missing(folder, point);
    return !is_mount_point && is_empty(folder);
}

bool bucket_folders_list(const char *path, struct buf *names)
{
    DIR *listing = opendir(path);
    const char *why = NULL;
    if (!listing) {
        output_file_error("cannot list", path, strerror(errno));
        return false;
    }

    for (const struct dirent *entry; !why && (entry = readdir(listing));) {
        if (!bucket_folders_is_one(path, entry->d_name))
            continue;
        why = bucket_name_check(entry->d_name);
        if (why)
            output_error("%s is not empty, and its folder '%s' cannot become a bucket: %s. Rename "
                         "or remove that folder",
                         path, entry->d_name, why);
        else
            buf_addf(names, "%s\n", entry->d_name);
    }

    (void)closedir(listing);
    return !why;
}

void bucket_folders_remove(int dir_fd, const char *names)
{
    for (; *names; names += strcspn(names, "\n") + 1) {
        char name[NAME_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(names, "\n"), names);
        (void)unlinkat(dir_fd, name, AT_REMOVEDIR);
    }
}
