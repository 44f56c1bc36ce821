/* An off-site token that is accepted is unchanged after it is written and parsed again. Each input
 * is tried as a token, and as the JSON inside a token. */
#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/offsite/token.h"

static void try_token(const char *text, size_t len)
{
    struct offsite_token token = {}, again = {};
    SCOPED_BUF first = {}, second = {};
    if (!offsite_token_parse(&token, text, len)) {
        offsite_token_format(&token, &first);
        check(!offsite_token_parse(&again, buf_text(&first), first.len), "it parses again");
        offsite_token_format(&again, &second);
        check(buf_equal(&first, &second), "it is unchanged");
    }
    offsite_token_free(&token);
    offsite_token_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF wrapped = {};
    buf_adds(&wrapped, OFFSITE_TOKEN_PREFIX);
    base64_add(&wrapped, bytes, len);

    try_token((const char *)bytes, len);
    try_token(buf_text(&wrapped), wrapped.len);
    return 0;
}
