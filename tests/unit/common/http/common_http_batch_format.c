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
#include "tests/unit/suite.h"

/* Random frames come back unchanged, however the input is cut into pieces. `_i` is the seed. */
START_TEST(frames_survive_a_round_trip)
{
    static char content[HTTP_BATCH_FRAME_MAX];
    unsigned seed = (unsigned)_i, count = 1 + (unsigned)rand_r(&seed) % HTTP_BATCH_REQUESTS_MAX;
    size_t lengths[HTTP_BATCH_REQUESTS_MAX] = {0}, offset = 0, arrived = 0;
    struct http_batch_frame frame, frames[HTTP_BATCH_REQUESTS_MAX];
    struct buf body = BUF_INIT;

    for (size_t i = 0; i < sizeof content; i++)
        content[i] = "01 \n\0"[rand_r(&seed) % 5]; /* It looks like frame lines. */
    for (unsigned i = 0; i < count; i++) {
        lengths[i] = sizeof content >> rand_r(&seed) % 17;
        http_batch_begin_frame(&body, i, lengths[i]);
        buf_add(&body, content, lengths[i]);
    }

    ck_assert_uint_eq(http_batch_split(body.data, body.len, frames), count);

    /* The incremental reader finds the same frames. */
    for (unsigned i = 0; i < count; i++) {
        enum http_batch_result result;
        while ((result = http_batch_read_frame(body.data, arrived, &offset, &frame)) ==
               HTTP_BATCH_INCOMPLETE) {
            ck_assert_uint_lt(arrived, body.len);
            arrived += 1 + (size_t)rand_r(&seed) % (1 + (body.len - arrived - 1) / 50);
        }
        ck_assert_int_eq(result, HTTP_BATCH_FRAME);
        ck_assert(frame.number == i && frame.len == lengths[i] && frame.data == frames[i].data);
        ck_assert_mem_eq(frame.data, content, frame.len);
    }
    ck_assert_uint_eq(offset, body.len);
    buf_free(&body);
}
END_TEST

START_TEST(malformed_requests_are_rejected)
{
    static const char *const bodies[] = {
        "",        "0 1\n",   "0 1\nab",   "1 1\na",  "0 1\na0 1\nb",
        "0 -1\na", "0 01\na", "00 1\na",   "0  1\na", "0 1\r\na",
        " 1\na",   "0 \n",    "0 32769\n", "64 1\na", "0 18446744073709551617\na"};
    struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];

    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++)
        ck_assert_msg(!http_batch_split(bodies[i], strlen(bodies[i]), frames), "%s", bodies[i]);

    /* A batch with one request too many is refused. */
    struct buf many = BUF_INIT;
    for (unsigned i = 0; i <= HTTP_BATCH_REQUESTS_MAX; i++)
        http_batch_begin_frame(&many, i, 0);
    ck_assert_uint_eq(http_batch_split(many.data, many.len, frames), 0);
    buf_free(&many);
}
END_TEST

START_TEST(a_response_is_read)
{
    static const char text[] =
        "HTTP/1.1 100 Continue\r\nEarly: 1\r\n\r\n"
        "HTTP/1.1 206 Partial\r\nEmpty:\r\nETag:  \"a:b\" \r\nContent-Length: 4\r\n\r\n\r\n\r\n";
    struct http_batch_frame frame = {0, text, sizeof text - 1};
    struct http_response response = {0};

    /* The interim response and its headers are skipped. */
    ck_assert(http_batch_read_response(&frame, &response));
    ck_assert_int_eq(response.status, 206);
    ck_assert_str_eq(http_response_header(&response, "etag"), "\"a:b\"");
    ck_assert_str_eq(http_response_header(&response, "Empty"), "");
    ck_assert_ptr_null(http_response_header(&response, "Early"));
    ck_assert_str_eq(frame.data, "\r\n\r\n");
    http_response_free(&response);
}
END_TEST

START_TEST(malformed_responses_are_rejected)
{
    static const char *const texts[] = {"HTTP/1.1 200 OK\r\n",
                                        "HTTP/1.1 2000 OK\r\n\r\n",
                                        "HTTP/1.1 20x OK\r\n\r\n",
                                        "ICY 200 OK\r\n\r\n",
                                        "HTTP/1.1 100 Continue\r\n\r\n",
                                        "HTTP/1.1 200 OK\r\nno colon\r\n\r\n",
                                        "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab",
                                        "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nab",
                                        "HTTP/1.1 200 OK\r\n\r\nab"};

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct http_batch_frame frame = {0, texts[i], strlen(texts[i])};
        struct http_response response = {0};
        ck_assert_msg(!http_batch_read_response(&frame, &response), "%s", texts[i]);
        http_response_free(&response);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {malformed_requests_are_rejected, a_response_is_read,
                                  malformed_responses_are_rejected, NULL};
    Suite *suite = suite_create("batch format");
    tcase_add_loop_test(suite_case(suite, "format", tests), frames_survive_a_round_trip, 0, 20);
    return suite_run(suite);
}
