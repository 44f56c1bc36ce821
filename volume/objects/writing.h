/*
 * This module writes a new object to a temporary file on its disk, and then renames the file to its
 * final name. All functions block and must run on a thread pool. Only one thread at a time may use
 * a struct writing.
 *
 * The file's data always becomes durable before its final name does. O_TMPFILE with linkat() is not
 * used, because it is slower than a named temporary file and cannot replace an existing file.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "volume/objects/store.h"

struct writing;

/* Starts a write by creating the temporary file on the operation's disk. `op` must outlive the
 * write. Errors include ST_UNAVAILABLE, ST_READ_ONLY, ST_NO_SPACE and ST_IO. */
[[nodiscard]] enum status writing_begin(struct writing **writing, const struct store_op *op);

/* writing_bypass_cache() makes later writes bypass the page cache, if the file system supports
 * that. It stays in effect for as long as the address and length of the data are multiples of
 * WRITING_BLOCK. Use it for objects that are unlikely to be read soon. */
enum { WRITING_BLOCK = 4096 };
void writing_bypass_cache(struct writing *writing);

/* Turns off the computation of the MD5. Call this before adding any data, and supply the MD5 in
 * writing_end.given_md5. */
void writing_skip_md5(struct writing *writing);

/* Sends the `size` bytes to their place in the future object, if they are a suitable part
 * (in_place.h). Call this before writing_bypass_cache(). */
void writing_try_in_place(struct writing *writing, uint64_t size);
/* Does the same for a part that exists as an ordinary file. Returns false unless the part gets the
 * place at `offset`. The caller must then abort the write. */
[[nodiscard]] bool writing_move_to_place(struct writing *writing, uint64_t size, uint64_t offset);

/* Calls in_place_lock() on the disk of the write. */
[[nodiscard]] int writing_lock_upload(const struct writing *writing, const char *upload);
/* Replaces the empty file with the shared file of the locked upload, which must have `count`
 * place links, and cuts or extends that file to `size`. Appending a part that is in its place then
 * writes nothing. Returns ST_NOT_FOUND, and leaves the write as it was, if all parts must be
 * copied. */
[[nodiscard]] enum status writing_take_placed(struct writing *writing, int lock, size_t count,
                                              uint64_t size);
/* Returns true if the bytes that were appended last took no space. */
[[nodiscard]] bool writing_has_just_shared(const struct writing *writing);

/* Appends data. Returns ST_CONFLICT if the data is a part whose place a join has taken away. After
 * a failure, the caller must call writing_abort(). */
[[nodiscard]] enum status writing_add(struct writing *writing, const void *data, size_t len);

/* Like writing_add(), for data that was read at `offset` of the file `fd`. The two files share the
 * blocks on the disk if that is possible. */
[[nodiscard]] enum status writing_copy(struct writing *writing, int fd, uint64_t offset,
                                       const void *data, size_t len);

/* Appends `blocks` checksum blocks at `offset` of the file `fd` by sharing them, without reading
 * them. `pages` holds their checksums, as for checksums_add_known(). Returns false, and appends
 * nothing, if the file system cannot share them, if the object so far does not end on a block
 * boundary, or if the MD5 is being computed. */
[[nodiscard]] bool writing_share(struct writing *writing, int fd, uint64_t offset,
                                 const char *pages, size_t blocks);

/* Like writing_skip_md5(), but the object is stored with its MD5 pending (late_md5.h). `size` is
 * the size that it will have. The call has no effect if the object is too small for block
 * checksums, or if the file system has no extended attributes. */
void writing_defer_md5(struct writing *writing, uint64_t size);

/* Returns true unless the file system has refused to share blocks with this write. */
[[nodiscard]] bool writing_may_share(const struct writing *writing);

/* Makes the write continue as another operation on the same disk. `op` must outlive the write. */
void writing_reassign(struct writing *writing, const struct store_op *op);

struct writing_end {
    const char *type; /* Input: the Content-Type, or NULL. */
    const char
        *headers; /* Input: the stored headers (common/format/objects/stored_headers.h), or NULL. */
    const char *expected; /* Input: the expected MD5 in hexadecimal, or NULL. */
    uint64_t time_ms;     /* Input: the file's modification time, or 0 for the present. */
    const char *manifest; /* Input: the seal of a fragment (fragment_file.h), or NULL. */
    bool unlinked;        /* Input: true if the file gets the mark of UNLINK. */
    /* Input after writing_skip_md5(): the MD5 in lower-case hexadecimal, which the sender has
     * computed from the same bytes as `expected_digest`. */
    const char *given_md5;
    const char *expected_digest; /* Input: the expected block digest in lower case, or NULL. */
    char digest[BLOCK_DIGEST_HEX + 1]; /* Output: the block digest of the data. */
    char md5[MD5_HEX + 1];             /* Output: the MD5 of the data, or "" if it is pending. */
    bool replaced;                     /* Output: true if an existing object was replaced. */
    bool is_placed;                    /* Output: true if the file is a stub (in_place.h). */
    /* Output: identifies the new file for the verified cache. Its inode is 0 if the file could not
     * be identified, for example because another write has already replaced it. */
    struct verified_file stored;
};

/*
 * Gives the object its final name and makes it durable. Frees `writing`, whatever the result. The
 * errors include:
 *
 * - ST_DIGEST if the MD5 or the block digest is not the expected one, or not the manifest's.
 * - ST_CONFLICT if the path is a directory, or one of its parents is a file.
 * - ST_CONFLICT also if a conversion would replace a different file.
 * - ST_NOT_IMPLEMENTED if the file system cannot store a Content-Encoding, lock, tags or ACL.
 * - ST_METADATA_TOO_LARGE if the stored headers do not fit.
 *
 * After an error, the temporary file is gone and any previous object is unchanged. The exception is
 * a failure to sync after the rename, or to save the checksums of an object whose MD5 is pending.
 * That leaves either the old or the new object.
 */
[[nodiscard]] enum status writing_finish(struct writing *writing, struct writing_end *end);

/* One of the objects that writing_finish_many() finishes. */
struct writing_item {
    struct writing *writing; /* The write, which is freed whatever the result. */
    struct writing_end *end; /* The inputs and outputs, as for writing_finish(). */
    enum status result;      /* Output: the status that writing_finish() would return. */
};

/* writing_finish_many() is like writing_finish() for up to WRITING_MANY objects, each of which gets
 * its own result. If they are on one file system, they can share one sync for the files and one for
 * the directories. */
enum { WRITING_MANY = 64 };
void writing_finish_many(struct writing_item *list, unsigned count);

/* Removes the temporary file and frees `writing`. Accepts NULL. */
void writing_abort(struct writing *writing);
