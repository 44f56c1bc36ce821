/*
 * The operators and keys of a policy's conditions, with AWS's meaning and with MinIO's.
 *
 * A request is written as "METHOD TARGET", followed by a line for each header, and JSON has single
 * quotes. A condition gives YES, NO or UNDECIDED, which lets a Deny apply but not an Allow.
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

#define YES       TRUTH_YES
#define NO        TRUTH_NO
#define UNDECIDED TRUTH_UNDECIDED

enum dialect { AWS, MINIO };

static bool parse(struct condition *condition, const char *comparison, const char *key,
                  const char *values)
{
    char why[POLICY_WHY];
    SCOPED_BUF text = {};
    buf_addc(&text, '[');
    add_json(&text, values);
    buf_addc(&text, ']');
    SCOPED_JSON *list = json_parse(text.data, text.len, NULL);
    return condition_parse(condition, comparison, key, list, why);
}

/* Evaluates the condition {comparison: {key: value}} for the request text `sent`, whose other facts
 * are in `request`. */
static enum truth evaluate(enum dialect dialect, const char *comparison, const char *key,
                           const char *value, const char *sent, struct policy_request request)
{
    struct condition condition = {.is_minio = dialect == MINIO, .is_stored = true};
    SCOPED_BUF quoted = {};
    buf_addf(&quoted, "'%s'", value);
    ck_assert_msg(parse(&condition, comparison, key, quoted.data), "%s %s", comparison, key);

    struct http_head head;
    SCOPED_BUF bytes = {};
    parse_request(&head, &bytes, sent);
    request.head = &head;
    request.key = head.path;
    request.len = head.path_len;
    request.tags_len = strlen(or_else(request.tags, ""));
    request.inherited_len = strlen(or_else(request.inherited_tags, ""));

    enum truth truth = condition_test(&condition, &request);
    condition_free(&condition);
    return truth;
}

static const struct policy_request listing = {.action = ACTION_ListBucket};

/* Each of these names follows "Numeric" or "Date" in an operator. The results are for a request
 * whose value is smaller than the policy's, equal to it, and so on. */
static const struct {
    const char *name;
    enum truth smaller, equal, greater, absent, malformed;
} orderings[] = {
    {"Equals", .smaller = NO, .equal = YES, .greater = NO, .absent = NO, .malformed = UNDECIDED},
    {"NotEquals", .smaller = YES, .equal = NO, .greater = YES, .absent = YES,
     .malformed = UNDECIDED},
    {"LessThan", .smaller = YES, .equal = NO, .greater = NO, .absent = NO, .malformed = UNDECIDED},
    {"LessThanEquals", .smaller = YES, .equal = YES, .greater = NO, .absent = NO,
     .malformed = UNDECIDED},
    {"GreaterThan", .smaller = NO, .equal = NO, .greater = YES, .absent = NO,
     .malformed = UNDECIDED},
    {"GreaterThanEquals", .smaller = NO, .equal = YES, .greater = YES, .absent = NO,
     .malformed = UNDECIDED},
    {"LessThanIfExists", .smaller = YES, .equal = NO, .greater = NO, .absent = YES,
     .malformed = UNDECIDED}};

/* Compares the max-keys of the listing `sent` with 10. */
static enum truth compare_max_keys_with_10(const char *ordering, const char *sent)
{
    char comparison[40];
    (void)snprintf(comparison, sizeof comparison, "Numeric%s", ordering);
    return evaluate(AWS, comparison, "s3:max-keys", "10", sent, listing);
}

TEST(numbers_are_compared_by_value)
{
    FOR_EACH (row, orderings) {
        ck_row(compare_max_keys_with_10(row->name, "GET /b/?max-keys=9") == row->smaller);
        ck_row(compare_max_keys_with_10(row->name, "GET /b/?max-keys=010") == row->equal);
        ck_row(compare_max_keys_with_10(row->name, "GET /b/?max-keys=11") == row->greater);
        ck_row(compare_max_keys_with_10(row->name, "GET /b/") == row->absent);
        ck_row(compare_max_keys_with_10(row->name, "GET /b/?max-keys=10x") == row->malformed);
    }
}

static enum truth compare_clock_with(const char *ordering, const char *date)
{
    char comparison[40];
    (void)snprintf(comparison, sizeof comparison, "Date%s", ordering);
    return evaluate(AWS, comparison, "aws:CurrentTime", date, GET, listing);
}

/* The fake clock is in the first second of 2027. */
TEST(dates_are_compared_to_the_second)
{
    FOR_EACH (row, orderings) {
        ck_row(compare_clock_with(row->name, "2027-01-01T00:00:01Z") == row->smaller);
        ck_row(compare_clock_with(row->name, "2027-01-01T01:00:00+01:00") == row->equal);
        ck_row(compare_clock_with(row->name, "2026-12-31T23:59:59Z") == row->greater);
    }
}

/* The list ends with NULL. */
static bool list_has(const char *const *list, const char *text)
{
    for (; *list; list++)
        if (strcmp(*list, text) == 0)
            return true;
    return false;
}

/* Each row is a condition on s3:delimiter. It must hold for the delimiters that the row lists, and
 * for none of the others. "ab','" is a list of the two values "ab" and "". ${*} is a literal star,
 * and both variables stand for the account "a*". */
TEST(texts_are_compared_completely)
{
    static const struct {
        const char *delimiter, *sent;
    } requests[] = {
        {"a*", "GET /b/?delimiter=a*"}, {"A*", "GET /b/?delimiter=A*"},
        {"ab", "GET /b/?delimiter=ab"}, {"a*%00", "GET /b/?delimiter=a*%00"},
        {"", "GET /b/?delimiter="},     {ABSENT, "GET /b/"},
    };
    static const struct {
        const char *comparison, *value;
        const char *holds_for[ROW_COUNT(requests) + 1];
    } rows[] = {
        {"StringEquals", "a*", .holds_for = {"a*"}},
        {"StringEquals", "a${*}", .holds_for = {"a*"}},
        {"StringEquals", "${aws:username}", .holds_for = {"a*"}},
        {"StringEquals", "ab','", .holds_for = {"ab", ""}},
        {"StringEqualsIfExists", "a*", .holds_for = {"a*", ABSENT}},
        {"StringNotEquals", "a*", .holds_for = {"A*", "ab", "a*%00", "", ABSENT}},
        {"StringNotEquals", "ab','", .holds_for = {"a*", "A*", "a*%00", ABSENT}},
        {"StringEqualsIgnoreCase", "a*", .holds_for = {"a*", "A*"}},
        {"StringNotEqualsIgnoreCase", "a*", .holds_for = {"ab", "a*%00", "", ABSENT}},
        {"StringLike", "a*", .holds_for = {"a*", "ab", "a*%00"}},
        {"StringLike", "a${*}", .holds_for = {"a*"}},
        {"StringLike", "${aws:userid}", .holds_for = {"a*"}},
        {"StringNotLike", "a*", .holds_for = {"A*", "", ABSENT}},
        {"Null", "TRUE", .holds_for = {ABSENT}},
        {"Null", "false", .holds_for = {"a*", "A*", "ab", "a*%00", ""}},
    };

    const struct policy_request request = {
        .action = ACTION_ListBucket, .account = "a*", .own_name = "ab"};
    FOR_EACH (row, rows) {
        FOR_EACH (each, requests) {
            enum truth expected = list_has(row->holds_for, each->delimiter) ? YES : NO;
            enum truth result =
                evaluate(AWS, row->comparison, "s3:delimiter", row->value, each->sent, request);
            ck_assert_msg(result == expected, "%s %s: %s", row->comparison, row->value, each->sent);
        }
    }
}

TEST(a_variable_without_a_value_leaves_the_condition_undecided)
{
    /* The listing is anonymous, so it has no user name. */
    ck_assert(evaluate(AWS, "StringNotEquals", "s3:prefix", "${aws:username}", GET, listing) ==
              UNDECIDED);
}

/* The request does not use TLS, and creates no object. */
TEST(a_boolean_is_compared_in_any_letter_case)
{
    ck_assert(evaluate(AWS, "Bool", "aws:SecureTransport", "False", GET, listing) == YES);
    ck_assert(evaluate(AWS, "Bool", "s3:ObjectCreationOperation", "true", GET, listing) == NO);
}

TEST(a_header_of_more_than_4095_bytes_leaves_the_condition_undecided)
{
    SCOPED_BUF sent = {};
    buf_addf(&sent, GET "\nReferer: %04095d", 0);
    ck_assert(evaluate(AWS, "StringLike", "aws:Referer", "0*", sent.data, listing) == YES);

    buf_addc(&sent, '0');
    ck_assert(evaluate(AWS, "StringLike", "aws:Referer", "0*", sent.data, listing) == UNDECIDED);
}

TEST(special_characters_in_the_value_of_a_variable_are_escaped)
{
    const char *user_name = "$?";
    const char *no_claims = NULL;
    SCOPED_BUF pattern = {};
    variables_mark(&pattern, "a/${aws:username}/${aws:userid}");

    char space[EXPANDED_MAX];
    const char *expanded =
        variables_expand(pattern.data, user_name, no_claims, EXPAND_PATTERN, space);

    ck_assert_str_eq(expanded, "a/${$}${?}/${$}${?}");
}

TEST(an_expansion_fails_if_the_escaped_text_does_not_fit)
{
    const char *user_name = "**";
    const char *no_claims = NULL;
    const int escaped_len = (int)strlen("${*}${*}");
    SCOPED_BUF pattern = {};
    buf_addf(&pattern, "%0*d", EXPANDED_MAX - escaped_len, 0); /* The final NUL will not fit. */
    variables_mark(&pattern, "${aws:username}");

    char space[EXPANDED_MAX];
    const char *expanded =
        variables_expand(pattern.data, user_name, no_claims, EXPAND_PATTERN, space);

    ck_assert_ptr_null(expanded);
}

/* A condition keeps a policy from being public only if none of its networks is larger than a /8, or
 * a /32 in IPv6. */
TEST(only_a_small_network_is_not_public)
{
    static const struct {
        const char *networks;
        bool is_small;
    } rows[] = {{"'10.0.0.0/8'", true},
                {"'10.0.0.0/7'", false},
                {"'2001:db8::/32'", true},
                {"'2001:db8::/31'", false},
                {"'10.0.0.1','0.0.0.0/0'", false}};

    FOR_EACH (row, rows) {
        struct condition condition = {};
        ck_assert_msg(parse(&condition, "IpAddress", "aws:SourceIp", row->networks), "%s",
                      row->networks);
        ck_assert_msg(condition_limits_network(&condition) == row->is_small, "%s", row->networks);
        condition_free(&condition);
    }
}

TEST(a_link_local_peer_matches_with_or_without_its_interface)
{
    static const char *const peers[] = {"[fe80::1]:80", "[fe80::1%eth0]:80"};

    FOR_EACH (peer, peers) {
        const struct policy_request request = {.peer = *peer};
        ck_assert(evaluate(AWS, "IpAddress", "aws:SourceIp", "fe80::1", GET, request) == YES);
        ck_assert(evaluate(AWS, "NotIpAddress", "aws:SourceIp", "fe80::2", GET, request) == YES);
    }
}

/* A row gives the value that a condition key has for a request. ABSENT means that the request lacks
 * the key, and UNKNOWN that a condition on the key is undecided. */
TEST(each_key_has_the_value_that_the_manual_gives)
{
    /* The ways in which a request was signed. */
    static const struct signer signed_header = {.date = "20261231T235900Z"};
    static const struct signer signed_url = {.in_url = true, .date = "20261231T235900Z"};
    static const struct signer future_url = {.in_url = true, .date = "20270101T000100Z"};
    static const struct signer undated_url = {.in_url = true};
    static const struct signer version2_url = {.in_url = true, .version2 = true};
    static const struct signer lasting_link = {.in_url = true, .version2 = true, .is_link = true};

    static const struct {
        const char *key, *value, *sent;
        struct policy_request request; /* The default action is s3:GetObject. */
    } rows[] = {
        {"aws:SecureTransport", "true", GET, {.secure = true}},
        {"aws:Referer", "r", GET "\nReferer: r", {.native = true}},
        {"aws:UserAgent", "u", GET "\nUser-Agent: u", {.native = true}},
        {"aws:EpochTime", "1798761600", GET, {0}},

        /* Only a listing has these keys. */
        {"s3:prefix", "a/b", "GET /b/a/b", {.action = ACTION_ListBucketVersions}},
        {"s3:prefix", "", "GET /b/?prefix=", {.action = ACTION_ListBucket}},
        {"s3:prefix", ABSENT, "GET /b/", {.action = ACTION_ListBucket}},
        {"s3:prefix", ABSENT, GET "?prefix=k", {0}},
        {"s3:delimiter", ABSENT, "GET /b/?delimiter=/", {.action = ACTION_GetBucketAcl}},
        {"s3:max-keys",
         ABSENT,
         "GET /b/?max-keys=1",
         {.action = ACTION_ListBucket, .native = true}},

        /* These keys come from S3's headers. */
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
        {"s3:x-amz-copy-source", "b/a b+c", PUT "\nx-amz-copy-source: b%2Fa+b%2Bc", {0}},
        {"s3:x-amz-copy-source", "b/a b", PUT "\nx-amz-copy-source: b%2Fa+b?versionId=/", {0}},
        {"s3:x-amz-copy-source", "b/a+b", PUT "\nx-amz-copy-source: b/a+b", {0}},
        {"s3:x-amz-copy-source", "b/a+b", PUT "\nx-amz-copy-source: /b%2Fa+b", {0}},
        {"s3:x-amz-copy-source", UNKNOWN, COPY "%zz", {0}},
        {"s3:x-amz-copy-source", "b/old", PUT "?from=/b/old", {.native = true}},
        {"s3:x-amz-copy-source", ABSENT, PUT "?from=/b/old", {0}},
        {"s3:x-amz-copy-source", ABSENT, COPY, {.native = true}},

        /* The tag that the request gives to the object. */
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

        /* The tag that the object already has. `.tags` is NULL if its tags are not known. */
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

        /* The caller, and its signature. */
        {"aws:PrincipalType", "User", GET, {.account = "ann", .is_service = true}},
        {"aws:PrincipalType", "AssumedRole", GET, {.account = "ann", .is_session = true}},
        {"aws:username", "ann", GET, {.account = "ann", .own_name = "job"}},
        {"aws:userid", "ann", GET, {.account = "ann", .own_name = "job"}},
        /* The age is in milliseconds, and `signed_url` dates from 60.5 seconds before the fake
           clock. */
        {"s3:signatureAge", "60500", GET, {.signer = &signed_url}},
        {"s3:signatureAge", "0", GET, {.signer = &future_url}},
        {"s3:signatureAge", UNKNOWN, GET, {.signer = &undated_url}},
        {"s3:signatureAge", ABSENT, GET, {.signer = &signed_header}},
        {"s3:signatureAge", ABSENT, GET, {.signer = &version2_url}},
        {"s3:signatureAge", UNKNOWN, GET, {.signer = &lasting_link}},
        {"s3:signatureversion", "AWS", GET, {.account = "ann", .signer = &version2_url}},
        {"s3:signatureversion", "AWS4-HMAC-SHA256", GET, {.account = "ann", .signer = &signed_url}},
        {"s3:signatureversion",
         "AWS4-HMAC-SHA256",
         GET "\nAuthorization: AWS4-HMAC-SHA256 x",
         {.account = "ann"}},
        {"s3:signatureversion", ABSENT, GET "\nAuthorization: Basic x", {.account = "ann"}},
        {"s3:signatureversion", ABSENT, GET, {.signer = &signed_header}},
        {"s3:authType", "REST-HEADER", GET, {.account = "ann"}},
        {"s3:authType", "REST-HEADER", GET, {.account = "ann", .signer = &signed_header}},
        {"s3:authType", "REST-QUERY-STRING", GET, {.account = "ann", .signer = &signed_url}},
        {"s3:authType", "POST", PUT, {.account = "ann", .is_form = true}},

        /* Versions, and other details of the operation. */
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
        bool is_as_expected;
        if (strcmp(row->value, ABSENT) == 0)
            is_as_expected =
                evaluate(AWS, "Null", row->key, "true", row->sent, row->request) == YES;
        else if (strcmp(row->value, UNKNOWN) == 0)
            is_as_expected = evaluate(AWS, "StringEquals", row->key, row->value, row->sent,
                                      row->request) == UNDECIDED;
        else
            is_as_expected =
                evaluate(AWS, "StringEquals", row->key, row->value, row->sent, row->request) == YES;

        ck_assert_msg(is_as_expected, "row %td: %s is not %s", row - rows, row->key, row->value);
    }
}

TEST(a_lasting_link_has_the_principal_type_of_its_creator)
{
    const struct policy_request service = {.account = "ann", .is_service = true};
    struct policy_request link = service;
    link.signer = &(struct signer){.is_link = true};

    ck_assert_int_eq(evaluate(MINIO, "StringEquals", "aws:PrincipalType", "User", GET, link), YES);
    ck_assert_int_eq(evaluate(MINIO, "StringEquals", "aws:PrincipalType", "User", GET, service),
                     NO);
}

/* The request is a listing that has only a delimiter. The conditions have MinIO's meaning. */
TEST(an_absent_key_grants_no_more_than_on_minio)
{
    static const struct {
        const char *comparison, *key, *value;
        enum truth result;
    } rows[] = {
        {"StringLike", "aws:Referer", "*", UNDECIDED},
        {"StringLike", "aws:Referer", "a*", NO},
        {"StringNotLike", "aws:Referer", "a*", YES},
        {"Null", "aws:UserAgent", "true", UNDECIDED},
        {"Null", "s3:versionid", "true", NO},
        {"StringEquals", "s3:versionid", "", YES},
        {"StringEquals", "s3:prefix", "", NO},
        {"StringNotEquals", "s3:prefix", "a", YES},
        {"NumericNotEquals", "s3:max-keys", "1", UNDECIDED},
        {"NumericNotEquals", "s3:signatureAge", "1", NO},
        {"NumericLessThanIfExists", "s3:max-keys", "1", YES},
        {"ForAllValues:NumericEquals", "s3:max-keys", "1", NO},
        {"ForAllValues:StringEquals", "s3:prefix", "a", YES},
        {"ForAllValues:StringNotEquals", "s3:prefix", "a", NO},
        {"ForAllValues:StringEquals", "s3:delimiter", "a", NO},
        {"ForAllValues:StringEquals", SENT_TAG, "a", YES},
        {"ForAnyValue:StringEquals", "s3:prefix", "a", NO},
    };

    FOR_EACH (row, rows) {
        enum truth result =
            evaluate(MINIO, row->comparison, row->key, row->value, "GET /b/?delimiter=/", listing);
        ck_assert_msg(result == row->result, "%s %s %s", row->comparison, row->key, row->value);
    }
}

TEST(minio_has_one_set_of_tags_for_both_keys)
{
    static const struct {
        const char *name;
        const char *sent;
        struct policy_request request;
        enum truth stored_is_red, sent_is_red; /* The results for STORED_TAG and for SENT_TAG. */
    } rows[] = {
        {"a download", GET, {.tags = "team=red"}, .stored_is_red = YES, .sent_is_red = UNDECIDED},
        {"a download that sends the tag",
         GET RED,
         {.tags = "team=blue"},
         .stored_is_red = NO,
         .sent_is_red = UNDECIDED},
        {"unknown tags", GET, {0}, .stored_is_red = UNDECIDED, .sent_is_red = UNDECIDED},
        {"a version",
         GET,
         {.action = ACTION_GetObjectVersion, .tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = UNDECIDED},
        {"reading tags",
         GET,
         {.action = ACTION_GetObjectTagging, .tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = UNDECIDED},
        {"deleting tags",
         GET,
         {.action = ACTION_DeleteObjectTagging, .tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = UNDECIDED},
        {"reading a lock",
         GET,
         {.action = ACTION_GetObjectRetention, .tags = "team=red"},
         .stored_is_red = UNDECIDED,
         .sent_is_red = NO},
        {"an upload",
         PUT RED,
         {.action = ACTION_PutObject},
         .stored_is_red = UNDECIDED,
         .sent_is_red = YES},
        {"an upload without tags",
         PUT,
         {.action = ACTION_PutObject},
         .stored_is_red = NO,
         .sent_is_red = NO},
        {"an upload's tags",
         PUT RED,
         {.action = ACTION_PutObjectTagging, .moves_tags = true, .tags = ""},
         .stored_is_red = UNDECIDED,
         .sent_is_red = YES},
        {"before the new tags",
         PUT "?tagging",
         {.action = ACTION_PutObjectVersionTagging, .tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = UNDECIDED},
        {"new tags",
         PUT "?tagging",
         {.action = ACTION_PutObjectTagging, .new_tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = YES},
        {"other new tags",
         PUT "?tagging" RED,
         {.action = ACTION_PutObjectTagging, .new_tags = ""},
         .stored_is_red = NO,
         .sent_is_red = NO},
        {"a copy",
         COPY,
         {.tags = "team=red"},
         .stored_is_red = UNDECIDED,
         .sent_is_red = UNDECIDED},
        {"a copy that sends the tag",
         COPY RED,
         {.tags = "team=red"},
         .stored_is_red = YES,
         .sent_is_red = UNDECIDED},
        {"a copy that claims the tag",
         COPY RED,
         {.tags = ""},
         .stored_is_red = UNDECIDED,
         .sent_is_red = UNDECIDED},
        {"a native copy",
         PUT "?from=/b/old" RED,
         {.native = true, .tags = "team=red"},
         .stored_is_red = UNDECIDED,
         .sent_is_red = UNDECIDED},
    };

    FOR_EACH (row, rows) {
        enum truth stored =
            evaluate(MINIO, "StringEquals", STORED_TAG, "red", row->sent, row->request);
        ck_row(stored == row->stored_is_red);

        enum truth sent = evaluate(MINIO, "StringEquals", SENT_TAG, "red", row->sent, row->request);
        ck_row(sent == row->sent_is_red);
    }
}

static void assert_since_1_4(const char *key, bool expected)
{
    struct condition condition = {};
    ck_assert_msg(parse(&condition, "Null", key, "true"), "%s", key);
    ck_assert_msg(condition.is_since_1_4 == expected, "%s", key);
    condition_free(&condition);
}

/* A stored condition with an original key must grant no more than it did in release 1.3.0. */
TEST(the_original_keys_are_told_from_the_later_ones)
{
    static const char *const original_keys[] = {
        "aws:SourceIp",        "aws:SecureTransport",  "aws:Referer", "aws:UserAgent",
        "s3:prefix",           "s3:delimiter",         "s3:max-keys", "s3:x-amz-acl",
        "s3:x-amz-grant-read", "s3:x-amz-copy-source", SENT_TAG,      STORED_TAG};
    FOR_EACH (key, original_keys)
        assert_since_1_4(*key, false);

    static const char *const keys_of_1_4[] = {"aws:PrincipalType",
                                              "aws:username",
                                              "aws:userid",
                                              "aws:CurrentTime",
                                              "aws:EpochTime",
                                              "s3:signatureAge",
                                              "s3:signatureversion",
                                              "s3:authType",
                                              "s3:versionid",
                                              "s3:x-amz-storage-class",
                                              "s3:x-amz-content-sha256"};
    FOR_EACH (key, keys_of_1_4)
        assert_since_1_4(*key, true);

    static const char *const keys_of_1_5[] = {"s3:if-match", "s3:if-none-match",
                                              "s3:ObjectCreationOperation",
                                              "s3:x-amz-server-side-encryption-customer-algorithm"};
    FOR_EACH (key, keys_of_1_5)
        assert_since_1_4(*key, true);
}

TEST(an_unsuitable_value_is_refused)
{
    static const struct {
        const char *comparison, *key, *values;
        bool is_valid;
    } rows[] = {
        {"NumericEquals", "aws:EpochTime", "0,'1'", .is_valid = true},
        {"NumericNotEquals", "s3:max-keys", "1,2", .is_valid = true},
        /* An ordering operator accepts only one value. */
        {"NumericLessThanEquals", "s3:max-keys", "1,2", .is_valid = false},
        {"DateGreaterThanEquals", "aws:CurrentTime",
         "'2027-01-01T00:00:00Z','2028-01-01T00:00:00Z'", .is_valid = false},
        /* A number consists only of digits. */
        {"NumericEquals", "s3:max-keys", "-1", .is_valid = false},
        {"NumericEquals", "s3:max-keys", "''", .is_valid = false},
        {"NumericEquals", "s3:max-keys", "'1x',1", .is_valid = false},
        /* A prefix is not a number. */
        {"NumericEquals", "s3:prefix", "1", .is_valid = false},
        /* This test parses as for a bucket policy, which may have no variables here. */
        {"StringEquals", "s3:prefix", "'a','${aws:username}'", .is_valid = false},
        /* The first operator does not exist, and the second does not suit this key. */
        {"StringEqualsAlways", "s3:prefix", "'a'", .is_valid = false},
        {"ForAllValues:StringEquals", "s3:prefix", "'a'", .is_valid = false},
    };

    FOR_EACH (row, rows) {
        struct condition condition = {};
        ck_assert_msg(parse(&condition, row->comparison, row->key, row->values) == row->is_valid,
                      "%s %s", row->comparison, row->values);
        condition_free(&condition);
    }
}

int main(void)
{
    return run_tests();
}
