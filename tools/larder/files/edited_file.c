/*
 * Reads a file and replaces it atomically, keeping its owner and permissions.
 *
 * The lock is held on the file's directory. A lock on the file would be lost with each replacement,
 * and could not cover its creation.
 */
#include "tools/larder/files/edited_file.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/files/file_advice.h"
#include "common/base/files/file_writers.h"
#include "tools/larder/files/tree.h"

#define SERVICE_GROUP "larder"
#define ACL           "system.posix_acl_access"
#define SELINUX_LABEL "security.selinux"

enum { LINKS_MAX = 40, LOCK_WAIT_MS = 10000, LOCK_POLL_MS = 10 };

/* Follows symbolic links until `resolved` is not a link. Unlike realpath(), this also follows a
 * link whose target does not exist yet. Sets errno on failure. */
static bool follow_links(char resolved[PATH_MAX], const char *path)
{
    char target[PATH_MAX];
    size_t kept = 0;
    for (int links = 0; links < LINKS_MAX; links++) {
        if ((size_t)snprintf(resolved + kept, PATH_MAX - kept, "%s", path) >= PATH_MAX - kept) {
            errno = ENAMETOOLONG;
            return false;
        }

        ssize_t len = readlink(resolved, target, sizeof target - 1);
        if (len < 0)
            return true;
        target[len] = 0;

        /* A relative target replaces only the last component of the path. */
        kept = *target == '/' ? 0 : (size_t)(tree_name(resolved) - resolved);
        path = target;
    }

    errno = ELOOP;
    return false;
}

static bool lock_directory(struct edited_file *file, struct buf *why)
{
    char copy[PATH_MAX];
    memcpy(copy, file->path, sizeof copy);
    const char *dir = dirname(copy);
    file->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    for (int waited = 0; file->dir_fd >= 0; waited += LOCK_POLL_MS) {
        if (flock(file->dir_fd, LOCK_EX | LOCK_NB) == 0)
            return true;
        if (errno != EWOULDBLOCK || waited >= LOCK_WAIT_MS)
            break;
        (void)usleep(LOCK_POLL_MS * 1000);
    }

    const char *reason;
    if (errno == EWOULDBLOCK)
        reason = "another process has held the lock for 10 seconds; try again";
    else if (errno == EACCES)
        reason = "permission denied; run the command as its owner or as root";
    else
        reason = strerror(errno);
    buf_addf(why, "cannot edit %s: cannot lock the directory %s: %s", file->path, dir, reason);
    return false;
}

bool edited_file_open(struct edited_file *file, const char *path, bool lock, struct buf *why)
{
    *file = (struct edited_file){.dir_fd = -1};
    if (!follow_links(file->path, path)) {
        buf_addf(why, "cannot read %s: %s", path, strerror(errno));
        return false;
    }

    if (lock && !lock_directory(file, why))
        return false;

    file->exists = stat(path, &file->stat) == 0 || errno != ENOENT;
    if (!file->exists)
        return true;
    if (lock && file->stat.st_mode && !S_ISREG(file->stat.st_mode)) {
        buf_addf(why, "cannot edit %s: it is not a regular file", path);
        return false;
    }

    bool is_finished;
    enum status st = file_writers_read(path, &file->content, &is_finished);
    /* Replacing the file would make half a line permanent. */
    if (lock && !is_finished && file->content.len &&
        file->content.data[file->content.len - 1] != '\n') {
        buf_addf(why, "cannot edit %s: another process is writing it. Try again later", path);
        return false;
    }

    if (st)
        buf_addf(why, "cannot read %s: %s", path,
                 st == ST_CORRUPT ? "it is larger than " EDITED_FILE_MAX_TEXT
                                  : file_advice_unreadable(path, errno));
    return !st;
}

/* Gives a new file to the service if root creates it in a directory of another user, or next to the
 * package's configuration files. Sets errno on failure. */
static bool set_new_access(const struct edited_file *file, int fd)
{
    struct stat dir;
    if (fchmod(fd, 0600) || fstat(file->dir_fd, &dir))
        return false;

    if (geteuid() != 0)
        return true;
    if (dir.st_uid != 0)
        return fchown(fd, dir.st_uid, dir.st_gid) == 0;

    bool is_package = faccessat(file->dir_fd, "master.conf", F_OK, 0) == 0 ||
                      faccessat(file->dir_fd, "server.conf", F_OK, 0) == 0;
    const struct group *service = is_package ? getgrnam(SERVICE_GROUP) : NULL;
    if (!service)
        return true;
    if (fchown(fd, 0, service->gr_gid) != 0)
        return false;
    return fchmod(fd, 0640) == 0;
}

/* Gives the file the owner and group of `old`. It calls fchown() only if they differ, because the
 * service's unit forbids that call even if it changes nothing. Sets errno on failure. */
static bool copy_owner(const struct stat *old, int fd)
{
    struct stat info;
    if (fstat(fd, &info) != 0)
        return false;
    if (info.st_uid == old->st_uid && info.st_gid == old->st_gid)
        return true;
    return fchown(fd, old->st_uid, old->st_gid) == 0;
}

/* Copies the old file's owner, SELinux label, ACL and mode. Sets errno on failure. */
static bool copy_access(const struct edited_file *file, int fd)
{
    char value[XATTR_SIZE_MAX];
    if (!copy_owner(&file->stat, fd))
        return false;

    /* If the policy forbids setting the label, the file keeps the default of its directory. */
    ssize_t len = getxattr(file->path, SELINUX_LABEL, value, sizeof value);
    if (len > 0)
        (void)fsetxattr(fd, SELINUX_LABEL, value, (size_t)len, 0);

    len = getxattr(file->path, ACL, value, sizeof value);
    if (len <= 0)
        (void)fremovexattr(fd, ACL); /* The new file may have inherited one. */
    else if (fsetxattr(fd, ACL, value, (size_t)len, 0))
        return false;

    return fchmod(fd, file->stat.st_mode & ALLPERMS) == 0;
}

/* Creates the file `name` with its final owner and mode, and syncs it. Returns 0 or an errno. */
static int write_temporary(const struct edited_file *file, const char *name,
                           const struct buf *content)
{
    (void)unlinkat(file->dir_fd, name, 0); /* A crash may have left it behind. */
    int fd = openat(file->dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;

    bool ok = file->exists ? copy_access(file, fd) : set_new_access(file, fd);
    for (size_t at = 0; ok && at < content->len;) {
        ssize_t written = write(fd, content->data + at, content->len - at);
        ok = written > 0;
        at += (size_t)written;
    }

    int error = 0;
    if (!ok || fsync(fd) != 0)
        error = errno;
    if (close(fd) != 0 && !error)
        error = errno;
    return error;
}

static const char *advice(int error)
{
    if (error == EACCES || error == EPERM)
        return ". Run the command as root, or as the owner of the file and its directory";
    if (error == EBUSY)
        return ". A file that is a mount point cannot be replaced; mount its directory instead";
    return "";
}

bool edited_file_replace(const struct edited_file *file, const struct buf *content, struct buf *why)
{
    if (content->len > EDITED_FILE_MAX) {
        buf_addf(why, "cannot write %s: it would be larger than " EDITED_FILE_MAX_TEXT, file->path);
        return false;
    }

    const char *name = tree_name(file->path);
    char temporary[NAME_MAX + 1];
    (void)snprintf(temporary, sizeof temporary, ".%.200s.larder-new", name);

    int error = write_temporary(file, temporary, content);
    if (!error && renameat(file->dir_fd, temporary, file->dir_fd, name))
        error = errno;
    if (error) {
        (void)unlinkat(file->dir_fd, temporary, 0);
        buf_addf(why, "cannot write %s: %s%s", file->path, strerror(error), advice(error));
        return false;
    }

    if (fsync(file->dir_fd) == 0)
        return true;
    buf_addf(why,
             "%s was changed, but a power failure may undo that: cannot sync its directory: %s",
             file->path, strerror(errno));
    return false;
}

void edited_file_close(struct edited_file *file)
{
    if (file->dir_fd >= 0)
        (void)close(file->dir_fd);
    buf_free(&file->content);
}
