/*
 * Derives Content-Disposition from the path of a replica. This runs for every native GET, so unlike
 * name_parse(), it allocates nothing, and does not verify the key by its MD5.
 */
#include "common/format/objects/download_name.h"

#include <ctype.h>
#include <string.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"

/* Returns the offset of NAME in ".../aa/bb/NAME", or `len`. Every key begins with '/', so its
 * base64 begins with 'L'. */
static size_t find_name(const char *path, size_t len)
{
    for (size_t i = strlen("/aa/bb/"); i < len; i++)
        if (path[i] == 'L' && path[i - 1] == '/' && path[i - 4] == '/' && path[i - 7] == '/')
            return i;
    return len;
}

/* Decodes NAME in any naming, and returns the key's length, or -1. */
static long decode_key(char key[KEY_CAPACITY], const char *name, size_t len)
{
    char text[2 * BASE64_LENGTH(KEY_CAPACITY)];
    long end = key_decode(text, sizeof text - 1, name, len);
    if (end < 0)
        return -1;
    text[end] = 0;

    /*
     * Turn the name back into plain base64: drop the suffix after '.', remove each "-/", and
     * replace '_' with '/' (name.h).
     */
    size_t kept = strcspn(text, ".-_");
    for (size_t i = kept; i < (size_t)end && text[i] != '.'; i++) {
        if (text[i] == '-')
            i++; /* "-/" splits a long name. */
        else
            text[kept++] = (char)(text[i] == '_' ? '/' : text[i]);
    }
    return base64_decode(key, KEY_CAPACITY, text, kept);
}

/* Writes the name in the encoding of RFC 8187, followed by a NUL. */
static void encode_name(char *to, const unsigned char *name, const unsigned char *end)
{
    while (name < end) {
        if (*name < 0x80 && (isalnum(*name) || *name == '.' || *name == '-' || *name == '_')) {
            *to++ = (char)*name++;
            continue;
        }

        size_t len = text_utf8(name, (size_t)(end - name));
        if (!len) {
            *to++ = '_';
            name++;
        }
        for (; len; len--, to += strlen("%00")) {
            *to = '%';
            hex_encode(to + 1, name++, 1);
        }
    }
    *to = 0;
}

bool download_name_header(char value[DOWNLOAD_NAME_HEADER], const char *path, size_t len)
{
    unsigned char key[KEY_CAPACITY];
    size_t start = find_name(path, len);
    long key_len = decode_key((char *)key, path + start, len - start);
    if (key_len < KEY_MIN || key[0] != '/' || key[key_len - 1] == '/')
        return false;

    const unsigned char *end = key + key_len;
    const unsigned char *name = (unsigned char *)memrchr(key, '/', (size_t)key_len) + 1;
    if (end - name > DOWNLOAD_NAME_MAX)
        name = end - DOWNLOAD_NAME_MAX;

    encode_name(stpcpy(value, DOWNLOAD_NAME_PREFIX), name, end);
    return true;
}
