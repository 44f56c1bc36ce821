/* The value of --oidc-extra-issuer. */
#include "tests/fuzz/oidc_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_extra_issuers(buf_text(&input));
    return 0;
}
