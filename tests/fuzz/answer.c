/* Answers to our own requests: pieces give what the whole gives, a sink gets what is kept without
 * one, and what is accepted is framed. */
#include "tools/larder/bench/response_parser.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

static size_t feed(struct response_parser *answer, const char *bytes, size_t len, size_t piece)
{
    size_t used = 0;
    response_parser_begin(answer, len % 3 == 0);
    while (used < len && answer->state != RESPONSE_DONE && answer->state != RESPONSE_BAD) {
        size_t n = len - used < piece ? len - used : piece;
        size_t took = response_parser_feed(answer, bytes + used, n);
        check(took <= n, "no more is taken than was given");
        used += took;
        bool over = answer->state == RESPONSE_DONE || answer->state == RESPONSE_BAD;
        check(over || took == n, "all is taken of an answer that goes on");
    }
    return used;
}

/* The body as it came to the sink, of the answer in pieces. */
static void keep(void *arg, uint64_t offset, const char *data, size_t len)
{
    struct buf *body = arg;
    check(offset == body->len, "no byte of the body is left out or comes twice");
    buf_add(body, data, len);
}

static void count(void *arg, const char *name, const char *value)
{
    size_t *total = arg;
    *total += strlen(name) + strlen(value) + 2;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct response_parser whole = {0};
    struct buf body = BUF_INIT;
    const struct response_parser_sink sink = {keep, &body};
    struct response_parser pieces = {.sink = &sink};
    if (len < 1)
        return 0;
    const char *text = (const char *)bytes + 1;
    size_t used = feed(&whole, text, len - 1, len);
    size_t used_in_pieces = feed(&pieces, text, len - 1, bytes[0] % 40u + 1);
    check(whole.state == pieces.state, "the same result, whole and in pieces");
    if (whole.state == RESPONSE_DONE || whole.state == RESPONSE_BODY) {
        check(used == used_in_pieces, "the same bytes");
        check(whole.status == pieces.status && whole.status >= 200 && whole.status <= 599,
              "a final status");
        size_t kept = body.len < RESPONSE_BODY_MAX ? body.len : RESPONSE_BODY_MAX;
        check(whole.got == body.len && whole.body.len == kept, "the same body");
        check(!kept || !memcmp(whole.body.data, body.data, kept), "the same bytes of it");
        size_t fields = 0;
        response_parser_each_header(&whole, count, &fields);
        check(fields == whole.head.len, "every field is reached, and nothing else");
        (void)response_parser_header(&whole, "content-md5");
    }
    response_parser_end(&whole);
    check(!whole.reusable, "no connection is used after its end");
    check(whole.state == RESPONSE_DONE || whole.state == RESPONSE_BAD, "it is over");
    response_parser_free(&whole);
    response_parser_free(&pieces);
    buf_free(&body);
    return 0;
}
