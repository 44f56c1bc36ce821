/* Computes the MD5s of many files in TARGET, with several threads and few runs of rclone. */
#pragma once

#include "tools/larder/offsite/copy/copy.h"

struct progress;

struct batched_file {
    size_t name_at;
    uint64_t size;
    enum status status; /* After the reading, this is ST_OK, ST_NOT_FOUND or ST_CORRUPT. */
    char md5[MD5_HEX + 1];
};

/* The caller sets the first two members, and zeroes the rest. */
struct file_batch {
    struct medium *medium;
    struct progress *progress; /* It counts the files, unless it is NULL. */

    struct batched_file *files; /* In the order in which they were added. */
    size_t count, capacity;
    struct buf names;
    uint64_t small_bytes;
};

void file_batch_add(struct file_batch *batch, const char *name, uint64_t size);
/* Reads the files from the disk, and not from its cache. It prints why if it returns false. */
[[nodiscard]] bool file_batch_read(struct file_batch *batch);

[[nodiscard]] bool file_batch_is_full(const struct file_batch *batch);
const char *file_batch_name(const struct file_batch *batch, const struct batched_file *file);
/* Removes the files, and frees their memory. */
void file_batch_clear(struct file_batch *batch);
