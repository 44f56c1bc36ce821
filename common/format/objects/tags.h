/*
 * A tag set is stored as text of the form "KEY=VALUE&KEY=VALUE", sorted by key. Keys and values are
 * percent-encoded by key_encode(), so two tags are equal exactly if their texts are.
 */
#pragma once

#include <stddef.h>

struct buf;

/* S3's limits. It measures keys and values in UTF-16 code units, each of which takes up to three
 * bytes in UTF-8. */
enum { TAGS_PER_OBJECT = 10, TAG_KEY_MAX = 128, TAG_VALUE_MAX = 256, TAG_UNIT_BYTES = 3 };

/* The text of a set whose tags have been lost. It reads as an empty set, also in earlier releases,
 * but a policy must not take it for one. */
#define TAGS_LOST "&"

struct tag {
    char key[TAG_KEY_MAX * TAG_UNIT_BYTES + 1];
    char value[TAG_VALUE_MAX * TAG_UNIT_BYTES + 1];
};

/* Returns NULL if the tag is valid, and otherwise a message for the client. */
[[nodiscard]] const char *tag_refusal(const char *key, const char *value);
/* Adds a tag to the set in `tags`, which may hold `limit` tags. Returns NULL, or a message for the
 * client if the tag is invalid, repeated or one too many. */
[[nodiscard]] const char *tags_add(struct buf *tags, const char *key, const char *value,
                                   size_t limit);
/* Adds the tags of an x-amz-tagging header, and returns what tags_add() does. */
[[nodiscard]] const char *tags_add_header(struct buf *tags, const char *header);
/* Decodes the tag at the offset `*at`, which starts at 0, and advances the offset. Returns false at
 * the end, or if the text is malformed. */
[[nodiscard]] bool tags_next(const char *tags, size_t len, size_t *at, struct tag *tag);

/* These two examine the tags among an object's stored headers. */
[[nodiscard]] size_t tags_count(const char *lines);
[[nodiscard]] bool tags_have(const char *lines, const char *key, const char *value);
