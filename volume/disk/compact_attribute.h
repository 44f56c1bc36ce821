/*
 * The compact attribute holds an object's MD5, size and creation time as "MD5 SIZE CREATED"; see
 * larder-files(5), 'Attributes'.
 *
 * An ext4 inode of 256 bytes has space for a value of 60 bytes under this name. Three separate
 * attributes do not fit, and take a block of 4 KiB, which doubles the space of a small object.
 *
 * If a file has the compact attribute, its three separate attributes are ignored.
 */
#ifndef LARDER_VOLUME_COMPACT_ATTRIBUTE_H
#define LARDER_VOLUME_COMPACT_ATTRIBUTE_H

#include <stdbool.h>
#include <stdint.h>

#define COMPACT_ATTRIBUTE "user.larder.info"

enum {
    COMPACT_ATTRIBUTE_SIZE = 128,    /* The size of a buffer for the value and its NUL. */
    COMPACT_OBJECT_MAX = 1024 * 1024 /* Larger objects get separate attributes. */
};

/* The fields of the attribute. Each has the format of the separate attribute of the same name. */
struct compact_fields {
    const char *md5, *size, *created;
};

/* Writes the attribute's value for an object that is created now. `has_epoch` is true if the
 * request has an epoch (owner.h). Returns false if the object needs separate attributes, because it
 * is large or `md5` is empty. */
bool compact_attribute_format(char text[COMPACT_ATTRIBUTE_SIZE], const char *md5, uint64_t size,
                              bool has_epoch);

/* Splits `text` in place, without validating the fields. A missing field is "". Any text after the
 * third field is ignored. */
struct compact_fields compact_attribute_split(char *text);

#endif
