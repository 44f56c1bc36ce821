/*
 * Creates the parent directories of object files, makes them durable, and removes them (parents.h).
 *
 * This file prevents a race between two PUTs into a new directory. The first PUT creates aa/bb but
 * has not synced aa yet. The second finds aa/bb, writes its file there, syncs the file and aa/bb,
 * and responds with 201. A power failure now removes aa/bb, and with it an acknowledged object.
 *
 * So an operation that creates directories joins the list `creators` before its first mkdir, and
 * stays in it until all of those directories are synced. Before any operation responds, it waits
 * for the creators that may have created part of its path. A creator syncs its directories even if
 * its own work fails. If that sync fails, the subvolume is marked as failed, and the waiters find
 * out through subvolume_failed().
 *
 * An operation need not wait if the whole file system was synced (see disk_queue.h) after its file
 * was put into the directory, because that sync covered the new directories too.
 *
 * Such a sync would not cover a directory that a symbolic link has put on another file system. That
 * case is safe, because a rename across file systems fails. The caller then does not ask for the
 * directory to be synced. The operation then takes no part in the sync, and waits for the creators
 * as usual.
 *
 * A directory is never removed while an operation has it open, or one below it. A PUT would lose
 * the directory just before its rename. And if a DELETE had not synced yet, a second DELETE would
 * find no directory to sync, and respond with 404 for a file that a power failure can bring back.
 * So every operation is in the list `users`, and first waits for the `removers` of its path.
 *
 * The lists' lock is never held during disk I/O. A creator never waits for another creator, and a
 * remover waits only for the remover of a directory above its own, so there can be no deadlock.
 */
#include "volume/disk/parents.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/lock.h"
#include "common/base/planted.h"
#include "common/base/thread.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

enum { RECHECK_MS = 1000 }; /* longest wait before the list is checked again */

/* The operations that are creating, using and removing directories, in all subvolumes. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards the variables below */
/* broadcast whenever a creator leaves the list */
static pthread_cond_t creator_done = PTHREAD_COND_INITIALIZER;
static struct parents *creators;
static uint64_t last_number;
static pthread_cond_t remover_done = PTHREAD_COND_INITIALIZER;
static LIST_HEAD(handles, parents) users, removers;

const char *parents_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

/* --- Users and removers --- */

/* Returns true if the directory of `inner` is that of `outer`, or is below it. Some disks ignore
 * the case of letters. */
static bool contains(const struct parents *outer, const struct parents *inner)
{
    return outer->sub == inner->sub && outer->len <= inner->len &&
           !strncasecmp(outer->path, inner->path, outer->len) &&
           (outer->len == inner->len || inner->path[outer->len] == '/');
}

/* The caller holds the lock. */
static bool is_being_removed(const struct parents *p)
{
    for (const struct parents *r = LIST_FIRST(&removers); r; r = LIST_NEXT(r, link))
        if (r != p && contains(r, p))
            return true;
    return false;
}

/* Adds `p` to a list, which keeps further removers away from its path, and waits for those that
 * have begun. The caller holds the lock. */
static void join(struct handles *list, struct parents *p)
{
    LIST_INSERT_HEAD(list, p, link);
    while (is_being_removed(p)) {
        const struct timespec until = thread_deadline(RECHECK_MS);
        (void)pthread_cond_clockwait(&remover_done, &lock, CLOCK_MONOTONIC, &until);
    }
}

static void join_users(struct parents *p)
{
    SCOPED_LOCK(&lock);
    join(&users, p);
}

static void leave_users(struct parents *p)
{
    SCOPED_LOCK(&lock);
    LIST_REMOVE(p, link);
}

/* Returns true if an operation in the list is at or below the directory of `p`. The caller holds
 * the lock. */
static bool is_needed_by(const struct handles *list, const struct parents *p)
{
    for (const struct parents *other = LIST_FIRST(list); other; other = LIST_NEXT(other, link))
        if (contains(p, other))
            return true;
    return false;
}

/* Returns false, and does not join, if another operation needs the directory. That operation tries
 * to remove the directory when it has finished. */
static bool join_removers(struct parents *p)
{
    SCOPED_LOCK(&lock);
    bool may = !is_needed_by(&users, p) && !is_needed_by(&removers, p);
    if (may)
        join(&removers, p);
    return may;
}

static void leave_removers(struct parents *p)
{
    SCOPED_LOCK(&lock);
    LIST_REMOVE(p, link);
    (void)pthread_cond_broadcast(&remover_done);
}

/* --- Creators --- */

/* Adds `p` to the list. This precedes the first mkdir, so any operation that sees the directory
 * also sees its creator. */
static void join_creators(struct parents *p)
{
    SCOPED_LOCK(&lock);
    p->number = ++last_number;
    p->next = creators;
    creators = p;
    p->creating = true;
}

/* Removes `p` from the list. All waiters are woken, because it is not recorded which ones wait for
 * `p`. */
static void leave_creators(struct parents *p)
{
    SCOPED_LOCK(&lock);
    struct parents **link = &creators;
    while (*link != p)
        link = &(*link)->next;
    *link = p->next;
    p->creating = false;
    (void)pthread_cond_broadcast(&creator_done);
}

/* Returns true if a creator with a number up to `last` may be creating part of the path of `p`.
 * Only the first components of the paths are compared. That causes some needless waits, but only
 * while directories are new. The caller holds the lock. */
static bool others_are_creating(const struct parents *p, uint64_t last)
{
    size_t len = strcspn(p->path, "/");
    for (const struct parents *other = creators; other; other = other->next)
        if (other->number <= last && other->sub == p->sub && len == strcspn(other->path, "/") &&
            !memcmp(other->path, p->path, len))
            return true;
    return false;
}

/* Waits for the creators that are in the list now, however long they take. Later ones are ignored.
 * Each wait has a timeout because glibc before 2.41 can lose a wakeup (glibc bug 25847). */
static void wait_for_others(const struct parents *p)
{
    SCOPED_LOCK(&lock);
    uint64_t last = last_number;
    while (others_are_creating(p, last)) {
        const struct timespec until = thread_deadline(RECHECK_MS);
        (void)pthread_cond_clockwait(&creator_done, &lock, CLOCK_MONOTONIC, &until);
    }
}

/* Opens the directory named by the first `len` bytes of the path, or the subvolume's directory if
 * `len` is 0. Returns -1 and sets errno on failure. */
static int open_prefix(const struct parents *p, size_t len)
{
    char prefix[PATH_LIMIT + 64];
    if (len >= sizeof prefix) {
        errno = ENAMETOOLONG;
        return -1;
    }

    memcpy(prefix, p->path, len);
    prefix[len] = '\0';
    return subvolume_disk(p->sub)->open(p->root, len ? prefix : ".", O_RDONLY | O_DIRECTORY, 0);
}

/* Returns the status for a failed open or mkdir. */
static enum status open_failed(struct parents *p, const char *doing, int err)
{
    if (err == ENOENT)
        return ST_NOT_FOUND;
    if (err == ENOTDIR || err == ELOOP)
        return ST_CONFLICT;
    return subvolume_error(p->sub, p->request, doing, p->path, err);
}

/* Creates the directories of the path whose names start at offset `from` or later, and records the
 * length of the prefix that already existed. If another operation has just created a directory,
 * that operation is responsible for syncing it. Returns the errno of a failure, or 0. */
static int create_from(struct parents *p, size_t from)
{
    const struct disk *disk = subvolume_disk(p->sub);
    char prefix[PATH_LIMIT + 64];
    for (size_t end; from < p->len; from = end + 1) {
        end = from + strcspn(p->path + from, "/");
        memcpy(prefix, p->path, end);
        prefix[end] = '\0';

        if (disk->mkdir(p->root, prefix, 0755) == 0) {
            if (p->existing_len == p->len)
                p->existing_len = from > 0 ? from - 1 : 0;
        } else if (errno != EEXIST) {
            return errno;
        }
    }
    return 0;
}

/* Creates the missing directories of the path. It tries the innermost directory first, because that
 * is usually the only one that is missing. */
static enum status create_all(struct parents *p)
{
    const char *slash = memrchr(p->path, '/', p->len);
    int err = ENOENT;
    if (slash)
        err = create_from(p, (size_t)(slash + 1 - p->path));
    if (err == ENOENT)
        err = create_from(p, 0);
    return err ? open_failed(p, "mkdir", err) : ST_OK;
}

/*
 * Syncs the parent of each created directory, starting with the innermost.
 *
 * Any failure here marks the disk as failed, even a lack of file descriptors. Other operations may
 * already be using the directories, and have no other way to learn that they are not durable.
 */
static enum status sync_created(struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    size_t len = p->len;
    while (len > p->existing_len) {
        do
            len--;
        while (len > p->existing_len && p->path[len] != '/');

        int fd = open_prefix(p, len);
        if (fd < 0 && errno == ENOENT)
            /* An earlier mkdir failed, or another process has removed the directory. Either way,
             * there is nothing to sync. */
            continue;
        if (fd < 0)
            return subvolume_sync_error(p->sub, p->request, "opendir", p->path, errno);

        int err = disk_queue_sync_one(subvolume_queue(p->sub), disk, fd);
        (void)disk->close(fd); /* nothing was written through it */
        if (err)
            return subvolume_sync_error(p->sub, p->request, "fsync directory", p->path, err);
    }
    return ST_OK;
}

/* Returns true if the sync in sync_changed() has also made the created directories durable. A
 * journal has them before the change that was synced, so another fsync would only flush the disk's
 * cache again. */
static bool created_are_durable(const struct parents *p, const struct disk *disk)
{
    return p->whole_fs || (p->changed && disk->has_journal && disk->has_journal(p->fd));
}

/* Closes the directory, syncs the directories that `p` created, and leaves the lists. Afterwards
 * those directories are durable, or the disk is marked as failed. */
static void finish(struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);

    /* `sync_all` is NULL with --sync=none, which skips every sync. */
    bool must_sync = p->creating && !p->result && !planted("skip-dir-fsync") && disk->sync_all &&
                     !created_are_durable(p, disk);

    if (p->fd >= 0)
        (void)disk->close(p->fd); /* nothing was written through it */
    p->fd = -1;

    if (must_sync)
        p->result = sync_created(p);

    if (p->creating)
        leave_creators(p);
    leave_users(p);
}

/* --- Removing --- */

/* Returns true if the directory `path` is an aa directory of either tree, or is below one. */
static bool is_in_tree(const char *path)
{
    if (!strncmp(path, PARENTS_TOMBSTONES "/", sizeof PARENTS_TOMBSTONES))
        path += sizeof PARENTS_TOMBSTONES;
    return strspn(path, "0123456789abcdef") == 2 && (!path[2] || path[2] == '/');
}

/* Makes the removal of the directory of `p` durable. */
static void sync_removal(const struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    const char *slash = strrchr(p->path, '/');
    int fd = open_prefix(p, slash ? (size_t)(slash - p->path) : 0);
    if (fd < 0)
        return;

    int err = disk_queue_sync_one(subvolume_queue(p->sub), disk, fd);
    (void)disk->close(fd);
    if (err)
        (void)subvolume_sync_error(p->sub, "-", "fsync directory", p->path, err);
}

/* Removes the directory if it is empty, and returns true if it is gone.
 *
 * Without a journal, a power failure could leave the old entry pointing to an inode that a new
 * directory has taken over. The directory therefore stays open, which keeps its inode from being
 * reused, until the removal is durable. */
static bool remove_directory(const struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    int fd = open_prefix(p, p->len);
    if (fd < 0)
        return errno == ENOENT;

    bool removed = unlinkat(p->root, p->path, AT_REMOVEDIR) == 0;
    if (removed && disk->sync_all && !(disk->has_journal && disk->has_journal(fd)))
        sync_removal(p);
    (void)disk->close(fd);
    return removed;
}

bool parents_remove(struct subvolume *sub, int root, const char *path)
{
    struct parents p = {.sub = sub, .root = root, .path = path, .len = strlen(path)};
    if (!is_in_tree(path))
        return false;
    if (!join_removers(&p))
        return false;

    bool is_gone = false;
    if (!subvolume_failed(sub))
        is_gone = remove_directory(&p);
    leave_removers(&p);
    return is_gone;
}

/* If the disk is short of inodes, removes the directories that `p` has left empty. */
static void remove_if_empty(const struct parents *p)
{
    char path[PATH_LIMIT + 64];
    if (!subvolume_saves_inodes(p->sub))
        return;

    memcpy(path, p->path, p->len);
    for (char *end = path + p->len; end; end = strrchr(path, '/')) {
        *end = '\0';
        if (!parents_remove(p->sub, p->root, path))
            break;
    }
}

/* --- Opening and closing --- */

enum status parents_open(struct parents *p, struct subvolume *sub, int root, const char *path,
                         bool make, const char *request)
{
    const char *slash = strrchr(path, '/');
    *p = (struct parents){.sub = sub, .request = request, .root = root, .path = path};
    p->len = slash ? (size_t)(slash - path) : 0;
    p->existing_len = p->len;
    if (p->len >= PATH_LIMIT + 64)
        return ST_URI_TOO_LONG;

    join_users(p);
    p->fd = open_prefix(p, p->len);
    if (p->fd >= 0)
        return ST_OK;

    int err = errno;
    if (err != ENOENT || !make) {
        leave_users(p);
        return open_failed(p, "opendir", err);
    }

    join_creators(p);
    enum status st = create_all(p);
    if (!st) {
        p->fd = open_prefix(p, p->len);
        if (p->fd >= 0)
            return ST_OK;
        st = open_failed(p, "opendir", errno);
    }

    /* Sync the created directories despite the failure, because another operation may rely on them.
     * Do not wait for other creators, because nothing will be acknowledged. Waiting could also
     * deadlock, because this thread may still be a creator for other files in its batch. */
    finish(p);
    remove_if_empty(p);
    return p->result ? p->result : st;
}

/* Syncs the directories whose entries have changed, unless the whole file system has been synced
 * since. Records for each whether that is so afterwards. */
static void sync_changed(struct parents *const *list, unsigned count)
{
    struct disk_sync files[PARENTS_BATCH];
    struct parents *owners[PARENTS_BATCH];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (list[i]->changed && !list[i]->whole_fs && !planted("skip-dir-fsync")) {
            files[n] = (struct disk_sync){.fd = list[i]->fd, .is_committed = list[i]->is_committed};
            owners[n++] = list[i];
        }

    if (n > 0)
        disk_queue_sync(subvolume_queue(owners[0]->sub), subvolume_disk(owners[0]->sub), files, n);

    for (unsigned i = 0; i < n; i++) {
        struct parents *p = owners[i];
        p->whole_fs = files[i].whole_fs;
        if (files[i].err)
            p->result =
                subvolume_sync_error(p->sub, p->request, "fsync directory", p->path, files[i].err);
    }
}

/* All entries leave the list of creators before the first one waits, which prevents a deadlock. */
void parents_close_many(struct parents *const *list, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        list[i]->result = ST_OK;
    sync_changed(list, count);

    for (unsigned i = 0; i < count; i++)
        finish(list[i]);

    for (unsigned i = 0; i < count; i++) {
        if (!list[i]->whole_fs)
            wait_for_others(list[i]);
        if (!list[i]->result && subvolume_failed(list[i]->sub))
            list[i]->result = ST_IO;
        remove_if_empty(list[i]);
    }
}

enum status parents_close(struct parents *p, bool changed)
{
    p->changed = changed;
    parents_close_many(&p, 1);
    return p->result;
}
