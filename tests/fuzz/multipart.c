/* Upload forms: the result does not depend on how the body is split. */
#include "tests/fuzz/fuzz.h"
#include "tests/unit/common/http/multipart_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct multipart a, b;
    struct buf file_a = {}, file_b = {};
    const char *body = (const char *)bytes;
    enum multipart_result at_once = read_form(&a, body, len, SIZE_MAX, SIZE_MAX, &file_a);
    enum multipart_result split = read_form(&b, body, len, 1 + len % 11, 1 + len % 3, &file_b);
    check(at_once == split, "the result is the same");
    check(at_once || (buf_equal(&file_a, &file_b) && buf_equal(&a.fields, &b.fields) &&
                      buf_equal(&a.filename, &b.filename)),
          "the content is the same");
    check(!multipart_field(&a.fields, "file"), "the file is not kept in memory");
    multipart_free(&a);
    multipart_free(&b);
    buf_free(&file_a);
    buf_free(&file_b);
    return 0;
}
