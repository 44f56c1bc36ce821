/* A passphrase that is accepted is one line of limited length, and survives being saved again. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "tools/larder/offsite/passphrase.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF passphrase = {}, file = {}, again = {};
    if (passphrase_parse(&passphrase, (const char *)bytes, len))
        return 0;

    check(passphrase.len && passphrase.len <= PASSPHRASE_MAX, "its length is in range");
    check(strcspn(passphrase.data, "\r\n") == passphrase.len, "it is one line without a NUL");

    buf_addf(&file, "\xef\xbb\xbf%s\r\n", passphrase.data);
    check(!passphrase_parse(&again, file.data, file.len), "it parses again");
    check(buf_equal(&passphrase, &again), "it is unchanged");
    return 0;
}
