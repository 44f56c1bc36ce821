/*
 * Keeps the bytes of files in TARGET, which is all that a copy asks of it. larder reads and writes
 * a directory itself, and a remote through rclone.
 *
 * A name is relative to TARGET, and is spelt as medium_list() reports it. In `names`, each name
 * ends with a NUL. A function that returns false or NULL has printed why, unless a signal has ended
 * it. Several threads may each have a file open, but the other functions must not run meanwhile. A
 * new file may be invisible until the next flush.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct buf;
struct medium;
struct medium_reader;
struct medium_writer;
struct offsite_target;

/* Opens an existing TARGET. If its disk is unmounted later, nothing is written to the mount point.
 */
[[nodiscard]] struct medium *medium_open(const struct offsite_target *target);
/* Accepts NULL. Files that medium_flush() has not confirmed may or may not remain. */
void medium_close(struct medium *medium);

/* Reports every regular file below `folder`, which may be missing. If `folder` is "", it reports
 * those outside OFFSITE_RESERVED and the file system's own folders, such as lost+found. A listing
 * that may lack a file fails. */
typedef void medium_listed(void *arg, const char *name, uint64_t size);
[[nodiscard]] bool medium_list(struct medium *medium, const char *folder, medium_listed *each,
                               void *arg);
/* This callback appends the name and a NUL to a struct buf. */
void medium_add_name(void *names, const char *name, uint64_t size);
/* Returns whether a listing of "" skips this folder at the top of TARGET. */
[[nodiscard]] bool medium_skips_folder(const char *name);

/* --- Writing --- */

/* Adjusts the name of a new file, by appending '~' to each of its folders that cannot be created
 * because the last listing of "" had a file of that name. A converted mirror has such files. */
void medium_avoid_files(const struct medium *medium, struct buf *name);

enum medium_creation {
    MEDIUM_IN_PLACE, /* No list names the file yet, so a failure may leave a part of it. */
    MEDIUM_ATOMIC    /* If TARGET allows that, the name never has a part, even after a power cut. */
};

/* Begins a file of exactly `size` bytes, and creates its folders. It replaces a file of that name,
 * without changing any other hard link to it. */
[[nodiscard]] struct medium_writer *medium_create(struct medium *medium, const char *name,
                                                  uint64_t size, enum medium_creation creation);
[[nodiscard]] bool medium_write(struct medium_writer *writer, const void *data, size_t len);
/* Both free the writer. The second leaves no new file. */
[[nodiscard]] bool medium_finish(struct medium_writer *writer);
void medium_discard(struct medium_writer *writer);

struct sent_file {
    const char *name;
    uint64_t size;
    bool has_arrived; /* medium_confirm() sets this. */
};

/* Sends the finished files that are still waiting, and finds out which of `files` TARGET now lists
 * with their sizes. A file that has not arrived is no failure here. It may reorder the array. */
[[nodiscard]] bool medium_confirm(struct medium *medium, struct sent_file **files, size_t count);

/* Makes the finished files and all deletions durable. If a disk fails to do so, this deletes the
 * files since the last flush, because reading them would only show the page cache. */
[[nodiscard]] bool medium_flush(struct medium *medium);
/* If TARGET has refused files without a known reason, this tests whether it is full. */
void medium_probe_space(struct medium *medium);
/* Returns whether a write has failed because TARGET is full. */
[[nodiscard]] bool medium_is_full(const struct medium *medium);

/* Deletes files, which may be missing, and the folders that this leaves empty. */
[[nodiscard]] bool medium_delete(struct medium *medium, const struct buf *names);

/* --- Reading --- */

/* A smaller file is too small for a run of rclone of its own. */
enum { MEDIUM_SMALL = 8 * 1024 * 1024 };

/* Makes a remote find each file by listing its folder, because in rclone 1.60 a lookup by name
 * ignores the setting version_at. */
void medium_avoid_lookups(struct medium *medium);

/* Announces the small files that will be read next, so that one run of rclone can fetch them into a
 * temporary directory. This discards the files of the previous call. A file that is missing or
 * unreadable is no failure here. */
[[nodiscard]] bool medium_prefetch(struct medium *medium, const struct buf *names);

/* Begins to read a file, which need not have been prefetched. With `avoids_cache`, a directory's
 * bytes come from the disk. It never returns NULL. */
[[nodiscard]] struct medium_reader *medium_read_begin(struct medium *medium, const char *name,
                                                      bool avoids_cache);
/* Returns the number of bytes, which is 0 at the end and after a failure. */
[[nodiscard]] size_t medium_read(struct medium_reader *reader, void *to, size_t max);
/*
 * Frees the reader, which need not have reached the end. Returns one of these:
 *
 * - ST_OK: no read has failed.
 * - ST_NOT_FOUND: the file is missing.
 * - ST_CORRUPT: the disk cannot read the file, or it cannot be decrypted.
 * - Any other status: TARGET is unavailable, so nothing is known of the file. Only this is printed.
 */
[[nodiscard]] enum status medium_read_end(struct medium_reader *reader);
