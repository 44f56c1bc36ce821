/*
 * The files that hold block checksums (checksums.h), in `.larder/checksums` of each subvolume.
 *
 * They are derived data: a missing, outdated or corrupt file is recreated from the object and its
 * MD5. They are therefore never synced, and a failure to write one does not fail any request.
 * Everything here blocks. No descriptor stays open between the calls that write a file, so that a
 * disk can be unmounted while its scrub pauses.
 */
#ifndef LARDER_VOLUME_CHECKSUM_FILE_H
#define LARDER_VOLUME_CHECKSUM_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "volume/disk/subvolume.h"

struct buf;
struct store_at;

/* A checksum file that is being written. It starts as all zeros. */
struct checksum_draft {
    const int *root; /* optional: the directory of the subvolume, if the writer keeps it open */
    char temp[SUBVOLUME_TEMP_NAME]; /* empty while there is no temporary file */
    bool failed;
};

/* Moves `output` to the draft if it has grown large, which bounds the memory for huge objects. */
void checksum_file_spill(struct checksum_draft *draft, const struct store_at *op,
                         struct buf *output);
/* Appends the rest of the output and makes the draft the checksum file of the object at `at`.
 * Returns false if that failed. The draft needs no cleanup afterwards. */
bool checksum_file_commit(struct checksum_draft *draft, const struct store_at *op,
                          const struct buf *output);
/* Removes the temporary file, if there is one. */
void checksum_file_discard(struct checksum_draft *draft, const struct store_at *op);

/* Returns a descriptor, or -1 if there is no checksum file for an object with this MD5 and size. */
int checksum_file_open(const struct store_at *op, const char *md5, uint64_t size) MUST_CHECK;

/* Call this after removing the object. `root` is the open directory of its subvolume. */
void checksum_file_remove(const struct store_at *op, int root);

/* Removes the subvolume's checksum files that were last written before `before_ms` (Unix time).
 * Calls `proceed` regularly, and stops if it returns false. */
void checksum_files_remove_older(const struct store_at *op, uint64_t before_ms,
                                 bool (*proceed)(void *arg), void *arg);

#endif
