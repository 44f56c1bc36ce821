/* An item of --oidc-subject, and a subject to compare it with. */
#include "tests/fuzz/oidc_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_subject(buf_text(&input));
    return 0;
}
