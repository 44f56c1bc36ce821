/* Parses the input as the stored form of a bucket's settings, and as the document of each setting.
 * Settings that are accepted must survive being encoded and parsed again. */
#include <string.h>

#include "common/base/buf.h"
#include "master/buckets/value.h"
#include "tests/fuzz/fuzz.h"

static void check_value(const struct buf *json)
{
    struct setting_error error = {};
    struct buf encoded = {};
    struct bucket_settings *first = settings_decode("b", buf_text(json), json->len, &error);
    check(first && (!first->unknown || error.code[0]), "a refusal has a code");
    if (first && !first->unknown) {
        settings_encode(&encoded, first->number, (const char *const *)first->text);
        struct bucket_settings *second = settings_decode("b", encoded.data, encoded.len, &error);
        check(second && !second->unknown && second->number == first->number &&
                  second->versioning == first->versioning,
              "the settings are the same again");
        bucket_settings_release(second);
    }
    bucket_settings_release(first);
    buf_free(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf input = {}, json = {};
    buf_add(&input, bytes, len);
    check_value(&input);
    for (enum setting i = 0; i < SETTING_COUNT; i++) {
        const char *text[SETTING_COUNT] = {};
        text[i] = buf_text(&input);
        buf_clear(&json);
        settings_encode(&json, 1, text);
        check_value(&json);
    }
    buf_free(&input);
    buf_free(&json);
    return 0;
}
