/*
 * Parses an upload form (multipart/form-data, RFC 7578). The fields before the one named "file" are
 * kept in memory, and the file is streamed. The functions do no I/O, and may run on any thread.
 *
 * 1. multipart_begin() takes the boundary from the Content-Type.
 * 2. multipart_read_fields() parses the body up to the first byte of the file.
 * 3. multipart_next() and multipart_take() yield the file, and swallow what follows it.
 * 4. multipart_end() checks that the form was complete.
 */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"

enum {
    MULTIPART_FIELDS_MAX = 20 * 1024, /* The bytes before the file, and also those after it. */
    MULTIPART_BOUNDARY_MAX = 200
};

enum multipart_result {
    MULTIPART_OK,
    MULTIPART_MORE,
    MULTIPART_MALFORMED,
    MULTIPART_TOO_LARGE,
    MULTIPART_FILE_COUNT /* The form has no file, or more than one. */
};

struct multipart {
    struct buf fields;   /* The fields before the file, each as NAME, NUL, VALUE, NUL. */
    struct buf filename; /* The file's name without its directories. It may be empty. */
    /* The remaining members are private. */
    char delimiter[sizeof "\r\n--" + MULTIPART_BOUNDARY_MAX];
    size_t delimiter_len;
    size_t parsed;  /* The offset after the last delimiter that was found, or 0. */
    size_t matched; /* The input ended with this many bytes of a delimiter. */
    /* This range of `delimiter` was held back, but has turned out to be part of the file. */
    size_t spill_at, spill_end;
    bool file_ended;
    struct buf tail; /* What follows the delimiter after the file. */
};

[[nodiscard]] bool multipart_is_form(const char *content_type); /* Accepts NULL. */
/* Initializes `form`. Returns false if the Content-Type has no valid boundary. */
[[nodiscard]] bool multipart_begin(struct multipart *form, const char *content_type);
void multipart_free(struct multipart *form);

/* Parses `body`, which is all of the body that has arrived so far. Returns MULTIPART_MORE until the
 * file begins, and then MULTIPART_OK with its offset in *file_at. */
[[nodiscard]] enum multipart_result multipart_read_fields(struct multipart *form, const char *body,
                                                          size_t len, size_t *file_at);

/* Finds the next piece of the file in `len` > 0 bytes of input. Returns the number of input bytes
 * that were swallowed. If that is 0, the piece is not empty, and otherwise there is none. */
[[nodiscard]] size_t multipart_next(struct multipart *form, const char *data, size_t len,
                                    const char **piece, size_t *piece_len);
/* Consumes `len` bytes of the piece, and returns how many bytes of input that uses up. */
[[nodiscard]] size_t multipart_take(struct multipart *form, size_t len);
/* Returns true if so much follows the file that multipart_end() is bound to fail. */
[[nodiscard]] bool multipart_overflows(const struct multipart *form);
/* Checks the end of the body. Fields after the file are ignored, as in S3. */
[[nodiscard]] enum multipart_result multipart_end(struct multipart *form);

/* Iterates over a list in the format of `fields`. Start with *at = 0. */
[[nodiscard]] bool multipart_next_field(const struct buf *fields, size_t *at, const char **name,
                                        const char **value);
/* Returns the value of the first field with this name in any letter case, or NULL. */
const char *multipart_field(const struct buf *fields, const char *name);
