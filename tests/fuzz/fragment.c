/* A code, label or manifest that is accepted has no other spelling. */
#include "common/format/erasure/fragment.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

static void check_spelling(const char *written, const char *text, size_t len)
{
    check(strlen(written) == len && memcmp(written, text, len) == 0, "the same text is written");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const char *text = (const char *)bytes;
    char word[LABEL_TEXT];
    struct code code;
    struct label label;
    struct manifest manifest;
    if (code_parse(text, len, &code))
        check_spelling(code_text(code, word), text, len);
    if (label_parse(text, len, &label))
        check_spelling(label_text(label, word), text, len);
    if (manifest_parse(text, len, &manifest)) {
        struct buf out = {};
        manifest_encode(&out, &manifest);
        check_spelling(buf_text(&out), text, len);
        check(len < MANIFEST_TEXT, "it fits in MANIFEST_TEXT");
        buf_free(&out);
    }
    return 0;
}
