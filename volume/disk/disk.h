/*
 * A table of the system calls that store and read objects.
 *
 * All I/O on object files goes through this table, so that a test can substitute one that fails a
 * particular call or writes fewer bytes. A process chooses one table at startup, and any thread may
 * use it. The volume's small metadata files, such as identities and the scrub's position, use
 * common/base/files/durable.h instead.
 */
#pragma once

#include <dirent.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct stat;

enum disk_syncfs_use {
    DISK_SYNCFS_NEVER,      /* syncfs is not known to make every file durable */
    DISK_SYNCFS_PER_THREAD, /* syncfs helps only if one thread has many files to sync */
    DISK_SYNCFS_ALWAYS      /* syncfs also helps if the files belong to several threads */
};

/* Each function returns the result of its system call and sets errno. Descriptors are opened with
 * O_CLOEXEC. The caller retries after EINTR. */
struct disk {
    int (*open)(int dir, const char *path, int flags, mode_t mode);
    /* Opens a file for reading if that needs no disk access. Otherwise it fails with EAGAIN, or
     * with ENOSYS before Linux 5.12. */
    int (*open_cached)(int dir, const char *path, int flags);
    int (*close)(int fd);
    ssize_t (*write)(int fd, const void *data, size_t len);
    /* Reads at `offset`, like pread(2). */
    ssize_t (*read)(int fd, void *to, size_t len, uint64_t offset);
    /* Reads only from the page cache. If data is not cached, it returns fewer bytes or fails with
     * EAGAIN. Some file systems fail with EOPNOTSUPP. */
    ssize_t (*read_cached)(int fd, void *to, size_t len, uint64_t offset);
    /* Turns direct I/O, which bypasses the page cache, on or off for this descriptor. */
    int (*set_direct)(int fd, bool on);
    /* Advises the kernel to drop this range from the page cache. Failures are ignored. */
    void (*drop_cache)(int fd, uint64_t offset, uint64_t len);
    /* Returns 1 if the whole range is in the page cache, 0 if it is not, and -1 if that is unknown.
     * It never waits for a disk. */
    int (*cached)(int fd, uint64_t offset, uint64_t len);
    /* Starts writing this range to the disk, without waiting. */
    int (*start_writeback)(int fd, uint64_t offset, uint64_t len);
    /* Calls fsync(2) on a file or directory. It also fails, with EIO, if the file system has shut
     * down. */
    int (*sync)(int fd);
    /* Calls syncfs(2), which syncs all earlier changes in the file system of `fd`. It is NULL if
     * `sync` does nothing, so that callers can avoid opening files just to sync them. */
    int (*sync_all)(int fd);
    /* Returns the conditions under which one `sync_all` is a safe and faster replacement for a
     * `sync` of each file, on the file system of `fd`. */
    enum disk_syncfs_use (*syncfs_use)(int fd);
    /* Returns true if the file system of `fd` is known to log its changes to directories in order.
     * A `sync` of a changed directory then makes all earlier such changes durable. It may be NULL,
     * which means false. */
    bool (*has_journal)(int fd);
    /* Returns true if, on the file system of `fd`, a rename that follows `write_out` cannot become
     * durable before the file's data and attributes. It may be NULL, which means false. */
    bool (*orders_data)(int fd);
    /* Sends all of the file's data to the disk and waits for that, but does not flush the disk's
     * cache. Like `sync`, it reports a write error only once. */
    int (*write_out)(int fd);
    /* Returns 0 unless writing the file's data has failed since `fd` was opened. Call it for each
     * file after `sync_all`, because `sync_all` reports only errors that occurred after its own
     * descriptor was opened. That descriptor may be newer than `fd`. */
    int (*wait_writeback)(int fd);
    int (*rename)(int from_dir, const char *from, int to_dir, const char *to);
    int (*unlink)(int dir, const char *path);
    int (*mkdir)(int dir, const char *path, mode_t mode);
    int (*stat)(int fd, struct stat *st);
    /* Does not follow a symbolic link in the last component. */
    int (*stat_at)(int dir, const char *path, struct stat *st);
    /* Creates or replaces an extended attribute. `name` is the full name, such as
     * "user.larder.md5". */
    int (*set_attribute)(int fd, const char *name, const void *value, size_t len);
    ssize_t (*get_attribute)(int fd, const char *name, void *to, size_t max);
    ssize_t (*list_attributes)(int fd, char *names, size_t max);
    /* Returns true if parts are written in place (volume/objects/in_place.h) on the file system of
     * `fd`. If it is NULL, they never are, and the remaining functions are not called. */
    bool (*places_parts)(int fd);
    int (*link)(int from_dir, const char *from, int to_dir, const char *to);
    int (*allocate)(int fd, int mode, off_t offset, off_t len);
    int (*truncate)(int fd, off_t size);
};

extern const struct disk disk_real;

/* Like disk_real, but without syncs (--sync=none). It is only for benchmarks, because a power
 * failure can lose acknowledged objects. */
extern const struct disk disk_unsynced;

/* Opens the directory `path`, relative to `dir`, for readdir(). `flags` are additional open flags,
 * such as O_NOFOLLOW. The caller closes the result with closedir(). Returns NULL and sets errno on
 * failure. */
[[nodiscard]] DIR *disk_list(int dir, const char *path, int flags);
