/*
 * Detects when a group of files has changed and then stopped changing, so that a server can reload
 * them without a signal. The files of a group are loaded together, like a certificate and its key.
 *
 * The owner polls, and each poll compares the results of stat(). This follows symbolic links and
 * works on any file system. It notices edits in place, renames, swapped links, and changes of owner
 * or mode. The functions block, and only one thread may use a watch.
 */
#pragma once

#include <stdint.h>

struct buf;

enum {
    FILE_WATCH_FILES = 3,
    FILE_WATCH_POLL_MS = 250, /* How often the owner should call file_watch_is_due(). */
    /* This is often enough for certificates, which are renewed long before they expire. */
    FILE_WATCH_SLOW_POLL_MS = 1000,
    FILE_WATCH_QUIET_MS = 1000 /* How long all files must stay unchanged after a change. */
};

/* One version of a file. The members have the same size, so that memcmp() meets no padding. */
struct file_version {
    uint64_t error, device, inode, mode, size, modified_ns, changed_ns;
};

/* Set `paths`, of which any may be NULL, and leave the other members zero. */
struct file_watch {
    const char *paths[FILE_WATCH_FILES];
    struct file_version seen[FILE_WATCH_FILES];
    bool pending;     /* The files have changed since file_watch_mark(). */
    bool postponed;   /* They would be due, but a process has one of them open for writing. */
    uint64_t seen_ms; /* When the latest change was noticed. */
};

/* Records the current versions of the files. Call it just before every attempt to load them. An
 * invalid file is then tried only once, and a change during the attempt is not missed. */
void file_watch_mark(struct file_watch *watch);

/* Returns whether the files have changed since file_watch_mark(), have then stayed unchanged for
 * FILE_WATCH_QUIET_MS, and are not open for writing. The first call starts to track their writers
 * (see file_writers.h), so make it early. A group with a pipe is never due, because a pipe cannot
 * be read twice. */
[[nodiscard]] bool file_watch_is_due(struct file_watch *watch);

/* Checks a reload that was requested with a signal. If a process has one of the files open for
 * writing, this function logs that, appends it to `failures`, and returns false. */
[[nodiscard]] bool file_watch_may_reload(const char *const paths[FILE_WATCH_FILES],
                                         struct buf *failures);
