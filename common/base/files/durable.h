/*
 * These functions manage small files that must be intact after a crash, such as identity and lock
 * files, and replace whole directories.
 *
 * They all block on the disk, so call them during startup or on a thread pool, and not on an event
 * loop. They return the statuses of status_of_errno() and log nothing, because only the caller can
 * say what the file is for. They sync regardless of --sync, since these files are few and small.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

struct buf;

enum { IDENTITY_SIZE = 32 }; /* The number of hex digits in an identity. */

/*
 * Atomically replaces the file `name` in dir_fd. It writes and syncs NAME.new, renames that file,
 * and syncs dir_fd. If `name` contains a '/', the file's own directory is not synced, so the
 * replacement is atomic but not durable.
 *
 * After a failure, the file still has its old content, unless only the final sync failed. In that
 * case the new content is visible, but a power loss may undo the change. Returns ST_INTERNAL if the
 * name is longer than 251 bytes.
 *
 * Only one thread at a time may write a given name, because the temporary name is fixed. A
 * temporary file that a crash has left behind is overwritten by the next write.
 */
[[nodiscard]] enum status durable_write(int dir_fd, const char *name, const void *data, size_t len);
/* Writes all bytes to an open file, without a sync. A failed write() leaves its errno. */
[[nodiscard]] enum status durable_write_all(int fd, const char *data, size_t len);
/* Appends the content of the file `name` in dir_fd to `out`. Returns ST_NOT_FOUND if the file does
 * not exist. Returns ST_CORRUPT if `out` grows beyond 1 MiB, because none of these files is that
 * large. */
[[nodiscard]] enum status durable_read(int dir_fd, const char *name, struct buf *out);
/* Works like durable_read(), with a limit of `limit` bytes. */
[[nodiscard]] enum status durable_read_limited(int dir_fd, const char *name, size_t limit,
                                               struct buf *out);
/* Creates a directory in dir_fd, and syncs dir_fd. It also succeeds if the directory, or a symbolic
 * link to one, already exists. Returns ST_IO if another kind of file has that name. */
[[nodiscard]] enum status durable_mkdir(int dir_fd, const char *name);

/* Locks the file `name` in dir_fd exclusively and without waiting. The file is created if
 * necessary. Returns a descriptor that holds the lock until it is closed. On failure, returns -1
 * and sets *st, which is ST_LOCKED if another process holds the lock. The kernel releases the lock
 * when the process exits, so a lock is never stale. */
[[nodiscard]] int durable_lock(int dir_fd, const char *name, enum status *st);

/* Generates a random identity of 32 hex digits and a NUL. Returns ST_IO if the kernel provides no
 * random bytes. */
[[nodiscard]] enum status durable_new_identity(char id[IDENTITY_SIZE + 1]);

/*
 * The following functions replace a directory with a new one that was built next to it:
 *
 * 1. swap_sync_files() makes the new files durable.
 * 2. swap_exchange() changes the names.
 * 3. swap_sync_parent() makes the new names durable.
 *
 * After a power failure at any point, the name never refers to a mixture of old and new files.
 */

/* Syncs every entry of `dir`, without descending into subdirectories, and then `dir` itself. */
[[nodiscard]] enum status swap_sync_files(const char *dir);

/* Syncs the directory that contains `path`, so that creations, renames and removals in that
 * directory become durable. */
[[nodiscard]] enum status swap_sync_parent(const char *path);

/*
 * Replaces the directory `dir` with the new directory `path`, and keeps the previous one under the
 * name `old`. `old` must not exist, and all three must be on one file system.
 *
 * The replacement is atomic if the file system can exchange two names. Otherwise, `dir` does not
 * exist for a moment. On failure, restores the original names, sets errno and returns false. This
 * function does not sync.
 */
[[nodiscard]] bool swap_exchange(const char *dir, const char *path, const char *old);
