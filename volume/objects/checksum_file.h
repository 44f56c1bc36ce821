/*
 * This module manages the files that hold block checksums (checksums.h). They are in
 * `.larder/checksums` on each disk.
 *
 * The files are derived data: one that is missing, outdated or corrupt is recreated from the object
 * and its MD5 or block digest. They are therefore not synced, and a failure to write one does not
 * fail any request. The exception is an object whose MD5 is pending (late_md5.h).
 *
 * All functions except checksum_file_open_cached() block. The scrub also writes these files, and it
 * can pause in the middle of one. This module keeps no descriptor open between calls, so that the
 * disk can be unmounted during the pause.
 */
#pragma once

#include <stdint.h>

#include "common/base/hashes/block_digest.h"
#include "volume/disk/subvolume.h"

struct buf;
struct store_op;

/* A checksum file that is being written. Initialize it with zeros. */
struct checksum_draft {
    const int *root; /* The disk's root directory if the caller keeps it open, or NULL. */
    char temp[SUBVOLUME_TEMP_NAME]; /* The name of the temporary file, or "" if there is none. */
    bool durable; /* True if checksum_file_commit() must sync the file and its name. */
    bool failed;
};

/* If `output` has grown large, appends it to the draft and empties it. This limits the memory that
 * the checksums of a huge object take. */
void checksum_file_spill(struct checksum_draft *draft, const struct store_op *op,
                         struct buf *output);
/* Appends the rest of the output and makes the draft the checksum file of the object that `op`
 * names. Returns false on failure. The draft needs no cleanup afterwards. */
bool checksum_file_commit(struct checksum_draft *draft, const struct store_op *op,
                          const struct buf *output);
/* Removes the temporary file, if there is one. */
void checksum_file_discard(struct checksum_draft *draft, const struct store_op *op);

/* Opens the object's checksum file. Returns a descriptor, or -1 if there is no file that matches
 * this size and `hash`, which is the result of store_content_hash(). */
[[nodiscard]] int checksum_file_open(const struct store_op *op, const char *hash, uint64_t size);
/* Works like checksum_file_open(), for a file that checksum_file_move() has moved to `path`. */
[[nodiscard]] int checksum_file_open_moved(int root, const char *path, const char *hash,
                                           uint64_t size);
/* Opens the object's checksum file if that needs no disk access, and otherwise returns -1. It does
 * not check the trailer. The caller must close the descriptor with the disk's close function. */
[[nodiscard]] int checksum_file_open_cached(const struct store_op *op);

/* Makes a checksum file that matches `digest` match `md5` too, durably. A failure is ignored,
 * because the next read then recreates the file. `root` is the disk's open root directory. */
void checksum_file_add_md5(const struct store_op *op, int root, const char *digest, const char *md5,
                           uint64_t size);
/* Copies the digest from the object's checksum file, if that says that the MD5 is pending. */
void checksum_file_read_pending(const struct store_op *op, char digest[BLOCK_DIGEST_HEX + 1]);

/* Removes the object's checksum file. Call this after removing the object. `root` is the disk's
 * open root directory. */
void checksum_file_remove(const struct store_op *op, int root);

/* Keeps checksum_files_remove_older() from removing the object's checksum file, which cannot be
 * recreated if the object is corrupt. */
void checksum_file_touch(const struct store_op *op, int root);
/* Syncs the object's checksum file, and renames it to `path`, which is relative to `root`. The
 * caller must sync the new directory. After a failure, the file stays where it is. */
void checksum_file_move(const struct store_op *op, int root, const char *path);

/* Removes the disk's checksum files that were last written before `before_ms` (Unix time). Calls
 * `proceed` regularly, and stops if it returns false. */
void checksum_files_remove_older(const struct store_op *op, uint64_t before_ms,
                                 bool (*proceed)(void *arg), void *arg);
