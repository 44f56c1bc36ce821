/*
 * An encrypted object consists of *segments*, one for each part of its upload, and a segment
 * consists of frames (frames.h). An object from a single PUT has one segment, with the part number
 * 0.
 *
 * The *layout* of a joined object is its plain size, followed by runs of consecutive parts:
 *
 *   15728657 3x5242880 7:1x17
 *
 * A run is [FIRST:]COUNT[xSIZE]. FIRST is needed only after a gap in the part numbers. If the sizes
 * are left out, a frame can be found only by reading the object from its start.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

enum {
    FRAME_HEAD = 40,
    FRAME_TAG = 16,
    FRAME_OVERHEAD = FRAME_HEAD + FRAME_TAG,
    FRAME_TEXT = 65536,
    FRAME_MAX = FRAME_TEXT + FRAME_OVERHEAD
};

struct segment {
    unsigned part;
    uint64_t size; /* The size of the plain text. */
};

uint64_t segment_stored_size(uint64_t plain);
/* Inverts segment_stored_size(). The result is only approximate for an impossible size. */
uint64_t segment_plain_size(uint64_t stored);

/* Appends the layout of segments whose part numbers rise. */
void segments_add_layout(struct buf *out, const struct segment *segments, size_t count,
                         bool with_sizes);

/* A position among the segments of an object. It points into the text of the layout. */
struct segment_cursor {
    struct segment segment;
    bool has_size;
    unsigned left; /* How many segments of this run follow. */
    const char *runs;
};

/* Returns the cursor for an object from a single PUT. */
struct segment_cursor segments_single(uint64_t plain);
/* Checks a layout, which ends at a newline or a NUL, against the object's stored size. Puts the
 * cursor on the first segment. */
[[nodiscard]] bool segments_read_layout(struct segment_cursor *cursor, const char *layout,
                                        uint64_t stored);
/* Returns false after the last segment. */
[[nodiscard]] bool segments_next(struct segment_cursor *cursor);

/* The frames that must be read for a range of the plain text. */
struct frame_span {
    struct segment_cursor cursor; /* The segment of the first frame. */
    uint64_t index;               /* The position of that frame in its segment. */
    uint64_t skip;                /* How much plain text precedes the range. */
    uint64_t offset, end;         /* The bytes of the stored object. */
};

/* `first` is on the first segment, and the range must be within the object. The span has at least
 * one frame, so that an empty object is verified too. */
struct frame_span segments_span(struct segment_cursor first, uint64_t stored, uint64_t offset,
                                uint64_t length);
