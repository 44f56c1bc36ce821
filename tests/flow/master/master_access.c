/*
 * Who may send which request, on both APIs (larder-policies(7), larder-minio-policies(7)).
 *
 * expect() sends one request through the real routing and access decision. A row has a name, the
 * expected `outcome`, the `request`, and optionally the sender. The outcome is ALLOWED, REFUSED,
 * MISSING, LATER (try again), an error code of S3, or the text that the request stores. Requests
 * come from 10.1.2.3, and use the S3 API unless `api` is NATIVE or BOTH.
 *
 * The sender (`by`) is anonymous by default. The access keys have these permissions:
 *
 *   root      manages access keys   writer    reads and writes /b/   cdn       downloads from /b/
 *   admin     admin of the store    uploader  writes /b/             home      uses only /b/home/
 *   owner     admin of /b/          reader    reads and lists /b/    stranger  admin of /other/
 *   monitor   reads the metrics
 *
 * The other members of a row are:
 *
 *   aws, minio     The sender is "ann", who has these policies in the dialect of AWS or MinIO.
 *   job, session   The sender's service account "job", or a session, signs instead. It has this
 *                  policy of its own, or none if the text is empty.
 *   anonymous      The permissions of the access key "anonymous", which unsigned requests use.
 *   policy, acl, ownership, block   The settings of the bucket "b". `block` is its public access
 *                  block. An ACL is written "OWNER PERMISSION:GRANTEE ...".
 *   object         The stored headers of every object. The version "null" has none.
 *   lookup         The result of looking up the object, or the marker that records the bucket.
 *   then           The handler that continues an S3 request after it has been authorized.
 *   why            A part of the expected message or response body.
 *   logged         The expected denial in the access log, as "ACTION,POLICY,STATEMENT".
 *
 * ALLOW() and DENY() make a policy's statements, with TO() for the actions, ON() for the resource,
 * and PROVIDED() or WHEN() for a condition.
 */
#include "common/format/objects/lost_label.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "common/protocol/routes.h"
#include "master/s3/acls.h"
#include "master/s3/importing.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/versions.h"
#include "tests/flow/master/access_fixture.h"
#include "tests/unit/rows.h"

/* A request is a method, a path with its query, and a line per header. */
#define GET               "GET /b/k"
#define PUT               "PUT /b/k"
#define DELETE            "DELETE /b/k"
#define VERSION           "versionId=1v"
#define COPY              "PUT /b/copy?from=/b/k"
#define WITH_PUBLIC_ACL   "\nx-amz-acl: public-read"
#define WITH_PRIVATE_ACL  "\nx-amz-acl: private"
#define WITH_GRANT_TO_CDN "\nx-amz-grant-read: id=cdn"
#define WITH_TAG          "\nx-amz-tagging: team=red"

/* These are stored headers of an object. */
#define TAGGED_RED        "Larder-Tags: team=red\n"
#define LOST_TAGS         PROPERTY_TAGS ": " TAGS_LOST "\n"
#define PUBLICLY_READABLE "Larder-Acl: owner READ:*all\n"

/* These make statements. Those with ANYONE are for the policy of a bucket. */
#define EVERYTHING            TO("*") ON("*")
#define ALLOW_ONLY(action)    ALLOW(TO(action) ON("*"))
#define ALLOW_ALL_BUT(action) ALLOW(EVERYTHING) DENY(TO(action) ON("*"))
#define ALLOW_ANYONE(action)  ALLOW(ANYONE TO(action) ON("*"))
#define DENY_ANYONE(action)   DENY(ANYONE TO(action) ON("*"))

/* Conditions, and other settings of a row. */
#define IF_STORED_TAG_IS_RED    PROVIDED("StringEquals", "s3:ExistingObjectTag/team", "red")
#define IF_SENT_TAG_IS_RED      PROVIDED("StringEquals", "s3:RequestObjectTag/team", "red")
#define IF_ASSUMED_ROLE         PROVIDED("StringEquals", "aws:PrincipalType", "AssumedRole")
#define SSE_C_HEADER            "x-amz-server-side-encryption-customer-algorithm"
#define IF_NO_SSE_C_KEY         PROVIDED("Null", "s3:" SSE_C_HEADER, "true")
#define IF_UNENCRYPTED          PROVIDED("Null", "s3:x-amz-server-side-encryption", "true")
#define IF_FROM(net)            PROVIDED("IpAddress", "aws:SourceIp", net)
#define BLOCK(name)             "<" name ">true</" name ">"
#define RESTRICT_PUBLIC_BUCKETS BLOCK("RestrictPublicBuckets")
#define OWNER_ENFORCED          "BucketOwnerEnforced"
#define ACLS_ON                 "ObjectWriter"

/* This is the outcome of a request that succeeds without storing an ACL. */
#define STORES_NO_ACL ""

/* --- What handlers do once their request has been authorized --- */

/* conclude() records the outcome and the message that expect() compares with the `current` row. */

static struct stored object_of(const struct s3 *s3)
{
    return (struct stored){
        .key = s3->key, .version = s3_version(s3), .meta.headers = or_else(current->object, "")};
}

/* The source of a copy is the object /b/source. */
static struct stored source_of(const struct s3 *s3)
{
    struct stored source = object_of(s3);
    ck_assert(!key_from_bytes(&source.key, "/b/source", strlen("/b/source")));
    return source;
}

FAKE(void, s3_find_properties_eager, struct s3 *s3,
     void (*found)(struct s3 *, const struct stored *))
{
    const struct stored object = object_of(s3);
    found(s3, &object);
}

FAKE(void, s3_change_property, struct s3 *s3 UNUSED, const char *name UNUSED, const char *value,
     int status UNUSED)
{
    conclude(value, NULL);
}

FAKE(void, s3_change_settings, struct s3 *s3 UNUSED, const struct settings_change *change,
     int status UNUSED)
{
    conclude(or_else(change->text[SETTING_ACL], ""), change->text[SETTING_OWNERSHIP]);
}

static void run_real_handler(struct s3 *s3)
{
    s3->operation->start(s3);
}

/* For a request on the bucket itself, also asks for the full permission that some handlers
 * require. */
static void check_fully(struct s3 *s3)
{
    conclude(s3->key.len > s3->bucket_len || s3_allows_fully(s3) ? ALLOWED : REFUSED, NULL);
}

static void check_s3_copy(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (s3_check_readable(s3, &source, current->lookup) && s3_check_inherited_tags(s3, &source))
        conclude(ALLOWED, NULL);
}

static void check_native_copy(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (permit_check_copy(s3->worker, s3->req, &s3->key, &source))
        conclude(ALLOWED, NULL);
}

static void set_red_tag(struct s3 *s3)
{
    if (s3_check_new_tags(s3, "team=red"))
        conclude(ALLOWED, NULL);
}

/* Concludes whether ListBuckets would show the bucket "b". */
static void list_buckets(struct s3 *s3)
{
    conclude(s3_policies_show(s3, "/b/", strlen("/b/")) ? "shown" : "hidden", NULL);
}

static void store_same_policy(struct s3 *s3)
{
    if (s3_check_policy(s3, bucket.text[SETTING_POLICY]))
        conclude(ALLOWED, NULL);
}

static void check_import(struct s3 *s3)
{
    conclude(s3_may_import(s3) ? ALLOWED : REFUSED, NULL);
}

/* Concludes with the ACL header that an upload would store, or with "" if it would store none. */
static void collect_upload_acl(struct s3 *s3)
{
    SCOPED_BUF lines = BUF_INIT;
    if (s3_collect_acl(s3, &lines))
        conclude(buf_text(&lines), NULL);
}

/* Concludes with the ACL of a new bucket. The message is its ownership setting. */
static void collect_bucket_acl(struct s3 *s3)
{
    struct settings_change change = {0};
    SCOPED_BUF acl = BUF_INIT;
    if (s3_collect_bucket_access(s3, &change, &acl))
        __wrap_s3_change_settings(s3, &change, 200);
}

/* --- What each request needs --- */

/* The accounts with ordinary permissions that may send a request. */
#define ADMINS      "owner"
#define WRITERS     ADMINS " writer uploader"
#define READERS     ADMINS " writer reader"
#define DOWNLOADERS READERS " cdn"
#define MEMBERS     DOWNLOADERS " uploader home"

/* Each row begins with a request and its action. */
static const struct need {
    const char *request;
    const char *action;  /* The action that a policy must allow. */
    const char *senders; /* The access keys whose permissions suffice without a policy. */
    const char *on_bucket, *on_object; /* The permission in that ACL that allows the request. */
    const char *on_minio;              /* What MinIO checks instead of `action`. */
    enum api api;
} needs[] = {
    {GET, "GetObject", .senders = DOWNLOADERS, .on_object = "READ", .api = BOTH},
    {"HEAD /b/k", "GetObject", .senders = DOWNLOADERS, .on_object = "READ", .api = BOTH},
    {GET "?" VERSION, "GetObjectVersion", .senders = READERS, .on_object = "READ",
     .on_minio = "GetObject", .api = BOTH},
    {GET "?attributes", "GetObjectAttributes", .senders = DOWNLOADERS, .on_object = "READ"},
    {GET "?attributes&" VERSION, "GetObjectVersionAttributes", .senders = READERS,
     .on_object = "READ", .on_minio = "GetObjectVersion"},
    {GET "?acl", "GetObjectAcl", .senders = DOWNLOADERS, .on_object = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {GET "?acl&" VERSION, "GetObjectVersionAcl", .senders = READERS, .on_object = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {GET "?tagging", "GetObjectTagging", .senders = DOWNLOADERS},
    {GET "?tagging&" VERSION, "GetObjectVersionTagging", .senders = READERS,
     .on_minio = "GetObjectTagging"},
    {GET "?retention", "GetObjectRetention", .senders = DOWNLOADERS},
    {GET "?retention&" VERSION, "GetObjectRetention", .senders = READERS},
    {GET "?legal-hold", "GetObjectLegalHold", .senders = DOWNLOADERS},
    {GET "?legal-hold&" VERSION, "GetObjectLegalHold", .senders = READERS},
    {GET "?uploadId=1", "ListMultipartUploadParts", .senders = WRITERS, .on_bucket = "WRITE"},
    {PUT, "PutObject", .senders = WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {PUT "\nx-amz-copy-source: b/a", "PutObject", .senders = WRITERS, .on_bucket = "WRITE"},
    {PUT "?uploadId=1", "PutObject", .senders = WRITERS, .on_bucket = "WRITE"},
    {PUT "?uploadId=1\nx-amz-copy-source: b/a", "PutObject", .senders = WRITERS,
     .on_bucket = "WRITE"},
    {PUT "?partNumber=1", "PutObject", .senders = WRITERS, .on_bucket = "WRITE"},
    {"POST /b/k?uploads", "PutObject", .senders = WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {"POST /b/k?uploadId=1", "PutObject", .senders = WRITERS, .on_bucket = "WRITE"},
    {PUT "?acl", "PutObjectAcl", .senders = WRITERS, .on_object = "WRITE_ACP",
     .on_minio = "PutBucketPolicy"},
    {PUT "?acl&" VERSION, "PutObjectVersionAcl", .senders = WRITERS, .on_object = "WRITE_ACP",
     .on_minio = "PutBucketPolicy"},
    {PUT "?tagging", "PutObjectTagging", .senders = WRITERS},
    {PUT "?tagging&" VERSION, "PutObjectVersionTagging", .senders = WRITERS,
     .on_minio = "PutObjectTagging"},
    {PUT "?retention", "PutObjectRetention", .senders = WRITERS},
    {PUT "?legal-hold", "PutObjectLegalHold", .senders = WRITERS},
    {DELETE, "DeleteObject", .senders = WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {DELETE "?unlink", "DeleteObject", .senders = WRITERS, .on_bucket = "WRITE", .api = NATIVE},
    {"UNLINK /b/k", "DeleteObject", .senders = WRITERS, .on_bucket = "WRITE", .api = NATIVE},
    {DELETE "?" VERSION, "DeleteObjectVersion", .senders = WRITERS, .on_minio = "DeleteObject",
     .api = BOTH},
    {DELETE "?tagging", "DeleteObjectTagging", .senders = WRITERS},
    {DELETE "?tagging&" VERSION, "DeleteObjectVersionTagging", .senders = WRITERS,
     .on_minio = "DeleteObjectTagging"},
    {DELETE "?uploadId=1", "AbortMultipartUpload", .senders = WRITERS, .on_bucket = "WRITE"},
    {"GET /b/", "ListBucket", .senders = READERS, .on_bucket = "READ"},
    {"GET /b/?list", "ListBucket", .senders = READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?watch&versions", "ListBucket", .senders = READERS, .on_bucket = "READ",
     .api = NATIVE},
    {"GET /b/?unlinked&list&versions", "ListBucket", .senders = READERS, .on_bucket = "READ",
     .api = NATIVE},
    {GET "?record", "ListBucket", .senders = READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?list&versions", "ListBucketVersions", .senders = READERS, .on_bucket = "READ",
     .api = NATIVE},
    {"GET /b/?versions", "ListBucketVersions", .senders = READERS, .on_bucket = "READ",
     .on_minio = "ListBucket"},
    {"GET /b/?uploads", "ListBucketMultipartUploads", .senders = WRITERS, .on_bucket = "READ"},
    {"PUT /b/", "CreateBucket", .senders = MEMBERS}, /* The handler checks more for a new bucket. */
    {"DELETE /b/", "DeleteBucket", .senders = WRITERS},
    {"GET /b/?acl", "GetBucketAcl", .senders = MEMBERS, .on_bucket = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?acl", "PutBucketAcl", .senders = ADMINS, .on_bucket = "WRITE_ACP",
     .on_minio = "PutBucketPolicy"},
    {"GET /b/?policy", "GetBucketPolicy", .senders = ADMINS},
    {"PUT /b/?policy", "PutBucketPolicy", .senders = ADMINS},
    {"PUT /b/?create-with-policy", "PutBucketPolicy", .senders = ADMINS},
    {"DELETE /b/?policy", "DeleteBucketPolicy", .senders = ADMINS},
    {"GET /b/?policyStatus", "GetBucketPolicyStatus", .senders = MEMBERS},
    {"GET /b/?location", "GetBucketLocation", .senders = MEMBERS},
    {"GET /b/?publicAccessBlock", "GetBucketPublicAccessBlock", .senders = MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?publicAccessBlock", "PutBucketPublicAccessBlock", .senders = ADMINS,
     .on_minio = "PutBucketPolicy"},
    {"DELETE /b/?publicAccessBlock", "PutBucketPublicAccessBlock", .senders = ADMINS},
    {"GET /b/?ownershipControls", "GetBucketOwnershipControls", .senders = MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?ownershipControls", "PutBucketOwnershipControls", .senders = ADMINS,
     .on_minio = "PutBucketPolicy"},
    {"DELETE /b/?ownershipControls", "PutBucketOwnershipControls", .senders = ADMINS},
    {"GET /b/?cors", "GetBucketCORS", .senders = MEMBERS},
    {"PUT /b/?cors", "PutBucketCORS", .senders = ADMINS},
    {"DELETE /b/?cors", "PutBucketCORS", .senders = ADMINS},
    {"GET /b/?tagging", "GetBucketTagging", .senders = MEMBERS},
    {"PUT /b/?tagging", "PutBucketTagging", .senders = ADMINS},
    {"DELETE /b/?tagging", "PutBucketTagging", .senders = ADMINS},
    {"GET /b/?versioning", "GetBucketVersioning", .senders = MEMBERS},
    {"PUT /b/?versioning", "PutBucketVersioning", .senders = ADMINS},
    {"GET /b/?object-lock", "GetBucketObjectLockConfiguration", .senders = MEMBERS},
    {"PUT /b/?object-lock", "PutBucketObjectLockConfiguration", .senders = ADMINS},
    {"GET /b/?lifecycle", "GetLifecycleConfiguration", .senders = MEMBERS},
    {"PUT /b/?lifecycle", "PutLifecycleConfiguration", .senders = ADMINS},
    {"DELETE /b/?lifecycle", "PutLifecycleConfiguration", .senders = ADMINS},
    {"GET /b/?encryption", "GetEncryptionConfiguration", .senders = MEMBERS},
    {"PUT /b/?encryption", "PutEncryptionConfiguration", .senders = ADMINS},
    {"DELETE /b/?encryption", "PutEncryptionConfiguration", .senders = ADMINS},
    {"GET /b/?notification", "GetBucketNotification", .senders = MEMBERS},
    {"PUT /b/?notification", "PutBucketNotification", .senders = ADMINS},
    {"GET /b/?quota", "GetBucketQuota", .senders = MEMBERS},
    {"GET /b/?logging", "GetBucketLogging", .senders = MEMBERS, .on_minio = "GetBucketPolicy"},
    {"PUT /b/?logging", "PutBucketLogging", .senders = WRITERS},
    {"GET /b/?accelerate", "GetAccelerateConfiguration", .senders = MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"GET /b/?requestPayment", "GetBucketRequestPayment", .senders = MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"GET /b/?website", "GetBucketWebsite", .senders = MEMBERS, .on_minio = "GetBucketPolicy"},
    {"DELETE /b/?website", "DeleteBucketWebsite", .senders = WRITERS},
    {"GET /b/?replication", "GetReplicationConfiguration", .senders = MEMBERS},
    {"DELETE /b/?replication", "PutReplicationConfiguration", .senders = WRITERS},
};

/* Sends the request of `need`, with the sender and the settings of `row`. */
static void expect_need(const struct need *need, const char *expected, struct row row)
{
    row.outcome = expected;
    row.request = need->request;
    row.api = need->api;
    row.versioning = row.has_lock ? VERSIONING_ENABLED : VERSIONING_SUSPENDED;
    row.then = check_fully;
    expect(&row);
}

static void expect_with_and_without_lock(const struct need *need, const char *expected,
                                         struct row row)
{
    SCOPED_BUF name = BUF_INIT;
    expect_need(need, expected, row);
    buf_addf(&name, "%s, with versioning and object lock", row.name);
    row.name = buf_text(&name);
    row.has_lock = true;
    expect_need(need, expected, row);
}

START_TEST(each_request_needs_its_action)
{
    FOR_EACH (need, needs) {
        /* The action is sufficient. A request for an object's record counts as a listing. */
        bool is_on_object = strstr(need->request, "/b/k") && !strstr(need->request, "record");
        SCOPED_BUF only = BUF_INIT;
        buf_addf(&only, ALLOW(TO("%s") ON("%s")), need->action, is_on_object ? "b/k" : "b");
        expect_with_and_without_lock(need, ALLOWED,
                                     (struct row){.name = "only the action", .aws = only.data});

        /* All other actions together are not. */
        SCOPED_BUF others = BUF_INIT;
        buf_addf(&others, ALLOW(NOT_TO("%s") ON("*")), need->action);
        expect_with_and_without_lock(need, REFUSED,
                                     (struct row){.name = "all other actions", .aws = others.data});
    }
}
END_TEST

START_TEST(each_request_needs_the_action_that_minio_checks_under_a_policy_from_minio)
{
    FOR_EACH (need, needs) {
        expect_with_and_without_lock(
            need, ALLOWED,
            (struct row){.name = "all of MinIO's actions", .minio = ALLOW(TO("*") ON("b/*"))});

        SCOPED_BUF denial = BUF_INIT;
        buf_addf(&denial, ALLOW_ALL_BUT("%s"), or_else(need->on_minio, need->action));
        expect_with_and_without_lock(
            need, REFUSED, (struct row){.name = "a Deny of MinIO's action", .minio = denial.data});
    }
}
END_TEST

START_TEST(each_request_needs_its_permission)
{
    static const char *const senders[] = {"owner", "writer", "uploader", "reader",
                                          "cdn",   "home",   "stranger"};

    FOR_EACH (need, needs) {
        FOR_EACH (sender, senders) {
            bool is_listed = strstr(need->senders, *sender) != NULL;
            expect_need(need, is_listed ? ALLOWED : REFUSED,
                        (struct row){.name = *sender, .by = *sender});
        }
    }
}
END_TEST

START_TEST(a_stranger_needs_exactly_the_listed_grant_on_the_bucket_or_the_object)
{
    static const char *const grants[] = {"READ", "WRITE", "READ_ACP", "WRITE_ACP"};

    FOR_EACH (need, needs) {
        FOR_EACH (grant, grants) {
            /* The grant is in the bucket's ACL. */
            SCOPED_BUF acl = BUF_INIT;
            buf_addf(&acl, "owner %s:stranger", *grant);
            bool suffices_on_bucket = !strcmp(*grant, or_else(need->on_bucket, ""));
            expect_need(need, suffices_on_bucket ? ALLOWED : REFUSED,
                        (struct row){.name = acl.data, .by = "stranger", .acl = acl.data});

            /* The grant is in the object's ACL. */
            SCOPED_BUF object = BUF_INIT;
            buf_addf(&object, "Larder-Acl: %s\n", acl.data);
            bool suffices_on_object = !strcmp(*grant, or_else(need->on_object, ""));
            expect_need(need, suffices_on_object ? ALLOWED : REFUSED,
                        (struct row){.name = object.data, .by = "stranger", .object = object.data});
        }
    }
}
END_TEST

START_TEST(bypassing_a_retention_needs_the_admin_permission)
{
    ck_assert(actions[ACTION_BypassGovernanceRetention].right == RIGHT_ADMIN);
}
END_TEST

START_TEST(some_reads_need_more_or_less_than_their_action)
{
    static const struct row rows[] = {
        {.name = "a download may name the only version",
         .outcome = ALLOWED,
         .request = GET "?versionId=null",
         .by = "cdn",
         .api = BOTH},
        {.name = "HeadBucket needs only some permission on the bucket",
         .outcome = ALLOWED,
         .request = "HEAD /b/",
         .by = "cdn"},
        {.name = "HeadBucket under a policy needs ListBucket",
         .outcome = REFUSED,
         .request = "HEAD /b/",
         .aws = ALLOW_ALL_BUT("ListBucket")},
        {.name = "a listing of the own prefix",
         .outcome = ALLOWED,
         .request = "GET /b/?prefix=home%2F",
         .by = "home"},
        {.name = "a shorter prefix",
         .outcome = REFUSED,
         .request = "GET /b/?prefix=home",
         .by = "home"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_policy_needs_an_admin_but_an_absent_or_empty_setting_needs_less)
{
    static const struct row rows[] = {
        {.name = "a downloader learns that there is no policy",
         .outcome = "NoSuchBucketPolicy",
         .request = "GET /b/?policy",
         .by = "cdn",
         .then = run_real_handler},
        {.name = "a writer cannot read a policy",
         .outcome = REFUSED,
         .request = "GET /b/?policy",
         .by = "writer",
         .policy = ALLOW_ANYONE("GetObject"),
         .then = run_real_handler},
        {.name = "a policy as a second setting",
         .outcome = "NotImplemented",
         .request = "GET /b/?location&policy",
         .by = "cdn"},
        {.name = "a writer may delete a policy that does not exist",
         .outcome = ALLOWED,
         .request = "DELETE /b/?policy",
         .by = "writer",
         .then = run_real_handler},
        {.name = "deleting no policy as a reader",
         .outcome = REFUSED,
         .request = "DELETE /b/?policy",
         .by = "reader"},
        {.name = "a writer cannot delete a policy",
         .outcome = REFUSED,
         .request = "DELETE /b/?policy",
         .by = "writer",
         .policy = DENY_ANYONE("GetObject"),
         .then = run_real_handler},
        {.name = "a bucket that would stay public",
         .outcome = "NotImplemented",
         .request = "DELETE /b/?policy",
         .by = "owner",
         .anonymous = "read /b/a",
         .then = run_real_handler},
        {.name = "a writer cannot set a policy",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .by = "writer",
         .why = "admin"},
        {.name = "empty notifications",
         .outcome = ALLOWED,
         .request = "PUT /b/?notification",
         .by = "writer"},
        {.name = "a reader's notifications",
         .outcome = REFUSED,
         .request = "PUT /b/?notification",
         .by = "reader"},
        {.name = "a setting that cannot be deleted",
         .outcome = "NotImplemented",
         .request = "DELETE /b/?location",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_writer_cannot_delete_a_bucket_whose_settings_protect_or_share_it)
{
    static const struct row rows[] = {
        {.name = "a bucket with a policy",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .policy = DENY_ANYONE("GetObject"),
         .why = "deleting a bucket"},
        {.name = "a bucket with a block",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .block = ""},
        {.name = "a bucket with locks",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .has_lock = true},
        {.name = "a shared bucket",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .acl = "owner READ:cdn"},
        {.name = "a private bucket",
         .outcome = ALLOWED,
         .request = "DELETE /b/",
         .by = "writer",
         .acl = "owner READ:owner"},
        {.name = "an admin's bucket with locks",
         .outcome = ALLOWED,
         .request = "DELETE /b/",
         .by = "owner",
         .has_lock = true},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_batch_of_deletions_needs_a_permission_for_some_of_the_objects)
{
    static const struct row rows[] = {
        {.name = "a batch within a prefix",
         .outcome = ALLOWED,
         .request = "POST /b/?delete",
         .by = "home"},
        {.name = "a batch under a policy",
         .outcome = ALLOWED,
         .request = "POST /b/?delete",
         .policy = ALLOW(ANYONE TO("*") ON("b/k"))},
        {.name = "a stranger's batch",
         .outcome = REFUSED,
         .request = "POST /b/?delete",
         .by = "stranger",
         .has_lock = true},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(an_upload_needs_a_further_action_for_each_property_that_it_sets)
{
    static const struct row rows[] = {
        {.name = "an upload with tags",
         .outcome = REFUSED,
         .request = PUT WITH_TAG,
         .aws = ALLOW_ALL_BUT("PutObjectTagging")},
        {.name = "an upload with a retention",
         .outcome = REFUSED,
         .request = PUT "\nx-amz-object-lock-mode: GOVERNANCE",
         .aws = ALLOW_ALL_BUT("PutObjectRetention")},
        {.name = "an upload with a hold",
         .outcome = REFUSED,
         .request = "POST /b/k?uploads\nx-amz-object-lock-legal-hold: on",
         .aws = ALLOW_ALL_BUT("PutObjectLegalHold")},
        {.name = "an upload without extras",
         .outcome = ALLOWED,
         .request =
             PUT "\nx-amz-tagging:\nx-amz-object-lock-mode:\nx-amz-object-lock-legal-hold: OFF",
         .aws = ALLOW_ONLY("PutObject")},
        {.name = "tags under an ACL",
         .outcome = ALLOWED,
         .request = PUT WITH_TAG,
         .acl = "owner WRITE:*all"},
        {.name = "a new object has no tags",
         .outcome = ALLOWED,
         .request = PUT WITH_TAG,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_native_upload_that_would_create_its_bucket_needs_create_bucket)
{
    static const struct row rows[] = {
        {.name = "a new bucket",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ALL_BUT("CreateBucket"),
         .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {.name = "an allowed new bucket",
         .outcome = ALLOWED,
         .request = PUT,
         .aws = ALLOW(EVERYTHING),
         .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {.name = "a bucket without a marker",
         .outcome = ALLOWED,
         .request = PUT,
         .aws = ALLOW_ONLY("PutObject"),
         .lookup = ST_NOT_FOUND,
         .has_keys = true,
         .api = NATIVE},
        {.name = "an existing bucket still needs PutObject",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("GetObject"),
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(an_import_needs_the_permissions_for_the_settings_that_it_bypasses)
{
    static const struct row rows[] = {
        {.name = "an import",
         .outcome = ALLOWED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .by = "owner",
         .then = check_import},
        {.name = "a request without the import header",
         .outcome = REFUSED,
         .request = PUT,
         .by = "owner",
         .then = check_import},
        {.name = "an import skips events",
         .outcome = REFUSED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .aws = ALLOW_ALL_BUT("PutBucketNotification"),
         .then = check_import},
        {.name = "an import skips locks",
         .outcome = REFUSED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .aws = ALLOW_ALL_BUT("PutBucketObjectLock*"),
         .then = check_import},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_signature_of_version_2_cannot_select_a_setting_that_it_does_not_cover)
{
    static const struct row rows[] = {
        {.name = "an unsigned selector",
         .outcome = REFUSED,
         .request = "DELETE /b/?publicAccessBlock&AWSAccessKeyId=a&Signature=1",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* The internal key /admin/s3/c/BUCKET holds the settings of a bucket, and /admin/s3/c/admin holds
 * the access keys. "%61" is an escaped "a". */
START_TEST(only_the_listed_senders_may_use_a_route_of_the_store)
{
    static const struct {
        const char *request, *senders;
    } rows[] = {
        {"GET /admin/status", "root admin"},
        {"GET /admin/keys", "root admin"},
        {"GET /admin/checkpoint", "root admin"},
        {"POST /admin/repair", "root admin"},
        {"POST " ROUTE_DAMAGED, "root admin"},
        {"REBALANCE /b/k", "root admin"},
        {"GET /%61dmin/s3/c/b", "root admin"},
        {"GET /admin/metrics", "root admin monitor"},
        {"GET /admin/accounts", "root"},
        {"POST /admin/%61ccounts", "root"},
        {"POST /admin/settings-copies", "root"},
        {"POST /admin/take", ""},
        {"POST /admin/reconcile", ""},
        {"POST /admin/settings/admin", "root"},
        {"POST /admin/settings/admins", "root admin"},
        {"PUT /admin/stored/admin/s3/c/admin", "root"},
        {"GET /admin/stored/admin/s3/c/admin", "root admin"},
        {"HEAD /admin/stored/admin/s3/c/admin", "root admin"},
        {"GET /greeting", "root admin"},
        {"GET /b?list", "root admin"},
        {GET "?Signature=1", ""},
        {GET "\nAuthorization: AWS a:b", ""},
    };
    static const char *const senders[] = {"root", "admin", "monitor", "owner"};

    /* Only the listed senders are allowed, and no policy opens these routes. */
    FOR_EACH (row, rows) {
        FOR_EACH (sender, senders) {
            bool is_listed = strstr(row->senders, *sender) != NULL;
            expect(&(struct row){.name = *sender,
                                 .outcome = is_listed ? ALLOWED : REFUSED,
                                 .request = row->request,
                                 .by = *sender,
                                 .api = NATIVE});
        }
        expect(&(struct row){.name = "policies",
                             .outcome = REFUSED,
                             .request = row->request,
                             .aws = ALLOW(EVERYTHING),
                             .api = NATIVE});
    }
}
END_TEST

START_TEST(escaping_a_letter_does_not_turn_an_internal_key_into_a_public_object)
{
    expect(&(struct row){.name = "an escaped path",
                         .outcome = REFUSED,
                         .request = "GET /%61dmin/s3/c/b",
                         .anonymous = "read",
                         .api = NATIVE});
}
END_TEST

/* --- How the sources of permissions combine --- */

START_TEST(a_buckets_policy_allows_and_denies)
{
    static const struct row rows[] = {
        {.name = "nothing allows it",
         .outcome = REFUSED,
         .request = GET,
         .logged = "s3:GetObject,,",
         .api = BOTH},
        {.name = "an Allow",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .logged = "",
         .api = BOTH},
        {.name = "another letter case",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW(ANYONE TO("*") ON("b/K"))},
        {.name = "the objects are not the bucket",
         .outcome = REFUSED,
         .request = "GET /b/",
         .policy = ALLOW(ANYONE TO("*") ON("b/*"))},
        {.name = "a Deny stops an admin",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = ALLOW_ANYONE("*") DENY_ANYONE("Put*") DENY_ANYONE("Get*") DENY_ANYONE("*"),
         .why = "bucket's policy denies",
         .logged = "s3:GetObject,(bucket policy),3",
         .api = BOTH},
        {.name = "a Deny stops a key's policy",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .policy = DENY(ANYONE EVERYTHING ",'Sid':'No'"),
         .logged = "s3:GetObject,(bucket policy),No"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(an_admin_can_undo_a_policy_that_denies_everything)
{
    static const struct row rows[] = {
        {.name = "an admin reads the policy",
         .outcome = ALLOWED,
         .request = "GET /b/?policy",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "an admin replaces it",
         .outcome = ALLOWED,
         .request = "PUT /b/?policy",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "an admin deletes it",
         .outcome = ALLOWED,
         .request = "DELETE /b/?policy",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "an access key with policies cannot replace it",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .aws = ALLOW(EVERYTHING),
         .policy = DENY_ANYONE("*")},
        {.name = "an admin cannot set the ACL",
         .outcome = REFUSED,
         .request = "PUT /b/?acl",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "the store's admin and the quota",
         .outcome = ALLOWED,
         .request = "PUT /b/?quota",
         .by = "admin",
         .policy = DENY_ANYONE("*")},
        {.name = "the bucket's admin and the quota",
         .outcome = REFUSED,
         .request = "GET /b/?quota",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_principal_names_a_user_and_covers_the_service_accounts_of_that_user)
{
    static const struct row rows[] = {
        {.name = "the ARN of a user",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .policy = ALLOW(USER("arn:aws:iam:::user/cdn") EVERYTHING)},
        {.name = "the ARN of an account",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .policy = ALLOW(USER("arn:aws:iam::cdn:root") EVERYTHING)},
        {.name = "an Allow for a parent",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .job = "",
         .policy = ALLOW(USER("cdn") EVERYTHING)},
        {.name = "an Allow for a service account",
         .outcome = REFUSED,
         .request = PUT,
         .by = "cdn",
         .job = "",
         .policy = ALLOW(USER("job") EVERYTHING)},
        {.name = "a Deny for a service account",
         .outcome = REFUSED,
         .request = GET,
         .by = "cdn",
         .job = "",
         .policy = DENY(USER("job") EVERYTHING)},
        {.name = "an exception for a service account",
         .outcome = REFUSED,
         .request = GET,
         .by = "cdn",
         .job = "",
         .policy = DENY(",'NotPrincipal':{'AWS':'job'}" EVERYTHING)},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(naming_the_only_version_evades_no_deny_and_gains_no_allow)
{
    static const struct row rows[] = {
        {.name = "a Deny of DeleteObject covers the only version",
         .outcome = REFUSED,
         .request = DELETE "?versionId=null",
         .by = "root",
         .policy = DENY_ANYONE("DeleteObject"),
         .api = BOTH},
        {.name = "a Deny of DeleteObject spares one of several versions",
         .outcome = ALLOWED,
         .request = DELETE "?" VERSION,
         .by = "root",
         .policy = DENY_ANYONE("DeleteObject"),
         .versioning = VERSIONING_SUSPENDED},
        {.name = "an Allow of GetObject covers no named version",
         .outcome = REFUSED,
         .request = GET "?versionId=null",
         .policy = ALLOW_ANYONE("GetObject")},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_deny_for_unsigned_requests_also_stops_an_access_key_without_permissions)
{
    static const struct row rows[] = {
        {.name = "a Deny for anonymous clients",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("*") DENY(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "a stranger names the version",
         .outcome = REFUSED,
         .request = GET "?versionId=null",
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") DENY(ANYONE TO("GetObject") ON("*") WHEN(IS_UNSIGNED))},
        {.name = "a stranger and a denied version",
         .outcome = REFUSED,
         .request = GET "?" VERSION,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") DENY(ANYONE TO("GetObjectVersion") ON("*")
                                              WHEN(IS_UNSIGNED ",'Null':{'aws:Referer':true}"))},
        {.name = "a stranger and two Allows",
         .outcome = ALLOWED,
         .request = GET,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") ALLOW(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "a reader signs",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .policy = DENY(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "a key's own Deny for anonymous clients",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING WHEN(IS_UNSIGNED))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_public_access_block_affects_only_public_policies)
{
    static const struct row rows[] = {
        {.name = "RestrictPublicBuckets",
         .outcome = REFUSED,
         .request = GET,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*"),
         .block = RESTRICT_PUBLIC_BUCKETS},
        {.name = "storing a blocked public policy again",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .by = "root",
         .policy = ALLOW_ANYONE("*"),
         .block = BLOCK("BlockPublicPolicy"),
         .then = store_same_policy},
        {.name = "storing a private policy again",
         .outcome = ALLOWED,
         .request = "PUT /b/?policy",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .block = BLOCK("BlockPublicPolicy"),
         .then = store_same_policy},
        {.name = "a switch that is off",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .block =
             BLOCK("BlockPublicPolicy") "<RestrictPublicBuckets>false</RestrictPublicBuckets>"},
        {.name = "a policy that is not public",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_FROM("10.1.2.3")),
         .block = RESTRICT_PUBLIC_BUCKETS,
         .api = BOTH},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(other_access_keys_share_the_reads_but_not_the_writes_of_anonymous)
{
    static const struct row rows[] = {
        {.name = "the key anonymous",
         .outcome = ALLOWED,
         .request = GET,
         .anonymous = "download",
         .api = BOTH},
        {.name = "the key anonymous, restricted",
         .outcome = REFUSED,
         .request = GET,
         .anonymous = "read",
         .block = RESTRICT_PUBLIC_BUCKETS,
         .why = "public access block",
         .api = BOTH},
        {.name = "a reader, restricted",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .block = RESTRICT_PUBLIC_BUCKETS},
        {.name = "a key shares public reads",
         .outcome = ALLOWED,
         .request = GET,
         .by = "stranger",
         .anonymous = "download /b/",
         .api = BOTH},
        {.name = "a key shares public listings",
         .outcome = ALLOWED,
         .request = "GET /b/",
         .by = "stranger",
         .anonymous = "read /b/"},
        {.name = "a key shares no other prefix",
         .outcome = REFUSED,
         .request = GET,
         .by = "stranger",
         .anonymous = "read /b/a"},
        {.name = "a key shares no public writes",
         .outcome = REFUSED,
         .request = PUT,
         .by = "stranger",
         .anonymous = "read,write",
         .api = BOTH},
        {.name = "a key may only download",
         .outcome = REFUSED,
         .request = GET "?list",
         .by = "cdn",
         .why = "only download",
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(the_policy_status_reports_each_way_in_which_a_bucket_can_be_public)
{
    static const struct row rows[] = {
        {.name = "a public policy's status",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .policy = ALLOW_ANYONE("GetObject"),
         .then = run_real_handler,
         .why = "true"},
        {.name = "a public ACL's status",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .acl = "owner READ:*all",
         .then = run_real_handler,
         .why = "true"},
        {.name = "the status of the key anonymous",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .anonymous = "read",
         .then = run_real_handler,
         .why = "true"},
        {.name = "a blocked bucket's status",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .anonymous = "read",
         .acl = "owner READ:*all",
         .block = BLOCK("IgnorePublicAcls") RESTRICT_PUBLIC_BUCKETS,
         .then = run_real_handler,
         .why = "false"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* `is_unknown` means that the master does not know the bucket's settings, and `is_restored` that
 * they may be outdated. With `is_revoked`, a follower learns only during the request that the
 * access key was removed. */
START_TEST(a_master_grants_nothing_on_doubtful_settings)
{
    static const struct row rows[] = {
        {.name = "unknown settings",
         .outcome = LATER,
         .request = GET,
         .by = "root",
         .is_unknown = true,
         .api = BOTH},
        {.name = "unknown settings may be public",
         .outcome = LATER,
         .request = "GET /b/",
         .is_unknown = true},
        {.name = "a restored Allow",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .is_restored = true},
        {.name = "a restored ACL",
         .outcome = REFUSED,
         .request = PUT,
         .acl = "owner WRITE:*all",
         .is_restored = true},
        {.name = "a restored Deny",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .is_restored = true},
        {.name = "a restored index and a reader",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .is_restored = true},
        {.name = "a follower",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .api = BOTH},
        {.name = "a removed key on S3",
         .outcome = LATER,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .is_revoked = true},
        {.name = "a removed key",
         .outcome = REFUSED,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .is_revoked = true,
         .api = NATIVE},
        {.name = "a removed admin",
         .outcome = REFUSED,
         .request = "POST /admin/repair",
         .by = "root",
         .is_clustered = true,
         .is_revoked = true,
         .api = NATIVE},
        {.name = "a follower's own status",
         .outcome = ALLOWED,
         .request = "GET /admin/status",
         .by = "root",
         .is_clustered = true,
         .is_revoked = true,
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(each_bucket_can_forbid_a_listing_across_buckets)
{
    static const struct row rows[] = {
        {.name = "one bucket denies listing",
         .outcome = REFUSED,
         .request = "GET /?list",
         .by = "root",
         .policy = DENY(ANYONE TO("ListBucket") ON("b")),
         .why = "each bucket",
         .api = NATIVE},
        {.name = "the prefix matches the name of that bucket",
         .outcome = REFUSED,
         .request = "GET /b?list",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "the prefix does not match that bucket",
         .outcome = ALLOWED,
         .request = "GET /c?list",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "the bucket denies only another action",
         .outcome = ALLOWED,
         .request = "GET /?list",
         .by = "root",
         .policy = DENY_ANYONE("Get*"),
         .api = NATIVE},
        {.name = "one bucket's Allow does not cover the listing",
         .outcome = REFUSED,
         .request = "GET /b?list",
         .policy = ALLOW_ANYONE("*"),
         .api = NATIVE},
        {.name = "one bucket's public access block stops an anonymous listing",
         .outcome = REFUSED,
         .request = "GET /?list",
         .anonymous = "read",
         .block = RESTRICT_PUBLIC_BUCKETS,
         .api = NATIVE},
        {.name = "unknown settings",
         .outcome = LATER,
         .request = "GET /?list",
         .by = "root",
         .is_unknown = true,
         .api = NATIVE},
        {.name = "unknown buckets",
         .outcome = LATER,
         .request = "GET /?list",
         .by = "root",
         .is_incomplete = true,
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(conditions_see_the_tags_of_the_object)
{
    static const struct row rows[] = {
        {.name = "a tag allows",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .api = BOTH},
        {.name = "a tag denies",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .api = BOTH},
        {.name = "a Deny for a tag spares an untagged object",
         .outcome = ALLOWED,
         .request = GET,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .api = BOTH},
        {.name = "a version's own tags",
         .outcome = ALLOWED,
         .request = GET "?versionId=null",
         .by = "root",
         .policy = DENY(ANYONE TO("GetObject") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .api = BOTH},
        {.name = "a version's tag allows",
         .outcome = ALLOWED,
         .request = GET "?" VERSION,
         .policy = ALLOW(ANYONE TO("GetObjectVersion") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a key's tag allows",
         .outcome = ALLOWED,
         .request = GET "?" VERSION,
         .aws = ALLOW(TO("GetObjectVersion") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a key's Deny and no tag",
         .outcome = ALLOWED,
         .request = GET "?versionId=null",
         .aws = ALLOW(EVERYTHING) DENY(TO("GetObject") ON("*") IF_STORED_TAG_IS_RED)},
        {.name = "a missing object has no tags",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .lookup = ST_NOT_FOUND},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(tags_that_cannot_be_read_never_help_a_request)
{
    static const struct row rows[] = {
        {.name = "unreadable tags and an Allow",
         .outcome = LATER,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "unreadable tags and a key's Deny",
         .outcome = LATER,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "unreadable tags and a key's Allow",
         .outcome = LATER,
         .request = GET,
         .aws = ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "lost tags and a Deny",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_TAGS,
         .api = BOTH},
        {.name = "lost tags and a key's Deny",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_TAGS,
         .api = BOTH,
         .why = "tags were lost"},
        {.name = "lost tags and MinIO's Deny",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED),
         .object = LOST_TAGS},
        {.name = "lost tags and a negated Allow",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("StringNotEquals", "s3:ExistingObjectTag/team", "red")),
         .object = LOST_TAGS},
        {.name = "a lost label and a Deny",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_LABEL_LINE},
        {.name = "lost tags that no policy reads",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .object = LOST_TAGS},
        {.name = "an unreadable ACL", .outcome = REFUSED, .request = GET, .lookup = ST_UNAVAILABLE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(conditions_see_how_a_request_was_sent_and_by_whom)
{
    static const struct row rows[] = {
        {.name = "authType matches an upload from a form",
         .outcome = ALLOWED,
         .request = PUT,
         .aws = ALLOW(EVERYTHING PROVIDED("StringEquals", "s3:authType", "POST")),
         .is_form = true},
        {.name = "TLS",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("Bool", "aws:SecureTransport", "true")),
         .has_tls = true},
        {.name = "no TLS",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("Bool", "aws:SecureTransport", "true"))},
        {.name = "a presigned URL",
         .outcome = ALLOWED,
         .request = GET "?Signature=1",
         .aws = ALLOW(EVERYTHING PROVIDED("StringLike", "s3:authType", "*QUERY*"))},
        {.name = "s3:prefix matches the user's name",
         .outcome = ALLOWED,
         .request = "GET /b/?prefix=ann/",
         .aws = ALLOW(TO("*") ON("b") PROVIDED("StringEquals", "s3:prefix", "${aws:username}/"))},
        {.name = "a session is an assumed role",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING IF_ASSUMED_ROLE),
         .session = ""},
        {.name = "a service account is no assumed role",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING IF_ASSUMED_ROLE),
         .job = ""},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* The request comes from 10.1.2.3, on behalf of a browser at 10.9.9.9. */
START_TEST(a_request_for_a_browser_must_be_allowed_from_both_addresses)
{
    static const struct row rows[] = {
        {.name = "a browser gains nothing",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(EVERYTHING IF_FROM("10.9.9.9"))},
        {.name = "a browser loses an Allow",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(EVERYTHING IF_FROM("10.1.2.3"))},
        {.name = "a browser is denied",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_FROM("10.9.9.9"))},
        {.name = "a browser evades no Deny",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_FROM("10.1.2.3"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(conditions_see_how_an_upload_is_encrypted)
{
    static const struct row rows[] = {
        {.name = "an unencrypted upload",
         .outcome = REFUSED,
         .request = "POST /b/k?uploads",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED),
         .why = "--sse"},
        {.name = "the header does not count on the native API",
         .outcome = REFUSED,
         .request = PUT "\nx-amz-server-side-encryption: AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED),
         .api = NATIVE},
        {.name = "a part needs no encryption header",
         .outcome = ALLOWED,
         .request = PUT "?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "a completion needs no encryption header",
         .outcome = ALLOWED,
         .request = "POST /b/k?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "an upload without an SSE-C key",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY),
         .why = "--sse-c"},
        {.name = "an upload with an SSE-C key",
         .outcome = ALLOWED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "an empty algorithm",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": ",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "a native upload with a key",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY),
         .api = NATIVE},
        {.name = "a key instead of AES256",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "a part without a key",
         .outcome = REFUSED,
         .request = PUT "?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "a completion without a key",
         .outcome = ALLOWED,
         .request = "POST /b/k?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "a completion where keys are denied",
         .outcome = ALLOWED,
         .request = "POST /b/k?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING PROVIDED("Null", "s3:" SSE_C_HEADER, "false"))},
        {.name = "an unencrypted part",
         .outcome = ALLOWED,
         .request = PUT "?uploadId=1",
         .policy = ALLOW(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "a part where encryption is denied",
         .outcome = ALLOWED,
         .request = PUT "?uploadId=1",
         .by = "root",
         .policy =
             DENY(ANYONE EVERYTHING PROVIDED("Null", "s3:x-amz-server-side-encryption", "false"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_missing_object_is_hidden_from_those_who_may_not_list)
{
    static const struct row rows[] = {
        {.name = "a policy allows only reading",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {.name = "a policy allows only reading, and a version is named",
         .outcome = REFUSED,
         .request = GET "?" VERSION,
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {.name = "the policy also allows listing",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("GetObject" AND "ListBucket"),
         .lookup = ST_NOT_FOUND},
        {.name = "the access key has the download permission",
         .outcome = ALLOWED,
         .request = GET,
         .by = "cdn",
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND},
        {.name = "with a restricted permission",
         .outcome = REFUSED,
         .request = GET,
         .anonymous = "read",
         .block = RESTRICT_PUBLIC_BUCKETS,
         .policy = ALLOW(ANYONE TO("Get*") ON("*") IF_FROM("10.1.2.3")),
         .lookup = ST_NOT_FOUND},
        {.name = "a write",
         .outcome = ALLOWED,
         .request = PUT,
         .policy = ALLOW_ANYONE("PutObject"),
         .lookup = ST_NOT_FOUND},
        {.name = "a policy allows only listing",
         .outcome = MISSING,
         .request = GET,
         .policy = ALLOW_ANYONE("ListBucket"),
         .lookup = ST_NOT_FOUND},
        {.name = "only downloads",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .by = "cdn",
         .lookup = ST_NOT_FOUND,
         .logged = "s3:PutObjectAcl,,"},
        {.name = "the source of a copy",
         .outcome = REFUSED,
         .request = PUT,
         .by = "uploader",
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .then = check_s3_copy},
        {.name = "an existing source",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "uploader",
         .policy = ALLOW_ANYONE("Get*"),
         .then = check_s3_copy},
        {.name = "an unreadable source",
         .outcome = LATER,
         .request = PUT,
         .aws = ALLOW_ONLY("PutObject") ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE,
         .then = check_s3_copy},
        {.name = "a forbidden source",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("PutObject"),
         .lookup = ST_UNAVAILABLE,
         .then = check_s3_copy},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(an_access_key_with_policies_needs_an_allow_and_no_deny_in_them)
{
    static const struct row rows[] = {
        {.name = "the first of two allows",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .minio = ALLOW_ONLY("PutObject")},
        {.name = "the second allows",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW_ONLY("PutObject"),
         .minio = ALLOW(EVERYTHING)},
        {.name = "the first denies",
         .outcome = REFUSED,
         .request = GET,
         .aws = DENY(EVERYTHING),
         .minio = ALLOW(EVERYTHING),
         .logged = "s3:GetObject,aws,1"},
        {.name = "the second denies",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .minio = DENY(EVERYTHING),
         .logged = "s3:GetObject,minio,1"},
        {.name = "a missing policy", .outcome = REFUSED, .request = GET, .by = "ann"},
        {.name = "a public bucket",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW_ONLY("PutObject"),
         .policy = ALLOW_ANYONE("*"),
         .why = "larder key list",
         .logged = "s3:GetObject,aws,"},
        {.name = "the only version",
         .outcome = REFUSED,
         .request = DELETE "?versionId=null",
         .aws = ALLOW_ALL_BUT("DeleteObject")},
        {.name = "one of several versions",
         .outcome = ALLOWED,
         .request = DELETE "?" VERSION,
         .aws = ALLOW_ALL_BUT("DeleteObject"),
         .versioning = VERSIONING_SUSPENDED},
        {.name = "an Allow for another service",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::*'")},
        {.name = "a skipped statement",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(TO("GetObject") ON("b?k") IF_STORED_TAG_IS_RED)},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_service_account_or_a_session_never_has_more_permissions_than_its_parent)
{
    static const struct row rows[] = {
        {.name = "the parent's name",
         .outcome = ALLOWED,
         .request = "GET /b/ann",
         .aws = ALLOW(TO("*") ON("b/${aws:username}")),
         .job = ""},
        {.name = "a narrow service account",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .job = ALLOW_ONLY("GetObject"),
         .logged = "s3:PutObject,(inline policy),"},
        {.name = "a narrow parent",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("GetObject"),
         .job = ALLOW(EVERYTHING)},
        {.name = "a parent that only reads",
         .outcome = REFUSED,
         .request = PUT,
         .by = "reader",
         .job = ALLOW(EVERYTHING)},
        {.name = "a session",
         .outcome = ALLOWED,
         .request = GET,
         .by = "root",
         .session = ALLOW_ONLY("GetObject")},
        {.name = "a narrow session",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .session = ALLOW_ONLY("GetObject"),
         .why = "temporary"},
        {.name = "an admin's session",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .by = "root",
         .session = ""},
        {.name = "a narrow grandparent",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("GetObject"),
         .job = "",
         .session = ALLOW(EVERYTHING)},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(the_policies_decide_which_buckets_list_buckets_shows)
{
    static const struct row rows[] = {
        {.name = "an unsigned ListBuckets",
         .outcome = REFUSED,
         .request = "GET /",
         .policy = ALLOW_ANYONE("*")},
        {.name = "ListAllMyBuckets",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW_ONLY("ListAllMyBuckets"),
         .then = list_buckets},
        {.name = "ListAllMyBuckets for one bucket",
         .outcome = "hidden",
         .request = "GET /",
         .aws = ALLOW(TO("ListAllMyBuckets") ON("b")),
         .then = list_buckets},
        {.name = "a NotAction",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(NOT_TO("ListBucket" AND "Get*") ON("*")),
         .then = list_buckets},
        {.name = "a NotAction for listings",
         .outcome = "hidden",
         .request = "GET /",
         .aws = ALLOW(NOT_TO("List*" AND "Get*") ON("*")),
         .then = list_buckets},
        {.name = "the location",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(TO("GetBucketLocation") ON("b")),
         .then = list_buckets},
        {.name = "the top level",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(TO("ListBucket") ON("b") PROVIDED("StringEquals", "s3:prefix", "")),
         .then = list_buckets},
        {.name = "a parent's other bucket",
         .outcome = "hidden",
         .request = "GET /",
         .aws = ALLOW(TO("*") ON("c")),
         .job = ALLOW(EVERYTHING),
         .then = list_buckets,
         .logged = ""},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_copy_reads_its_source_and_moves_its_tags)
{
#define NO_QUERY ""
#define ALLOW_COPY_WITH(read)                                                                      \
    ALLOW(TO(read) ON("b/source")) ALLOW(TO("PutObject" AND "PutObjectTagging") ON("b/k"))
    /* A row's request is only the query, which may name the source's version. */
    static const struct row rows[] = {
        {.name = "a writer may read and write",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .by = "writer",
         .object = TAGGED_RED},
        {.name = "an uploader cannot read the source",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .by = "uploader"},
        {.name = "an uploader and a public source",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .by = "uploader",
         .policy = ALLOW(ANYONE TO("Get*") ON("b/source")),
         .object = TAGGED_RED},
        {.name = "an ACL for uploads",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .by = "reader",
         .acl = "owner WRITE:reader",
         .object = TAGGED_RED},
        {.name = "an Allow only for uploads",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .by = "reader",
         .policy = ALLOW_ANYONE("PutObject"),
         .object = TAGGED_RED},
        {.name = "an untagged source needs no permission for tags",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("*Tagging")},
        {.name = "all four actions",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .aws = ALLOW_COPY_WITH("GetObject" AND "GetObjectTagging"),
         .object = TAGGED_RED},
        {.name = "a version needs the actions for versions",
         .outcome = ALLOWED,
         .request = VERSION,
         .aws = ALLOW_COPY_WITH("GetObjectVersion*"),
         .object = TAGGED_RED},
        {.name = "lost tags need no permission",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("*Tagging"),
         .object = LOST_TAGS},
        {.name = "no reading of tags",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("GetObjectTagging"),
         .object = TAGGED_RED,
         .why = "inherit"},
        {.name = "no setting of tags",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("PutObjectTagging"),
         .object = TAGGED_RED},
        {.name = "a denied tag",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW(EVERYTHING) DENY(TO("PutObject") ON("*") IF_SENT_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "the copy has no old tags",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .aws = ALLOW(EVERYTHING) DENY(TO("Put*") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a policy from MinIO needs only GetObject and PutObject",
         .outcome = ALLOWED,
         .request = VERSION,
         .minio = ALLOW(TO("GetObject") ON("b/source")) ALLOW(TO("PutObject") ON("b/k")),
         .object = TAGGED_RED},
    };

    /* Each row has the same outcome for all three forms of a copy. */
    FOR_EACH (given, rows) {
        SCOPED_BUF request = BUF_INIT;
        buf_addf(&request, PUT "?%s", given->request);
        struct row row = *given;
        row.request = request.data;

        /* The S3 endpoint checks the source. */
        row.then = check_s3_copy;
        expect(&row);

        /* The check of the native API is called for a request to the S3 endpoint. */
        row.then = check_native_copy;
        expect(&row);

        /* The request is sent to the native API. */
        buf_adds(&request, "&from=/b/source");
        row.request = request.data;
        row.api = NATIVE;
        expect(&row);
    }
}
END_TEST

START_TEST(a_reader_cannot_copy)
{
    /* A copy is also a write. */
    expect(&(struct row){
        .name = "a reader", .outcome = REFUSED, .request = COPY, .by = "reader", .api = NATIVE});
}
END_TEST

/* A ticket is a signature in a redirect URL, which authorizes that one request. `ticket` names the
 * access key that holds it, and the ticket of "forger" is invalid. */
START_TEST(a_ticket_does_not_cover_tags_that_its_holder_may_not_copy)
{
    static const struct row rows[] = {
        {.name = "a ticket overrides the bucket's Deny",
         .outcome = ALLOWED,
         .request = PUT,
         .ticket = "writer",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "a forged ticket",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .ticket = "forger",
         .api = NATIVE},
        {.name = "an uploader's ticket copies an untagged object",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "root",
         .ticket = "uploader",
         .then = check_native_copy},
        {.name = "a writer's ticket copies tags",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "root",
         .ticket = "writer",
         .object = TAGGED_RED,
         .then = check_native_copy},
        {.name = "an uploader's ticket does not copy tags",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .ticket = "uploader",
         .object = TAGGED_RED,
         .then = check_native_copy},
        {.name = "a removed holder",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .ticket = "gone",
         .object = TAGGED_RED,
         .then = check_native_copy},
        {.name = "an anonymous holder",
         .outcome = ALLOWED,
         .request = PUT,
         .ticket = "",
         .anonymous = "read,write",
         .object = TAGGED_RED,
         .then = check_native_copy},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_password_that_a_browser_sends_for_a_page_of_another_origin_is_refused)
{
    static const struct row rows[] = {
        {.name = "a foreign page's password",
         .outcome = REFUSED,
         .request = "POST /admin/repair\nOrigin: null\nAuthorization: Basic eDp5",
         .by = "root",
         .why = "another origin",
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_policy_from_minio_keeps_its_meaning)
{
    static const struct row rows[] = {
        {.name = "an action covers versions",
         .outcome = ALLOWED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ONLY("DeleteObject"),
         .versioning = VERSIONING_ENABLED},
        {.name = "DeleteObjectVersion alone",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ONLY("DeleteObjectVersion"),
         .logged = "s3:DeleteObject,minio,"},
        {.name = "a Deny for versions",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ALL_BUT("DeleteObjectVersion")},
        {.name = "a Deny only for versions",
         .outcome = ALLOWED,
         .request = DELETE,
         .minio = ALLOW_ALL_BUT("DeleteObjectVersion")},
        {.name = "GetObjectVersion allows a plain download",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW_ONLY("GetObjectVersion")},
        {.name = "a Deny of GetObjectVersion",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW_ALL_BUT("GetObjectVersion")},
        {.name = "GetObjectVersion with a wildcard",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW_ONLY("GetObjectVersion*")},
        {.name = "ListBucket allows listing versions",
         .outcome = ALLOWED,
         .request = "GET /b/?versions",
         .minio = ALLOW_ONLY("ListBucket")},
        {.name = "ListBucket on AWS does not",
         .outcome = REFUSED,
         .request = "GET /b/?versions",
         .aws = ALLOW_ONLY("ListBucket")},
        {.name = "a folder is not the bucket",
         .outcome = REFUSED,
         .request = "GET /b/?prefix=a/",
         .minio = ALLOW(TO("*") ON("b/a*"))},
        {.name = "a version's attributes",
         .outcome = REFUSED,
         .request = GET "?attributes&" VERSION,
         .minio = ALLOW_ONLY("GetObjectAttributes" AND "GetObjectVersion")},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_deny_with_not_action_from_minio_spares_fewer_requests_than_it_lists)
{
    static const struct row rows[] = {
        {.name = "a Deny spares no deletion of versions",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("DeleteObject") ON("*"))},
        {.name = "a Deny spares no listing of versions",
         .outcome = REFUSED,
         .request = "GET /b/?versions",
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("ListBucket") ON("*"))},
        {.name = "a Deny spares no download",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObjectV*") ON("*"))},
        {.name = "a Deny spares its exception",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObject") ON("*"))},
        {.name = "an exception by its full name",
         .outcome = REFUSED,
         .request = GET "?acl",
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObjectAcl") ON("*"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_statement_from_minio_may_have_both_action_and_not_action)
{
    static const struct row rows[] = {
        {.name = "Action and NotAction",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {.name = "in NotAction",
         .outcome = REFUSED,
         .request = GET "?tagging",
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {.name = "not in Action",
         .outcome = REFUSED,
         .request = PUT,
         .minio = ALLOW(",'Action':'s3:Get*'" NOT_TO("*Tagging") ON("*"))},
        {.name = "not in Action on MinIO",
         .outcome = REFUSED,
         .request = GET "?acl",
         .minio = ALLOW(TO("GetObject*") NOT_TO("*Tagging") ON("*"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_wildcard_from_minio_does_not_allow_setting_the_acl_of_an_object)
{
    static const struct row rows[] = {
        {.name = "an ACL by a wildcard",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .minio = ALLOW_ONLY("PutObject*"),
         .why = "s3:PutBucketPolicy"},
        {.name = "an ACL within a folder",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .minio = ALLOW(TO("*") ON("b/k*"))},
        {.name = "an ACL by its full name",
         .outcome = ALLOWED,
         .request = PUT "?acl",
         .minio = ALLOW_ONLY("PutObjectAcl")},
        {.name = "an ACL by another policy",
         .outcome = ALLOWED,
         .request = PUT "?acl",
         .aws = ALLOW_ONLY("PutObject*"),
         .minio = ALLOW_ONLY("GetObject")},
        {.name = "an ACL by the second policy",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .aws = ALLOW_ONLY("GetObject"),
         .minio = ALLOW_ONLY("PutObject*")},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(tags_and_principals_follow_the_rules_of_minio_in_its_policies)
{
    static const struct row rows[] = {
        {.name = "PutObject covers the tags of an upload",
         .outcome = ALLOWED,
         .request = PUT WITH_TAG,
         .minio = ALLOW_ONLY("PutObject")},
        {.name = "PutObject does not cover later tags",
         .outcome = REFUSED,
         .request = PUT "?tagging",
         .minio = ALLOW_ONLY("PutObject")},
        {.name = "GetObject does not cover reading tags",
         .outcome = REFUSED,
         .request = GET "?tagging",
         .minio = ALLOW_ONLY("GetObject")},
        {.name = "a service account is an assumed role",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(EVERYTHING IF_ASSUMED_ROLE),
         .job = ""},
        {.name = "a user is no assumed role",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING IF_ASSUMED_ROLE)},
        {.name = "a stored tag",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "no stored tag",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED)},
        {.name = "a denied new tag",
         .outcome = REFUSED,
         .request = PUT "?tagging",
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .job = "",
         .then = set_red_tag,
         .why = "these tags"},
        {.name = "an allowed new tag",
         .outcome = ALLOWED,
         .request = PUT "?tagging",
         .minio = ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .then = set_red_tag},
        {.name = "a new tag on AWS",
         .outcome = ALLOWED,
         .request = PUT "?tagging",
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .minio = ALLOW(EVERYTHING),
         .then = set_red_tag},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* --- ACLs --- */

START_TEST(an_acl_grants_unless_it_is_turned_off)
{
    static const struct row rows[] = {
        {.name = "a public object",
         .outcome = ALLOWED,
         .request = GET,
         .object = PUBLICLY_READABLE,
         .api = BOTH},
        {.name = "a Deny overrides a public ACL",
         .outcome = REFUSED,
         .request = GET,
         .object = PUBLICLY_READABLE,
         .policy = DENY_ANYONE("GetObject")},
        {.name = "an enforced owner turns the object's ACL off",
         .outcome = REFUSED,
         .request = GET,
         .object = PUBLICLY_READABLE,
         .ownership = OWNER_ENFORCED},
        {.name = "an enforced owner turns the bucket's ACL off",
         .outcome = REFUSED,
         .request = PUT,
         .acl = "owner WRITE:*all",
         .ownership = OWNER_ENFORCED},
        {.name = "IgnorePublicAcls turns a public object's ACL off",
         .outcome = REFUSED,
         .request = GET,
         .object = PUBLICLY_READABLE,
         .block = BLOCK("IgnorePublicAcls")},
        {.name = "IgnorePublicAcls turns a public bucket's ACL off",
         .outcome = REFUSED,
         .request = PUT,
         .acl = "owner WRITE:*all",
         .block = BLOCK("IgnorePublicAcls")},
        {.name = "a named grantee's service account",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .job = "",
         .acl = "owner WRITE:cdn",
         .block = BLOCK("IgnorePublicAcls")},
        {.name = "the other switches of a block leave an ACL on",
         .outcome = ALLOWED,
         .request = GET,
         .object = PUBLICLY_READABLE,
         .block = BLOCK("BlockPublicAcls") RESTRICT_PUBLIC_BUCKETS},
        {.name = "not authenticated",
         .outcome = REFUSED,
         .request = PUT,
         .acl = "owner WRITE:*authenticated"},
        {.name = "reading the ACL shows a public grant",
         .outcome = ALLOWED,
         .request = GET "?acl",
         .by = "cdn",
         .object = PUBLICLY_READABLE,
         .then = run_real_handler,
         .why = "AllUsers</URI></Grantee><Permission>READ<"},
        {.name = "reading the ACL omits an ignored grant",
         .outcome = ALLOWED,
         .request = GET "?acl",
         .by = "cdn",
         .object = PUBLICLY_READABLE,
         .block = BLOCK("IgnorePublicAcls"),
         .then = run_real_handler,
         .why = "<AccessControlList></"},
        {.name = "reading a disabled ACL shows full control",
         .outcome = ALLOWED,
         .request = GET "?acl",
         .by = "cdn",
         .object = PUBLICLY_READABLE,
         .ownership = OWNER_ENFORCED,
         .then = run_real_handler,
         .why = "FULL_CONTROL"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

static void expect_with_handler(void (*then)(struct s3 *s3), struct row row)
{
    row.then = then;
    expect(&row);
}

/* OWNED is an ACL that also gives its owner full control. STORED is an ACL as a stored header. */
#define OWNED(by, grants) by " " grants " FULL_CONTROL:" by
#define STORED(acl)       "Larder-Acl: " acl "\n"

START_TEST(an_upload_gets_its_acl_only_if_acls_are_on)
{
    static const struct row rows[] = {
        {.name = "a public ACL is ignored by default",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer"},
        {.name = "a public ACL is ignored in a private bucket",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .acl = "owner FULL_CONTROL:owner"},
        {.name = "an explicit grant is stored",
         .outcome = STORED("writer READ:cdn"),
         .request = PUT WITH_GRANT_TO_CDN,
         .by = "writer"},
        {.name = "ObjectWriter",
         .outcome = STORED(OWNED("writer", "READ:*all")),
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = ACLS_ON},
        {.name = "BucketOwnerPreferred",
         .outcome = STORED(OWNED("writer", "READ:*all")),
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = "BucketOwnerPreferred"},
        {.name = "a shared bucket",
         .outcome = STORED(OWNED("cdn", "READ:owner")),
         .request = PUT "\nx-amz-acl: bucket-owner-read",
         .by = "cdn",
         .acl = "owner WRITE:cdn"},
        {.name = "full control",
         .outcome = STORED(OWNED("cdn", "FULL_CONTROL:owner")),
         .request = PUT "\nx-amz-acl: bucket-owner-full-control",
         .by = "cdn",
         .acl = "owner WRITE:cdn"},
        {.name = "an enforced owner",
         .outcome = "AccessControlListNotSupported",
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = OWNER_ENFORCED},
        {.name = "an enforced owner's control",
         .outcome = STORES_NO_ACL,
         .request = PUT "\nx-amz-acl: bucket-owner-full-control",
         .by = "writer",
         .ownership = OWNER_ENFORCED},
        {.name = "a blocked ACL",
         .outcome = REFUSED,
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .block = BLOCK("BlockPublicAcls")},
        {.name = "a grant is not blocked",
         .outcome = STORED("writer READ:cdn"),
         .request = PUT WITH_GRANT_TO_CDN,
         .by = "writer",
         .block = BLOCK("BlockPublicAcls")},
        {.name = "a public ACL without PutObjectAcl",
         .outcome = REFUSED,
         .request = PUT WITH_PUBLIC_ACL,
         .aws = ALLOW_ALL_BUT("PutObjectAcl"),
         .ownership = ACLS_ON},
        {.name = "a private ACL without PutObjectAcl",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PRIVATE_ACL,
         .aws = ALLOW_ONLY("PutObject"),
         .ownership = ACLS_ON},
        {.name = "a public ACL is ignored under a policy from MinIO",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PUBLIC_ACL,
         .minio = ALLOW_ONLY("PutObject" AND "PutObjectAcl"),
         .ownership = ACLS_ON},
        {.name = "a session from MinIO",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_GRANT_TO_CDN,
         .minio = ALLOW_ALL_BUT("PutBucketPolicy"),
         .job = "",
         .session = ""},
        {.name = "MinIO's owner",
         .outcome = STORED("ann READ:cdn"),
         .request = PUT WITH_GRANT_TO_CDN,
         .minio = ALLOW(TO("*") ON("b/*"))},
    };

    FOR_EACH (row, rows)
        expect_with_handler(collect_upload_acl, *row);
}
END_TEST

START_TEST(an_admin_sets_the_acl_of_a_bucket_with_headers)
{
    static const struct row rows[] = {
        {.name = "public-read-write",
         .outcome = OWNED("owner", "READ:*all WRITE:*all"),
         .request = "PUT /b/?acl\nx-amz-acl: Public-Read-Write",
         .by = "owner"},
        {.name = "the owner stays",
         .outcome = OWNED("cdn", "READ:*authenticated"),
         .request = "PUT /b/?acl\nx-amz-acl: authenticated-read",
         .by = "owner",
         .acl = "cdn"},
        {.name = "each header",
         .outcome = "owner WRITE:cdn READ_ACP:home WRITE_ACP:root FULL_CONTROL:admin",
         .request = "PUT /b/?acl\nx-amz-grant-write: id=cdn\nx-amz-grant-read-acp: "
                    "id=home\nx-amz-grant-write-acp: id=root\nx-amz-grant-full-control: id=admin",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(a_malformed_acl_is_refused)
{
    static const struct row rows[] = {
        {.name = "an unknown grantee",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN ",id=nobody",
         .by = "owner"},
        {.name = "a missing comma",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN " ;id=home",
         .by = "owner"},
        {.name = "an unknown canned ACL",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl\nx-amz-acl: public",
         .by = "owner"},
        {.name = "two forms",
         .outcome = "InvalidRequest",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL WITH_GRANT_TO_CDN,
         .by = "owner"},
        {.name = "no form", .outcome = "InvalidRequest", .request = "PUT /b/?acl", .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(a_writer_cannot_change_who_has_access_to_a_bucket)
{
    static const struct row rows[] = {
        {.name = "a writer shares a bucket",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN,
         .by = "writer"},
        {.name = "a writer confirms a private bucket",
         .outcome = ALLOWED,
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "writer"},
        {.name = "a writer closes a bucket",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "writer",
         .acl = "owner READ:*all"},
        {.name = "MinIO's bucket",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN,
         .minio = ALLOW_ONLY("PutBucketAcl")},
        {.name = "MinIO's private bucket",
         .outcome = "ann FULL_CONTROL:ann",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .minio = ALLOW_ONLY("PutBucketAcl")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(a_private_acl_is_refused_if_anonymous_would_still_have_access)
{
    static const struct row rows[] = {
        {.name = "the bucket would stay public",
         .outcome = "NotImplemented",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "read"},
        {.name = "the object would stay readable",
         .outcome = "NotImplemented",
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "download"},
        {.name = "the object would stay writable",
         .outcome = "NotImplemented",
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "write"},
        {.name = "another object is public",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "read /b/k2"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(the_settings_of_a_bucket_can_forbid_an_acl)
{
    static const struct row rows[] = {
        {.name = "an enforced owner",
         .outcome = "AccessControlListNotSupported",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "owner",
         .ownership = OWNER_ENFORCED},
        {.name = "a blocked ACL",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .by = "owner",
         .block = BLOCK("BlockPublicAcls")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(sharing_an_object_needs_permission_to_read_it_or_a_grant_to_change_its_acl)
{
    static const struct row rows[] = {
        {.name = "a writer shares",
         .outcome = "owner READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "writer",
         .object = PUBLICLY_READABLE},
        {.name = "another's full control",
         .outcome = "writer FULL_CONTROL:cdn",
         .request = PUT "?acl\nx-amz-grant-full-control: id=cdn",
         .by = "writer"},
        {.name = "a grantee shares",
         .outcome = "owner READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "stranger",
         .object = STORED("owner WRITE_ACP:stranger")},
        {.name = "an uploader shares",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "uploader"},
        {.name = "an uploader closes",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "uploader",
         .object = PUBLICLY_READABLE},
        {.name = "a downloader shares",
         .outcome = "uploader READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "uploader",
         .anonymous = "download"},
        {.name = "a downloader shares a version",
         .outcome = REFUSED,
         .request = PUT "?acl&" VERSION WITH_GRANT_TO_CDN,
         .by = "uploader",
         .anonymous = "download"},
        {.name = "a policy without reading",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .aws = ALLOW_ALL_BUT("GetObject")},
        {.name = "a session without reading",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "root",
         .session = ALLOW_ONLY("Put*")},
        {.name = "MinIO's object",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .minio = ALLOW_ONLY("GetObject" AND "PutObjectAcl"),
         .why = "s3:PutBucketPolicy"},
        {.name = "MinIO's private object",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .minio = ALLOW_ONLY("PutObjectAcl")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}
END_TEST

START_TEST(only_an_admin_creates_a_shared_bucket)
{
    static const struct row rows[] = {
        {.name = "an admin's public ACL is stored",
         .outcome = OWNED("owner", "READ:*all"),
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .by = "owner"},
        {.name = "an admin's grant",
         .outcome = "owner READ:cdn",
         .request = "PUT /b/" WITH_GRANT_TO_CDN,
         .by = "owner"},
        {.name = "a private ACL",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PRIVATE_ACL,
         .by = "owner"},
        {.name = "an unknown canned ACL is ignored",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/\nx-amz-acl: public",
         .by = "owner"},
        {.name = "a writer's public ACL is ignored",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .by = "writer",
         .policy = ALLOW_ANYONE("*")},
        {.name = "a writer's grant",
         .outcome = REFUSED,
         .request = "PUT /b/" WITH_GRANT_TO_CDN,
         .by = "writer"},
        {.name = "a writer turns ACLs on",
         .outcome = REFUSED,
         .request = "PUT /b/\nx-amz-object-ownership: ObjectWriter",
         .by = "writer"},
        {.name = "a writer turns ACLs off",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/\nx-amz-object-ownership: " OWNER_ENFORCED,
         .by = "writer",
         .why = OWNER_ENFORCED},
        {.name = "an unknown ownership",
         .outcome = "InvalidArgument",
         .request = "PUT /b/\nx-amz-object-ownership: Mine",
         .by = "owner"},
        {.name = "a policy that allows everything suffices",
         .outcome = OWNED("ann", "READ:*all"),
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .aws = ALLOW(EVERYTHING)},
        {.name = "without PutBucketAcl",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .aws = ALLOW_ALL_BUT("PutBucketAcl")},
        {.name = "without PutBucketOwnershipControls",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .aws = ALLOW_ALL_BUT("PutBucketOwnershipControls")},
        {.name = "the same actions in a policy from MinIO do not suffice",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .minio = ALLOW_ONLY("CreateBucket" AND "PutBucketAcl" AND "PutBucketOwnershipControls")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(collect_bucket_acl, *row);
}
END_TEST

/* Each row has the settings of the bucket before and after a change, which may be invalid. */
START_TEST(a_block_refuses_only_new_public_settings)
{
#define NO_PUBLIC_POLICY BLOCK("BlockPublicPolicy")
#define NO_PUBLIC_ACL    BLOCK("BlockPublicAcls")
    static const struct {
        const char *name;
        bool is_valid;
        struct row after, before;
    } rows[] = {
        {.name = "a public policy",
         .is_valid = false,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "another public policy",
         .is_valid = false,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.policy = ALLOW_ANYONE("Get*")}},
        {.name = "the same policy",
         .is_valid = true,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.policy = ALLOW_ANYONE("*")}},
        {.name = "a private policy",
         .is_valid = true,
         .after = {.policy = DENY_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "only ACLs are blocked",
         .is_valid = true,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_ACL},
         .before = {.block = NO_PUBLIC_ACL}},
        {.name = "a public ACL",
         .is_valid = false,
         .after = {.acl = "a READ:*authenticated", .block = NO_PUBLIC_ACL}},
        {.name = "the same ACL",
         .is_valid = true,
         .after = {.acl = "a READ:*all", .block = NO_PUBLIC_ACL},
         .before = {.acl = "a READ:*all"}},
        {.name = "a named grantee",
         .is_valid = true,
         .after = {.acl = "a READ:b", .block = NO_PUBLIC_ACL},
         .before = {.block = NO_PUBLIC_ACL}},
        {.name = "only policies are blocked",
         .is_valid = true,
         .after = {.acl = "a READ:*all", .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "a grant and an enforced owner",
         .is_valid = false,
         .after = {.acl = "a READ:b", .ownership = OWNER_ENFORCED},
         .before = {.acl = "a READ:b"}},
        {.name = "a private ACL and an enforced owner",
         .is_valid = true,
         .after = {.acl = "a READ:a", .ownership = OWNER_ENFORCED}},
    };

    struct setting_error error;
    FOR_EACH (row, rows) {
        struct bucket_settings before, after;
        make_settings(&before, &row->before);
        make_settings(&after, &row->after);

        bool is_valid =
            policy_kind.check(&before, &after, &error) && acl_kind.check(&before, &after, &error);

        ck_row(is_valid == row->is_valid);
        free_settings(&before);
        free_settings(&after);
    }
}
END_TEST

START_TEST(a_switch_of_a_block_must_be_true_or_false)
{
    static const char vague[] = "<PublicAccessBlockConfiguration><BlockPublicAcls>yes</"
                                "BlockPublicAcls></PublicAccessBlockConfiguration>";
    void *parsed = NULL;
    struct setting_error error;

    ck_assert(!public_access_kind.parse("b", vague, strlen(vague), &parsed, &error));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        each_request_needs_its_action,
        each_request_needs_the_action_that_minio_checks_under_a_policy_from_minio,
        each_request_needs_its_permission,
        a_stranger_needs_exactly_the_listed_grant_on_the_bucket_or_the_object,
        bypassing_a_retention_needs_the_admin_permission,
        some_reads_need_more_or_less_than_their_action,
        a_policy_needs_an_admin_but_an_absent_or_empty_setting_needs_less,
        a_writer_cannot_delete_a_bucket_whose_settings_protect_or_share_it,
        a_batch_of_deletions_needs_a_permission_for_some_of_the_objects,
        an_upload_needs_a_further_action_for_each_property_that_it_sets,
        a_native_upload_that_would_create_its_bucket_needs_create_bucket,
        an_import_needs_the_permissions_for_the_settings_that_it_bypasses,
        a_signature_of_version_2_cannot_select_a_setting_that_it_does_not_cover,
        only_the_listed_senders_may_use_a_route_of_the_store,
        escaping_a_letter_does_not_turn_an_internal_key_into_a_public_object,
        a_buckets_policy_allows_and_denies,
        an_admin_can_undo_a_policy_that_denies_everything,
        a_principal_names_a_user_and_covers_the_service_accounts_of_that_user,
        naming_the_only_version_evades_no_deny_and_gains_no_allow,
        a_deny_for_unsigned_requests_also_stops_an_access_key_without_permissions,
        a_public_access_block_affects_only_public_policies,
        other_access_keys_share_the_reads_but_not_the_writes_of_anonymous,
        the_policy_status_reports_each_way_in_which_a_bucket_can_be_public,
        a_master_grants_nothing_on_doubtful_settings,
        each_bucket_can_forbid_a_listing_across_buckets,
        conditions_see_the_tags_of_the_object,
        tags_that_cannot_be_read_never_help_a_request,
        conditions_see_how_a_request_was_sent_and_by_whom,
        a_request_for_a_browser_must_be_allowed_from_both_addresses,
        conditions_see_how_an_upload_is_encrypted,
        a_missing_object_is_hidden_from_those_who_may_not_list,
        an_access_key_with_policies_needs_an_allow_and_no_deny_in_them,
        a_service_account_or_a_session_never_has_more_permissions_than_its_parent,
        the_policies_decide_which_buckets_list_buckets_shows,
        a_copy_reads_its_source_and_moves_its_tags,
        a_reader_cannot_copy,
        a_ticket_does_not_cover_tags_that_its_holder_may_not_copy,
        a_password_that_a_browser_sends_for_a_page_of_another_origin_is_refused,
        a_policy_from_minio_keeps_its_meaning,
        a_deny_with_not_action_from_minio_spares_fewer_requests_than_it_lists,
        a_statement_from_minio_may_have_both_action_and_not_action,
        a_wildcard_from_minio_does_not_allow_setting_the_acl_of_an_object,
        tags_and_principals_follow_the_rules_of_minio_in_its_policies,
        an_acl_grants_unless_it_is_turned_off,
        an_upload_gets_its_acl_only_if_acls_are_on,
        an_admin_sets_the_acl_of_a_bucket_with_headers,
        a_malformed_acl_is_refused,
        a_writer_cannot_change_who_has_access_to_a_bucket,
        a_private_acl_is_refused_if_anonymous_would_still_have_access,
        the_settings_of_a_bucket_can_forbid_an_acl,
        sharing_an_object_needs_permission_to_read_it_or_a_grant_to_change_its_acl,
        only_an_admin_creates_a_shared_bucket,
        a_block_refuses_only_new_public_settings,
        a_switch_of_a_block_must_be_true_or_false,
        NULL};
    Suite *suite = suite_create("master_access");
    suite_case(suite, "master_access", tests);
    return suite_run(suite);
}
