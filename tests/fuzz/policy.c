/* The policies of buckets, sessions and stored accounts: the input is a policy, optionally followed
 * by a NUL and a request's query. */
#include "master/buckets/policy.h"

#include <string.h>

#include "common/http/http_head.h"
#include "tests/fuzz/fuzz.h"

enum kind { BUCKET, SESSION, STORED, MINIO, KINDS };

static void try_policy(enum kind kind, const uint8_t *bytes, size_t len)
{
    static struct http_head head;
    const char *text = (const char *)bytes;
    char why[POLICY_WHY];
    size_t policy_len = len ? strnlen(text, len) : 0, skip = policy_len + (policy_len < len);
    struct buf document = {}, ignored = {}, folders = {};
    buf_add(&document, text, policy_len);
    struct policy *policy =
        kind >= STORED
            ? policy_parse_stored(buf_text(&document), kind == MINIO ? DIALECT_MINIO : NULL,
                                  &ignored, why)
            : policy_parse(kind == BUCKET ? "bucket" : NULL, len ? text : "", policy_len, why);
    check(!policy == (why[0] != 0), "a refusal has a reason");
    head.query = len ? text + skip : "";
    head.query_len = len - skip;
    struct policy_request request = {.key = "/bucket/name",
                                     .len = strlen("/bucket/name"),
                                     .head = &head,
                                     .account = len % 3 ? "n*me" : NULL,
                                     .claims =
                                         len % 5 ? "sub=a%2A&email=a/b&groups=a,b,*" : "groups=",
                                     .native = len % 2,
                                     .peer = "[2001:db8::1]:80",
                                     .tags = head.query,
                                     .tags_len = head.query_len};
    for (request.action = 0; request.action < ACTION_COUNT; request.action++)
        check(policy_evaluate(policy, &request) != POLICY_DENIES || policy_has_deny(policy),
              "only a Deny denies");
    policy_add_folders(policy, request.account, request.claims, &folders);
    policy_free(policy);
    buf_free(&document);
    buf_free(&ignored);
    buf_free(&folders);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    for (enum kind kind = 0; kind < KINDS; kind++)
        try_policy(kind, bytes, len);
    return 0;
}
