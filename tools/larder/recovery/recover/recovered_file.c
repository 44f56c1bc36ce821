/* The system calls that bring a file from an old disk into a volume. See recovered_file.h. */
#include "tools/larder/recovery/recover/recovered_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/format/objects/part_stub.h"
#include "tools/larder/recovery/recover/live_disks.h"
#include "tools/larder/terminal/interrupt.h"

#define ATTRIBUTE_PREFIX "user.larder."

enum { CHUNK = 128 * 1024, ATTRIBUTES_MAX = 8192 };

/* Closes *fd if it is open, and sets it to `next`. Keeps errno. */
static void replace_fd(int *fd, int next)
{
    int error = errno;
    if (*fd >= 0)
        (void)close(*fd);
    *fd = next;
    errno = error;
}

static const char *name_of(const struct recovered_file *file)
{
    return strrchr(buf_text(&file->path), '/') + 1;
}

/* Opens the directory of the file's path below `dir`, or returns -1. */
static int open_parent(const struct recovered_file *file, int dir, bool creates)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    int fd = openat(dir, ".", flags);
    for (const char *at = buf_text(&file->path), *end; fd >= 0 && (end = strchr(at, '/'));
         at = end + 1) {
        char name[NAME_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)(end - at), at);
        if (!*name)
            continue;

        if (creates && durable_mkdir(fd, name))
            replace_fd(&fd, -1);
        else
            replace_fd(&fd, openat(fd, name, flags));
    }
    return fd;
}

/* Reads the source at an offset. If the source is a stub, its bytes come from the shared file. */
static ssize_t read_chunk(const struct recovered_file *file, char chunk[CHUNK], off_t at)
{
    if (file->shared < 0)
        return pread(file->source, chunk, CHUNK, at);

    off_t left = file->stat.st_size - at;
    return pread(file->shared, chunk, left < CHUNK ? (size_t)left : CHUNK, (off_t)file->base + at);
}

/* Computes the MD5 of the source, and also writes its bytes to `to` unless that is -1. */
static int transfer(const struct recovered_file *file, int to, char hex[MD5_HEX + 1])
{
    char chunk[CHUNK];
    struct md5 *md5 = md5_new();
    int error = md5 ? 0 : ENOTSUP; /* OpenSSL may lack MD5. */
    ssize_t len;

    for (off_t at = 0; !error && (len = read_chunk(file, chunk, at)); at += len) {
        if (len < 0 || (to >= 0 && durable_write_all(to, chunk, (size_t)len)))
            error = errno;
        else if (interrupt_seen())
            error = EINTR;
        else
            md5_update(md5, chunk, (size_t)len);
    }

    if (!error && md5_finish_hex(md5, hex))
        error = ENOTSUP;
    md5_free(md5);
    return error;
}

int recovered_file_read(struct recovered_file *file, int dir)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;

    /* `source` holds the file's directory until the file itself is open. */
    replace_fd(&file->source, open_parent(file, dir, false));
    if (file->source >= 0)
        replace_fd(&file->source, openat(file->source, name_of(file), flags));
    if (file->source < 0 || fstat(file->source, &file->stat))
        return errno;
    (void)fcntl(file->source, F_SETFL, O_NOATIME);
    if (!S_ISREG(file->stat.st_mode))
        return EINVAL;

    replace_fd(&file->shared, -1);
    int error = part_stub_follow(dir, buf_text(&file->path), file->source,
                                 (uint64_t)file->stat.st_size, &file->shared, &file->base);
    if (error)
        return error;
    return transfer(file, -1, file->md5);
}

/* Copies larder's attributes. The object may have been unlinked since the old disk left, so the
 * index decides whether the copy gets that mark. */
static int copy_attributes(int from, int to, bool is_unlinked)
{
    static const char unlinked[] = ATTRIBUTE_PREFIX "unlinked";
    char names[ATTRIBUTES_MAX], value[ATTRIBUTES_MAX];
    ssize_t total = flistxattr(from, names, sizeof names);
    if (total < 0 && errno != EOPNOTSUPP)
        return errno;

    for (const char *name = names; name - names < total; name += strlen(name) + 1) {
        if (strncmp(name, ATTRIBUTE_PREFIX, strlen(ATTRIBUTE_PREFIX)) != 0 ||
            !strcmp(name, unlinked) || !strcmp(name, PART_STUB_ATTRIBUTE))
            continue;
        ssize_t len = fgetxattr(from, name, value, sizeof value);
        if (len < 0 || fsetxattr(to, name, value, (size_t)len, 0))
            return errno;
    }

    if (is_unlinked && fsetxattr(to, unlinked, "1", 1, 0) && errno != EOPNOTSUPP)
        return errno;
    return 0;
}

/* Creates the directories and the empty copy as the owner of the disk's directory. setfsuid()
 * affects only the calling thread. */
static int create_copy(struct recovered_file *file, const struct live_disk *disk)
{
    gid_t gid = (gid_t)setfsgid(disk->stat.st_gid);
    uid_t uid = (uid_t)setfsuid(disk->stat.st_uid);

    replace_fd(&file->parent, open_parent(file, disk->fd, true));
    if (file->parent >= 0)
        replace_fd(&file->copy, openat(file->parent, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC,
                                       0600 | (file->stat.st_mode & 0044)));
    int error = file->parent < 0 || file->copy < 0 ? errno : 0;

    (void)setfsuid(uid);
    (void)setfsgid(gid);
    return error;
}

int recovered_file_copy(struct recovered_file *file, const struct live_disk *disk, bool is_unlinked)
{
    const struct timespec times[2] = {file->stat.st_mtim, file->stat.st_mtim};
    char md5[MD5_HEX + 1] = "";
    int error = create_copy(file, disk);
    if (!error)
        error = transfer(file, file->copy, md5);
    if (!error)
        error = copy_attributes(file->source, file->copy, is_unlinked);
    if (error)
        return error;

    if (strcmp(md5, file->md5) != 0) /* A failing disk can return other bytes on each read. */
        return EIO;
    if (futimens(file->copy, times) || fsync(file->copy))
        return errno;
    return 0;
}

int recovered_file_link(struct recovered_file *file)
{
    const char *name = name_of(file);
    char copy[32];
    (void)snprintf(copy, sizeof copy, "/proc/self/fd/%d", file->copy);

    if (file->replaces)
        (void)unlinkat(file->parent, name, 0);
    if (linkat(AT_FDCWD, copy, file->parent, name, AT_SYMLINK_FOLLOW))
        return errno;
    return 0;
}

int recovered_file_withdraw(struct recovered_file *file)
{
    const char *name = name_of(file);
    struct stat ours, named;
    if (fstat(file->copy, &ours) || fstatat(file->parent, name, &named, AT_SYMLINK_NOFOLLOW) ||
        ours.st_ino != named.st_ino)
        return 0;

    if (unlinkat(file->parent, name, 0) || fsync(file->parent))
        return errno;
    return 0;
}

void recovered_file_close(struct recovered_file *file)
{
    replace_fd(&file->source, -1);
    replace_fd(&file->copy, -1);
    replace_fd(&file->shared, -1);
    replace_fd(&file->parent, -1);
    buf_free(&file->path);
    *file = RECOVERED_FILE_INIT;
}
