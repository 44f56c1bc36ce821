/*
 * This file wraps LevelDB's C interface (leveldb/c.h).
 *
 * It turns on three features that are off by default: checksum verification on reads, the Bloom
 * filter, and paranoid checks. Without paranoid checks, a single flipped bit in LevelDB's log can
 * silently hide many synced keys.
 *
 * The cache, the filter and the options must outlive the open database, so `struct ldb` owns them.
 */
#include "common/format/leveldb/ldb.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <leveldb/c.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/nanoseconds.h"
#include "common/base/planted.h"
#include "common/format/leveldb/ldb_gaps.h"
#include "common/format/objects/key.h"

/* The size of a table block. A point read that misses the cache has to read, verify, decompress and
 * search one block. With 2 KiB, such a read is 3 to 16% faster than with LevelDB's default of 4
 * KiB. Still smaller blocks compress worse and enlarge the table indexes, which stay in memory. */
enum { BLOCK_BYTES = 2048 };

/* Tables stay open, but may use at most 1/TABLES_PART of the process's descriptors. Each open table
 * keeps its index and its filter in memory, which take about 5% of its size. TABLES_MAX is the
 * highest limit that LevelDB accepts. */
enum { TABLES_PART = 2, TABLES_MAX = 50000 };

/* An iterator's step to the next entry is slow if it takes this long, which is the time for about a
 * thousand deleted entries, or for ten seeks. */
enum { SLOW_STEP_US = 250 };

/* LevelDB compacts a table after one fruitless lookup per 16 KiB of its size (`allowed_seeks` in
 * its db/version_set.cc). This many lookups suffice for a table of the usual 2 MiB. */
enum { URGING_LOOKUPS = 150 };

/* The members do not change between ldb_open() and ldb_close(), so any thread may read them. */
struct ldb {
    leveldb_t *db; /* NULL until the database has been opened successfully. */
    leveldb_options_t *options;
    leveldb_readoptions_t *read;      /* The options for ldb_get(), which fills the cache. */
    leveldb_readoptions_t *read_once; /* The options for a read that does not fill the cache. */
    leveldb_writeoptions_t *write;    /* The options for a write that is not synced. */
    leveldb_writeoptions_t *write_sync;
    leveldb_cache_t *cache;
    leveldb_filterpolicy_t *filter;
    struct ldb_gaps *gaps;
    char *path;
    int lock; /* The descriptor of the LOCK file, or -1. */
};

struct ldb_snapshot {
    struct ldb *db;
    const leveldb_snapshot_t *snapshot;
    uint64_t horizon; /* From ldb_gaps_horizon(), for all iterators of this snapshot. */
};

struct ldb_iter {
    leveldb_iterator_t *iter;
    struct ldb_gaps *gaps;
    uint64_t horizon;    /* From ldb_gaps_horizon(). */
    struct buf from;     /* The smallest key that the current step can reach. */
    struct buf next_gap; /* No gap was known between `from` and this key. Empty if there is none. */
    uint64_t stepped_us; /* When the last step ended. */
};

/* `struct ldb_batch` is never defined. A pointer to it is really a pointer to LevelDB's type. */
static leveldb_writebatch_t *unwrap_batch(struct ldb_batch *batch)
{
    return (leveldb_writebatch_t *)(void *)batch;
}

#ifdef __SANITIZE_THREAD__
/* LevelDB is built without ThreadSanitizer, which therefore cannot see the atomic operations in
 * LevelDB's skip list. It would report every read that is concurrent with a write as a race. */
const char *__tsan_default_suppressions(void);

const char *__tsan_default_suppressions(void)
{
    return "race:leveldb::\n";
}
#endif

/* These are the C++ functions leveldb::EnvPosixTestHelper::SetReadOnlyMMapLimit(int) and
 * SetReadOnlyFDLimit(int), which the C interface does not expose. */
void ldb_limit_mappings(int files) __asm__(
    "_ZN7leveldb18EnvPosixTestHelper20SetReadOnlyMMapLimitEi");
void ldb_limit_descriptors(int files) __asm__(
    "_ZN7leveldb18EnvPosixTestHelper18SetReadOnlyFDLimitEi");

/* This is std::set_new_handler(). Without a handler, a failed allocation in LevelDB would abort the
 * process, which dumps core. */
void (*ldb_set_new_handler(void (*handler)(void)))(void) __asm__("_ZSt15set_new_handlerPFvvE");

static pthread_once_t limits_once = PTHREAD_ONCE_INIT;

/*
 * Sets LevelDB's process-wide limits. It must run before any other call of the library.
 *
 * By default, LevelDB maps up to 1000 tables into memory. It verifies a table's index and filter
 * only once, although the kernel may read the mapped pages from the disk again later. A bit that
 * flips there would silently hide a key, and an unreadable page would raise SIGBUS. Mapping is
 * therefore turned off. With pread(), LevelDB keeps the verified data in memory and reports read
 * errors.
 *
 * By default, LevelDB also uses only a fifth of the descriptors for tables, and opens and closes
 * any further table for each read. That limit is raised.
 */
static void set_limits(void)
{
    (void)ldb_set_new_handler(out_of_memory);

    struct rlimit files;
    int limit = TABLES_MAX;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur / TABLES_PART < TABLES_MAX)
        limit = (int)(files.rlim_cur / TABLES_PART);

    ldb_limit_mappings(0);
    ldb_limit_descriptors(limit);
}

/* Converts an error message to a status, because LevelDB's C interface reports errors only as text.
 * The text comes from LevelDB's util/status.cc and from strerror(). A full disk is tested first,
 * because a message such as "IO error: lock PATH: No space left on device" would also match a later
 * test. */
static enum status status_of_text(const char *text)
{
    if (strstr(text, "No space left") || strstr(text, "Disk quota"))
        return ST_NO_SPACE;
    /* Searching for just "lock" would also match "block". */
    if (strncmp(text, "IO error: lock ", 15) == 0)
        return ST_LOCKED;
    if (strstr(text, "Corruption") || strstr(text, "corrupt"))
        return ST_CORRUPT;
    if (strstr(text, "does not exist") || strncmp(text, "NotFound", 8) == 0)
        return ST_NOT_FOUND;
    return ST_IO;
}

/* Converts LevelDB's error message, which is NULL on success, to a status, and frees the message.
 * If `error` is not NULL, it receives a copy that the caller can free() regardless of LevelDB's
 * allocator. */
static enum status convert_error(char *text, char **error)
{
    if (error)
        *error = NULL;
    if (!text)
        return ST_OK;

    enum status st = status_of_text(text);
    if (error)
        *error = xstrdup(text);
    leveldb_free(text);
    return st;
}

/* Creates the options, the cache and the filter. Tables are compressed with Snappy if LevelDB was
 * built with it. An uncompressed index is three to four times as large, and hardly faster to
 * read. */
static void set_options(struct ldb *db, const struct ldb_options *options)
{
    size_t cache = options->cache_bytes ? options->cache_bytes : (size_t)8 << 20;
    size_t write_buffer = options->buffer_bytes ? options->buffer_bytes : (size_t)4 << 20;

    db->options = leveldb_options_create();
    db->read = leveldb_readoptions_create();
    db->read_once = leveldb_readoptions_create();
    db->write = leveldb_writeoptions_create();
    db->write_sync = leveldb_writeoptions_create();
    db->cache = leveldb_cache_create_lru(cache);

    /* With 10 bits per key, only about 1% of the lookups of a missing key read the disk (see
     * "Filters" in LevelDB's doc/index.md). Every PUT of a new key makes such a lookup. */
    db->filter = leveldb_filterpolicy_create_bloom(10);

    leveldb_options_set_create_if_missing(db->options, options->create);
    leveldb_options_set_error_if_exists(db->options, options->exclusive);
    leveldb_options_set_paranoid_checks(db->options, 1);
    leveldb_options_set_cache(db->options, db->cache);
    leveldb_options_set_filter_policy(db->options, db->filter);
    leveldb_options_set_write_buffer_size(db->options, write_buffer);
    leveldb_options_set_max_open_files(db->options, TABLES_MAX);
    leveldb_options_set_block_size(db->options, BLOCK_BYTES);
    leveldb_options_set_compression(db->options, leveldb_snappy_compression);

    leveldb_readoptions_set_verify_checksums(db->read, 1);
    leveldb_readoptions_set_verify_checksums(db->read_once, 1);
    leveldb_readoptions_set_fill_cache(db->read_once, 0);
    leveldb_writeoptions_set_sync(db->write_sync, 1);
}

/*
 * After taking the flock(), this function tries the fcntl() lock. A refusal has two possible
 * causes:
 *
 * - Another process has the database open with LevelDB.
 * - The file system (NFS) has turned our flock() into an fcntl() lock, which would keep LevelDB
 *   from taking its own. On NFS 4, F_GETLK does not report that conflict.
 *
 * In both cases the function releases the flock() and returns ST_OK, because the fcntl() lock that
 * is taken next is sufficient. In the first case that lock is refused. In the second case it also
 * excludes another process's flock().
 */
enum status ldb_lock(int fd)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (flock(fd, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? ST_LOCKED : status_of_errno(errno);
    if (fcntl(fd, F_SETLK, &whole) != 0)
        (void)flock(fd, LOCK_UN);
    return ST_OK;
}

/* Opens and locks the LOCK file before LevelDB does. The descriptor must stay open until LevelDB is
 * closed, because closing any descriptor of a file releases all of the process's fcntl() locks on
 * that file. */
static enum status lock(struct ldb *db, const char *path, char **error)
{
    char *name = xasprintf("%s/LOCK", path);
    bool exists = mkdir(path, 0755) == 0 || errno == EEXIST; /* LevelDB would create it, too. */
    db->lock = -1;
    if (exists)
        db->lock = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    enum status st = db->lock < 0 ? status_of_errno(errno) : ldb_lock(db->lock);

    const char *why =
        st == ST_LOCKED ? "another larder or minikeyvalue process holds the lock" : strerror(errno);
    if (st && error)
        *error = xasprintf("IO error: lock %s: %s", name, why);
    free(name);
    return st;
}

/* LevelDB may start its compaction thread here, which never ends. That thread must not take the
 * signals that the process blocks later, or SIGTERM would kill it without a shutdown. */
static enum status open_without_signals(struct ldb *db, char **error)
{
    char *text = NULL;
    sigset_t all, before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    db->db = leveldb_open(db->options, db->path, &text);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return convert_error(text, error);
}

enum status ldb_open(struct ldb **to, const char *path, const struct ldb_options *options,
                     char **error)
{
    *to = NULL;
    if (error)
        *error = NULL;

    struct ldb *db = xcalloc(1, sizeof *db);
    db->lock = -1;
    (void)pthread_once(&limits_once, set_limits);
    set_options(db, options);

    db->gaps = ldb_gaps_new();
    db->path = xstrdup(path);
    enum status st = lock(db, path, error);

    /* The logs must be checked first, because leveldb_open() replays them and then deletes them,
     * together with any records that it has dropped. */
    if (!st)
        st = ldb_log_check(path, error);
    if (!st)
        st = open_without_signals(db, error);
    if (st) {
        ldb_close(db);
        return st;
    }

    *to = db;
    return ST_OK;
}

/* The database must be closed before its options, cache and filter are destroyed. ldb_open() also
 * calls this function to clean up after a failure. */
void ldb_close(struct ldb *db)
{
    if (!db)
        return;

    if (db->db)
        leveldb_close(db->db);

    leveldb_writeoptions_destroy(db->write_sync);
    leveldb_writeoptions_destroy(db->write);
    leveldb_readoptions_destroy(db->read_once);
    leveldb_readoptions_destroy(db->read);
    leveldb_options_destroy(db->options);
    leveldb_filterpolicy_destroy(db->filter);
    leveldb_cache_destroy(db->cache);

    ldb_gaps_free(db->gaps);
    free(db->path);
    if (db->lock >= 0)
        (void)close(db->lock);
    free(db);
}

/* LevelDB reports a missing key by returning neither a value nor an error. */
static enum status get(struct ldb *db, const leveldb_readoptions_t *read_options, const void *key,
                       size_t key_len, struct buf *out)
{
    char *text = NULL;
    size_t len = 0;
    char *value = leveldb_get(db->db, read_options, key, key_len, &len, &text);
    enum status st = convert_error(text, NULL);
    if (st)
        return st;
    if (!value)
        return ST_NOT_FOUND;

    buf_add(out, value, len);
    leveldb_free(value);
    return ST_OK;
}

enum status ldb_get(struct ldb *db, const void *key, size_t key_len, struct buf *out)
{
    return get(db, db->read, key, key_len, out);
}

enum status ldb_get_uncached(struct ldb *db, const void *key, size_t key_len, struct buf *out)
{
    return get(db, db->read_once, key, key_len, out);
}

void ldb_urge_compaction(struct ldb *db, const char *key, size_t key_len)
{
    SCOPED_BUF value = {};
    for (int i = 0; i < URGING_LOOKUPS; i++)
        if (ldb_get_uncached(db, key, key_len, &value) != ST_NOT_FOUND)
            break;
}

uint64_t ldb_size(struct ldb *db, const char *from, const char *to)
{
    size_t from_len = strlen(from);
    size_t to_len = strlen(to);
    uint64_t size = 0;
    leveldb_approximate_sizes(db->db, 1, &from, &from_len, &to, &to_len, &size);
    return size;
}

struct ldb_batch *ldb_batch_new(void)
{
    return (struct ldb_batch *)(void *)leveldb_writebatch_create();
}

void ldb_batch_free(struct ldb_batch *batch)
{
    if (batch)
        leveldb_writebatch_destroy(unwrap_batch(batch));
}

void ldb_batch_clear(struct ldb_batch *batch)
{
    leveldb_writebatch_clear(unwrap_batch(batch));
}

void ldb_batch_put(struct ldb_batch *batch, const void *key, size_t key_len, const void *value,
                   size_t value_len)
{
    leveldb_writebatch_put(unwrap_batch(batch), key, key_len, value, value_len);
}

void ldb_batch_delete(struct ldb_batch *batch, const void *key, size_t key_len)
{
    leveldb_writebatch_delete(unwrap_batch(batch), key, key_len);
}

static void note_put(void *gaps, const char *key, size_t key_len, const char *, size_t)
{
    ldb_gaps_put(gaps, key, key_len);
}

static void note_deleted(void *gaps, const char *key, size_t key_len)
{
    ldb_gaps_deleted(gaps, key, key_len);
}

static void ignore_delete(void *, const char *, size_t)
{
}

enum status ldb_write(struct ldb *db, struct ldb_batch *batch, bool sync, char **error)
{
    char *text = NULL;
    /* The fault tests can turn on a deliberate bug that omits the sync (planted.h). The bug is in
     * this function because every change of the index passes through it. */
    bool synced = sync && !planted("skip-index-sync");

    bool has_gaps = ldb_gaps_begin_write(db->gaps);
    if (has_gaps)
        leveldb_writebatch_iterate(unwrap_batch(batch), db->gaps, note_put, ignore_delete);

    leveldb_write(db->db, synced ? db->write_sync : db->write, unwrap_batch(batch), &text);

    /* The puts are repeated, because a batch may delete a key and then store it. */
    if (has_gaps && !text)
        leveldb_writebatch_iterate(unwrap_batch(batch), db->gaps, note_put, note_deleted);
    ldb_gaps_end_write(db->gaps);
    return convert_error(text, error);
}

/* Syncs one log file. A log that has disappeared needs no sync, because it is in a table by now. */
static enum status sync_log(int dir_fd, const char *name)
{
    struct stat info;
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? ST_OK : status_of_errno(errno);

    int failed = fstat(fd, &info);
    if (!failed && info.st_size)
        failed = fdatasync(fd);
    enum status st = failed ? status_of_errno(errno) : ST_OK;
    (void)close(fd);
    return st;
}

static enum status sync_logs(const char *path)
{
    enum status st = ST_OK;
    DIR *dir = opendir(path);
    if (!dir)
        return status_of_errno(errno);

    for (const struct dirent *entry; !st && (entry = readdir(dir));) {
        const char *suffix = strrchr(entry->d_name, '.');
        if (suffix && strcmp(suffix, ".log") == 0)
            st = sync_log(dirfd(dir), entry->d_name);
    }

    if (!st && fsync(dirfd(dir))) /* LevelDB does not sync the name of a new log. */
        st = status_of_errno(errno);
    (void)closedir(dir);
    return st;
}

/* If the sync fails, this writes the memtable to a table, because it still has the content of the
 * logs. Another sync would not help: Linux may treat the unwritten pages as clean, and then
 * succeeds without writing them. */
enum status ldb_sync(struct ldb *db)
{
    enum status st = sync_logs(db->path);
    if (st)
        (void)ldb_flush(db);
    return st;
}

enum status ldb_flush(struct ldb *db)
{
    /* Before LevelDB compacts a range, it writes the memtable to a table and waits for that to
     * finish. The range must contain no keys: LevelDB 1.23 crashes if a write fails while it is
     * compacting tables on request. */
    leveldb_compact_range(db->db, "", 0, "", 0);
    /* LevelDB silently keeps the memtable if it cannot create the next log, or if it groups the
     * request with another thread's write. Otherwise, the only log is new and costs little. */
    return sync_logs(db->path);
}

struct ldb_snapshot *ldb_snapshot_new(struct ldb *db)
{
    struct ldb_snapshot *snapshot = xmalloc(sizeof *snapshot);
    snapshot->db = db;
    snapshot->horizon = ldb_gaps_horizon(db->gaps);
    snapshot->snapshot = leveldb_create_snapshot(db->db);
    return snapshot;
}

void ldb_snapshot_free(struct ldb_snapshot *snapshot)
{
    if (!snapshot)
        return;
    leveldb_release_snapshot(snapshot->db->db, snapshot->snapshot);
    free(snapshot);
}

/* Creates an iterator over `snapshot`, or over the current state if `snapshot` is NULL. */
static struct ldb_iter *make_iter(struct ldb *db, const struct ldb_snapshot *snapshot)
{
    struct ldb_iter *iter = xcalloc(1, sizeof *iter);
    iter->gaps = db->gaps;
    iter->horizon = snapshot ? snapshot->horizon : ldb_gaps_horizon(db->gaps);

    leveldb_readoptions_t *read = leveldb_readoptions_create();
    leveldb_readoptions_set_verify_checksums(read, 1);
    /* A long scan must not evict the blocks that point reads have cached. */
    leveldb_readoptions_set_fill_cache(read, 0);
    if (snapshot)
        leveldb_readoptions_set_snapshot(read, snapshot->snapshot);

    iter->iter = leveldb_create_iterator(db->db, read);
    leveldb_readoptions_destroy(read); /* The iterator has its own copy. */
    return iter;
}

struct ldb_iter *ldb_iter_new(struct ldb *db)
{
    return make_iter(db, NULL);
}

struct ldb_iter *ldb_iter_new_at(struct ldb_snapshot *snapshot)
{
    return make_iter(snapshot->db, snapshot);
}

void ldb_iter_free(struct ldb_iter *iter)
{
    if (!iter)
        return;
    leveldb_iter_destroy(iter->iter);
    buf_free(&iter->from);
    buf_free(&iter->next_gap);
    free(iter);
}

static uint64_t now_us(void)
{
    return nanoseconds_now(CLOCK_MONOTONIC) / 1000;
}

/* Seeks to the end of the gap that contains iter->from. Returns false if there is no such gap. */
static bool skip_gap(struct ldb_iter *iter)
{
    if (!ldb_gaps_skip(iter->gaps, iter->horizon, &iter->from, &iter->next_gap))
        return false;
    leveldb_iter_seek(iter->iter, buf_text(&iter->from), iter->from.len);
    return true;
}

/* Reports the range that a slow step has crossed. The caller's time between two steps is counted
 * too, which saves reading the clock twice. After an error, the range may have unread entries. */
static void end_step(struct ldb_iter *iter)
{
    uint64_t began_us = iter->stepped_us;
    iter->stepped_us = now_us();
    uint64_t weight = (iter->stepped_us - began_us) / SLOW_STEP_US;
    if (!weight || ldb_iter_status(iter))
        return;

    /* At the end of the database, the range extends to "\xff". */
    size_t len = 1;
    const char *to = ldb_iter_valid(iter) ? ldb_iter_key(iter, &len) : "\xff";
    ldb_gaps_report(iter->gaps, iter->horizon, &iter->from, to, len, weight);
}

void ldb_iter_seek(struct ldb_iter *iter, const void *key, size_t key_len)
{
    iter->stepped_us = now_us();
    buf_clear(&iter->from);
    buf_add(&iter->from, key, key_len);

    if (!skip_gap(iter))
        leveldb_iter_seek(iter->iter, key, key_len);
    end_step(iter);
}

bool ldb_iter_valid(const struct ldb_iter *iter)
{
    return leveldb_iter_valid(iter->iter);
}

void ldb_iter_next(struct ldb_iter *iter)
{
    struct buf *from = &iter->from;
    const struct buf *gap = &iter->next_gap;
    size_t len;
    const char *key = ldb_iter_key(iter, &len);

    /* The smallest key after the current one is that key with a zero byte appended. */
    buf_clear(from);
    buf_add(from, key, len);
    buf_addc(from, '\0');

    bool near_gap = gap->len && key_order(buf_text(from), from->len, gap->data, gap->len) >= 0;
    bool skipped = false;
    if (near_gap)
        skipped = skip_gap(iter);
    if (!skipped)
        leveldb_iter_next(iter->iter);
    end_step(iter);
}

const char *ldb_iter_key(const struct ldb_iter *iter, size_t *len)
{
    return leveldb_iter_key(iter->iter, len);
}

const char *ldb_iter_value(const struct ldb_iter *iter, size_t *len)
{
    return leveldb_iter_value(iter->iter, len);
}

enum status ldb_iter_status(const struct ldb_iter *iter)
{
    char *text = NULL;
    leveldb_iter_get_error(iter->iter, &text);
    return convert_error(text, NULL);
}

/* leveldb_destroy_db() needs the options only for access to the file system, so the defaults are
 * sufficient. */
enum status ldb_destroy(const char *path)
{
    char *text = NULL;
    (void)pthread_once(&limits_once, set_limits);

    leveldb_options_t *options = leveldb_options_create();
    leveldb_destroy_db(options, path, &text);
    leveldb_options_destroy(options);
    return convert_error(text, NULL);
}
