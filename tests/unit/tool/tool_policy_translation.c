/*
 * The translation of MinIO's bucket policies, and the warnings about what larder will refuse.
 *
 * A translated policy must never allow a request that MinIO refuses. If a statement cannot be
 * translated exactly, an Allow is left out, and a Deny is widened. MinIO applies a bucket policy
 * only to unsigned requests, so every translated Deny gets the condition IF_UNSIGNED.
 *
 * The macros build JSON with single quotes. For example, ALLOW(ANYONE TO("GetObject") ON("b/a"))
 * allows everyone s3:GetObject on the object "a" in the bucket "b". AND separates actions, and
 * WHEN(IS(operator, key, value)) is a condition, for which PROVIDED() is short.
 */
#include "tests/unit/policy_fixture.h"
#include "tools/larder/import/minio_policy.h"
#include "tools/larder/import/policy_refusals.h"
#include "tools/larder/import/policy_translation.h"
#include "tools/larder/import/users_canonical.h"

#define ANYONE_GETS             ANYONE TO("GetObject")
#define ANYONE_GETS_ANY_VERSION ANYONE TO("GetObject" AND "GetObjectVersion")
#define ANYONE_PUTS             ANYONE TO("PutObject")
#define OBJECTS                 ON("b/*")
#define IF_UNSIGNED             WHEN(IS_UNSIGNED)
#define FROM_LOCAL_IP           IS("IpAddress", "aws:SourceIp", "10.0.0.0/8")
#define UNKNOWN_KEY             IS("StringLike", "jwt:sub", "a")
#define STORED_TAG              IS("StringLike", "s3:ExistingObjectTag/k", "v")
#define SENT_TAG                IS("StringLike", "s3:RequestObjectTag/k", "v")
#define FOREIGN_COPY_SOURCE     IS("StringNotLike", "s3:x-amz-copy-source", "b/*")
#define AND_HAS(key)            "," IS("Null", key, "false")
#define AND_NO_COPY             "," IS("Null", "s3:x-amz-copy-source", "true")

struct row {
    const char *name, *from; /* `from` has the statements on MinIO. */
    const char *to;          /* NULL if the statements stay as they are, and "" if none is left. */
    const char *note;        /* A part of the reported differences, or NULL if there are none. */
    bool trusts_source_ip;
};

static void expect_translation(const struct row *row)
{
    SCOPED_BUF from = {};
    add_policy(&from, row->from);

    struct policy_translation out = {};
    ck_row(policy_translate(&from, row->trusts_source_ip, &out));

    const char *policy = buf_text(&out.policy);
    const char *statements = or_else(row->to, row->from);
    if (statements[0]) {
        SCOPED_BUF expected = {};
        add_policy(&expected, statements);
        ck_assert_msg(users_canonical_equal(policy, buf_text(&expected)), "%s: %s", row->name,
                      policy);
    } else {
        ck_assert_msg(policy[0] == '\0', "%s: %s", row->name, policy);
    }

    const char *notes = buf_text(&out.differences);
    if (row->note)
        ck_assert_msg(strstr(notes, row->note), "%s: %s", row->name, notes);
    else
        ck_assert_msg(notes[0] == '\0', "%s: %s", row->name, notes);
    ck_row(out.withholds == (strstr(notes, "withheld") != NULL));

    buf_free(&out.policy);
    buf_free(&out.differences);
}

/* MinIO checks most requests for a version as if they were for the object, and lacks some actions,
 * such as those for ACLs. Each row puts its actions into an Allow and a Deny. `allowed` and
 * `denied` are the translated actions, or NULL if the statement is dropped. */
TEST(a_deny_gains_actions_and_an_allow_loses_them)
{
    static const struct {
        const char *name;
        const char *actions, *allowed, *denied;
    } rows[] = {
        {.name = "a download",
         .actions = TO("GetObject"),
         .allowed = "GetObject",
         .denied = "GetObject" AND "GetObjectVersion"},
        /* On MinIO, this exact name also covers GetObject, but a pattern for it does not. */
        {.name = "a download of a version",
         .actions = TO("GetObjectVersion"),
         .allowed = "GetObject" AND "GetObjectVersion",
         .denied = "GetObject" AND "GetObjectVersion" AND "GetObjectVersionAttributes"},
        {.name = "a pattern for a download of a version",
         .actions = TO("GetObjectVersio?"),
         .allowed = NULL,
         .denied = "GetObjectVersion" AND "GetObjectVersionAttributes"},
        {.name = "attributes",
         .actions = TO("*Attributes"),
         .allowed = "GetObjectAttributes",
         .denied = "GetObjectAttributes" AND "GetObjectVersionAttributes"},
        {.name = "a delete",
         .actions = TO("DeleteObject"),
         .allowed = "DeleteObject",
         .denied = "DeleteObject" AND "DeleteObjectVersion"},
        {.name = "a delete of a version",
         .actions = TO("DeleteObjectVersion"),
         .allowed = NULL,
         .denied = "DeleteObjectVersion"},
        {.name = "reading tags",
         .actions = TO("GetObjectTagging"),
         .allowed = "GetObjectTagging",
         .denied = "GetObjectTagging" AND "GetObjectVersionTagging"},
        {.name = "writing tags",
         .actions = TO("PutObjectTagging"),
         .allowed = "PutObjectTagging",
         .denied = "PutObjectTagging" AND "PutObjectVersionTagging"},
        {.name = "deleting tags",
         .actions = TO("DeleteObjectTagging"),
         .allowed = "DeleteObjectTagging",
         .denied = "DeleteObjectTagging" AND "DeleteObjectVersionTagging"},
        {.name = "a listing",
         .actions = TO("ListBucket"),
         .allowed = "ListBucket",
         .denied = "ListBucket" AND "ListBucketVersions"},
        {.name = "a listing of versions",
         .actions = TO("ListBucketVersions"),
         .allowed = "ListBucketVersions",
         .denied = "ListBucketVersions"},
        {.name = "actions that match nothing",
         .actions = TO("*Acl" AND "PutObjectRetention" AND "getobject" AND "[G]etObject"),
         .allowed = NULL,
         .denied = NULL},
        {.name = "both Action and NotAction",
         .actions = TO("*BucketPolicy") NOT_TO("Put*" AND "Delete*"),
         .allowed = "GetBucketPolicy",
         .denied = "GetBucketPolicy"},
        {.name = "only NotAction",
         .actions = NOT_TO("*Object*" AND "*Bucket*" AND "*Part*" AND "*tion"),
         .allowed = "AbortMultipartUpload",
         .denied = "AbortMultipartUpload"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF from = {};
        SCOPED_BUF to = {};
        buf_addf(&from, ALLOW(ANYONE "%s" OBJECTS) DENY(ANYONE "%s" OBJECTS), row->actions,
                 row->actions);
        if (row->allowed)
            buf_addf(&to, ALLOW(ANYONE TO("%s") OBJECTS), row->allowed);
        if (row->denied)
            buf_addf(&to, DENY(ANYONE TO("%s") OBJECTS IF_UNSIGNED), row->denied);

        expect_translation(
            &(struct row){.name = row->name, .from = from.data, .to = buf_text(&to)});
    }
}

/* "s3:*" becomes a list of DeleteBucketPolicy, the `names`, and a Get and a Put for each
 * setting. */
TEST(a_wildcard_allows_only_what_minio_has)
{
    static const char *const names[] = {"GetObject",
                                        "GetObjectVersion",
                                        "GetObjectAttributes",
                                        "GetObjectVersionAttributes",
                                        "GetObjectRetention",
                                        "PutObject",
                                        "DeleteObject",
                                        "DeleteObjectVersion",
                                        "DeleteObjectTagging",
                                        "DeleteObjectVersionTagging",
                                        "BypassGovernanceRetention",
                                        "AbortMultipartUpload",
                                        "ListMultipartUploadParts",
                                        "ListBucket",
                                        "ListBucketVersions",
                                        "ListBucketMultipartUploads",
                                        "CreateBucket",
                                        "DeleteBucket",
                                        "GetBucketLocation",
                                        "GetBucketPolicyStatus"};
    static const char *const settings[] = {"ObjectTagging",
                                           "ObjectVersionTagging",
                                           "ObjectLegalHold",
                                           "BucketPolicy",
                                           "BucketCors",
                                           "BucketTagging",
                                           "BucketVersioning",
                                           "BucketNotification",
                                           "BucketObjectLockConfiguration",
                                           "LifecycleConfiguration",
                                           "EncryptionConfiguration",
                                           "ReplicationConfiguration"};

    SCOPED_BUF list = {};
    SCOPED_BUF to = {};
    buf_adds(&list, "DeleteBucketPolicy");
    FOR_EACH (name, names)
        buf_addf(&list, AND "%s", *name);
    FOR_EACH (name, settings)
        buf_addf(&list, AND "Get%s" AND "Put%s", *name, *name);
    buf_addf(&to, ALLOW(ANYONE TO("%s") OBJECTS), list.data);
    expect_translation(
        &(struct row){.name = "s3:*", .from = ALLOW(ANYONE TO("*") OBJECTS), .to = to.data});
}

/* If a request lacks the key, a condition may hold on MinIO and not on AWS, and then gains
 * "IfExists". In the opposite case, it gains a test that the request has the key. `to` is NULL if
 * the condition stays as it is. */
TEST(a_condition_keeps_minios_result_for_an_absent_key)
{
    static const struct {
        const char *name;
        const char *from, *to;
    } rows[] = {
        {.name = "a pattern that needs a value", .from = IS("StringLike", "aws:Referer", "a*")},
        {.name = "a literal star", .from = IS("StringEquals", "aws:Referer", "*")},
        {.name = "a negated pattern", .from = IS("StringNotLike", "aws:Referer", "a*")},
        {.name = "a pattern that matches the empty text",
         .from = IS("StringLike", "aws:Referer", "*"),
         .to = IS("StringLikeIfExists", "aws:Referer", "*")},
        {.name = "equal to the empty text",
         .from = IS("StringEquals", "s3:versionid", ""),
         .to = IS("StringEqualsIfExists", "s3:versionid", "")},
        {.name = "not equal to the empty text",
         .from = IS("StringNotEquals", "aws:UserAgent", ""),
         .to = IS("StringNotEquals", "aws:UserAgent", "") AND_HAS("aws:UserAgent")},
        {.name = "a star for the prefix", .from = IS("StringLike", "s3:prefix", "*")},
        {.name = "ForAnyValue",
         .from = IS("ForAnyValue:StringLike", "s3:prefix", "a"),
         .to = IS("StringLike", "s3:prefix", "a")},
        {.name = "ForAllValues",
         .from = IS("ForAllValues:StringLike", "s3:prefix", "a"),
         .to = IS("StringLikeIfExists", "s3:prefix", "a")},
        {.name = "a negated ForAllValues",
         .from = IS("ForAllValues:StringNotLike", "s3:prefix", "a"),
         .to = IS("StringNotLike", "s3:prefix", "a") AND_HAS("s3:prefix")},
        {.name = "a negated number",
         .from = "'NumericNotEquals':{'s3:max-keys':1}",
         .to = "'NumericNotEquals':{'s3:max-keys':1}" AND_HAS("s3:max-keys")},
        {.name = "IfExists already", .from = IS("NumericGreaterThanIfExists", "s3:max-keys", "1")},
        {.name = "a negated date",
         .from = IS("DateNotEquals", "aws:CurrentTime", "2027-01-01T00:00:00Z")},
        {.name = "a negated address", .from = IS("NotIpAddress", "aws:SourceIp", "10.0.0.1")},
        {.name = "Bool and Null",
         .from = "'Bool':{'aws:SecureTransport':true},'Null':{'s3:delimiter':true,'aws:EpochTime':"
                 "false}"},
        {.name = "request headers",
         .from = "'StringLike':{'s3:x-amz-metadata-directive':'a','s3:x-amz-storage-class':'a','s3:"
                 "x-amz-"
                 "server-side-encryption':'a','s3:x-amz-content-sha256':'a'}"},
        /* On MinIO, aws:Referer is never null, so this test of it is always true. */
        {.name = "a test that is always true",
         .from = FROM_LOCAL_IP AND_HAS("aws:Referer"),
         .to = FROM_LOCAL_IP},
        /* MinIO takes these variables for plain text, so "${$}" escapes their dollar signs. */
        {.name = "variables",
         .from = IS("StringLike", "s3:prefix", "$a/${jwt:sub}${ldap:user}${aws:userid}"),
         .to = IS("StringLike", "s3:prefix", "$a/${$}{jwt:sub}${$}{ldap:user}${$}{aws:userid}")},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF from = {};
        SCOPED_BUF to = {};
        buf_addf(&from, ALLOW(ANYONE_GETS OBJECTS WHEN("%s")), row->from);
        buf_addf(&to, ALLOW(ANYONE_GETS OBJECTS WHEN("%s")), or_else(row->to, row->from));
        expect_translation(&(struct row){
            .name = row->name, .from = from.data, .to = to.data, .trusts_source_ip = true});
    }
}

TEST(a_condition_on_the_senders_identity_is_limited_to_anonymous_clients)
{
    static const char *const about_sender[] = {"aws:username",      "aws:userid",
                                               "aws:principaltype", "s3:signatureversion",
                                               "s3:signatureAge",   "s3:authType"};

    FOR_EACH (key, about_sender) {
        SCOPED_BUF from = {};
        SCOPED_BUF to = {};
        buf_addf(&from,
                 ALLOW(ANYONE_GETS OBJECTS WHEN("'StringEquals':{'%s':'a'}," FOREIGN_COPY_SOURCE)),
                 *key);
        buf_addf(
            &to,
            ALLOW(ANYONE_GETS OBJECTS WHEN(
                "'StringEquals':{'%s':'a','aws:PrincipalType':'Anonymous'}," FOREIGN_COPY_SOURCE)),
            *key);
        expect_translation(&(struct row){.name = *key, .from = from.data, .to = to.data});
    }
}

TEST(a_statement_never_allows_more_than_on_minio)
{
    static const struct row rows[] = {
        {.name = "a plain statement", .from = ALLOW(",'Sid':'Public'" ANYONE_GETS OBJECTS)},
        {.name = "NotResource", .from = ALLOW(ANYONE_GETS NOT_ON("b/private/*"))},
        {.name = "a bare star",
         .from = ALLOW(",'Principal':'*','Action':'s3:GetObject'" OBJECTS),
         .to = ALLOW(ANYONE_GETS OBJECTS)},
        {.name = "a Deny of everything",
         .from = DENY(ANYONE TO("*") OBJECTS),
         .to = DENY(ANYONE TO("*") OBJECTS IF_UNSIGNED)},
        {.name = "an unknown effect",
         .from = "{'Effect':'allow'" ANYONE_PUTS OBJECTS "}",
         .to = DENY(ANYONE_PUTS OBJECTS IF_UNSIGNED)},
        {.name = "named users",
         .from = ALLOW(USER("ann") TO("*") OBJECTS) DENY(USER("ann") TO("*") OBJECTS),
         .to = "",
         .note = "2 was left out, because MinIO ignores"},
        {.name = "a key that is never absent",
         .from =
             ALLOW(ANYONE_GETS OBJECTS WHEN("'Null':{'aws:Referer':true,'aws:UserAgent':false}"))
                 DENY(ANYONE_GETS OBJECTS WHEN(IS("Null", "aws:Referer", "true") "," UNKNOWN_KEY)),
         .to = ""},
        {.name = "an unknown key",
         .from = ALLOW(ANYONE_GETS OBJECTS WHEN(UNKNOWN_KEY)),
         .to = "",
         .note = "1 was left out, because larder cannot evaluate its jwt:sub"},
        {.name = "an unknown key in a Deny",
         .from = DENY(ANYONE_PUTS OBJECTS WHEN(UNKNOWN_KEY "," FOREIGN_COPY_SOURCE)),
         .to = DENY(ANYONE_PUTS OBJECTS WHEN(FOREIGN_COPY_SOURCE "," IS_UNSIGNED)),
         .note = "1 denies more"},
        {.name = "an unknown operator",
         .from = ALLOW(ANYONE_GETS OBJECTS PROVIDED("BinaryEquals", "s3:prefix", "a")),
         .to = "",
         .note = "BinaryEquals"},
        {.name = "a tag without a name",
         .from = ALLOW(ANYONE_GETS OBJECTS PROVIDED("StringLike", "s3:ExistingObjectTag/", "a")),
         .to = "",
         .note = "left out"},
        {.name = "a variable in a value",
         .from = ALLOW(
             ANYONE_GETS OBJECTS PROVIDED("StringLike", "s3:prefix", "a','${jwt:a}${aws:Referer}")),
         .to = "",
         .note = "s3:prefix"},
        {.name = "two tests that become one",
         .from = ALLOW(ANYONE_GETS OBJECTS WHEN(
             STORED_TAG "," IS("ForAnyValue:StringLike", "s3:RequestObjectTag/k", "w"))),
         .to = "",
         .note = "ObjectTag/k"},
        {.name = "a contradiction",
         .from = ALLOW(ANYONE_GETS OBJECTS WHEN(
             "'Null':{'s3:max-keys':true},'NumericNotEquals':{'s3:max-keys':1}")),
         .to = "",
         .note = "s3:max-keys"},
        {.name = "a contradiction in reverse",
         .from = ALLOW(ANYONE_GETS OBJECTS WHEN(
             "'NumericNotEquals':{'s3:max-keys':1},'Null':{'s3:max-keys':true}")),
         .to = "",
         .note = "s3:max-keys"},
        {.name = "an unset variable",
         .from = ALLOW(ANYONE_GETS ON("b/${aws:username}")),
         .to = ALLOW(ANYONE_GETS ON("b/${$}{aws:username}"))},
        {.name = "a variable in NotResource",
         .from = ALLOW(ANYONE_GETS NOT_ON("b/${aws:Referer}")),
         .to = "",
         .note = "resources"},
        {.name = "both kinds of resource",
         .from = ALLOW(ANYONE_GETS OBJECTS NOT_ON("b/a")),
         .to = "",
         .note = "resources"},
        {.name = "no resource", .from = ALLOW(ANYONE_GETS), .to = "", .note = "resources"},
        {.name = "a variable in a Deny",
         .from = DENY(ANYONE_PUTS ON("b/${aws:Referer}")),
         .to = DENY(ANYONE_PUTS ",'Resource':'*'" IF_UNSIGNED),
         .note = "denies more"},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}

#define ANYONE_GETS_OR_DELETES_TAGS                                                                \
    ANYONE TO("GetObjectTagging" AND "GetObjectVersionTagging" AND "DeleteObjectTagging" AND       \
              "DeleteObjectVersionTagging")

/* Whichever key a condition names, MinIO tests the stored tags for downloads and for reading or
 * deleting tags, and otherwise the request's tags. It does not see the tags of a copy's source, so
 * those never allow a copy (AND_NO_COPY). */
TEST(both_keys_for_tags_test_the_tags_that_minio_tests)
{
    static const struct row rows[] = {
        {.name = "a download",
         .from = ALLOW(ANYONE_GETS_ANY_VERSION OBJECTS WHEN(SENT_TAG "," FROM_LOCAL_IP)),
         .to =
             ALLOW(ANYONE_GETS_ANY_VERSION OBJECTS WHEN(STORED_TAG "," FROM_LOCAL_IP AND_NO_COPY)),
         .trusts_source_ip = true},
        {.name = "stored tags",
         .from = ALLOW(ANYONE_GETS_OR_DELETES_TAGS OBJECTS WHEN(SENT_TAG)),
         .to = ALLOW(ANYONE_GETS_OR_DELETES_TAGS OBJECTS WHEN(STORED_TAG))},
        {.name = "a Deny for stored tags",
         .from = DENY(ANYONE_GETS_OR_DELETES_TAGS OBJECTS WHEN(SENT_TAG)),
         .to = DENY(ANYONE_GETS_OR_DELETES_TAGS OBJECTS WHEN(STORED_TAG "," IS_UNSIGNED))},
        {.name = "both kinds of action",
         .from = ALLOW(ANYONE TO("GetObject" AND "PutObjectTagging") OBJECTS WHEN(STORED_TAG)),
         .to = ALLOW(ANYONE_GETS OBJECTS WHEN(STORED_TAG AND_NO_COPY))
             ALLOW(ANYONE TO("PutObjectTagging") OBJECTS WHEN(SENT_TAG))},
        {.name = "a Deny covers every copy",
         .from = DENY(ANYONE_GETS OBJECTS WHEN(SENT_TAG "," FOREIGN_COPY_SOURCE)),
         .to = DENY(ANYONE_GETS_ANY_VERSION OBJECTS WHEN(STORED_TAG "," FOREIGN_COPY_SOURCE
                                                                    "," IS_UNSIGNED))
             DENY(ANYONE_GETS_ANY_VERSION OBJECTS WHEN(
                 IS_UNSIGNED AND_HAS("s3:x-amz-copy-source")))},
        {.name = "a download that tests the source",
         .from = ALLOW(ANYONE_GETS OBJECTS WHEN(FOREIGN_COPY_SOURCE "," STORED_TAG)),
         .to = "",
         .note = "copy-source"},
        {.name = "an upload that tests the source",
         .from = ALLOW(ANYONE_PUTS OBJECTS WHEN(FOREIGN_COPY_SOURCE "," SENT_TAG))},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}

#define LOCAL_DENY(on)            DENY(ANYONE_PUTS on WHEN(FROM_LOCAL_IP))
#define TRANSLATED_LOCAL_DENY(on) DENY(ANYONE_PUTS on WHEN(FROM_LOCAL_IP "," IS_UNSIGNED))

/* Unless aws:SourceIp is trusted, an Allow is left out if it tests the address, or if a Deny that
 * may limit it does. A number in a note is the position of the statement. */
TEST(an_allow_that_depends_on_addresses_is_withheld)
{
    static const struct row rows[] = {
        {.name = "its own condition",
         .from = ALLOW(ANYONE_GETS OBJECTS)
             ALLOW(ANYONE_GETS OBJECTS WHEN(FROM_LOCAL_IP "," FOREIGN_COPY_SOURCE)),
         .to = ALLOW(ANYONE_GETS OBJECTS),
         .note = "2 was withheld"},
        {.name = "trusted addresses",
         .from = ALLOW(ANYONE_PUTS OBJECTS) LOCAL_DENY(OBJECTS),
         .to = ALLOW(ANYONE_PUTS OBJECTS) TRANSLATED_LOCAL_DENY(OBJECTS),
         .trusts_source_ip = true},
        {.name = "an earlier Deny",
         .from = LOCAL_DENY(ON("b/a")) ALLOW(ANYONE_PUTS OBJECTS),
         .to = TRANSLATED_LOCAL_DENY(ON("b/a")),
         .note = "2 was withheld"},
        {.name = "a later resource",
         .from = ALLOW(ANYONE_PUTS ON("b/x','arn:aws:s3:::b/a"))
             LOCAL_DENY(ON("b/y','arn:aws:s3:::b/a")),
         .to = TRANSLATED_LOCAL_DENY(ON("b/y','arn:aws:s3:::b/a")),
         .note = "withheld"},
        {.name = "another action",
         .from = ALLOW(ANYONE_GETS OBJECTS) LOCAL_DENY(OBJECTS),
         .to = ALLOW(ANYONE_GETS OBJECTS) TRANSLATED_LOCAL_DENY(OBJECTS)},
        {.name = "another folder",
         .from = ALLOW(ANYONE_PUTS ON("b/x*")) LOCAL_DENY(ON("b/y*")),
         .to = ALLOW(ANYONE_PUTS ON("b/x*")) TRANSLATED_LOCAL_DENY(ON("b/y*"))},
        {.name = "a Deny with NotResource",
         .from = ALLOW(ANYONE_PUTS OBJECTS) LOCAL_DENY(NOT_ON("b/a")),
         .to = TRANSLATED_LOCAL_DENY(NOT_ON("b/a")),
         .note = "withheld"},
        {.name = "an Allow with NotResource",
         .from = ALLOW(ANYONE_PUTS NOT_ON("b/a")) LOCAL_DENY(OBJECTS),
         .to = TRANSLATED_LOCAL_DENY(OBJECTS),
         .note = "withheld"},
        {.name = "a Deny with a variable",
         .from = ALLOW(ANYONE_PUTS ON("b/a")) LOCAL_DENY(ON("b/${aws:Referer}")),
         .to = TRANSLATED_LOCAL_DENY(",'Resource':'*'"),
         .note = "withheld"},
        {.name = "a Deny without effect",
         .from = ALLOW(ANYONE_PUTS OBJECTS)
             DENY(ANYONE_PUTS OBJECTS WHEN(FROM_LOCAL_IP ",'Null':{'aws:Referer':true}")),
         .to = ALLOW(ANYONE_PUTS OBJECTS)},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}

TEST(patterns_overlap_unless_their_starts_differ)
{
    static const struct {
        const char *first, *second;
        bool overlap;
    } rows[] = {
        {.first = "a", .second = "a", .overlap = true},
        {.first = "a*", .second = "a", .overlap = true},
        {.first = "a*", .second = "abc*", .overlap = true},
        {.first = "a?", .second = "ab", .overlap = true},
        {.first = "a", .second = "ab*", .overlap = false},
        {.first = "ab*", .second = "ac*", .overlap = false},
    };

    FOR_EACH (row, rows) {
        bool forward = patterns_may_overlap(row->first, row->second);
        bool backward = patterns_may_overlap(row->second, row->first);
        ck_assert_msg(forward == row->overlap, "%s %s", row->first, row->second);
        ck_assert_msg(backward == row->overlap, "%s %s", row->second, row->first);
    }
}

/* The translation has space for this many conditions in a statement, apart from two that it adds
 * itself. */
enum { MOST_CONDITIONS = 31 };

static void add_allow_with_conditions(struct buf *statement, int count)
{
    SCOPED_BUF keys = {};
    for (int number = 1; number <= count; number++) {
        if (number > 1)
            buf_addc(&keys, ',');
        buf_addf(&keys, "'s3:RequestObjectTag/%d':'v'", number);
    }
    buf_addf(statement, ALLOW(ANYONE_PUTS OBJECTS WHEN("'StringLike':{%s}")), buf_text(&keys));
}

TEST(an_allow_with_up_to_the_most_conditions_is_unchanged)
{
    for (int count = 1; count <= MOST_CONDITIONS; count++) {
        SCOPED_BUF from = {};
        add_allow_with_conditions(&from, count);
        expect_translation(&(struct row){.name = "many tags", .from = from.data});
    }
}

TEST(an_allow_with_too_many_conditions_is_left_out)
{
    SCOPED_BUF from = {};
    add_allow_with_conditions(&from, MOST_CONDITIONS + 1);

    expect_translation(
        &(struct row){.name = "too many tags", .from = from.data, .to = "", .note = "left out"});
}

/* --- Warnings --- */

enum policy_owner { OF_BUCKET, OF_USER };

struct warnings {
    const char *name;
    const char *statements;
    const char *topics; /* A phrase from each expected line, separated by commas. */
};

/*
 * Checks the warnings about requests that MinIO allows, but larder may refuse. The buckets "safe"
 * and "vault" have object lock. The topics stand for these requests:
 *
 *   versions   requests for versions
 *   missing    downloads of missing objects, which get 403 instead of 404
 *   with tags  uploads with tags
 *   tagged     copies of tagged objects
 *   lock       requests that set a lock
 *   ACLs       requests for ACLs, and for settings such as logging
 *   on tags    requests under a condition on tags
 *   lack       requests that lack a value which a condition tests
 */
static void expect_warnings(const struct warnings *row, enum policy_owner owner)
{
    static const char *const topics[] = {"versions", "missing", "with tags", "tagged",
                                         "lock",     "ACLs",    "on tags",   "lack"};

    SCOPED_BUF text = {};
    if (owner == OF_USER) {
        /* A user has a list of policies. Here, an empty policy precedes the row's. */
        add_json(&text, "[{'Statement':[]},");
        add_policy(&text, row->statements);
        add_json(&text, "]");
    } else {
        add_policy(&text, row->statements);
    }

    const char *locked_buckets = "safe,vault,";
    SCOPED_BUF lines = {};
    ck_assert(policy_name_refusals(&text, owner == OF_USER, locked_buckets, &lines));

    SCOPED_BUF found = {};
    FOR_EACH (topic, topics)
        if (strstr(buf_text(&lines), *topic))
            buf_addf(&found, "%s%s", found.len ? ", " : "", *topic);
    ck_assert_msg(!strcmp(buf_text(&found), row->topics), "%s: %s", row->name, buf_text(&found));
}

TEST(the_refusals_of_anonymous_requests_are_named)
{
#define ANYONE_LISTS   ANYONE TO("List*")
#define ALLOW_ALL_GETS ALLOW(ANYONE TO("GetObject*") OBJECTS)
    static const struct warnings rows[] = {
        {.name = "a named user", .statements = ALLOW(USER("ann") TO("*") ON("*")), .topics = ""},
        {.name = "downloads",
         .statements = ALLOW(ANYONE_GETS OBJECTS),
         .topics = "versions, missing"},
        {.name = "downloads with NotResource",
         .statements = ALLOW(ANYONE_GETS NOT_ON("b/a")),
         .topics = "versions, missing"},
        {.name = "downloads with a pattern for the bucket",
         .statements = ALLOW(ANYONE_GETS ON("b*")),
         .topics = "versions, missing"},
        {.name = "downloads on the bucket itself",
         .statements = ALLOW(ANYONE_GETS ON("b")),
         .topics = ""},
        {.name = "downloads and listings",
         .statements = ALLOW_ALL_GETS ALLOW(ANYONE_LISTS ON("b")),
         .topics = ""},
        {.name = "listings on the objects",
         .statements = ALLOW_ALL_GETS ALLOW(ANYONE_LISTS OBJECTS),
         .topics = "missing"},
        {.name = "listings under a condition",
         .statements = ALLOW_ALL_GETS ALLOW(ANYONE_LISTS ON("b") WHEN(FROM_LOCAL_IP)),
         .topics = "missing"},
        {.name = "listings are denied",
         .statements = ALLOW_ALL_GETS ALLOW(ANYONE_LISTS ON("b")) DENY(ANYONE TO("*") ON("b")),
         .topics = "missing"},
        {.name = "a Deny on the objects",
         .statements = ALLOW_ALL_GETS ALLOW(ANYONE_LISTS ON("b")) DENY(ANYONE TO("*") OBJECTS),
         .topics = ""},
        {.name = "one statement on the objects",
         .statements = ALLOW(ANYONE TO("GetObject*" AND "List*") OBJECTS),
         .topics = "missing"},
        {.name = "ListBucket alone",
         .statements = ALLOW(ANYONE TO("ListBucket") ON("b")),
         .topics = "versions"},
        {.name = "both listings",
         .statements =
             ALLOW(ANYONE TO("ListBucket") ON("b")) ALLOW(ANYONE TO("ListBucketVersions") ON("b")),
         .topics = ""},
        {.name = "both deletes",
         .statements = ALLOW(ANYONE TO("DeleteObject") OBJECTS)
             ALLOW(ANYONE TO("DeleteObjectVersion") OBJECTS),
         .topics = "versions"},
        {.name = "only deletes of versions",
         .statements = ALLOW(ANYONE TO("DeleteObjectVersion") OBJECTS),
         .topics = ""},
        {.name = "only a Deny", .statements = DENY(ANYONE_LISTS ON("b")), .topics = ""},
        {.name = "uploads",
         .statements = ALLOW(ANYONE_PUTS OBJECTS),
         .topics = "with tags, tagged"},
        {.name = "tagged uploads to a locked bucket",
         .statements = ALLOW(ANYONE TO("PutObject*") ON("vault/*") WHEN(SENT_TAG)),
         .topics = "tagged, lock, on tags"},
        {.name = "retention in a locked bucket",
         .statements = ALLOW(ANYONE TO("PutObjectRetention") ON("safe/*")),
         .topics = "lock"},
        {.name = "reading the bucket's settings",
         .statements = ALLOW(ANYONE TO("GetBucket*") ON("b")),
         .topics = "ACLs"},
        {.name = "a condition on the version",
         .statements = ALLOW(ANYONE_LISTS ON("b") PROVIDED("Null", "s3:versionid", "false")),
         .topics = "versions"},
    };

    FOR_EACH (row, rows)
        expect_warnings(row, OF_BUCKET);
}

TEST(the_refusals_of_a_users_requests_are_named)
{
#define EVERYTHING               TO("*") ON("*")
#define ALLOW_ALL_EXCEPT(action) ALLOW(EVERYTHING) DENY(TO(action) ON("*"))
    static const struct warnings rows[] = {
        {.name = "everything", .statements = ALLOW(EVERYTHING), .topics = ""},
        {.name = "the usual actions",
         .statements = ALLOW(TO("GetObject" AND "PutObject" AND "ListBucket") OBJECTS),
         .topics = ""},
        {.name = "no deletes", .statements = ALLOW_ALL_EXCEPT("DeleteObject"), .topics = ""},
        {.name = "no tags of versions",
         .statements = ALLOW_ALL_EXCEPT("GetObjectVersionTagging"),
         .topics = "versions"},
        {.name = "only a Deny",
         .statements = DENY(TO("GetObjectVersionTagging") ON("*")),
         .topics = ""},
        {.name = "NotAction for deleting versions",
         .statements = ALLOW(NOT_TO("DeleteObjectVersion") ON("*")),
         .topics = "versions"},
        {.name = "no listings", .statements = ALLOW_ALL_EXCEPT("ListBucket"), .topics = "versions"},
        {.name = "no attributes",
         .statements = ALLOW_ALL_EXCEPT("GetObjectAttributes"),
         .topics = "versions"},
        {.name = "no downloads",
         .statements = ALLOW_ALL_EXCEPT("GetObject"),
         .topics = "versions, ACLs"},
        {.name = "no legal holds",
         .statements = ALLOW_ALL_EXCEPT("PutObjectLegalHold"),
         .topics = "lock"},
        {.name = "no retention",
         .statements = ALLOW_ALL_EXCEPT("PutObjectRetention"),
         .topics = "lock"},
        {.name = "uploads to a locked bucket",
         .statements = ALLOW(TO("PutObject") ON("vault/a*")),
         .topics = "lock"},
        {.name = "uploads to a bucket with a longer name",
         .statements = ALLOW(TO("PutObject") ON("vaults/*")),
         .topics = ""},
        {.name = "no reading of the bucket's ACL",
         .statements = ALLOW_ALL_EXCEPT("GetBucketAcl"),
         .topics = "ACLs"},
        {.name = "no reading of an object's ACL",
         .statements = ALLOW_ALL_EXCEPT("GetObjectAcl"),
         .topics = "ACLs"},
        {.name = "no writing of the bucket's ACL",
         .statements = ALLOW_ALL_EXCEPT("PutBucketAcl"),
         .topics = "ACLs"},
        {.name = "no writing of an object's ACL",
         .statements = ALLOW_ALL_EXCEPT("PutObjectAcl"),
         .topics = "ACLs"},
        {.name = "no logging",
         .statements = ALLOW_ALL_EXCEPT("GetBucketLogging"),
         .topics = "ACLs"},
        {.name = "no website",
         .statements = ALLOW_ALL_EXCEPT("GetBucketWebsite"),
         .topics = "ACLs"},
        {.name = "no request payment",
         .statements = ALLOW_ALL_EXCEPT("GetBucketRequestPayment"),
         .topics = "ACLs"},
        {.name = "no acceleration",
         .statements = ALLOW_ALL_EXCEPT("GetAccelerateConfiguration"),
         .topics = "ACLs"},
        {.name = "everything on the bucket",
         .statements = ALLOW(TO("*") ON("b")),
         .topics = "ACLs"},
        {.name = "everything on the objects", .statements = ALLOW(TO("*") OBJECTS), .topics = ""},
        {.name = "reading the policy, on all objects",
         .statements = ALLOW(TO("GetBucketPolicy") OBJECTS),
         .topics = "ACLs"},
        {.name = "reading the policy, on some objects",
         .statements = ALLOW(TO("GetBucketPolicy") ON("b/a*")),
         .topics = ""},
        {.name = "a condition on tags",
         .statements = ALLOW(ANYONE_GETS OBJECTS WHEN(STORED_TAG "," FROM_LOCAL_IP)),
         .topics = "on tags"},
        {.name = "an Allow for any referer",
         .statements = ALLOW(ANYONE_GETS OBJECTS PROVIDED("StringLike", "aws:Referer", "*")),
         .topics = "lack"},
        {.name = "an Allow with a negated pattern",
         .statements = ALLOW(ANYONE_GETS OBJECTS PROVIDED("StringNotLike", "aws:Referer", "a")),
         .topics = ""},
        {.name = "an Allow with ForAnyValue",
         .statements =
             ALLOW(ANYONE_GETS OBJECTS PROVIDED("ForAnyValue:StringLike", "aws:Referer", "*")),
         .topics = ""},
        {.name = "an Allow for any type of signature",
         .statements = ALLOW(ANYONE_GETS OBJECTS PROVIDED("StringLike", "s3:authType", "*")),
         .topics = ""},
        {.name = "a Deny for any referer",
         .statements = DENY(ANYONE_GETS OBJECTS PROVIDED("StringLike", "aws:Referer", "*")),
         .topics = ""},
        {.name = "a Deny without a user agent",
         .statements = DENY(ANYONE_GETS OBJECTS PROVIDED("Null", "aws:UserAgent", "true")),
         .topics = "lack"},
        {.name = "a Deny without max-keys",
         .statements = DENY(ANYONE_GETS OBJECTS PROVIDED("Null", "s3:max-keys", "true")),
         .topics = ""},
        {.name = "a Deny with a negated number",
         .statements = DENY(ANYONE_GETS OBJECTS PROVIDED("NumericNotEquals", "s3:max-keys", "1")),
         .topics = "lack"},
    };

    FOR_EACH (row, rows)
        expect_warnings(row, OF_USER);
}

int main(void)
{
    return run_tests();
}
