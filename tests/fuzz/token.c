/* A join token that is accepted is unchanged after it is written and parsed again. */
#include "tools/larder/server/joining/token.h"

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct token token = {}, again = {};
    struct buf first = {}, second = {};
    if (!token_parse(&token, (const char *)bytes, len)) {
        token_format(&token, &first);
        check(!token_parse(&again, buf_text(&first), first.len), "it parses again");
        token_format(&again, &second);
        check(buf_equal(&first, &second), "it is unchanged");
    }
    token_free(&token);
    token_free(&again);
    buf_free(&first);
    buf_free(&second);
    return 0;
}
