/* The file of --credentials: any bytes make accounts or a message. */
#include "tests/fuzz/credentials_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct credentials *c = credentials_of(bytes, len);
    struct account *a = NULL;
    if (c && credentials_find(c, "K", &a))
        check(*account_secret(a) && account_may_see(a, "/", 1), "it has a secret and some keys");
    credentials_free(c);
    account_release(a);
    return 0;
}
