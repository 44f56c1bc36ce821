/*
 * What an access key can do in a bucket, and what the edit of a policy gains.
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

#define READ(pattern) ALLOW(TO("GetObject") ON(pattern))
#define HIDE(pattern) DENY(TO("GetObject") ON(pattern))
#define READ_IF(...)  ALLOW(TO("GetObject") ON("b/*") PROVIDED(__VA_ARGS__))
#define FROM(network) READ_IF("IpAddress", "aws:SourceIp", network)
#define NOTHING       HIDE("*")
#define USER_LINE     " secret download /admin/policy " DETAILS_MARK " policies=p"

#define FOR_STAFF(pattern)                                                                         \
    ALLOW(TO("GetObject") ON(pattern) PROVIDED("ForAnyValue:StringEquals", "jwt:groups", "staff"))

static const struct bucket_settings no_settings;
static const struct reach unhurried = {
    .fallback = &no_settings, .now_ms = 5000, .deadline_ms = UINT64_MAX};

FAKE(bool, bucket_settings_trusted, const struct master *master UNUSED)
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

/* Returns the service account "ann", which has the statements `own`, and whose parent has
 * `inherited`. */
static struct account *make_service(const char *inherited, const char *own)
{
    SCOPED_BUF lines = BUF_INIT;
    add_policy_line(&lines, inherited);
    buf_adds(&lines,
             "\nbob" USER_LINE "\nann secret download " DETAILS_MARK " parent=bob document=");
    add_policy(&lines, own);
    return find_ann(&lines);
}

static enum use_extent extent_of_reading(const struct account *account)
{
    struct reach_result result;
    ck_assert(!reach_measure(&unhurried, "b", NULL, account, &result));
    return result.extents[USE_READ];
}

START_TEST(the_extent_of_a_use)
{
    static const struct {
        const char *name;
        enum use_extent extent;
        const char *statements; /* The policy of the parent, "bob". */
        const char *own;        /* The service account's policy. NULL allows all reads. */
    } rows[] = {
        {"the bucket", EXTENT_YES, READ("b/*"), NULL},
        {"a longer name", EXTENT_NO, READ("bb/*"), NULL},
        {"a wildcard in the name", EXTENT_YES, READ("?*"), NULL},
        {"one object", EXTENT_PARTLY, READ("b/k"), NULL},
        {"one character", EXTENT_PARTLY, READ("b/?"), NULL},
        {"a literal star", EXTENT_PARTLY, READ("b/${*}"), NULL},
        {"a suffix", EXTENT_PARTLY, READ("*.jpg"), NULL},
        {"the user's folder", EXTENT_PARTLY, READ("b/${aws:username}/*"), NULL},
        {"a missing claim", EXTENT_NO, READ("b/${jwt:sub}/*"), NULL},
        {"an exception", EXTENT_PARTLY, READ("*") HIDE("*/private/*"), NULL},
        {"a wider Deny", EXTENT_NO, READ("b/x/y/*") HIDE("b/x*"), NULL},
        {"NotResource", EXTENT_PARTLY, ALLOW(TO("*") NOT_ON("b/x/*")), NULL},

        /* A condition limits the use, unless its outcome is certain. */
        {"a network", EXTENT_PARTLY, FROM("10.0.0.0/8"), NULL},
        {"a needless condition", EXTENT_YES, FROM("10.0.0.0/8") READ("*"), NULL},
        {"a Deny by tag", EXTENT_PARTLY,
         READ("*") DENY(TO("*") ON("*") PROVIDED("StringEquals", "s3:ExistingObjectTag/a", "b")),
         NULL},
        {"TLS on a store without it", EXTENT_NO, READ_IF("Bool", "aws:SecureTransport", "true"),
         NULL},
        {"the parent's name", EXTENT_YES, READ_IF("StringEquals", "aws:username", "bob"), NULL},

        /* A service account's own policy narrows that of its parent. */
        {"a suffix in the parent's folder", EXTENT_PARTLY, READ("b/x/*"), READ("*.jpg")},
        {"outside the parent's folder", EXTENT_NO, READ("b/x/*"), READ("b/y/*")},
    };

    FOR_EACH (row, rows) {
        struct account *ann = make_service(row->statements, or_else(row->own, READ("*")));
        ck_row(extent_of_reading(ann) == row->extent);
        account_release(ann);
    }
}
END_TEST

/* A row's name is also the policy, of both the service account and its parent. */
START_TEST(a_single_action_counts_for_its_use)
{
    static const struct {
        const char *name;
        enum bucket_use use;
        enum use_extent extent;
    } rows[] = {
        {ALLOW(TO("ListBucketVersions") ON("b")), USE_LIST, EXTENT_YES},
        {ALLOW(TO("PutBucketPublicAccessBlock") ON("b")), USE_CONFIGURE, EXTENT_PARTLY},
        {ALLOW(TO("PutBucketOwnershipControls") ON("b")), USE_CONFIGURE, EXTENT_PARTLY},
        {ALLOW(TO("PutBucketObjectLockConfiguration") ON("b")), USE_CONFIGURE, EXTENT_PARTLY},
    };
    FOR_EACH (row, rows) {
        struct account *ann = make_service(row->name, row->name);
        struct reach_result result;

        ck_assert(!reach_measure(&unhurried, "b", NULL, ann, &result));

        ck_row(result.extents[row->use] == row->extent);
        account_release(ann);
    }
}
END_TEST

/* Asks about each of the 363 keys that consist of one to five of the characters "xy/". */
static enum use_extent extent_by_trying(const struct account *account)
{
    static const struct http_head head;
    bool allows = false, denies = false;
    for (unsigned number = 1; number < 364; number++) {
        char key[16] = "/b/";
        struct access access = {.account = account,
                                .action = ACTION_GetObject,
                                .key = key,
                                .len = strlen(key),
                                .head = &head};
        for (unsigned rest = number; rest; rest = (rest - 1) / 3)
            key[access.len++] = "xy/"[(rest - 1) % 3];
        *(access_policies_allow(&access) ? &allows : &denies) = true;
    }

    if (!allows)
        return EXTENT_NO;
    return denies ? EXTENT_PARTLY : EXTENT_YES;
}

START_TEST(the_samples_stand_for_all_keys)
{
    static const char *const patterns[] = {"*",   "b/x*",  "b/xy*", "b/y", "*y",
                                           "*x*", "b/x*y", "*/y*",  "b/??"};
    FOR_EACH (allowed, patterns)
        FOR_EACH (denied, patterns)
            FOR_EACH (narrowed, patterns) {
                SCOPED_BUF inherited = BUF_INIT, own = BUF_INIT;
                buf_addf(&inherited, READ("%s") HIDE("%s"), *allowed, *denied);
                buf_addf(&own, READ("%s"), *narrowed);

                struct account *ann = make_service(inherited.data, own.data);
                ck_assert_msg(extent_of_reading(ann) == extent_by_trying(ann),
                              "%s and %s, but not %s", *allowed, *narrowed, *denied);
                account_release(ann);
            }
}
END_TEST

/* A row's name is also the credentials file. The broken access keys refer to a parent "bob" or a
 * policy "p" that does not exist. */
START_TEST(the_state_of_an_access_key)
{
    static const struct {
        const char *name;
        enum access_state state;
    } rows[] = {
        {"ann secret read,expires=1970-01-01T00:00:06Z", STATE_WORKS},
        {"ann secret read,expires=1970-01-01T00:00:05Z", STATE_EXPIRED},
        {"ann secret read #+iam status=disabled", STATE_DISABLED},
        {"ann secret read #+iam parent=bob", STATE_BROKEN},
        {"ann" USER_LINE, STATE_BROKEN},
        {"ann secret read #+iam policies= groups=g\n" GROUP_ENTRY
         "g secret read #+iam policies= status=disabled",
         STATE_GROUP_DISABLED},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF lines = BUF_INIT;
        buf_adds(&lines, row->name);
        struct account *ann = find_ann(&lines);

        ck_row(reach_state(&unhurried, ann) == row->state);
        ck_row((extent_of_reading(ann) == EXTENT_YES) == (row->state == STATE_WORKS));
        account_release(ann);
    }
}
END_TEST

/* Replaces the policy that three users share, and describes what they may newly read, or else their
 * other actions. One of them has expired, which must not hide its gains. */
static enum status find_gains(struct reach reach, const char *before, const char *after,
                              struct buf *out)
{
    SCOPED_BUF line = BUF_INIT, document = BUF_INIT, edit = BUF_INIT;
    struct account_table table = {0};
    account_table_set(&table, POLICY_ENTRY "p", add_policy_line(&line, before));
    account_table_set(&table, "ann", "ann" USER_LINE);
    account_table_set(&table, "bob", "bob" USER_LINE);
    account_table_set(&table, "cyd", "cyd" USER_LINE " expires=1970-01-01T00:00:02Z");

    struct account_request request = {.action = ACCOUNT_UPDATE};
    buf_adds(&request.name, POLICY_ENTRY "p");
    account_text_set(&request.wanted, DETAIL_DOCUMENT, add_policy(&document, after));
    account_request_format(&request, &edit);

    struct access_report report = {0};
    enum status st = gains_find(
        reach, &table, &(struct access_question){.edit = edit.data, .group_edit = ""}, &report);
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
START_TEST(the_gains_of_an_edit)
{
    static const struct {
        const char *before, *after, *gains;
    } rows[] = {
        {READ("b/*"), READ("b/*"), ""},
        {READ("*"), READ("b/*"), ""},
        {NOTHING, READ("*"), "* yes 3;"},
        {READ("b/*"), READ("*"), "* yes 3;drops"},
        {READ("b/*"), READ("*") HIDE("c/*"), "* partly 3;drops"},
        {READ("*") HIDE("c/*"), READ("*"), "c yes 3;drops"},
        {READ("b/x/*"), READ("b/x*"), "b partly 3;"},
        {READ("log-?/*"), READ("log-*"), "log-* yes 3;"},
        {READ("b/*"), READ("c/*"), "c yes 3;"},

        /* A wider network is possibly a gain. */
        {FROM("10.0.0.0/8"), FROM("10.0.0.0/8"), ""},
        {FROM("10.0.0.0/8"), FROM("0.0.0.0/0"), "b possibly 3;"},
        {FROM("10.0.0.0/8"), READ("b/*"), "b yes 3;"},

        /* A variable is resolved for each user. */
        {NOTHING, READ_IF("StringEquals", "aws:username", "bob"), "b yes 1;"},
        {NOTHING, READ("${aws:username}/*"), "ann yes 1;bob yes 1;cyd yes 1;"},
        {NOTHING, READ("b/${aws:username}/*"), "b partly 3;"},
        {READ("b/cyd/*"), READ("b/${aws:username}/*"), "b partly 2;"},
        {READ("b/c*"), READ("b/${aws:username}/*"), "b partly 2;"},
        {NOTHING, READ("b/${aws:username}/*") HIDE("*yd/*"), "b partly 2;"},

        /* A claim can be a gain although no access key has it. */
        {READ("b/${jwt:sub}/*"), READ("b/${jwt:sub}/*"), ""},
        {READ("b/${jwt:sub}/*"), READ("*/${jwt:sub}/*"), "* partly 0;drops"},
        {FOR_STAFF("b/*"), FOR_STAFF("b/*"), ""},
        {FOR_STAFF("b/*"), FOR_STAFF("*"), "* partly 0;drops"},
        {READ("b/*"), READ("b/*") READ("c/*") READ("*/${jwt:sub}/*"), "c yes 3;* partly 0;drops"},

        /* Actions other than the ordinary uses count too. */
        {READ("b/*"), READ("b/*") ALLOW(TO("BypassGovernanceRetention") ON("b/*")), "b other 3;"},
        {READ("b/*"), READ("b/*") ALLOW(TO("DeleteBucket") ON("*")), "* other 3;drops"},
        {ALLOW(TO("*") ON("*")), ALLOW(TO("PutObjectAcl") ON("b/*")), ""},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF gains = BUF_INIT;
        ck_assert(!find_gains(unhurried, row->before, row->after, &gains));
        ck_assert_msg(strcmp(buf_text(&gains), row->gains) == 0, "%s: %s", row->after,
                      buf_text(&gains));
    }
}
END_TEST

START_TEST(a_report_ends_at_its_deadline)
{
    SCOPED_BUF gains = BUF_INIT;
    /* The deadline in a zeroed struct has already passed. */
    ck_assert_int_eq(find_gains((struct reach){0}, NOTHING, READ("*"), &gains), ST_TIMEOUT);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_extent_of_a_use,
                                  the_samples_stand_for_all_keys,
                                  the_state_of_an_access_key,
                                  the_gains_of_an_edit,
                                  a_report_ends_at_its_deadline,
                                  a_single_action_counts_for_its_use,
                                  NULL};
    Suite *suite = suite_create("gains");
    suite_case(suite, "gains", tests);
    return suite_run(suite);
}
