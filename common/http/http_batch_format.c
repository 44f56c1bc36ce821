/* Writes and parses the frames of a batch. http_batch_format.h describes the format. */
#include "common/http/http_batch_format.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/http/client/http_response.h"

void http_batch_begin_frame(struct buf *out, unsigned number, size_t len)
{
    buf_add_number(out, number);
    buf_addc(out, ' ');
    buf_add_number(out, len);
    buf_addc(out, '\n');
}

/* Reads a decimal number without leading zeros, and the `separator` after it. */
static enum http_batch_result read_number(const char *input, size_t len, size_t *offset,
                                          char separator, size_t max, size_t *number)
{
    size_t start = *offset;
    for (*number = 0; *offset < len; ++*offset) {
        char c = input[*offset];
        if (c == separator && *offset > start) {
            ++*offset;
            return HTTP_BATCH_FRAME;
        }

        if (c < '0' || c > '9' || (*offset > start && !*number))
            return HTTP_BATCH_MALFORMED;
        *number = *number * 10 + (size_t)(c - '0');
        if (*number > max)
            return HTTP_BATCH_MALFORMED;
    }
    return HTTP_BATCH_INCOMPLETE;
}

enum http_batch_result http_batch_read_frame(const char *input, size_t len, size_t *offset,
                                             struct http_batch_frame *frame)
{
    size_t at = *offset, number, length;
    enum http_batch_result result =
        read_number(input, len, &at, ' ', HTTP_BATCH_REQUESTS_MAX - 1, &number);
    if (result == HTTP_BATCH_FRAME)
        result = read_number(input, len, &at, '\n', HTTP_BATCH_FRAME_MAX, &length);
    if (result != HTTP_BATCH_FRAME)
        return result;

    if (length > len - at)
        return HTTP_BATCH_INCOMPLETE;
    *frame = (struct http_batch_frame){(unsigned)number, input + at, length};
    *offset = at + length;
    return HTTP_BATCH_FRAME;
}

unsigned http_batch_split(const char *body, size_t len,
                          struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX])
{
    unsigned count = 0;
    struct http_batch_frame frame;
    for (size_t offset = 0; offset < len;) {
        if (http_batch_read_frame(body, len, &offset, &frame) != HTTP_BATCH_FRAME ||
            frame.number != count)
            return 0;
        frames[count++] = frame;
    }
    return count;
}

bool http_batch_read_headers(struct http_batch_frame *frame, struct http_response *response)
{
    while (!response->status) {
        const char *line = frame->data, *end = memchr(line, '\n', frame->len);
        if (!end || !http_response_add_line(response, line, (size_t)(end - line)))
            return false;
        frame->data = end + 1;
        frame->len -= (size_t)(frame->data - line);
    }
    return true;
}

bool http_batch_read_response(struct http_batch_frame *frame, struct http_response *response)
{
    if (!http_batch_read_headers(frame, response))
        return false;
    const char *length = http_response_header(response, "Content-Length");
    return (length ? strtoull(length, NULL, 10) : 0) == frame->len;
}
