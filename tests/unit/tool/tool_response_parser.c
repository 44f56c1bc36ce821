/* Tests the response parser of `larder bench`, with input in pieces of any size. */
#include "tools/larder/bench/response_parser.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"

static struct buf body; /* The body that keep() has received. */

static void keep(void *arg UNUSED, uint64_t offset, const char *data, size_t len)
{
    ck_assert_uint_eq(offset, body.len);
    buf_add(&body, data, len);
}

/* Feeds the text in pieces of `step` bytes, and then ends the connection if `ends` is set. Returns
 * how many bytes belong to the response. */
static size_t feed(struct response_parser *parser, const char *text, size_t step, bool to_head,
                   bool ends)
{
    size_t len = strlen(text);
    size_t used = 0;
    buf_clear(&body);
    response_parser_begin(parser, to_head);
    for (size_t at = 0; at < len; at += step)
        used += response_parser_feed(parser, text + at, step < len - at ? step : len - at);
    if (ends)
        response_parser_end(parser);
    return used;
}

/* Parses the text in pieces of every size. Its last `behind` bytes follow the response.
 */
static void check_response(const char *text, bool to_head, bool ends,
                           enum response_parser_state state, int status, const char *content,
                           size_t trailing)
{
    struct response_parser parser = {.on_body = keep};
    for (size_t step = 1; step <= strlen(text); step++) {
        size_t used = feed(&parser, text, step, to_head, ends);
        ck_assert_msg(parser.state == state, "%s, pieces of %zu: %d", text, step, parser.state);
        if (state == RESPONSE_DONE) {
            ck_assert_uint_eq(used, strlen(text) - trailing);
            ck_assert_int_eq(parser.status, status);
            ck_assert_uint_eq(parser.received, strlen(content));
            ck_assert_str_eq(buf_text(&body), content);
        }
    }
    response_parser_free(&parser);
    buf_free(&body);
}

START_TEST(complete_responses_are_parsed)
{
    static const struct {
        const char *text;
        const char *content;
        size_t trailing;
        int status;
        bool to_head, ends; /* The request was a HEAD; the connection ends after the text. */
    } rows[] = {
        {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc", "abc", 0, 200, false, false},
        {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n", "", 0, 200, true, false},
        {"HTTP/1.1 204 No Content\r\n\r\n", "", 0, 204, false, false},
        {"HTTP/1.1 404 \r\ncontent-length:0\r\n\r\n", "", 0, 404, false, false},
        {"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n", "", 0,
         201, false, false},
        {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n",
         "abcde", 0, 200, false, false},
        {"HTTP/1.0 200 OK\r\n\r\nto the end", "to the end", 0, 200, false, true},
        /* Bytes after the response's end are not consumed. */
        {"HTTP/1.1 204 No Content\r\n\r\nmore", "", 4, 204, false, false},
        {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabcd", "abc", 1, 200, false, false},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_response(rows[i].text, rows[i].to_head, rows[i].ends, RESPONSE_DONE, rows[i].status,
                       rows[i].content, rows[i].trailing);
}
END_TEST

START_TEST(malformed_responses_are_refused)
{
    static const char *const bad[] = {
        "SSH-2.0-x\r\n\r\n",       /* another protocol */
        "HTTP/2 200 OK\r\n\r\n",   /* another version */
        "HTTP/1.1 2x0 OK\r\n\r\n", /* a letter in the status */
        "HTTP/1.1 200 OK\r\nno colon\r\n\r\n",
        "HTTP/1.1 200 OK\nContent-Length: 0\r\n\r\n", /* a bare LF */
        "HTTP/1.1 200 OK\r\nX-Bare: a\rb\r\n\r\n",    /* a bare CR */
        "HTTP/1.1 200 OK\r\nContent-Length: 1x\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", /* no chunk size */
    };

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        check_response(bad[i], false, false, RESPONSE_BAD, 0, "", 0);
}
END_TEST

/* The parser distinguishes a connection that has ended too early from a malformed response. */
START_TEST(a_response_that_is_cut_off_counts_as_truncated)
{
    struct response_parser parser = {.on_body = keep};

    /* The connection ends within the body, within the head, or before the first byte. */
    feed(&parser, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab", 7, false, true);
    ck_assert(parser.state == RESPONSE_BAD && parser.truncated && parser.begun && !parser.reusable);
    feed(&parser, "HTTP/1.1 200 OK\r\nContent-Le", 7, false, true);
    ck_assert(parser.state == RESPONSE_BAD && parser.truncated && parser.begun);
    feed(&parser, "", 1, false, true);
    ck_assert(parser.state == RESPONSE_BAD && parser.truncated && !parser.begun);

    /* A malformed response and one that ends with its connection are not truncated. */
    feed(&parser, "SSH-2.0-x\r\n\r\n", 7, false, true);
    ck_assert(parser.state == RESPONSE_BAD && !parser.truncated);
    feed(&parser, "HTTP/1.0 200 OK\r\n\r\nto the end", 7, false, true);
    ck_assert(parser.state == RESPONSE_DONE && !parser.truncated && !parser.reusable);

    /* Bytes after a complete response make it malformed. */
    feed(&parser, "HTTP/1.1 204 No Content\r\n\r\n", 7, false, false);
    ck_assert(parser.state == RESPONSE_DONE && parser.reusable);
    response_parser_fail(&parser); /* The caller does this if further bytes arrive. */
    ck_assert(parser.state == RESPONSE_BAD && !parser.truncated && !parser.reusable);

    response_parser_free(&parser);
    buf_free(&body);
}
END_TEST

/* The 17 KiB exceed RESPONSE_HEAD_MAX, which is 16 KiB. */
START_TEST(a_head_without_an_end_is_given_up)
{
    struct response_parser parser = {.on_body = keep};
    char line[1024];
    memset(line, 'a', sizeof line);
    response_parser_begin(&parser, false);
    for (int i = 0; i < 17; i++)
        (void)response_parser_feed(&parser, line, sizeof line);
    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    response_parser_free(&parser);
    buf_free(&body);
}
END_TEST

static void ck_header(const struct response_parser *parser, const char *name, const char *expected)
{
    const char *value = response_parser_header(parser, name);
    ck_assert_str_eq(value ? value : "-", expected);
}

START_TEST(headers_are_found_in_any_case_until_the_next_response)
{
    struct response_parser parser = {.on_body = keep};
    feed(&parser,
         "HTTP/1.1 302 Found\r\nLocation: http://a:1/b\r\nCONTENT-MD5:\t0123 \r\n"
         "Connection: close\r\nContent-Length: 0\r\n\r\n",
         7, false, false);

    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_header(&parser, "location", "http://a:1/b");
    ck_header(&parser, "Content-MD5", "0123");
    ck_assert(!parser.reusable);

    /* The next response keeps nothing of the previous one. */
    feed(&parser, "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n", 100, true, false);
    ck_assert(parser.reusable);
    ck_header(&parser, "Location", "-");
    ck_assert_uint_eq(parser.length, 12); /* The response to a HEAD has a length too. */
    ck_assert_uint_eq(parser.received, 0);

    response_parser_free(&parser);
    buf_free(&body);
}
END_TEST

START_TEST(a_body_may_be_thrown_away)
{
    struct response_parser parser = {.on_body = keep};
    feed(&parser, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc", 100, false, false);
    ck_assert_uint_eq(response_parser_left(&parser), 7);
    response_parser_skip(&parser, 3);
    ck_assert_int_eq(parser.state, RESPONSE_BODY);
    response_parser_skip(&parser, 4);
    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_assert_uint_eq(response_parser_left(&parser), 0);
    ck_assert_uint_eq(parser.received, 10);

    /* The bytes between chunks must be read. */
    feed(&parser, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\na\r\nab", 100, false,
         false);
    ck_assert_int_eq(parser.state, RESPONSE_BODY);
    ck_assert_uint_eq(response_parser_left(&parser), 0);

    response_parser_free(&parser);
    buf_free(&body);
}
END_TEST

int main(void)
{
    const TTest *const answers[] = {complete_responses_are_parsed,
                                    malformed_responses_are_refused,
                                    a_response_that_is_cut_off_counts_as_truncated,
                                    a_head_without_an_end_is_given_up,
                                    headers_are_found_in_any_case_until_the_next_response,
                                    a_body_may_be_thrown_away,
                                    NULL};
    Suite *suite = suite_create("common/http_answer");
    (void)suite_case(suite, "answers", answers);
    return suite_run(suite);
}
