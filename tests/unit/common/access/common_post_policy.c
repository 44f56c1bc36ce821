/*
 * Which upload forms a signed policy allows.
 *
 * The policy is the JSON document of S3's POST upload. The tables write it with single quotes,
 * which add_json() replaces.
 */
#include "common/access/post_policy.h"
#include "common/base/text.h"
#include "tests/unit/common/access/token_fixture.h"

#define EXPIRATION "'expiration':'2027-01-01T00:00:00Z'"
#define EXPIRES_MS UINT64_C(1798761600000)
#define IMAGES     "['StArTs-WiTh','$CoNtEnT-tYpE','image/']"

/* The reason for the last refusal, and the size limits of the last accepted form. */
static struct post_verdict verdict;

/* The form has the bucket "b", and `field` unless that is NULL. */
static enum status submit(const char *policy, const char *field, const char *value, uint64_t now_ms)
{
    SCOPED_BUF json = {};
    SCOPED_BUF encoded = {};
    SCOPED_BUF fields = {};
    add_json(&json, policy);
    base64_add(&encoded, json.data, json.len);
    buf_adds(&encoded, "\r\n");
    buf_add(&fields, "bucket\0b", sizeof "bucket\0b");
    if (field) {
        buf_add(&fields, field, strlen(field) + 1);
        buf_add(&fields, value, strlen(value) + 1);
    }
    return post_policy_check(encoded.data, &fields, now_ms, &verdict);
}

/* Submits the form in time, under a policy that has these conditions and allows the bucket "b". */
static enum status submit_with(const char *conditions, const char *field, const char *value)
{
    SCOPED_BUF policy = {};
    buf_addf(&policy, "{" EXPIRATION ",'conditions':[{'bucket':'b'},%s]}", conditions);
    return submit(policy.data, field, value, EXPIRES_MS - 1);
}

TEST(a_policy_must_be_well_formed_and_unexpired)
{
    static const struct {
        const char *name, *policy;
        uint64_t now_ms;
        enum status status;
    } rows[] = {
        {"the last moment", "{" EXPIRATION ",'conditions':[{'bucket':'b'}, ]}", EXPIRES_MS, ST_OK},
        {"expired", "{" EXPIRATION ",'conditions':[{'bucket':'b'}]}", EXPIRES_MS + 1, ST_DENIED},
        {"expired and malformed", "{" EXPIRATION ",'conditions':[]}", EXPIRES_MS + 1,
         ST_BAD_REQUEST},
        {"another bucket", "{" EXPIRATION ",'conditions':[{'bucket':'c'}]}", EXPIRES_MS, ST_DENIED},
        {"any bucket", "{" EXPIRATION ",'conditions':[{'key':''}]}", EXPIRES_MS, ST_DENIED},
        {"no JSON", "{", EXPIRES_MS, ST_BAD_REQUEST},
        {"no expiration", "{'conditions':[{'bucket':'b'}]}", EXPIRES_MS, ST_BAD_REQUEST},
        {"no conditions", "{" EXPIRATION "}", EXPIRES_MS, ST_BAD_REQUEST},
        {"a time with a space",
         "{'expiration':'2099-01-01 00:00:00+00:00','conditions':[{'bucket':'b'}]}", EXPIRES_MS,
         ST_BAD_REQUEST},
        {"another member", "{" EXPIRATION ",'conditions':[{'bucket':'b'}],'a':1}", EXPIRES_MS,
         ST_BAD_REQUEST},
    };

    FOR_EACH (row, rows) {
        enum status status = submit(row->policy, NULL, NULL, row->now_ms);
        ck_assert_msg(status == row->status, "%s: %s", row->name, verdict.why);
    }
}

TEST(a_form_must_meet_every_condition)
{
    static const struct {
        const char *name, *conditions, *field, *value;
        enum status status;
    } rows[] = {
        {"an equal member", "{'key':'a'}", .field = "KEY", .value = "a", ST_OK},
        {"a member is no prefix", "{'key':'a'}", .field = "key", .value = "ab", ST_DENIED},
        {"a missing field", "{'key':'a'}", .status = ST_DENIED},
        {"eq", "['eq','$key','a']", .field = "key", .value = "a", ST_OK},
        {"eq is no prefix", "['eq','$key','a']", .field = "key", .value = "ab", ST_DENIED},
        {"eq minds the case", "['eq','$key','a']", .field = "key", .value = "A", ST_DENIED},
        {"a prefix", "['starts-with','$key','up/']", .field = "key", .value = "up/a,b", ST_OK},
        {"a part of the prefix", "['starts-with','$key','up/']", .field = "key", .value = "up",
         ST_DENIED},
        {"a prefix minds the case", "['starts-with','$key','up/']", .field = "key", .value = "UP/a",
         ST_DENIED},
        {"an empty prefix", "['starts-with','$key','']", .status = ST_OK},
        {"all conditions count", "{'key':'b'},{'key':'a'}", .field = "key", .value = "a",
         ST_DENIED},
        {"two good types", IMAGES, .field = "content-type", .value = "image/png, image/gif", ST_OK},
        {"a bad second type", IMAGES, .field = "content-type", .value = "image/png, text/html",
         ST_DENIED},
        {"S3's escapes", "{'key':'\\$\\v\\',]'}", .field = "key", .value = "$\v\",]", ST_OK},
        {"an ACL without a condition", .conditions = "", .field = "acl", .value = "public-read",
         ST_DENIED},
        {"metadata without a condition", .conditions = "", .field = "x-amz-meta-a", .value = "1",
         ST_DENIED},
        {"a token without a condition", .conditions = "", .field = "x-amz-security-token",
         .value = "1", ST_DENIED},
        {"an ignored field", .conditions = "", .field = "x-ignore-a", .value = "1", ST_OK},
        {"a checksum", .conditions = "", .field = "x-amz-checksum-crc32", .value = "1", ST_OK},
        {"an empty condition", "{}", .status = ST_BAD_REQUEST},
        {"a number", "{'key':1}", .status = ST_BAD_REQUEST},
        {"an unknown operator", "['ends-with','$key','']", .status = ST_BAD_REQUEST},
        {"no dollar sign", "['eq','key','']", .status = ST_BAD_REQUEST},
        {"four items", "['eq','$key','','']", .status = ST_BAD_REQUEST},
        {"half a range", "['content-length-range',0]", .status = ST_BAD_REQUEST},
        {"a negative size", "['content-length-range',0,-1]", .status = ST_BAD_REQUEST},
        {"a reversed range", "['content-length-range',2,1]", .status = ST_BAD_REQUEST},
    };

    FOR_EACH (row, rows) {
        enum status status = submit_with(row->conditions, row->field, row->value);
        ck_assert_msg(status == row->status, "%s: %s", row->name, verdict.why);
    }
}

TEST(the_size_limits_satisfy_all_ranges)
{
    static const struct {
        const char *name, *conditions;
        uint64_t min, max;
    } rows[] = {
        {"no range", "", .min = 0, .max = UINT64_MAX},
        {"only an empty file", "['content-length-range',0,0]", .min = 0, .max = 0},
        {"a string, and 5 GiB", "['content-length-range','3',5368709120]", .min = 3,
         .max = 5368709120},
        {"a wider second range", "['content-length-range',3,5],['content-length-range',1,9]",
         .min = 3, .max = 5},
        {"a wider first range", "['content-length-range',1,9],['content-length-range',3,5]",
         .min = 3, .max = 5},
    };

    FOR_EACH (row, rows) {
        ck_row(submit_with(row->conditions, NULL, NULL) == ST_OK);

        ck_row(verdict.min_size == row->min);
        ck_row(verdict.max_size == row->max);
    }
}

int main(void)
{
    return run_tests();
}
