/*
 * Reads and writes larder's own files in TARGET. `path` is rclone's path of TARGET, and each name
 * begins with OFFSITE_RESERVED. A function that fails has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_TARGET_FILES_H
#define LARDER_TOOLS_OFFSITE_TARGET_FILES_H

#include "tools/larder/offsite/target.h"

/* Appends a small file to `text`. A missing file counts as empty. */
bool offsite_target_read(const char *path, const char *name, struct buf *text) MUST_CHECK;
/* Passes the files that match a pattern to the output of `run`, also after offsite_go_back().
 * Unless `max_bytes` is 0, it reads no more than that of each file. */
bool offsite_target_read_matching(const char *path, const char *pattern, uint64_t max_bytes,
                                  struct rclone_run run) MUST_CHECK;
/* Returns whether the last change of a local file was a write. rclone sets a file's time last, so
 * it has not finished such a file, or someone else has written it. */
bool offsite_ends_with_write(const char *directory, const char *name) MUST_CHECK;
/* Returns whether TARGET is a directory in which that holds. It does not after `cp -r`. */
bool offsite_has_original_times(const char *path) MUST_CHECK;

/* Writes a small file. Old rclones do that in place, so no night may share the file. */
bool offsite_target_write(const char *path, const char *name, const struct buf *text) MUST_CHECK;
/* Does the same with the content of an open file, which rclone must be able to inherit. */
bool offsite_target_upload(const char *path, const char *name, int file) MUST_CHECK;
/* Durably renames the file `next` to `name`. In a remote, rclone deletes `name` just before. */
bool offsite_target_commit(const struct offsite_target *target, const char *next,
                           const char *name) MUST_CHECK;
/* Writes the marker or the seal. Nights share these files only behind a remote such as crypt, which
 * changes their names, and the file is then replaced with a new one. */
bool offsite_target_overwrite(const struct offsite_target *target, const char *name,
                              const struct buf *text) MUST_CHECK;
/* Makes all that was written to a TARGET on a disk durable. */
bool offsite_target_sync(const struct offsite_target *target) MUST_CHECK;

#endif
