/* A bucket policy from MinIO: its translation is empty or JSON, and every difference is a line. */
#include "common/base/json.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/import/policy_translation.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf text = {};
    struct policy_translation out = {};
    buf_add(&text, bytes, len);
    if (policy_translate(&text, len % 2, &out) && out.policy.len) {
        struct json *json = json_parse(out.policy.data, out.policy.len, NULL);
        check(json_count(json_member(json, "Statement")) > 0, "the policy has a statement");
        json_free(json);
    }
    check(!out.differences.len || out.differences.data[out.differences.len - 1] == '\n',
          "the differences are lines");
    buf_free(&text);
    buf_free(&out.policy);
    buf_free(&out.differences);
    return 0;
}
