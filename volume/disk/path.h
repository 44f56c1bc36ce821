/*
 * Converts the path of a request to a subvolume and a file in it. The functions have no side
 * effects, and may be called on any thread. A path that path_parse() accepts stays below the
 * volume's directory, except through symbolic links that an operator has created.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"
#include "common/format/erasure/fragment.h"
#include "common/format/placement/placement.h"

struct key;

enum {
    PATH_LIMIT = 4000, /* maximum bytes in a decoded path; the kernel allows 4096 */
    PATH_SUBVOLUMES = 1 + PLACEMENT_SUBVOLUMES_MAX /* DIR itself, then sv00 to svFFF */
};

struct path {
    char text[PATH_LIMIT + 1]; /* decoded, with a leading '/' but no repeated or trailing one */
    size_t len;
    unsigned subvolume; /* 0 for DIR itself, 1 for sv00, and so on */
    const char *file;   /* the part of `text` below the subvolume; "" for its root */
    bool directory;     /* the request's path ended in '/' */
};

/* Decodes and checks the raw path of a request. Returns ST_URI_TOO_LONG if it exceeds PATH_LIMIT.
 * Returns ST_BAD_REQUEST for an invalid escape, a NUL byte, or a component that is '.', '..',
 * '.larder' or longer than 255 bytes. `path` points into itself, so it must not be moved or
 * copied. */
[[nodiscard]] enum status path_parse(struct path *path, const char *raw, size_t len);

/* path_subvolume_name() writes "sv" and at least two upper-case hex digits, or "" for subvolume
 * 0. */
enum { PATH_SUBVOLUME_NAME = 8 };
void path_subvolume_name(unsigned subvolume, char name[PATH_SUBVOLUME_NAME]);

/* Returns the index of the subvolume whose name is the `len` bytes at `name`, such as 1 for "sv00".
 * Returns 0 for any other name. */
[[nodiscard]] unsigned path_subvolume(const char *name, size_t len);

/* Extracts the key from the name of an object file, and sets *prefix to the offset of "/aa/bb/" in
 * path->text. Returns ST_NOT_FOUND if the name is not that of an object. It may compute several
 * MD5s. */
[[nodiscard]] enum status path_key(const struct path *path, struct key *key, size_t *prefix);

/* Returns the label with which a file's name or path ends, or REPLICA_LABEL. This is cheap, because
 * it does not check the rest of the name. */
[[nodiscard]] struct label path_label(const char *file);
