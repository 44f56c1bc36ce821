/*
 * This file creates a new index for `larder rebuild` and `larder restore` (newindex.h). It locks
 * DIR, produces the entries, and finally swaps the directories. checkpoint_load.c writes, syncs and
 * verifies the database.
 *
 * DIR always holds either the old or the new index intact, except between two renames on a file
 * system that cannot exchange names atomically. A failure removes the new index, unless it has
 * already been verified: by then it may have taken hours to build.
 *
 * There are four pitfalls:
 *
 * - LevelDB modifies an index when it opens it, and may be unable to open a corrupt one. The old
 *   index is therefore never opened. Its entries are read from a temporary copy, called the shadow.
 *   Its LOCK file is locked directly, with both fcntl() and flock(), because larder's LevelDB uses
 *   the first and minikeyvalue's uses the second.
 * - Closing any descriptor of a file releases all of this process's fcntl locks on that file. LOCK
 *   must therefore be opened only once.
 * - NFS keeps a deleted file under another name while it is open. LOCK must therefore be closed
 *   before its directory can be removed.
 * - Another process can change the directory before the lock is taken, so the directory is
 *   inspected again afterwards.
 */
#include "tools/larder/recovery/newindex.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/encryption/cipher_label.h"
#include "common/format/entry.h"
#include "common/format/format_marks.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/owner.h"
#include "common/format/placement/shard_map.h"
#include "common/format/sequence.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct newindex {
    char *dir;       /* DIR, without trailing slashes. */
    char *lock_path; /* The path DIR/LOCK. */
    int lock;        /* The descriptor that holds the lock, or -1. */
    bool made;       /* This process created DIR. */
    bool fresh;      /* DIR holds no index, at most a lock file and info logs. */
    /* A backup is being restored. An old index must have no keys, and is not kept. */
    bool restores;
    bool in_place;  /* The new index has been moved to DIR. */
    unsigned marks; /* The marks (format_marks.h) that the entries so far need. */
    struct checkpoint_load *load;
    char id[IDENTITY_SIZE + 1];
    uint64_t now_ms;   /* The start time, in Unix milliseconds. */
    uint64_t reported; /* The highest sequence number that a disk has recorded. */
};

/* Prints `why` if `st` is an error, frees `why`, and returns `st`. */
static enum status print_error(enum status st, struct buf *why)
{
    if (st && why->len)
        output_error("%s", buf_text(why));
    buf_free(why);
    return st;
}

/* --- The directory --- */

static bool is_table(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot && dot != name && (strcmp(dot, ".ldb") == 0 || strcmp(dot, ".sst") == 0);
}

/* Returns true for LevelDB's informational log files. LevelDB creates one even if it then fails to
 * get the lock, so they can appear in a directory that holds no index. */
static bool is_info_log(const char *name)
{
    return strcmp(name, "LOG") == 0 || strcmp(name, "LOG.old") == 0;
}

/* Sets *fresh if the directory holds nothing but a lock file and info logs. Returns ST_EXISTS if it
 * has files but does not look like an index, so that a typo in --db cannot move an unrelated
 * directory away. */
static enum status classify_files(const char *dir, bool *fresh)
{
    bool any = false, index = false;
    DIR *list = opendir(dir);
    if (!list)
        return status_of_errno(errno);

    *fresh = true;
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(list);
        if (!entry)
            break;

        const char *name = entry->d_name;
        bool lock = strcmp(name, "LOCK") == 0; /* A killed run also leaves this file. */
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            continue;

        any = true;
        index = index || lock || is_table(name) || strcmp(name, "CURRENT") == 0 ||
                strncmp(name, "MANIFEST-", 9) == 0;
        *fresh = *fresh && (lock || is_info_log(name));
    }

    enum status st = ST_OK;
    if (errno)
        st = status_of_errno(errno);
    else if (any && !index)
        st = ST_EXISTS;
    (void)closedir(list);
    return st;
}

/* Checks that DIR is empty or an index, and otherwise prints an error. A symbolic link is refused,
 * because the swap would replace the link itself. */
static enum status inspect_directory(struct newindex *index)
{
    struct stat info;
    enum status st;
    if (lstat(index->dir, &info) != 0)
        st = status_of_errno(errno);
    else if (S_ISDIR(info.st_mode))
        st = classify_files(index->dir, &index->fresh);
    else
        st = ST_EXISTS;

    if (st == ST_EXISTS)
        output_error("%s exists and cannot be read as an index, so it will not be replaced; move "
                     "it away, or choose a different --db",
                     index->dir);
    else if (st)
        output_error("could not read the directory %s: %s", index->dir, status_text(st));
    return st;
}

/* Returns true if the locked file is still DIR/LOCK. Another command may have replaced or removed
 * the directory since the file was opened. */
static bool lock_is_current(const struct newindex *index)
{
    struct stat named, locked;
    return fstat(index->lock, &locked) == 0 && stat(index->lock_path, &named) == 0 &&
           locked.st_dev == named.st_dev && locked.st_ino == named.st_ino;
}

static enum status lock(struct newindex *index)
{
    struct flock range = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd = open(index->lock_path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    enum status st;
    if (fd >= 0)
        st = ldb_lock(fd);
    else if (errno == ENOENT) /* Another command created DIR and removed it again. */
        st = ST_LOCKED;
    else
        st = status_of_errno(errno);
    if (!st && fcntl(fd, F_SETLK, &range) != 0)
        st = errno == EAGAIN || errno == EACCES ? ST_LOCKED : status_of_errno(errno);
    if (!st)
        index->lock = fd;
    else if (fd >= 0)
        (void)close(fd);

    if (st == ST_LOCKED || (!st && !lock_is_current(index))) {
        output_error("the index %s is in use: stop its master first (larder or minikeyvalue), or "
                     "wait for the other rebuild or restore to finish",
                     index->dir);
        return ST_LOCKED;
    }
    if (st)
        output_error("could not lock the index %s: %s: %s", index->dir, index->lock_path,
                     status_text(st));
    return st;
}

static void unlock(struct newindex *index)
{
    if (index->lock >= 0)
        (void)close(index->lock);
    index->lock = -1;
}

/* Creates DIR if necessary, and locks it. DIR is inspected before locking, so that no lock file is
 * created in an unrelated directory, and again with the lock held. */
static enum status acquire(struct newindex *index)
{
    index->made = mkdir(index->dir, 0755) == 0;
    if (!index->made && errno != EEXIST) {
        enum status st = status_of_errno(errno);
        output_error("could not create %s: %s", index->dir, strerror(errno));
        return st;
    }

    enum status st = inspect_directory(index);
    if (!st)
        st = lock(index);
    if (!st)
        st = inspect_directory(index);
    return st;
}

/* Removes what this run created in a directory that held no index. LOCK is removed last, while it
 * is still locked. If another process has already opened LOCK, its call to lock_is_current()
 * detects the removal. */
static void clean_up(struct newindex *index)
{
    static const char *const names[] = {"LOG", "LOG.old", "LOCK"};
    int dir = -1;
    if (index->fresh && index->lock >= 0 && lock_is_current(index))
        dir = open(index->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0) {
        for (size_t i = 0; i < countof(names); i++)
            (void)unlinkat(dir, names[i], 0);
        (void)close(dir);
    }

    unlock(index);
    if (index->made)
        (void)rmdir(index->dir); /* This fails if another process has added files. */
}

/* --- Reading the old index --- */

/* Copies a file into the shadow, which must not have a file of that name yet. */
static enum status copy_file(int from_dir, int to_dir, const char *name)
{
    ssize_t n = -1;
    int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    int to = -1;
    if (from >= 0)
        to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);

    if (to >= 0) {
        do
            n = sendfile(to, from, NULL, 1 << 20);
        while (n > 0 || (n < 0 && errno == EINTR));
    }
    enum status st = n < 0 ? status_of_errno(errno) : ST_OK;

    if (from >= 0)
        (void)close(from);
    if (to >= 0)
        (void)close(to);
    return st;
}

/* Creates the shadow. Tables never change, so they are hard-linked if possible, which takes no
 * space. Other files are copied, except for the lock file and info logs. Any failure is an error,
 * because an incomplete shadow could look like a valid index with different content. */
static enum status make_shadow(const char *dir, const char *shadow)
{
    if (mkdir(shadow, 0755) != 0)
        return status_of_errno(errno);
    DIR *list = opendir(dir);
    if (!list)
        return status_of_errno(errno);
    int to = open(shadow, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum status st = to < 0 ? status_of_errno(errno) : ST_OK;

    while (!st) {
        errno = 0;
        const struct dirent *entry = readdir(list);
        if (!entry) {
            st = status_of_errno(errno); /* At the end of the directory, errno is still 0. */
            break;
        }

        const char *name = entry->d_name;
        if (name[0] == '.' || strcmp(name, "LOCK") == 0 || is_info_log(name))
            continue;
        if (is_table(name) && linkat(dirfd(list), name, to, name, 0) == 0)
            continue;
        st = copy_file(dirfd(list), to, name);
    }

    if (to >= 0)
        (void)close(to);
    (void)closedir(list);
    return st;
}

/* Removes the shadow, which may be left from a killed run. It contains only regular files. */
static void remove_shadow(const char *shadow)
{
    DIR *list = opendir(shadow);
    const struct dirent *entry;
    while (list && (entry = readdir(list)))
        (void)unlinkat(dirfd(list), entry->d_name, 0);
    if (list)
        (void)closedir(list);
    (void)rmdir(shadow);
}

/* Calls `read` with an iterator over a shadow of the old index. The old index cannot change in the
 * meantime, because it is locked. */
static enum status read_old(const struct newindex *index,
                            void (*read)(struct ldb_iter *iter, void *to), void *to)
{
    const struct ldb_options options = {};
    char *shadow = xasprintf("%s.rebuild-old", index->dir);
    struct ldb *db = NULL;

    remove_shadow(shadow);
    enum status st = make_shadow(index->dir, shadow);
    if (!st)
        st = ldb_open(&db, shadow, &options, NULL);
    if (st == ST_NOT_FOUND)
        st = ST_CORRUPT; /* The files do not form a complete index. */

    if (!st) {
        struct ldb_iter *iter = ldb_iter_new(db);
        read(iter, to);
        st = ldb_iter_status(iter);
        ldb_iter_free(iter);
    }

    ldb_close(db);
    remove_shadow(shadow);
    free(shadow);
    return st;
}

/* If the iterator's key starts with `prefix`, returns the rest of the key and stores its length in
 * *rest. Otherwise returns NULL. */
static const char *entry_with(const struct ldb_iter *iter, const char *prefix, size_t *rest)
{
    size_t len, prefix_len = strlen(prefix);
    const char *key = ldb_iter_valid(iter) ? ldb_iter_key(iter, &len) : NULL;
    if (!key || len < prefix_len || memcmp(key, prefix, prefix_len) != 0)
        return NULL;
    *rest = len - prefix_len;
    return key + prefix_len;
}

/* Adds the old index's volumes to the inventory `to`. If a volume's JSON has no address, its name
 * is its address. */
static void read_volumes(struct ldb_iter *iter, void *to)
{
    const char *key;
    size_t key_len, len;
    ldb_iter_seek(iter, INDEX_VOLUME, strlen(INDEX_VOLUME));
    for (; (key = entry_with(iter, INDEX_VOLUME, &key_len)); ldb_iter_next(iter)) {
        char name[VOLUME_NAME_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)key_len, key);
        const char *value = ldb_iter_value(iter, &len);
        SCOPED_JSON *json = json_parse(value, len, NULL);
        const char *address = json_text(json_member(json, "address"));

        /* A volume that was removed is not required, but --without may name it. */
        if (!json_bool(json_member(json, "removed"), false) || inventory_excludes(to, name))
            inventory_add_known(to, name, address ? address : name);
        inventory_set_zoning(to, name, address ? address : name, json);
    }
}

enum status newindex_old_volumes(const struct newindex *index, struct inventory *inventory)
{
    return index->fresh ? ST_OK : read_old(index, read_volumes, inventory);
}

/* Sets the bool at `to` if the index has any key. That includes a key that has no object but still
 * has work for the janitor. */
static void read_any_key(struct ldb_iter *iter, void *to)
{
    bool *any = to;
    size_t len;
    ldb_iter_seek(iter, "/", 1);
    *any = entry_with(iter, "/", &len);
    ldb_iter_seek(iter, INDEX_WORK, strlen(INDEX_WORK));
    *any = *any || entry_with(iter, INDEX_WORK, &len);
}

/* Refuses to restore over an index that has keys. Volumes do not count, because they may have
 * registered with a master that was started on an empty index by mistake. The lock is held, so no
 * key can be added after this check. */
static enum status check_no_keys(const struct newindex *index)
{
    bool any = false;
    enum status st = ST_OK;
    if (!index->fresh)
        st = read_old(index, read_any_key, &any);

    if (st)
        output_error("%s exists and cannot be read as an index (%s); move it away, or choose a "
                     "different --db",
                     index->dir, status_text(st));
    else if (any)
        output_error("%s is an index that has keys; move it away, or choose a different --db",
                     index->dir);
    return any ? ST_EXISTS : st;
}

/* --- Creating and freeing --- */

static enum status begin(struct newindex **made, const char *dir, bool restores)
{
    struct buf why = {};
    struct newindex *index = xcalloc(1, sizeof *index);
    *made = index;

    size_t len = strlen(dir);
    while (len > 1 && dir[len - 1] == '/')
        len--;
    index->lock = -1;
    index->restores = restores;
    index->now_ms = loop_wall_ms();
    index->dir = xstrndup(dir, len);
    index->lock_path = xasprintf("%s/LOCK", index->dir);

    enum status st = acquire(index);
    if (!st && restores)
        st = check_no_keys(index);
    else if (!st)
        st = durable_new_identity(index->id);
    if (!st) {
        st = checkpoint_load_begin(&index->load, dir,
                                   restores ? CHECKPOINT_LOAD_RESTORE : CHECKPOINT_LOAD_COPY, &why);
        st = print_error(st, &why);
    }

    if (st) {
        newindex_free(index);
        *made = NULL;
    }
    return st;
}

enum status newindex_begin(struct newindex **made, const char *dir)
{
    return begin(made, dir, false);
}

enum status newindex_restore(struct newindex **made, const char *dir)
{
    return begin(made, dir, true);
}

/* The lock is held until the files are gone, so that no master can start on DIR. After the swap,
 * DIR/LOCK belongs to the new index and is left alone. */
void newindex_free(struct newindex *index)
{
    if (!index)
        return;

    checkpoint_load_free(index->load);
    if (index->lock_path && !index->in_place)
        clean_up(index);
    unlock(index);
    free(index->lock_path);
    free(index->dir);
    free(index);
}

/* --- Adding entries --- */

struct checkpoint_load *newindex_load(struct newindex *index)
{
    return index->load;
}

/* Adds an entry whose key is `prefix` followed by `name`. Prints a message if the write fails. */
static enum status put(struct newindex *index, const char *prefix, const void *name, size_t len,
                       const struct buf *value)
{
    char key[KEY_CAPACITY + 16];
    size_t prefix_len = (size_t)(stpcpy(key, prefix) - key);
    struct buf why = {};
    if (prefix_len + len > sizeof key)
        return ST_INTERNAL;

    memcpy(key + prefix_len, name, len);
    enum status st =
        checkpoint_load_sink.entry(index->load, key, prefix_len + len, buf_text(value), value->len);
    return print_error(checkpoint_load_explain(index->load, st, &why), &why);
}

static enum status put_text(struct newindex *index, const char *prefix, const char *name,
                            const char *text)
{
    const struct buf value = {.data = (char *)text, .len = strlen(text)};
    return put(index, prefix, name, strlen(name), &value);
}

static enum status put_number(struct newindex *index, const char *prefix, const char *name,
                              uint64_t number)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)number);
    return put_text(index, prefix, name, text);
}

/* Writes up to two entries, as the master does: one for the key's current version, and one for the
 * janitor's pending work. */
enum status newindex_add(struct newindex *index, const struct key *key, const struct record *record)
{
    SCOPED_BUF value = {};
    enum status st = ST_OK;
    if (record_encode(record, key, &value))
        st = put(index, "", key->bytes, key->len, &value);

    /* Note the format marks that these entries need. */
    const struct entry_op op = {key->bytes, key->len, buf_text(&value), value.len};
    if (entry_op_uses_versions(&op))
        index->marks |= FORMAT_VERSIONS;
    if (record_has_fragments(record))
        index->marks |= FORMAT_FRAGMENTS;
    for (size_t i = 0; i < record->garbage.count; i++) {
        if (record->garbage.list[i].naming == NAMING_NULL_MARKER)
            index->marks |= FORMAT_VERSIONS;
        if (label_is_fragment(record->garbage.list[i].label))
            index->marks |= FORMAT_FRAGMENTS;
    }

    buf_clear(&value);
    if (!st && record_encode_work(record, &value))
        st = put(index, INDEX_WORK, key->bytes, key->len, &value);
    return st;
}

enum status newindex_add_meta(struct newindex *index, const struct key *key,
                              const struct record *record, const struct meta *meta)
{
    SCOPED_BUF value = {};
    if (meta_is_encrypted(meta))
        index->marks |= FORMAT_CLIENT_KEYS;
    if (meta_has_store_key(meta))
        index->marks |= FORMAT_STORE_KEY;
    meta_encode(&value, meta, record->generation, record->md5);
    return put(index, INDEX_META, key->bytes, key->len, &value);
}

/* The value must match what master/buckets/table.c reads. */
enum status newindex_add_settings(struct newindex *index, const char *bucket, uint64_t generation,
                                  const char *json)
{
    char key[sizeof INDEX_BUCKET + KEY_BUCKET_MAX];
    SCOPED_BUF value = {};
    buf_addf(&value, "%" PRIu64 " %s", generation, json);
    (void)snprintf(key, sizeof key, INDEX_BUCKET "%s", bucket);
    const struct entry_op op = {key, strlen(key), buf_text(&value), value.len};
    if (entry_op_uses_versions(&op))
        index->marks |= FORMAT_VERSIONS;
    return put(index, "", op.key, op.key_len, &value);
}

/* The entry has the master's trusted time and its system clock, which both start at `time_ms`. */
enum status newindex_add_clock(struct newindex *index, uint64_t time_ms)
{
    char text[48];
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, time_ms, time_ms);
    return put_text(index, INDEX_CLOCK, "", text);
}

/* The JSON must match what master/volumes/volumes_facts.c reads. `added` is the time of this
 * rebuild. */
enum status newindex_add_volume(struct newindex *index, const struct inventory *inventory,
                                size_t position)
{
    const struct inventory_volume *volume = inventory_volume(inventory, position);
    const char *name = volume->name, *address = volume->address;
    SCOPED_BUF value = {};
    json_begin(&value);
    json_put_text(&value, "id", volume->identity);
    json_put_uint(&value, "added", index->now_ms);
    if (strcmp(address, name) != 0)
        json_put_text(&value, "address", address);
    zoning_describe(&value, &volume->zoning);
    inventory_describe_given_up(inventory, name, &value);
    if (volume->unverified_ms)
        json_put_bool(&value, "unverified", true);
    json_close_object(&value);

    return put(index, INDEX_VOLUME, name, strlen(name), &value);
}

enum status newindex_add_given_up(struct newindex *index, const char *name)
{
    return put_text(index, INDEX_VOLUME, name, "{\"id\":\"\",\"added\":0,\"removed\":true}");
}

enum status newindex_add_owners(struct newindex *index, const char *store,
                                const struct epoch *epochs, size_t count)
{
    enum status st = ST_OK;
    if (store[0])
        st = put_text(index, INDEX_STORE, "", store);

    for (size_t i = 0; i < count && !st; i++) {
        st = put_number(index, INDEX_EPOCHS, epochs[i].id, epochs[i].number);
        if (epochs[i].number > index->reported)
            index->reported = epochs[i].number;
    }
    return st;
}

enum status newindex_add_volume_list(struct newindex *index, const struct json *volumes)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < json_count(volumes) && !st; i++) {
        const char *name = json_text(json_item(json_item(volumes, i), 0));
        const char *facts = json_text(json_item(json_item(volumes, i), 1));
        if (!name || !facts)
            return ST_INTERNAL;
        st = put_text(index, INDEX_VOLUME, name, facts);
    }
    return st;
}

enum status newindex_add_map(struct newindex *index, const struct shard_map *map)
{
    SCOPED_BUF value = {};
    shard_map_write(map, &value);
    enum status st = put(index, SHARD_MAP_ENTRY, "", 0, &value);
    if (!st && map->state != SHARD_NORMAL)
        st = put_text(index, INDEX_RESTORED, "", INDEX_OUTDATED);
    return st;
}

enum status newindex_await_settings(struct newindex *index)
{
    return put_text(index, INDEX_BUCKET, "", "");
}

const char *newindex_id(const struct newindex *index)
{
    return index->id;
}

/* --- Replacing the old index --- */

/* Returns an allocated, unused name for the old index: DIR.old-TIME, or DIR.old-TIME-2 and so on.
 * Returns NULL if the clock's time cannot be formatted. */
static char *old_name(const char *dir)
{
    time_t now = time(NULL);
    struct tm parts;
    char timestamp[32];
    if (!gmtime_r(&now, &parts) || !strftime(timestamp, sizeof timestamp, "%Y%m%dT%H%M%SZ", &parts))
        return NULL;

    for (int i = 1;; i++) {
        char *name = i == 1 ? xasprintf("%s.old-%s", dir, timestamp)
                            : xasprintf("%s.old-%s-%d", dir, timestamp, i);
        if (access(name, F_OK) != 0)
            return name;
        free(name);
    }
}

/* Moves the old index to *old and the new one to DIR. If that fails, the new index stays where it
 * is. After a successful swap, the old directory is removed if it held no index, or if this is a
 * restore, which only replaces an index without keys. A failure to remove it is harmless. */
static enum status swap(struct newindex *index, char **old)
{
    *old = old_name(index->dir);
    if (!*old)
        return ST_INTERNAL;

    char *new = xasprintf("%s.checkpoint-new", index->dir);
    index->in_place = swap_exchange(index->dir, new, *old);
    enum status st = ST_IO;
    if (index->in_place) {
        st = swap_sync_parent(index->dir);
        unlock(index);
    } else {
        output_error("the new index is complete, but could not be moved to %s: %s. Move it there "
                     "from %s before you start a master, which would delete it",
                     index->dir, strerror(errno), new);
    }

    if (index->in_place && (index->fresh || index->restores))
        (void)ldb_destroy(*old);
    if (!index->in_place || index->fresh || index->restores) {
        free(*old);
        *old = NULL;
    }
    free(new);
    return st;
}

/* Gives a rebuilt index a new ID and a sequence number. The number is the current time in
 * microseconds, so that it is higher than any that `larder watch` clients received from the lost
 * index (larder-files(5), 'Index'). If the clock is behind, the number is the highest on any disk
 * plus a margin instead. For a restore, checkpoint_load.c takes care of this. */
static enum status add_identity(struct newindex *index)
{
    char marks[FORMAT_MARKS_TEXT], id[IDENTITY_SIZE + sizeof marks];
    (void)snprintf(id, sizeof id, "%s%s", index->id, format_marks_text(index->marks, ' ', marks));
    enum status st = put_text(index, INDEX_ID, "", id);
    if (st)
        return st;

    uint64_t by_clock = index->now_ms * 1000 + 1;
    uint64_t by_disks = index->reported + SEQUENCE_UNREPORTED_MAX;
    return put_number(index, INDEX_SEQUENCE, "", by_clock > by_disks ? by_clock : by_disks);
}

/* A restore checks for a signal one last time before the swap, because afterwards it cannot be
 * cancelled. A rebuild ignores signals here, since it may have taken hours and is almost done. */
enum status newindex_finish(struct newindex *index, char **old)
{
    struct buf why = {};
    *old = NULL;
    enum status st = ST_OK;
    if (!index->restores)
        st = add_identity(index);
    if (!st)
        st = print_error(checkpoint_load_finish(index->load, &why), &why);
    if (!st && index->restores && interrupt_seen())
        st = ST_CLOSED;
    if (st)
        return st;

    return swap(index, old);
}
