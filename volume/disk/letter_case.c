/*
 * Compares file names exactly on a file system that ignores their case (see letter_case.h). Only a
 * directory's listing shows how a name was spelled when it was created.
 *
 * Each call holds a lock from its comparison until its system call has returned. Otherwise, two
 * writes could both find a name unused, or a listing could miss a file that is being replaced.
 */
#include "volume/disk/letter_case.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

bool letter_case_is_ignored(int root)
{
    struct stat info;
    return fstatat(root, ".LARDER", &info, AT_SYMLINK_NOFOLLOW) == 0;
}

/* --- The locks --- */

/* The device number selects a lock, so that a hung disk is unlikely to delay another one. */
enum { LOCKS = 61 };
static pthread_mutex_t locks[LOCKS];

static void init_locks(void)
{
    for (size_t i = 0; i < LOCKS; i++)
        (void)pthread_mutex_init(&locks[i], NULL);
}

/* Returns NULL and sets errno on failure. */
static pthread_mutex_t *lock_disk(int dir)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct stat info;
    if (fstat(dir, &info))
        return NULL;

    (void)pthread_once(&once, init_locks);
    pthread_mutex_t *lock = &locks[info.st_dev % LOCKS];
    (void)pthread_mutex_lock(lock);
    return lock;
}

/* Returns `result`, and keeps errno. `lock` may be NULL. */
static int unlock_disk(pthread_mutex_t *lock, int result)
{
    int err = errno;
    if (lock)
        (void)pthread_mutex_unlock(lock);
    errno = err;
    return result;
}

/* --- Comparing names --- */

/* Returns `if_other` if the directory `parent` has the `len` bytes at `name` only in another case.
 * Otherwise returns 0, or the errno of a failure. */
static int check_name(int dir, const char *parent, const char *name, size_t len, int if_other)
{
    DIR *list = disk_list(dir, parent, 0);
    if (!list)
        return errno;

    int result = 0;
    const struct dirent *entry;
    while ((errno = 0, entry = readdir(list))) {
        if (strncasecmp(entry->d_name, name, len) != 0 || entry->d_name[len])
            continue;
        result = strncmp(entry->d_name, name, len) == 0 ? 0 : if_other;
        if (!result)
            break;
    }
    if (errno)
        result = errno;

    (void)closedir(list);
    return result;
}

/* Returns true if no component of `path` exists only in another case. Otherwise it sets errno to
 * `if_other`, or to the cause of a failure, and returns false. */
static bool is_exact(int dir, const char *path, int if_other)
{
    char parent[PATH_MAX] = ".";
    int err = strlen(path) < sizeof parent ? 0 : ENAMETOOLONG;
    for (size_t at = 0; !err && path[at];) {
        size_t len = strcspn(path + at, "/");
        /* The directories aa/bb need no check, because they are only ever created in lower case. */
        if (len != 2 || strspn(path + at, "0123456789abcdef") != 2)
            err = check_name(dir, parent, path + at, len, if_other);

        at += len + (path[at + len] == '/');
        memcpy(parent, path, at);
        parent[at] = '\0';
    }

    errno = err;
    return !err;
}

/* --- The system calls --- */

static int exact_open(int dir, const char *path, int flags, mode_t mode)
{
    int fd = -1;
    pthread_mutex_t *lock = lock_disk(dir);
    if (lock && is_exact(dir, path, flags & O_CREAT ? EEXIST : ENOENT))
        fd = disk_real.open(dir, path, flags, mode);
    return unlock_disk(lock, fd);
}

/* Always fails with EAGAIN, because comparing names lists directories, which may need the disk. */
static int exact_open_cached(int, const char *, int)
{
    errno = EAGAIN;
    return -1;
}

static int exact_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    int result = -1;
    pthread_mutex_t *lock = lock_disk(to_dir);
    if (lock && is_exact(from_dir, from, ENOENT) && is_exact(to_dir, to, EEXIST))
        result = disk_real.rename(from_dir, from, to_dir, to);
    return unlock_disk(lock, result);
}

static int exact_unlink(int dir, const char *path)
{
    int result = -1;
    pthread_mutex_t *lock = lock_disk(dir);
    if (lock && is_exact(dir, path, ENOENT))
        result = disk_real.unlink(dir, path);
    return unlock_disk(lock, result);
}

/* A name that exists only in another case gives ENOTDIR, because EEXIST would tell the caller that
 * it may use the directory. */
static int exact_mkdir(int dir, const char *path, mode_t mode)
{
    int result = -1;
    pthread_mutex_t *lock = lock_disk(dir);
    if (lock && is_exact(dir, path, ENOTDIR))
        result = disk_real.mkdir(dir, path, mode);
    return unlock_disk(lock, result);
}

static int exact_stat_at(int dir, const char *path, struct stat *info)
{
    int result = -1;
    pthread_mutex_t *lock = lock_disk(dir);
    if (lock && is_exact(dir, path, ENOENT))
        result = disk_real.stat_at(dir, path, info);
    return unlock_disk(lock, result);
}

struct disk letter_case_exact_calls(const struct disk *base)
{
    struct disk calls = *base;
    calls.open = exact_open;
    calls.open_cached = exact_open_cached;
    calls.rename = exact_rename;
    calls.unlink = exact_unlink;
    calls.mkdir = exact_mkdir;
    calls.stat_at = exact_stat_at;
    return calls;
}
