/*
 * A *bucket folder* is an empty folder in a directory of a new store. It becomes a bucket, because
 * scripts for MinIO create their buckets with mkdir before the server starts.
 */
#pragma once

#include "common/base/buf.h"

/* Returns whether the entry `name` of the directory `path` is a bucket folder. Hidden folders,
 * symbolic links and mount points are not. It prints nothing. */
[[nodiscard]] bool bucket_folders_is_one(const char *path, const char *name);
/* Appends the names of a directory's bucket folders, each followed by a newline. Returns false
 * after printing an error, for example if no bucket can have such a name. */
[[nodiscard]] bool bucket_folders_list(const char *path, struct buf *names);
/* Removes those of the named folders that exist and are empty. `names` is as above. */
void bucket_folders_remove(int dir_fd, const char *names);
