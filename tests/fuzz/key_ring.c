/* A key ring in its plain form or its wrapped form. */
#include "common/store_key/key_ring.h"

#include <string.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {}, content = {}, wrapped = {};
    struct key_ring ring = {}, opened = {};
    struct cluster_secret secret;
    buf_add(&input, bytes, len);
    buf_adds(&content, "the fuzzer's cluster secret");
    check(secret_from_content(&secret, &content), "the secret is valid");

    const char *text = buf_text(&input);
    if (!key_ring_parse(&ring, text))
        (void)key_ring_unwrap(&ring, text, &secret);

    check(key_ring_wrap(&ring, text, &secret, &wrapped), "any ring can be wrapped");
    check(key_ring_includes(buf_text(&wrapped), text), "wrapping drops no key");
    check(key_ring_unwrap(&opened, buf_text(&wrapped), &secret) == ring.count,
          "the secret opens every key that the ring had");
    return 0;
}
