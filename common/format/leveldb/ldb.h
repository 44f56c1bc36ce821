/*
 * This is larder's interface to LevelDB, and no other module calls that library. The functions may
 * block on the disk. Every read verifies checksums.
 *
 * Any number of threads may use a database at once. A batch or an iterator may be used by only one
 * thread at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct ldb;
struct ldb_batch;
struct ldb_iter;
struct ldb_snapshot;
struct buf;

struct ldb_options {
    bool create;         /* Create the database if it does not exist. */
    bool exclusive;      /* Fail if the database exists. */
    size_t cache_bytes;  /* The size of the block cache, or 0 for 8 MiB. */
    size_t buffer_bytes; /* The size of the memtable, or 0 for 4 MiB. */
};

/*
 * Opens the database at `path`. This may take seconds, because the logs are checked with
 * ldb_log_check() and then replayed. A process must not open the same database twice.
 *
 * While the database is open, no other process can open it. That includes minikeyvalue, the store
 * whose index format larder supports (larder-minikeyvalue(7)). minikeyvalue uses goleveldb, a Go
 * implementation of LevelDB.
 *
 * On failure, *to is NULL. If `error` is not NULL, *error receives a message that the caller must
 * free. Returns ST_LOCKED if another process has the database open, and ST_NOT_FOUND if it does not
 * exist. Other errors include ST_CORRUPT, ST_NO_SPACE and ST_IO.
 */
[[nodiscard]] enum status ldb_open(struct ldb **to, const char *path,
                                   const struct ldb_options *options, char **error);
/*
 * Checks the logs and manifests of a database that is not open. Even with paranoid checks, LevelDB
 * mistakes some kinds of corruption for the end of a log, and silently drops the synced records
 * that follow. This function reads the files completely, which is about as much data as a memtable
 * holds.
 *
 * Returns ST_CORRUPT if LevelDB would drop records. If `error` is not NULL, *error then receives a
 * message that the caller must free. A missing directory or an unreadable file yields ST_OK,
 * because LevelDB will report it.
 */
[[nodiscard]] enum status ldb_log_check(const char *path, char **error);
/* Closes the database, whose iterators and snapshots must have been freed. Accepts NULL. */
void ldb_close(struct ldb *db);

/* Locks `fd`, a database's open LOCK file, against minikeyvalue. LevelDB locks that file with
 * fcntl(), but minikeyvalue's goleveldb uses flock(), and the two kinds do not exclude each other.
 * This function tries both, and the caller or LevelDB must then get the fcntl() lock. Closing `fd`
 * releases both. Returns ST_LOCKED if another process holds the flock(). */
[[nodiscard]] enum status ldb_lock(int fd);

/* Appends the key's current value to `out`. Returns ST_NOT_FOUND if the key does not exist. Other
 * errors are ST_CORRUPT and ST_IO. */
[[nodiscard]] enum status ldb_get(struct ldb *db, const void *key, size_t key_len, struct buf *out);
/* Works like ldb_get(), but does not add the block to the cache. Use it if the caller caches the
 * value itself. */
[[nodiscard]] enum status ldb_get_uncached(struct ldb *db, const void *key, size_t key_len,
                                           struct buf *out);

/*
 * Urges LevelDB to merge the newest table that covers `key` into the next level, in the background.
 * It does so by looking the key up many times, so the key must never have been stored. Nothing
 * happens if only one table covers the key. Repeat the call until the range has shrunk.
 *
 * LevelDB's own function for compacting a range is not used, because version 1.23 crashes if
 * another thread's write fails while that function runs.
 */
void ldb_urge_compaction(struct ldb *db, const char *key, size_t key_len);

/* Estimates the disk space in bytes that the keys from `from` up to but not including `to` occupy.
 * Recent writes that are not yet in a table are not counted. */
[[nodiscard]] uint64_t ldb_size(struct ldb *db, const char *from, const char *to);

/* A batch collects changes that are written atomically, and are applied in the order in which they
 * were added. It copies the keys and values. ldb_write() does not clear the batch. */
[[nodiscard]] struct ldb_batch *ldb_batch_new(void);
void ldb_batch_free(struct ldb_batch *batch);
void ldb_batch_clear(struct ldb_batch *batch);
void ldb_batch_put(struct ldb_batch *batch, const void *key, size_t key_len, const void *value,
                   size_t value_len);
void ldb_batch_delete(struct ldb_batch *batch, const void *key, size_t key_len);

/* Writes the batch atomically. With `sync`, the batch is durable when this returns. Otherwise, a
 * power loss may undo this write and later ones. `error` is as for ldb_open(). After a failure, the
 * state of the log is unknown, so close and reopen the database before the next write. */
[[nodiscard]] enum status ldb_write(struct ldb *db, struct ldb_batch *batch, bool sync,
                                    char **error);

/*
 * Makes everything that has been written so far durable, by syncing all log files.
 *
 * A synced write is no substitute. It syncs only the current log file, so a power loss could still
 * lose unsynced writes in the previous one.
 */
[[nodiscard]] enum status ldb_sync(struct ldb *db);
/*
 * Works like ldb_sync(), but first moves the content of the logs into a table. Do not call it
 * periodically, because a few new tables make LevelDB rewrite megabytes, however small they are.
 *
 * Call this just before closing a database that minikeyvalue may open. Its goleveldb ignores
 * log records that are older than the newest table, so it may miss data that is only in the log.
 */
enum status ldb_flush(struct ldb *db);

/* Creates a snapshot, through which several iterators can see the same state regardless of later
 * writes. Free it before closing the database. */
[[nodiscard]] struct ldb_snapshot *ldb_snapshot_new(struct ldb *db);
void ldb_snapshot_free(struct ldb_snapshot *snapshot);

/* Creates an iterator over the current state, in bytewise order. It does not see later writes, and
 * does not fill the cache. Call ldb_iter_seek() first, which moves to the first key that is not
 * less than the given one. It skips runs of deleted entries that have slowed down two earlier
 * iterators (ldb_gaps.h). */
[[nodiscard]] struct ldb_iter *ldb_iter_new(struct ldb *db);
/* Creates such an iterator over a snapshot, which must outlive the iterator. */
[[nodiscard]] struct ldb_iter *ldb_iter_new_at(struct ldb_snapshot *snapshot);
void ldb_iter_free(struct ldb_iter *iter);
void ldb_iter_seek(struct ldb_iter *iter, const void *key, size_t key_len);
bool ldb_iter_valid(const struct ldb_iter *iter);
void ldb_iter_next(struct ldb_iter *iter);
/* The key and the value remain valid until the iterator moves. */
const char *ldb_iter_key(const struct ldb_iter *iter, size_t *len);
const char *ldb_iter_value(const struct ldb_iter *iter, size_t *len);
/* Returns ST_OK, or the error that the iterator has encountered. Always check it when
 * ldb_iter_valid() returns false. */
[[nodiscard]] enum status ldb_iter_status(const struct ldb_iter *iter);

/* Deletes a database that is not open, and succeeds if there is none. Files that do not belong to
 * LevelDB are kept. */
[[nodiscard]] enum status ldb_destroy(const char *path);
