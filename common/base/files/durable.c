/*
 * This file replaces small files and whole directories in such a way that a crash at any point
 * leaves either the old or the new version. The exception is a directory on a file system that
 * cannot exchange two names; see swap_exchange().
 *
 * The order of the system calls matters. The content is synced before the rename, because a power
 * loss could otherwise leave an empty file under the final name. The directory is synced after the
 * rename, because ext4 and XFS could otherwise lose the rename. A failed fsync() is never retried:
 * the kernel may have dropped the dirty pages, and a second call would then report success.
 */
#include "common/base/files/durable.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"

/* This limit keeps a wrong path, such as a device given as a config file, from exhausting
 * memory. */
enum { READ_MAX = 1024 * 1024 };

/* Writes all of the data, but does not sync it. A write() that returns 0 counts as an error,
 * because retrying it could loop forever. */
enum status durable_write_all(int fd, const char *data, size_t len)
{
    while (len) {
        ssize_t n = write(fd, data, len);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? status_of_errno(errno) : ST_IO;

        data += n;
        len -= (size_t)n;
    }
    return ST_OK;
}

/* O_NOFOLLOW keeps a symbolic link with the temporary file's name from redirecting the write. A
 * name that is too long is rejected, because a truncated temporary name could collide with that of
 * another file. */
enum status durable_write(int dir_fd, const char *name, const void *data, size_t len)
{
    char temp[256];
    if (snprintf(temp, sizeof temp, "%s.new", name) >= (int)sizeof temp)
        return ST_INTERNAL;

    int fd = openat(dir_fd, temp, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0644);
    if (fd < 0)
        return status_of_errno(errno);

    enum status st = durable_write_all(fd, data, len);
    if (!st && fsync(fd))
        st = status_of_errno(errno);
    if (close(fd) && !st)
        st = status_of_errno(errno);

    if (!st && renameat(dir_fd, temp, dir_fd, name))
        st = status_of_errno(errno);
    if (st) {
        (void)unlinkat(dir_fd, temp, 0);
        return st;
    }

    if (fsync(dir_fd))
        return status_of_errno(errno);
    return ST_OK;
}

enum status durable_read(int dir_fd, const char *name, struct buf *out)
{
    return durable_read_limited(dir_fd, name, READ_MAX, out);
}

enum status durable_read_limited(int dir_fd, const char *name, size_t limit, struct buf *out)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return status_of_errno(errno);

    enum status st = ST_OK;
    char chunk[4096];
    for (;;) {
        ssize_t n = read(fd, chunk, sizeof chunk);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            st = status_of_errno(errno);
        if (n <= 0)
            break;

        buf_add(out, chunk, (size_t)n);
        if (out->len > limit) {
            st = ST_CORRUPT;
            break;
        }
    }

    (void)close(fd);
    return st;
}

enum status durable_mkdir(int dir_fd, const char *name)
{
    if (mkdirat(dir_fd, name, 0755) == 0)
        return fsync(dir_fd) ? status_of_errno(errno) : ST_OK;
    if (errno != EEXIST)
        return status_of_errno(errno);

    /* mkdirat() also fails with EEXIST if the name belongs to a file. */
    struct stat info;
    if (fstatat(dir_fd, name, &info, 0))
        return status_of_errno(errno);
    return S_ISDIR(info.st_mode) ? ST_OK : ST_IO;
}

/* This function uses flock(), because an fcntl() lock is lost as soon as the process closes any
 * descriptor of the file. The lock file is never removed. If it were, one process could lock the
 * removed file while another locks a new one. */
int durable_lock(int dir_fd, const char *name, enum status *st)
{
    int fd = openat(dir_fd, name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0644);
    if (fd < 0) {
        *st = status_of_errno(errno);
        return -1;
    }

    if (flock(fd, LOCK_EX | LOCK_NB)) {
        *st = errno == EWOULDBLOCK ? ST_LOCKED : status_of_errno(errno);
        (void)close(fd);
        return -1;
    }

    *st = ST_OK;
    return fd;
}

/* getentropy() waits until the kernel's random generator is seeded. An unseeded generator could
 * give two disks the same identity, and they would then be treated as one disk. */
enum status durable_new_identity(char id[IDENTITY_SIZE + 1])
{
    unsigned char bytes[IDENTITY_SIZE / 2];
    if (getentropy(bytes, sizeof bytes))
        return ST_IO;
    hex_encode(id, bytes, sizeof bytes);
    return ST_OK;
}

/* --- Replacing a directory --- */

/* Syncs a file or a directory. */
static enum status sync_path(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return status_of_errno(errno);
    enum status st = fsync(fd) == 0 ? ST_OK : status_of_errno(errno);
    (void)close(fd);
    return st;
}

enum status swap_sync_files(const char *dir)
{
    DIR *list = opendir(dir);
    if (!list)
        return status_of_errno(errno);

    enum status st = ST_OK;
    const struct dirent *entry;
    while (!st && (entry = readdir(list))) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;

        char *path = xasprintf("%s/%s", dir, entry->d_name);
        st = sync_path(path);
        free(path);
    }

    (void)closedir(list);
    if (st)
        return st;

    return sync_path(dir);
}

/* dirname() may modify its argument, so it is given a copy. */
enum status swap_sync_parent(const char *path)
{
    char *copy = xstrdup(path);
    enum status st = sync_path(dirname(copy));
    free(copy);
    return st;
}

/* Some file systems do not support RENAME_EXCHANGE, so the fallback uses two renames. A crash
 * between the two leaves the old directory at `old`, the new one at `path`, and nothing at
 * `dir`. */
bool swap_exchange(const char *dir, const char *path, const char *old)
{
    bool exchanged = renameat2(AT_FDCWD, path, AT_FDCWD, dir, RENAME_EXCHANGE) == 0;
    if (exchanged && rename(path, old) == 0)
        return true;

    int err = errno;
    /* If the exchange succeeded but the rename failed, the old directory is now at `path`. Exchange
     * the two again to restore their names. */
    if (exchanged) {
        (void)renameat2(AT_FDCWD, path, AT_FDCWD, dir, RENAME_EXCHANGE);
    } else if (rename(dir, old) == 0) {
        if (rename(path, dir) == 0)
            return true;
        err = errno;
        (void)rename(old, dir);
    } else {
        err = errno;
    }

    errno = err;
    return false;
}
