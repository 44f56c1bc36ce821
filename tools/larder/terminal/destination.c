/*
 * Writes a download to a file, a device or standard output. A regular file is written under a
 * temporary name, and is renamed when it is complete.
 */
#include "tools/larder/terminal/destination.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

bool destination_fail(struct destination *output, const char *what)
{
    output->full = errno == ENOSPC || errno == EDQUOT;
    output_file_error(what, output->shown, strerror(errno));
    return false;
}

/* Creates the temporary file in the destination's directory, so that the rename stays within one
 * file system. Its name starts with the destination's name, unless that is too long. It gets the
 * permissions of the file that it replaces, so that a private file stays private. */
static bool open_temp(struct destination *output)
{
    uint32_t suffix;
    size_t name_len = strlen(tree_name(output->file));
    size_t len = strlen(output->file) - (name_len > NAME_MAX / 2 ? name_len : 0);
    if (getrandom(&suffix, sizeof suffix, 0) < 0)
        return destination_fail(output, "could not write");
    char *temp = xasprintf("%.*s.larder-%08" PRIx32, (int)len, output->file, suffix);

    struct stat old;
    bool replaces =
        fstatat(output->dir, output->file, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode);
    mode_t mode = replaces ? old.st_mode & 0777 : 0666;
    output->fd = openat(output->dir, temp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (output->fd < 0) {
        free(temp);
        return destination_fail(output, "could not create a temporary file for");
    }
    output->temp = temp;

    /* openat() has applied the umask to the mode. Restore the old file's exact mode only if its
     * owner and group can be preserved, because the same mode could otherwise give access to
     * different users. */
    if (replaces && fchown(output->fd, old.st_uid, old.st_gid) == 0)
        (void)fchmod(output->fd, mode);
    return true;
}

/* Returns the descriptor that a path such as /dev/stdout or /dev/fd/3 names, or -1. */
static int named_descriptor(const char *file)
{
    uint64_t fd;
    if (strcmp(file, "/dev/stdout") == 0)
        return STDOUT_FILENO;
    if (strcmp(file, "/dev/stderr") == 0)
        return STDERR_FILENO;

    bool has_number = decimal_parse(text_after_prefix(file, "/dev/fd/"), &fd) ||
                      decimal_parse(text_after_prefix(file, "/proc/self/fd/"), &fd);
    return has_number && fd <= INT_MAX ? (int)fd : -1;
}

bool destination_open(struct destination *output, const char *file, int dir, const char *name)
{
    struct stat info;
    *output = (struct destination){.fd = -1, .dir = AT_FDCWD, .shown = file};
    if (name) {
        output->dir = dir;
        output->file = xstrdup(name);
        return open_temp(output);
    }

    if (strcmp(file, "-") == 0) {
        output->fd = STDOUT_FILENO;
        output->shown = "standard output";
        return true;
    }

    /* Write directly if the path names an inherited descriptor of a regular file. A rename would
     * discard whatever else the shell writes to that file. */
    int inherited = named_descriptor(file);
    if (inherited >= 0 && fstat(inherited, &info) == 0 && S_ISREG(info.st_mode)) {
        output->fd = fcntl(inherited, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
        if (output->fd < 0)
            return destination_fail(output, "could not open");
        return true;
    }

    output->file = realpath(file, NULL);
    if (!output->file)
        output->file = xstrdup(file);

    if (stat(output->file, &info) != 0 || S_ISREG(info.st_mode))
        return open_temp(output);

    output->fd = open(output->file, O_WRONLY | O_CLOEXEC);
    if (output->fd < 0)
        return destination_fail(output, "could not open");
    return true;
}

void destination_close(struct destination *output)
{
    if (output->temp)
        (void)unlinkat(output->dir, output->temp, 0);
    if (output->fd > STDERR_FILENO)
        (void)close(output->fd);
    free(output->temp);
    free(output->file);
}

bool destination_write(struct destination *output, const char *data, size_t len)
{
    while (len) {
        ssize_t n = write(output->fd, data, len);
        if (n < 0 && errno == EINTR && !interrupt_seen())
            continue;
        if (n < 0 && interrupt_seen())
            return false;
        if (n < 0)
            return destination_fail(output, "could not write to");

        data += n;
        len -= (size_t)n;
        output->written += (uint64_t)n;
        if (len && interrupt_seen()) /* A signal has cut the write short. */
            return false;
    }
    return true;
}

bool destination_show(struct destination *output, const char *data, size_t len)
{
    SCOPED_BUF shown = {};
    uint64_t before = output->written;
    if (data)
        control_filter_add(&output->filter, data, len, &shown);
    else
        control_filter_end(&output->filter, &shown);

    bool good = destination_write(output, shown.data, shown.len);
    output->written = before + len; /* This includes bytes that the filter has buffered. */
    return good;
}

bool destination_can_rewind(const struct destination *output)
{
    return output->temp || output->written == 0;
}

bool destination_rewind(struct destination *output)
{
    if (output->written == 0)
        return true;
    if (!output->temp)
        return false;
    if (ftruncate(output->fd, 0) != 0 || lseek(output->fd, 0, SEEK_SET) < 0)
        return destination_fail(output, "could not truncate");
    output->written = 0;
    return true;
}

static int rename_temp(const struct destination *output)
{
    int dir = output->dir;
    if (!output->only_creates)
        return renameat(dir, output->temp, dir, output->file);

    int result = renameat2(dir, output->temp, dir, output->file, RENAME_NOREPLACE);
    if (!result || errno != EINVAL)
        return result;

    /* NFS and some FUSE file systems lack that flag. */
    if (!faccessat(dir, output->file, F_OK, AT_SYMLINK_NOFOLLOW)) {
        errno = EEXIST;
        return -1;
    }
    return renameat(dir, output->temp, dir, output->file);
}

bool destination_finish(struct destination *output)
{
    if (!output->temp)
        return true;

    int failed = close(output->fd);
    output->fd = -1;
    if (failed || rename_temp(output) != 0)
        return destination_fail(output, "could not save");

    free(output->temp);
    output->temp = NULL;
    return true;
}
