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

#define READ        ANYONE TO("GetObject")
#define READ_ANY    ANYONE TO("GetObject" AND "GetObjectVersion")
#define WRITE       ANYONE TO("PutObject")
#define OBJECTS     ON("b/*")
#define IF_UNSIGNED WHEN(IS_UNSIGNED)
#define LOCAL       IS("IpAddress", "aws:SourceIp", "10.0.0.0/8")
#define UNKNOWN_KEY IS("StringLike", "jwt:sub", "a")
#define STORED_TAG  IS("StringLike", "s3:ExistingObjectTag/k", "v")
#define SENT_TAG    IS("StringLike", "s3:RequestObjectTag/k", "v")
#define SOURCE      IS("StringNotLike", "s3:x-amz-copy-source", "b/*")
#define HAS(key)    "," IS("Null", key, "false")
#define NO_COPY     "," IS("Null", "s3:x-amz-copy-source", "true")

struct row {
    const char *name, *from; /* `from` has the statements on MinIO. */
    const char *to;          /* NULL if the statements stay as they are, and "" if none is left. */
    const char *note;        /* A part of the reported differences, or NULL if there are none. */
    bool trusts_source_ip;
};

static void expect_translation(const struct row *row)
{
    SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
    struct policy_translation out = {0};
    const char *statements = or_else(row->to, row->from);
    add_policy(&from, row->from);
    ck_assert_msg(policy_translate(&from, row->trusts_source_ip, &out), "%s", row->name);
    const char *policy = buf_text(&out.policy), *notes = buf_text(&out.differences);
    ck_assert_msg(*statements ? users_canonical_equal(policy, add_policy(&to, statements))
                              : !*policy,
                  "%s: %s", row->name, policy);
    ck_assert_msg(row->note ? strstr(notes, row->note) != NULL : !*notes, "%s: %s", row->name,
                  notes);
    ck_assert_msg(out.withholds == (strstr(notes, "withheld") != NULL), "%s", row->name);
    buf_free(&out.policy);
    buf_free(&out.differences);
}

/* MinIO checks most requests for a version as if they were for the object, and lacks some actions,
 * such as those for ACLs. Each row puts its actions into an Allow and a Deny. `allowed` and
 * `denied` are the translated actions, or NULL if the statement is dropped. */
START_TEST(a_deny_gains_actions_and_an_allow_loses_them)
{
    static const struct {
        const char *actions, *allowed, *denied;
    } rows[] = {
        {TO("GetObject"), "GetObject", "GetObject" AND "GetObjectVersion"},
        /* On MinIO, this exact name also covers GetObject, but a pattern for it does not. */
        {TO("GetObjectVersion"), "GetObject" AND "GetObjectVersion",
         "GetObject" AND "GetObjectVersion" AND "GetObjectVersionAttributes"},
        {TO("GetObjectVersio?"), NULL, "GetObjectVersion" AND "GetObjectVersionAttributes"},
        {TO("*Attributes"), "GetObjectAttributes",
         "GetObjectAttributes" AND "GetObjectVersionAttributes"},
        {TO("DeleteObject"), "DeleteObject", "DeleteObject" AND "DeleteObjectVersion"},
        {TO("DeleteObjectVersion"), NULL, "DeleteObjectVersion"},
        {TO("GetObjectTagging"), "GetObjectTagging",
         "GetObjectTagging" AND "GetObjectVersionTagging"},
        {TO("PutObjectTagging"), "PutObjectTagging",
         "PutObjectTagging" AND "PutObjectVersionTagging"},
        {TO("DeleteObjectTagging"), "DeleteObjectTagging",
         "DeleteObjectTagging" AND "DeleteObjectVersionTagging"},
        {TO("ListBucket"), "ListBucket", "ListBucket" AND "ListBucketVersions"},
        {TO("ListBucketVersions"), "ListBucketVersions", "ListBucketVersions"},
        {TO("*Acl" AND "PutObjectRetention" AND "getobject" AND "[G]etObject"), NULL, NULL},
        {TO("*BucketPolicy") NOT_TO("Put*" AND "Delete*"), "GetBucketPolicy", "GetBucketPolicy"},
        {NOT_TO("*Object*" AND "*Bucket*" AND "*Part*" AND "*tion"), "AbortMultipartUpload",
         "AbortMultipartUpload"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
        buf_addf(&from, ALLOW(ANYONE "%s" OBJECTS) DENY(ANYONE "%s" OBJECTS), row->actions,
                 row->actions);
        if (row->allowed)
            buf_addf(&to, ALLOW(ANYONE TO("%s") OBJECTS), row->allowed);
        if (row->denied)
            buf_addf(&to, DENY(ANYONE TO("%s") OBJECTS IF_UNSIGNED), row->denied);
        expect_translation(&(struct row){row->actions, from.data, .to = buf_text(&to)});
    }
}
END_TEST

/* "s3:*" becomes a list of DeleteBucketPolicy, the `names`, and a Get and a Put for each
 * setting. */
START_TEST(a_wildcard_allows_only_what_minio_has)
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

    SCOPED_BUF list = BUF_INIT, to = BUF_INIT;
    buf_adds(&list, "DeleteBucketPolicy");
    FOR_EACH (name, names)
        buf_addf(&list, AND "%s", *name);
    FOR_EACH (name, settings)
        buf_addf(&list, AND "Get%s" AND "Put%s", *name, *name);
    buf_addf(&to, ALLOW(ANYONE TO("%s") OBJECTS), list.data);
    expect_translation(&(struct row){"s3:*", ALLOW(ANYONE TO("*") OBJECTS), .to = to.data});
}
END_TEST

/* If a request lacks the key, a condition may hold on MinIO and not on AWS, and then gains
 * "IfExists". In the opposite case, it gains a test that the request has the key. `to` is NULL if
 * the condition stays as it is. */
START_TEST(a_condition_keeps_minios_result_for_an_absent_key)
{
    static const struct {
        const char *from, *to;
    } rows[] = {
        {IS("StringLike", "aws:Referer", "a*"), NULL},
        {IS("StringEquals", "aws:Referer", "*"), NULL},
        {IS("StringNotLike", "aws:Referer", "a*"), NULL},
        {IS("StringLike", "aws:Referer", "*"), IS("StringLikeIfExists", "aws:Referer", "*")},
        {IS("StringEquals", "s3:versionid", ""), IS("StringEqualsIfExists", "s3:versionid", "")},
        {IS("StringNotEquals", "aws:UserAgent", ""),
         IS("StringNotEquals", "aws:UserAgent", "") HAS("aws:UserAgent")},
        {IS("StringLike", "s3:prefix", "*"), NULL},
        {IS("ForAnyValue:StringLike", "s3:prefix", "a"), IS("StringLike", "s3:prefix", "a")},
        {IS("ForAllValues:StringLike", "s3:prefix", "a"),
         IS("StringLikeIfExists", "s3:prefix", "a")},
        {IS("ForAllValues:StringNotLike", "s3:prefix", "a"),
         IS("StringNotLike", "s3:prefix", "a") HAS("s3:prefix")},
        {"'NumericNotEquals':{'s3:max-keys':1}",
         "'NumericNotEquals':{'s3:max-keys':1}" HAS("s3:max-keys")},
        {IS("NumericGreaterThanIfExists", "s3:max-keys", "1"), NULL},
        {IS("DateNotEquals", "aws:CurrentTime", "2027-01-01T00:00:00Z"), NULL},
        {IS("NotIpAddress", "aws:SourceIp", "10.0.0.1"), NULL},
        {"'Bool':{'aws:SecureTransport':true},'Null':{'s3:delimiter':true,'aws:EpochTime':false}",
         NULL},
        {"'StringLike':{'s3:x-amz-metadata-directive':'a','s3:x-amz-storage-class':'a','s3:x-amz-"
         "server-side-encryption':'a','s3:x-amz-content-sha256':'a'}",
         NULL},
        /* On MinIO, aws:Referer is never null, so this test of it is always true. */
        {LOCAL HAS("aws:Referer"), LOCAL},
        /* MinIO takes these variables for plain text, so "${$}" escapes their dollar signs. */
        {IS("StringLike", "s3:prefix", "$a/${jwt:sub}${ldap:user}${aws:userid}"),
         IS("StringLike", "s3:prefix", "$a/${$}{jwt:sub}${$}{ldap:user}${$}{aws:userid}")},
    };
    static const char *const about_sender[] = {"aws:username",      "aws:userid",
                                               "aws:principaltype", "s3:signatureversion",
                                               "s3:signatureAge",   "s3:authType"};

    FOR_EACH (row, rows) {
        SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
        buf_addf(&from, ALLOW(READ OBJECTS WHEN("%s")), row->from);
        buf_addf(&to, ALLOW(READ OBJECTS WHEN("%s")), or_else(row->to, row->from));
        expect_translation(&(struct row){row->from, from.data, to.data, .trusts_source_ip = true});
    }

    /* A condition on the sender's identity is limited to anonymous clients. */
    FOR_EACH (key, about_sender) {
        SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
        buf_addf(&from, ALLOW(READ OBJECTS WHEN("'StringEquals':{'%s':'a'}," SOURCE)), *key);
        buf_addf(&to,
                 ALLOW(READ OBJECTS WHEN(
                     "'StringEquals':{'%s':'a','aws:PrincipalType':'Anonymous'}," SOURCE)),
                 *key);
        expect_translation(&(struct row){*key, from.data, .to = to.data});
    }
}
END_TEST

START_TEST(a_statement_never_allows_more_than_on_minio)
{
    static const struct row rows[] = {
        {"a plain statement", .from = ALLOW(",'Sid':'Public'" READ OBJECTS)},
        {"NotResource", .from = ALLOW(READ NOT_ON("b/private/*"))},
        {"a bare star", ALLOW(",'Principal':'*','Action':'s3:GetObject'" OBJECTS),
         .to = ALLOW(READ OBJECTS)},
        {"a Deny of everything", DENY(ANYONE TO("*") OBJECTS),
         .to = DENY(ANYONE TO("*") OBJECTS IF_UNSIGNED)},
        {"an unknown effect", "{'Effect':'allow'" WRITE OBJECTS "}",
         .to = DENY(WRITE OBJECTS IF_UNSIGNED)},
        {"named users", ALLOW(USER("ann") TO("*") OBJECTS) DENY(USER("ann") TO("*") OBJECTS), "",
         .note = "2 was left out, because MinIO ignores"},
        {"a key that is never absent",
         ALLOW(READ OBJECTS WHEN("'Null':{'aws:Referer':true,'aws:UserAgent':false}"))
             DENY(READ OBJECTS WHEN(IS("Null", "aws:Referer", "true") "," UNKNOWN_KEY)),
         .to = ""},
        {"an unknown key", ALLOW(READ OBJECTS WHEN(UNKNOWN_KEY)), "",
         .note = "1 was left out, because larder cannot evaluate its jwt:sub"},
        {"an unknown key in a Deny", DENY(WRITE OBJECTS WHEN(UNKNOWN_KEY "," SOURCE)),
         DENY(WRITE OBJECTS WHEN(SOURCE "," IS_UNSIGNED)), .note = "1 denies more"},
        {"an unknown operator", ALLOW(READ OBJECTS PROVIDED("BinaryEquals", "s3:prefix", "a")), "",
         .note = "BinaryEquals"},
        {"a tag without a name",
         ALLOW(READ OBJECTS PROVIDED("StringLike", "s3:ExistingObjectTag/", "a")), "",
         .note = "left out"},
        {"a variable in a value",
         ALLOW(READ OBJECTS PROVIDED("StringLike", "s3:prefix", "a','${jwt:a}${aws:Referer}")), "",
         .note = "s3:prefix"},
        {"two tests that become one",
         ALLOW(READ OBJECTS WHEN(STORED_TAG
                                 "," IS("ForAnyValue:StringLike", "s3:RequestObjectTag/k", "w"))),
         "", .note = "ObjectTag/k"},
        {"a contradiction",
         ALLOW(
             READ OBJECTS WHEN("'Null':{'s3:max-keys':true},'NumericNotEquals':{'s3:max-keys':1}")),
         "", .note = "s3:max-keys"},
        {"a contradiction in reverse",
         ALLOW(
             READ OBJECTS WHEN("'NumericNotEquals':{'s3:max-keys':1},'Null':{'s3:max-keys':true}")),
         "", .note = "s3:max-keys"},
        {"an unset variable", ALLOW(READ ON("b/${aws:username}")),
         .to = ALLOW(READ ON("b/${$}{aws:username}"))},
        {"a variable in NotResource", ALLOW(READ NOT_ON("b/${aws:Referer}")), "",
         .note = "resources"},
        {"both kinds of resource", ALLOW(READ OBJECTS NOT_ON("b/a")), "", .note = "resources"},
        {"no resource", ALLOW(READ), "", .note = "resources"},
        {"a variable in a Deny", DENY(WRITE ON("b/${aws:Referer}")),
         DENY(WRITE ",'Resource':'*'" IF_UNSIGNED), .note = "denies more"},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}
END_TEST

#define OF_TAGS                                                                                    \
    ANYONE TO("GetObjectTagging" AND "GetObjectVersionTagging" AND "DeleteObjectTagging" AND       \
              "DeleteObjectVersionTagging")

/* Whichever key a condition names, MinIO tests the stored tags for downloads and for reading or
 * deleting tags, and otherwise the request's tags. It does not see the tags of a copy's source, so
 * those never allow a copy (NO_COPY). */
START_TEST(both_keys_for_tags_test_the_tags_that_minio_tests)
{
    static const struct row rows[] = {
        {"a download", ALLOW(READ_ANY OBJECTS WHEN(SENT_TAG "," LOCAL)),
         ALLOW(READ_ANY OBJECTS WHEN(STORED_TAG "," LOCAL NO_COPY)), .trusts_source_ip = true},
        {"stored tags", ALLOW(OF_TAGS OBJECTS WHEN(SENT_TAG)),
         .to = ALLOW(OF_TAGS OBJECTS WHEN(STORED_TAG))},
        {"a Deny for stored tags", DENY(OF_TAGS OBJECTS WHEN(SENT_TAG)),
         .to = DENY(OF_TAGS OBJECTS WHEN(STORED_TAG "," IS_UNSIGNED))},
        {"both kinds of action",
         ALLOW(ANYONE TO("GetObject" AND "PutObjectTagging") OBJECTS WHEN(STORED_TAG)),
         .to = ALLOW(READ OBJECTS WHEN(STORED_TAG NO_COPY))
             ALLOW(ANYONE TO("PutObjectTagging") OBJECTS WHEN(SENT_TAG))},
        {"a Deny covers every copy", DENY(READ OBJECTS WHEN(SENT_TAG "," SOURCE)),
         .to = DENY(READ_ANY OBJECTS WHEN(STORED_TAG "," SOURCE "," IS_UNSIGNED))
             DENY(READ_ANY OBJECTS WHEN(IS_UNSIGNED HAS("s3:x-amz-copy-source")))},
        {"a download that tests the source", ALLOW(READ OBJECTS WHEN(SOURCE "," STORED_TAG)), "",
         .note = "copy-source"},
        {"an upload that tests the source", .from = ALLOW(WRITE OBJECTS WHEN(SOURCE "," SENT_TAG))},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}
END_TEST

#define LOCAL_DENY(on) DENY(WRITE on WHEN(LOCAL))
#define TRANSLATED(on) DENY(WRITE on WHEN(LOCAL "," IS_UNSIGNED))

/* Unless aws:SourceIp is trusted, an Allow is left out if it tests the address, or if a Deny that
 * may limit it does. A number in a note is the position of the statement. */
START_TEST(an_allow_that_depends_on_addresses_is_withheld)
{
    static const struct row rows[] = {
        {"its own condition", ALLOW(READ OBJECTS) ALLOW(READ OBJECTS WHEN(LOCAL "," SOURCE)),
         ALLOW(READ OBJECTS), .note = "2 was withheld"},
        {"trusted addresses", ALLOW(WRITE OBJECTS) LOCAL_DENY(OBJECTS),
         ALLOW(WRITE OBJECTS) TRANSLATED(OBJECTS), .trusts_source_ip = true},
        {"an earlier Deny", LOCAL_DENY(ON("b/a")) ALLOW(WRITE OBJECTS), TRANSLATED(ON("b/a")),
         .note = "2 was withheld"},
        {"a later resource",
         ALLOW(WRITE ON("b/x','arn:aws:s3:::b/a")) LOCAL_DENY(ON("b/y','arn:aws:s3:::b/a")),
         TRANSLATED(ON("b/y','arn:aws:s3:::b/a")), .note = "withheld"},
        {"another action", ALLOW(READ OBJECTS) LOCAL_DENY(OBJECTS),
         .to = ALLOW(READ OBJECTS) TRANSLATED(OBJECTS)},
        {"another folder", ALLOW(WRITE ON("b/x*")) LOCAL_DENY(ON("b/y*")),
         .to = ALLOW(WRITE ON("b/x*")) TRANSLATED(ON("b/y*"))},
        {"a Deny with NotResource", ALLOW(WRITE OBJECTS) LOCAL_DENY(NOT_ON("b/a")),
         TRANSLATED(NOT_ON("b/a")), .note = "withheld"},
        {"an Allow with NotResource", ALLOW(WRITE NOT_ON("b/a")) LOCAL_DENY(OBJECTS),
         TRANSLATED(OBJECTS), .note = "withheld"},
        {"a Deny with a variable", ALLOW(WRITE ON("b/a")) LOCAL_DENY(ON("b/${aws:Referer}")),
         TRANSLATED(",'Resource':'*'"), .note = "withheld"},
        {"a Deny without effect",
         ALLOW(WRITE OBJECTS) DENY(WRITE OBJECTS WHEN(LOCAL ",'Null':{'aws:Referer':true}")),
         .to = ALLOW(WRITE OBJECTS)},
    };

    FOR_EACH (row, rows)
        expect_translation(row);
}
END_TEST

START_TEST(patterns_overlap_unless_their_starts_differ)
{
    static const struct {
        const char *first, *second;
        bool overlap;
    } rows[] = {{"a", "a", true},   {"a*", "a", true},   {"a*", "abc*", true},
                {"a?", "ab", true}, {"a", "ab*", false}, {"ab*", "ac*", false}};
    FOR_EACH (row, rows)
        ck_assert_msg(patterns_may_overlap(row->first, row->second) == row->overlap &&
                          patterns_may_overlap(row->second, row->first) == row->overlap,
                      "%s %s", row->first, row->second);
}
END_TEST

/* The translation has space for 31 conditions in a statement, apart from two that it adds
 * itself. */
START_TEST(an_allow_with_too_many_conditions_is_left_out)
{
    SCOPED_BUF keys = BUF_INIT;
    for (int count = 1; count <= 32; count++) {
        SCOPED_BUF from = BUF_INIT;
        buf_addf(&keys, ",'s3:RequestObjectTag/%d':'v'", count);
        buf_addf(&from, ALLOW(WRITE OBJECTS WHEN("'StringLike':{%s}")), keys.data + 1);
        expect_translation(&(struct row){"many tags", from.data, count < 32 ? NULL : "",
                                         .note = count < 32 ? NULL : "left out"});
    }
}
END_TEST

/* --- Warnings --- */

struct warnings {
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
static void expect_warnings(const struct warnings *row, bool is_of_user)
{
    static const char *const topics[] = {"versions", "missing", "with tags", "tagged",
                                         "lock",     "ACLs",    "on tags",   "lack"};
    SCOPED_BUF text = BUF_INIT, lines = BUF_INIT, found = BUF_INIT;
    /* A user has a list of policies. Here, an empty policy precedes the row's. */
    add_json(&text, is_of_user ? "[{'Statement':[]}," : "");
    add_policy(&text, row->statements);
    add_json(&text, is_of_user ? "]" : "");
    ck_assert(policy_name_refusals(&text, is_of_user, "safe,vault,", &lines));
    FOR_EACH (topic, topics)
        if (strstr(buf_text(&lines), *topic))
            buf_addf(&found, "%s%s", found.len ? ", " : "", *topic);
    ck_assert_msg(!strcmp(buf_text(&found), row->topics), "%s: %s", row->statements,
                  buf_text(&found));
}

START_TEST(the_refusals_of_anonymous_requests_are_named)
{
#define LIST    ANYONE TO("List*")
#define GET_ALL ALLOW(ANYONE TO("GetObject*") OBJECTS)
    static const struct warnings rows[] = {
        {ALLOW(USER("ann") TO("*") ON("*")), ""},
        {ALLOW(READ OBJECTS), "versions, missing"},
        {ALLOW(READ NOT_ON("b/a")), "versions, missing"},
        {ALLOW(READ ON("b*")), "versions, missing"},
        {ALLOW(READ ON("b")), ""},
        {GET_ALL ALLOW(LIST ON("b")), ""},
        {GET_ALL ALLOW(LIST OBJECTS), "missing"},
        {GET_ALL ALLOW(LIST ON("b") WHEN(LOCAL)), "missing"},
        {GET_ALL ALLOW(LIST ON("b")) DENY(ANYONE TO("*") ON("b")), "missing"},
        {GET_ALL ALLOW(LIST ON("b")) DENY(ANYONE TO("*") OBJECTS), ""},
        {ALLOW(ANYONE TO("GetObject*" AND "List*") OBJECTS), "missing"},
        {ALLOW(ANYONE TO("ListBucket") ON("b")), "versions"},
        {ALLOW(ANYONE TO("ListBucket") ON("b")) ALLOW(ANYONE TO("ListBucketVersions") ON("b")), ""},
        {ALLOW(ANYONE TO("DeleteObject") OBJECTS) ALLOW(ANYONE TO("DeleteObjectVersion") OBJECTS),
         "versions"},
        {ALLOW(ANYONE TO("DeleteObjectVersion") OBJECTS), ""},
        {DENY(LIST ON("b")), ""},
        {ALLOW(WRITE OBJECTS), "with tags, tagged"},
        {ALLOW(ANYONE TO("PutObject*") ON("vault/*") WHEN(SENT_TAG)), "tagged, lock, on tags"},
        {ALLOW(ANYONE TO("PutObjectRetention") ON("safe/*")), "lock"},
        {ALLOW(ANYONE TO("GetBucket*") ON("b")), "ACLs"},
        {ALLOW(LIST ON("b") PROVIDED("Null", "s3:versionid", "false")), "versions"},
    };

    FOR_EACH (row, rows)
        expect_warnings(row, false);
}
END_TEST

START_TEST(the_refusals_of_a_users_requests_are_named)
{
#define ALL            TO("*") ON("*")
#define EXCEPT(action) ALLOW(ALL) DENY(TO(action) ON("*"))
    static const struct warnings rows[] = {
        {ALLOW(ALL), ""},
        {ALLOW(TO("GetObject" AND "PutObject" AND "ListBucket") OBJECTS), ""},
        {EXCEPT("DeleteObject"), ""},
        {EXCEPT("GetObjectVersionTagging"), "versions"},
        {DENY(TO("GetObjectVersionTagging") ON("*")), ""},
        {ALLOW(NOT_TO("DeleteObjectVersion") ON("*")), "versions"},
        {EXCEPT("ListBucket"), "versions"},
        {EXCEPT("GetObjectAttributes"), "versions"},
        {EXCEPT("GetObject"), "versions, ACLs"},
        {EXCEPT("PutObjectLegalHold"), "lock"},
        {EXCEPT("PutObjectRetention"), "lock"},
        {ALLOW(TO("PutObject") ON("vault/a*")), "lock"},
        {ALLOW(TO("PutObject") ON("vaults/*")), ""},
        {EXCEPT("GetBucketAcl"), "ACLs"},
        {EXCEPT("GetObjectAcl"), "ACLs"},
        {EXCEPT("PutBucketAcl"), "ACLs"},
        {EXCEPT("PutObjectAcl"), "ACLs"},
        {EXCEPT("GetBucketLogging"), "ACLs"},
        {EXCEPT("GetBucketWebsite"), "ACLs"},
        {EXCEPT("GetBucketRequestPayment"), "ACLs"},
        {EXCEPT("GetAccelerateConfiguration"), "ACLs"},
        {ALLOW(TO("*") ON("b")), "ACLs"},
        {ALLOW(TO("*") OBJECTS), ""},
        {ALLOW(TO("GetBucketPolicy") OBJECTS), "ACLs"},
        {ALLOW(TO("GetBucketPolicy") ON("b/a*")), ""},
        {ALLOW(READ OBJECTS WHEN(STORED_TAG "," LOCAL)), "on tags"},
        {ALLOW(READ OBJECTS PROVIDED("StringLike", "aws:Referer", "*")), "lack"},
        {ALLOW(READ OBJECTS PROVIDED("StringNotLike", "aws:Referer", "a")), ""},
        {ALLOW(READ OBJECTS PROVIDED("ForAnyValue:StringLike", "aws:Referer", "*")), ""},
        {ALLOW(READ OBJECTS PROVIDED("StringLike", "s3:authType", "*")), ""},
        {DENY(READ OBJECTS PROVIDED("StringLike", "aws:Referer", "*")), ""},
        {DENY(READ OBJECTS PROVIDED("Null", "aws:UserAgent", "true")), "lack"},
        {DENY(READ OBJECTS PROVIDED("Null", "s3:max-keys", "true")), ""},
        {DENY(READ OBJECTS PROVIDED("NumericNotEquals", "s3:max-keys", "1")), "lack"},
    };

    FOR_EACH (row, rows)
        expect_warnings(row, true);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_deny_gains_actions_and_an_allow_loses_them,
                                  a_wildcard_allows_only_what_minio_has,
                                  a_condition_keeps_minios_result_for_an_absent_key,
                                  a_statement_never_allows_more_than_on_minio,
                                  both_keys_for_tags_test_the_tags_that_minio_tests,
                                  an_allow_that_depends_on_addresses_is_withheld,
                                  patterns_overlap_unless_their_starts_differ,
                                  an_allow_with_too_many_conditions_is_left_out,
                                  the_refusals_of_anonymous_requests_are_named,
                                  the_refusals_of_a_users_requests_are_named,
                                  NULL};
    Suite *suite = suite_create("policy_translation");
    suite_case(suite, "policy_translation", tests);
    return suite_run(suite);
}
