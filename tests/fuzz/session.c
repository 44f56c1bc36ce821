/* Session tokens: the input is tried as a token, and as the text that a token encodes. */
#include "common/access/session.h"

#include <string.h>

#include "common/base/text.h"
#include "tests/fuzz/credentials_file.h"

static void try_token(struct credentials *credentials, const char *token)
{
    struct account *session = session_open(credentials, "ASIA0123456789ABCDEF", token);
    if (!session)
        return;
    const char *policy = account_policy_text(session);
    check(!strcmp(account_name(session), "K"), "the parent has a secret key");
    check(account_permissions(session) == (RIGHT_READ | RIGHT_WRITE) &&
              !account_may_read_metrics(session),
          "a session can only read and write");
    check(account_expires_ms(session) != 0, "a session expires");
    check(!policy || strlen(policy) <= SESSION_POLICY_MAX, "the policy is within its limit");
    account_release(session);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char lines[] = "K the-secret-of-the-parent keys,metrics\nanonymous - read\n";
    static struct credentials *credentials;
    if (!credentials)
        credentials = credentials_of(lines, strlen(lines));
    struct buf token = {};
    buf_add(&token, bytes, len);
    try_token(credentials, buf_text(&token));
    buf_clear(&token);
    base64_add(&token, bytes, len);
    try_token(credentials, buf_text(&token));
    buf_free(&token);
    return 0;
}
