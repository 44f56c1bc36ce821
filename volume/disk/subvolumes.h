/*
 * Manages the volume's directory, DIR, and the subvolumes in it. DIR itself is subvolume 0. Call
 * subvolumes_open() once at startup. Any thread may then use the struct that it returns.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct disk;
struct disk_queues;
struct subvolume;
struct subvolumes;

struct subvolumes_options {
    const char *dir;         /* copied; created if necessary, but its parent must exist */
    const struct disk *disk; /* must outlive the subvolumes, and so must `queues` */
    struct disk_queues *queues;
    uint64_t reserve;    /* as in struct subvolume_home */
    bool sync;           /* false with --sync=none */
    unsigned spin_up_ms; /* as in struct subvolume_home */
};

/*
 * Opens and locks DIR, checks its identity, and checks that it is writable. The subvolumes count as
 * missing until subvolumes_check() is called. Blocks.
 *
 * Returns one of these errors on failure:
 *
 * - ST_LOCKED if another process is using DIR.
 * - ST_FOREIGN if DIR is really an svXX directory of another volume, or if DIR/.larder/id is
 *   corrupt or has been lost.
 * - The status of a failed system call.
 *
 * After a failure, nothing is left open, and *error is a message that the caller frees, or NULL if
 * the status is the only explanation.
 */
[[nodiscard]] enum status subvolumes_open(struct subvolumes **disks,
                                          const struct subvolumes_options *options, char **error);
/* Frees the subvolumes, which must no longer be in use, and unlocks the directory. NULL is
 * allowed. */
void subvolumes_free(struct subvolumes *disks);

/* Returns the volume's identity, which is 32 hex digits. */
const char *subvolumes_id(const struct subvolumes *disks);

/* Returns the descriptor of DIR/.larder. The caller must not close it. */
int subvolumes_meta_fd(const struct subvolumes *disks);

/* Returns the subvolume with this index (see struct path), or NULL if it is unknown. The result is
 * valid until subvolumes_free(). Never blocks. */
struct subvolume *subvolumes_find(struct subvolumes *disks, unsigned index);

/* Like subvolumes_find(), but adds an unknown subvolume to the table, without creating its
 * directory. It may wait for a lock. The index must be less than PATH_SUBVOLUMES. */
struct subvolume *subvolumes_get(struct subvolumes *disks, unsigned index);

/* Discovers new subvolume directories, and checks all subvolumes one after another. Blocks. A
 * subvolume is skipped if another thread is checking it or its disk hangs, so a hung disk blocks
 * only the first caller. */
void subvolumes_check(struct subvolumes *disks);

/* Calls `fn` on the caller's thread for each known subvolume, in the order of their indexes. */
void subvolumes_each(struct subvolumes *disks, void (*fn)(void *arg, struct subvolume *sub),
                     void *arg);
/* Returns one more than the highest number of a subvolume. */
unsigned subvolumes_end(const struct subvolumes *disks);
