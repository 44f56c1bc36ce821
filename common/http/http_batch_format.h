/*
 * The body of a batch request and of its response; see larder-protocol(7), 'Batches'. Both are a
 * sequence of frames. A frame is a line "NUMBER LENGTH\n" followed by LENGTH bytes, which are one
 * ordinary HTTP request or the response to it. These functions do no I/O.
 */
#pragma once

#include <stddef.h>

struct buf;
struct http_response;

enum {
    HTTP_BATCH_REQUESTS_MAX = 64,
    HTTP_BATCH_BYTES_MAX = 256 * 1024, /* The limit for the body of a batch request. */
    HTTP_BATCH_OBJECT_MAX = 16 * 1024, /* Larger objects are not worth batching. */
    HTTP_BATCH_FRAME_MAX = 32 * 1024,  /* The limit for one request or response, with headers. */
    HTTP_BATCH_LINE_MAX = sizeof "63 32768\n" - 1
};

struct http_batch_frame {
    unsigned number;  /* The request's position, below HTTP_BATCH_REQUESTS_MAX. */
    const char *data; /* Points into the input. */
    size_t len;
};

enum http_batch_result { HTTP_BATCH_FRAME, HTTP_BATCH_INCOMPLETE, HTTP_BATCH_MALFORMED };

/* Appends the line that opens a frame. The caller appends its `len` bytes. */
void http_batch_begin_frame(struct buf *out, unsigned number, size_t len);

/* Reads the frame at `*offset`. If it is complete, `*offset` is moved past it. */
[[nodiscard]] enum http_batch_result http_batch_read_frame(const char *input, size_t len,
                                                           size_t *offset,
                                                           struct http_batch_frame *frame);

/* Splits the whole body of a batch request and returns the number of frames. Returns 0 unless the
 * body consists of complete frames that are numbered consecutively from 0. */
[[nodiscard]] unsigned http_batch_split(const char *body, size_t len,
                                        struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX]);

/* Reads the status and headers in a frame into an empty `response`, and narrows the frame to the
 * body. Returns false if the frame is not exactly one response. */
[[nodiscard]] bool http_batch_read_response(struct http_batch_frame *frame,
                                            struct http_response *response);
/* Does the same, but does not compare the rest of the frame with the Content-Length. */
[[nodiscard]] bool http_batch_read_headers(struct http_batch_frame *frame,
                                           struct http_response *response);
