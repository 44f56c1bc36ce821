/*
 * The life of a new index: begin (hold: DIR is looked at and locked) → entries → newindex_finish
 * (swap). Writing, syncing and reading back is checkpoint_load's; here is what stands in it, and
 * that nothing of the old one is lost.
 *
 * Invariant: DIR is at any moment the old index or the new one, whole, but for two renames in
 * between where the file system cannot exchange names. Whatever fails before the swap removes the
 * new one; once it was read back it is kept, as it is whole and cost hours.
 *
 * Three traps. LevelDB changes the files of an index by opening it, and may not open a damaged one
 * at all: so the old one is locked as LevelDB (fcntl on LOCK) and goleveldb (ldb_lock()) lock it,
 * and what is to be read of it is read from a shadow. Closing any descriptor of a file drops this
 * process's fcntl locks on it, so LOCK is opened nowhere else. And between a look at the directory
 * and its lock others may have begun, and ended: what was seen before counts only if it is seen
 * again with the lock held.
 */
#include "tools/larder/recovery/newindex.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/format/index_keys.h"
#include "common/format/key.h"
#include "common/format/ldb.h"
#include "common/format/owner.h"
#include "common/format/record.h"
#include "common/format/shard_map.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct newindex {
    char *dir;       /* without '/' at its end */
    char *lock_path; /* of LOCK in it */
    int lock;        /* descriptor that holds the lock, or -1 */
    bool made;       /* the directory was not there */
    bool fresh;      /* no index is in it, nothing but the lock */
    bool restores;   /* from a backup: an old index has no keys, and is not kept */
    bool in_place;   /* the new index has the name DIR */
    struct checkpoint_load *load;
    char id[IDENTITY_SIZE + 1];
    uint64_t now_ms; /* unix time at the beginning, as of which volumes were added */
};

/* Says and frees `why`, and returns `st` for the caller to hand on. */
static enum status print_error(enum status st, struct buf *why)
{
    if (st && why->len)
        output_error("%s", buf_text(why));
    buf_free(why);
    return st;
}

/* --- the directory --- */

static bool is_table(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot && dot != name && (strcmp(dot, ".ldb") == 0 || strcmp(dot, ".sst") == 0);
}

/* LevelDB begins a diary before it finds that it is refused, so a directory of ours may have one.
 */
static bool is_info_log(const char *name)
{
    return strcmp(name, "LOG") == 0 || strcmp(name, "LOG.old") == 0;
}

/* What is in the directory: nothing (*fresh) but lock and diary, an index, or ST_EXISTS for
 * anything else: a slip in --db must not move somebody's directory away. */
static enum status classify_files(const char *dir, bool *fresh)
{
    bool any = false, index = false;
    DIR *list = opendir(dir);
    if (!list)
        return status_of_errno(errno);
    *fresh = true;
    const struct dirent *entry;
    while ((errno = 0, entry = readdir(list))) {
        const char *name = entry->d_name;
        bool lock = strcmp(name, "LOCK") == 0; /* also what a run that was killed leaves */
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            continue;
        any = true;
        index = index || lock || is_table(name) || strcmp(name, "CURRENT") == 0 ||
                strncmp(name, "MANIFEST-", 9) == 0;
        *fresh = *fresh && (lock || is_info_log(name));
    }
    enum status st = errno ? status_of_errno(errno) : any && !index ? ST_EXISTS : ST_OK;
    (void)closedir(list);
    return st;
}

/* A link is not followed: the swap would replace the link. */
static enum status inspect_directory(struct newindex *index)
{
    struct stat info;
    enum status st = lstat(index->dir, &info) != 0 ? status_of_errno(errno)
                     : S_ISDIR(info.st_mode)       ? classify_files(index->dir, &index->fresh)
                                                   : ST_EXISTS;
    if (st == ST_EXISTS)
        output_error("%s exists and is not an index, so it will not be replaced; move it away, or "
                     "choose a different --db",
                     index->dir);
    else if (st)
        output_error("could not read the directory %s: %s", index->dir, status_text(st));
    return st;
}

/* Whether the file that is locked still has the name LOCK: another command may have been there
 * first, and have put its index into this place, or removed the directory that it had made. */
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
    enum status st = fd >= 0           ? ldb_lock(fd)
                     : errno == ENOENT ? ST_LOCKED /* another command had made it, and failed */
                                       : status_of_errno(errno);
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

/* Looked at before the lock, so that nothing is made in a directory that is no index; and once more
 * with it. */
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
    return st ? st : inspect_directory(index);
}

/* A directory that was fresh is what it was before. The name of the lock goes last, and while it is
 * held: who has opened it meanwhile finds that out (is_named). */
static void clean_up(const struct newindex *index)
{
    static const char *const names[] = {"LOG", "LOG.old", "LOCK"};
    int dir = index->fresh && index->lock >= 0 && lock_is_current(index)
                  ? open(index->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                  : -1;
    for (size_t i = 0; dir >= 0 && i < sizeof names / sizeof names[0]; i++)
        (void)unlinkat(dir, names[i], 0);
    if (dir >= 0)
        (void)close(dir);
    if (index->made)
        (void)rmdir(index->dir); /* only where it is empty, so never another's */
}

/* --- the old index --- */

/* O_EXCL: the shadow was just made, and is empty. */
static enum status copy_file(int from_dir, int to_dir, const char *name)
{
    ssize_t n = -1;
    int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    int to = from < 0 ? -1 : openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (to >= 0)
        do
            n = sendfile(to, from, NULL, 1 << 20);
        while (n > 0 || (n < 0 && errno == EINTR));
    enum status st = n < 0 ? status_of_errno(errno) : ST_OK;
    if (from >= 0)
        (void)close(from);
    if (to >= 0)
        (void)close(to);
    return st;
}

/* Tables never change once they are written, so links will do, where the file system can: the
 * shadow costs no space. The rest is replaced, or appended to, so it is copied; the lock and the
 * diary are LevelDB's own. The first file that fails ends it: a shadow with a part missing could
 * look like another index. */
static enum status make_shadow(const char *dir, const char *shadow)
{
    DIR *list = mkdir(shadow, 0755) == 0 ? opendir(dir) : NULL;
    int to = list ? open(shadow, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    enum status st = to < 0 ? status_of_errno(errno) : ST_OK;
    const struct dirent *entry;
    while (list && !st && (entry = readdir(list))) {
        const char *name = entry->d_name;
        if (name[0] != '.' && strcmp(name, "LOCK") != 0 && !is_info_log(name) &&
            !(is_table(name) && linkat(dirfd(list), name, to, name, 0) == 0))
            st = copy_file(dirfd(list), to, name);
    }
    if (to >= 0)
        (void)close(to);
    if (list)
        (void)closedir(list);
    return st;
}

/* That of this run, or of one that was killed. All that is in it are plain files. */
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

/* Has `read` look at the entries of the old index, which nobody writes to, as its lock is held. */
static enum status read_old(const struct newindex *index,
                            enum status (*read)(struct ldb_iter *iter, void *to), void *to)
{
    const struct ldb_options options = {0};
    char *shadow = NULL;
    struct ldb *db = NULL;
    if (asprintf(&shadow, "%s.rebuild-old", index->dir) < 0)
        return ST_NO_MEMORY;
    remove_shadow(shadow);
    enum status st = make_shadow(index->dir, shadow);
    if (!st)
        st = ldb_open(&db, shadow, &options, NULL);
    if (st == ST_NOT_FOUND)
        st = ST_CORRUPT; /* there are files of an index, but no whole one */
    struct ldb_iter *iter = st ? NULL : ldb_iter_new(db);
    if (!st)
        st = iter ? read(iter, to) : ST_NO_MEMORY;
    if (!st)
        st = ldb_iter_status(iter);
    ldb_iter_free(iter);
    ldb_close(db);
    remove_shadow(shadow);
    free(shadow);
    return st;
}

/* The entry under the iterator, where its key begins so; else NULL. *rest is what follows. */
static const char *entry_with(const struct ldb_iter *iter, const char *prefix, size_t *rest)
{
    size_t len, prefix_len = strlen(prefix);
    const char *key = ldb_iter_valid(iter) ? ldb_iter_key(iter, &len) : NULL;
    if (!key || len < prefix_len || memcmp(key, prefix, prefix_len) != 0)
        return NULL;
    *rest = len - prefix_len;
    return key + prefix_len;
}

/* The value is JSON; one without an address is a volume that is reached at its name. */
static enum status read_volumes(struct ldb_iter *iter, void *to)
{
    enum status st = ST_OK;
    const char *key;
    size_t key_len, len;
    ldb_iter_seek(iter, INDEX_VOLUME, strlen(INDEX_VOLUME));
    for (; !st && (key = entry_with(iter, INDEX_VOLUME, &key_len)); ldb_iter_next(iter)) {
        char name[VOLUME_NAME_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)key_len, key);
        const char *value = ldb_iter_value(iter, &len);
        struct json *json = json_parse(value, len, NULL);
        const char *address = json_text(json_member(json, "address"));
        st = inventory_moved(to, name, address ? address : name);
        json_free(json);
    }
    return st;
}

enum status newindex_old_volumes(const struct newindex *index, struct inventory *inventory)
{
    return index->fresh ? ST_OK : read_old(index, read_volumes, inventory);
}

/* Work is left to do for a key that is not visible any more: it is one all the same. */
static enum status read_any_key(struct ldb_iter *iter, void *to)
{
    bool *any = to;
    size_t len;
    ldb_iter_seek(iter, "/", 1);
    *any = entry_with(iter, "/", &len);
    ldb_iter_seek(iter, INDEX_WORK, strlen(INDEX_WORK));
    *any = *any || entry_with(iter, INDEX_WORK, &len);
    return ST_OK;
}

/* Volumes may have registered themselves at a master that was started with an empty index by
 * mistake; that is no reason to keep it. Keys are. Looked for with the lock held, so that none
 * comes afterwards. */
static enum status check_no_keys(const struct newindex *index)
{
    bool any = false;
    enum status st = index->fresh ? ST_OK : read_old(index, read_any_key, &any);
    if (st)
        output_error("%s exists and cannot be read as an index (%s); move it away, or choose a "
                     "different --db",
                     index->dir, status_text(st));
    else if (any)
        output_error("%s is an index that has keys; move it away, or choose a different --db",
                     index->dir);
    return any ? ST_EXISTS : st;
}

/* --- making --- */

static enum status begin(struct newindex **made, const char *dir, bool restores)
{
    struct buf why = BUF_INIT;
    struct newindex *index = *made = calloc(1, sizeof *index);
    size_t len = strlen(dir);
    if (!index)
        return ST_NO_MEMORY;
    while (len > 1 && dir[len - 1] == '/')
        len--;
    index->lock = -1;
    index->restores = restores;
    index->now_ms = loop_wall_ms();
    index->dir = strndup(dir, len);
    if (index->dir && asprintf(&index->lock_path, "%s/LOCK", index->dir) < 0)
        index->lock_path = NULL;
    enum status st = index->lock_path ? acquire(index) : ST_NO_MEMORY;
    if (!st)
        st = restores ? check_no_keys(index) : durable_new_identity(index->id);
    if (!st)
        st = print_error(
            checkpoint_load_begin(&index->load, dir,
                                  restores ? CHECKPOINT_LOAD_RESTORE : CHECKPOINT_LOAD_COPY, &why),
            &why);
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

/* The lock goes last, with its descriptor: until then no master can start on DIR. After the swap
 * LOCK is that of another index, and not touched. */
void newindex_free(struct newindex *index)
{
    if (!index)
        return;
    checkpoint_load_free(index->load);
    if (index->lock_path && !index->in_place)
        clean_up(index);
    if (index->lock >= 0)
        (void)close(index->lock);
    free(index->lock_path);
    free(index->dir);
    free(index);
}

/* --- filling --- */

struct checkpoint_load *newindex_load(struct newindex *index)
{
    return index->load;
}

/* Not synced: before newindex_finish() there is nothing that a crash could lose. */
static enum status put(struct newindex *index, const char *prefix, const void *name, size_t len,
                       const struct buf *value)
{
    char key[KEY_CAPACITY + 16];
    size_t prefix_len = (size_t)(stpcpy(key, prefix) - key);
    struct buf why = BUF_INIT;
    if (!buf_ok(value))
        return ST_NO_MEMORY;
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

/* A record and its mark of work are two entries, as the master writes them; the janitor looks for
 * the marks alone. */
enum status newindex_add(struct newindex *index, const struct key *key, const struct record *record)
{
    struct buf value = BUF_INIT;
    enum status st = ST_OK;
    if (record_encode(record, key, &value))
        st = put(index, "", key->bytes, key->len, &value);
    buf_clear(&value);
    if (!st && record_encode_work(record, &value))
        st = put(index, INDEX_WORK, key->bytes, key->len, &value);
    buf_free(&value);
    return st;
}

/* As master/volumes/volumes_facts.c writes and reads it; `added` is the time of this rebuild. */
enum status newindex_add_volume(struct newindex *index, const char *name, const char *address,
                                const char *identity)
{
    struct buf value = BUF_INIT;
    buf_addf(&value, "{\"id\":\"%s\",\"added\":%llu", identity, (unsigned long long)index->now_ms);
    if (strcmp(address, name) != 0)
        buf_addf(&value, ",\"address\":\"%s\"", address);
    buf_addc(&value, '}');
    enum status st = put(index, INDEX_VOLUME, name, strlen(name), &value);
    buf_free(&value);
    return st;
}

enum status newindex_add_owners(struct newindex *index, const char *store,
                                const struct epoch *epochs, size_t count)
{
    enum status st = store[0] ? put_text(index, INDEX_STORE, "", store) : ST_OK;
    for (size_t i = 0; i < count && !st; i++)
        st = put_number(index, INDEX_EPOCHS, epochs[i].id, epochs[i].number);
    return st;
}

enum status newindex_add_volume_list(struct newindex *index, const struct json *volumes)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < json_count(volumes) && !st; i++) {
        const char *name = json_text(json_item(json_item(volumes, i), 0));
        const char *facts = json_text(json_item(json_item(volumes, i), 1));
        st = name && facts ? put_text(index, INDEX_VOLUME, name, facts) : ST_INTERNAL;
    }
    return st;
}

enum status newindex_add_map(struct newindex *index, const struct shard_map *map)
{
    struct buf value = BUF_INIT;
    shard_map_write(map, &value);
    enum status st = put(index, SHARD_MAP_ENTRY, "", 0, &value);
    buf_free(&value);
    return st || map->standing == SHARD_WHOLE ? st
                                              : put_text(index, INDEX_RESTORED, "", INDEX_OUTDATED);
}

const char *newindex_id(const struct newindex *index)
{
    return index->id;
}

/* --- putting it in its place --- */

/* DIR.old-TIME, or, where that is taken already, DIR.old-TIME-2 and so on. NULL: no memory. */
static char *old_name(const char *dir)
{
    time_t now = time(NULL);
    struct tm parts;
    char stamp[32];
    if (!gmtime_r(&now, &parts) || !strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", &parts))
        return NULL;
    for (int i = 1;; i++) {
        char *name = NULL;
        int len = i == 1 ? asprintf(&name, "%s.old-%s", dir, stamp)
                         : asprintf(&name, "%s.old-%s-%d", dir, stamp, i);
        if (len < 0)
            return NULL;
        if (access(name, F_OK) != 0)
            return name;
        free(name);
    }
}

/* On failure the new index stays under its name: hours of work are not thrown away. An old one that
 * is not worth keeping goes last; left over where that fails, it is in nobody's way. */
static enum status swap(struct newindex *index, char **old)
{
    char *new = NULL;
    *old = old_name(index->dir);
    if (!*old || asprintf(&new, "%s.checkpoint-new", index->dir) < 0)
        return ST_NO_MEMORY;
    index->in_place = swap_exchange(index->dir, new, *old);
    enum status st = index->in_place ? swap_sync_parent(index->dir) : ST_IO;
    if (!index->in_place)
        output_error("the new index is complete, but could not be moved to %s: %s. Move it there "
                     "from %s before you start a master, which would delete it",
                     index->dir, strerror(errno), new);
    else if (index->fresh || index->restores)
        (void)!ldb_destroy(*old);
    if (!index->in_place || index->fresh || index->restores) {
        free(*old);
        *old = NULL;
    }
    free(new);
    return st;
}

/* A new identity, as /admin/status shows it: this is another index. Its sequence is beyond any
 * number that the lost one gave, for who watches it (larder-files(5), 'Index'). That of a backup
 * gets both from checkpoint_load. */
static enum status add_identity(struct newindex *index)
{
    enum status st = put_text(index, INDEX_ID, "", index->id);
    return st ? st : put_number(index, INDEX_SEQUENCE, "", index->now_ms * 1000 + 1);
}

/* The last look for a signal is before the swap: from there on the index is in place, and to say
 * that it is not would be wrong. A rebuild goes to its end: it cost hours, and this takes little.
 */
enum status newindex_finish(struct newindex *index, char **old)
{
    struct buf why = BUF_INIT;
    *old = NULL;
    enum status st = index->restores ? ST_OK : add_identity(index);
    if (!st)
        st = print_error(checkpoint_load_finish(index->load, &why), &why);
    if (!st && index->restores && interrupt_seen())
        st = ST_CLOSED;
    return st ? st : swap(index, old);
}
