/*
 * The trap: two PUTs to a new directory. The first makes aa/bb, and before it has synced aa, the
 * second finds aa/bb there, writes its file into it, syncs file and aa/bb, and answers 201. A power
 * loss now takes aa/bb from aa, and with it a value that was acknowledged.
 *
 * So whoever makes directories stands in a list of makers from before its first mkdir until all of
 * them are synced; and whoever is done with a directory waits, before it answers, for those that
 * were in the list by then and may have made a part of its path. A maker
 * whose own work fails syncs what it has made all the same. Where that fails, the subvolume has
 * failed, which those that waited see (subvolume_failed()).
 *
 * Where the whole file system was synced (disk_queue.h) after the file was put into the directory,
 * all of them are durable, whoever made them. (A directory by way of a link may be on another file
 * system than the one above; no value can be renamed there, so it is not `changed`.)
 *
 * The list's lock is held over no system call but the waiting. Nobody waits while in the list, so
 * there is no circle of waiting.
 */
#include "volume/disk/parents.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

#include "common/base/planted.h"
#include "common/base/thread.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

enum { RECHECK_MS = 1000 }; /* who waits looks by itself whether it still has to */

/* Those that make directories now, in any subvolume. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* guards what follows */
static pthread_cond_t creator_done = PTHREAD_COND_INITIALIZER; /* one has left the list */
static struct parents *creators;
static uint64_t last_number;

const char *parents_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

/* Joins the list, before the first mkdir: whoever sees the directory sees this too. */
static void join_creators(struct parents *p)
{
    (void)pthread_mutex_lock(&lock);
    p->number = ++last_number;
    p->next = creators;
    creators = p;
    p->making = true;
    (void)pthread_mutex_unlock(&lock);
}

/* Everybody is woken: which of them waited for this one nobody knows. */
static void leave_creators(struct parents *p)
{
    (void)pthread_mutex_lock(&lock);
    struct parents **link = &creators;
    while (*link != p)
        link = &(*link)->next;
    *link = p->next;
    p->making = false;
    (void)pthread_cond_broadcast(&creator_done);
    (void)pthread_mutex_unlock(&lock);
}

/* With the lock held. Two paths can share a directory where their first components are the same.
 * Coarse: that makes some wait for a stranger's fsync, but only in the moments in which directories
 * are new. */
static bool others_are_creating(const struct parents *p, uint64_t last)
{
    size_t len = strcspn(p->path, "/");
    for (const struct parents *other = creators; other; other = other->next)
        if (other->number <= last && other->sub == p->sub && len == strcspn(other->path, "/") &&
            !memcmp(other->path, p->path, len))
            return true;
    return false;
}

/* Waits for those that were making directories when it began, not for ones that come later. It has
 * to be waited for however long it takes, as for an fsync of one's own; but not for a signal alone:
 * glibc before 2.41 can lose one (its bug 25847), and the next may never come. */
static void wait_for_others(const struct parents *p)
{
    (void)pthread_mutex_lock(&lock);
    uint64_t last = last_number;
    while (others_are_creating(p, last)) {
        const struct timespec until = thread_time(RECHECK_MS);
        (void)pthread_cond_clockwait(&creator_done, &lock, CLOCK_MONOTONIC, &until);
    }
    (void)pthread_mutex_unlock(&lock);
}

/* Opens the first `len` bytes of the path; 0: the subvolume's directory. -1 and errno. */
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

/* What a failed open or mkdir means: nothing there, something else there, or an error. */
static enum status open_failed(struct parents *p, const char *doing, int err)
{
    if (err == ENOENT)
        return ST_NOT_FOUND;
    if (err == ENOTDIR || err == ELOOP)
        return ST_CONFLICT;
    return subvolume_error(p->sub, p->request, doing, p->path, err);
}

/* Makes every component; `there` is where the first new one begins, without the '/' before it. One
 * that exists by now was made by somebody else, who is in the list. */
static enum status create_all(struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    char prefix[PATH_LIMIT + 64];
    size_t end;
    p->there = p->len;
    for (size_t from = 0; from < p->len; from = end + 1) {
        end = from + strcspn(p->path + from, "/");
        memcpy(prefix, p->path, end);
        prefix[end] = '\0';
        if (disk->mkdir(p->root, prefix, 0755) == 0) {
            if (p->there == p->len)
                p->there = from > 0 ? from - 1 : 0;
        } else if (errno != EEXIST) {
            return open_failed(p, "mkdir", errno);
        }
    }
    return ST_OK;
}

/* Syncs the made directories from the innermost to the one above the first: a journal takes all of
 * them with the first fsync. Whatever fails here is noted as a failure of the disk, also a want of
 * descriptors: others may have seen the directories, and learn only by that that they are not
 * durable. */
static enum status sync_created(struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    size_t len = p->len;
    while (len > p->there) {
        do
            len--;
        while (len > p->there && p->path[len] != '/');
        int fd = open_prefix(p, len);
        if (fd < 0 && errno == ENOENT)
            continue; /* removed again, behind our back: the rename will have noticed */
        if (fd < 0)
            return subvolume_sync_error(p->sub, p->request, "opendir", p->path, errno);
        int err = disk_queue_sync_one(subvolume_queue(p->sub), disk, fd);
        (void)disk->close(fd); /* it was only synced */
        if (err)
            return subvolume_sync_error(p->sub, p->request, "fsync directory", p->path, err);
    }
    return ST_OK;
}

/* What it has made is durable from here on, or its disk has failed. */
static void finish_creating(struct parents *p)
{
    const struct disk *disk = subvolume_disk(p->sub);
    if (p->fd >= 0)
        (void)disk->close(p->fd); /* it was only synced */
    p->fd = -1;
    if (!p->making)
        return;
    if (!p->result && !planted("skip-dir-fsync") && !p->everything && disk->sync_all)
        p->result = sync_created(p);
    leave_creators(p);
}

enum status parents_open(struct parents *p, struct subvolume *sub, int root, const char *path,
                         bool make, const char *request)
{
    const char *slash = strrchr(path, '/');
    *p = (struct parents){.sub = sub, .request = request, .root = root, .path = path};
    p->len = slash ? (size_t)(slash - path) : 0;
    p->there = p->len;
    if (p->len >= PATH_LIMIT + 64)
        return ST_URI_TOO_LONG;
    p->fd = open_prefix(p, p->len);
    if (p->fd >= 0)
        return ST_OK;
    if (errno != ENOENT || !make)
        return open_failed(p, "opendir", errno);

    join_creators(p);
    enum status st = create_all(p);
    if (!st) {
        p->fd = open_prefix(p, p->len);
        if (p->fd >= 0)
            return ST_OK;
        st = open_failed(p, "opendir", errno);
    }
    /* What was made must be durable even so: another may rely on it already. Nothing is to be
     * waited for: nothing is acknowledged, and this thread may have others open. */
    finish_creating(p);
    return p->result ? p->result : st;
}

/* The directories themselves. From here on `everything` says of each whether all is durable that
 * was made in its file system before. */
static void sync_changed(struct parents *const *list, unsigned count)
{
    struct disk_sync files[PARENTS_MANY];
    struct parents *owners[PARENTS_MANY];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (list[i]->changed && !planted("skip-dir-fsync")) {
            files[n].fd = list[i]->fd;
            owners[n++] = list[i];
        }
    if (n > 0)
        disk_queue_sync(subvolume_queue(owners[0]->sub), subvolume_disk(owners[0]->sub), files, n);
    for (unsigned i = 0; i < n; i++) {
        struct parents *p = owners[i];
        p->everything = files[i].everything;
        if (files[i].err)
            p->result =
                subvolume_sync_error(p->sub, p->request, "fsync directory", p->path, files[i].err);
    }
}

/* All leave before the first of them waits: nobody waits while in the list. */
void parents_close_many(struct parents *const *list, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        list[i]->result = ST_OK;
    sync_changed(list, count);
    for (unsigned i = 0; i < count; i++)
        finish_creating(list[i]);
    for (unsigned i = 0; i < count; i++) {
        if (!list[i]->everything)
            wait_for_others(list[i]);
        if (!list[i]->result && subvolume_failed(list[i]->sub))
            list[i]->result = ST_IO;
    }
}

enum status parents_close(struct parents *p, bool changed)
{
    p->changed = changed;
    parents_close_many(&p, 1);
    return p->result;
}
