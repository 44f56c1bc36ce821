/*
 * Encrypts and decrypts the frames of a segment (segments.h). A frame is a head, up to 64 KiB that
 * are encrypted with AES-256-GCM, and a tag. The head is the associated data:
 *
 *   FORMAT(1) LAST(1) PART(2) LENGTH(4) OBJECT-ID(16) SALT(16)
 *
 * Every attempt to upload a segment draws a new salt, and so has its own key. The nonce can
 * therefore be the frame's position in the segment.
 */
#pragma once

#include "common/encryption/client_key.h"
#include "common/encryption/segments.h"

struct frames;
struct key;

struct frame_head {
    bool is_last; /* The frame ends its segment. */
    unsigned part;
    size_t length;           /* The size of the text, which is at most FRAME_TEXT. */
    const unsigned char *id; /* This points into the frame. */
};

/* Parses the first FRAME_HEAD bytes of a frame. Only frames_open() verifies them. */
[[nodiscard]] bool frame_read_head(struct frame_head *head, const unsigned char *frame);
/* Guesses from the first FRAME_HEAD bytes whether a file of this size is an encrypted object. */
[[nodiscard]] bool frames_are_likely(const unsigned char *start, int64_t size);

/* `name` is the object's name for clients. */
[[nodiscard]] struct frames *frames_new(const struct client_key *key, const struct key *name,
                                        const unsigned char id[OBJECT_ID_SIZE]);
void frames_free(struct frames *frames);

/* Encrypts the `len` bytes at `frame + FRAME_HEAD` in place, and adds the head and the tag. */
[[nodiscard]] bool frames_seal(struct frames *frames, unsigned char *frame, size_t len,
                               unsigned part, bool is_last);

/* Makes frames_open() accept only the frames that the layout predicts, beginning with the span's
 * first. Without this call, it accepts any parts in rising order, so it cannot notice a missing
 * part. */
void frames_expect(struct frames *frames, const struct frame_span *span);
/* Verifies the next frame, and decrypts it in place. After a failure, its text must not be used. */
[[nodiscard]] bool frames_open(struct frames *frames, unsigned char *frame);
/* Returns whether the object may end with the frame that was opened last. */
[[nodiscard]] bool frames_may_end(const struct frames *frames);
