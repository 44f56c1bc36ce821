/* Tests the response parser of `larder bench`, with input in pieces of any size. The fixture
 * provides `parser`, which appends each response's body to `body`. */
#include "tools/larder/bench/response_parser.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"

enum { SMALL_PIECES = 7, ONE_PIECE = 100 }; /* Sizes in bytes. */

static struct response_parser parser;
static struct buf body;

static void append_to_body(void *, uint64_t offset, const char *data, size_t len)
{
    ck_assert_uint_eq(offset, body.len);
    buf_add(&body, data, len);
}

static void setup(void)
{
    parser = (struct response_parser){.on_body = append_to_body};
}

static void teardown(void)
{
    response_parser_free(&parser);
    buf_free(&body);
}

enum request_method { AFTER_GET, AFTER_HEAD };

/* Begins a new response, and feeds the text in pieces. Returns how many bytes the parser used. */
static size_t parse(enum request_method method, const char *text, size_t piece_size)
{
    buf_clear(&body);
    response_parser_begin(&parser, method == AFTER_HEAD);

    size_t len = strlen(text);
    size_t used = 0;
    for (size_t offset = 0; offset < len; offset += piece_size) {
        size_t left = len - offset;
        used += response_parser_feed(&parser, text + offset, left < piece_size ? left : piece_size);
    }
    return used;
}

static void parse_and_end_connection(const char *text)
{
    parse(AFTER_GET, text, SMALL_PIECES);
    response_parser_end(&parser);
}

TEST(complete_responses_are_parsed_in_pieces_of_every_size)
{
    static const struct {
        const char *name;
        enum request_method method;
        const char *text;
        bool connection_ends;
        int status;
        const char *body;
        size_t unused_bytes; /* They follow the end of the response. */
    } rows[] = {
        {.name = "a body with a length",
         .text = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc",
         .status = 200,
         .body = "abc"},
        {.name = "a HEAD has a length but no body",
         .method = AFTER_HEAD,
         .text = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n",
         .status = 200,
         .body = ""},
        {.name = "a 204 needs no length",
         .text = "HTTP/1.1 204 No Content\r\n\r\n",
         .status = 204,
         .body = ""},
        {.name = "no reason phrase, and a terse header",
         .text = "HTTP/1.1 404 \r\ncontent-length:0\r\n\r\n",
         .status = 404,
         .body = ""},
        {.name = "an interim response is skipped",
         .text = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n",
         .status = 201,
         .body = ""},
        {.name = "a chunked body",
         .text = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
                 "3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n",
         .status = 200,
         .body = "abcde"},
        {.name = "a body that ends with the connection",
         .text = "HTTP/1.0 200 OK\r\n\r\nto the end",
         .connection_ends = true,
         .status = 200,
         .body = "to the end"},
        {.name = "bytes after a response without a body",
         .text = "HTTP/1.1 204 No Content\r\n\r\nmore",
         .status = 204,
         .body = "",
         .unused_bytes = 4},
        {.name = "a byte after the body",
         .text = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabcd",
         .status = 200,
         .body = "abc",
         .unused_bytes = 1},
    };

    FOR_EACH (row, rows) {
        for (size_t piece_size = 1; piece_size <= strlen(row->text); piece_size++) {
            size_t used = parse(row->method, row->text, piece_size);
            if (row->connection_ends)
                response_parser_end(&parser);

            ck_assert_msg(parser.state == RESPONSE_DONE, "%s, pieces of %zu", row->name,
                          piece_size);
            ck_row(used == strlen(row->text) - row->unused_bytes);
            ck_row(parser.status == row->status);
            ck_row(parser.received == strlen(row->body));
            ck_assert_str_eq(buf_text(&body), row->body);
        }
    }
}

TEST(malformed_responses_are_refused)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"another protocol", "SSH-2.0-x\r\n\r\n"},
        {"another version", "HTTP/2 200 OK\r\n\r\n"},
        {"a letter in the status", "HTTP/1.1 2x0 OK\r\n\r\n"},
        {"a header without a colon", "HTTP/1.1 200 OK\r\nno colon\r\n\r\n"},
        {"a bare LF", "HTTP/1.1 200 OK\nContent-Length: 0\r\n\r\n"},
        {"a bare CR", "HTTP/1.1 200 OK\r\nX-Bare: a\rb\r\n\r\n"},
        {"a letter in the length", "HTTP/1.1 200 OK\r\nContent-Length: 1x\r\n\r\n"},
        {"a length above 64 bits",
         "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n"},
        {"two lengths", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n"},
        {"no chunk size", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n"},
    };

    FOR_EACH (row, rows) {
        for (size_t piece_size = 1; piece_size <= strlen(row->text); piece_size++) {
            parse(AFTER_GET, row->text, piece_size);
            ck_assert_msg(parser.state == RESPONSE_BAD, "%s, pieces of %zu", row->name, piece_size);
        }
    }
}

TEST(a_response_that_ends_within_its_body_is_truncated)
{
    parse_and_end_connection("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab");

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    ck_assert(parser.truncated);
    ck_assert(parser.begun);
    ck_assert(!parser.reusable);
}

TEST(a_response_that_ends_within_its_headers_is_truncated)
{
    parse_and_end_connection("HTTP/1.1 200 OK\r\nContent-Le");

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    ck_assert(parser.truncated);
    ck_assert(parser.begun);
}

TEST(an_empty_response_is_truncated_and_has_not_begun)
{
    parse_and_end_connection("HTTP/1.1 200 OK\r\nContent-Le"); /* This must leave no trace. */

    parse_and_end_connection("");

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    ck_assert(parser.truncated);
    ck_assert(!parser.begun);
}

TEST(a_malformed_response_is_not_truncated)
{
    parse_and_end_connection(""); /* This truncated response must leave no trace. */

    parse_and_end_connection("SSH-2.0-x\r\n\r\n");

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    ck_assert(!parser.truncated);
}

TEST(a_body_without_a_length_is_complete_when_the_connection_ends)
{
    parse_and_end_connection("SSH-2.0-x\r\n\r\n"); /* This failure must leave no trace. */

    parse_and_end_connection("HTTP/1.0 200 OK\r\n\r\nto the end");

    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_assert(!parser.truncated);
    ck_assert(!parser.reusable);
}

TEST(bytes_after_a_complete_response_make_it_malformed)
{
    parse(AFTER_GET, "HTTP/1.1 204 No Content\r\n\r\n", SMALL_PIECES);
    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_assert(parser.reusable);

    response_parser_fail(&parser); /* The caller does this if further bytes arrive. */

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
    ck_assert(!parser.truncated);
    ck_assert(!parser.reusable);
}

TEST(headers_beyond_the_size_limit_are_refused)
{
    enum { LIMIT = 16 * 1024 };
    char piece[1024];
    memset(piece, 'a', sizeof piece);
    response_parser_begin(&parser, /* to_head */ false);

    for (size_t fed = 0; fed <= LIMIT; fed += sizeof piece)
        (void)response_parser_feed(&parser, piece, sizeof piece);

    ck_assert_int_eq(parser.state, RESPONSE_BAD);
}

TEST(headers_are_found_in_any_case_until_the_next_response)
{
    parse(AFTER_GET,
          "HTTP/1.1 302 Found\r\nLocation: http://a:1/b\r\nCONTENT-MD5:\t0123 \r\n"
          "Connection: close\r\nContent-Length: 0\r\n\r\n",
          SMALL_PIECES);

    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_assert_pstr_eq(response_parser_header(&parser, "location"), "http://a:1/b");
    ck_assert_pstr_eq(response_parser_header(&parser, "Content-MD5"), "0123");
    ck_assert(!parser.reusable);

    /* The next response keeps nothing of the previous one. */
    parse(AFTER_HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n", ONE_PIECE);
    ck_assert(parser.reusable);
    ck_assert_ptr_null(response_parser_header(&parser, "Location"));
    ck_assert_uint_eq(parser.length, 12); /* The response to a HEAD has a length too. */
    ck_assert_uint_eq(parser.received, 0);
}

TEST(the_rest_of_a_body_with_a_length_can_be_skipped)
{
    parse(AFTER_GET, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc", ONE_PIECE);
    ck_assert_uint_eq(response_parser_left(&parser), 10 - strlen("abc"));

    response_parser_skip(&parser, 3);
    ck_assert_int_eq(parser.state, RESPONSE_BODY);

    response_parser_skip(&parser, 4);
    ck_assert_int_eq(parser.state, RESPONSE_DONE);
    ck_assert_uint_eq(response_parser_left(&parser), 0);
    ck_assert_uint_eq(parser.received, 10);
}

/* The parser must see the sizes between the chunks. */
TEST(a_chunked_body_cannot_be_skipped)
{
    parse(AFTER_GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\na\r\nab", ONE_PIECE);

    ck_assert_int_eq(parser.state, RESPONSE_BODY);
    ck_assert_uint_eq(response_parser_left(&parser), 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
