/* Encodes and decodes the two forms of the compact attribute (compact_attribute.h). */
#include "common/format/objects/compact_attribute.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/hashes/md5.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"

/* The layout of the packed form. */
enum {
    SIZE_BYTES = 3,
    CREATED_BYTES = 6,
    AT_ALGORITHM = 1,
    AT_MD5 = 2,
    AT_SIZE = AT_MD5 + MD5_SIZE,
    AT_CREATED = AT_SIZE + SIZE_BYTES,
    AT_CHECKSUM = AT_CREATED + CREATED_BYTES,
    CHECKSUM_BYTES_MAX = 32,
    NO_EPOCH = 128
};

/* The position in this table is stored, so it must never change. An unknown position counts as
 * corruption, so a release without a new entry would quarantine the files that use it. */
static const struct {
    const char *prefix; /* The start of the stored header; see common/access/stored_checksum.h. */
    size_t bytes;
} algorithms[] = {
    [1] = {STORED_CHECKSUM ": CRC32 ", 4},     [2] = {STORED_CHECKSUM ": CRC32C ", 4},
    [3] = {STORED_CHECKSUM ": CRC64NVME ", 8}, [4] = {STORED_CHECKSUM ": SHA1 ", 20},
    [5] = {STORED_CHECKSUM ": SHA256 ", 32},
};
enum { ALGORITHMS = countof(algorithms) };

/* --- The text form --- */

/* A leading zero in CREATED marks an object that was written without an epoch. */
static void format_text(char text[COMPACT_ATTRIBUTE_SIZE], const char *md5, uint64_t size,
                        bool has_epoch, uint64_t created)
{
    (void)snprintf(text, COMPACT_ATTRIBUTE_SIZE, "%s %" PRIu64 " %s%" PRIu64, md5, size,
                   has_epoch ? "" : "0", created);
}

bool compact_attribute_format(char text[COMPACT_ATTRIBUTE_SIZE], const char *md5, uint64_t size,
                              bool has_epoch)
{
    if (!md5[0] || size > COMPACT_OBJECT_MAX)
        return false;
    format_text(text, md5, size, has_epoch, loop_wall_ms());
    return true;
}

static const char *next_field(char **rest)
{
    return *rest ? strsep(rest, " ") : "";
}

struct compact_fields compact_attribute_split(char *text)
{
    struct compact_fields fields;
    fields.md5 = next_field(&text);
    fields.size = next_field(&text);
    fields.created = next_field(&text);
    return fields;
}

/* --- The packed form --- */

/* Returns false if `text` is not a number that fits in `bytes` bytes. */
static bool pack_number(char *to, size_t bytes, const char *text)
{
    uint64_t number;
    if (!decimal_parse(text, &number))
        return false;
    for (; bytes > 0; number >>= 8)
        to[--bytes] = (char)(number & 0xff);
    return number == 0;
}

/* Writes the checksum's bytes and returns its algorithm, or 0 if `headers` holds anything else.
 * Only canonical base64 is accepted, so unpacking gives the same line. */
static unsigned pack_checksum(char *to, const char *headers)
{
    for (unsigned i = 1; i < ALGORITHMS; i++) {
        size_t at = strlen(algorithms[i].prefix), bytes = algorithms[i].bytes;
        size_t len = BASE64_LENGTH(bytes);
        if (!strncmp(headers, algorithms[i].prefix, at) && strlen(headers) == at + len + 1 &&
            headers[at + len] == '\n' && base64_decode(to, bytes, headers + at, len) == (long)bytes)
            return i;
    }
    return 0;
}

size_t compact_attribute_pack(char value[COMPACT_INODE_MAX], const char *text, const char *type,
                              const char *headers)
{
    static_assert(AT_CHECKSUM + CHECKSUM_BYTES_MAX <= (int)COMPACT_INODE_MAX, "any checksum fits");
    char copy[COMPACT_ATTRIBUTE_SIZE];
    unsigned algorithm = pack_checksum(value + AT_CHECKSUM, headers);
    size_t at_type = AT_CHECKSUM + algorithms[algorithm].bytes, type_len = strlen(type);
    if (!algorithm || at_type + type_len > COMPACT_INODE_MAX)
        return 0;

    (void)snprintf(copy, sizeof copy, "%s", text);
    const struct compact_fields fields = compact_attribute_split(copy);
    if (strlen(fields.md5) != MD5_HEX ||
        !hex_decode((unsigned char *)value + AT_MD5, fields.md5, MD5_SIZE) ||
        !pack_number(value + AT_SIZE, SIZE_BYTES, fields.size) ||
        !pack_number(value + AT_CREATED, CREATED_BYTES, fields.created))
        return 0;

    value[0] = '\0';
    bool has_leading_zero = fields.created[0] == '0' && fields.created[1];
    value[AT_ALGORITHM] = (char)(algorithm | (has_leading_zero ? NO_EPOCH : 0));
    return (size_t)((char *)mempcpy(value + at_type, type, type_len) - value);
}

/* Leaves `content` unchanged if the value is invalid. */
static void unpack(struct compact_content *content, const char *value, size_t len)
{
    char md5[MD5_HEX + 1];
    if (len < AT_CHECKSUM || len > COMPACT_INODE_MAX)
        return;

    unsigned flags = (unsigned char)value[AT_ALGORITHM], algorithm = flags % NO_EPOCH;
    if (!algorithm || algorithm >= ALGORITHMS || len < AT_CHECKSUM + algorithms[algorithm].bytes)
        return;
    size_t bytes = algorithms[algorithm].bytes, at_type = AT_CHECKSUM + bytes;

    md5_hex((const unsigned char *)value + AT_MD5, md5);
    format_text(content->text, md5, big_endian_decode(value + AT_SIZE, SIZE_BYTES),
                !(flags & NO_EPOCH), big_endian_decode(value + AT_CREATED, CREATED_BYTES));

    char *end = stpcpy(content->headers, algorithms[algorithm].prefix);
    end += base64_encode(end, value + AT_CHECKSUM, bytes);
    memcpy(end, "\n", sizeof "\n");
    *(char *)mempcpy(content->type, value + at_type, len - at_type) = '\0';
}

void compact_attribute_decode(struct compact_content *content, const char *value, size_t len)
{
    content->text[0] = content->type[0] = content->headers[0] = '\0';
    content->packed = len > 0 && value[0] == '\0';
    if (content->packed)
        unpack(content, value, len);
    else
        *(char *)mempcpy(content->text, value, len) = '\0';
}
