/* Signatures: no request is admitted without the secret key. */
#include "common/access/signature.h"

#include <string.h>

#include "common/access/claimed_access_key.h"
#include "tests/fuzz/credentials_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char line[] = "K not-the-secret-of-the-corpus admin";
    /* This is the time at which the corpus was signed. */
    static const struct signature_context context = {.now_ms = 1798158692000, .basic = true};
    static struct credentials *credentials;
    if (!credentials)
        credentials = credentials_of(line, strlen(line));
    enum status refusal = ST_OK;
    len = http_head_find((const char *)bytes, len, NULL, &refusal);
    char *copy = len ? malloc(len) : NULL;
    struct http_head head;
    struct signer signer;
    if (copy && !http_head_parse(&head, memcpy(copy, bytes, len), len)) {
        check(signature_check(credentials, &head, &context, &signer) && !signer.account,
              "it is refused");
        char claimed[CLAIMED_ACCESS_KEY_SIZE];
        claimed_access_key_read(&head, claimed);
        claimed_access_key_conceal(claimed);
        check(strlen(claimed) <= strlen("four..."), "the log gets only the start of its claim");
    }
    free(copy);
    return 0;
}
