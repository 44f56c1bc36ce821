/*
 * Sweeps a disk for empty directories (empty_directories.h). A sweep's position counts through
 * every possible aa/bb, first in the tree of objects and then in that of tombstones. Errors are
 * ignored, because they only leave a directory in place.
 */
#include "volume/disk/empty_directories.h"

#include <fcntl.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"

enum {
    FANOUT = 256,
    TREE = FANOUT * FANOUT,
    SWEEP_END = 2 * TREE,
    SLICE_MS = 250,
    DEPTH_MAX = 32 /* Long names have further directories; see common/format/objects/name.h. */
};

/* Removes the empty directories below `path`, and then `path` if it is empty. */
static void remove_below(struct subvolume *sub, int root, struct buf *path, unsigned depth)
{
    size_t len = path->len;
    DIR *dir = disk_list(root, buf_text(path), O_NOFOLLOW);
    if (!dir)
        return;

    for (const struct dirent *entry; depth < DEPTH_MAX && (entry = readdir(dir));) {
        if (entry->d_name[0] == '.' || (entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN))
            continue;
        buf_addf(path, "/%s", entry->d_name);
        remove_below(sub, root, path, depth + 1);
        buf_truncate(path, len);
    }
    (void)closedir(dir);

    (void)parents_remove(sub, root, buf_text(path));
}

/* Sweeps the aa/bb at `position`, and returns the next position. */
static unsigned sweep_one(struct subvolume *sub, int root, unsigned position)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s%02x", position < TREE ? "" : PARENTS_TOMBSTONES "/",
             position / FANOUT % FANOUT);
    size_t len = path.len;

    buf_addf(&path, "/%02x", position % FANOUT);
    remove_below(sub, root, &path, 0);
    buf_truncate(&path, len);

    /* Trying aa after the first bb skips the other 255 if aa does not exist. */
    bool tries_aa = position % FANOUT == 0 || position % FANOUT == FANOUT - 1;
    if (tries_aa) {
        bool is_gone = parents_remove(sub, root, buf_text(&path));
        if (is_gone)
            return (position / FANOUT + 1) * FANOUT;
    }
    return position + 1;
}

/* Like the other writes of a check, a sweep ties up at most one thread if its disk hangs. */
static void sweep_disk(void *arg, struct subvolume *sub)
{
    const uint64_t *until_ms = arg;
    _Atomic unsigned *position = subvolume_sweep_position(sub);
    struct disk_queue *queue = subvolume_queue(sub);
    enum status st;

    if (!subvolume_saves_inodes(sub) || *position >= SWEEP_END || loop_now_ms() >= *until_ms ||
        disk_queue_stalled_ms(queue))
        return;
    if (!disk_queue_stamp_begin(queue))
        return;

    int root = subvolume_enter(sub, SUBVOLUME_DELETE, "sweep", &st);
    if (root >= 0) {
        unsigned begin = *position, next = begin;
        do
            next = sweep_one(sub, root, next);
        while (next < SWEEP_END && loop_now_ms() < *until_ms);
        (void)subvolume_disk(sub)->close(root);

        /* The position has been reset if the disk was replaced in the meantime. */
        bool has_advanced = atomic_compare_exchange_strong(position, &begin, next);
        if (has_advanced && next == SWEEP_END)
            log_event(LOG_INFO, "subvolume", "subvolume=\"%s\" event=empty-directories-removed",
                      subvolume_name(sub));
    }

    disk_queue_stamp_end(queue);
}

void empty_directories_sweep(struct subvolumes *disks)
{
    uint64_t until_ms = loop_now_ms() + SLICE_MS;
    subvolumes_each(disks, sweep_disk, &until_ms);
}
