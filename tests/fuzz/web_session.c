/* The sessions of web identities. The input is tried as a token's content, and as a subject. */
#include "tests/fuzz/web_session_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    check_web_session(buf_text(&input));
    check_description(buf_text(&input));
    return 0;
}
