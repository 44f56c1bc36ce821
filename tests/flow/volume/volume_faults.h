/*
 * A disk on which a test can make the k-th call fail, or all calls for a certain file. It tracks
 * what a power loss would discard, which files are open, and how many syncs were requested.
 */
#pragma once

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/suite.h"
#include "volume/disk/disk.h"

enum fault_kind {
    FAULT_ERROR, /* The call fails with `err`. */
    FAULT_SHORT, /* A write is short, and other calls succeed. */
};

static struct {
    pthread_mutex_t lock;
    bool armed;
    enum fault_kind kind;
    int err;
    unsigned at;        /* The call that fails, counted from 1. */
    unsigned calls;     /* The number of calls so far. */
    char failed[32];    /* The name of the call that has failed, or "". */
    ino_t unreadable;   /* A file whose every read fails, or 0. */
    const char *locked; /* Opening a path with this ending fails with EACCES. It may be NULL. */
    bool uncached;      /* No file is in the page cache. */
    bool renamed;       /* An object was renamed to its final name. */
    bool open[1024];    /* The descriptors that were opened and not closed yet. */
    unsigned syncs;     /* The number of syncs that were requested. */
    unsigned bypasses;  /* The number of files that asked to bypass the page cache. */
    ino_t dirty[256];   /* The files and directories whose changes a power loss would discard. */
    size_t dirty_count;
} faults = {.lock = PTHREAD_MUTEX_INITIALIZER};

static inline void faults_reset(void)
{
    (void)pthread_mutex_lock(&faults.lock);
    faults.armed = faults.renamed = false;
    faults.unreadable = 0;
    faults.locked = NULL;
    faults.uncached = false;
    faults.kind = FAULT_ERROR;
    faults.calls = faults.at = faults.syncs = faults.bypasses = 0;
    faults.failed[0] = 0;
    memset(faults.open, 0, sizeof faults.open);
    faults.dirty_count = 0;
    (void)pthread_mutex_unlock(&faults.lock);
}

static inline void faults_arm(enum fault_kind kind, int err, unsigned at)
{
    faults_reset();
    (void)pthread_mutex_lock(&faults.lock); /* A scrub thread may be using the disk. */
    faults.kind = kind;
    faults.err = err;
    faults.at = at;
    faults.armed = true;
    (void)pthread_mutex_unlock(&faults.lock);
}

/* Makes opening a path with this ending fail with EACCES. */
static inline void faults_forbid(const char *ending)
{
    (void)pthread_mutex_lock(&faults.lock); /* A scrub thread may be using the disk. */
    faults.locked = ending;
    (void)pthread_mutex_unlock(&faults.lock);
}

static inline void faults_disarm(void)
{
    (void)pthread_mutex_lock(&faults.lock);
    faults.armed = false;
    (void)pthread_mutex_unlock(&faults.lock);
}

/* The threads that check the disks each second, and the scrub's threads, must not consume a failure
 * that is meant for a request. Each is recognized by a call that only it makes, before it uses a
 * disk. */
static thread_local enum { SERVES, LOOKS, SCRUBS } thread_does;
static _Atomic bool scrub_fails; /* The tests of the scrub set this. */

int setpriority(__priority_which_t, id_t, int)
{
    thread_does = SCRUBS;
    return 0;
}

struct subvolumes;
void real_check(struct subvolumes *all) __asm__("__real_subvolumes_check");
void wrapped_check(struct subvolumes *all) __asm__("__wrap_subvolumes_check");

void wrapped_check(struct subvolumes *all)
{
    if (gettid() != getpid())
        thread_does = LOOKS;
    real_check(all);
}

/* Counts a call. Returns true, and sets errno, if this call is to fail. */
static inline bool fault_now(const char *name)
{
    bool now = false;
    if (thread_does == LOOKS || (thread_does == SCRUBS && !scrub_fails))
        return false;
    (void)pthread_mutex_lock(&faults.lock);
    if (faults.armed && ++faults.calls == faults.at &&
        (faults.kind == FAULT_ERROR || strcmp(name, "write") == 0)) {
        (void)snprintf(faults.failed, sizeof faults.failed, "%s", name);
        now = true;
    }
    int err = now && faults.kind == FAULT_ERROR ? faults.err : 0;
    (void)pthread_mutex_unlock(&faults.lock);
    if (err)
        errno = err;
    return now;
}

/* Returns whether a call has failed that a successful request must not ignore. */
static inline bool passed_over(void)
{
    return faults.failed[0] && strcmp(faults.failed, "close") != 0;
}

static inline void make_dirty(int dir, const char *path)
{
    struct stat st;
    if (fstatat(dir, path, &st, AT_EMPTY_PATH))
        return;
    (void)pthread_mutex_lock(&faults.lock);
    ck_assert_uint_lt(faults.dirty_count, countof(faults.dirty));
    faults.dirty[faults.dirty_count++] = st.st_ino;
    (void)pthread_mutex_unlock(&faults.lock);
}

static inline void make_clean(int fd)
{
    struct stat st;
    if (fstat(fd, &st))
        return;
    (void)pthread_mutex_lock(&faults.lock);
    size_t kept = 0;
    for (size_t i = 0; i < faults.dirty_count; i++)
        if (faults.dirty[i] != st.st_ino)
            faults.dirty[kept++] = faults.dirty[i];
    faults.dirty_count = kept;
    (void)pthread_mutex_unlock(&faults.lock);
}

static inline void note_open(int fd, bool open)
{
    (void)pthread_mutex_lock(&faults.lock);
    if (fd >= 0 && fd < (int)sizeof faults.open)
        faults.open[fd] = open;
    (void)pthread_mutex_unlock(&faults.lock);
}

static inline unsigned count_open(void)
{
    unsigned count = 0;
    (void)pthread_mutex_lock(&faults.lock);
    for (size_t i = 0; i < sizeof faults.open; i++)
        count += faults.open[i];
    (void)pthread_mutex_unlock(&faults.lock);
    return count;
}

/* Returns the number of leaked descriptors. It waits for any disk check to close its own. */
static inline unsigned faults_left_open(void)
{
    for (int i = 0; i < 1000 && count_open(); i++)
        (void)usleep(10000);
    return count_open();
}

static inline bool is_locked(const char *path)
{
    (void)pthread_mutex_lock(&faults.lock);
    const char *locked = faults.locked;
    (void)pthread_mutex_unlock(&faults.lock);
    size_t len = strlen(path), end = locked ? strlen(locked) : 0;
    return locked && len >= end && !strcmp(path + len - end, locked);
}

/* --- The disk's calls --- */

static inline int twin_open(int dir, const char *path, int flags, mode_t mode)
{
    if (is_locked(path)) {
        errno = EACCES;
        return -1;
    }
    if (fault_now("open"))
        return -1;
    int fd = disk_real.open(dir, path, flags, mode);
    note_open(fd, true);
    return fd;
}

static inline int twin_open_cached(int dir, const char *path, int flags)
{
    int fd = disk_real.open_cached(dir, path, flags);
    note_open(fd, true);
    return fd;
}

/* As on Linux, the descriptor is closed even if the call fails. */
static inline int twin_close(int fd)
{
    bool fails = fault_now("close");
    int saved = errno;
    note_open(fd, false); /* This comes first, because another thread may reuse the number. */
    int result = close(fd);
    errno = saved;
    return fails ? -1 : result;
}

static inline ssize_t twin_write(int fd, const void *data, size_t len)
{
    if (fault_now("write")) {
        if (faults.kind == FAULT_ERROR)
            return -1;
        len = len / 2 ? len / 2 : len;
    }
    make_dirty(fd, "");
    return write(fd, data, len);
}

static inline ssize_t twin_read(int fd, void *to, size_t len, uint64_t offset)
{
    struct stat st;
    (void)pthread_mutex_lock(&faults.lock);
    ino_t unreadable = faults.unreadable;
    (void)pthread_mutex_unlock(&faults.lock);
    if (unreadable && fstat(fd, &st) == 0 && st.st_ino == unreadable) {
        errno = EIO;
        return -1;
    }
    return fault_now("read") ? -1 : disk_real.read(fd, to, len, offset);
}

static inline bool is_uncached(void)
{
    (void)pthread_mutex_lock(&faults.lock);
    bool uncached = faults.uncached;
    (void)pthread_mutex_unlock(&faults.lock);
    return uncached;
}

static inline ssize_t twin_read_cached(int fd, void *to, size_t len, uint64_t offset)
{
    if (!is_uncached())
        return disk_real.read_cached(fd, to, len, offset);
    errno = EAGAIN;
    return -1;
}

/* A direct read first waits until the file is on the disk, which is slow. */
static bool through_cache; /* A test sets this before it starts a volume, to turn direct I/O off. */

static inline int twin_bypass(int fd, bool on)
{
    (void)pthread_mutex_lock(&faults.lock);
    faults.bypasses += on;
    (void)pthread_mutex_unlock(&faults.lock);
    return through_cache ? 0 : disk_real.set_direct(fd, on);
}

static inline void twin_forget(int fd, uint64_t offset, uint64_t len)
{
    disk_real.drop_cache(fd, offset, len);
}

/* The test decides what is in the page cache, because the kernel may drop pages at any time. */
static inline int twin_cached(int, uint64_t, uint64_t)
{
    return !is_uncached();
}

static inline int twin_spread(int fd, uint64_t offset, uint64_t len)
{
    return fault_now("spread") ? -1 : disk_real.start_writeback(fd, offset, len);
}

/* Only records the sync, because waiting for a real disk would waste time. */
static inline int twin_sync(int fd)
{
    faults.syncs++;
    if (fault_now("sync"))
        return -1;
    make_clean(fd);
    return 0;
}

static inline int twin_sync_all(int)
{
    faults.syncs++;
    if (fault_now("sync_all"))
        return -1;
    (void)pthread_mutex_lock(&faults.lock);
    faults.dirty_count = 0;
    (void)pthread_mutex_unlock(&faults.lock);
    return 0;
}

static inline enum disk_syncfs_use twin_sharing(int)
{
    return DISK_SYNCFS_ALWAYS;
}

static inline int twin_written(int)
{
    return fault_now("written") ? -1 : 0;
}

static inline int twin_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    if (fault_now("rename") || disk_real.rename(from_dir, from, to_dir, to))
        return -1;
    faults.renamed = true;
    make_dirty(to_dir, "");
    return 0;
}

static inline int twin_unlink(int dir, const char *path)
{
    if (fault_now("unlink") || disk_real.unlink(dir, path))
        return -1;
    if (!strstr(path, ".larder/tmp/"))
        make_dirty(dir, "");
    return 0;
}

static inline int twin_mkdir(int dir, const char *path, mode_t mode)
{
    char above[PATH_MAX];
    if (fault_now("mkdir") || disk_real.mkdir(dir, path, mode))
        return -1;
    (void)snprintf(above, sizeof above, "%s/..", path);
    make_dirty(dir, above);
    return 0;
}

static inline int twin_stat(int fd, struct stat *st)
{
    return fault_now("stat") ? -1 : fstat(fd, st);
}

static inline int twin_stat_at(int dir, const char *path, struct stat *st)
{
    return fault_now("stat_at") ? -1 : disk_real.stat_at(dir, path, st);
}

static inline int twin_set_attribute(int fd, const char *name, const void *value, size_t len)
{
    if (fault_now("set_attribute"))
        return -1;
    make_dirty(fd, "");
    return disk_real.set_attribute(fd, name, value, len);
}

static inline ssize_t twin_attribute(int fd, const char *name, void *to, size_t max)
{
    return fault_now("attribute") ? -1 : disk_real.get_attribute(fd, name, to, max);
}

static inline ssize_t twin_list_attributes(int fd, char *names, size_t max)
{
    return disk_real.list_attributes(fd, names, max);
}

static const struct disk twin = {
    .open = twin_open,
    .open_cached = twin_open_cached,
    .close = twin_close,
    .write = twin_write,
    .read = twin_read,
    .read_cached = twin_read_cached,
    .set_direct = twin_bypass,
    .drop_cache = twin_forget,
    .cached = twin_cached,
    .start_writeback = twin_spread,
    .sync = twin_sync,
    .sync_all = twin_sync_all,
    .syncfs_use = twin_sharing,
    .wait_writeback = twin_written,
    .rename = twin_rename,
    .unlink = twin_unlink,
    .mkdir = twin_mkdir,
    .stat = twin_stat,
    .stat_at = twin_stat_at,
    .set_attribute = twin_set_attribute,
    .get_attribute = twin_attribute,
    .list_attributes = twin_list_attributes,
};
