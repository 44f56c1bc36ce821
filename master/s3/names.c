/*
 * Builds and parses the internal keys of bucket markers, upload markers and parts. names.h
 * describes their formats.
 */
#include "master/s3/names.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/files/durable.h"
#include "common/base/hashes/crc.h"
#include "common/base/text.h"

/* A bound upload ID ends with this mark, and four digits of its key's checksum. */
#define BINDING_MARK "b0d1"

enum {
    TIME_DIGITS = 12,
    BINDING_DIGITS = 8,
    OBJECT_MAX = 1 + KEY_BUCKET_MAX + 1 + KEY_MAX,
    /* The position of the letter that tells buckets, uploads and parts apart in an internal key. */
    KIND = sizeof KEY_INTERNAL - 1
};

static_assert(KIND + 1 + OBJECT_MAX + UPLOAD_TAIL + PART_TAIL <= KEY_CAPACITY, "a part has a key");

void names_bucket_marker(struct key *to, const struct key *key)
{
    to->len = (size_t)snprintf(to->bytes, sizeof to->bytes, NAMES_BUCKETS "%.*s",
                               (int)strcspn(key->bytes + 1, "/") + 1, key->bytes);
}

bool names_new_id(uint64_t now_ms, char id[UPLOAD_ID + 1])
{
    char now[24];
    (void)snprintf(now, sizeof now, "%0*" PRIx64, TIME_DIGITS, now_ms);
    if (durable_new_identity(id))
        return false;
    memcpy(id, now, TIME_DIGITS);
    return true;
}

static void format_binding(const struct key *key, char binding[BINDING_DIGITS + 1])
{
    uint32_t checksum = crc32c_update(0, key->bytes, key->len);
    (void)snprintf(binding, BINDING_DIGITS + 1, BINDING_MARK "%04" PRIx32, checksum & 0xffff);
}

void names_bind_id(char id[UPLOAD_ID + 1], const struct key *key)
{
    format_binding(key, id + UPLOAD_ID - BINDING_DIGITS);
}

bool names_id_is_of_other_key(const char *id, const struct key *key)
{
    char expected[BINDING_DIGITS + 1];
    format_binding(key, expected);

    const char *binding = id + UPLOAD_ID - BINDING_DIGITS;
    return text_after_prefix(binding, BINDING_MARK) && strcmp(binding, expected) != 0;
}

uint64_t names_time(const char *id)
{
    char digits[TIME_DIGITS + 1] = "";
    memcpy(digits, id, TIME_DIGITS);
    return strtoull(digits, NULL, 16);
}

bool names_upload(struct key *to, const struct key *key, const char *id)
{
    if (strspn(id, "0123456789abcdef") != UPLOAD_ID || id[UPLOAD_ID])
        return false;
    to->len = (size_t)snprintf(to->bytes, sizeof to->bytes, KEY_UPLOADS "%.*s\1%.*s", OBJECT_MAX,
                               key->bytes, UPLOAD_ID, id);
    return true;
}

void names_part(struct key *to, const struct key *upload, unsigned number)
{
    *to = *upload;
    to->bytes[KIND] = KEY_PARTS[KIND];
    to->len += (size_t)snprintf(to->bytes + to->len, sizeof to->bytes - to->len, "/%05u", number);
}

bool names_upload_of(struct key *to, const char *internal, size_t len)
{
    if (len <= KIND + UPLOAD_TAIL + 1)
        return false;

    bool is_part = internal[KIND] == KEY_PARTS[KIND];
    if (key_from_bytes(to, internal, is_part ? len - PART_TAIL : len))
        return false;
    to->bytes[KIND] = KEY_UPLOADS[KIND];
    return to->bytes[to->len - UPLOAD_TAIL] == '\1';
}

unsigned names_number(const char *part, size_t len)
{
    return (unsigned)strtoul(part + len - PART_TAIL + 1, NULL, 10);
}
