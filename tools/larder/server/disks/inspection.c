/* Reads the membership records of the directories on the command line. */
#include "tools/larder/server/disks/inspection.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "tools/larder/server/disks/bucket_folders.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/server/disks/probe.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/terminal/output.h"

bool inspection_is_listed(const struct option_list *list, const char *path)
{
    char listed[DISK_PATH_SIZE];
    for (size_t i = 0; i < list->count; i++)
        if (files_absolute(list->items[i], true, listed) && strcmp(listed, path) == 0)
            return true;
    return false;
}

/* --- Collecting the paths --- */

/* Rejects a range such as {1...4}. MinIO expands that itself, but here it would become one
 * directory, and a store with one disk. */
static bool check_no_range(const char *typed, const char *path)
{
    const char *brace = strchr(typed, '{');
    const char *dots = brace ? strstr(brace, "...") : NULL;
    if (!dots || !strchr(dots, '}') || access(path, F_OK) == 0)
        return true;

    output_error("%s: larder does not expand ranges. List the directories, or let the shell do "
                 "that, with two dots and no quotes: %.*s%s",
                 typed, (int)(dots - typed), typed, dots + 1);
    return false;
}

/* Adds a directory to the inspection. A directory that is named twice is added once, because
 * --replace usually repeats an argument. `error` is the result of its probe. If that has timed out,
 * symbolic links are not resolved, because that would hang too. */
static bool add_path(struct inspection *inspection, const struct server_options *options,
                     const char *typed, bool replace, int error)
{
    char path[DISK_PATH_SIZE];
    if (!files_absolute(typed, error != ETIMEDOUT, path))
        return false;

    if (inspection_is_listed(&options->forget, path)) {
        output_error("--forget %s: the directory is still listed. Remove it from the command line "
                     "or the configuration file first, or the next start would add it again",
                     path);
        return false;
    }
    if (inspection_is_listed(&options->without, path)) {
        if (replace)
            output_error("%s cannot be given to both --replace and --without", path);
        return !replace;
    }

    if (!check_no_range(typed, path))
        return false;

    /* Compare the directory with those that have been added. */
    for (size_t i = 0; i < inspection->count; i++) {
        struct inspected *dir = &inspection->dirs[i];
        if (strcmp(dir->path, path) == 0) {
            dir->replace = dir->replace || replace;
            return true;
        }
        if (files_is_inside(dir->path, path) || files_is_inside(path, dir->path)) {
            output_error("one of %s and %s is inside the other. %s", dir->path, path,
                         replace ? "Give --replace the same path as in the list of directories"
                                 : "Give separate directories");
            return false;
        }
    }

    if (inspection->count == DISKS_MAX) {
        output_error("there are too many directories; the limit is %d per machine", DISKS_MAX);
        return false;
    }

    struct inspected *dir = &inspection->dirs[inspection->count++];
    *dir = (struct inspected){.fd = -1, .error = error, .replace = replace};
    memcpy(dir->path, path, sizeof dir->path);
    return true;
}

/* The probes run at the same time, so that several disks that hang cost one timeout. */
static bool add_paths(struct inspection *inspection, const struct server_options *options,
                      const struct option_list *list, bool replace)
{
    struct probe *probes = xcalloc(list->count + 1, sizeof *probes);

    for (size_t i = 0; i < list->count && i < DISKS_MAX; i++)
        if (!options_list_has(&options->without, list->items[i]))
            probe_start(&probes[i], list->items[i]);

    bool ok = true;
    for (size_t i = 0; i < list->count; i++) {
        probe_await(&probes[i]);
        if (ok)
            ok = add_path(inspection, options, list->items[i], replace, probes[i].error);
    }

    free(probes);
    return ok;
}

/* --- Examining a directory --- */

/* Returns whether a server on another machine uses the directory over NFS. Other machines do not
 * see the lock on a directory, but they do see that of its volume. */
static bool is_used_over_nfs(int dir_fd)
{
    struct statfs info;
    if (fstatfs(dir_fd, &info) || info.f_type != NFS_SUPER_MAGIC)
        return false;

    int fd = openat(dir_fd, "volume/.larder/lock", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return false;

    bool is_used = flock(fd, LOCK_EX | LOCK_NB) && errno == EWOULDBLOCK;
    (void)close(fd);
    return is_used;
}

/* A line of /proc/locks reads "1: FLOCK  ADVISORY  WRITE PID MAJOR:MINOR:INODE 0 EOF". */
#define EXCLUSIVE_LOCK ": FLOCK  ADVISORY  WRITE "

/* Returns the process that holds an exclusive flock() on `fd`, or 0 if the kernel does not show it,
 * for example because it runs in another container. No system call reports the holder. */
static pid_t find_lock_holder(int fd)
{
    struct stat info;
    if (fstat(fd, &info))
        return 0;

    char file[64];
    (void)snprintf(file, sizeof file, " %02x:%02x:%ju ", major(info.st_dev), minor(info.st_dev),
                   (uintmax_t)info.st_ino);

    FILE *locks = fopen("/proc/locks", "re");
    if (!locks)
        return 0;

    char line[256];
    long holder = 0;
    while (!holder && fgets(line, sizeof line, locks)) {
        const char *kind = strstr(line, EXCLUSIVE_LOCK);
        if (kind && strstr(line, file))
            holder = strtol(kind + strlen(EXCLUSIVE_LOCK), NULL, 10);
    }
    (void)fclose(locks);
    return holder > 0 ? (pid_t)holder : 0;
}

/* Names the process that has locked the directory. A store outlives its terminal, so its user may
 * have no other way to find it. */
static void report_other_server(int dir_fd, const char *path)
{
    pid_t holder = find_lock_holder(dir_fd);
    if (holder)
        output_error("another 'larder server' is using %s. Stop it first, with its service "
                     "manager or with 'kill %d'",
                     path, (int)holder);
    else
        output_error("another 'larder server' is using %s. Stop it first", path);
}

int inspection_open(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool has_lock = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0;
    if (has_lock && !is_used_over_nfs(fd))
        return fd;

    if (has_lock)
        output_error("another server is using %s over NFS. Stop it first. If its machine has "
                     "crashed, wait for the NFS server to release its locks",
                     path);
    else if (fd >= 0 && errno == EWOULDBLOCK)
        report_other_server(fd, path);
    else if (errno == EIO)
        output_error("cannot open %s: %s. If the disk has failed, add '--without %s'", path,
                     strerror(errno), path);
    else
        files_report_directory("cannot open the directory", path, errno);

    if (fd >= 0)
        (void)close(fd);
    return -1;
}

/* A new file system has lost+found, and a crash can leave the record's temporary file, and a job
 * leaves its request. */
bool inspection_ignores(const char *name)
{
    return !strcmp(name, ".") || !strcmp(name, "..") || !strcmp(name, "lost+found") ||
           !strcmp(name, RECORD_FILE ".new") || job_request_is_on_new_disk(name);
}

/* Returns whether the directory is empty enough to become a disk. Afterwards, errno is 0 unless the
 * directory could not be listed. */
static bool is_empty(const struct inspected *dir)
{
    DIR *listing = opendir(dir->path);
    const struct dirent *entry = NULL;
    if (!listing)
        return false;

    while ((entry = readdir(listing))) {
        bool is_allowed = inspection_ignores(entry->d_name) ||
                          (dir->founds_store && bucket_folders_is_one(dir->path, entry->d_name));
        if (!is_allowed)
            break;
    }
    bool empty = !entry;

    (void)closedir(listing);
    errno = 0;
    return empty;
}

static bool check_empty(const struct inspected *dir)
{
    if (is_empty(dir))
        return true;

    if (errno)
        output_file_error("cannot list", dir->path, strerror(errno));
    else if (faccessat(dir->fd, ".minio.sys", F_OK, 0) == 0)
        output_error("%s holds MinIO's data, which larder cannot read and has left untouched. Give "
                     "larder a new volume or an empty directory, start MinIO on this one, and copy "
                     "the objects with 'larder import'; see larder-migration(7)",
                     dir->path);
    else if (faccessat(dir->fd, ".larder/id", F_OK, 0) == 0)
        output_error("%s belongs to a separately started larder-volume. Keep running it with "
                     "larder-volume, or give 'larder server' an empty directory",
                     dir->path);
    else if (faccessat(dir->fd, "volume/.larder/id", F_OK, 0) == 0)
        output_error("%s holds a volume, but no " RECORD_FILE ". If the store was started with "
                     "larder-master and larder-volume, keep using those. Otherwise, restore the "
                     "file, or move the contents away, refill the directory with --replace, and "
                     "check them with 'larder recover DIR' before you erase them",
                     dir->path);
    else
        output_error("%s is not empty, and is not part of a store. Give an empty directory, such "
                     "as %s/larder",
                     dir->path, dir->path);
    return false;
}

/* Refuses to run as root in another user's store, because that user could not use the files that
 * root would create. */
static bool check_owner(const struct inspected *dir)
{
    struct stat info;
    if (fstatat(dir->fd, RECORD_FILE, &info, 0) || info.st_uid == geteuid() || geteuid() != 0)
        return true;

    const struct passwd *owner = getpwuid(info.st_uid);
    if (!owner)
        return true;

    output_error("the store in %s belongs to the user %s. Put 'runuser -u %s --' before the "
                 "command",
                 dir->path, owner->pw_name, owner->pw_name);
    return false;
}

/* Keeps the record if it is the newest so far, and frees it otherwise. Prints an error and returns
 * false if it belongs to another machine than the earlier records. */
static bool add_record(struct inspection *inspection, const struct inspected *dir,
                       struct membership *record)
{
    struct membership *newest = inspection->newest;
    bool fits = !newest || strcmp(newest->machine, record->machine) == 0;
    if (!fits)
        output_error("%s and %s belong to different %s. Mount any disk that is missing, or start "
                     "them separately",
                     inspection->newest_path, dir->path,
                     strcmp(newest->store, record->store) == 0 ? "machines of the store"
                                                               : "stores");

    if (fits && (!newest || record->revision > newest->revision)) {
        inspection->newest = record;
        inspection->newest_path = dir->path;
        record = newest;
    }
    membership_free(record);
    return fits;
}

/*
 * Opens and locks the directory, and reads its record. A directory that is absent, has failed or
 * has no record is no error here.
 */
static bool examine(struct inspection *inspection, struct inspected *dir)
{
    char point[DISK_PATH_SIZE];
    /* check_usable() deals with a directory that cannot be opened because its disk is absent. A
     * bare mount point is often closed to everyone but root. */
    if (probe_is_disk_failure(dir->error) || (access(dir->path, F_OK) && errno == ENOENT) ||
        (dir->error == EACCES && mounts_find_missing(dir->path, point)))
        return true;

    dir->fd = inspection_open(dir->path);
    if (dir->fd < 0)
        return false;

    SCOPED_BUF text = {};
    enum status st = durable_read(dir->fd, RECORD_FILE, &text);
    const char *why = st == ST_CORRUPT ? "it is corrupt" : strerror(errno);
    struct membership *record = NULL;
    if (!st)
        record = membership_parse(buf_text(&text), text.len, dir->id, &why);
    if (st == ST_NOT_FOUND)
        return true;

    if (!record) {
        output_error("cannot read %s/" RECORD_FILE ": %s. If the store has other disks, you can "
                     "start it with '--without %s'",
                     dir->path, why, dir->path);
        return false;
    }

    if (!add_record(inspection, dir, record))
        return false;
    return check_owner(dir);
}

/* Refuses a new directory below a mount point whose disk is not mounted. A store that is already
 * there only gets a warning. */
static bool check_mounted(const struct inspected *dir)
{
    char point[DISK_PATH_SIZE];
    if (!mounts_find_missing(dir->path, point))
        return true;

    if (dir->id[0])
        output_error("warning: %s is in /etc/fstab, but is not mounted. Mounting it would hide the "
                     "objects in %s. Move that directory, or remove the line from /etc/fstab",
                     point, dir->path);
    else
        output_error("cannot use %s, because %s is in /etc/fstab, but is not mounted. Mount it, or "
                     "remove its line from /etc/fstab",
                     dir->path, point);
    return dir->id[0];
}

/* --- Directories without a record --- */

/* Returns the disk that the record has had at this path, or NULL. */
static const struct disk *find_former_disk(const struct membership *record, const char *path)
{
    for (size_t i = 0; record && i < record->disk_count; i++)
        if (record->disks[i].initialized && strcmp(record->disks[i].path, path) == 0)
            return &record->disks[i];
    return NULL;
}

static const char *describe_missing(const struct inspected *dir)
{
    char point[DISK_PATH_SIZE];
    if (dir->error == ETIMEDOUT)
        return "does not respond";
    if (dir->error == EROFS)
        return "is read-only";
    if (probe_is_disk_failure(dir->error))
        return "gives I/O errors";

    if (mounts_find_missing(dir->path, point))
        return "is not mounted";
    if (dir->fd < 0)
        return "does not exist";
    return is_empty(dir) ? "is empty" : "has no " RECORD_FILE;
}

bool inspection_check_new(const struct inspected *dir)
{
    if (probe_is_disk_failure(dir->error)) {
        output_error("cannot use %s, because it %s. Check the disk, and mount it again", dir->path,
                     describe_missing(dir));
        return false;
    }

    if (dir->fd >= 0 && !check_empty(dir))
        return false;
    return check_mounted(dir);
}

/* Accepts a job's request to replace the disk `former`, unless that disk is in another directory.
 */
static bool accept_request(const struct inspection *inspection, const struct inspected *dir,
                           const struct disk *former)
{
    for (size_t i = 0; i < inspection->count; i++)
        if (&inspection->dirs[i] != dir && strcmp(inspection->dirs[i].id, former->id) == 0)
            return false;
    return dir->fd >= 0 && job_request_accept(dir->path, JOB_REQUEST_REPLACE, former->id);
}

/*
 * Checks a directory after all records have been read. If the newest record has a disk at its path,
 * but the directory has no record, it is marked as `missing` unless --replace names it,
 * or it has a request to replace that disk.
 */
static bool check_usable(const struct inspection *inspection, struct inspected *dir)
{
    const struct disk *former = find_former_disk(inspection->newest, dir->path);
    if (former && accept_request(inspection, dir, former))
        dir->replace = true;

    if (dir->id[0])
        return check_mounted(dir);
    if (dir->replace || !former)
        return inspection_check_new(dir);

    dir->missing = describe_missing(dir);
    return true;
}

struct inspection *inspection_run(const struct server_options *options)
{
    struct inspection *inspection = xcalloc(1, sizeof *inspection);

    bool ok = add_paths(inspection, options, &options->dirs, false) &&
              add_paths(inspection, options, &options->replace, true);
    if (ok && !inspection->count) {
        output_error("--without leaves no directory to use");
        ok = false;
    }

    for (size_t i = 0; i < inspection->count && ok; i++)
        ok = examine(inspection, &inspection->dirs[i]);

    /* The newest record is known now, and shows which directories ought to have a record. */
    for (size_t i = 0; i < inspection->count && ok; i++) {
        inspection->dirs[i].founds_store =
            !inspection->newest && !options->token && !options->peers.count;
        ok = check_usable(inspection, &inspection->dirs[i]);
    }

    if (ok)
        return inspection;
    inspection_free(inspection);
    return NULL;
}

void inspection_free(struct inspection *inspection)
{
    for (size_t i = 0; i < inspection->count; i++)
        if (inspection->dirs[i].fd >= 0)
            (void)close(inspection->dirs[i].fd);
    membership_free(inspection->newest);
    free(inspection);
}
