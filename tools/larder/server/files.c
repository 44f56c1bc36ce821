/* Reads, writes, renames and deletes the files of `larder server`, and normalizes typed paths. */
#include "tools/larder/server/files.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/file_advice.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/terminal/output.h"

/* A file that cannot be examined counts as existing, so that it is never created again. */
bool files_exist(const struct disk *disk, const char *name)
{
    return faccessat(disk->fd, name, F_OK, 0) == 0 || errno != ENOENT;
}

bool files_are_covered(const struct disk *disk)
{
    struct stat opened, named;
    return !fstat(disk->fd, &opened) && !stat(disk->path, &named) &&
           (opened.st_dev != named.st_dev || opened.st_ino != named.st_ino);
}

bool files_exist_at_path(const struct disk *disk, const char *name)
{
    char path[DISK_PATH_SIZE + NAME_MAX + 1];
    (void)snprintf(path, sizeof path, "%s/%s", disk->path, name);
    return access(path, F_OK) == 0;
}

bool files_read(const struct disk *disk, const char *name, struct buf *out)
{
    buf_clear(out);
    return durable_read(disk->fd, name, out) == ST_OK;
}

static bool has_content(const struct disk *disk, const char *name, const struct buf *content)
{
    SCOPED_BUF old = {};
    return files_read(disk, name, &old) && buf_equal(&old, content);
}

/* Returns a descriptor for the directory that contains the file, or -1. It creates that directory
 * if necessary. */
static int open_parent(const struct disk *disk, const char *name)
{
    char parent[NAME_MAX + 1] = ".";
    const char *slash = strchr(name, '/');
    if (slash) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
        if (durable_mkdir(disk->fd, parent))
            return -1;
    }

    return openat(disk->fd, parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* The umask makes a private file unreadable for others from the moment of its creation. */
bool files_write(const struct disk *disk, const char *name, const struct buf *content,
                 enum file_access access)
{
    if (has_content(disk, name, content))
        return true;

    const char *slash = strchr(name, '/');
    int parent = open_parent(disk, name);
    mode_t mask = umask(0077);
    if (access == FILE_PUBLIC)
        (void)umask(mask);

    bool ok = parent >= 0;
    if (ok)
        ok = !durable_write(parent, slash ? slash + 1 : name, buf_text(content), content->len);
    if (!ok)
        output_error("cannot write %s/%s: %s", disk->path, name, strerror(errno));

    (void)umask(mask);
    if (parent >= 0)
        (void)close(parent);
    return ok;
}

bool files_are_same(int fd, const char *name, int other_fd, const char *other_name)
{
    struct stat info, other;
    return !fstatat(fd, name, &info, 0) && !fstatat(other_fd, other_name, &other, 0) &&
           info.st_dev == other.st_dev && info.st_ino == other.st_ino;
}

void files_remove_generated(const struct disk *disk, const char *name, const char *own_path)
{
    if (!faccessat(disk->fd, name, F_OK, 0) && !files_are_same(disk->fd, name, AT_FDCWD, own_path))
        (void)unlinkat(disk->fd, name, 0);
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

bool files_remove_directory(const struct disk *disk, const char *name)
{
    enum { OPEN_DIRECTORIES = 8 };
    char path[DISK_PATH_SIZE + NAME_MAX + 1];
    (void)snprintf(path, sizeof path, "%s/%s", disk->path, name);
    if (!files_exist(disk, name))
        return true;

    if (!nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) && !fsync(disk->fd))
        return true;
    output_error("cannot delete %s: %s", path, strerror(errno));
    return false;
}

bool files_rename(const struct disk *disk, const char *from, const char *to)
{
    if (!renameat(disk->fd, from, disk->fd, to) && !fsync(disk->fd))
        return true;
    output_error("cannot rename %s/%s to %s: %s", disk->path, from, to, strerror(errno));
    return false;
}

bool files_set_aside(const struct disk *disk, const char *name)
{
    char old[NAME_MAX + 1], older[NAME_MAX + 1];
    (void)snprintf(older, sizeof older, "%s.old-%" PRIu64, name, loop_wall_ms());
    (void)snprintf(old, sizeof old, "%s.old", name);
    if (!files_exist(disk, name))
        return true;

    if (files_exist(disk, old) && !files_rename(disk, old, older))
        return false;
    if (!files_rename(disk, name, old))
        return false;

    say("%s/%s is out of date, and was renamed to %s.\n", disk->path, name, old);
    return true;
}

/* --- Paths --- */

bool files_create_directory(const char *path)
{
    char part[DISK_PATH_SIZE];
    for (size_t len = 0; path[len];) {
        len += 1 + strcspn(path + len + 1, "/");
        (void)snprintf(part, sizeof part, "%.*s", (int)len, path);
        if (access(part, F_OK) == 0)
            continue;

        if (mkdir(part, 0755) || swap_sync_parent(part)) {
            files_report_directory("cannot create the directory", part, errno);
            return false;
        }
    }
    return true;
}

bool files_is_newer(const char *path, const char *other)
{
    struct stat a, b;
    if (stat(path, &a))
        return false;
    if (stat(other, &b))
        return true;

    return a.st_mtime > b.st_mtime ||
           (a.st_mtime == b.st_mtime && a.st_mtim.tv_nsec > b.st_mtim.tv_nsec);
}

/* Appends one component to an absolute path, in which the root is "". */
static void add_component(struct buf *path, const char *name, size_t len, bool resolve)
{
    char real[PATH_MAX];
    if (len == 0 || (len == 1 && *name == '.'))
        return;

    buf_addf(path, "/%.*s", (int)len, name);
    if (resolve && realpath(buf_text(path), real)) {
        buf_clear(path);
        buf_adds(path, real[1] ? real : "");
    }
}

/* A path is stored in JSON and in quotes in client.conf, which restricts its characters. */
static bool is_storable(const char *path)
{
    for (size_t len = strlen(path), n; len; path += n, len -= n) {
        if ((unsigned char)*path < ' ' || *path == '"')
            return false;
        n = text_utf8(path, len);
        if (!n)
            return false;
    }
    return true;
}

const char *files_make_absolute(const char *typed, bool resolve, char path[DISK_PATH_SIZE])
{
    char here[PATH_MAX] = "";
    SCOPED_BUF full = {};
    const char *why = NULL;
    if (*typed != '/' && !getcwd(here, sizeof here))
        why = "the current directory does not exist any more";

    buf_adds(&full, strcmp(here, "/") == 0 ? "" : here);
    for (const char *at = typed; *at && full.len < DISK_PATH_SIZE;) {
        size_t len = strcspn(at, "/");
        add_component(&full, at, len, resolve);
        at += len + (at[len] == '/');
    }

    if (!*typed)
        why = "the path is empty";
    else if (full.len >= DISK_PATH_SIZE)
        why = "the path is longer than 1023 bytes";
    else if (!is_storable(buf_text(&full)))
        why = "a path must be UTF-8, without control characters or double quotes";

    if (!why)
        (void)snprintf(path, DISK_PATH_SIZE, "%s", full.len ? buf_text(&full) : "/");
    return why;
}

bool files_is_in_memory(const char *path)
{
    struct statfs system;
    return !statfs(path, &system) && system.f_type == TMPFS_MAGIC;
}

bool files_is_inside(const char *path, const char *top)
{
    if (*path != '/' || *top != '/')
        return false;

    size_t len = strlen(top);
    while (len && top[len - 1] == '/')
        len--;
    return strncmp(path, top, len) == 0 && (!path[len] || path[len] == '/');
}

bool files_absolute(const char *typed, bool resolve, char path[DISK_PATH_SIZE])
{
    const char *why = files_make_absolute(typed, resolve, path);
    if (why)
        output_file_error("cannot use", file_advice_secret_name(typed), why);
    return !why;
}

void files_report_directory(const char *what, const char *path, int err)
{
    SCOPED_BUF cause = {}, remedy = {};
    if (err == EACCES && file_advice_directory(path, NULL, ST_IO, &cause, &remedy))
        buf_addf(&cause, ". To correct that, %s", buf_text(&remedy));
    output_file_error(what, path, cause.len ? buf_text(&cause) : strerror(err));
}
