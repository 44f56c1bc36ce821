/* The policies of upload forms: each is either accepted, or refused with a reason. */
#include "common/access/post_policy.h"

#include "common/base/buf.h"
#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char list[] = "bucket\0b\0key\0up/k\0Content-Type\0image/a, image/b";
    struct buf policy = {}, fields = {};
    struct post_verdict verdict;
    base64_add(&policy, bytes, len);
    buf_add(&fields, list, sizeof list);
    enum status st = post_policy_check(buf_text(&policy), &fields, 1000, &verdict);
    check(!st == !verdict.why[0], "exactly the refusals have a reason");
    check(post_policy_check(buf_text(&policy), &fields, UINT64_MAX, &verdict) != ST_OK,
          "every policy expires");
    buf_free(&policy);
    buf_free(&fields);
    return 0;
}
