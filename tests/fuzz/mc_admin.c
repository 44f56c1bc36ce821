/* The bodies of MinIO's admin API: the input is tried as JSON of each kind, as an encrypted
 * message, and as a text to encrypt. The key is fixed, because deriving one is slow. */
#include "common/format/mc_cipher.h"
#include "master/s3/mc_admin/mc_body.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf input = {}, message = {}, text = {};
    struct mc_key key = {};
    buf_add(&input, bytes, len);
    for (enum mc_body_kind kind = MC_BODY_USER; kind < MC_BODY_KINDS; kind++) {
        struct mc_body body = {};
        bool valid = mc_body_parse(&body, kind, &input, &text);
        check(valid == !text.len, "a refusal has a reason");
        check(body.quota <= INT64_MAX, "a quota is not negative");
        mc_body_free(&body);
        buf_clear(&text);
    }
    if (mc_key_read(&key, &input) && mc_decrypt(&key, &input, &text))
        check(text.len < len, "a text is shorter than its message");
    buf_clear(&text);
    check(mc_encrypt(&key, &input, &message) && mc_decrypt(&key, &message, &text) &&
              buf_equal(&input, &text),
          "a text survives encryption");
    buf_free(&input);
    buf_free(&message);
    buf_free(&text);
    return 0;
}
