/* Fuzzes the response parser of `larder bench`. The result must be the same whether the input
 * arrives at once or in pieces, and an accepted response must be properly framed. */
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

/* Collects the body in a buffer. */
static void keep(void *arg, uint64_t offset, const char *data, size_t len)
{
    struct buf *body = arg;
    check(offset == body->len, "no byte of the body is left out or comes twice");
    buf_add(body, data, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf whole_body = {}, body = {};
    struct response_parser whole = {.on_body = keep, .arg = &whole_body};
    struct response_parser pieces = {.on_body = keep, .arg = &body};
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
        check(whole.received == body.len && whole_body.len == body.len, "the same body");
        check(!body.len || !memcmp(whole_body.data, body.data, body.len), "the same bytes of it");
        size_t nuls = 0;
        for (size_t i = 0; i < whole.head.len; i++)
            nuls += !whole.head.data[i];
        check(nuls % 2 == 0 && (!whole.head.len || !whole.head.data[whole.head.len - 1]),
              "the headers consist of names and values, and nothing else");
        (void)response_parser_header(&whole, "content-md5");
    }
    response_parser_end(&whole);
    check(!whole.reusable, "no connection is used after its end");
    check(whole.state == RESPONSE_DONE || whole.state == RESPONSE_BAD, "it is over");
    response_parser_free(&whole);
    response_parser_free(&pieces);
    buf_free(&whole_body);
    buf_free(&body);
    return 0;
}
