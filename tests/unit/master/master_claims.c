/*
 * Tests how policies use the claims of single sign-on, such as ${jwt:sub}.
 *
 * A session carries its claims as one percent-encoded word, such as "sub=ann&groups=a,b". A bare
 * '*' stands for values that were left out for lack of space, whereas %2A is a real star. If a
 * statement depends on an unknown or unsafe value, it is undecided: a Deny applies, and an Allow
 * does not.
 *
 * The macros of policy_fixture.h build JSON: ON() is a Resource, NOT_ON() a NotResource, TO() an
 * Action, and PROVIDED() a Condition.
 */
#include "master/buckets/claim_text.h"
#include "master/buckets/policy.h"
#include "tests/unit/policy_fixture.h"

/* A policy has either AWS's meaning or MinIO's. A row of a table may hold for both. */
enum dialect { AWS = 1, MINIO = 2 };

/* Whether a statement applies to a request. */
enum verdict { NO, UNDECIDED, YES };

static bool statement_applies(enum dialect dialect, const char *statement,
                              const struct policy_request *request)
{
    SCOPED_BUF text = {};
    add_policy(&text, statement);
    char why[POLICY_WHY];
    struct policy *policy =
        policy_parse_stored(text.data, dialect == MINIO ? DIALECT_MINIO : NULL, NULL, why);
    ck_assert_msg(policy, "%s", why);

    bool applies = policy_evaluate(policy, request) != POLICY_SILENT;
    policy_free(policy);
    return applies;
}

/* Tries a statement with these JSON members as a Deny and as an Allow. The request is a download of
 * `key`, or a listing of that prefix if the statement has a condition on s3:prefix. */
static enum verdict verdict(enum dialect dialect, const char *members, const char *claims,
                            const char *key)
{
    static const struct http_head head = {.query = ""};
    const struct policy_request request = {
        .account = "oidc:1",
        .claims = claims,
        .action = strstr(members, "s3:prefix") ? ACTION_ListBucket : ACTION_GetObject,
        .key = key,
        .len = strlen(key),
        .head = &head};

    SCOPED_BUF deny = {};
    buf_addf(&deny, DENY(TO("*") "%s"), members);
    bool deny_applies = statement_applies(dialect, deny.data, &request);

    SCOPED_BUF allow = {};
    buf_addf(&allow, ALLOW(TO("*") "%s"), members);
    bool allow_applies = statement_applies(dialect, allow.data, &request);

    if (allow_applies) {
        ck_assert_msg(deny_applies, "only an Allow applies: %s", members);
        return YES;
    }
    return deny_applies ? UNDECIDED : NO;
}

#define HOME    "b/${jwt:sub}/*"
#define IF(...) ON("*") PROVIDED(__VA_ARGS__)

TEST(a_claim_never_acts_as_a_pattern)
{
    static const struct {
        const char *name, *members, *claims, *key;
        enum verdict on_aws, on_minio;
    } rows[] = {
        {"the caller's folder", ON(HOME), "sub=ann", "/b/ann/x", .on_aws = YES, .on_minio = YES},
        {"a longer name", ON(HOME), "sub=ann", "/b/anna/x", .on_aws = NO, .on_minio = NO},
        {"every variable", ON("${jwt:preferred_username}/${jwt:email}/${jwt:sub}${aws:userid}"),
         "preferred_username=b&sub=s&email=a%40b", "/b/a@b/soidc:1", .on_aws = YES,
         .on_minio = YES},
        {"a star as text", ON(HOME), "sub=%2A", "/b/*/x", .on_aws = YES, .on_minio = YES},
        {"a star", ON(HOME), "sub=%2A", "/b/ann/x", .on_aws = NO, .on_minio = UNDECIDED},
        {"a question mark", ON(HOME), "sub=an%3F", "/b/ann/x", .on_aws = NO, .on_minio = UNDECIDED},
        {"a dollar as text", ON(HOME), "sub=pc%24", "/b/pc$/x", .on_aws = YES, .on_minio = YES},
        {"a dollar", ON(HOME), "sub=pc%24", "/b/pc/x", .on_aws = NO, .on_minio = NO},
        {"a variable", ON(HOME), "sub=${jwt:email}&email=a", "/b/a/x", .on_aws = UNDECIDED,
         .on_minio = UNDECIDED},
        /* The byte FE is how a parsed policy represents ${jwt:email}. */
        {"the internal mark of a variable", ON(HOME), "sub=%FE&email=a", "/b/a/x", .on_aws = NO,
         .on_minio = NO},
        {"a slash", ON(HOME), "sub=ann/a", "/b/ann/a/x", .on_aws = UNDECIDED,
         .on_minio = UNDECIDED},
        {"dots", ON(HOME), "sub=..", "/b/../x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"a NUL", ON(HOME), "sub=ann%00a", "/b/ann/x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"empty", ON("b/${jwt:sub}*"), "sub=", "/b/x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"left out", ON(HOME), "sub=*", "/b/*/x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"missing", ON(HOME), "email=ann", "/b/ann/x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"missing, in another bucket", ON(HOME), NULL, "/c/ann/x", .on_aws = NO, .on_minio = NO},
        {"missing, beside a match", ON(HOME "','arn:aws:s3:::b/all/*"), "", "/b/all/x",
         .on_aws = YES, .on_minio = YES},
        {"an exception", NOT_ON(HOME), "sub=ann", "/b/ann/x", .on_aws = NO, .on_minio = NO},
        {"no exception", NOT_ON(HOME), "sub=ann", "/b/bob/x", .on_aws = YES, .on_minio = YES},
        {"a missing exception", NOT_ON(HOME), "", "/c/x", .on_aws = UNDECIDED,
         .on_minio = UNDECIDED},
        {"a star as an exception", NOT_ON(HOME), "sub=%2A", "/b/bob/x", .on_aws = YES,
         .on_minio = UNDECIDED},
        {"a prefix", IF("StringLike", "s3:prefix", "${jwt:sub}/*"), "sub=a", "/b/a/", .on_aws = YES,
         .on_minio = YES},
        {"a star in a prefix", IF("StringLike", "s3:prefix", "${jwt:sub}/*"), "sub=%2A", "/b/a/",
         .on_aws = NO, .on_minio = UNDECIDED},
        {"an equal prefix", IF("StringEquals", "s3:prefix", "${jwt:sub}/"), "sub=%2A", "/b/*/",
         .on_aws = YES, .on_minio = YES},
        {"a missing prefix", IF("StringNotEquals", "s3:prefix", "${jwt:sub}/"), "", "/b/a/",
         .on_aws = UNDECIDED, .on_minio = UNDECIDED},
        {"a domain", IF("StringLike", "jwt:email", "*@b"), "email=a%40b", "/b/x", .on_aws = YES,
         .on_minio = YES},
        {"a star in a key", IF("StringLike", "jwt:sub", "a"), "sub=%2A", "/b/x", .on_aws = NO,
         .on_minio = NO},
        {"a slash in a key", IF("StringEquals", "jwt:groups", "/a"), "groups=/a", "/b/x",
         .on_aws = YES, .on_minio = YES},
        {"a comma in a group", IF("StringEquals", "jwt:groups", "a"), "groups=a%2Cb", "/b/x",
         .on_aws = NO, .on_minio = NO},
        {"case", IF("StringEqualsIgnoreCase", "jwt:preferred_username", "A"),
         "preferred_username=a", "/b/x", .on_aws = YES, .on_minio = YES},
        {"case outside of ASCII", IF("StringEqualsIgnoreCase", "jwt:sub", "\\u00c4"), "sub=%C3%A4",
         "/b/x", .on_aws = UNDECIDED, .on_minio = UNDECIDED},
    };

    FOR_EACH (row, rows) {
        ck_row(verdict(AWS, row->members, row->claims, row->key) == row->on_aws);
        ck_row(verdict(MINIO, row->members, row->claims, row->key) == row->on_minio);
    }
}

/* The verdict for each of the sets of groups in the function below. */
struct group_verdicts {
    enum verdict only_match, match_and_other, only_other, match_and_left_out, other_and_left_out,
        empty, absent;
};

/* The condition compares jwt:groups with "true", which serves as the name of a group, and is also
 * valid for the operator Null. */
static void assert_group_verdicts(enum dialect dialect, const char *comparison,
                                  struct group_verdicts expected)
{
    const struct {
        const char *claims;
        enum verdict verdict;
    } rows[] = {
        {"groups=true", expected.only_match},
        {"groups=b,true", expected.match_and_other},
        {"groups=b", expected.only_other},
        {"groups=true,*", expected.match_and_left_out},
        {"groups=b,*", expected.other_and_left_out},
        {"groups=", expected.empty},
        {"", expected.absent},
    };
    SCOPED_BUF members = {};
    buf_addf(&members, IF("%s", "jwt:groups", "true"), comparison);

    FOR_EACH (row, rows)
        ck_assert_msg(verdict(dialect, members.data, row->claims, "/b/x") == row->verdict,
                      "%s with '%s' on %s", comparison, row->claims,
                      dialect == AWS ? "AWS" : "MinIO");
}

TEST(groups_are_compared_as_a_set)
{
    static const struct {
        const char *comparison;
        unsigned dialects;
        struct group_verdicts expected;
    } rows[] = {
        {"StringEquals",
         AWS | MINIO,
         {.only_match = YES,
          .match_and_other = YES,
          .only_other = NO,
          .match_and_left_out = YES,
          .other_and_left_out = UNDECIDED,
          .empty = NO,
          .absent = UNDECIDED}},
        {"StringEqualsIfExists",
         AWS | MINIO,
         {.only_match = YES,
          .match_and_other = YES,
          .only_other = NO,
          .match_and_left_out = YES,
          .other_and_left_out = UNDECIDED,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
        {"ForAnyValue:StringLike",
         AWS | MINIO,
         {.only_match = YES,
          .match_and_other = YES,
          .only_other = NO,
          .match_and_left_out = YES,
          .other_and_left_out = UNDECIDED,
          .empty = NO,
          .absent = UNDECIDED}},
        {"ForAllValues:StringEquals",
         AWS | MINIO,
         {.only_match = YES,
          .match_and_other = NO,
          .only_other = NO,
          .match_and_left_out = UNDECIDED,
          .other_and_left_out = NO,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
        {"StringNotEquals",
         AWS | MINIO,
         {.only_match = NO,
          .match_and_other = NO,
          .only_other = YES,
          .match_and_left_out = NO,
          .other_and_left_out = UNDECIDED,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
        {"ForAnyValue:StringNotEquals",
         AWS,
         {.only_match = NO,
          .match_and_other = YES,
          .only_other = YES,
          .match_and_left_out = UNDECIDED,
          .other_and_left_out = YES,
          .empty = NO,
          .absent = UNDECIDED}},
        {"ForAnyValue:StringNotEquals",
         MINIO,
         {.only_match = NO,
          .match_and_other = NO,
          .only_other = YES,
          .match_and_left_out = NO,
          .other_and_left_out = UNDECIDED,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
        {"ForAllValues:StringNotLike",
         AWS,
         {.only_match = NO,
          .match_and_other = NO,
          .only_other = YES,
          .match_and_left_out = NO,
          .other_and_left_out = UNDECIDED,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
        {"ForAllValues:StringNotLike",
         MINIO,
         {.only_match = NO,
          .match_and_other = YES,
          .only_other = YES,
          .match_and_left_out = UNDECIDED,
          .other_and_left_out = YES,
          .empty = NO,
          .absent = UNDECIDED}},
        {"Null",
         AWS | MINIO,
         {.only_match = NO,
          .match_and_other = NO,
          .only_other = NO,
          .match_and_left_out = UNDECIDED,
          .other_and_left_out = UNDECIDED,
          .empty = UNDECIDED,
          .absent = UNDECIDED}},
    };

    FOR_EACH (row, rows) {
        if (row->dialects & AWS)
            assert_group_verdicts(AWS, row->comparison, row->expected);
        if (row->dialects & MINIO)
            assert_group_verdicts(MINIO, row->comparison, row->expected);
    }
}

TEST(a_value_that_does_not_fit_is_left_out)
{
    static const struct {
        size_t max_bytes;
        const char *text;
    } rows[] = {
        {8, ""},
        {9, "groups=*"},
        {15, "groups=b,*"},
        {16, "groups=a%26%2A,*"},
        {18, "groups=a%26%2A,b"},
    };
    SCOPED_BUF groups = {};
    buf_add(&groups, "a&*\0b", sizeof "a&*\0b"); /* The two groups "a&*" and "b". */

    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        claim_text_add(&text, CLAIM_GROUPS, &groups, row->max_bytes);
        ck_assert_str_eq(buf_text(&text), row->text);
    }
}

TEST(a_value_that_is_too_long_leaves_a_condition_undecided)
{
    const char *ends_in_0 = IF("StringLike", "jwt:sub", "*0");
    SCOPED_BUF claims = {};

    buf_addf(&claims, "sub=%0*d", CLAIM_VALUE_SIZE - 1, 0); /* The longest value, all zeros. */
    ck_assert_int_eq(verdict(AWS, ends_in_0, claims.data, "/b/x"), YES);

    buf_addc(&claims, '1');
    ck_assert_int_eq(verdict(AWS, ends_in_0, claims.data, "/b/x"), UNDECIDED);
}

int main(void)
{
    return run_tests();
}
