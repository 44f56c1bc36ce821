/* Formats and parses the trailer of a PUT (trailer.h). */
#include "common/protocol/trailer.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/hashes/crc.h"
#include "common/base/text.h"

enum { CRC_OFFSET = MD5_HEX + BLOCK_DIGEST_HEX };

/* Writes the CRC of the first `len` bytes after them. */
static void add_crc(char *bytes, size_t len)
{
    char crc[TRAILER_CRC_HEX + 1];
    (void)snprintf(crc, sizeof crc, "%08" PRIx32, crc32c_update(0, bytes, len));
    memcpy(bytes + len, crc, TRAILER_CRC_HEX);
}

void trailer_format(const struct trailer *trailer, char bytes[TRAILER_SIZE])
{
    memcpy(bytes, trailer->md5, MD5_HEX);
    memcpy(bytes + MD5_HEX, trailer->digest, BLOCK_DIGEST_HEX);
    add_crc(bytes, CRC_OFFSET);
}

bool trailer_parse(struct trailer *trailer, const char bytes[TRAILER_SIZE])
{
    if (!hex_copy(trailer->md5, bytes, MD5_HEX) ||
        !hex_copy(trailer->digest, bytes + MD5_HEX, BLOCK_DIGEST_HEX))
        return false;

    /* Formatting the fields again yields the CRC that the bytes must have. */
    char intact[TRAILER_SIZE];
    trailer_format(trailer, intact);
    return memcmp(intact, bytes, TRAILER_SIZE) == 0;
}

void trailer_format_checksum(const char *value, size_t len, char bytes[TRAILER_CHECKSUM_SIZE])
{
    memset(bytes, ' ', TRAILER_CHECKSUM_TEXT);
    if (len <= TRAILER_CHECKSUM_TEXT)
        memcpy(bytes, value, len);
    add_crc(bytes, TRAILER_CHECKSUM_TEXT);
}

bool trailer_parse_checksum(char value[TRAILER_CHECKSUM_TEXT + 1],
                            const char bytes[TRAILER_CHECKSUM_SIZE])
{
    size_t len = 0;
    for (size_t i = 0; i < TRAILER_CHECKSUM_TEXT; i++) {
        if (bytes[i] < ' ' || bytes[i] > '~')
            return false;
        if (bytes[i] != ' ')
            len = i + 1;
    }

    memcpy(value, bytes, len);
    value[len] = '\0';

    char intact[TRAILER_CHECKSUM_SIZE];
    trailer_format_checksum(value, len, intact);
    return memcmp(intact, bytes, TRAILER_CHECKSUM_SIZE) == 0;
}
