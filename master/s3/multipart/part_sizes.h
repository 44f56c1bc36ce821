/*
 * Finds the offset and size of each part within an object that a multipart upload created.
 *
 * The sizes are stored at the end of the object's STORED_MULTIPART header, as runs of equal sizes.
 * For example, three parts of 5 MiB followed by one of 17 bytes are stored as:
 *
 *   " 3x5242880 1x17"
 *
 * The runs are omitted if there are too many to fit in the stored headers. They are also omitted if
 * the parts were pieces of ciphertext, as in a restore. An encrypted object without runs is
 * therefore divided evenly, which is harmless because its parts have no checksums.
 */
#pragma once

#include <inttypes.h>

#define PART_RUN_FORMAT " %zux%" PRIu64

struct meta;

struct part_cursor {
    uint64_t count; /* The number of parts, or 0 if the object was not a multipart upload. */
    /* The current part's number, offset and size. Parts are numbered from 1, without gaps. */
    uint64_t number, offset, size;
    uint64_t run_remaining; /* The number of parts left in the current run. */
    const char *runs;       /* The text of the remaining runs. */
    uint64_t divided_size;  /* The size of an object that is divided evenly, or 0. */
};

/* Returns a cursor that is positioned before the first part. The cursor points into `meta`, which
 * must outlive it. */
struct part_cursor part_cursor_begin(const struct meta *meta);
/* Advances the cursor to the given part. Returns false if there is no such part, or if the sizes
 * were not stored. */
[[nodiscard]] bool part_cursor_seek(struct part_cursor *parts, uint64_t number);
