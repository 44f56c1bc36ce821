/* The issuer's key set, from which a key is chosen and handed to libjose. */
#include "tests/fuzz/oidc_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_key_set(buf_text(&input));
    return 0;
}
