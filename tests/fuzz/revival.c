/* The body of a revival: whatever is accepted has an MD5, and is accepted again once rewritten. */
#include "common/protocol/revival.h"

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const struct key key = {2, "/k"};
    struct revival first = {}, second = {};
    SCOPED_BUF text = {};
    if (revival_read(&first, (const char *)bytes, len)) {
        check(first.version.rec.md5[0] || first.sidecar.rec.md5[0], "it has a part with an MD5");
        revival_write(&text, &key, &first);
        check(revival_read(&second, buf_text(&text), text.len), "it is read back");
    }
    revival_free(&first);
    revival_free(&second);
    return 0;
}
