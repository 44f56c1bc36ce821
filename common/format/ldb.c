/*
 * LevelDB by its C interface (leveldb/c.h), behind structs of our own. Numbers that the caller does
 * not give are LevelDB's own defaults (include/leveldb/options.h). Three options are not:
 * verify_checksums; paranoid_checks, without which one flipped bit in its log silently hid 429 of
 * 1,000 synced keys; and the Bloom filter.
 *
 * LevelDB wants what it was opened with (cache, filter, options) to stay until it is closed, so
 * `struct ldb` keeps all of it.
 */
#include "common/format/ldb.h"

#include <errno.h>
#include <fcntl.h>
#include <leveldb/c.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/planted.h"

/* What a point read that misses the cache reads, checks, unpacks and searches. LevelDB's own is 4
 * KiB; with 2 such a read takes 3 to 16 % less, in six comparisons of six. With 1 the blocks are
 * packed worse, and the tables' indexes, which stay in memory, grow. */
enum { BLOCK_BYTES = 2048 };

/* Every table stays open, as long as they leave half of the process's descriptors to others. Of
 * each one its index and its filter are in memory, about a twentieth of its size. LevelDB takes no
 * more than TABLES_MAX. */
enum { TABLES_PART = 2, TABLES_MAX = 50000 };

/* Unchanged from ldb_open() to ldb_close(), so any thread may read it. */
struct ldb {
    leveldb_t *db; /* NULL while it is being opened, and where that failed */
    leveldb_options_t *options;
    leveldb_readoptions_t *read; /* of ldb_get() */
    leveldb_readoptions_t *read_once;
    leveldb_writeoptions_t *write; /* without sync */
    leveldb_writeoptions_t *write_sync;
    leveldb_cache_t *cache;
    leveldb_filterpolicy_t *filter;
    int lock; /* of ldb_lock(), or -1 */
};

struct ldb_snapshot {
    struct ldb *db;
    const leveldb_snapshot_t *snapshot;
};

/* `struct ldb_batch` and `struct ldb_iter` are LevelDB's own under names of ours: never defined,
 * and never looked into on this side. */
static leveldb_writebatch_t *unwrap_batch(struct ldb_batch *batch)
{
    return (leveldb_writebatch_t *)(void *)batch;
}

static leveldb_iterator_t *unwrap_iter(const struct ldb_iter *iter)
{
    return (leveldb_iterator_t *)(uintptr_t)iter;
}

#ifdef __SANITIZE_THREAD__
/* ThreadSanitizer does not see how the library, which was built without it, publishes what it has
 * written (atomics in its skip list), and takes every read beside a write for a race. */
const char *__tsan_default_suppressions(void);

const char *__tsan_default_suppressions(void)
{
    return "race:leveldb::\n";
}
#endif

/* leveldb::EnvPosixTestHelper::SetReadOnlyMMapLimit(int) and SetReadOnlyFDLimit(int), which the C
 * interface has no words for. */
void ldb_limit_mappings(int files) __asm__(
    "_ZN7leveldb18EnvPosixTestHelper20SetReadOnlyMMapLimitEi");
void ldb_limit_descriptors(int files) __asm__(
    "_ZN7leveldb18EnvPosixTestHelper18SetReadOnlyFDLimitEi");

static pthread_once_t limits_once = PTHREAD_ONCE_INIT;

/* LevelDB maps up to 1000 tables into memory. What it compared with its checksum once, a table's
 * index and its filter, it then believes for good, though the pages may be read from the disk again
 * and again: a bit that has changed there is a key that is silently not found. And a page that
 * cannot be read, or is not there any more, is a SIGBUS. With pread it keeps what it has compared,
 * in its cache, and errors are errors.
 *
 * Left to itself it keeps a fifth of the descriptors for tables; one beyond is opened and closed by
 * each read. To be called before the library is used at all. */
static void set_limits(void)
{
    struct rlimit files;
    int limit = TABLES_MAX;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur / TABLES_PART < TABLES_MAX)
        limit = (int)(files.rlim_cur / TABLES_PART);
    ldb_limit_mappings(0);
    ldb_limit_descriptors(limit);
}

/* LevelDB's C interface gives errors as text only, made by its util/status.cc ("IO error: ",
 * "Corruption: ", …) and strerror(). A full disk is looked for first: a text can be both that and
 * an I/O error. */
static enum status status_of_text(const char *text)
{
    if (strstr(text, "No space left") || strstr(text, "Disk quota"))
        return ST_NO_SPACE;
    if (strncmp(text, "IO error: lock ", 15) == 0) /* not every text with a "block" in it */
        return ST_LOCKED;
    if (strstr(text, "Corruption") || strstr(text, "corrupt"))
        return ST_CORRUPT;
    if (strstr(text, "does not exist") || strncmp(text, "NotFound", 8) == 0)
        return ST_NOT_FOUND;
    return ST_IO;
}

/* Takes LevelDB's text (may be NULL: no error) and hands it on, where anyone wants it. Copied, so
 * that callers can free() it, whatever allocator the library has. */
static enum status convert_error(char *text, char **error)
{
    if (error)
        *error = NULL;
    if (!text)
        return ST_OK;
    enum status st = status_of_text(text);
    if (error)
        *error = strdup(text);
    leveldb_free(text);
    return st;
}

/* Tables are compressed by Snappy where LevelDB was built with it, else not; it reads both. Without
 * it an index is three to four times as large, and hardly faster to read. */
static void set_options(struct ldb *db, const struct ldb_options *options)
{
    size_t cache = options->cache_bytes ? options->cache_bytes : (size_t)8 << 20;
    db->options = leveldb_options_create();
    db->read = leveldb_readoptions_create();
    db->read_once = leveldb_readoptions_create();
    db->write = leveldb_writeoptions_create();
    db->write_sync = leveldb_writeoptions_create();
    db->cache = leveldb_cache_create_lru(cache);
    /* 10 bits a key: a key that is not there, which every first PUT asks for, costs a read of the
     * disk in one of a hundred cases only (LevelDB's doc/index.md, 'Filters'). */
    db->filter = leveldb_filterpolicy_create_bloom(10);
    leveldb_options_set_create_if_missing(db->options, options->create);
    leveldb_options_set_error_if_exists(db->options, options->exclusive);
    leveldb_options_set_paranoid_checks(db->options, 1);
    leveldb_options_set_cache(db->options, db->cache);
    leveldb_options_set_filter_policy(db->options, db->filter);
    leveldb_options_set_write_buffer_size(db->options, options->buffer_bytes ? options->buffer_bytes
                                                                             : (size_t)4 << 20);
    leveldb_options_set_max_open_files(db->options, TABLES_MAX);
    leveldb_options_set_block_size(db->options, BLOCK_BYTES);
    leveldb_options_set_compression(db->options, leveldb_snappy_compression);
    leveldb_readoptions_set_verify_checksums(db->read, 1);
    leveldb_readoptions_set_verify_checksums(db->read_once, 1);
    leveldb_readoptions_set_fill_cache(db->read_once, 0);
    leveldb_writeoptions_set_sync(db->write_sync, 1);
}

/* Where a lock by fcntl is in the way of ours it is another LevelDB's, or this file system (NFS)
 * takes both kinds for one: then LevelDB's own lock does for both. */
enum status ldb_lock(int fd)
{
    struct flock other = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (flock(fd, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? ST_LOCKED : status_of_errno(errno);
    if (fcntl(fd, F_GETLK, &other) == 0 && other.l_type != F_UNLCK)
        (void)flock(fd, LOCK_UN);
    return ST_OK;
}

/* Takes the lock before LevelDB takes its own, and so that it is closed after LevelDB's: closing
 * any descriptor of a file drops this process's fcntl locks on it. */
static enum status lock(struct ldb *db, const char *path, char **error)
{
    char *name = NULL;
    if (asprintf(&name, "%s/LOCK", path) < 0)
        return ST_NO_MEMORY;
    bool exists = mkdir(path, 0755) == 0 || errno == EEXIST; /* LevelDB would create it, too. */
    db->lock = exists ? open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0644) : -1;
    enum status st = db->lock < 0 ? status_of_errno(errno) : ldb_lock(db->lock);
    const char *why =
        st == ST_LOCKED ? "another larder or minikeyvalue process holds the lock" : strerror(errno);
    if (st && error && asprintf(error, "IO error: lock %s: %s", name, why) < 0)
        *error = NULL;
    free(name);
    return st;
}

enum status ldb_open(struct ldb **to, const char *path, const struct ldb_options *options,
                     char **error)
{
    *to = NULL;
    if (error)
        *error = NULL;
    struct ldb *db = calloc(1, sizeof *db);
    if (!db)
        return ST_NO_MEMORY;
    db->lock = -1;
    (void)pthread_once(&limits_once, set_limits);
    set_options(db, options);
    enum status st = lock(db, path, error);
    /* The logs must be checked first, because leveldb_open() replays them and then deletes them,
     * together with any records that it has dropped. */
    if (!st)
        st = ldb_log_check(path, error);
    if (!st) {
        char *text = NULL;
        db->db = leveldb_open(db->options, path, &text);
        st = convert_error(text, error);
    }
    if (st) {
        ldb_close(db);
        return st;
    }
    *to = db;
    return ST_OK;
}

/* In the order that LevelDB wants: the database before what it was opened with. Also used for one
 * that was not opened. */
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
    if (db->lock >= 0)
        (void)close(db->lock);
    free(db);
}

/* No text and no value: the key is not there. Any failure has a text. */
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
    return buf_ok(out) ? ST_OK : ST_NO_MEMORY;
}

enum status ldb_get(struct ldb *db, const void *key, size_t key_len, struct buf *out)
{
    return get(db, db->read, key, key_len, out);
}

enum status ldb_get_once(struct ldb *db, const void *key, size_t key_len, struct buf *out)
{
    return get(db, db->read_once, key, key_len, out);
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

enum status ldb_write(struct ldb *db, struct ldb_batch *batch, bool sync, char **error)
{
    char *text = NULL;
    /* Every change of the index goes through here, so here is where a fault suite that is not blind
     * must notice that the sync is missing. */
    bool synced = sync && !planted("skip-index-sync");
    leveldb_write(db->db, synced ? db->write_sync : db->write, unwrap_batch(batch), &text);
    return convert_error(text, error);
}

void ldb_flush(struct ldb *db)
{
    /* Before it compacts a range LevelDB writes the memtable to a table, and waits for it; the
     * range itself, one key that nobody has, is empty. */
    leveldb_compact_range(db->db, "", 0, "", 0);
}

struct ldb_snapshot *ldb_snapshot_new(struct ldb *db)
{
    struct ldb_snapshot *snapshot = malloc(sizeof *snapshot);
    if (!snapshot)
        return NULL;
    snapshot->db = db;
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

/* `snapshot` NULL: the state of now. */
static struct ldb_iter *make_iter(struct ldb *db, const leveldb_snapshot_t *snapshot)
{
    leveldb_readoptions_t *read = leveldb_readoptions_create();
    leveldb_readoptions_set_verify_checksums(read, 1);
    /* A long scan must not push out what point reads have in the cache. */
    leveldb_readoptions_set_fill_cache(read, 0);
    if (snapshot)
        leveldb_readoptions_set_snapshot(read, snapshot);
    leveldb_iterator_t *iter = leveldb_create_iterator(db->db, read);
    leveldb_readoptions_destroy(read); /* it was copied */
    return (struct ldb_iter *)(void *)iter;
}

struct ldb_iter *ldb_iter_new(struct ldb *db)
{
    return make_iter(db, NULL);
}

struct ldb_iter *ldb_iter_new_at(struct ldb_snapshot *snapshot)
{
    return make_iter(snapshot->db, snapshot->snapshot);
}

void ldb_iter_free(struct ldb_iter *iter)
{
    if (iter)
        leveldb_iter_destroy(unwrap_iter(iter));
}

void ldb_iter_seek(struct ldb_iter *iter, const void *key, size_t key_len)
{
    leveldb_iter_seek(unwrap_iter(iter), key, key_len);
}

bool ldb_iter_valid(const struct ldb_iter *iter)
{
    return leveldb_iter_valid(unwrap_iter(iter));
}

void ldb_iter_next(struct ldb_iter *iter)
{
    leveldb_iter_next(unwrap_iter(iter));
}

const char *ldb_iter_key(const struct ldb_iter *iter, size_t *len)
{
    return leveldb_iter_key(unwrap_iter(iter), len);
}

const char *ldb_iter_value(const struct ldb_iter *iter, size_t *len)
{
    return leveldb_iter_value(unwrap_iter(iter), len);
}

enum status ldb_iter_status(const struct ldb_iter *iter)
{
    char *text = NULL;
    leveldb_iter_get_error(unwrap_iter(iter), &text);
    return convert_error(text, NULL);
}

/* The options are only asked for the environment: LevelDB finds its files by their names. */
enum status ldb_destroy(const char *path)
{
    char *text = NULL;
    (void)pthread_once(&limits_once, set_limits);
    leveldb_options_t *options = leveldb_options_create();
    leveldb_destroy_db(options, path, &text);
    leveldb_options_destroy(options);
    return convert_error(text, NULL);
}
