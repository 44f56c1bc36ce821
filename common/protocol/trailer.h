/*
 * A trailer follows the object in the body of a PUT from a master to a volume server. It carries
 * the MD5 that the master has computed, so that the volume server need not compute it again.
 */
#pragma once

#include <stddef.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/md5.h"

/* HEADER_TRAILER announces a trailer with one of these values. */
#define TRAILER_FORMAT          "md5"
#define TRAILER_FORMAT_CHECKSUM "md5,checksum"

/* A trailer is the MD5, the block digest and a CRC32C of those two, all in hexadecimal. */
enum { TRAILER_CRC_HEX = 8, TRAILER_SIZE = MD5_HEX + BLOCK_DIGEST_HEX + TRAILER_CRC_HEX };

/* Both members are in lower-case hexadecimal, and were computed from the same bytes. */
struct trailer {
    char md5[MD5_HEX + 1];
    char digest[BLOCK_DIGEST_HEX + 1];
};

/* Writes the trailer, without a NUL. */
void trailer_format(const struct trailer *trailer, char bytes[TRAILER_SIZE]);
/* Returns false if the bytes are not an intact trailer. */
[[nodiscard]] bool trailer_parse(struct trailer *trailer, const char bytes[TRAILER_SIZE]);

/* With TRAILER_FORMAT_CHECKSUM, the trailer is followed by the value of the stored header
 * STORED_CHECKSUM, padded with spaces, and by a CRC32C of that. */
enum {
    TRAILER_CHECKSUM_TEXT = 120,
    TRAILER_CHECKSUM_SIZE = TRAILER_CHECKSUM_TEXT + TRAILER_CRC_HEX
};

/* Writes that field, without a NUL. A value that is too long is left out. */
void trailer_format_checksum(const char *value, size_t len, char bytes[TRAILER_CHECKSUM_SIZE]);
/* Sets `value`, which may be "". Returns false if the bytes are not an intact field. */
[[nodiscard]] bool trailer_parse_checksum(char value[TRAILER_CHECKSUM_TEXT + 1],
                                          const char bytes[TRAILER_CHECKSUM_SIZE]);
