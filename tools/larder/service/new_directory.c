/* Walks along a path as root, one component at a time; see new_directory.h. */
#include "tools/larder/service/new_directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/server/disks/probe.h"
#include "tools/larder/server/files.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/disk_rules.h"
#include "tools/larder/terminal/output.h"

#define IF_MEANT ". Mount the new disk first. If you mean to share a disk, add --allow-shared"

/* --- As root --- */

/* Opens the directory. If a component is absent, this creates it if `creates` is set, and otherwise
 * opens its parent and clears `*exists`. Returns -1 and sets errno on failure. */
static int walk(const char *path, bool creates, bool *exists)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    char copy[DISK_PATH_SIZE], *rest = copy;
    (void)snprintf(copy, sizeof copy, "%s", path);

    int fd = open("/", flags);
    *exists = true;
    for (const char *name; fd >= 0 && (name = strtok_r(rest, "/", &rest));) {
        int next = openat(fd, name, flags);
        bool is_absent = next < 0 && errno == ENOENT;
        if (is_absent && !creates) {
            *exists = false;
            break;
        }
        if (is_absent && !mkdirat(fd, name, 0755) && !fsync(fd))
            next = openat(fd, name, flags);

        int error = errno;
        (void)close(fd);
        errno = error;
        fd = next;
    }
    return fd;
}

/* Returns 0 if the directory is empty, EEXIST if it has a membership record, or another errno. */
static int check_empty(int fd)
{
    DIR *listing = fdopendir(fcntl(fd, F_DUPFD_CLOEXEC, 0));
    if (!listing)
        return errno;

    int error = 0;
    for (const struct dirent *entry; error != EEXIST && (entry = readdir(listing));)
        if (!inspection_ignores(entry->d_name))
            error = strcmp(entry->d_name, RECORD_FILE) == 0 ? EEXIST : ENOTEMPTY;

    (void)closedir(listing);
    return error;
}

/* Sets `*device` to the directory's file system, or to 0. Returns 0 if the directory could become a
 * disk, and otherwise an errno. */
static int examine(const struct service *service, const char *path, dev_t *device)
{
    struct stat info = {};
    struct statvfs system = {};
    bool exists;

    service_become_root();
    int fd = walk(path, false, &exists);
    int error = 0;
    if (fd < 0 || fstat(fd, &info) || fstatvfs(fd, &system))
        error = errno;
    if (!error && exists)
        error = check_empty(fd);
    if (fd >= 0)
        (void)close(fd);
    service_become_user(service);

    *device = info.st_dev;
    return !error && system.f_flag & ST_RDONLY ? EROFS : error;
}

bool new_directory_create(const struct service *service, const char *path)
{
    bool exists;

    service_become_root();
    mode_t mask = umask(022);
    int fd = walk(path, true, &exists);
    int error = fd < 0 ? errno : check_empty(fd);

    /* Any other user than root has just created the directory, or must take it as it is. */
    if (!error && geteuid() == 0 &&
        (fchown(fd, service->uid, service->gid) || fchmod(fd, 0750) || fsync(fd)))
        error = errno;
    if (fd >= 0)
        (void)close(fd);

    (void)umask(mask);
    service_become_user(service);

    if (error)
        output_file_error("cannot prepare", path, strerror(error));
    return !error;
}

/* --- Checks --- */

static bool is_hidden_by_systemd(const char *path)
{
    return files_is_inside(path, "/home") || files_is_inside(path, "/root") ||
           files_is_inside(path, "/tmp") || files_is_inside(path, "/var/tmp");
}

static bool check_path(const struct service *service, const char *path)
{
    char other[DISK_PATH_SIZE];
    const char *slash = strrchr(path, '/');
    if (!files_absolute(path, true, other))
        return false;

    if (files_is_inside(path, "/dev") && !files_is_inside(path, "/dev/shm"))
        output_error("%s is a device. Format and mount it, and give a directory on it; see "
                     "larder-disks(7), 'Format and mount a disk'",
                     path);
    else if (strcmp(path, other) != 0)
        output_error("cannot use %s, because it leads to %s, and this command follows no links. If "
                     "you mean that directory, give its own path",
                     path, other);
    else if (!conf_edit_can_hold(path) || strstr(path, "..") || strpbrk(path, "*{"))
        output_error("cannot use '%s'. Separate directories with spaces, and write each without "
                     "',', '..', '*' or '{'",
                     path);
    else if (mounts_find_missing(path, other))
        output_error("cannot use %s, because %s is in /etc/fstab, but is not mounted. Run 'mount "
                     "%s' first",
                     path, other, other);
    else if (service->has_unit && is_hidden_by_systemd(path))
        output_error("cannot use %s, because systemd hides that directory from the service. Mount "
                     "the disk below /mnt, /srv or /media",
                     path);
    else if (!disk_rules_is_writable(path, buf_text(&service->writable)))
        output_error("cannot use %s, because systemd does not let the service write there. Mount "
                     "the disk below /mnt, /srv or /media. Alternatively, run 'systemctl "
                     "edit " SERVICE_UNIT "', and add the lines '[Service]' and "
                     "'ReadWritePaths=-%.*s'",
                     path, (int)(slash > path ? (size_t)(slash - path) : strlen(path)), path);
    else if (access(path, F_OK) && errno == EACCES)
        files_report_directory("the service cannot reach", path, EACCES);
    else
        return true;
    return false;
}

static bool lacks_volume(const char *path)
{
    SCOPED_BUF evidence = {};
    buf_addf(&evidence, "%s/" VOLUME_EVIDENCE, path);
    return access(buf_text(&evidence), F_OK) && errno == ENOENT;
}

static bool is_mount_point(const char *path)
{
    SCOPED_BUF parent = {};
    struct stat own, above;
    buf_addf(&parent, "%s/..", path);
    return !stat(path, &own) && !stat(buf_text(&parent), &above) && own.st_dev != above.st_dev;
}

/* Returns whether the directory is on the root file system, or would be created there. */
static bool is_on_root(const char *path)
{
    struct stat own, root;
    bool exists;
    int fd = walk(path, false, &exists);
    if (fd < 0)
        return false;

    bool is_same = !fstat(fd, &own) && !stat("/", &root) && own.st_dev == root.st_dev;
    (void)close(fd);
    return is_same;
}

/* Refuses what remains of a store's directory after its volume was erased. The advice erases
 * nothing, because a store may still need an index or a secret from there. */
static void report_remains(const struct disk_survey *survey, const char *path)
{
    SCOPED_BUF advice = {};
    if (disk_survey_find_disk(survey, path)) /* A replacement must have the old disk's path. */
        buf_adds(&advice, "Move them to another directory, and run this command again");
    else
        buf_addf(&advice, "Give a new directory on that disk instead, such as %s%s", path,
                 is_mount_point(path) ? "/larder" : "-2");
    output_error("cannot use %s, because it still has files that a store keeps beside its volume, "
                 "such as secrets or an index. larder cannot tell whether they are needed. %s",
                 path, buf_text(&advice));
}

/* Explains `error`, which is a result of examine() or of a probe. Returns true if it is 0. */
static bool report_contents(const struct disk_survey *survey, const char *path, int error)
{
    if (error == EEXIST && access(path, R_OK | W_OK))
        output_error(
            "%s has the files of a store, but they belong to another user. If you have reinstalled "
            "this machine, run 'chown -R larder: %s', and then this command again",
            path, path);
    else if (error == EEXIST && lacks_volume(path))
        report_remains(survey, path);
    else if (error == EEXIST)
        output_error("cannot use %s, because it still has the files of a store. To reuse an old "
                     "disk of this store, run 'larder recover %s', erase only what it says that "
                     "you may, and run this command again",
                     path, path);
    else if (error == ENOTEMPTY)
        output_error("cannot use %s, because it is not empty. Give a directory that is empty, or "
                     "that does not exist yet",
                     path);
    else if (error == EROFS && is_on_root(path))
        output_error("cannot use %s, because it is on the root file system, which is read-only. "
                     "Mount the new disk first, and give a container that mount too",
                     path);
    else if (error)
        output_error("cannot use %s: %s%s", path, strerror(error),
                     probe_is_disk_failure(error)
                         ? ". Unmount that disk with 'umount --lazy', and mount a disk that works"
                         : "");
    return !error;
}

/* Refuses the mount point of a disk that has a store's directory. The advice for other directories
 * that are not empty would lead the operator to give that disk up. */
static bool check_no_disk_inside(const struct service *service, const char *path)
{
    SCOPED_BUF inner = {};
    bool has_disk = false;
    DIR *listing = opendir(path);
    for (const struct dirent *entry; listing && !has_disk && (entry = readdir(listing));) {
        dev_t device;
        buf_clear(&inner);
        buf_addf(&inner, "%s/%s", path, entry->d_name);
        has_disk = !inspection_ignores(entry->d_name) &&
                   examine(service, buf_text(&inner), &device) == EEXIST;
    }
    if (listing)
        (void)closedir(listing);

    if (has_disk)
        output_error("cannot use %s, because %s has the files of a store. To keep using that disk, "
                     "give that directory instead",
                     path, buf_text(&inner));
    return !has_disk;
}

/*
 * Compares the new directory, whose file system is `device`, with the surveyed ones. None may
 * contain another. Unless `may_share` is set, the new directory also needs a disk of its own.
 */
static bool check_neighbors(const struct service *service, const struct disk_survey *survey,
                            const char *path, dev_t device, bool may_share)
{
    struct stat root = {};
    const char *sharer = NULL;
    bool has_mounted_neighbor = false;
    (void)stat("/", &root);

    for (const struct surveyed *dir = survey->dirs; dir < survey->dirs + survey->count; dir++) {
        dev_t other = 0;
        if (strcmp(dir->path, path) == 0)
            continue;
        if (files_is_inside(path, dir->path) || files_is_inside(dir->path, path)) {
            output_error("one of %s and %s is inside the other. Give each disk a separate "
                         "directory",
                         path, dir->path);
            return false;
        }

        if (!probe_is_disk_failure(dir->error))
            (void)examine(service, dir->path, &other);
        if (other == device)
            sharer = dir->path;
        has_mounted_neighbor |= other != root.st_dev;
    }

    if (may_share)
        return true;
    if (device == root.st_dev && disk_rules_seems_unmounted(path, has_mounted_neighbor))
        output_error("%s is on the root file system" IF_MEANT, path);
    else if (sharer)
        output_error("%s is on the same file system as %s" IF_MEANT, path, sharer);
    else
        return true;
    return false;
}

bool new_directory_check(const struct service *service, const struct disk_survey *survey,
                         const char *path, bool may_share)
{
    const struct surveyed *dir = disk_survey_find_dir(survey, path);
    dev_t device;
    if (dir && probe_is_disk_failure(dir->error))
        return report_contents(survey, path, dir->error);

    if (!check_path(service, path) || !check_no_disk_inside(service, path))
        return false;

    int error = examine(service, path, &device);
    if (!report_contents(survey, path, error))
        return false;
    return check_neighbors(service, survey, path, device, may_share);
}
