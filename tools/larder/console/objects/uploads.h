/*
 * This module joins the pieces of an upload, which arrive in separate requests, into one stream.
 *
 * The thread that begins an upload reads the stream and stores it. The thread of each piece lends
 * its data to the reader, and waits until that has been read. No piece is copied or queued.
 *
 * A browser repeats a request if it has lost the response. The module therefore recognizes the
 * previous piece of each upload, and the IDs of the uploads that were stored last.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

enum {
    UPLOADS_MAX = 12,
    /* This is longer than the slowest piece that connections.c accepts. */
    UPLOAD_PAUSE_MS = 150 * 1000
};

struct upload;
struct uploads;

/* An upload is aborted if no piece arrives for `pause_ms`. */
[[nodiscard]] struct uploads *uploads_new(unsigned pause_ms);
void uploads_free(struct uploads *all); /* Accepts NULL. */

/* --- For the reader --- */

/* Begins an upload of `size` bytes. `id` must stay valid until upload_end(). Returns NULL if
 * UPLOADS_MAX are in progress, or if the ID is taken. */
[[nodiscard]] struct upload *upload_begin(struct uploads *all, const char *id, uint64_t size);
/* Waits for up to `max` bytes. Returns their number, 0 at the end, or -1 if the upload was canceled
 * or abandoned, or a signal has arrived. */
long upload_read(struct upload *upload, char *to, size_t max);
/* Ends the upload, and makes `status` and `page` the response to the current or the next piece. It
 * waits for that piece, unless the upload is empty or has been aborted. */
void upload_end(struct upload *upload, int status, const struct buf *page);

/* --- For the requests that follow --- */

enum upload_outcome {
    UPLOAD_CONTINUES, /* The piece has been read, and more must follow. */
    UPLOAD_ENDED,     /* *status and `page` have the result. */
    UPLOAD_STORED,    /* An earlier request has ended the upload with the status 201. */
    UPLOAD_BUSY,      /* An earlier request is still in progress. */
    UPLOAD_UNKNOWN,   /* No upload with this ID is in progress. */
    UPLOAD_MISPLACED  /* The piece is empty, too long or not the next one, and was ignored. */
};

/* Returns UPLOAD_CONTINUES if the upload awaits a piece, or else UPLOAD_STORED, UPLOAD_BUSY or
 * UPLOAD_UNKNOWN. */
[[nodiscard]] enum upload_outcome uploads_state(struct uploads *all, const char *id);
/* Passes on the piece that starts at `offset`. For the last piece, it waits for the result. */
[[nodiscard]] enum upload_outcome uploads_feed(struct uploads *all, const char *id, uint64_t offset,
                                               const struct buf *piece, int *status,
                                               struct buf *page);
/* Aborts the upload, if it is in progress. */
void uploads_cancel(struct uploads *all, const char *id);
