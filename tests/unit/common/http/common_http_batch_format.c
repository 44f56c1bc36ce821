/*
 * Tests the frames of batches, and the responses inside them.
 *
 * A frame is a line "NUMBER LENGTH" followed by LENGTH bytes. The frames of a request are numbered
 * from 0. A batch has at most 64 frames of at most 32,768 bytes each.
 */
#include "common/http/http_batch_format.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/http/client/http_response.h"
#include "tests/unit/rows.h"

enum { SEEDS = 20 };

static char content[HTTP_BATCH_FRAME_MAX]; /* Each frame has the first bytes of this array. */

/* Appends random frames to `body`, stores their lengths, and returns their number. */
static unsigned add_random_frames(struct buf *body, size_t *lengths, unsigned *seed)
{
    static const char bytes_like_frame_lines[] = {'0', '1', ' ', '\n', '\0'};
    unsigned count = 1 + (unsigned)rand_r(seed) % HTTP_BATCH_REQUESTS_MAX;
    for (size_t i = 0; i < sizeof content; i++)
        content[i] = bytes_like_frame_lines[rand_r(seed) % ROW_COUNT(bytes_like_frame_lines)];

    for (unsigned i = 0; i < count; i++) {
        int halvings = rand_r(seed) % 17; /* After 16 of them, the frame is empty. */
        lengths[i] = sizeof content >> halvings;
        http_batch_begin_frame(body, i, lengths[i]);
        buf_add(body, content, lengths[i]);
    }
    return count;
}

/* Lets random pieces of `body` arrive until the frame at `*offset` is complete, and returns it. */
static struct http_batch_frame read_next_frame(const struct buf *body, size_t *arrived,
                                               size_t *offset, unsigned *seed)
{
    struct http_batch_frame frame;
    enum http_batch_result result = http_batch_read_frame(body->data, *arrived, offset, &frame);
    while (result == HTTP_BATCH_INCOMPLETE) {
        ck_assert_uint_lt(*arrived, body->len);
        size_t remaining = body->len - *arrived;
        size_t piece_max = 1 + (remaining - 1) / 50;
        *arrived += 1 + (size_t)rand_r(seed) % piece_max;
        result = http_batch_read_frame(body->data, *arrived, offset, &frame);
    }
    ck_assert_int_eq(result, HTTP_BATCH_FRAME);
    return frame;
}

TEST(random_frames_survive_a_round_trip)
{
    for (unsigned round = 0; round < SEEDS; round++) {
        unsigned seed = round;
        SCOPED_BUF body = {};
        size_t lengths[HTTP_BATCH_REQUESTS_MAX] = {};
        unsigned count = add_random_frames(&body, lengths, &seed);

        struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];
        ck_assert_uint_eq(http_batch_split(body.data, body.len, frames), count);

        /* The incremental reader finds the same frames, however the body is cut into pieces. */
        size_t arrived = 0;
        size_t offset = 0;
        for (unsigned i = 0; i < count; i++) {
            struct http_batch_frame frame = read_next_frame(&body, &arrived, &offset, &seed);
            ck_assert_uint_eq(frame.number, i);
            ck_assert_uint_eq(frame.len, lengths[i]);
            ck_assert_ptr_eq(frame.data, frames[i].data);
            ck_assert_mem_eq(frame.data, content, frame.len);
        }
        ck_assert_uint_eq(offset, body.len);
    }
}

TEST(malformed_requests_are_rejected)
{
    static const struct {
        const char *name, *body;
    } rows[] = {
        {"no frame", ""},
        {"missing content", "0 1\n"},
        {"surplus content", "0 1\nab"},
        {"the first number is not 0", "1 1\na"},
        {"a repeated number", "0 1\na0 1\nb"},
        {"a negative length", "0 -1\na"},
        {"a leading zero in the length", "0 01\na"},
        {"a leading zero in the number", "00 1\na"},
        {"two spaces", "0  1\na"},
        {"CRLF", "0 1\r\na"},
        {"no number", " 1\na"},
        {"no length", "0 \n"},
        {"a length above the limit", "0 32769\n"},
        {"a number above the limit", "64 1\na"},
        {"a length that is 1 if cut to 64 bits", "0 18446744073709551617\na"},
    };

    FOR_EACH (row, rows) {
        struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];
        ck_row(http_batch_split(row->body, strlen(row->body), frames) == 0);
    }
}

TEST(a_batch_with_one_request_too_many_is_rejected)
{
    const size_t frame_len = 0;
    SCOPED_BUF body = {};
    for (unsigned i = 0; i < HTTP_BATCH_REQUESTS_MAX + 1; i++)
        http_batch_begin_frame(&body, i, frame_len);

    struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];
    ck_assert_uint_eq(http_batch_split(body.data, body.len, frames), 0);
}

TEST(a_response_is_read)
{
    static const char text[] =
        "HTTP/1.1 100 Continue\r\nEarly: 1\r\n\r\n"
        "HTTP/1.1 206 Partial\r\nEmpty:\r\nETag:  \"a:b\" \r\nContent-Length: 4\r\n\r\n\r\n\r\n";
    struct http_batch_frame frame = {.data = text, .len = strlen(text)};
    struct http_response response = {};

    /* The interim response and its headers are skipped. */
    ck_assert(http_batch_read_response(&frame, &response));
    ck_assert_int_eq(response.status, 206);
    ck_assert_str_eq(http_response_header(&response, "etag"), "\"a:b\"");
    ck_assert_str_eq(http_response_header(&response, "Empty"), "");
    ck_assert_ptr_null(http_response_header(&response, "Early"));
    ck_assert_str_eq(frame.data, "\r\n\r\n"); /* The frame now holds only the body. */
    http_response_free(&response);
}

TEST(malformed_responses_are_rejected)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"the headers do not end", "HTTP/1.1 200 OK\r\n"},
        {"a status of four digits", "HTTP/1.1 2000 OK\r\n\r\n"},
        {"a letter in the status", "HTTP/1.1 20x OK\r\n\r\n"},
        {"another protocol", "ICY 200 OK\r\n\r\n"},
        {"only an interim response", "HTTP/1.1 100 Continue\r\n\r\n"},
        {"a header without a colon", "HTTP/1.1 200 OK\r\nno colon\r\n\r\n"},
        {"the body is too short", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab"},
        {"the body is too long", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nab"},
        {"a body without a length", "HTTP/1.1 200 OK\r\n\r\nab"},
    };

    FOR_EACH (row, rows) {
        struct http_batch_frame frame = {.data = row->text, .len = strlen(row->text)};
        struct http_response response = {};
        ck_row(!http_batch_read_response(&frame, &response));
        http_response_free(&response);
    }
}

int main(void)
{
    return run_tests();
}
