/*
 * Reads and replaces a small file that holds secrets and that a server may read at any moment. A
 * symbolic link is followed, so the link stays and its target changes.
 *
 * The functions block. On failure, they append a message to `why` and return false.
 */
#pragma once

#include <limits.h>
#include <sys/stat.h>

#include "common/base/buf.h"

struct edited_file {
    char path[PATH_MAX]; /* The path after following symbolic links. */
    int dir_fd;          /* The file's directory, or -1 if the file is not locked. */
    bool exists;
    struct stat stat;
    struct buf content;
};

/* Reads the file, which need not exist. With `lock`, it first waits until no other process edits
 * the file. Call edited_file_close() even after a failure. */
[[nodiscard]] bool edited_file_open(struct edited_file *file, const char *path, bool lock,
                                    struct buf *why);

/* Replaces a locked file atomically and durably, and keeps its owner, group, mode and ACL. A new
 * file can be read only by the user, or by the larder service if root creates it for the
 * service. */
[[nodiscard]] bool edited_file_replace(const struct edited_file *file, const struct buf *content,
                                       struct buf *why);

void edited_file_close(struct edited_file *file);
