/*
 * The operators and keys of a policy's conditions, with AWS's meaning and with MinIO's.
 *
 * A request is written as "METHOD TARGET", followed by a line for each header, and JSON has single
 * quotes. A result is 'y', 'n', or '?' for undecided, which lets a Deny apply but not an Allow.
 * `.native` marks a request to larder's own API, which has none of S3's headers.
 */
#include <stdio.h>

#include "common/access/signature.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "master/buckets/condition.h"
#include "master/buckets/variables.h"
#include "tests/unit/fake.h"
#include "tests/unit/policy_fixture.h"

#define GET        "GET /b/k"
#define PUT        "PUT /b/k"
#define COPY       PUT "\nx-amz-copy-source: b/old"
#define RED        "\nx-amz-tagging: team=red"
#define STORED_TAG "s3:ExistingObjectTag/team"
#define SENT_TAG   "s3:RequestObjectTag/team"
#define SSE        "x-amz-server-side-encryption"
#define ABSENT     "(absent)"
#define UNKNOWN    "(unknown)"

FAKE(uint64_t, loop_wall_ms, void)
{
    return 1798761600500; /* Half a second after the start of 2027. */
}

enum dialect { AWS, MINIO };

static bool parse(struct condition *condition, const char *comparison, const char *key,
                  const char *values)
{
    char why[POLICY_WHY];
    SCOPED_BUF text = BUF_INIT;
    buf_addc(&text, '[');
    add_json(&text, values);
    buf_addc(&text, ']');
    SCOPED_JSON *list = json_parse(text.data, text.len, NULL);
    return condition_parse(condition, comparison, key, list, why);
}

/* Evaluates the condition {comparison: {key: value}} for the request text `sent`, whose other facts
 * are in `request`. Returns 'y' if the condition holds, 'n' if it does not, and '?' if it is
 * undecided. */
static char judge(enum dialect dialect, const char *comparison, const char *key, const char *value,
                  const char *sent, struct policy_request request)
{
    struct condition condition = {.is_minio = dialect == MINIO, .is_stored = true};
    struct http_head head;
    SCOPED_BUF bytes = BUF_INIT, quoted = BUF_INIT;
    buf_addf(&quoted, "'%s'", value);
    ck_assert_msg(parse(&condition, comparison, key, quoted.data), "%s %s", comparison, key);
    parse_request(&head, &bytes, sent);
    request.head = &head;
    request.key = head.path;
    request.len = head.path_len;
    request.tags_len = strlen(or_else(request.tags, ""));
    request.inherited_len = strlen(or_else(request.inherited_tags, ""));
    enum truth truth = condition_test(&condition, &request);
    condition_free(&condition);
    return "n?y"[truth];
}

static const struct policy_request listing = {.action = ACTION_ListBucket};

START_TEST(numbers_and_dates_are_compared_exactly)
{
    /* A row has one result for each of these requests. The request's value is smaller than the
     * policy's, equal, greater, absent, or malformed. */
    static const char *const requests[] = {"GET /b/?max-keys=9", "GET /b/?max-keys=010",
                                           "GET /b/?max-keys=11", "GET /b/",
                                           "GET /b/?max-keys=10x"};
    static const char *const dates[] = {"2027-01-01T00:00:01Z", "2027-01-01T01:00:00+01:00",
                                        "2026-12-31T23:59:59Z"};
    static const struct {
        const char *name, *results;
    } rows[] = {{"Equals", "nynn?"},          {"NotEquals", "ynyy?"},
                {"LessThan", "ynnn?"},        {"LessThanEquals", "yynn?"},
                {"GreaterThan", "nnyn?"},     {"GreaterThanEquals", "nyyn?"},
                {"LessThanIfExists", "ynny?"}};

    FOR_EACH (row, rows) {
        char name[40];
        (void)snprintf(name, sizeof name, "Numeric%s", row->name);
        FOR_EACH (sent, requests) {
            ck_assert_msg(judge(AWS, name, "s3:max-keys", "10", *sent, listing) ==
                              row->results[sent - requests],
                          "%s: %s", name, *sent);
        }

        /* Dates follow the first three results: the fake clock is before, at and after the date. */
        (void)snprintf(name, sizeof name, "Date%s", row->name);
        FOR_EACH (date, dates) {
            ck_assert_msg(judge(AWS, name, "aws:CurrentTime", *date, GET, listing) ==
                              row->results[date - dates],
                          "%s: %s", name, *date);
        }
    }
}
END_TEST

/* A row has one result for each of the requests. "ab','" is a list of the two values "ab" and "".
 * ${*} is a literal star, and both variables stand for the account "a*". */
START_TEST(texts_are_compared_completely)
{
    static const char *const requests[] = {"GET /b/?delimiter=a*", "GET /b/?delimiter=A*",
                                           "GET /b/?delimiter=ab", "GET /b/?delimiter=a*%00",
                                           "GET /b/?delimiter=",   "GET /b/"};
    static const struct {
        const char *name, *value, *results;
    } rows[] = {
        {"StringEquals", "a*", "ynnnnn"},
        {"StringEquals", "a${*}", "ynnnnn"},
        {"StringEquals", "${aws:username}", "ynnnnn"},
        {"StringEquals", "ab','", "nnynyn"},
        {"StringEqualsIfExists", "a*", "ynnnny"},
        {"StringNotEquals", "a*", "nyyyyy"},
        {"StringNotEquals", "ab','", "yynyny"},
        {"StringEqualsIgnoreCase", "a*", "yynnnn"},
        {"StringNotEqualsIgnoreCase", "a*", "nnyyyy"},
        {"StringLike", "a*", "ynyynn"},
        {"StringLike", "a${*}", "ynnnnn"},
        {"StringLike", "${aws:userid}", "ynnnnn"},
        {"StringNotLike", "a*", "nynnyy"},
        {"Null", "TRUE", "nnnnny"},
        {"Null", "false", "yyyyyn"},
    };

    const struct policy_request request = {
        .action = ACTION_ListBucket, .account = "a*", .own_name = "ab"};
    FOR_EACH (row, rows) {
        FOR_EACH (sent, requests) {
            ck_assert_msg(judge(AWS, row->name, "s3:delimiter", row->value, *sent, request) ==
                              row->results[sent - requests],
                          "%s %s: %s", row->name, row->value, *sent);
        }
    }

    /* A variable without a value leaves the result unknown. */
    ck_assert(judge(AWS, "StringNotEquals", "s3:prefix", "${aws:username}", GET, listing) == '?');

    /* A Boolean is compared in any letter case. */
    ck_assert(judge(AWS, "Bool", "aws:SecureTransport", "False", GET, listing) == 'y');
    ck_assert(judge(AWS, "Bool", "s3:ObjectCreationOperation", "true", GET, listing) == 'n');
}
END_TEST

START_TEST(a_text_that_is_too_long_decides_nothing)
{
    char space[EXPANDED_MAX];
    SCOPED_BUF sent = BUF_INIT, pattern = BUF_INIT;

    /* A header of 4,095 bytes is compared, and a longer one leaves the result unknown. */
    buf_addf(&sent, GET "\nReferer: %04095d", 0);
    ck_assert(judge(AWS, "StringLike", "aws:Referer", "0*", sent.data, listing) == 'y');
    buf_addc(&sent, '0');
    ck_assert(judge(AWS, "StringLike", "aws:Referer", "0*", sent.data, listing) == '?');

    /* Special characters in a variable's value are escaped. */
    variables_mark(&pattern, "a/${aws:username}/${aws:userid}");
    ck_assert_str_eq(variables_expand(pattern.data, "$?", NULL, EXPAND_PATTERN, space),
                     "a/${$}${?}/${$}${?}");

    /* The expansion fails if the escaped text does not fit. */
    buf_clear(&pattern);
    buf_addf(&pattern, "%0*d", EXPANDED_MAX - 8, 0);
    variables_mark(&pattern, "${aws:username}");
    ck_assert(!variables_expand(pattern.data, "**", NULL, EXPAND_PATTERN, space));
}
END_TEST

/* A condition keeps a policy from being public only if none of its networks is larger than a /8, or
 * a /32 in IPv6. */
START_TEST(only_a_small_network_is_not_public)
{
    static const struct {
        const char *networks;
        bool is_small;
    } rows[] = {{"'10.0.0.0/8'", true},
                {"'10.0.0.0/7'", false},
                {"'2001:db8::/32'", true},
                {"'2001:db8::/31'", false},
                {"'10.0.0.1','0.0.0.0/0'", false}};
    static const char *const peers[] = {"[fe80::1]:80", "[fe80::1%eth0]:80"};

    FOR_EACH (row, rows) {
        struct condition condition = {0};
        ck_assert_msg(parse(&condition, "IpAddress", "aws:SourceIp", row->networks) &&
                          condition_limits_network(&condition) == row->is_small,
                      "%s", row->networks);
        condition_free(&condition);
    }

    /* A link-local peer matches with or without its interface. */
    FOR_EACH (peer, peers) {
        const struct policy_request request = {.peer = *peer};
        ck_assert(judge(AWS, "IpAddress", "aws:SourceIp", "fe80::1", GET, request) == 'y');
        ck_assert(judge(AWS, "NotIpAddress", "aws:SourceIp", "fe80::2", GET, request) == 'y');
    }
}
END_TEST

/* A row gives the value that a condition key has for a request. ABSENT means that the request lacks
 * the key, and UNKNOWN that a condition on the key is undecided. */
START_TEST(each_key_has_the_value_that_the_manual_gives)
{
    static const struct signer header = {.date = "20261231T235900Z"},
                               url = {.in_url = true, .date = "20261231T235900Z"},
                               early = {.in_url = true, .date = "20270101T000100Z"},
                               undated = {.in_url = true},
                               old_url = {.in_url = true, .version2 = true};
    static const struct {
        const char *key, *value, *sent;
        struct policy_request request; /* The default action is s3:GetObject. */
    } rows[] = {
        {"aws:SecureTransport", "true", GET, {.secure = true}},
        {"aws:Referer", "r", GET "\nReferer: r", {.native = true}},
        {"aws:UserAgent", "u", GET "\nUser-Agent: u", {.native = true}},
        {"aws:EpochTime", "1798761600", GET, {0}},
        {"s3:prefix", "a/b", "GET /b/a/b", {.action = ACTION_ListBucketVersions}},
        {"s3:prefix", "", "GET /b/?prefix=", {.action = ACTION_ListBucket}},
        {"s3:prefix", ABSENT, "GET /b/", {.action = ACTION_ListBucket}},
        {"s3:prefix", ABSENT, GET "?prefix=k", {0}},
        {"s3:delimiter", ABSENT, "GET /b/?delimiter=/", {.action = ACTION_GetBucketAcl}},
        {"s3:max-keys",
         ABSENT,
         "GET /b/?max-keys=1",
         {.action = ACTION_ListBucket, .native = true}},
        {"s3:x-amz-acl", "public-read", PUT "\nx-amz-acl: Public-READ", {0}},
        {"s3:x-amz-acl", ABSENT, PUT "\nx-amz-acl: private", {.native = true}},
        {"s3:x-amz-metadata-directive", "COPY", PUT "\nx-amz-metadata-directive: copy", {0}},
        {"s3:x-amz-grant-read", ABSENT, PUT "\nx-amz-grant-read: id=a", {.native = true}},
        {"s3:x-amz-grant-write", "id=A", PUT "\nx-amz-grant-write: id=A", {0}},
        {"s3:x-amz-grant-write", ABSENT, GET "\nx-amz-grant-write: id=a", {0}},
        {"s3:x-amz-grant-read-acp", ABSENT, GET "\nx-amz-grant-read-acp: id=a", {0}},
        {"s3:x-amz-grant-write-acp", ABSENT, GET "\nx-amz-grant-write-acp: id=a", {0}},
        {"s3:x-amz-grant-full-control", ABSENT, GET "\nx-amz-grant-full-control: id=a", {0}},
        {"s3:" SSE, "AES256", PUT "\n" SSE ": aes256", {0}},
        {"s3:" SSE, "aws:kms", PUT "\n" SSE ": aws:kms", {0}},
        {"s3:" SSE, "AES256", PUT, {.assumes_encryption = true}},
        {"s3:" SSE, ABSENT, PUT "\n" SSE ":", {0}},
        {"s3:" SSE, ABSENT, PUT "\n" SSE ": AES256", {.native = true}},
        {"s3:x-amz-copy-source", "b/old", COPY, {0}},
        {"s3:x-amz-copy-source", "b/a b", PUT "\nx-amz-copy-source: %2Fb/a%20b?versionId=1", {0}},
        {"s3:x-amz-copy-source", UNKNOWN, COPY "%zz", {0}},
        {"s3:x-amz-copy-source", "b/old", PUT "?from=/b/old", {.native = true}},
        {"s3:x-amz-copy-source", ABSENT, PUT "?from=/b/old", {0}},
        {"s3:x-amz-copy-source", ABSENT, COPY, {.native = true}},
        {SENT_TAG, "a b+", PUT "\nx-amz-tagging: Team=x&teams=y&te%61m=a+b%2B", {0}},
        {SENT_TAG, "", PUT "\nx-amz-tagging: team", {0}},
        {SENT_TAG, UNKNOWN, PUT RED "%zz", {0}},
        {SENT_TAG, UNKNOWN, PUT "?tagging" RED, {0}},
        {SENT_TAG, ABSENT, GET "?tagging", {.tags = "team=red"}},
        {SENT_TAG, ABSENT, PUT RED, {.native = true}},
        {SENT_TAG, ABSENT, COPY RED, {0}},
        {SENT_TAG, ABSENT, COPY RED "\nx-amz-tagging-directive: COPY", {0}},
        {SENT_TAG, "red", COPY RED "\nx-amz-tagging-directive: replace", {0}},
        {SENT_TAG, "red", PUT RED "\nx-amz-copy-source:", {0}},
        {SENT_TAG, "blue", COPY RED, {.inherited_tags = "team=blue"}},
        {STORED_TAG, "blue", GET RED, {.tags = "team=blue"}},
        {STORED_TAG, ABSENT, GET RED, {.tags = ""}},
        {STORED_TAG, UNKNOWN, GET, {0}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_ListBucket}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_PutObject}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_DeleteObject}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_DeleteObjectVersion}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_AbortMultipartUpload}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_ListMultipartUploadParts}},
        {STORED_TAG, ABSENT, GET, {.action = ACTION_BypassGovernanceRetention}},
        {"aws:PrincipalType", "User", GET, {.account = "ann", .is_service = true}},
        {"aws:PrincipalType", "AssumedRole", GET, {.account = "ann", .is_session = true}},
        {"aws:username", "ann", GET, {.account = "ann", .own_name = "job"}},
        {"aws:userid", "ann", GET, {.account = "ann", .own_name = "job"}},
        /* The age is in milliseconds, and `url` was signed 60.5 seconds before the fake clock. */
        {"s3:signatureAge", "60500", GET, {.signer = &url}},
        {"s3:signatureAge", "0", GET, {.signer = &early}},
        {"s3:signatureAge", UNKNOWN, GET, {.signer = &undated}},
        {"s3:signatureAge", ABSENT, GET, {.signer = &header}},
        {"s3:signatureAge", ABSENT, GET, {.signer = &old_url}},
        {"s3:signatureversion", "AWS", GET, {.account = "ann", .signer = &old_url}},
        {"s3:signatureversion", "AWS4-HMAC-SHA256", GET, {.account = "ann", .signer = &url}},
        {"s3:signatureversion",
         "AWS4-HMAC-SHA256",
         GET "\nAuthorization: AWS4-HMAC-SHA256 x",
         {.account = "ann"}},
        {"s3:signatureversion", ABSENT, GET "\nAuthorization: Basic x", {.account = "ann"}},
        {"s3:signatureversion", ABSENT, GET, {.signer = &header}},
        {"s3:authType", "REST-HEADER", GET, {.account = "ann"}},
        {"s3:authType", "REST-HEADER", GET, {.account = "ann", .signer = &header}},
        {"s3:authType", "REST-QUERY-STRING", GET, {.account = "ann", .signer = &url}},
        {"s3:authType", "POST", PUT, {.account = "ann", .is_form = true}},
        {"s3:versionid", ABSENT, COPY, {0}},
        {"s3:versionid", UNKNOWN, "POST /b/?delete", {.action = ACTION_DeleteObjectVersion}},
        {"s3:versionid",
         UNKNOWN,
         PUT "?versionId=null\nx-amz-copy-source: b/k?versionId=1",
         {.action = ACTION_GetObjectVersion}},
        {"s3:x-amz-storage-class", "COLD", PUT "\nx-amz-storage-class: COLD", {0}},
        {"s3:x-amz-storage-class", ABSENT, PUT "\nx-amz-storage-class: COLD", {.native = true}},
        {"s3:x-amz-content-sha256", "1a", GET "\nx-amz-content-sha256: 1a", {0}},
        {"s3:if-match", "1a", "DELETE /b/k\nIf-Match: 1a", {.action = ACTION_DeleteObjectVersion}},
        {"s3:ObjectCreationOperation",
         "true",
         PUT "?uploadId=1",
         {.action = ACTION_PutObject, .native = true}},
        {"s3:ObjectCreationOperation",
         "false",
         "POST /b/k",
         {.action = ACTION_PutObject, .native = true}},
    };

    FOR_EACH (row, rows) {
        char result =
            strcmp(row->value, ABSENT)
                ? judge(AWS, "StringEquals", row->key, row->value, row->sent, row->request)
                : judge(AWS, "Null", row->key, "true", row->sent, row->request);
        ck_assert_msg(result == (strcmp(row->value, UNKNOWN) ? 'y' : '?'), "row %td: %s is not %s",
                      row - rows, row->key, row->value);
    }
}
END_TEST

/* The request is a listing that has only a delimiter. The conditions have MinIO's meaning. */
START_TEST(an_absent_key_grants_no_more_than_on_minio)
{
    static const struct {
        const char *comparison, *key, *value;
        char result;
    } rows[] = {
        {"StringLike", "aws:Referer", "*", '?'},
        {"StringLike", "aws:Referer", "a*", 'n'},
        {"StringNotLike", "aws:Referer", "a*", 'y'},
        {"Null", "aws:UserAgent", "true", '?'},
        {"Null", "s3:versionid", "true", 'n'},
        {"StringEquals", "s3:versionid", "", 'y'},
        {"StringEquals", "s3:prefix", "", 'n'},
        {"StringNotEquals", "s3:prefix", "a", 'y'},
        {"NumericNotEquals", "s3:max-keys", "1", '?'},
        {"NumericNotEquals", "s3:signatureAge", "1", 'n'},
        {"NumericLessThanIfExists", "s3:max-keys", "1", 'y'},
        {"ForAllValues:NumericEquals", "s3:max-keys", "1", 'n'},
        {"ForAllValues:StringEquals", "s3:prefix", "a", 'y'},
        {"ForAllValues:StringNotEquals", "s3:prefix", "a", 'n'},
        {"ForAllValues:StringEquals", "s3:delimiter", "a", 'n'},
        {"ForAllValues:StringEquals", SENT_TAG, "a", 'y'},
        {"ForAnyValue:StringEquals", "s3:prefix", "a", 'n'},
    };

    FOR_EACH (row, rows) {
        ck_assert_msg(judge(MINIO, row->comparison, row->key, row->value, "GET /b/?delimiter=/",
                            listing) == row->result,
                      "%s %s %s", row->comparison, row->key, row->value);
    }
}
END_TEST

START_TEST(minio_has_one_set_of_tags_for_both_keys)
{
    static const struct {
        const char *name;
        const char *results; /* Whether the team is red, for STORED_TAG and for SENT_TAG. */
        const char *sent;
        struct policy_request request;
    } rows[] = {
        {"a download", "y?", GET, {.tags = "team=red"}},
        {"a download that sends the tag", "n?", GET RED, {.tags = "team=blue"}},
        {"unknown tags", "??", GET, {0}},
        {"a version", "y?", GET, {.action = ACTION_GetObjectVersion, .tags = "team=red"}},
        {"reading tags", "y?", GET, {.action = ACTION_GetObjectTagging, .tags = "team=red"}},
        {"deleting tags", "y?", GET, {.action = ACTION_DeleteObjectTagging, .tags = "team=red"}},
        {"reading a lock", "?n", GET, {.action = ACTION_GetObjectRetention, .tags = "team=red"}},
        {"an upload", "?y", PUT RED, {.action = ACTION_PutObject}},
        {"an upload without tags", "nn", PUT, {.action = ACTION_PutObject}},
        {"an upload's tags",
         "?y",
         PUT RED,
         {.action = ACTION_PutObjectTagging, .moves_tags = true, .tags = ""}},
        {"before the new tags",
         "y?",
         PUT "?tagging",
         {.action = ACTION_PutObjectVersionTagging, .tags = "team=red"}},
        {"new tags",
         "yy",
         PUT "?tagging",
         {.action = ACTION_PutObjectTagging, .new_tags = "team=red"}},
        {"other new tags",
         "nn",
         PUT "?tagging" RED,
         {.action = ACTION_PutObjectTagging, .new_tags = ""}},
        {"a copy", "??", COPY, {.tags = "team=red"}},
        {"a copy that sends the tag", "y?", COPY RED, {.tags = "team=red"}},
        {"a copy that claims the tag", "??", COPY RED, {.tags = ""}},
        {"a native copy", "??", PUT "?from=/b/old" RED, {.native = true, .tags = "team=red"}},
    };

    FOR_EACH (row, rows) {
        char results[] = {judge(MINIO, "StringEquals", STORED_TAG, "red", row->sent, row->request),
                          judge(MINIO, "StringEquals", SENT_TAG, "red", row->sent, row->request),
                          0};
        ck_assert_msg(!strcmp(results, row->results), "%s: %s", row->name, results);
    }
}
END_TEST

START_TEST(a_key_needs_the_release_that_introduced_it)
{
    /* Each list in `keys` needs the ability at the same position. All masters must have announced
     * an ability before a policy may use it. */
    static const unsigned needs[] = {0, ABILITY_POLICIES_1_4, ABILITY_POLICIES_1_5};
    static const char *const keys[][20] = {
        {"aws:SourceIp", "aws:SecureTransport", "aws:Referer", "aws:UserAgent", "s3:prefix",
         "s3:delimiter", "s3:max-keys", "s3:x-amz-acl", "s3:x-amz-grant-read",
         "s3:x-amz-copy-source", SENT_TAG, STORED_TAG},
        {"aws:PrincipalType", "aws:username", "aws:userid", "aws:CurrentTime", "aws:EpochTime",
         "s3:signatureAge", "s3:signatureversion", "s3:authType", "s3:versionid",
         "s3:x-amz-storage-class", "s3:x-amz-content-sha256"},
        {"s3:if-match", "s3:if-none-match", "s3:ObjectCreationOperation",
         "s3:x-amz-server-side-encryption-customer-algorithm"}};

    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++)
        for (const char *const *key = keys[i]; *key; key++) {
            struct condition condition = {0};
            ck_assert_msg(parse(&condition, "Null", *key, "true") && condition.needs == needs[i],
                          "%s", *key);
            condition_free(&condition);
        }
}
END_TEST

START_TEST(an_unsuitable_value_is_refused)
{
    static const struct {
        const char *comparison, *key, *values;
        bool is_valid;
    } rows[] = {
        {"NumericEquals", "aws:EpochTime", "0,'1'", true},
        {"NumericNotEquals", "s3:max-keys", "1,2", true},
        /* An ordering operator accepts only one value. */
        {"NumericLessThanEquals", "s3:max-keys", "1,2", false},
        {"DateGreaterThanEquals", "aws:CurrentTime",
         "'2027-01-01T00:00:00Z','2028-01-01T00:00:00Z'", false},
        {"NumericEquals", "s3:max-keys", "-1", false},
        {"NumericEquals", "s3:max-keys", "''", false},
        {"NumericEquals", "s3:max-keys", "'1x',1", false},
        {"NumericEquals", "s3:prefix", "1", false},
        {"StringEquals", "s3:prefix", "'a','${aws:username}'", false},
        {"StringEqualsAlways", "s3:prefix", "'a'", false},
        {"ForAllValues:StringEquals", "s3:prefix", "'a'", false},
    };

    FOR_EACH (row, rows) {
        struct condition condition = {0};
        ck_assert_msg(parse(&condition, row->comparison, row->key, row->values) == row->is_valid,
                      "%s %s", row->comparison, row->values);
        condition_free(&condition);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {numbers_and_dates_are_compared_exactly,
                                  texts_are_compared_completely,
                                  a_text_that_is_too_long_decides_nothing,
                                  only_a_small_network_is_not_public,
                                  each_key_has_the_value_that_the_manual_gives,
                                  an_absent_key_grants_no_more_than_on_minio,
                                  minio_has_one_set_of_tags_for_both_keys,
                                  a_key_needs_the_release_that_introduced_it,
                                  an_unsuitable_value_is_refused,
                                  NULL};
    Suite *suite = suite_create("condition");
    suite_case(suite, "condition", tests);
    return suite_run(suite);
}
