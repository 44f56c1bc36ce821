/*
 * Remembers where the frames of an object are, if its layout has no sizes (segments.h). Without
 * that, every range would have to be read from the object's start.
 *
 * The cache learns only from verified frames. It knows an object up to the furthest frame that any
 * read has reached, so a download in ranges benefits from its own earlier ranges. It is kept in
 * memory, because followers and other shards read objects too, but cannot change their metadata.
 *
 * A process has one cache, which any thread may use.
 */
#pragma once

#include "common/base/hashes/md5.h"
#include "common/encryption/frames.h"

/* The cache has the objects that were read most recently. Each needs eight bytes per part. */
enum { LAYOUT_CACHE_OBJECTS = 256 };

/* Identifies an object and its stored bytes. */
struct layout_id {
    unsigned char layout_seal[CLIENT_KEY_SIZE]; /* The caller must have verified it. */
    char md5[MD5_HEX + 1];                      /* This is "" if it is unknown. */
    uint64_t stored;
};

/* The progress of one read. The caller sets `id`. */
struct layout_read {
    struct layout_id id;
    size_t slot;
    size_t segment; /* How many segments precede the next frame. */
    uint64_t index; /* The position of that frame in its segment. */
};

/* Begins a read, and returns its span as segments_span() does. The length must not be 0. */
struct frame_span layout_cache_span(struct layout_read *read, struct segment_cursor first,
                                    uint64_t offset, uint64_t length);
/* Call this for each frame of that span, after frames_open() has verified it. */
void layout_cache_learn(struct layout_read *read, const struct frame_head *head);
