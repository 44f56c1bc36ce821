/*
 * Tests the reports on what an access key can do in a bucket, and on what a policy edit would add.
 *
 * A use is a kind of access, such as reading. Its extent in a bucket is "yes" for all keys,
 * "partly" for some keys or under conditions, or "no". The master finds the extent by trying a few
 * invented keys, called samples. A gain is a use that an edit would newly allow. The tests ask
 * about the bucket "b", at five seconds after the start of 1970.
 */
#include <inttypes.h>

#include "common/access/accounts/account_request.h"
#include "master/accounts/gains.h"
#include "master/buckets/access.h"
#include "master/buckets/policy.h"
#include "master/buckets/settings.h"
#include "tests/unit/policy_fixture.h"

/* These build the statements of a policy. A pattern is "BUCKET/KEY", and may have wildcards. */
#define READ(pattern)      ALLOW(TO("GetObject") ON(pattern))
#define DENY_READ(pattern) DENY(TO("GetObject") ON(pattern))
#define READ_IF(...)       ALLOW(TO("GetObject") ON("b/*") PROVIDED(__VA_ARGS__))
#define READ_FROM(network) READ_IF("IpAddress", "aws:SourceIp", network)
#define DENY_ALL_READS     DENY_READ("*")

/* Follows a name in the credentials file, and makes it a user with the policy "p". */
#define USER_LINE " secret download /admin/policy " DETAILS_MARK " policies=p"

#define READ_IF_STAFF(pattern)                                                                     \
    ALLOW(TO("GetObject") ON(pattern) PROVIDED("ForAnyValue:StringEquals", "jwt:groups", "staff"))

static const struct bucket_settings no_settings;
static const struct reach without_deadline = {
    .fallback = &no_settings, .now_ms = 5000, .deadline_ms = UINT64_MAX};

FAKE(bool, bucket_settings_trusted, const struct master *)
{
    return true;
}

static void *parse_stored(const char *text, const char *dialect)
{
    char why[POLICY_WHY];
    return policy_parse_stored(text, dialect, NULL, why);
}

static void free_stored(void *policy)
{
    policy_free(policy);
}

static const char *add_policy_line(struct buf *line, const char *statements)
{
    buf_adds(line, POLICY_ENTRY "p secret download " DETAILS_MARK " document=");
    return add_policy(line, statements);
}

/* Returns the account "ann" of these lines. */
static struct account *find_ann(const struct buf *lines)
{
    static const struct policy_reader reader = {parse_stored, free_stored};
    struct credentials *set = credentials_new(&reader);
    struct account *ann;
    ck_assert_msg(credentials_replace(set, lines, NULL), "%s", lines->data);
    ck_assert(credentials_find(set, "ann", &ann));
    credentials_free(set);
    return ann;
}

/* Returns the service account "ann", which has the statements `own_policy`, and whose parent has
 * `inherited`. */
static struct account *make_service_account(const char *inherited, const char *own_policy)
{
    SCOPED_BUF lines = {};
    add_policy_line(&lines, inherited);
    buf_adds(&lines,
             "\nbob" USER_LINE "\nann secret download " DETAILS_MARK " parent=bob document=");
    add_policy(&lines, own_policy);
    return find_ann(&lines);
}

static enum use_extent extent_of_reading(const struct account *account)
{
    struct reach_result result;
    ck_assert_int_eq(reach_measure(&without_deadline, "b", NULL, account, &result), ST_OK);
    return result.extents[USE_READ];
}

TEST(a_policy_allows_reading_all_some_or_no_keys)
{
    static const struct {
        const char *name;
        enum use_extent extent;
        const char *parent_policy; /* The policy of the parent, "bob". */
        const char *own_policy;    /* The service account's policy. NULL allows all reads. */
    } rows[] = {
        {.name = "the bucket", .extent = EXTENT_YES, .parent_policy = READ("b/*")},
        {.name = "a longer name", .extent = EXTENT_NO, .parent_policy = READ("bb/*")},
        {.name = "a wildcard in the name", .extent = EXTENT_YES, .parent_policy = READ("?*")},
        {.name = "one object", .extent = EXTENT_PARTLY, .parent_policy = READ("b/k")},
        {.name = "one character", .extent = EXTENT_PARTLY, .parent_policy = READ("b/?")},
        {.name = "a literal star", .extent = EXTENT_PARTLY, .parent_policy = READ("b/${*}")},
        {.name = "a suffix", .extent = EXTENT_PARTLY, .parent_policy = READ("*.jpg")},
        {.name = "the user's folder",
         .extent = EXTENT_PARTLY,
         .parent_policy = READ("b/${aws:username}/*")},
        {.name = "a missing claim", .extent = EXTENT_NO, .parent_policy = READ("b/${jwt:sub}/*")},
        {.name = "an exception",
         .extent = EXTENT_PARTLY,
         .parent_policy = READ("*") DENY_READ("*/private/*")},
        {.name = "a wider Deny",
         .extent = EXTENT_NO,
         .parent_policy = READ("b/x/y/*") DENY_READ("b/x*")},
        {.name = "NotResource",
         .extent = EXTENT_PARTLY,
         .parent_policy = ALLOW(TO("*") NOT_ON("b/x/*"))},

        /* A condition limits the use, unless its outcome is certain. */
        {.name = "a network", .extent = EXTENT_PARTLY, .parent_policy = READ_FROM("10.0.0.0/8")},
        {.name = "a needless condition",
         .extent = EXTENT_YES,
         .parent_policy = READ_FROM("10.0.0.0/8") READ("*")},
        {.name = "a Deny by tag",
         .extent = EXTENT_PARTLY,
         .parent_policy = READ("*")
             DENY(TO("*") ON("*") PROVIDED("StringEquals", "s3:ExistingObjectTag/a", "b"))},
        {.name = "TLS on a store without it",
         .extent = EXTENT_NO,
         .parent_policy = READ_IF("Bool", "aws:SecureTransport", "true")},
        {.name = "the parent's name",
         .extent = EXTENT_YES,
         .parent_policy = READ_IF("StringEquals", "aws:username", "bob")},

        /* A service account's own policy narrows that of its parent. */
        {.name = "a suffix in the parent's folder",
         .extent = EXTENT_PARTLY,
         .parent_policy = READ("b/x/*"),
         .own_policy = READ("*.jpg")},
        {.name = "outside the parent's folder",
         .extent = EXTENT_NO,
         .parent_policy = READ("b/x/*"),
         .own_policy = READ("b/y/*")},
    };

    FOR_EACH (row, rows) {
        struct account *ann =
            make_service_account(row->parent_policy, or_else(row->own_policy, READ("*")));
        ck_row(extent_of_reading(ann) == row->extent);
        account_release(ann);
    }
}

TEST(a_single_action_counts_for_its_use)
{
    static const struct {
        const char *name;
        const char *policy; /* The service account and its parent both have this policy. */
        enum bucket_use use;
        enum use_extent extent;
    } rows[] = {
        {.name = "list versions",
         .policy = ALLOW(TO("ListBucketVersions") ON("b")),
         .use = USE_LIST,
         .extent = EXTENT_YES},
        {.name = "block public access",
         .policy = ALLOW(TO("PutBucketPublicAccessBlock") ON("b")),
         .use = USE_CONFIGURE,
         .extent = EXTENT_PARTLY},
        {.name = "set ownership",
         .policy = ALLOW(TO("PutBucketOwnershipControls") ON("b")),
         .use = USE_CONFIGURE,
         .extent = EXTENT_PARTLY},
        {.name = "set object lock",
         .policy = ALLOW(TO("PutBucketObjectLockConfiguration") ON("b")),
         .use = USE_CONFIGURE,
         .extent = EXTENT_PARTLY},
    };

    FOR_EACH (row, rows) {
        struct account *ann = make_service_account(row->policy, row->policy);
        struct reach_result result;

        ck_assert_int_eq(reach_measure(&without_deadline, "b", NULL, ann, &result), ST_OK);

        ck_row(result.extents[row->use] == row->extent);
        account_release(ann);
    }
}

static bool may_read(const struct account *account, const char *path)
{
    static const struct http_head head;
    struct access access = {.account = account,
                            .action = ACTION_GetObject,
                            .key = path,
                            .len = strlen(path),
                            .head = &head};
    return access_policies_allow(&access);
}

/* Finds the extent of reading without samples, by trying every key that consists of one to five of
 * the characters "xy/". */
static enum use_extent extent_by_trying(const struct account *account)
{
    const unsigned key_count = 3 + 9 + 27 + 81 + 243;
    unsigned readable = 0;
    for (unsigned number = 1; number <= key_count; number++) {
        /* The numbers stand for "x", "y", "/", "xx", "yx", "/x", "xy" and so on. */
        char path[16] = "/b/";
        size_t len = strlen(path);
        for (unsigned rest = number; rest; rest = (rest - 1) / 3)
            path[len++] = "xy/"[(rest - 1) % 3];

        if (may_read(account, path))
            readable++;
    }

    if (readable == 0)
        return EXTENT_NO;
    return readable == key_count ? EXTENT_YES : EXTENT_PARTLY;
}

TEST(the_samples_give_the_same_extent_as_trying_every_key)
{
    static const char *const patterns[] = {"*",   "b/x*",  "b/xy*", "b/y", "*y",
                                           "*x*", "b/x*y", "*/y*",  "b/??"};
    FOR_EACH (allowed, patterns)
        FOR_EACH (denied, patterns)
            FOR_EACH (narrowed, patterns) {
                SCOPED_BUF inherited = {}, own_policy = {};
                buf_addf(&inherited, READ("%s") DENY_READ("%s"), *allowed, *denied);
                buf_addf(&own_policy, READ("%s"), *narrowed);

                struct account *ann = make_service_account(inherited.data, own_policy.data);
                ck_assert_msg(extent_of_reading(ann) == extent_by_trying(ann),
                              "%s and %s, but not %s", *allowed, *narrowed, *denied);
                account_release(ann);
            }
}

/* An access key may read the bucket only while it works. */
TEST(the_state_of_an_access_key_says_why_it_does_not_work)
{
    static const struct {
        const char *name;
        const char *credentials; /* The lines of the credentials file. */
        enum access_state state;
    } states[] = {
        {.name = "it expires in a second",
         .credentials = "ann secret read,expires=1970-01-01T00:00:06Z",
         .state = STATE_WORKS},
        {.name = "it has just expired",
         .credentials = "ann secret read,expires=1970-01-01T00:00:05Z",
         .state = STATE_EXPIRED},
        {.name = "it is disabled",
         .credentials = "ann secret read #+iam status=disabled",
         .state = STATE_DISABLED},
        {.name = "its parent does not exist",
         .credentials = "ann secret read #+iam parent=bob",
         .state = STATE_BROKEN},
        {.name = "its policy does not exist",
         .credentials = "ann" USER_LINE,
         .state = STATE_BROKEN},
        {.name = "its group is disabled",
         .credentials = "ann secret read #+iam policies= groups=g\n" GROUP_ENTRY
                        "g secret read #+iam policies= status=disabled",
         .state = STATE_GROUP_DISABLED},
    };

    FOR_EACH (row, states) {
        SCOPED_BUF lines = {};
        buf_adds(&lines, row->credentials);
        struct account *ann = find_ann(&lines);

        ck_row(reach_state(&without_deadline, ann) == row->state);
        bool reads_all = extent_of_reading(ann) == EXTENT_YES;
        ck_row(reads_all == (row->state == STATE_WORKS));
        account_release(ann);
    }
}

/* Replaces the policy that three users share, and describes what they may newly read, or else their
 * other actions. One of them has expired, which must not hide its gains. */
static enum status find_gains(struct reach reach, const char *before, const char *after,
                              struct buf *out)
{
    SCOPED_BUF line = {}, document = {}, edit = {};
    struct account_table table = {};
    account_table_set(&table, POLICY_ENTRY "p", add_policy_line(&line, before));
    account_table_set(&table, "ann", "ann" USER_LINE);
    account_table_set(&table, "bob", "bob" USER_LINE);
    account_table_set(&table, "cyd", "cyd" USER_LINE " expires=1970-01-01T00:00:02Z");

    struct account_request request = {.action = ACCOUNT_UPDATE};
    buf_adds(&request.name, POLICY_ENTRY "p");
    account_text_set(&request.wanted, DETAIL_DOCUMENT, add_policy(&document, after));
    account_request_format(&request, &edit);

    struct access_report report = {};
    struct access_question question = {.edit = edit.data, .group_edit = ""};
    enum status st = gains_find(reach, &table, &question, &report);

    for (size_t i = 0; i < report.count; i++) {
        const struct bucket_uses *gain = &report.buckets[i];
        buf_addf(out, "%s %s %" PRIu64 ";", gain->bucket,
                 gain->extents[USE_OTHER] ? "other" : extent_names[gain->extents[USE_READ]],
                 gain->users);
    }
    buf_adds(out, report.drops_limit ? "drops" : "");

    wire_memory_free(&report.memory);
    account_request_free(&request);
    account_table_free(&table);
    return st;
}

/* A gain is written "BUCKET EXTENT USERS;", where "*" stands for all other buckets, and 0 users
 * means that only a future user would gain. "drops" means that users gain buckets from which the
 * policy had kept them by name. */
TEST(an_edit_reports_only_what_it_newly_allows)
{
    static const struct {
        const char *name, *before, *after, *gains;
    } edits[] = {
        {.name = "no change", .before = READ("b/*"), .after = READ("b/*"), .gains = ""},
        {.name = "a narrower policy", .before = READ("*"), .after = READ("b/*"), .gains = ""},
        {.name = "from nothing to all buckets",
         .before = DENY_ALL_READS,
         .after = READ("*"),
         .gains = "* yes 3;"},
        {.name = "from one bucket to all",
         .before = READ("b/*"),
         .after = READ("*"),
         .gains = "* yes 3;drops"},
        {.name = "from one bucket to all but one",
         .before = READ("b/*"),
         .after = READ("*") DENY_READ("c/*"),
         .gains = "* partly 3;drops"},
        {.name = "an exception is removed",
         .before = READ("*") DENY_READ("c/*"),
         .after = READ("*"),
         .gains = "c yes 3;drops"},
        {.name = "a shorter prefix",
         .before = READ("b/x/*"),
         .after = READ("b/x*"),
         .gains = "b partly 3;"},
        {.name = "a wider pattern of buckets",
         .before = READ("log-?/*"),
         .after = READ("log-*"),
         .gains = "log-* yes 3;"},
        {.name = "another bucket",
         .before = READ("b/*"),
         .after = READ("c/*"),
         .gains = "c yes 3;"},

        /* A wider network is possibly a gain. */
        {.name = "the same network",
         .before = READ_FROM("10.0.0.0/8"),
         .after = READ_FROM("10.0.0.0/8"),
         .gains = ""},
        {.name = "a wider network",
         .before = READ_FROM("10.0.0.0/8"),
         .after = READ_FROM("0.0.0.0/0"),
         .gains = "b possibly 3;"},
        {.name = "the network no longer matters",
         .before = READ_FROM("10.0.0.0/8"),
         .after = READ("b/*"),
         .gains = "b yes 3;"},

        /* A variable is resolved for each user. */
        {.name = "a condition selects one user",
         .before = DENY_ALL_READS,
         .after = READ_IF("StringEquals", "aws:username", "bob"),
         .gains = "b yes 1;"},
        {.name = "a bucket for each user",
         .before = DENY_ALL_READS,
         .after = READ("${aws:username}/*"),
         .gains = "ann yes 1;bob yes 1;cyd yes 1;"},
        {.name = "a folder for each user",
         .before = DENY_ALL_READS,
         .after = READ("b/${aws:username}/*"),
         .gains = "b partly 3;"},
        {.name = "one user had the folder already",
         .before = READ("b/cyd/*"),
         .after = READ("b/${aws:username}/*"),
         .gains = "b partly 2;"},
        {.name = "a pattern covered the folder of one user",
         .before = READ("b/c*"),
         .after = READ("b/${aws:username}/*"),
         .gains = "b partly 2;"},
        {.name = "the folder of one user is denied",
         .before = DENY_ALL_READS,
         .after = READ("b/${aws:username}/*") DENY_READ("*yd/*"),
         .gains = "b partly 2;"},

        /* A claim can be a gain although no access key has it. */
        {.name = "the same folder by claim",
         .before = READ("b/${jwt:sub}/*"),
         .after = READ("b/${jwt:sub}/*"),
         .gains = ""},
        {.name = "a folder by claim in all buckets",
         .before = READ("b/${jwt:sub}/*"),
         .after = READ("*/${jwt:sub}/*"),
         .gains = "* partly 0;drops"},
        {.name = "the same group",
         .before = READ_IF_STAFF("b/*"),
         .after = READ_IF_STAFF("b/*"),
         .gains = ""},
        {.name = "a group gets all buckets",
         .before = READ_IF_STAFF("b/*"),
         .after = READ_IF_STAFF("*"),
         .gains = "* partly 0;drops"},
        {.name = "a bucket, and a folder by claim",
         .before = READ("b/*"),
         .after = READ("b/*") READ("c/*") READ("*/${jwt:sub}/*"),
         .gains = "c yes 3;* partly 0;drops"},

        /* Actions other than the ordinary uses count too. */
        {.name = "bypassing a retention",
         .before = READ("b/*"),
         .after = READ("b/*") ALLOW(TO("BypassGovernanceRetention") ON("b/*")),
         .gains = "b other 3;"},
        {.name = "deleting any bucket",
         .before = READ("b/*"),
         .after = READ("b/*") ALLOW(TO("DeleteBucket") ON("*")),
         .gains = "* other 3;drops"},
        {.name = "one action in place of all",
         .before = ALLOW(TO("*") ON("*")),
         .after = ALLOW(TO("PutObjectAcl") ON("b/*")),
         .gains = ""},
    };

    FOR_EACH (row, edits) {
        SCOPED_BUF gains = {};
        ck_assert_int_eq(find_gains(without_deadline, row->before, row->after, &gains), ST_OK);
        ck_assert_msg(strcmp(buf_text(&gains), row->gains) == 0, "%s: %s", row->name,
                      buf_text(&gains));
    }
}

/* Each star needs a sample, and the samples grow with the stars that follow. */
TEST(a_pattern_that_needs_too_many_samples_is_refused)
{
    char stars[2000 + 1] = "";
    SCOPED_BUF statement = {}, gains = {};
    memset(stars, '*', sizeof stars - 1);
    buf_addf(&statement, READ("b/%s"), stars);

    ck_assert_int_eq(find_gains(without_deadline, READ("c/*"), statement.data, &gains),
                     ST_TOO_LARGE);
}

TEST(a_report_ends_at_its_deadline)
{
    SCOPED_BUF gains = {};
    const struct reach too_late = {.deadline_ms = 0};

    ck_assert_int_eq(find_gains(too_late, DENY_ALL_READS, READ("*"), &gains), ST_TIMEOUT);
}

int main(void)
{
    return run_tests();
}
