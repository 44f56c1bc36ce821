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

/* Returns 'y' if a statement with these members applies, 'n' if it does not, and '?' if it applies
 * only as a Deny. '!' would mean that it applies only as an Allow, which must never happen. */
static char verdict(bool is_minio, const char *members, const char *claims, const char *key)
{
    static const struct http_head head = {.query = ""};
    const struct policy_request request = {
        .account = "oidc:1",
        .claims = claims,
        .action = strstr(members, "s3:prefix") ? ACTION_ListBucket : ACTION_GetObject,
        .key = key,
        .len = strlen(key),
        .head = &head};
    unsigned applies = 0;
    for (unsigned allows = 0; allows < 2; allows++) {
        char why[POLICY_WHY];
        SCOPED_BUF statement = BUF_INIT, text = BUF_INIT;
        buf_addf(&statement, allows ? ALLOW(TO("*") "%s") : DENY(TO("*") "%s"), members);
        struct policy *policy = policy_parse_stored(add_policy(&text, statement.data),
                                                    is_minio ? DIALECT_MINIO : NULL, NULL, why);
        ck_assert_msg(policy, "%s", why);
        applies |= (unsigned)(policy_evaluate(policy, &request) != POLICY_SILENT) << allows;
        policy_free(policy);
    }
    return "n?!y"[applies];
}

#define HOME    "b/${jwt:sub}/*"
#define IF(...) ON("*") PROVIDED(__VA_ARGS__)

START_TEST(a_claim_never_acts_as_a_pattern)
{
    static const struct {
        const char *name, *members, *claims, *key;
        const char *results; /* AWS's meaning, and then MinIO's. */
    } rows[] = {
        {"the own folder", ON(HOME), "sub=ann", "/b/ann/x", "yy"},
        {"a longer name", ON(HOME), "sub=ann", "/b/anna/x", "nn"},
        {"every variable", ON("${jwt:preferred_username}/${jwt:email}/${jwt:sub}${aws:userid}"),
         "preferred_username=b&sub=s&email=a%40b", "/b/a@b/soidc:1", "yy"},
        {"a star as text", ON(HOME), "sub=%2A", "/b/*/x", "yy"},
        {"a star", ON(HOME), "sub=%2A", "/b/ann/x", "n?"},
        {"a question mark", ON(HOME), "sub=an%3F", "/b/ann/x", "n?"},
        {"a dollar as text", ON(HOME), "sub=pc%24", "/b/pc$/x", "yy"},
        {"a dollar", ON(HOME), "sub=pc%24", "/b/pc/x", "nn"},
        {"a variable", ON(HOME), "sub=${jwt:email}&email=a", "/b/a/x", "??"},
        /* The byte FE is how a parsed policy represents ${jwt:email}. */
        {"a mark", ON(HOME), "sub=%FE&email=a", "/b/a/x", "nn"},
        {"a slash", ON(HOME), "sub=ann/a", "/b/ann/a/x", "??"},
        {"dots", ON(HOME), "sub=..", "/b/../x", "??"},
        {"a NUL", ON(HOME), "sub=ann%00a", "/b/ann/x", "??"},
        {"empty", ON("b/${jwt:sub}*"), "sub=", "/b/x", "??"},
        {"left out", ON(HOME), "sub=*", "/b/*/x", "??"},
        {"missing", ON(HOME), "email=ann", "/b/ann/x", "??"},
        {"missing, in another bucket", ON(HOME), NULL, "/c/ann/x", "nn"},
        {"missing, beside a match", ON(HOME "','arn:aws:s3:::b/all/*"), "", "/b/all/x", "yy"},
        {"an exception", NOT_ON(HOME), "sub=ann", "/b/ann/x", "nn"},
        {"no exception", NOT_ON(HOME), "sub=ann", "/b/bob/x", "yy"},
        {"a missing exception", NOT_ON(HOME), "", "/c/x", "??"},
        {"a star as an exception", NOT_ON(HOME), "sub=%2A", "/b/bob/x", "y?"},
        {"a prefix", IF("StringLike", "s3:prefix", "${jwt:sub}/*"), "sub=a", "/b/a/", "yy"},
        {"a star in a prefix", IF("StringLike", "s3:prefix", "${jwt:sub}/*"), "sub=%2A", "/b/a/",
         "n?"},
        {"an equal prefix", IF("StringEquals", "s3:prefix", "${jwt:sub}/"), "sub=%2A", "/b/*/",
         "yy"},
        {"a missing prefix", IF("StringNotEquals", "s3:prefix", "${jwt:sub}/"), "", "/b/a/", "??"},
        {"a domain", IF("StringLike", "jwt:email", "*@b"), "email=a%40b", "/b/x", "yy"},
        {"a star in a key", IF("StringLike", "jwt:sub", "a"), "sub=%2A", "/b/x", "nn"},
        {"a slash in a key", IF("StringEquals", "jwt:groups", "/a"), "groups=/a", "/b/x", "yy"},
        {"a comma in a group", IF("StringEquals", "jwt:groups", "a"), "groups=a%2Cb", "/b/x", "nn"},
        {"case", IF("StringEqualsIgnoreCase", "jwt:preferred_username", "A"),
         "preferred_username=a", "/b/x", "yy"},
        {"case outside of ASCII", IF("StringEqualsIgnoreCase", "jwt:sub", "\\u00c4"), "sub=%C3%A4",
         "/b/x", "??"},
    };

    FOR_EACH (row, rows)
        for (int is_minio = 0; is_minio < 2; is_minio++)
            ck_row(verdict(is_minio, row->members, row->claims, row->key) ==
                   row->results[is_minio]);
}
END_TEST

/* Each row is an operator that compares jwt:groups with "true", which serves as the name of a
 * group, and is also valid for Null. The results have one verdict for each item of `claims`. */
START_TEST(groups_are_compared_as_a_set)
{
    static const char *const claims[] = {
        "groups=true", "groups=b,true", "groups=b", "groups=true,*", "groups=b,*", "groups=", ""};
    static const struct {
        const char *name, *on_aws, *on_minio;
    } rows[] = {
        {"StringEquals", "yyny?n?", "yyny?n?"},
        {"StringEqualsIfExists", "yyny???", "yyny???"},
        {"ForAnyValue:StringLike", "yyny?n?", "yyny?n?"},
        {"ForAllValues:StringEquals", "ynn?n??", "ynn?n??"},
        {"StringNotEquals", "nnyn???", "nnyn???"},
        {"ForAnyValue:StringNotEquals", "nyy?yn?", "nnyn???"},
        {"ForAllValues:StringNotLike", "nnyn???", "nyy?yn?"},
        {"Null", "nnn????", "nnn????"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF members = BUF_INIT;
        buf_addf(&members, IF("%s", "jwt:groups", "true"), row->name);
        for (size_t i = 0; row->on_aws[i]; i++) {
            ck_row(verdict(false, members.data, claims[i], "/b/x") == row->on_aws[i]);
            ck_row(verdict(true, members.data, claims[i], "/b/x") == row->on_minio[i]);
        }
    }
}
END_TEST

/* The groups are "a&*" and "b". A row's name is the text that results if it may have `max`
 * bytes. */
START_TEST(a_value_that_does_not_fit_is_left_out)
{
    static const struct {
        const char *name;
        size_t max;
    } rows[] = {{"", 8},
                {"groups=*", 9},
                {"groups=b,*", 15},
                {"groups=a%26%2A,*", 16},
                {"groups=a%26%2A,b", 18}};

    SCOPED_BUF values = BUF_INIT, longest = BUF_INIT;
    buf_add(&values, "a&*\0b", sizeof "a&*\0b");
    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT;
        claim_text_add(&text, CLAIM_GROUPS, &values, row->max);
        ck_assert_str_eq(buf_text(&text), row->name);
    }

    /* The longest value is compared, and one more byte leaves the result unknown. */
    buf_addf(&longest, "sub=%0*d", CLAIM_VALUE_SIZE - 1, 0);
    ck_assert(verdict(false, IF("StringLike", "jwt:sub", "*0"), longest.data, "/b/x") == 'y');
    buf_addc(&longest, '1');
    ck_assert(verdict(false, IF("StringLike", "jwt:sub", "*0"), longest.data, "/b/x") == '?');
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_claim_never_acts_as_a_pattern, groups_are_compared_as_a_set,
                                  a_value_that_does_not_fit_is_left_out, NULL};
    Suite *suite = suite_create("claims");
    suite_case(suite, "claims", tests);
    return suite_run(suite);
}
