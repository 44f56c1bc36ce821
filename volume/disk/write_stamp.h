/*
 * Lets a master notice that a disk was put back from an older copy of itself.
 *
 * `.larder/stamp` on each disk holds a number that only rises, and follows the clock in unix
 * milliseconds. The volume raises it when it first sees the disk, and soon after objects were
 * written. A stamp is reported only once it is durable, so no crash can take it back.
 *
 * The disk never had a stamp between the one that was `found` on it and the `first` one that this
 * process wrote. If a master remembers such a stamp, the disk has lost part of its history.
 */
#ifndef LARDER_VOLUME_WRITE_STAMP_H
#define LARDER_VOLUME_WRITE_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct disk_queue;

/* Starts out zeroed. */
struct write_stamp {
    uint64_t found;                       /* 0 if the disk had none */
    uint64_t first;                       /* 0 until it has been written */
    uint64_t last;                        /* what the disk has now */
    uint64_t writes_covered, writes_seen; /* at the last raise, and at the last update */
    uint64_t tried_ms;                    /* loop_now_ms() of the last attempt to raise it */
    uint64_t unsynced;                    /* what a failed attempt has left in the file, or 0 */
};

/* Reads the stamp of the disk whose directory is `root`, and raises it if that is due. `writes` is
 * a number that grows whenever an object is written. Call this about once a second, from one thread
 * at a time. Blocks. Returns the cause if the stamp could not be read or written. */
enum status write_stamp_update(struct write_stamp *stamp, struct disk_queue *queue, int root,
                               uint64_t writes) MUST_CHECK;

#endif
