/*
 * Creates the directories that an object file needs, and makes them durable before the object is
 * acknowledged. On a disk that is short of inodes, it also removes them when they are empty.
 *
 * Unless the file system has a journal, syncing a directory does not make its own entry in its
 * parent durable. An operation that creates directories then syncs the parent of each. Any other
 * operation that uses such a new directory waits until those syncs are done. The module does not
 * remember which directories exist, so other processes may remove directories at any time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/status.h"

struct subvolume;

/* A disk has two trees of directories aa/bb. The objects are at its top, and the tombstones
 * here. */
#define PARENTS_TOMBSTONES ".larder/tombstones"

/* One operation's handle on the directory of a file, from parents_open() to parents_close(). It
 * belongs to the calling thread, but other threads read it, so it must not be moved. */
struct parents {
    struct subvolume *sub;
    const char *request;
    int root;            /* the subvolume's directory; owned by the caller */
    int fd;              /* the file's directory, for openat() and similar calls */
    const char *path;    /* the file's path below `root`; owned by the caller */
    size_t len;          /* length of the directory part of `path` */
    size_t existing_len; /* length of the prefix of `path` that already existed */
    bool creating;       /* it is in the list `creators` (see parents.c) */
    uint64_t number;     /* increases with each operation that joins the list */
    struct parents *next;
    LIST_ENTRY(parents) link; /* in the list `users` or `removers` */
    bool changed;             /* the directory's entries have changed and must be synced */
    bool is_committed;        /* the sync of a file has just committed that change (disk_queue.h) */
    bool whole_fs;            /* the whole file system has been synced since that change */
    enum status result;       /* set by parents_close_many() */
};

/*
 * Opens the directory of the file `path`, which is relative to `root`. With `make`, missing
 * directories are created. Blocks.
 *
 * Returns ST_NOT_FOUND if the directory is missing, ST_CONFLICT if a component is not a directory,
 * ST_URI_TOO_LONG, or a status from subvolume_error(). After a failure there is nothing to close.
 */
[[nodiscard]] enum status parents_open(struct parents *p, struct subvolume *sub, int root,
                                       const char *path, bool make, const char *request);

/* Syncs the directories that were created, and with `changed` also the file's directory. It then
 * waits for other operations that are creating part of the path, so it can block for as long as
 * their fsyncs take. Unless it returns ST_OK, nothing that depends on the directory may be
 * acknowledged. */
[[nodiscard]] enum status parents_close(struct parents *p, bool changed);

/* parents_close_many() does the same for up to PARENTS_BATCH handles on one disk, and combines
 * their syncs if possible. The caller sets `changed` in each handle, and finds the outcome in
 * `result`. */
enum { PARENTS_BATCH = 64 };
void parents_close_many(struct parents *const *list, unsigned count);

/* Removes the directory `path` if it is empty, is in one of the two trees, and no operation has it
 * open. Returns true if it is gone. Blocks. */
bool parents_remove(struct subvolume *sub, int root, const char *path);

/* Returns the last component of a path. */
const char *parents_name(const char *path);
