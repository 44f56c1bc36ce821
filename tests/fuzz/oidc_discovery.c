/* The issuer's discovery document. */
#include "tests/fuzz/oidc_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_discovery(buf_text(&input));
    return 0;
}
