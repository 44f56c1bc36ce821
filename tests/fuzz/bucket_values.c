/* A bucket's values as people type them: what is accepted comes back unchanged from its own text.
 */
#include "tools/larder/api/buckets/bucket_values.h"

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

static void check_field(enum bucket_field field, const char *text)
{
    struct bucket_values values = {}, again = {};
    struct buf why = {}, first = {}, second = {};
    bool valid = bucket_values_parse(&values, field, text, &why);
    check(valid == values.has[field] && valid == !why.len, "a value or a reason");
    bucket_values_format(&first, &values, field);
    check(bucket_values_parse(&again, field, buf_text(&first), &why), "its own text is valid");
    bucket_values_format(&second, &again, field);
    check(buf_equal(&first, &second), "its own text means the same");
    buf_free(&why);
    buf_free(&first);
    buf_free(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf text = {};
    buf_add(&text, bytes, len);
    for (enum bucket_field field = 0; field < BUCKET_FIELDS; field++)
        check_field(field, buf_text(&text));
    buf_free(&text);
    return 0;
}
