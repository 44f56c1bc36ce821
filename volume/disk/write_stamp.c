/* Reads and raises a disk's write stamp (see write_stamp.h). */
#include "volume/disk/write_stamp.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/loop.h"
#include "volume/disk/disk_queue.h"

/* Raising the stamp costs a sync, so during continuous writes it rises only this often. It also
 * rises when writes pause. */
enum { BUSY_MS = 5000 };

/* Reads the stamp file. A missing or invalid stamp counts as 0. */
static enum status read_stamp(int meta, uint64_t *value)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(meta, "stamp", &text);
    *value = st ? 0 : strtoull(buf_text(&text), NULL, 10);
    if (*value >= INT64_MAX / 2)
        *value = 0;
    return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

/*
 * Returns true if the stamp must rise now. The first stamp is due at once, and is retried every
 * BUSY_MS. Later ones are due after new writes, once those pause or BUSY_MS has passed.
 */
static bool is_due(const struct write_stamp *stamp, uint64_t writes)
{
    bool waited = !stamp->tried_ms || loop_now_ms() - stamp->tried_ms >= BUSY_MS;
    if (!stamp->first)
        return waited;
    return writes != stamp->writes_covered && (waited || writes == stamp->writes_seen);
}

static enum status raise_stamp(struct write_stamp *stamp, struct disk_queue *queue, int meta,
                               uint64_t writes)
{
    char text[24];
    uint64_t now = loop_wall_ms(), value;
    uint64_t next = now > stamp->last ? now : stamp->last + 1;
    int len = snprintf(text, sizeof text, "%" PRIu64 "\n", next);

    stamp->tried_ms = loop_now_ms();
    uint64_t began = disk_queue_wait_begin(queue);
    enum status st = durable_write(meta, "stamp", text, (size_t)len);
    disk_queue_wait_end(queue, began);
    if (st) {
        /* If only the sync of the directory failed, the file already has the new value. */
        if (read_stamp(meta, &value) || value == next)
            stamp->unsynced = next;
        return st;
    }

    stamp->unsynced = 0;
    stamp->last = next;
    if (!stamp->first)
        stamp->first = next;
    stamp->writes_covered = writes;
    return ST_OK;
}

/* The file is read every time, because a disk may be rolled back while it is mounted. */
enum status write_stamp_update(struct write_stamp *stamp, struct disk_queue *queue, int root,
                               uint64_t writes)
{
    uint64_t value;
    int meta = openat(root, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (meta < 0)
        return status_of_errno(errno);

    enum status st = read_stamp(meta, &value);
    if (!st) {
        /*
         * Any other value in the file means that the disk is new to this process, or was rolled
         * back.
         */
        bool is_expected = value == stamp->last || (stamp->unsynced && value == stamp->unsynced);
        if (!is_expected)
            *stamp = (struct write_stamp){.found = value, .last = value};

        if (is_due(stamp, writes) && disk_queue_stamp_begin(queue)) {
            st = raise_stamp(stamp, queue, meta, writes);
            disk_queue_stamp_end(queue);
        }
        stamp->writes_seen = writes;
    }

    (void)close(meta);
    return st;
}
