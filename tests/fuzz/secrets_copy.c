/* The content of an encrypted copy that is accepted is unchanged after it is written and parsed
 * again. The input also serves as a file, whose heading is compared with a cluster secret. */
#include "tools/larder/server/security/secrets_copy.h"

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct secrets_copy copy = {}, again = {};
    SCOPED_BUF input = {}, first = {}, second = {};
    buf_add(&input, bytes, len);
    check(!secrets_copy_is_of(&input, &first), "no file belongs to an empty secret");

    if (secrets_copy_parse(&copy, &input)) {
        secrets_copy_format(&copy, &first);
        check(secrets_copy_parse(&again, &first), "it parses again");
        secrets_copy_format(&again, &second);
        check(buf_equal(&first, &second), "it is unchanged");
    }
    secrets_copy_free(&copy);
    secrets_copy_free(&again);
    return 0;
}
