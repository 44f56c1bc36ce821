/*
 * Names the files of a copy, as in "photos/cat~hfyr6z2ipczfflb6.jpg". A file has one content, and
 * never changes. Only its *tag* identifies it, wherever it lies, and the rest of its path is for
 * people. These functions do no I/O.
 */
#pragma once

#include <string.h>

#include "common/base/buf.h"

struct key;
struct version_entry;

enum { TAG_SIZE = 10, TAG_LENGTH = 16 };

struct file_tag {
    unsigned char bytes[TAG_SIZE];
};

[[nodiscard]] static inline bool tag_equal(const struct file_tag *a, const struct file_tag *b)
{
    return !memcmp(a->bytes, b->bytes, TAG_SIZE);
}

/* Hashes the key, the MD5 and the stored size. If the MD5 is not known, the version's ID and time
 * take its place. Returns false if OpenSSL lacks SHA-256. */
[[nodiscard]] bool tag_of_version(struct file_tag *tag, const struct key *key,
                                  const struct version_entry *version);
/* Sets `tag` to the one in a file's name, and returns true. If the name has none, as in a converted
 * mirror, it sets `tag` to a hash of the name, and returns false. */
bool tag_of_file(struct file_tag *tag, const char *name);

/* These convert to and from lower-case base32. */
const char *tag_format(const struct file_tag *tag, char text[TAG_LENGTH + 1]);
[[nodiscard]] bool tag_parse(struct file_tag *tag, const char *text, size_t len);

/* Appends the name of a new file. It resembles the key, but Windows and rclone accept it. It is
 * shorter if TARGET encrypts it. */
void tag_name_file(struct buf *name, const struct key *key, const struct file_tag *tag,
                   bool is_encrypted);
