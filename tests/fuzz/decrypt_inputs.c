/* The key file and the path that `larder decrypt` is given. */
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/recovery/ciphertext.h"
#include "tools/larder/terminal/key_file.h"

static bool is_invalid(void *arg)
{
    const struct key *name = arg;
    return name->bytes[0] != '/' || strlen(name->bytes) != name->len;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF path = {};
    struct client_key key;
    struct key name;
    buf_add(&path, bytes, len);
    bool has_key = key_file_parse(&key, (const char *)bytes, len),
         has_invalid_name = ciphertext_find_name(buf_text(&path), &name, is_invalid, &name);
    check(has_key ? len >= CLIENT_KEY_SIZE : len != CLIENT_KEY_SIZE, "a key has 32 bytes");
    check(!has_invalid_name, "every name is valid");
    return 0;
}
