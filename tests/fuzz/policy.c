/* The policies of buckets and sessions: the input is a policy, optionally followed by a NUL and a
 * request's query. */
#include "master/buckets/policy.h"

#include <string.h>

#include "common/http/http_head.h"
#include "tests/fuzz/fuzz.h"

static void try_policy(const char *bucket, const uint8_t *bytes, size_t len)
{
    static struct http_head head;
    const char *text = (const char *)bytes;
    char why[POLICY_WHY];
    size_t policy_len = len ? strnlen(text, len) : 0, skip = policy_len + (policy_len < len);
    struct policy *policy = policy_parse(bucket, len ? text : "", policy_len, why);
    check(!policy == (why[0] != 0), "a refusal has a reason");
    head.query = len ? text + skip : "";
    head.query_len = len - skip;
    struct policy_request request = {.key = "/bucket/name",
                                     .len = strlen("/bucket/name"),
                                     .head = &head,
                                     .native = len % 2,
                                     .peer = "[2001:db8::1]:80",
                                     .tags = head.query,
                                     .tags_len = head.query_len};
    for (request.action = 0; request.action < ACTION_COUNT; request.action++)
        check(policy_evaluate(policy, &request) != POLICY_DENIES || policy_has_deny(policy),
              "only a Deny denies");
    policy_free(policy);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    try_policy("bucket", bytes, len);
    try_policy(NULL, bytes, len);
    return 0;
}
