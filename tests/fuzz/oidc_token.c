/* The issuer's tokens. The input is tried as a token, and as a header followed by claims. */
#include "tests/fuzz/oidc_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_token(buf_text(&input));
    check_token_parts(buf_text(&input));
    return 0;
}
