/*
 * How `larder bucket --public` reads and changes a policy that other clients may have written.
 *
 * To open a bucket is to let everyone download every object. To close it is to take downloads and
 * listings out of the statements for everyone. The macros build JSON with single quotes. For
 * example, ALLOW(ANYONE TO("GetObject") ON("b/a")) allows everyone to download the object "a" in
 * the bucket "b", and PROVIDED(operator, key, value) adds a condition.
 */
#include "common/base/json.h"
#include "tests/unit/policy_fixture.h"
#include "tools/larder/api/buckets/public_policy.h"
#include "tools/larder/import/users_canonical.h"

#define OBJECTS   ON("b/*")
#define DOWNLOADS TO("GetObject") OBJECTS
#define OPEN      ALLOW(ANYONE DOWNLOADS)
#define OWN_ID    ",'Sid':'LarderPublicDownloads'"
#define OWN       ALLOW(OWN_ID ",'Principal':'*'" DOWNLOADS) /* The statement that larder adds. */
#define IF_LOCAL  PROVIDED("IpAddress", "aws:SourceIp", "10.0.0.1")

static struct json *parse(const char *statements)
{
    SCOPED_BUF text = BUF_INIT;
    add_policy(&text, statements);
    struct json *policy = json_parse(text.data, text.len, NULL);
    ck_assert_msg(policy, "%s", statements);
    return policy;
}

/* Opens (`on`) or closes the bucket, and checks that the policy then has the statements `to`. */
static void expect_change(const char *name, const struct json *policy, bool on, const char *to)
{
    SCOPED_BUF out = BUF_INIT, wanted = BUF_INIT;
    public_policy_write(&out, policy, "b", on);
    ck_assert_msg(*to ? users_canonical_equal(buf_text(&out), add_policy(&wanted, to)) : !out.len,
                  "%s: %s", name, buf_text(&out));
}

START_TEST(public_downloads_are_recognized_and_closed)
{
    static const struct {
        const char *name, *statements;
        bool is_public;
        const char *closed; /* The statements after closing, or NULL if nothing changes. */
    } rows[] = {
        {"larder's own", OWN, true, ""},
        {"another spelling",
         ALLOW(",'Principal':{'CanonicalUser':'*'},'Action':'S3:getobject*'" ON("b*")), true, ""},
        {"mc's downloads",
         ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucket" AND "ListBucketVersions") ON("b"))
             OPEN,
         true, ""},
        {"mc's folder",
         ALLOW(ANYONE TO("ListBucket") ON("b") PROVIDED("StringEquals", "s3:prefix", "a"))
             ALLOW(ANYONE TO("GetObject") ON("b/a*")),
         false, ""},
        {"mc's uploads",
         ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucket" AND "ListBucketMultipartUploads")
                   ON("b")),
         false, ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucketMultipartUploads") ON("b"))},
        {"a user's uploads",
         ALLOW(ANYONE TO("GetBucketLocation") ON("b")) ALLOW(USER("ann") TO("*") OBJECTS), false,
         ALLOW(USER("ann") TO("*") OBJECTS)},
        {"some objects", ALLOW(ANYONE TO("GetObject") ON("b/*.jpg")), false, ""},
        {"a wide wildcard", ALLOW(ANYONE TO("Get*") OBJECTS), true, NULL},
        {"only the bucket", ALLOW(ANYONE TO("*") ON("b")), false, NULL},
        {"only uploads", ALLOW(ANYONE TO("PutObject") OBJECTS), false, NULL},
        {"all but uploads", ALLOW(ANYONE NOT_TO("Put*") OBJECTS), true, NULL},
        {"all but downloads", ALLOW(ANYONE NOT_TO("Get*") OBJECTS), false, NULL},
        {"also a user", ALLOW(",'Principal':{'AWS':['ann','*']}" DOWNLOADS), true, NULL},
        {"a condition", ALLOW(ANYONE DOWNLOADS IF_LOCAL), false, NULL},
        {"anonymous clients", ALLOW(ANYONE DOWNLOADS WHEN(IS_UNSIGNED)), true, ""},
        {"users", ALLOW(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:PrincipalType", "User")),
         false, NULL},
        {"signed requests",
         ALLOW(ANYONE DOWNLOADS PROVIDED("StringNotEquals", "aws:PrincipalType", "Anonymous")),
         false, NULL},
        {"another key",
         ALLOW(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:username", "Anonymous")), false,
         NULL},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *policy = parse(row->statements);
        SCOPED_BUF opened = BUF_INIT;
        ck_assert_msg(public_policy_read(policy) == row->is_public &&
                          public_policy_can_close(policy) == (row->closed != NULL) &&
                          !public_policy_has_deny(policy),
                      "%s", row->name);
        expect_change(row->name, policy, false, or_else(row->closed, row->statements));
        buf_addf(&opened, "%s%s", row->statements, row->is_public ? "" : OWN);
        expect_change(row->name, policy, true, opened.data);
    }

    /* The new statement gets no Sid if another statement has larder's. */
    SCOPED_JSON *edited = parse(DENY(OWN_ID USER("ann") DOWNLOADS));
    expect_change("a taken Sid", edited, true,
                  DENY(OWN_ID USER("ann") DOWNLOADS) ALLOW(",'Principal':'*'" DOWNLOADS));

    /* A bucket without a policy can be opened and closed. */
    expect_change("no policy", NULL, true, OWN);
    expect_change("no policy", NULL, false, "");
}
END_TEST

START_TEST(a_deny_stays_and_may_shut_the_bucket)
{
    static const struct {
        const char *deny;
        bool shuts; /* The Deny forbids all anonymous downloads, despite the Allow. */
    } rows[] = {
        {DENY(ANYONE DOWNLOADS), true},
        {DENY(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:principaltype", "Anonymous")), true},
        {DENY(",'NotPrincipal':{'AWS':'ann'}" DOWNLOADS), true},
        {DENY(",'NotPrincipal':{'AWS':'*'}" DOWNLOADS), false},
        {DENY(",'NotPrincipal':{'CanonicalUser':'*'}" DOWNLOADS), false},
        {DENY(",'NotPrincipal':'*'" DOWNLOADS), false},
        {DENY(USER("ann") DOWNLOADS), false},
        {DENY(ANYONE DOWNLOADS IF_LOCAL), false},
        {DENY(ANYONE TO("GetObject") ON("b/private/*")), false},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF statements = BUF_INIT;
        buf_addf(&statements, OPEN "%s", row->deny);
        SCOPED_JSON *policy = parse(statements.data);
        ck_assert_msg(public_policy_has_deny(policy) && public_policy_read(policy) != row->shuts,
                      "%s", row->deny);
        expect_change(row->deny, policy, false, row->deny);
    }
}
END_TEST

/* `on` is the wanted value of --public. RULES_BESIDE selects the statements that this value does
 * not express, RULES_IN_THE_WAY those that would keep it from taking effect, and RULES_REPLACED
 * those of other clients that it changes. */
START_TEST(the_statements_that_matter_are_described)
{
#define SECOND "The policy statement at position 2 "
    static const struct {
        enum rule_selection selection;
        bool on;
        const char *statements, *text;
    } rows[] = {
        {RULES_BESIDE, true, OPEN ALLOW(ANYONE TO("GetObject" AND "PutObject") OBJECTS),
         SECOND "allows everyone s3:GetObject, s3:PutObject on b/*.\n"},
        {RULES_BESIDE, true, OPEN ALLOW(ANYONE NOT_TO("Put*") OBJECTS),
         SECOND "allows everyone everything except s3:Put* on b/*.\n"},
        {RULES_BESIDE, true, OPEN ALLOW(ANYONE TO("GetObject") ON("b/a")),
         SECOND "allows everyone s3:GetObject on b/a.\n"},
        {RULES_BESIDE, true, OPEN DENY(ANYONE DOWNLOADS),
         SECOND "denies anonymous clients s3:GetObject on b/*.\n"},
        {RULES_IN_THE_WAY, true, OPEN DENY(ANYONE DOWNLOADS),
         SECOND "denies anonymous clients s3:GetObject on b/*.\n"},
        {RULES_IN_THE_WAY, false, DENY(ANYONE DOWNLOADS) ALLOW(ANYONE DOWNLOADS IF_LOCAL),
         SECOND "allows everyone s3:GetObject on b/*, under conditions.\n"},
        {RULES_REPLACED, false, OWN OPEN DENY(ANYONE DOWNLOADS),
         "This removes public reads from the policy statement at position 2.\n"},
        {RULES_REPLACED, true, OPEN, ""},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *policy = parse(row->statements);
        SCOPED_BUF text = BUF_INIT;
        public_policy_describe(&text, policy, row->selection, row->on);
        ck_assert_str_eq(buf_text(&text), row->text);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {public_downloads_are_recognized_and_closed,
                                  a_deny_stays_and_may_shut_the_bucket,
                                  the_statements_that_matter_are_described, NULL};
    Suite *suite = suite_create("public_policy");
    suite_case(suite, "public_policy", tests);
    return suite_run(suite);
}
