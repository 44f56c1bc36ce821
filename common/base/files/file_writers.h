/*
 * Finds out whether a process has a file open for writing, in which case its content may be
 * incomplete.
 *
 * The kernel tells that exactly, but only to root and to the file's owner, and not on a network
 * file system. Otherwise, only writes that happen on this machine after file_writers_track() are
 * noticed. The functions block, and may be called from any thread.
 */
#pragma once

#include "common/base/status.h"

struct buf;

/* Tracks the writers of a file until the process exits. Call it regularly, so that it follows the
 * path if that comes to name another file. */
void file_writers_track(const char *path);

/* Returns whether a process is known to have the file open for writing. It is false for anything
 * but a regular file. */
[[nodiscard]] bool file_writers_exist(const char *path);

enum { EDITED_FILE_MAX = 16 * 1024 * 1024 };
#define EDITED_FILE_MAX_TEXT "16 MiB"

/* Works like durable_read() with a limit of EDITED_FILE_MAX, and sets *is_finished to false if the
 * file was being written. */
[[nodiscard]] enum status file_writers_read(const char *path, struct buf *out, bool *is_finished);
