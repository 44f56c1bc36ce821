/*
 * Appends lines to the files of the access log, and rotates the files. A file is opened for each
 * batch of lines, so an operator may move or delete it at any time.
 */
#include "master/access_log/files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/files/durable.h"

enum { GENERATIONS = 4, NAME_SIZE = 64 };

/* Creates the directory only before its first use. If it vanishes later, it may have been on a disk
 * that is no longer mounted. */
bool log_directory_open(struct log_directory *directory)
{
    if (directory->fd >= 0)
        return true;

    if (!directory->has_opened) {
        if (mkdir(directory->path, 0750) && errno != EEXIST)
            return false;
    }

    directory->fd = open(directory->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    directory->has_opened |= directory->fd >= 0;
    return directory->fd >= 0;
}

/* Returns true also if the free space is unknown. Sets errno if it returns false. */
static bool has_space(int directory, uint64_t needed)
{
    struct statvfs info;
    if (fstatvfs(directory, &info) || !info.f_blocks ||
        (uint64_t)info.f_bavail * info.f_frsize >= needed)
        return true;
    errno = ENOSPC;
    return false;
}

/* Renames NAME to NAME.1, NAME.1 to NAME.2, and so on, which discards the oldest generation. */
static bool rotate(int directory, const char *name)
{
    for (int generation = GENERATIONS - 1; generation > 0; generation--) {
        char from[NAME_SIZE], to[NAME_SIZE];
        (void)snprintf(from, sizeof from, "%s.%d", name, generation - 1);
        (void)snprintf(to, sizeof to, "%s.%d", name, generation);
        if (renameat(directory, generation > 1 ? from : name, directory, to) && errno != ENOENT)
            return false;
    }
    return true;
}

/* Appends as many lines as fit within `limit`, or at least one to an empty file. Returns their
 * length, 0 if the file is full, or -1 on failure. A power loss may have left an incomplete line,
 * which is ended first. */
static ssize_t fill(int fd, uint64_t limit, const char *lines, size_t len)
{
    struct stat info;
    char last = '\n';
    if (fstat(fd, &info))
        return -1;
    if (info.st_size && pread(fd, &last, 1, info.st_size - 1) < 0)
        return -1;

    /* Find the end of the last line that fits. */
    uint64_t used = (uint64_t)info.st_size + (last != '\n');
    uint64_t space = used < limit ? limit - used : 0;
    const char *end = memrchr(lines, '\n', space < len ? (size_t)space : len);
    if (!end && !used)
        end = memchr(lines, '\n', len);
    if (!end)
        return 0;

    enum status st = ST_OK;
    if (last != '\n')
        st = durable_write_all(fd, "\n", 1);
    if (!st)
        st = durable_write_all(fd, lines, (size_t)(end + 1 - lines));
    if (!st)
        return end + 1 - lines;

    /* Remove whatever the failed write has left. */
    int error = errno;
    (void)!ftruncate(fd, info.st_size);
    errno = error;
    return -1;
}

/* Returns the number of bytes written, which is 0 after a rotation, or -1 on failure. */
static ssize_t append_some(int directory, const struct log_series *series, const char *lines,
                           size_t len)
{
    int fd =
        openat(directory, series->name, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0640);
    if (fd < 0)
        return -1;

    ssize_t written = fill(fd, series->size / GENERATIONS, lines, len);
    int error = errno;
    (void)close(fd);
    errno = error;

    if (written)
        return written;

    /* Not even one line fits into the file. */
    return rotate(directory, series->name) ? 0 : -1;
}

size_t log_series_append(struct log_directory *directory, const struct log_series *series,
                         const char *lines, size_t len)
{
    if (!log_directory_open(directory))
        return 0;
    if (!has_space(directory->fd, series->floor + len))
        return 0;

    size_t done = 0;
    while (done < len) {
        ssize_t written = append_some(directory->fd, series, lines + done, len - done);
        if (written < 0) {
            int error = errno;
            (void)close(directory->fd); /* The operator may replace the directory. */
            directory->fd = -1;
            errno = error;
            break;
        }
        done += (size_t)written;
    }
    return done;
}
