/*
 * This file builds an index from a checkpoint. The steps are checkpoint_load_begin(), the entries
 * that arrive through the sink, checkpoint_load_finish() and checkpoint_load_swap(). Until the
 * swap, only DIR.checkpoint-new is used, and LevelDB's lock keeps other processes out of it.
 *
 * LevelDB's checksums cannot detect entries that are missing altogether. The load therefore
 * computes its own checksum of the entries that it writes. At the end it reopens the database,
 * reads everything back, and compares the checksums.
 *
 * Nothing is synced until the end, because the new index is not in use before the swap. After a
 * crash, the next load or the next start of a master removes the leftover directory.
 */
#include "common/checkpoint/checkpoint_load.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint_fetch.h"
#include "common/format/format_marks.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"

/* The sizes of one write and of LevelDB's memtable. Both are large to suit a bulk load. */
enum { BATCH_BYTES = 1024 * 1024, BUFFER_BYTES = 32 * 1024 * 1024 };

/* A checksum of a set of entries. It does not depend on their order, so entries can be written in
 * any order. */
struct sum {
    uint64_t entries, bytes;
    unsigned char digest_xor[MD5_SIZE]; /* The XOR of the MD5 digests of all entries. */
};

/* `db` is open until the load has finished. If it is still open when the load is freed, the
 * directory is removed. */
struct checkpoint_load {
    enum checkpoint_load_kind kind;
    char *path; /* The path DIR.checkpoint-new. */
    struct ldb *db;
    struct ldb_batch *batch;
    size_t batch_bytes;
    struct sum sum; /* The checksum of the entries that were written. */
    struct checkpoint_header head;
    char *write_error; /* LevelDB's message if the last write failed, or NULL. */
};

/* Returns `st`. If it is an error, stores a message in `why`, unless `why` is NULL or already has
 * one. */
PRINTF_LIKE(3, 4)
static enum status explain(enum status st, struct buf *why, const char *format, ...)
{
    char text[600];
    if (!st || !why || why->len)
        return st;

    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    buf_adds(why, text);
    return st;
}

/* Returns an allocated string that consists of `dir`, without trailing slashes, and `suffix`. */
static char *sibling_path(const char *dir, const char *suffix)
{
    size_t len = strlen(dir);
    while (len > 1 && dir[len - 1] == '/')
        len--;
    return xasprintf("%.*s%s", (int)len, dir, suffix);
}

/* Returns true if the path exists. A dangling symbolic link counts. */
static bool path_exists(const char *path)
{
    struct stat info;
    return lstat(path, &info) == 0;
}

/* --- The database --- */

static enum status add_sum(struct sum *sum, const char *key, size_t key_len, const char *value,
                           size_t value_len)
{
    unsigned char digest[MD5_SIZE];
    enum status st = md5_pair(key, key_len, value, value_len, digest);
    for (size_t i = 0; i < MD5_SIZE; i++)
        sum->digest_xor[i] ^= digest[i];
    sum->entries++;
    sum->bytes += key_len + value_len;
    return st;
}

/* Creates an empty database, after removing one that a killed process left behind. Returns
 * ST_LOCKED if another load is still using the directory. */
static enum status open_fresh(struct checkpoint_load *load, struct buf *why)
{
    const struct ldb_options options = {
        .create = true, .exclusive = true, .buffer_bytes = BUFFER_BYTES};
    char *error = NULL;

    enum status st = ST_OK;
    if (path_exists(load->path))
        st = ldb_destroy(load->path);
    if (!st)
        st = ldb_open(&load->db, load->path, &options, &error);

    if (st == ST_LOCKED)
        (void)explain(st, why, "%s is in use by another process", load->path);
    else
        (void)explain(st, why, "could not create %s: %s; check free space and permissions",
                      load->path, error ? error : status_text(st));
    free(error);
    return st;
}

/* Writes the batch. LevelDB's error message is saved for checkpoint_load_explain(), because the
 * sink can return only a status. */
static enum status flush(struct checkpoint_load *load, bool sync, struct buf *why)
{
    free(load->write_error);
    load->write_error = NULL;
    enum status st = ldb_write(load->db, load->batch, sync, &load->write_error);
    ldb_batch_clear(load->batch);
    load->batch_bytes = 0;
    return checkpoint_load_explain(load, st, why);
}

/* Adds an entry. The checksum is computed from the caller's bytes, so that it reveals any
 * corruption on the way to the disk. */
static enum status put(struct checkpoint_load *load, const char *key, size_t key_len,
                       const char *value, size_t value_len)
{
    enum status st = add_sum(&load->sum, key, key_len, value, value_len);
    ldb_batch_put(load->batch, key, key_len, value, value_len);
    load->batch_bytes += key_len + value_len;
    if (!st && load->batch_bytes >= BATCH_BYTES)
        st = flush(load, false, NULL);
    return st;
}

/* --- Loading --- */

enum status checkpoint_load_begin(struct checkpoint_load **out, const char *dir,
                                  enum checkpoint_load_kind kind, struct buf *why)
{
    *out = NULL;
    struct checkpoint_load *load = xcalloc(1, sizeof *load);
    load->kind = kind;
    load->path = sibling_path(dir, ".checkpoint-new");
    load->batch = ldb_batch_new();

    enum status st = open_fresh(load, why);
    if (st) {
        checkpoint_load_free(load);
        return st;
    }

    *out = load;
    return ST_OK;
}

/* If the directory cannot be removed now, the next load removes it. */
void checkpoint_load_free(struct checkpoint_load *load)
{
    if (!load)
        return;
    ldb_batch_free(load->batch);
    if (load->db) { /* Otherwise the load has finished, or never started. */
        ldb_close(load->db);
        (void)ldb_destroy(load->path);
    }
    free(load->write_error);
    free(load->path);
    free(load);
}

enum status checkpoint_load_explain(const struct checkpoint_load *load, enum status st,
                                    struct buf *why)
{
    return explain(st, why, "could not write %s: %s", load->path,
                   load->write_error ? load->write_error : status_text(st));
}

enum status checkpoint_load_restart(struct checkpoint_load *load)
{
    ldb_close(load->db);
    load->db = NULL;
    ldb_batch_clear(load->batch);
    load->batch_bytes = 0;
    memset(&load->sum, 0, sizeof load->sum);
    return open_fresh(load, NULL);
}

/* Saves the header for put_restore_entries(). */
static enum status load_head(void *arg, const struct checkpoint_header *head)
{
    struct checkpoint_load *load = arg;
    load->head = *head;
    return ST_OK;
}

/* Returns true for the entries that describe the old index itself, which a restored index must not
 * inherit. */
static bool is_dropped_by_restore(const char *key, size_t len)
{
    static const char *const names[] = {INDEX_ID,      INDEX_BORN,   INDEX_RESTORED, INDEX_SEQUENCE,
                                        INDEX_CLUSTER, INDEX_SYNCED, INDEX_CLOSED,   INDEX_CLOCK};
    for (size_t i = 0; i < countof(names); i++)
        if (strlen(names[i]) == len && memcmp(names[i], key, len) == 0)
            return true;
    return false;
}

static enum status load_entry(void *arg, const char *key, size_t key_len, const char *value,
                              size_t value_len)
{
    struct checkpoint_load *load = arg;
    if (load->kind == CHECKPOINT_LOAD_RESTORE && is_dropped_by_restore(key, key_len))
        return ST_OK;
    if (key_len == strlen(INDEX_STORE) && memcmp(key, INDEX_STORE, key_len) == 0)
        /* The backup has an INDEX_STORE entry. Clearing this field keeps put_restore_entries() from
         * overwriting that entry. */
        load->head.store[0] = '\0';
    return put(load, key, key_len, value, value_len);
}

const struct checkpoint_sink checkpoint_load_sink = {load_head, load_entry, NULL};

/* Records which backup the index was restored from. */
static enum status mark_restored(struct checkpoint_load *load)
{
    SCOPED_BUF text = {};
    json_begin(&text);
    json_put_uint(&text, "made", load->head.made_ms);
    json_put_uint(&text, "sequence", load->head.sequence);
    json_close_object(&text);
    return put(load, INDEX_RESTORED, strlen(INDEX_RESTORED), text.data, text.len);
}

/*
 * Writes the entries that mark the index as restored.
 *
 * The lost index may have assigned more sequence numbers after the backup was taken. The restored
 * index must not reuse them, or a client that watches for changes (?watch) would mistake a new
 * change for one that it has seen. The numbering therefore continues from the current time in
 * microseconds. That number is higher than all earlier ones, provided that no index makes a million
 * changes per second.
 */
static enum status put_restore_entries(struct checkpoint_load *load)
{
    char text[64];
    uint64_t now_us = loop_wall_ms() * 1000;
    uint64_t sequence = load->head.sequence < now_us ? now_us : load->head.sequence + 1;
    int len = snprintf(text, sizeof text, "%" PRIu64, sequence);
    enum status st = put(load, INDEX_SEQUENCE, strlen(INDEX_SEQUENCE), text, (size_t)len);

    /* Volumes identify the store by the ID of its first index. If the backup has no INDEX_STORE
     * entry, it was taken from that first index, so the ID in its header is the store's ID. */
    if (!st && load->head.store[0])
        st = put(load, INDEX_STORE, strlen(INDEX_STORE), load->head.store, IDENTITY_SIZE);

    /*
     * Record the backup's time as the last trusted time. The store had come this far, so the master
     * distrusts a clock that is far from it.
     */
    len =
        snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, load->head.made_ms, load->head.made_ms);
    if (!st && load->head.made_ms)
        st = put(load, INDEX_CLOCK, strlen(INDEX_CLOCK), text, (size_t)len);

    /* INDEX_ID gets only the backup's marks. The first master adds a new ID (index_keys.h). */
    char id[FORMAT_MARKS_TEXT];
    if (!st && *format_marks_text(load->head.marks, ' ', id))
        st = put(load, INDEX_ID, strlen(INDEX_ID), id, strlen(id));

    if (!st)
        st = mark_restored(load);
    return st;
}

/* --- Finishing --- */

/* Computes the checksum of all entries that can be read from the database. */
static enum status sum_database(struct ldb *db, struct sum *sum)
{
    struct ldb_iter *iter = ldb_iter_new(db);
    enum status st = ST_OK;
    for (ldb_iter_seek(iter, "", 0); ldb_iter_valid(iter) && !st; ldb_iter_next(iter)) {
        size_t key_len;
        size_t value_len;
        const char *key = ldb_iter_key(iter, &key_len);
        const char *value = ldb_iter_value(iter, &value_len);
        st = add_sum(sum, key, key_len, value, value_len);
    }

    if (!st)
        st = ldb_iter_status(iter);
    ldb_iter_free(iter);
    return st;
}

/* Reopens the database, as a master will, and compares its checksum with the expected one. */
static enum status verify(struct checkpoint_load *load, struct buf *why)
{
    const struct ldb_options options = {.buffer_bytes = BUFFER_BYTES};
    struct sum sum = {};
    char *error = NULL;

    enum status st = ldb_open(&load->db, load->path, &options, &error);
    if (!st)
        st = sum_database(load->db, &sum);
    if (!st && (sum.entries != load->sum.entries || sum.bytes != load->sum.bytes ||
                memcmp(sum.digest_xor, load->sum.digest_xor, sizeof sum.digest_xor) != 0))
        st = ST_CORRUPT;

    (void)explain(st, why, "could not verify %s after writing it: %s; check the disk", load->path,
                  error ? error : status_text(st));
    free(error);
    return st;
}

/* If the sync or the swap fails, checkpoint_load_free() does not remove the new index, which is
 * verified and may have taken hours to build. The directory stays until the next load or the next
 * start of a master. */
enum status checkpoint_load_finish(struct checkpoint_load *load, struct buf *why)
{
    enum status st = ST_OK;
    if (load->kind == CHECKPOINT_LOAD_RESTORE)
        st = put_restore_entries(load);
    if (!st)
        st = flush(load, true, why);

    if (!st) {
        ldb_close(load->db);
        load->db = NULL;
        st = verify(load, why);
    }

    if (!st) {
        ldb_close(load->db);
        load->db = NULL; /* checkpoint_load_free() no longer removes the directory. */
        /* LevelDB has synced its tables, but not every log file that it still needs. */
        st = explain(swap_sync_files(load->path), why, "could not sync %s", load->path);
    }
    return st;
}

/* --- Replacing the old index --- */

static enum status sync_parent(const char *dir, struct buf *why)
{
    return explain(swap_sync_parent(dir), why, "could not sync the directory of %s", dir);
}

/* Moves the new index to `dir`. On a file system that cannot exchange two names atomically, this
 * takes two renames. A crash between them leaves DIR.checkpoint-old and no DIR, which
 * checkpoint_load_clean() repairs. */
static enum status put_in_place(const char *dir, const char *fresh, const char *old,
                                struct buf *why)
{
    /* A simple rename works if DIR is missing or empty. */
    bool is_moved = rename(fresh, dir) == 0;
    if (!is_moved && (errno == ENOTEMPTY || errno == EEXIST))
        is_moved = swap_exchange(dir, fresh, old);
    if (!is_moved)
        return explain(status_of_errno(errno), why, "could not move %s to %s: %s", fresh, dir,
                       strerror(errno));

    return sync_parent(dir, why);
}

/* The old index is removed only after the rename of the new one is durable. */
enum status checkpoint_load_swap(const char *dir, struct buf *why)
{
    char *plain_dir = sibling_path(dir, "");
    char *fresh = sibling_path(dir, ".checkpoint-new");
    char *old = sibling_path(dir, ".checkpoint-old");

    enum status st = put_in_place(plain_dir, fresh, old, why);
    /* If this fails, the next start of the master removes the old index. */
    if (!st && path_exists(old))
        (void)ldb_destroy(old);

    free(plain_dir);
    free(fresh);
    free(old);
    return st;
}

static enum status remove_leftover(const char *path, struct buf *why)
{
    if (!path_exists(path))
        return ST_OK;

    enum status st = ldb_destroy(path);
    if (st == ST_LOCKED)
        return explain(st, why, "%s is in use by a restore", path);
    return explain(st, why, "could not remove %s; remove it by hand", path);
}

/* Returns true if another process has locked DIR, as a master or for a restore. That process may
 * still need DIR.checkpoint-new, even at a moment when it does not have the new database open. This
 * function only tests the lock, and never takes it. */
static bool is_locked(const char *dir)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    char *path = sibling_path(dir, "/LOCK");
    int fd = open(path, O_RDWR | O_CLOEXEC);
    bool held = fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    if (fd >= 0)
        (void)close(fd);
    free(path);
    return held;
}

/*
 * Below, `fresh` is DIR.checkpoint-new and `old` is DIR.checkpoint-old. If either exists and
 * another process has locked DIR, a load may still be running, so the function changes nothing and
 * returns ST_LOCKED. Otherwise there are three cases:
 *
 * - If `fresh` exists without `old`, it is removed. It is either an unused new index, or the old
 *   index after a swap was interrupted just after exchanging the two names.
 * - If `old` and DIR both exist, a swap was completed. `old` is removed.
 * - If `old` exists without DIR, a swap was interrupted. `old` is moved back to DIR, and `fresh` is
 *   removed because it cannot be assumed to be complete.
 */
enum status checkpoint_load_clean(const char *dir, struct buf *why)
{
    char *plain_dir = sibling_path(dir, "");
    char *fresh = sibling_path(dir, ".checkpoint-new");
    char *old = sibling_path(dir, ".checkpoint-old");

    enum status st = ST_OK;
    bool any = path_exists(fresh) || path_exists(old);
    if (any && is_locked(dir))
        st = explain(ST_LOCKED, why, "%s is in use by a restore or by another master", dir);

    /* Undo a swap that was interrupted between its two renames. */
    if (any && !st && !path_exists(plain_dir) && path_exists(old)) {
        if (rename(old, plain_dir))
            st = explain(status_of_errno(errno), why, "could not move %s back: %s", old,
                         strerror(errno));
    }

    if (!st)
        st = remove_leftover(fresh, why);
    if (!st)
        st = remove_leftover(old, why);
    if (any && !st)
        st = sync_parent(plain_dir, why);

    free(plain_dir);
    free(fresh);
    free(old);
    return st;
}

/* --- Fetching and loading in one call --- */

/* The argument of checkpoint_fetch()'s callbacks. */
struct joining {
    struct checkpoint_load *load;
    bool (*stopped)(void *arg);
    void *arg;
};

static enum status joining_restart(void *arg)
{
    const struct joining *joining = arg;
    return checkpoint_load_restart(joining->load);
}

static bool joining_stopped(void *arg)
{
    const struct joining *joining = arg;
    return joining->stopped && joining->stopped(joining->arg);
}

/* Both the fetch and the sink can fail. `why` keeps the first message that is stored in it. */
enum status checkpoint_load_fetch(const char *const *masters, const char *dir,
                                  bool (*stopped)(void *arg), void *arg,
                                  struct checkpoint_header *head, struct buf *why)
{
    struct joining joining = {NULL, stopped, arg};
    enum status st = checkpoint_load_begin(&joining.load, dir, CHECKPOINT_LOAD_COPY, why);
    if (st)
        return st;

    struct checkpoint_reader *reader = checkpoint_reader_new(&checkpoint_load_sink, joining.load);
    const struct checkpoint_fetch fetch = {.masters = masters,
                                           .reader = reader,
                                           .restart = joining_restart,
                                           .stopped = joining_stopped,
                                           .local = true,
                                           .arg = &joining};
    st = checkpoint_fetch(&fetch, why);
    (void)checkpoint_load_explain(joining.load, st, why);

    if (!st)
        st = checkpoint_load_finish(joining.load, why);
    if (!st)
        *head = *checkpoint_reader_header(reader);

    checkpoint_reader_free(reader);
    checkpoint_load_free(joining.load);
    return st;
}
