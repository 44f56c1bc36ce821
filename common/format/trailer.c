/* Formats and parses the trailer of a PUT (trailer.h). */
#include "common/format/trailer.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/crc.h"

enum { CRC_OFFSET = MD5_HEX + BLOCK_DIGEST_HEX };

void trailer_format(const struct trailer *trailer, char bytes[TRAILER_SIZE])
{
    char crc[TRAILER_CRC_HEX + 1];
    memcpy(bytes, trailer->md5, MD5_HEX);
    memcpy(bytes + MD5_HEX, trailer->digest, BLOCK_DIGEST_HEX);
    (void)snprintf(crc, sizeof crc, "%08" PRIx32, crc32c_update(0, bytes, CRC_OFFSET));
    memcpy(bytes + CRC_OFFSET, crc, TRAILER_CRC_HEX);
}

/* Copies `len` characters and adds a NUL. Returns false unless all are lower-case hex digits. */
static bool read_hex(char *to, const char *from, size_t len)
{
    memcpy(to, from, len);
    to[len] = '\0';
    return strspn(to, "0123456789abcdef") == len;
}

bool trailer_parse(struct trailer *trailer, const char bytes[TRAILER_SIZE])
{
    if (!read_hex(trailer->md5, bytes, MD5_HEX) ||
        !read_hex(trailer->digest, bytes + MD5_HEX, BLOCK_DIGEST_HEX))
        return false;
    char intact[TRAILER_SIZE];
    trailer_format(trailer, intact);
    return memcmp(intact, bytes, TRAILER_SIZE) == 0;
}
