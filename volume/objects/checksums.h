/*
 * This module computes, encodes and compares the block checksums of large objects. They allow any
 * range of an object to be verified without reading the rest. Nothing here touches the disk.
 *
 * An object's checksum file is `.larder/checksums/X/HASH` on the same disk. HASH is the XXH3-128
 * hash of the object's path (aa/bb/NAME) in 32 hexadecimal digits, and X is its first digit. For an
 * object of 4 MiB or more, the file takes less than 0.1% extra space, even when rounded up to file
 * system blocks of 4 KiB.
 *
 * The file consists of 512-byte pages and a trailer. Each page covers 63 blocks of the object, of
 * 32 KiB each. The page's first 504 bytes hold the XXH3-64 hashes of those blocks. Its last 8 bytes
 * hold the XXH3-64 hash of the first 504, seeded with the page number (counted from 0), so a reader
 * can distinguish corrupt checksums from a corrupt object. Hashes are big-endian, and unused
 * entries are zero. The trailer is this line, which ties the file to the object's content:
 *
 *   larder-checksums 1 MD5 SIZE
 *
 * If an object was joined from parts and its MD5 is still pending, the trailer holds the object's
 * block digest (block_digest.h) instead, and is followed by the line "pending". When the MD5 is
 * known, a second trailer with the MD5 replaces that line. Such a file is synced before the join is
 * acknowledged.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/block_digest.h"

struct buf;

enum {
    CHECKSUM_BLOCK = BLOCK_DIGEST_BLOCK, /* The number of object bytes per checksum. */
    CHECKSUM_PAGE = 512,
    CHECKSUM_PAGE_BLOCKS = 63,
    CHECKSUM_TRAILER_MAX = 80,
    CHECKSUM_NAME = 33 /* The size of a file name, including the NUL. */
};

/* --- Computing checksums --- */

struct checksums;

/* Starts computing the checksums of an object. */
[[nodiscard]] struct checksums *checksums_new(void);
void checksums_free(struct checksums *sums);

/* Adds the next bytes of the object, in pieces of any size. */
void checksums_add(struct checksums *sums, const void *data, size_t len);
/* Adds `count` full blocks by their checksums, which fill `pages` from its start. All earlier
 * blocks must be full too. */
void checksums_add_known(struct checksums *sums, const char *pages, size_t count);
/* Writes the object's block digest. Nothing may be added afterwards. */
void checksums_digest(struct checksums *sums, char digest[BLOCK_DIGEST_HEX + 1]);
/* Appends the last page and the trailer. `md5` is the object's MD5 in hexadecimal. */
void checksums_finish(struct checksums *sums, const char *md5);
/* Like checksums_finish(), for an object whose MD5 is pending. The trailer then holds the block
 * digest, and is followed by CHECKSUM_PENDING. */
#define CHECKSUM_PENDING "pending\n"
void checksums_finish_pending(struct checksums *sums);
/* Returns the output so far. The caller may save it and then empty the buffer. */
struct buf *checksums_output(struct checksums *sums);

/* --- Using checksums --- */

/* Formats the trailer that this object's checksums must have. Returns its length. */
size_t checksums_trailer(const char *md5, uint64_t size, char trailer[CHECKSUM_TRAILER_MAX]);
uint64_t checksums_trailer_offset(uint64_t size);
/* Copies the digest from `text`, which is all that follows the pages. Leaves `digest` unchanged
 * unless checksums_finish_pending() wrote that text. */
void checksums_parse_pending(const char *text, char digest[BLOCK_DIGEST_HEX + 1]);

/* These two functions verify a page and a block. Pages and blocks are numbered from 0. The last
 * block of an object may be short. */
[[nodiscard]] bool checksums_page_is_intact(const char page[CHECKSUM_PAGE], uint64_t number);
[[nodiscard]] bool checksums_block_matches(const char page[CHECKSUM_PAGE], uint64_t block,
                                           const void *data, size_t len);

/* Computes the name of the checksum file for the object at `path`, which is relative to the disk's
 * root. */
void checksums_name(const char *path, char name[CHECKSUM_NAME]);
