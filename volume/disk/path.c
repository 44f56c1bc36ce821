/*
 * Parses the path of a request into a subvolume and a file name.
 *
 * This is the only place that parses such paths. It rejects any that could lead out of the volume's
 * directory or into .larder. All later code opens the file relative to an open directory. The
 * subvolume is derived from the name alone, without checking that it exists.
 */
#include "volume/disk/path.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"

enum { COMPONENT_MAX = 255 }; /* the longest file name on common file systems, in bytes */

static bool component_allowed(const char *name, size_t len)
{
    if (len > COMPONENT_MAX)
        return false;
    if ((len == 1 && name[0] == '.') || (len == 2 && name[0] == '.' && name[1] == '.'))
        return false;
    /* .larder is rejected at every depth, which is simpler than tracking where it can exist. */
    return !(len == 7 && !memcmp(name, ".larder", 7));
}

/* Appends the components to path->text, merging repeated slashes as nginx does. The result is never
 * longer than the input. */
static enum status add_components(struct path *path, const char *decoded, size_t len)
{
    size_t at = 0;
    while (at < len) {
        const char *slash = memchr(decoded + at, '/', len - at);
        size_t size = slash ? (size_t)(slash - decoded) - at : len - at;
        if (size > 0) {
            if (!component_allowed(decoded + at, size))
                return ST_BAD_REQUEST;
            path->text[path->len++] = '/';
            memcpy(path->text + path->len, decoded + at, size);
            path->len += size;
        }
        at += size + 1;
    }
    path->text[path->len] = '\0';
    return ST_OK;
}

/* Sets `subvolume` and `file` from the first component. The path "/svXX" has the file "", which
 * means the subvolume's root. */
static void split_subvolume(struct path *path)
{
    const char *first = path->len ? path->text + 1 : path->text;
    size_t size = strcspn(first, "/");
    path->subvolume = path_subvolume(first, size);
    path->file = path->subvolume ? first + size + (first[size] == '/') : first;
}

enum status path_parse(struct path *path, const char *raw, size_t len)
{
    char decoded[PATH_LIMIT];
    path->len = 0;
    if (len == 0 || raw[0] != '/')
        return ST_BAD_REQUEST;

    /* The path is decoded only once, so a '%' in the result is part of the name. */
    long size = key_decode(decoded, sizeof(decoded), raw, len);
    if (size < 0)
        return len > sizeof(decoded) ? ST_URI_TOO_LONG : ST_BAD_REQUEST;
    if (memchr(decoded, '\0', (size_t)size))
        return ST_BAD_REQUEST;

    enum status st = add_components(path, decoded, (size_t)size);
    if (st)
        return st;

    path->directory = decoded[size - 1] == '/';
    split_subvolume(path);
    return ST_OK;
}

void path_subvolume_name(unsigned subvolume, char name[PATH_SUBVOLUME_NAME])
{
    name[0] = '\0';
    if (subvolume != 0)
        snprintf(name, PATH_SUBVOLUME_NAME, "sv%02X", (subvolume - 1) & 0xfffU);
}

unsigned path_subvolume(const char *name, size_t len)
{
    /* A three-digit number must not start with 0, so that each disk has exactly one name. */
    if (len < 4 || len > 5 || name[0] != 's' || name[1] != 'v' || (len == 5 && name[2] == '0'))
        return 0;

    unsigned number = 0;
    for (size_t i = 2; i < len; i++) {
        int digit = name[i] < 'a' ? hex_value(name[i]) : -1; /* upper case only */
        if (digit < 0)
            return 0;
        number = number * 16 + (unsigned)digit;
    }
    return number + 1;
}

struct label path_label(const char *file)
{
    const char *dot = strrchr(file, '.');
    struct label label;
    return dot && label_parse(dot + 1, strlen(dot + 1), &label) ? label : REPLICA_LABEL;
}

enum status path_key(const struct path *path, struct key *key, size_t *prefix)
{
    /* The volume's URL may have a path, so "aa/bb/NAME" can start at any component. name_parse()
     * recognizes it by comparing aa/bb with the key's MD5. */
    for (const char *at = path->text; at; at = strchr(at + 1, '/')) {
        size_t rest = path->len - (size_t)(at - path->text);
        uint64_t generation;
        enum naming naming;
        struct label label;
        if (rest <= 7 || at[3] != '/' || at[6] != '/')
            continue;

        enum status st = name_parse(at, rest, key, &generation, &naming, &label);
        if (st != ST_NOT_FOUND) {
            *prefix = (size_t)(at - path->text);
            return st;
        }
    }
    return ST_NOT_FOUND;
}
