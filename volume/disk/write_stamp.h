/*
 * Lets a master notice that a disk was restored from an older copy of itself.
 *
 * The stamp is a number in `.larder/stamp` on each disk. The volume server raises it when it first
 * sees the disk, and soon after objects are written. The new stamp is the Unix time in
 * milliseconds, or the old stamp plus 1 if that is greater. A stamp is reported only once it is
 * durable, so a crash cannot lower it.
 *
 * When the volume server first sees a disk, the stamp jumps from the value on the disk (`found`) to
 * a new one (`first`). This copy of the disk has therefore never had a stamp between those two. If
 * a master remembers such a stamp, it saw that stamp on a newer copy, so the disk has been rolled
 * back.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct disk_queue;

/* A zeroed struct is the initial state. */
struct write_stamp {
    uint64_t found; /* the stamp that the disk came with, or 0 */
    uint64_t first; /* the first stamp that this process wrote, or 0 */
    uint64_t last;  /* the current stamp */
    /* Earlier values of the `writes` argument of write_stamp_update(). `writes_covered` is from the
     * last call that raised the stamp, and `writes_seen` from the last call that read it. */
    uint64_t writes_covered, writes_seen;
    uint64_t tried_ms; /* loop_now_ms() of the last attempt to raise the stamp */
    uint64_t unsynced; /* a stamp that a failed write may have left in the file, or 0 */
};

/* Reads the stamp of the disk whose directory is `root`, and raises it if that is due. `writes` is
 * a number that grows whenever an object is written. Call this about once a second, from one thread
 * at a time. Blocks. Returns the cause if the stamp could not be read or written. */
[[nodiscard]] enum status write_stamp_update(struct write_stamp *stamp, struct disk_queue *queue,
                                             int root, uint64_t writes);
