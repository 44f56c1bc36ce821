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

#define OBJECTS         ON("b/*")
#define DOWNLOADS       TO("GetObject") OBJECTS
#define ALLOW_DOWNLOADS ALLOW(ANYONE DOWNLOADS)
#define LARDERS_SID     ",'Sid':'LarderPublicDownloads'"
#define LARDERS_STATEMENT                                                                          \
    ALLOW(LARDERS_SID ",'Principal':'*'" DOWNLOADS) /* The statement that larder adds. */
#define IF_LOCAL PROVIDED("IpAddress", "aws:SourceIp", "10.0.0.1")

static struct json *parse(const char *statements)
{
    SCOPED_BUF text = {};
    add_policy(&text, statements);
    struct json *policy = json_parse(text.data, text.len, NULL);
    ck_assert_msg(policy, "%s", statements);
    return policy;
}

enum change { CLOSE, OPEN };

/* Opens or closes the bucket, and checks that the policy then has exactly these statements. */
static void expect_change(const char *name, const struct json *policy, enum change change,
                          const char *statements)
{
    SCOPED_BUF written = {};
    public_policy_write(&written, policy, "b", change == OPEN);

    if (statements[0] == '\0') {
        ck_assert_msg(written.len == 0, "%s: %s", name, buf_text(&written));
        return;
    }
    SCOPED_BUF expected = {};
    add_policy(&expected, statements);
    ck_assert_msg(users_canonical_equal(buf_text(&written), buf_text(&expected)), "%s: %s", name,
                  buf_text(&written));
}

TEST(public_downloads_are_recognized_and_closed)
{
    static const struct {
        const char *name, *statements;
        bool is_public;
        const char *after_closing; /* The remaining statements, or NULL if nothing changes. */
    } rows[] = {
        {.name = "larder's own",
         .statements = LARDERS_STATEMENT,
         .is_public = true,
         .after_closing = ""},
        {.name = "another spelling",
         .statements =
             ALLOW(",'Principal':{'CanonicalUser':'*'},'Action':'S3:getobject*'" ON("b*")),
         .is_public = true,
         .after_closing = ""},
        {.name = "mc's downloads",
         .statements = ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucket" AND
                                       "ListBucketVersions") ON("b")) ALLOW_DOWNLOADS,
         .is_public = true,
         .after_closing = ""},
        {.name = "mc's folder",
         .statements = ALLOW(ANYONE TO("ListBucket") ON("b") PROVIDED(
             "StringEquals", "s3:prefix", "a")) ALLOW(ANYONE TO("GetObject") ON("b/a*")),
         .is_public = false,
         .after_closing = ""},
        {.name = "mc's uploads",
         .statements = ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucket" AND
                                       "ListBucketMultipartUploads") ON("b")),
         .is_public = false,
         .after_closing =
             ALLOW(ANYONE TO("GetBucketLocation" AND "ListBucketMultipartUploads") ON("b"))},
        {.name = "a user's uploads",
         .statements =
             ALLOW(ANYONE TO("GetBucketLocation") ON("b")) ALLOW(USER("ann") TO("*") OBJECTS),
         .is_public = false,
         .after_closing = ALLOW(USER("ann") TO("*") OBJECTS)},
        {.name = "some objects",
         .statements = ALLOW(ANYONE TO("GetObject") ON("b/*.jpg")),
         .is_public = false,
         .after_closing = ""},
        {.name = "a wide wildcard",
         .statements = ALLOW(ANYONE TO("Get*") OBJECTS),
         .is_public = true,
         .after_closing = NULL},
        {.name = "only the bucket",
         .statements = ALLOW(ANYONE TO("*") ON("b")),
         .is_public = false,
         .after_closing = NULL},
        {.name = "only uploads",
         .statements = ALLOW(ANYONE TO("PutObject") OBJECTS),
         .is_public = false,
         .after_closing = NULL},
        {.name = "all but uploads",
         .statements = ALLOW(ANYONE NOT_TO("Put*") OBJECTS),
         .is_public = true,
         .after_closing = NULL},
        {.name = "all but downloads",
         .statements = ALLOW(ANYONE NOT_TO("Get*") OBJECTS),
         .is_public = false,
         .after_closing = NULL},
        {.name = "also a user",
         .statements = ALLOW(",'Principal':{'AWS':['ann','*']}" DOWNLOADS),
         .is_public = true,
         .after_closing = NULL},
        {.name = "a condition",
         .statements = ALLOW(ANYONE DOWNLOADS IF_LOCAL),
         .is_public = false,
         .after_closing = NULL},
        {.name = "anonymous clients",
         .statements = ALLOW(ANYONE DOWNLOADS WHEN(IS_UNSIGNED)),
         .is_public = true,
         .after_closing = ""},
        {.name = "users",
         .statements =
             ALLOW(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:PrincipalType", "User")),
         .is_public = false,
         .after_closing = NULL},
        {.name = "signed requests",
         .statements =
             ALLOW(ANYONE DOWNLOADS PROVIDED("StringNotEquals", "aws:PrincipalType", "Anonymous")),
         .is_public = false,
         .after_closing = NULL},
        {.name = "another key",
         .statements =
             ALLOW(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:username", "Anonymous")),
         .is_public = false,
         .after_closing = NULL},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *policy = parse(row->statements);
        ck_row(public_policy_read(policy) == row->is_public);
        ck_row(public_policy_can_close(policy) == (row->after_closing != NULL));
        ck_row(!public_policy_has_deny(policy));

        expect_change(row->name, policy, CLOSE, or_else(row->after_closing, row->statements));

        /* Opening adds larder's statement, unless the bucket is public already. */
        SCOPED_BUF after_opening = {};
        buf_adds(&after_opening, row->statements);
        if (!row->is_public)
            buf_adds(&after_opening, LARDERS_STATEMENT);
        expect_change(row->name, policy, OPEN, after_opening.data);
    }
}

TEST(the_new_statement_gets_no_sid_if_another_statement_has_larders)
{
    SCOPED_JSON *policy = parse(DENY(LARDERS_SID USER("ann") DOWNLOADS));

    expect_change("a taken Sid", policy, OPEN,
                  DENY(LARDERS_SID USER("ann") DOWNLOADS) ALLOW(",'Principal':'*'" DOWNLOADS));
}

TEST(a_bucket_without_a_policy_can_be_opened_and_closed)
{
    expect_change("no policy", /*policy=*/NULL, OPEN, LARDERS_STATEMENT);
    expect_change("no policy", /*policy=*/NULL, CLOSE, "");
}

TEST(a_deny_survives_closing_and_may_block_public_downloads)
{
    static const struct {
        const char *name;
        const char *deny;
        bool blocks_downloads; /* The Deny forbids all anonymous downloads, despite the Allow. */
    } rows[] = {
        {.name = "everyone", .deny = DENY(ANYONE DOWNLOADS), .blocks_downloads = true},
        {.name = "anonymous clients",
         .deny = DENY(ANYONE DOWNLOADS PROVIDED("StringEquals", "aws:principaltype", "Anonymous")),
         .blocks_downloads = true},
        {.name = "everyone except a user",
         .deny = DENY(",'NotPrincipal':{'AWS':'ann'}" DOWNLOADS),
         .blocks_downloads = true},
        {.name = "nobody, as AWS",
         .deny = DENY(",'NotPrincipal':{'AWS':'*'}" DOWNLOADS),
         .blocks_downloads = false},
        {.name = "nobody, as CanonicalUser",
         .deny = DENY(",'NotPrincipal':{'CanonicalUser':'*'}" DOWNLOADS),
         .blocks_downloads = false},
        {.name = "nobody, as a bare star",
         .deny = DENY(",'NotPrincipal':'*'" DOWNLOADS),
         .blocks_downloads = false},
        {.name = "a user", .deny = DENY(USER("ann") DOWNLOADS), .blocks_downloads = false},
        {.name = "one address", .deny = DENY(ANYONE DOWNLOADS IF_LOCAL), .blocks_downloads = false},
        {.name = "one folder",
         .deny = DENY(ANYONE TO("GetObject") ON("b/private/*")),
         .blocks_downloads = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF statements = {};
        buf_addf(&statements, ALLOW_DOWNLOADS "%s", row->deny);
        SCOPED_JSON *policy = parse(statements.data);

        ck_row(public_policy_has_deny(policy));
        ck_row(public_policy_read(policy) == !row->blocks_downloads);
        expect_change(row->name, policy, CLOSE, row->deny);
    }
}

/* `wants_public` is the wanted value of --public. RULES_BESIDE selects the statements that this
 * value does not express, RULES_IN_THE_WAY those that would keep it from taking effect, and
 * RULES_REPLACED those of other clients that it changes. */
TEST(the_statements_that_matter_are_described)
{
#define SECOND_STATEMENT "The policy statement at position 2 "
    static const struct {
        const char *name;
        enum rule_selection selection;
        bool wants_public;
        const char *statements, *text;
    } rows[] = {
        {.name = "a further action",
         .selection = RULES_BESIDE,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS ALLOW(ANYONE TO("GetObject" AND "PutObject") OBJECTS),
         .text = SECOND_STATEMENT "allows everyone s3:GetObject, s3:PutObject on b/*.\n"},
        {.name = "NotAction",
         .selection = RULES_BESIDE,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS ALLOW(ANYONE NOT_TO("Put*") OBJECTS),
         .text = SECOND_STATEMENT "allows everyone everything except s3:Put* on b/*.\n"},
        {.name = "a single object",
         .selection = RULES_BESIDE,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS ALLOW(ANYONE TO("GetObject") ON("b/a")),
         .text = SECOND_STATEMENT "allows everyone s3:GetObject on b/a.\n"},
        {.name = "a Deny is listed",
         .selection = RULES_BESIDE,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS DENY(ANYONE DOWNLOADS),
         .text = SECOND_STATEMENT "denies anonymous clients s3:GetObject on b/*.\n"},
        {.name = "a Deny prevents opening",
         .selection = RULES_IN_THE_WAY,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS DENY(ANYONE DOWNLOADS),
         .text = SECOND_STATEMENT "denies anonymous clients s3:GetObject on b/*.\n"},
        {.name = "a conditional Allow prevents closing",
         .selection = RULES_IN_THE_WAY,
         .wants_public = false,
         .statements = DENY(ANYONE DOWNLOADS) ALLOW(ANYONE DOWNLOADS IF_LOCAL),
         .text = SECOND_STATEMENT "allows everyone s3:GetObject on b/*, under conditions.\n"},
        {.name = "closing changes another client's statement",
         .selection = RULES_REPLACED,
         .wants_public = false,
         .statements = LARDERS_STATEMENT ALLOW_DOWNLOADS DENY(ANYONE DOWNLOADS),
         .text = "This removes public reads from the policy statement at position 2.\n"},
        {.name = "opening changes no statement",
         .selection = RULES_REPLACED,
         .wants_public = true,
         .statements = ALLOW_DOWNLOADS,
         .text = ""},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *policy = parse(row->statements);
        SCOPED_BUF text = {};
        public_policy_describe(&text, policy, row->selection, row->wants_public);
        ck_assert_str_eq(buf_text(&text), row->text);
    }
}

int main(void)
{
    return run_tests();
}
