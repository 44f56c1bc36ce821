/*
 * Provides the two tables of disk I/O calls (disk.h): one with the real system calls, and one that
 * skips syncs. The functions do not interpret errors, because only the caller has the context for
 * that.
 */
#include "volume/disk/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "volume/disk/journal.h"

static int real_open(int dir, const char *path, int flags, mode_t mode)
{
    return openat(dir, path, flags | O_CLOEXEC, mode);
}

static int real_open_cached(int dir, const char *path, int flags)
{
    struct open_how how = {.flags = (unsigned)(flags | O_CLOEXEC), .resolve = RESOLVE_CACHED};
    return (int)syscall(SYS_openat2, dir, path, &how, sizeof how);
}

static ssize_t real_read(int fd, void *to, size_t len, uint64_t offset)
{
    return pread(fd, to, len, (off_t)offset);
}

static ssize_t real_read_cached(int fd, void *to, size_t len, uint64_t offset)
{
    struct iovec iov = {to, len};
    return preadv2(fd, &iov, 1, (off_t)offset, RWF_NOWAIT);
}

/* Turns O_DIRECT on or off. A file system without direct I/O returns EINVAL, either here or at the
 * next read. */
static int real_set_direct(int fd, bool on)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0)
        return -1;
    return fcntl(fd, F_SETFL, on ? flags | O_DIRECT : flags & ~O_DIRECT);
}

/* A `len` of 0 means up to the end of the file. The kernel keeps pages that are dirty, mapped or in
 * use. */
static void real_drop_cache(int fd, uint64_t offset, uint64_t len)
{
    (void)posix_fadvise(fd, (off_t)offset, (off_t)len, POSIX_FADV_DONTNEED);
}

/* cachestat(2) was added in Linux 6.5, and the C library of Debian 12 does not define it. The
 * structs in real_cached() follow linux/mman.h. */
#ifndef SYS_cachestat
#define SYS_cachestat 451
#endif

/* Does the work of real_cached() more slowly, for kernels without cachestat(2). Mapping a file does
 * not read it. mincore(2) is accurate only for the file's owner or for a process that may write to
 * the file. */
static int cached_by_mincore(int fd, uint64_t offset, uint64_t len)
{
    unsigned char pages[256];
    struct stat file;
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE), start = offset - offset % page;
    size_t bytes = (size_t)(offset + len - start), count = (size_t)((bytes + page - 1) / page);
    uid_t user = geteuid();
    if (count > sizeof pages)
        return -1;
    if (user != 0 && (fstat(fd, &file) || file.st_uid != user))
        return -1;

    void *map = mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, (off_t)start);
    if (map == MAP_FAILED)
        return -1;
    int cached = mincore(map, bytes, pages) ? -1 : 1;
    (void)munmap(map, bytes);

    for (size_t i = 0; i < count && cached == 1; i++)
        cached = pages[i] & 1;
    return cached;
}

static int real_cached(int fd, uint64_t offset, uint64_t len)
{
    struct {
        uint64_t offset, len;
    } range = {offset, len};
    struct {
        uint64_t cached, dirty, written_back, evicted, recently_evicted;
    } pages = {};

    if (len == 0)
        return 1;
    if (syscall(SYS_cachestat, fd, &range, &pages, 0))
        return cached_by_mincore(fd, offset, len);

    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    return pages.cached >= (offset + len - 1) / page - offset / page + 1;
}

/* Only starts writing the data. This neither writes the file's metadata nor flushes the disk's
 * cache, so an fsync must still follow (see the warning in sync_file_range(2)). */
static int real_start_writeback(int fd, uint64_t offset, uint64_t len)
{
    return sync_file_range(fd, (off_t)offset, (off_t)len, SYNC_FILE_RANGE_WRITE);
}

/*
 * syncfs is used only on ext4 and XFS, and only since Linux 5.17, which is the first version to
 * report the file system's errors ("vfs: make sync_filesystem return errors from ->sync_fs"). On
 * other file systems, syncfs may not make every file durable. FUSE, by default, does not even pass
 * the call to the file system's daemon.
 *
 * On XFS, syncfs is used only if a single thread has many files to sync. fsyncs from several
 * threads share log writes there, which is faster than one syncfs.
 */
static enum disk_syncfs_use real_syncfs_use(int fd)
{
    struct utsname name;
    struct statfs fs;
    unsigned major, minor;
    if (uname(&name) || sscanf(name.release, "%u.%u", &major, &minor) != 2)
        return DISK_SYNCFS_NEVER;
    if (major < 5 || (major == 5 && minor < 17))
        return DISK_SYNCFS_NEVER;
    if (fstatfs(fd, &fs))
        return DISK_SYNCFS_NEVER;

    if (fs.f_type == EXT4_SUPER_MAGIC)
        return DISK_SYNCFS_ALWAYS;
    return fs.f_type == XFS_SUPER_MAGIC ? DISK_SYNCFS_PER_THREAD : DISK_SYNCFS_NEVER;
}

/* The test for syncfs excludes old kernels, in which write_out() could skip pages. A
 * sync_file_range without flags does nothing, but fails if seccomp forbids the call. */
static bool real_orders_data(int fd)
{
    return real_syncfs_use(fd) != DISK_SYNCFS_NEVER && journal_flushes_data(fd) &&
           sync_file_range(fd, 0, 0, 0) == 0;
}

/* Only with all three flags does the kernel write every dirty page, as it does for an fsync. */
static int real_write_out(int fd)
{
    return sync_file_range(
        fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
}

/* After XFS has shut down, an fsync of a directory succeeds although its changes are lost. Reading
 * an attribute fails with EIO in that state, which reveals the loss. */
static int real_sync(int fd)
{
    if (fsync(fd))
        return -1;
    return fgetxattr(fd, "user.larder.md5", NULL, 0) < 0 && errno == EIO ? -1 : 0;
}

static int real_wait_writeback(int fd)
{
    return sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE);
}

static int real_unlink(int dir, const char *path)
{
    return unlinkat(dir, path, 0);
}

/* Does not follow a symbolic link, because a link is never an object. */
static int real_stat_at(int dir, const char *path, struct stat *st)
{
    return fstatat(dir, path, st, AT_SYMLINK_NOFOLLOW);
}

static int real_set_attribute(int fd, const char *name, const void *value, size_t len)
{
    return fsetxattr(fd, name, value, len, 0);
}

/* Parts are written in place only on ext4. Most other file systems can share blocks between files,
 * which is simpler. */
static bool is_ext4(int fd)
{
    struct statfs fs;
    return fstatfs(fd, &fs) == 0 && fs.f_type == EXT4_SUPER_MAGIC;
}

/* Without a journal, a power failure during one part can tear the extent tree of the shared file.
 * That would lose the parts which were acknowledged before. */
static bool real_places_parts(int fd)
{
    return is_ext4(fd) && journal_exists(fd);
}

static int real_link(int from_dir, const char *from, int to_dir, const char *to)
{
    return linkat(from_dir, from, to_dir, to, 0);
}

/* The members that both tables share. */
#define REAL_CALLS                                                                                 \
    .open = real_open, .open_cached = real_open_cached, .close = close, .write = write,            \
    .read = real_read, .read_cached = real_read_cached, .set_direct = real_set_direct,             \
    .drop_cache = real_drop_cache, .cached = real_cached, .rename = renameat,                      \
    .unlink = real_unlink, .mkdir = mkdirat, .stat = fstat, .stat_at = real_stat_at,               \
    .set_attribute = real_set_attribute, .get_attribute = fgetxattr,                               \
    .list_attributes = flistxattr, .link = real_link, .allocate = fallocate, .truncate = ftruncate

const struct disk disk_real = {
    REAL_CALLS,
    .start_writeback = real_start_writeback,
    .sync = real_sync,
    .sync_all = syncfs,
    .syncfs_use = real_syncfs_use,
    .has_journal = journal_exists,
    .orders_data = real_orders_data,
    .write_out = real_write_out,
    .wait_writeback = real_wait_writeback,
    .places_parts = real_places_parts,
};

static int unsynced_start_writeback(int, uint64_t, uint64_t)
{
    return 0;
}

/* Reports success without syncing. */
static int unsynced_sync(int)
{
    return 0;
}

const struct disk disk_unsynced = {
    REAL_CALLS,
    .start_writeback = unsynced_start_writeback,
    .sync = unsynced_sync,
    .places_parts = is_ext4,
};

/* fdopendir() takes ownership of the descriptor only if it succeeds. */
DIR *disk_list(int dir, const char *path, int flags)
{
    int fd = openat(dir, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    if (fd < 0)
        return NULL;

    DIR *list = fdopendir(fd);
    if (!list) {
        int err = errno;
        (void)close(fd);
        errno = err;
    }
    return list;
}
