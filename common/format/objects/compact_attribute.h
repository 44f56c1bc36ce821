/*
 * The compact attribute holds what would otherwise be several attributes; see larder-files(5),
 * 'Attributes'. An ext4 inode of 256 bytes has space for a value of 60 bytes under this name. A
 * second attribute does not fit, and takes a block of 4 KiB, which doubles the space of a small
 * object.
 *
 * The text form is "MD5 SIZE CREATED". If a file has it, those three separate attributes are
 * ignored.
 *
 * The packed form is for an object whose only stored header is an S3 checksum. It also replaces the
 * attributes `type` and `fields`. Its numbers are big-endian:
 *
 *     Bytes    Content
 *     1        0
 *     1        the algorithm: 1 CRC32, 2 CRC32C, 3 CRC64NVME, 4 SHA1, 5 SHA256; plus 128 if the
 *              object was written without an epoch
 *     16       the MD5
 *     3        the size
 *     6        the creation time
 *     4 to 32  the checksum
 *     the rest the Content-Type, if one is stored
 *
 * Earlier releases read the value as a string, so they take the packed form for a missing attribute
 * and ask a master for the MD5. With any other first byte, they would quarantine the file.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define COMPACT_ATTRIBUTE "user.larder.info"

enum {
    COMPACT_ATTRIBUTE_SIZE = 128,    /* The size of a buffer for the value and its NUL. */
    COMPACT_INODE_MAX = 60,          /* The longest value that is written. */
    COMPACT_OBJECT_MAX = 1024 * 1024 /* Larger objects get separate attributes. */
};

/* The fields of the attribute. Each has the format of the separate attribute of the same name. */
struct compact_fields {
    const char *md5, *size, *created;
};

/* The content of an attribute of either form. */
struct compact_content {
    char text[COMPACT_ATTRIBUTE_SIZE]; /* The text form, or "" if a packed value is invalid. */
    bool packed;
    /* The attributes `type` and `fields` if the value is packed, and otherwise "". */
    char type[COMPACT_INODE_MAX], headers[COMPACT_ATTRIBUTE_SIZE];
};

/* Writes the text form for an object that is created now. `has_epoch` is true if the request has an
 * epoch (common/format/owner.h). Returns false if the object needs separate attributes, because it
 * is large or `md5` is empty. */
bool compact_attribute_format(char text[COMPACT_ATTRIBUTE_SIZE], const char *md5, uint64_t size,
                              bool has_epoch);

/* Writes the packed form of a text form, a Content-Type and stored headers, and returns its length.
 * `type` may be "". Returns 0 if they do not fit, or if `headers` is not exactly one full-object
 * checksum. */
size_t compact_attribute_pack(char value[COMPACT_INODE_MAX], const char *text, const char *type,
                              const char *headers);

/* Decodes a value of `len` bytes, which must be less than COMPACT_ATTRIBUTE_SIZE. */
void compact_attribute_decode(struct compact_content *content, const char *value, size_t len);

/* Splits the text form in place, without validating the fields. A missing field is "". Any text
 * after the third field is ignored. */
struct compact_fields compact_attribute_split(char *text);
