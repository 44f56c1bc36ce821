/*
 * Who may send which request, on both APIs (larder-policies(7), larder-minio-policies(7)).
 *
 * expect() sends one request through the real routing and access decision. A row has a name, the
 * expected outcome, the request, and optionally the sender. The outcome is ALLOWED, REFUSED,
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

#define GET      "GET /b/k"
#define PUT      "PUT /b/k"
#define DELETE   "DELETE /b/k"
#define VERSION  "versionId=1v"
#define COPY     "PUT /b/copy?from=/b/k"
#define PUBLIC   "\nx-amz-acl: public-read"
#define PRIVATE  "\nx-amz-acl: private"
#define GRANT    "\nx-amz-grant-read: id=cdn"
#define WITH_TAG "\nx-amz-tagging: team=red"
#define TAGGED   "Larder-Tags: team=red\n"
#define SHARED   "Larder-Acl: owner READ:*all\n"

/* ONLY and EXCEPT are policies of an access key. OPEN and SHUT are bucket policies, which allow or
 * deny an action to everyone. */
#define ALL       TO("*") ON("*")
#define ONLY(a)   ALLOW(TO(a) ON("*"))
#define EXCEPT(a) ALLOW(ALL) DENY(TO(a) ON("*"))
#define OPEN(a)   ALLOW(ANYONE TO(a) ON("*"))
#define SHUT(a)   DENY(ANYONE TO(a) ON("*"))

/* Conditions, and other settings of a row. */
#define IF_RED      PROVIDED("StringEquals", "s3:ExistingObjectTag/team", "red")
#define LOST_TAGS   PROPERTY_TAGS ": " TAGS_LOST "\n"
#define IF_SENT_RED PROVIDED("StringEquals", "s3:RequestObjectTag/team", "red")
#define IF_ROLE     PROVIDED("StringEquals", "aws:PrincipalType", "AssumedRole")
#define ALGORITHM   "x-amz-server-side-encryption-customer-algorithm"
#define IF_NO_KEY   PROVIDED("Null", "s3:" ALGORITHM, "true")
#define IF_PLAIN    PROVIDED("Null", "s3:x-amz-server-side-encryption", "true")
#define FROM(net)   PROVIDED("IpAddress", "aws:SourceIp", net)
#define BLOCK(name) "<" name ">true</" name ">"
#define RESTRICT    BLOCK("RestrictPublicBuckets")
#define ENFORCED    "BucketOwnerEnforced"
#define ACLS        .ownership = "ObjectWriter"
#define VERSIONED   .versioning = VERSIONING_ENABLED

/* --- What handlers do once their request has been authorized --- */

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

static void handle(struct s3 *s3)
{
    s3->operation->start(s3);
}

/* For a request on the bucket itself, also asks for the full permission that some handlers
 * require. */
static void check_fully(struct s3 *s3)
{
    conclude(s3->key.len > s3->bucket_len || s3_allows_fully(s3) ? ALLOWED : REFUSED, NULL);
}

static void copy(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (s3_check_readable(s3, &source, current->lookup) && s3_check_inherited_tags(s3, &source))
        conclude(ALLOWED, NULL);
}

static void copy_natively(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (permit_check_copy(s3->worker, s3->req, &s3->key, &source))
        conclude(ALLOWED, NULL);
}

static void tag_red(struct s3 *s3)
{
    if (s3_check_new_tags(s3, "team=red"))
        conclude(ALLOWED, NULL);
}

/* Concludes whether ListBuckets would show the bucket "b". */
static void show(struct s3 *s3)
{
    conclude(s3_policies_show(s3, "/b/", 3) ? "shown" : "hidden", NULL);
}

static void repeat_policy(struct s3 *s3)
{
    if (s3_check_policy(s3, bucket.text[SETTING_POLICY]))
        conclude(ALLOWED, NULL);
}

static void import(struct s3 *s3)
{
    conclude(s3_may_import(s3) ? ALLOWED : REFUSED, NULL);
}

/* Concludes with the ACL header that an upload would store, or with "" if it would store none. */
static void upload(struct s3 *s3)
{
    SCOPED_BUF lines = BUF_INIT;
    if (s3_collect_acl(s3, &lines))
        conclude(buf_text(&lines), NULL);
}

/* Concludes with the ACL of a new bucket. The message is its ownership setting. */
static void create(struct s3 *s3)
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

static const struct need {
    const char *request, *action;
    const char *senders;
    const char *on_bucket, *on_object; /* The permission in that ACL that allows the request. */
    const char *on_minio;              /* What MinIO checks instead of `action`. */
    enum api api;
} needs[] = {
    {GET, "GetObject", DOWNLOADERS, .on_object = "READ", .api = BOTH},
    {"HEAD /b/k", "GetObject", DOWNLOADERS, .on_object = "READ", .api = BOTH},
    {GET "?" VERSION, "GetObjectVersion", READERS, .on_object = "READ", .on_minio = "GetObject",
     .api = BOTH},
    {GET "?attributes", "GetObjectAttributes", DOWNLOADERS, .on_object = "READ"},
    {GET "?attributes&" VERSION, "GetObjectVersionAttributes", READERS, .on_object = "READ",
     .on_minio = "GetObjectVersion"},
    {GET "?acl", "GetObjectAcl", DOWNLOADERS, .on_object = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {GET "?acl&" VERSION, "GetObjectVersionAcl", READERS, .on_object = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {GET "?tagging", "GetObjectTagging", .senders = DOWNLOADERS},
    {GET "?tagging&" VERSION, "GetObjectVersionTagging", READERS, .on_minio = "GetObjectTagging"},
    {GET "?retention", "GetObjectRetention", .senders = DOWNLOADERS},
    {GET "?retention&" VERSION, "GetObjectRetention", .senders = READERS},
    {GET "?legal-hold", "GetObjectLegalHold", .senders = DOWNLOADERS},
    {GET "?legal-hold&" VERSION, "GetObjectLegalHold", .senders = READERS},
    {GET "?uploadId=1", "ListMultipartUploadParts", WRITERS, .on_bucket = "WRITE"},
    {PUT, "PutObject", WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {PUT "\nx-amz-copy-source: b/a", "PutObject", WRITERS, .on_bucket = "WRITE"},
    {PUT "?uploadId=1", "PutObject", WRITERS, .on_bucket = "WRITE"},
    {PUT "?uploadId=1\nx-amz-copy-source: b/a", "PutObject", WRITERS, .on_bucket = "WRITE"},
    {PUT "?partNumber=1", "PutObject", WRITERS, .on_bucket = "WRITE"},
    {"POST /b/k?uploads", "PutObject", WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {"POST /b/k?uploadId=1", "PutObject", WRITERS, .on_bucket = "WRITE"},
    {PUT "?acl", "PutObjectAcl", WRITERS, .on_object = "WRITE_ACP", .on_minio = "PutBucketPolicy"},
    {PUT "?acl&" VERSION, "PutObjectVersionAcl", WRITERS, .on_object = "WRITE_ACP",
     .on_minio = "PutBucketPolicy"},
    {PUT "?tagging", "PutObjectTagging", .senders = WRITERS},
    {PUT "?tagging&" VERSION, "PutObjectVersionTagging", WRITERS, .on_minio = "PutObjectTagging"},
    {PUT "?retention", "PutObjectRetention", .senders = WRITERS},
    {PUT "?legal-hold", "PutObjectLegalHold", .senders = WRITERS},
    {DELETE, "DeleteObject", WRITERS, .on_bucket = "WRITE", .api = BOTH},
    {DELETE "?unlink", "DeleteObject", WRITERS, .on_bucket = "WRITE", .api = NATIVE},
    {"UNLINK /b/k", "DeleteObject", WRITERS, .on_bucket = "WRITE", .api = NATIVE},
    {DELETE "?" VERSION, "DeleteObjectVersion", WRITERS, .on_minio = "DeleteObject", .api = BOTH},
    {DELETE "?tagging", "DeleteObjectTagging", .senders = WRITERS},
    {DELETE "?tagging&" VERSION, "DeleteObjectVersionTagging", WRITERS,
     .on_minio = "DeleteObjectTagging"},
    {DELETE "?uploadId=1", "AbortMultipartUpload", WRITERS, .on_bucket = "WRITE"},
    {"GET /b/", "ListBucket", READERS, .on_bucket = "READ"},
    {"GET /b/?list", "ListBucket", READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?watch&versions", "ListBucket", READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?unlinked&list&versions", "ListBucket", READERS, .on_bucket = "READ", .api = NATIVE},
    {GET "?record", "ListBucket", READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?list&versions", "ListBucketVersions", READERS, .on_bucket = "READ", .api = NATIVE},
    {"GET /b/?versions", "ListBucketVersions", READERS, .on_bucket = "READ",
     .on_minio = "ListBucket"},
    {"GET /b/?uploads", "ListBucketMultipartUploads", WRITERS, .on_bucket = "READ"},
    {"PUT /b/", "CreateBucket", .senders = MEMBERS}, /* The handler checks more for a new bucket. */
    {"DELETE /b/", "DeleteBucket", .senders = WRITERS},
    {"GET /b/?acl", "GetBucketAcl", MEMBERS, .on_bucket = "READ_ACP",
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?acl", "PutBucketAcl", ADMINS, .on_bucket = "WRITE_ACP",
     .on_minio = "PutBucketPolicy"},
    {"GET /b/?policy", "GetBucketPolicy", .senders = ADMINS},
    {"PUT /b/?policy", "PutBucketPolicy", .senders = ADMINS},
    {"PUT /b/?create-with-policy", "PutBucketPolicy", .senders = ADMINS},
    {"DELETE /b/?policy", "DeleteBucketPolicy", .senders = ADMINS},
    {"GET /b/?policyStatus", "GetBucketPolicyStatus", .senders = MEMBERS},
    {"GET /b/?location", "GetBucketLocation", .senders = MEMBERS},
    {"GET /b/?publicAccessBlock", "GetBucketPublicAccessBlock", MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?publicAccessBlock", "PutBucketPublicAccessBlock", ADMINS,
     .on_minio = "PutBucketPolicy"},
    {"DELETE /b/?publicAccessBlock", "PutBucketPublicAccessBlock", .senders = ADMINS},
    {"GET /b/?ownershipControls", "GetBucketOwnershipControls", MEMBERS,
     .on_minio = "GetBucketPolicy"},
    {"PUT /b/?ownershipControls", "PutBucketOwnershipControls", ADMINS,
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
    {"GET /b/?logging", "GetBucketLogging", MEMBERS, .on_minio = "GetBucketPolicy"},
    {"PUT /b/?logging", "PutBucketLogging", .senders = WRITERS},
    {"GET /b/?accelerate", "GetAccelerateConfiguration", MEMBERS, .on_minio = "GetBucketPolicy"},
    {"GET /b/?requestPayment", "GetBucketRequestPayment", MEMBERS, .on_minio = "GetBucketPolicy"},
    {"GET /b/?website", "GetBucketWebsite", MEMBERS, .on_minio = "GetBucketPolicy"},
    {"DELETE /b/?website", "DeleteBucketWebsite", .senders = WRITERS},
    {"GET /b/?replication", "GetReplicationConfiguration", .senders = MEMBERS},
    {"DELETE /b/?replication", "PutReplicationConfiguration", .senders = WRITERS},
};

static void expect_need(const struct need *need, bool is_allowed, struct row row)
{
    row.outcome = is_allowed ? ALLOWED : REFUSED;
    row.request = need->request;
    row.api = need->api;
    row.versioning = row.has_lock ? VERSIONING_ENABLED : VERSIONING_SUSPENDED;
    row.then = check_fully;
    expect(&row);
}

static void expect_in_both_buckets(const struct need *need, bool is_allowed, struct row row)
{
    SCOPED_BUF name = BUF_INIT;
    expect_need(need, is_allowed, row);
    buf_addf(&name, "%s, with versioning and object lock", row.name);
    row.name = buf_text(&name);
    row.has_lock = true;
    expect_need(need, is_allowed, row);
}

START_TEST(each_request_needs_its_action)
{
    FOR_EACH (need, needs) {
        SCOPED_BUF only = BUF_INIT, others = BUF_INIT, minio = BUF_INIT;
        bool on_object = strstr(need->request, "/b/k") && !strstr(need->request, "record");
        buf_addf(&only, ALLOW(TO("%s") ON("%s")), need->action, on_object ? "b/k" : "b");
        buf_addf(&others, ALLOW(NOT_TO("%s") ON("*")), need->action);
        buf_addf(&minio, EXCEPT("%s"), or_else(need->on_minio, need->action));

        /* The action is sufficient, and all other actions together are not. */
        expect_in_both_buckets(need, true, (struct row){"only the action", .aws = only.data});
        expect_in_both_buckets(need, false, (struct row){"all other actions", .aws = others.data});

        /* The same holds for a policy from MinIO, which may use another action. */
        expect_in_both_buckets(
            need, true, (struct row){"all of MinIO's actions", .minio = ALLOW(TO("*") ON("b/*"))});
        expect_in_both_buckets(need, false,
                               (struct row){"a Deny of MinIO's action", .minio = minio.data});
    }
}
END_TEST

START_TEST(each_request_needs_its_permission_or_grant)
{
    static const char *const senders[] = {"owner", "writer", "uploader", "reader",
                                          "cdn",   "home",   "stranger"};
    static const char *const grants[] = {"READ", "WRITE", "READ_ACP", "WRITE_ACP"};
    FOR_EACH (need, needs) {
        /* Only the listed senders have a permission that covers the request. */
        FOR_EACH (by, senders)
            expect_need(need, strstr(need->senders, *by), (struct row){*by, .by = *by});

        /* A stranger needs exactly the listed grant, on the bucket or on the object. */
        FOR_EACH (grant, grants) {
            SCOPED_BUF acl = BUF_INIT, object = BUF_INIT;
            buf_addf(&acl, "owner %s:stranger", *grant);
            buf_addf(&object, "Larder-Acl: %s\n", acl.data);
            expect_need(need, !strcmp(*grant, or_else(need->on_bucket, "")),
                        (struct row){acl.data, .by = "stranger", .acl = acl.data});
            expect_need(need, !strcmp(*grant, or_else(need->on_object, "")),
                        (struct row){object.data, .by = "stranger", .object = object.data});
        }
    }

    /* Bypassing a retention takes the admin permission. */
    ck_assert(actions[ACTION_BypassGovernanceRetention].right == RIGHT_ADMIN);
}
END_TEST

START_TEST(some_requests_need_more_or_less_than_their_action)
{
    static const struct row rows[] = {
        {"the only version", ALLOWED, GET "?versionId=null", "cdn", .api = BOTH},
        {"HeadBucket", ALLOWED, "HEAD /b/", .by = "cdn"},
        {"HeadBucket with a policy", REFUSED, "HEAD /b/", .aws = EXCEPT("ListBucket")},
        {"a listing of the own prefix", ALLOWED, "GET /b/?prefix=home%2F", .by = "home"},
        {"a shorter prefix", REFUSED, "GET /b/?prefix=home", .by = "home"},

        /* The bucket's policy and its other settings have rules of their own. */
        {"reading no policy", "NoSuchBucketPolicy", "GET /b/?policy", "cdn", .then = handle},
        {"reading a policy", REFUSED, "GET /b/?policy", "writer", .policy = OPEN("GetObject"),
         .then = handle},
        {"a policy as a second setting", "NotImplemented", "GET /b/?location&policy", .by = "cdn"},
        {"deleting no policy", ALLOWED, "DELETE /b/?policy", "writer", .then = handle},
        {"deleting no policy as a reader", REFUSED, "DELETE /b/?policy", .by = "reader"},
        {"deleting a policy", REFUSED, "DELETE /b/?policy", "writer", .policy = SHUT("GetObject"),
         .then = handle},
        {"a bucket that would stay public", "NotImplemented", "DELETE /b/?policy", "owner",
         .anonymous = "read /b/a", .then = handle},
        {"setting a policy", REFUSED, "PUT /b/?policy", "writer", .why = "admin"},
        {"empty notifications", ALLOWED, "PUT /b/?notification", .by = "writer"},
        {"a reader's notifications", REFUSED, "PUT /b/?notification", .by = "reader"},
        {"a setting that cannot be deleted", "NotImplemented", "DELETE /b/?location",
         .by = "owner"},

        /* A writer cannot delete a bucket whose settings protect or share it. */
        {"a bucket with a policy", REFUSED, "DELETE /b/", "writer", .policy = SHUT("GetObject"),
         .why = "deleting a bucket"},
        {"a bucket with a block", REFUSED, "DELETE /b/", "writer", .block = ""},
        {"a bucket with locks", REFUSED, "DELETE /b/", "writer", .has_lock = true},
        {"a shared bucket", REFUSED, "DELETE /b/", "writer", .acl = "owner READ:cdn"},
        {"a private bucket", ALLOWED, "DELETE /b/", "writer", .acl = "owner READ:owner"},
        {"an admin's bucket with locks", ALLOWED, "DELETE /b/", "owner", .has_lock = true},

        /* A batch of deletions needs a right to some of the bucket's objects. */
        {"a batch within a prefix", ALLOWED, "POST /b/?delete", .by = "home"},
        {"a batch under a policy", ALLOWED, "POST /b/?delete",
         .policy = ALLOW(ANYONE TO("*") ON("b/k"))},
        {"a stranger's batch", REFUSED, "POST /b/?delete", "stranger", .has_lock = true},

        /* An upload needs a further action for each property that it sets. */
        {"an upload with tags", REFUSED, PUT WITH_TAG, .aws = EXCEPT("PutObjectTagging")},
        {"an upload with a retention", REFUSED, PUT "\nx-amz-object-lock-mode: GOVERNANCE",
         .aws = EXCEPT("PutObjectRetention")},
        {"an upload with a hold", REFUSED, "POST /b/k?uploads\nx-amz-object-lock-legal-hold: on",
         .aws = EXCEPT("PutObjectLegalHold")},
        {"an upload without extras", ALLOWED,
         PUT "\nx-amz-tagging:\nx-amz-object-lock-mode:\nx-amz-object-lock-legal-hold: OFF",
         .aws = ONLY("PutObject")},
        {"tags under an ACL", ALLOWED, PUT WITH_TAG, .acl = "owner WRITE:*all"},
        {"a new object has no tags", ALLOWED, PUT WITH_TAG, .aws = ALLOW(ALL) DENY(ALL IF_RED),
         .object = TAGGED},

        /* A native upload that would create its bucket needs CreateBucket. */
        {"a new bucket", REFUSED, PUT, .aws = EXCEPT("CreateBucket"), .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {"an allowed new bucket", ALLOWED, PUT, .aws = ALLOW(ALL), .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {"a bucket without a marker", ALLOWED, PUT, .aws = ONLY("PutObject"),
         .lookup = ST_NOT_FOUND, .has_keys = true, .api = NATIVE},
        {"an old bucket is not enough", REFUSED, PUT, .aws = ONLY("GetObject"), .api = NATIVE},

        /* An import needs the rights to the settings that it bypasses. */
        {"an import", ALLOWED, PUT "\n" IMPORT_HEADER ": 1", "owner", .then = import},
        {"no import", REFUSED, PUT, "owner", .then = import},
        {"an import skips events", REFUSED, PUT "\n" IMPORT_HEADER ": 1",
         .aws = EXCEPT("PutBucketNotification"), .then = import},
        {"an import skips locks", REFUSED, PUT "\n" IMPORT_HEADER ": 1",
         .aws = EXCEPT("PutBucketObjectLock*"), .then = import},

        {"an unsigned selector", REFUSED,
         "DELETE /b/?publicAccessBlock&AWSAccessKeyId=a&Signature=1", .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* The internal key /admin/s3/c/BUCKET holds the settings of a bucket, and /admin/s3/c/admin holds
 * the access keys. "%61" is an escaped "a". */
START_TEST(the_native_port_guards_the_store)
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
        FOR_EACH (by, senders)
            expect(&(struct row){*by, strstr(row->senders, *by) ? ALLOWED : REFUSED, row->request,
                                 *by, .api = NATIVE});
        expect(&(struct row){"policies", REFUSED, row->request, .aws = ALLOW(ALL), .api = NATIVE});
    }

    /* Escaping a letter does not turn an internal key into a public object. */
    expect(&(struct row){"an escaped path", REFUSED, "GET /%61dmin/s3/c/b", .anonymous = "read",
                         .api = NATIVE});
}
END_TEST

/* --- How the sources of permissions combine --- */

START_TEST(a_buckets_policy_allows_and_denies)
{
    static const struct row rows[] = {
        {"nothing allows it", REFUSED, GET, .logged = "s3:GetObject,,", .api = BOTH},
        {"an Allow", ALLOWED, GET, .policy = OPEN("*"), .logged = "", .api = BOTH},
        {"another letter case", REFUSED, GET, .policy = ALLOW(ANYONE TO("*") ON("b/K"))},
        {"the objects are not the bucket", REFUSED, "GET /b/",
         .policy = ALLOW(ANYONE TO("*") ON("b/*"))},
        {"a Deny stops an admin", REFUSED, GET, "root",
         .policy = OPEN("*") SHUT("Put*") SHUT("Get*") SHUT("*"), .why = "bucket's policy denies",
         .logged = "s3:GetObject,(bucket policy),3", .api = BOTH},
        {"a Deny stops a key's policy", REFUSED, GET, .aws = ALLOW(ALL),
         .policy = DENY(ANYONE ALL ",'Sid':'No'"), .logged = "s3:GetObject,(bucket policy),No"},

        /* An admin can undo a policy that denies everything. */
        {"an admin reads the policy", ALLOWED, "GET /b/?policy", "owner", .policy = SHUT("*")},
        {"an admin replaces it", ALLOWED, "PUT /b/?policy", "owner", .policy = SHUT("*")},
        {"an admin deletes it", ALLOWED, "DELETE /b/?policy", "owner", .policy = SHUT("*")},
        {"a key with policies cannot", REFUSED, "PUT /b/?policy", .aws = ALLOW(ALL),
         .policy = SHUT("*")},
        {"an admin's ACL", REFUSED, "PUT /b/?acl", "owner", .policy = SHUT("*")},
        {"the store's admin and the quota", ALLOWED, "PUT /b/?quota", "admin", .policy = SHUT("*")},
        {"the bucket's admin and the quota", REFUSED, "GET /b/?quota", "owner",
         .policy = SHUT("*")},

        /* A principal names a user, and covers that user's service accounts. */
        {"the ARN of a user", ALLOWED, PUT, "cdn",
         .policy = ALLOW(USER("arn:aws:iam:::user/cdn") ALL)},
        {"the ARN of an account", ALLOWED, PUT, "cdn",
         .policy = ALLOW(USER("arn:aws:iam::cdn:root") ALL)},
        {"an Allow for a parent", ALLOWED, PUT, "cdn", .job = "", .policy = ALLOW(USER("cdn") ALL)},
        {"an Allow for a service account", REFUSED, PUT, "cdn", .job = "",
         .policy = ALLOW(USER("job") ALL)},
        {"a Deny for a service account", REFUSED, GET, "cdn", .job = "",
         .policy = DENY(USER("job") ALL)},
        {"an exception for a service account", REFUSED, GET, "cdn", .job = "",
         .policy = DENY(",'NotPrincipal':{'AWS':'job'}" ALL)},

        /* A request may name a version. */
        {"the only version", REFUSED, DELETE "?versionId=null", "root",
         .policy = SHUT("DeleteObject"), .api = BOTH},
        {"one of several versions", ALLOWED, DELETE "?" VERSION, "root",
         .policy = SHUT("DeleteObject"), .versioning = VERSIONING_SUSPENDED},
        {"an Allow implies no version", REFUSED, GET "?versionId=null",
         .policy = OPEN("GetObject")},

        /* A Deny for unsigned requests also stops a key that has no rights of its own. */
        {"a Deny for anonymous clients", REFUSED, GET,
         .policy = OPEN("*") DENY(ANYONE ALL WHEN(IS_UNSIGNED))},
        {"a stranger names the version", REFUSED, GET "?versionId=null", "stranger",
         .policy = OPEN("*") DENY(ANYONE TO("GetObject") ON("*") WHEN(IS_UNSIGNED))},
        {"a stranger and a denied version", REFUSED, GET "?" VERSION, "stranger",
         .policy = OPEN("*") DENY(ANYONE TO("GetObjectVersion") ON("*")
                                      WHEN(IS_UNSIGNED ",'Null':{'aws:Referer':true}"))},
        {"a stranger and two Allows", ALLOWED, GET, "stranger",
         .policy = OPEN("*") ALLOW(ANYONE ALL WHEN(IS_UNSIGNED))},
        {"a reader signs", ALLOWED, GET, "reader", .policy = DENY(ANYONE ALL WHEN(IS_UNSIGNED))},
        {"a key's own Deny for anonymous clients", ALLOWED, GET,
         .aws = ALLOW(ALL) DENY(ALL WHEN(IS_UNSIGNED))},

        /* A public access block affects only public policies. */
        {"RestrictPublicBuckets", REFUSED, GET, "stranger", .policy = OPEN("*"), .block = RESTRICT},
        {"a blocked policy again", REFUSED, "PUT /b/?policy", "root", .policy = OPEN("*"),
         .block = BLOCK("BlockPublicPolicy"), .then = repeat_policy},
        {"a private policy again", ALLOWED, "PUT /b/?policy", "root", .policy = SHUT("*"),
         .block = BLOCK("BlockPublicPolicy"), .then = repeat_policy},
        {"a switch that is off", ALLOWED, GET, .policy = OPEN("*"),
         .block =
             BLOCK("BlockPublicPolicy") "<RestrictPublicBuckets>false</RestrictPublicBuckets>"},
        {"a policy that is not public", ALLOWED, GET, .policy = ALLOW(ANYONE ALL FROM("10.1.2.3")),
         .block = RESTRICT, .api = BOTH},

        /* The access key "anonymous" shares its reads, but not its writes, with other access
         * keys. */
        {"the key anonymous", ALLOWED, GET, .anonymous = "download", .api = BOTH},
        {"the key anonymous, restricted", REFUSED, GET, .anonymous = "read", .block = RESTRICT,
         .why = "public access block", .api = BOTH},
        {"a reader, restricted", ALLOWED, GET, "reader", .block = RESTRICT},
        {"a key shares public reads", ALLOWED, GET, "stranger", .anonymous = "download /b/",
         .api = BOTH},
        {"a key shares public listings", ALLOWED, "GET /b/", "stranger", .anonymous = "read /b/"},
        {"a key shares no other prefix", REFUSED, GET, "stranger", .anonymous = "read /b/a"},
        {"a key shares no public writes", REFUSED, PUT, "stranger", .anonymous = "read,write",
         .api = BOTH},
        {"a key may only download", REFUSED, GET "?list", "cdn", .why = "only download",
         .api = NATIVE},

        /* The policy status reports each way in which a bucket can be public. */
        {"a public policy's status", ALLOWED, "GET /b/?policyStatus", "cdn",
         .policy = OPEN("GetObject"), .then = handle, .why = "true"},
        {"a public ACL's status", ALLOWED, "GET /b/?policyStatus", "cdn", .acl = "owner READ:*all",
         .then = handle, .why = "true"},
        {"the status of the key anonymous", ALLOWED, "GET /b/?policyStatus", "cdn",
         .anonymous = "read", .then = handle, .why = "true"},
        {"a blocked bucket's status", ALLOWED, "GET /b/?policyStatus", "cdn", .anonymous = "read",
         .acl = "owner READ:*all", .block = BLOCK("IgnorePublicAcls") RESTRICT, .then = handle,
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
        {"unknown settings", LATER, GET, "root", .is_unknown = true, .api = BOTH},
        {"unknown settings may be public", LATER, "GET /b/", .is_unknown = true},
        {"a restored Allow", REFUSED, GET, .policy = OPEN("*"), .is_restored = true},
        {"a restored ACL", REFUSED, PUT, .acl = "owner WRITE:*all", .is_restored = true},
        {"a restored Deny", REFUSED, GET, "root", .policy = SHUT("*"), .is_restored = true},
        {"a restored index and a reader", ALLOWED, GET, "reader", .is_restored = true},
        {"a follower", ALLOWED, GET, "reader", .is_clustered = true, .api = BOTH},
        {"a removed key on S3", LATER, GET, "reader", .is_clustered = true, .is_revoked = true},
        {"a removed key", REFUSED, GET, "reader", .is_clustered = true, .is_revoked = true,
         .api = NATIVE},
        {"a removed admin", REFUSED, "POST /admin/repair", "root", .is_clustered = true,
         .is_revoked = true, .api = NATIVE},
        {"a follower's own status", ALLOWED, "GET /admin/status", "root", .is_clustered = true,
         .is_revoked = true, .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(each_bucket_can_forbid_a_listing_across_buckets)
{
    static const struct row rows[] = {
        {"a Deny", REFUSED, "GET /?list", "root", .policy = DENY(ANYONE TO("ListBucket") ON("b")),
         .why = "each bucket", .api = NATIVE},
        {"the bucket's name", REFUSED, "GET /b?list", "root", .policy = SHUT("*"), .api = NATIVE},
        {"another name", ALLOWED, "GET /c?list", "root", .policy = SHUT("*"), .api = NATIVE},
        {"another action", ALLOWED, "GET /?list", "root", .policy = SHUT("Get*"), .api = NATIVE},
        {"an Allow", REFUSED, "GET /b?list", .policy = OPEN("*"), .api = NATIVE},
        {"a block", REFUSED, "GET /?list", .anonymous = "read", .block = RESTRICT, .api = NATIVE},
        {"unknown settings", LATER, "GET /?list", "root", .is_unknown = true, .api = NATIVE},
        {"unknown buckets", LATER, "GET /?list", "root", .is_incomplete = true, .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(conditions_see_the_request_and_the_object)
{
    static const struct row rows[] = {
        {"a tag allows", ALLOWED, GET, .policy = ALLOW(ANYONE ALL IF_RED), .object = TAGGED,
         .api = BOTH},
        {"a tag denies", REFUSED, GET, "root", .policy = DENY(ANYONE ALL IF_RED), .object = TAGGED,
         .api = BOTH},
        {"no tag", ALLOWED, GET, "root", .policy = DENY(ANYONE ALL IF_RED), .api = BOTH},
        {"a version's own tags", ALLOWED, GET "?versionId=null", "root",
         .policy = DENY(ANYONE TO("GetObject") ON("*") IF_RED), .object = TAGGED, .api = BOTH},
        {"a version's tag allows", ALLOWED, GET "?" VERSION,
         .policy = ALLOW(ANYONE TO("GetObjectVersion") ON("*") IF_RED), .object = TAGGED},
        {"a key's tag allows", ALLOWED, GET "?" VERSION,
         .aws = ALLOW(TO("GetObjectVersion") ON("*") IF_RED), .object = TAGGED},
        {"a key's Deny and no tag", ALLOWED, GET "?versionId=null",
         .aws = ALLOW(ALL) DENY(TO("GetObject") ON("*") IF_RED)},
        {"a missing object has no tags", REFUSED, GET, .aws = ALLOW(ALL IF_RED), .object = TAGGED,
         .lookup = ST_NOT_FOUND},

        /* Tags that cannot be read never help a request. */
        {"unreadable tags and an Allow", LATER, GET, .policy = ALLOW(ANYONE ALL IF_RED),
         .lookup = ST_UNAVAILABLE},
        {"unreadable tags and a key's Deny", LATER, GET, .aws = ALLOW(ALL) DENY(ALL IF_RED),
         .lookup = ST_UNAVAILABLE},
        {"unreadable tags and a key's Allow", LATER, GET, .aws = ALLOW(ALL IF_RED),
         .lookup = ST_UNAVAILABLE},
        {"lost tags and a Deny", REFUSED, GET, "root", .policy = DENY(ANYONE ALL IF_RED),
         .object = LOST_TAGS, .api = BOTH},
        {"lost tags and a key's Deny", REFUSED, GET, .aws = ALLOW(ALL) DENY(ALL IF_RED),
         .object = LOST_TAGS, .api = BOTH, .why = "tags were lost"},
        {"lost tags and MinIO's Deny", REFUSED, GET, .minio = ALLOW(ALL) DENY(ALL IF_SENT_RED),
         .object = LOST_TAGS},
        {"lost tags and a negated Allow", REFUSED, GET,
         .aws = ALLOW(ALL PROVIDED("StringNotEquals", "s3:ExistingObjectTag/team", "red")),
         .object = LOST_TAGS},
        {"a lost label and a Deny", REFUSED, GET, .aws = ALLOW(ALL) DENY(ALL IF_RED),
         .object = LOST_LABEL_LINE},
        {"lost tags that no policy reads", ALLOWED, GET, .aws = ALLOW(ALL), .object = LOST_TAGS},
        {"an unreadable ACL", REFUSED, GET, .lookup = ST_UNAVAILABLE},

        /* Conditions see how the request was sent, and by whom. */
        {"a form", ALLOWED, PUT, .aws = ALLOW(ALL PROVIDED("StringEquals", "s3:authType", "POST")),
         .is_form = true},
        {"TLS", ALLOWED, GET, .aws = ALLOW(ALL PROVIDED("Bool", "aws:SecureTransport", "true")),
         .has_tls = true},
        {"no TLS", REFUSED, GET, .aws = ALLOW(ALL PROVIDED("Bool", "aws:SecureTransport", "true"))},
        {"a presigned URL", ALLOWED, GET "?Signature=1",
         .aws = ALLOW(ALL PROVIDED("StringLike", "s3:authType", "*QUERY*"))},
        {"a prefix", ALLOWED, "GET /b/?prefix=ann/",
         .aws = ALLOW(TO("*") ON("b") PROVIDED("StringEquals", "s3:prefix", "${aws:username}/"))},
        {"a session", ALLOWED, GET, .aws = ALLOW(ALL IF_ROLE), .session = ""},
        {"a service account", REFUSED, GET, .aws = ALLOW(ALL IF_ROLE), .job = ""},

        /* A request for a browser must be allowed from both addresses. */
        {"a browser gains nothing", REFUSED, GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(ALL FROM("10.9.9.9"))},
        {"a browser loses an Allow", REFUSED, GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(ALL FROM("10.1.2.3"))},
        {"a browser is denied", REFUSED, GET "\nLarder-Browser: 10.9.9.9:1", "root",
         .policy = DENY(ANYONE ALL FROM("10.9.9.9"))},
        {"a browser evades no Deny", REFUSED, GET "\nLarder-Browser: 10.9.9.9:1", "root",
         .policy = DENY(ANYONE ALL FROM("10.1.2.3"))},

        /* Conditions see how an upload is encrypted. */
        {"an unencrypted upload", REFUSED, "POST /b/k?uploads", "root",
         .policy = DENY(ANYONE ALL IF_PLAIN), .why = "--sse"},
        {"a native upload", REFUSED, PUT "\nx-amz-server-side-encryption: AES256", "root",
         .policy = DENY(ANYONE ALL IF_PLAIN), .api = NATIVE},
        {"a part", ALLOWED, PUT "?uploadId=1", "root", .policy = DENY(ANYONE ALL IF_PLAIN)},
        {"a completion", ALLOWED, "POST /b/k?uploadId=1", "root",
         .policy = DENY(ANYONE ALL IF_PLAIN)},
        {"no key", REFUSED, PUT, "root", .policy = DENY(ANYONE ALL IF_NO_KEY), .why = "--sse-c"},
        {"a key", ALLOWED, PUT "\n" ALGORITHM ": AES256", "root",
         .policy = DENY(ANYONE ALL IF_NO_KEY)},
        {"an empty algorithm", REFUSED, PUT "\n" ALGORITHM ": ", "root",
         .policy = DENY(ANYONE ALL IF_NO_KEY)},
        {"a native upload with a key", REFUSED, PUT "\n" ALGORITHM ": AES256", "root",
         .policy = DENY(ANYONE ALL IF_NO_KEY), .api = NATIVE},
        {"a key instead of AES256", REFUSED, PUT "\n" ALGORITHM ": AES256", "root",
         .policy = DENY(ANYONE ALL IF_PLAIN)},
        {"a part without a key", REFUSED, PUT "?uploadId=1", "root",
         .policy = DENY(ANYONE ALL IF_NO_KEY)},
        {"a completion without a key", ALLOWED, "POST /b/k?uploadId=1", "root",
         .policy = DENY(ANYONE ALL IF_NO_KEY)},
        {"a completion where keys are denied", ALLOWED, "POST /b/k?uploadId=1", "root",
         .policy = DENY(ANYONE ALL PROVIDED("Null", "s3:" ALGORITHM, "false"))},
        {"an unencrypted part", ALLOWED, PUT "?uploadId=1", .policy = ALLOW(ANYONE ALL IF_PLAIN)},
        {"a part where encryption is denied", ALLOWED, PUT "?uploadId=1", "root",
         .policy = DENY(ANYONE ALL PROVIDED("Null", "s3:x-amz-server-side-encryption", "false"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_missing_object_is_hidden_from_those_who_may_not_list)
{
    static const struct row rows[] = {
        {"only an Allow", REFUSED, GET, .policy = OPEN("Get*"), .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {"a version", REFUSED, GET "?" VERSION, .policy = OPEN("Get*"), .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {"with a listing", ALLOWED, GET, .policy = OPEN("GetObject" AND "ListBucket"),
         .lookup = ST_NOT_FOUND},
        {"with a permission", ALLOWED, GET, "cdn", .policy = OPEN("Get*"), .lookup = ST_NOT_FOUND},
        {"with a restricted permission", REFUSED, GET, .anonymous = "read", .block = RESTRICT,
         .policy = ALLOW(ANYONE TO("Get*") ON("*") FROM("10.1.2.3")), .lookup = ST_NOT_FOUND},
        {"a write", ALLOWED, PUT, .policy = OPEN("PutObject"), .lookup = ST_NOT_FOUND},
        {"only a listing", MISSING, GET, .policy = OPEN("ListBucket"), .lookup = ST_NOT_FOUND},
        {"only downloads", REFUSED, PUT "?acl", "cdn", .lookup = ST_NOT_FOUND,
         .logged = "s3:PutObjectAcl,,"},
        {"the source of a copy", REFUSED, PUT, "uploader", .policy = OPEN("Get*"),
         .lookup = ST_NOT_FOUND, .then = copy},
        {"an existing source", ALLOWED, PUT, "uploader", .policy = OPEN("Get*"), .then = copy},
        {"an unreadable source", LATER, PUT, .aws = ONLY("PutObject") ALLOW(ALL IF_RED),
         .lookup = ST_UNAVAILABLE, .then = copy},
        {"a forbidden source", REFUSED, PUT, .aws = ONLY("PutObject"), .lookup = ST_UNAVAILABLE,
         .then = copy},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(the_policies_of_a_key_and_of_its_parents_must_all_allow)
{
    static const struct row rows[] = {
        {"the first of two allows", ALLOWED, GET, .aws = ALLOW(ALL), .minio = ONLY("PutObject")},
        {"the second allows", ALLOWED, GET, .aws = ONLY("PutObject"), .minio = ALLOW(ALL)},
        {"the first denies", REFUSED, GET, .aws = DENY(ALL), .minio = ALLOW(ALL),
         .logged = "s3:GetObject,aws,1"},
        {"the second denies", REFUSED, GET, .aws = ALLOW(ALL), .minio = DENY(ALL),
         .logged = "s3:GetObject,minio,1"},
        {"a missing policy", REFUSED, GET, .by = "ann"},
        {"a public bucket", REFUSED, GET, .aws = ONLY("PutObject"), .policy = OPEN("*"),
         .why = "larder key list", .logged = "s3:GetObject,aws,"},
        {"the only version", REFUSED, DELETE "?versionId=null", .aws = EXCEPT("DeleteObject")},
        {"one of several versions", ALLOWED, DELETE "?" VERSION, .aws = EXCEPT("DeleteObject"),
         .versioning = VERSIONING_SUSPENDED},
        {"an Allow for another service", REFUSED, GET,
         .aws = ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::*'")},
        {"a skipped statement", REFUSED, GET, .aws = ALLOW(TO("GetObject") ON("b?k") IF_RED)},

        /* A service account or a session never has more rights than its parent. */
        {"the parent's name", ALLOWED, "GET /b/ann", .aws = ALLOW(TO("*") ON("b/${aws:username}")),
         .job = ""},
        {"a narrow service account", REFUSED, PUT, "root", .job = ONLY("GetObject"),
         .logged = "s3:PutObject,(inline policy),"},
        {"a narrow parent", REFUSED, PUT, .aws = ONLY("GetObject"), .job = ALLOW(ALL)},
        {"a parent that only reads", REFUSED, PUT, "reader", .job = ALLOW(ALL)},
        {"a session", ALLOWED, GET, "root", .session = ONLY("GetObject")},
        {"a narrow session", REFUSED, PUT, "root", .session = ONLY("GetObject"),
         .why = "temporary"},
        {"an admin's session", REFUSED, "PUT /b/?policy", "root", .session = ""},
        {"a narrow grandparent", REFUSED, PUT, .aws = ONLY("GetObject"), .job = "",
         .session = ALLOW(ALL)},

        /* The policies decide which buckets ListBuckets shows. */
        {"an unsigned ListBuckets", REFUSED, "GET /", .policy = OPEN("*")},
        {"ListAllMyBuckets", "shown", "GET /", .aws = ONLY("ListAllMyBuckets"), .then = show},
        {"ListAllMyBuckets for one bucket", "hidden", "GET /",
         .aws = ALLOW(TO("ListAllMyBuckets") ON("b")), .then = show},
        {"a NotAction", "shown", "GET /", .aws = ALLOW(NOT_TO("ListBucket" AND "Get*") ON("*")),
         .then = show},
        {"a NotAction for listings", "hidden", "GET /",
         .aws = ALLOW(NOT_TO("List*" AND "Get*") ON("*")), .then = show},
        {"the location", "shown", "GET /", .aws = ALLOW(TO("GetBucketLocation") ON("b")),
         .then = show},
        {"the top level", "shown", "GET /",
         .aws = ALLOW(TO("ListBucket") ON("b") PROVIDED("StringEquals", "s3:prefix", "")),
         .then = show},
        {"a parent's other bucket", "hidden", "GET /", .aws = ALLOW(TO("*") ON("c")),
         .job = ALLOW(ALL), .then = show, .logged = ""},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_copy_reads_its_source_and_moves_its_tags)
{
#define COPYING(read)                                                                              \
    ALLOW(TO(read) ON("b/source")) ALLOW(TO("PutObject" AND "PutObjectTagging") ON("b/k"))
    /* A row's request is only the query, which may name the source's version. */
    static const struct row rows[] = {
        {"a writer", ALLOWED, "", "writer", .object = TAGGED},
        {"an uploader", REFUSED, "", .by = "uploader"},
        {"an uploader and a public source", ALLOWED, "", "uploader",
         .policy = ALLOW(ANYONE TO("Get*") ON("b/source")), .object = TAGGED},
        {"an ACL for uploads", ALLOWED, "", "reader", .acl = "owner WRITE:reader",
         .object = TAGGED},
        {"an Allow only for uploads", REFUSED, "", "reader", .policy = OPEN("PutObject"),
         .object = TAGGED},
        {"no tags", ALLOWED, "", .aws = EXCEPT("*Tagging")},
        {"all four actions", ALLOWED, "", .aws = COPYING("GetObject" AND "GetObjectTagging"),
         .object = TAGGED},
        {"a version", ALLOWED, VERSION, .aws = COPYING("GetObjectVersion*"), .object = TAGGED},
        {"lost tags need no permission", ALLOWED, "", .aws = EXCEPT("*Tagging"),
         .object = LOST_TAGS},
        {"no reading of tags", REFUSED, "", .aws = EXCEPT("GetObjectTagging"), .object = TAGGED,
         .why = "inherit"},
        {"no setting of tags", REFUSED, "", .aws = EXCEPT("PutObjectTagging"), .object = TAGGED},
        {"a denied tag", REFUSED, "", .aws = ALLOW(ALL) DENY(TO("PutObject") ON("*") IF_SENT_RED),
         .object = TAGGED},
        {"the copy has no old tags", ALLOWED, "", .aws = ALLOW(ALL) DENY(TO("Put*") ON("*") IF_RED),
         .object = TAGGED},
        {"MinIO", ALLOWED, VERSION,
         .minio = ALLOW(TO("GetObject") ON("b/source")) ALLOW(TO("PutObject") ON("b/k")),
         .object = TAGGED},
    };

    FOR_EACH (at, rows) {
        /* Each row has the same outcome for all three forms of a copy. */
        SCOPED_BUF request = BUF_INIT;
        struct row row = *at;
        buf_addf(&request, PUT "?%s", at->request);
        row.request = request.data;
        row.then = copy;
        expect(&row);
        row.then = copy_natively;
        expect(&row);
        buf_adds(&request, "&from=/b/source");
        row.request = request.data;
        row.api = NATIVE;
        expect(&row);
    }

    /* A reader cannot copy, because a copy is also a write. */
    expect(&(struct row){"a reader", REFUSED, COPY, "reader", .api = NATIVE});
}
END_TEST

/* A ticket is a signature in a redirect URL, which authorizes that one request. `ticket` names the
 * access key that holds it, and the ticket of "forger" is invalid. */
START_TEST(a_ticket_does_not_cover_tags_that_its_holder_may_not_copy)
{
    static const struct row rows[] = {
        {"a ticket", ALLOWED, PUT, .ticket = "writer", .policy = SHUT("*"), .api = NATIVE},
        {"a forged ticket", REFUSED, PUT, "root", .ticket = "forger", .api = NATIVE},
        {"no tags", ALLOWED, PUT, "root", .ticket = "uploader", .then = copy_natively},
        {"a writer", ALLOWED, PUT, "root", .ticket = "writer", .object = TAGGED,
         .then = copy_natively},
        {"an uploader", REFUSED, PUT, "root", .ticket = "uploader", .object = TAGGED,
         .then = copy_natively},
        {"a removed holder", REFUSED, PUT, "root", .ticket = "gone", .object = TAGGED,
         .then = copy_natively},
        {"an anonymous holder", ALLOWED, PUT, .ticket = "", .anonymous = "read,write",
         .object = TAGGED, .then = copy_natively},

        /* This request has no ticket. A browser sends a password for a page of another origin. */
        {"a foreign page's password", REFUSED,
         "POST /admin/repair\nOrigin: null\nAuthorization: Basic eDp5", "root",
         .why = "another origin", .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_policy_from_minio_keeps_its_meaning)
{
    static const struct row rows[] = {
        {"an action covers versions", ALLOWED, DELETE "?" VERSION, .minio = ONLY("DeleteObject"),
         VERSIONED},
        {"DeleteObjectVersion alone", REFUSED, DELETE "?" VERSION,
         .minio = ONLY("DeleteObjectVersion"), .logged = "s3:DeleteObject,minio,"},
        {"a Deny for versions", REFUSED, DELETE "?" VERSION,
         .minio = EXCEPT("DeleteObjectVersion")},
        {"a Deny only for versions", ALLOWED, DELETE, .minio = EXCEPT("DeleteObjectVersion")},
        {"GetObjectVersion", ALLOWED, GET, .minio = ONLY("GetObjectVersion")},
        {"a Deny of GetObjectVersion", REFUSED, GET, .minio = EXCEPT("GetObjectVersion")},
        {"GetObjectVersion with a wildcard", REFUSED, GET, .minio = ONLY("GetObjectVersion*")},
        {"ListBucket", ALLOWED, "GET /b/?versions", .minio = ONLY("ListBucket")},
        {"ListBucket on AWS", REFUSED, "GET /b/?versions", .aws = ONLY("ListBucket")},
        {"a folder is not the bucket", REFUSED, "GET /b/?prefix=a/",
         .minio = ALLOW(TO("*") ON("b/a*"))},
        {"a version's attributes", REFUSED, GET "?attributes&" VERSION,
         .minio = ONLY("GetObjectAttributes" AND "GetObjectVersion")},

        /* A Deny with NotAction spares fewer requests than its list suggests. */
        {"a Deny spares no deletion of versions", REFUSED, DELETE "?" VERSION,
         .minio = ALLOW(ALL) DENY(NOT_TO("DeleteObject") ON("*"))},
        {"a Deny spares no listing of versions", REFUSED, "GET /b/?versions",
         .minio = ALLOW(ALL) DENY(NOT_TO("ListBucket") ON("*"))},
        {"a Deny spares no download", REFUSED, GET,
         .minio = ALLOW(ALL) DENY(NOT_TO("GetObjectV*") ON("*"))},
        {"a Deny spares its exception", ALLOWED, GET,
         .minio = ALLOW(ALL) DENY(NOT_TO("GetObject") ON("*"))},
        {"an exception by its full name", REFUSED, GET "?acl",
         .minio = ALLOW(ALL) DENY(NOT_TO("GetObjectAcl") ON("*"))},

        /* A statement may have both Action and NotAction. */
        {"Action and NotAction", ALLOWED, GET,
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {"in NotAction", REFUSED, GET "?tagging",
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {"not in Action", REFUSED, PUT,
         .minio = ALLOW(",'Action':'s3:Get*'" NOT_TO("*Tagging") ON("*"))},
        {"not in Action on MinIO", REFUSED, GET "?acl",
         .minio = ALLOW(TO("GetObject*") NOT_TO("*Tagging") ON("*"))},

        /* A wildcard in a policy from MinIO does not allow setting an object's ACL. */
        {"an ACL by a wildcard", REFUSED, PUT "?acl", .minio = ONLY("PutObject*"),
         .why = "s3:PutBucketPolicy"},
        {"an ACL within a folder", REFUSED, PUT "?acl", .minio = ALLOW(TO("*") ON("b/k*"))},
        {"an ACL by its full name", ALLOWED, PUT "?acl", .minio = ONLY("PutObjectAcl")},
        {"an ACL by another policy", ALLOWED, PUT "?acl", .aws = ONLY("PutObject*"),
         .minio = ONLY("GetObject")},
        {"an ACL by the second policy", REFUSED, PUT "?acl", .aws = ONLY("GetObject"),
         .minio = ONLY("PutObject*")},

        /* Tags and principals follow MinIO's rules. */
        {"an upload's tags", ALLOWED, PUT WITH_TAG, .minio = ONLY("PutObject")},
        {"later tags", REFUSED, PUT "?tagging", .minio = ONLY("PutObject")},
        {"reading tags", REFUSED, GET "?tagging", .minio = ONLY("GetObject")},
        {"a service account", ALLOWED, GET, .minio = ALLOW(ALL IF_ROLE), .job = ""},
        {"a user", REFUSED, GET, .minio = ALLOW(ALL IF_ROLE)},
        {"a stored tag", REFUSED, GET, .minio = ALLOW(ALL) DENY(ALL IF_SENT_RED), .object = TAGGED},
        {"no stored tag", ALLOWED, GET, .minio = ALLOW(ALL) DENY(ALL IF_SENT_RED)},
        {"a denied new tag", REFUSED, PUT "?tagging", .minio = ALLOW(ALL) DENY(ALL IF_RED),
         .job = "", .then = tag_red, .why = "these tags"},
        {"an allowed new tag", ALLOWED, PUT "?tagging", .minio = ALLOW(ALL IF_RED),
         .object = TAGGED, .then = tag_red},
        {"a new tag on AWS", ALLOWED, PUT "?tagging", .aws = ALLOW(ALL) DENY(ALL IF_RED),
         .minio = ALLOW(ALL), .then = tag_red},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* --- ACLs --- */

START_TEST(an_acl_grants_unless_it_is_turned_off)
{
    static const struct row rows[] = {
        {"a public object", ALLOWED, GET, .object = SHARED, .api = BOTH},
        {"a Deny", REFUSED, GET, .object = SHARED, .policy = SHUT("GetObject")},
        {"an enforced owner", REFUSED, GET, .object = SHARED, .ownership = ENFORCED},
        {"an enforced owner's bucket", REFUSED, PUT, .acl = "owner WRITE:*all",
         .ownership = ENFORCED},
        {"an ignored object", REFUSED, GET, .object = SHARED, .block = BLOCK("IgnorePublicAcls")},
        {"an ignored bucket", REFUSED, PUT, .acl = "owner WRITE:*all",
         .block = BLOCK("IgnorePublicAcls")},
        {"a named grantee's service account", ALLOWED, PUT, "cdn", .job = "",
         .acl = "owner WRITE:cdn", .block = BLOCK("IgnorePublicAcls")},
        {"other switches", ALLOWED, GET, .object = SHARED,
         .block = BLOCK("BlockPublicAcls") RESTRICT},
        {"not authenticated", REFUSED, PUT, .acl = "owner WRITE:*authenticated"},
        {"a shown grant", ALLOWED, GET "?acl", "cdn", .object = SHARED, .then = handle,
         .why = "AllUsers</URI></Grantee><Permission>READ<"},
        {"an ignored grant", ALLOWED, GET "?acl", "cdn", .object = SHARED,
         .block = BLOCK("IgnorePublicAcls"), .then = handle, .why = "<AccessControlList></"},
        {"a disabled ACL", ALLOWED, GET "?acl", "cdn", .object = SHARED, .ownership = ENFORCED,
         .then = handle, .why = "FULL_CONTROL"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

static void expect_with(void (*then)(struct s3 *s3), struct row row)
{
    row.then = then;
    expect(&row);
}

/* OWNED is an ACL that also gives its owner full control. STORED is an ACL as a stored header. */
#define OWNED(by, grants) by " " grants " FULL_CONTROL:" by
#define STORED(acl)       "Larder-Acl: " acl "\n"

START_TEST(an_upload_gets_its_acl_only_where_acls_are_on)
{
    static const struct row rows[] = {
        {"the default", "", PUT PUBLIC, .by = "writer"},
        {"a private bucket", "", PUT PUBLIC, "writer", .acl = "owner FULL_CONTROL:owner"},
        {"a grant", STORED("writer READ:cdn"), PUT GRANT, .by = "writer"},
        {"ObjectWriter", STORED(OWNED("writer", "READ:*all")), PUT PUBLIC, "writer", ACLS},
        {"BucketOwnerPreferred", STORED(OWNED("writer", "READ:*all")), PUT PUBLIC, "writer",
         .ownership = "BucketOwnerPreferred"},
        {"a shared bucket", STORED(OWNED("cdn", "READ:owner")),
         PUT "\nx-amz-acl: bucket-owner-read", "cdn", .acl = "owner WRITE:cdn"},
        {"full control", STORED(OWNED("cdn", "FULL_CONTROL:owner")),
         PUT "\nx-amz-acl: bucket-owner-full-control", "cdn", .acl = "owner WRITE:cdn"},
        {"an enforced owner", "AccessControlListNotSupported", PUT PUBLIC, "writer",
         .ownership = ENFORCED},
        {"an enforced owner's control", "", PUT "\nx-amz-acl: bucket-owner-full-control", "writer",
         .ownership = ENFORCED},
        {"a blocked ACL", REFUSED, PUT PUBLIC, "writer", .block = BLOCK("BlockPublicAcls")},
        {"a grant is not blocked", STORED("writer READ:cdn"), PUT GRANT, "writer",
         .block = BLOCK("BlockPublicAcls")},
        {"without the action", REFUSED, PUT PUBLIC, .aws = EXCEPT("PutObjectAcl"), ACLS},
        {"private without the action", "", PUT PRIVATE, .aws = ONLY("PutObject"), ACLS},
        {"MinIO", "", PUT PUBLIC, .minio = ONLY("PutObject" AND "PutObjectAcl"), ACLS},
        {"a session from MinIO", "", PUT GRANT, .minio = EXCEPT("PutBucketPolicy"), .job = "",
         .session = ""},
        {"MinIO's owner", STORED("ann READ:cdn"), PUT GRANT, .minio = ALLOW(TO("*") ON("b/*"))},
    };

    FOR_EACH (row, rows)
        expect_with(upload, *row);
}
END_TEST

START_TEST(an_acl_is_changed_only_by_those_who_may_share)
{
    static const struct row rows[] = {
        {"public-read-write", OWNED("owner", "READ:*all WRITE:*all"),
         "PUT /b/?acl\nx-amz-acl: Public-Read-Write", .by = "owner"},
        {"the owner stays", OWNED("cdn", "READ:*authenticated"),
         "PUT /b/?acl\nx-amz-acl: authenticated-read", "owner", .acl = "cdn"},
        {"each header", "owner WRITE:cdn READ_ACP:home WRITE_ACP:root FULL_CONTROL:admin",
         "PUT /b/?acl\nx-amz-grant-write: id=cdn\nx-amz-grant-read-acp: "
         "id=home\nx-amz-grant-write-acp: id=root\nx-amz-grant-full-control: id=admin",
         .by = "owner"},

        /* A malformed ACL is refused. */
        {"an unknown grantee", "InvalidArgument", "PUT /b/?acl" GRANT ",id=nobody", .by = "owner"},
        {"a missing comma", "InvalidArgument", "PUT /b/?acl" GRANT " ;id=home", .by = "owner"},
        {"an unknown canned ACL", "InvalidArgument", "PUT /b/?acl\nx-amz-acl: public",
         .by = "owner"},
        {"two forms", "InvalidRequest", "PUT /b/?acl" PRIVATE GRANT, .by = "owner"},
        {"no form", "InvalidRequest", "PUT /b/?acl", .by = "owner"},

        /* A writer cannot change who has access to a bucket. */
        {"a writer shares a bucket", REFUSED, "PUT /b/?acl" GRANT, .by = "writer"},
        {"a writer confirms a private bucket", ALLOWED, "PUT /b/?acl" PRIVATE, .by = "writer"},
        {"a writer closes a bucket", REFUSED, "PUT /b/?acl" PRIVATE, "writer",
         .acl = "owner READ:*all"},
        {"MinIO's bucket", REFUSED, "PUT /b/?acl" GRANT, .minio = ONLY("PutBucketAcl")},
        {"MinIO's private bucket", "ann FULL_CONTROL:ann", "PUT /b/?acl" PRIVATE,
         .minio = ONLY("PutBucketAcl")},

        /* A private ACL is refused if the access key "anonymous" would still have access. */
        {"the bucket would stay public", "NotImplemented", "PUT /b/?acl" PRIVATE, "owner",
         .anonymous = "read"},
        {"the object would stay readable", "NotImplemented", PUT "?acl" PRIVATE, "owner",
         .anonymous = "download"},
        {"the object would stay writable", "NotImplemented", PUT "?acl" PRIVATE, "owner",
         .anonymous = "write"},
        {"another object is public", "", PUT "?acl" PRIVATE, "owner", .anonymous = "read /b/k2"},

        /* The bucket's settings can forbid an ACL. */
        {"an enforced owner", "AccessControlListNotSupported", PUT "?acl" GRANT, "owner",
         .ownership = ENFORCED},
        {"a blocked ACL", REFUSED, PUT "?acl" PUBLIC, "owner", .block = BLOCK("BlockPublicAcls")},

        /* Sharing an object takes the right to read it, or a grant to change its ACL. */
        {"a writer shares", "owner READ:cdn", PUT "?acl" GRANT, "writer", .object = SHARED},
        {"another's full control", "writer FULL_CONTROL:cdn",
         PUT "?acl\nx-amz-grant-full-control: id=cdn", .by = "writer"},
        {"a grantee shares", "owner READ:cdn", PUT "?acl" GRANT, "stranger",
         .object = STORED("owner WRITE_ACP:stranger")},
        {"an uploader shares", REFUSED, PUT "?acl" GRANT, .by = "uploader"},
        {"an uploader closes", "", PUT "?acl" PRIVATE, "uploader", .object = SHARED},
        {"a downloader shares", "uploader READ:cdn", PUT "?acl" GRANT, "uploader",
         .anonymous = "download"},
        {"a downloader shares a version", REFUSED, PUT "?acl&" VERSION GRANT, "uploader",
         .anonymous = "download"},
        {"a policy without reading", REFUSED, PUT "?acl" GRANT, .aws = EXCEPT("GetObject")},
        {"a session without reading", REFUSED, PUT "?acl" GRANT, "root", .session = ONLY("Put*")},
        {"MinIO's object", REFUSED, PUT "?acl" GRANT, .minio = ONLY("GetObject" AND "PutObjectAcl"),
         .why = "s3:PutBucketPolicy"},
        {"MinIO's private object", "", PUT "?acl" PRIVATE, .minio = ONLY("PutObjectAcl")},
    };

    FOR_EACH (row, rows)
        expect_with(handle, *row);
}
END_TEST

START_TEST(only_an_admin_creates_a_shared_bucket)
{
    static const struct row rows[] = {
        {"an admin", OWNED("owner", "READ:*all"), "PUT /b/" PUBLIC, .by = "owner"},
        {"an admin's grant", "owner READ:cdn", "PUT /b/" GRANT, .by = "owner"},
        {"a private ACL", "", "PUT /b/" PRIVATE, .by = "owner"},
        {"an unknown ACL", "", "PUT /b/\nx-amz-acl: public", .by = "owner"},
        {"a writer", "", "PUT /b/" PUBLIC, "writer", .policy = OPEN("*")},
        {"a writer's grant", REFUSED, "PUT /b/" GRANT, .by = "writer"},
        {"a writer turns ACLs on", REFUSED, "PUT /b/\nx-amz-object-ownership: ObjectWriter",
         .by = "writer"},
        {"a writer turns ACLs off", "", "PUT /b/\nx-amz-object-ownership: " ENFORCED, "writer",
         .why = ENFORCED},
        {"an unknown ownership", "InvalidArgument", "PUT /b/\nx-amz-object-ownership: Mine",
         .by = "owner"},
        {"a policy", OWNED("ann", "READ:*all"), "PUT /b/" PUBLIC, .aws = ALLOW(ALL)},
        {"without PutBucketAcl", "", "PUT /b/" PUBLIC, .aws = EXCEPT("PutBucketAcl")},
        {"without the ownership", "", "PUT /b/" PUBLIC,
         .aws = EXCEPT("PutBucketOwnershipControls")},
        {"MinIO", "", "PUT /b/" PUBLIC,
         .minio = ONLY("CreateBucket" AND "PutBucketAcl" AND "PutBucketOwnershipControls")},
    };

    FOR_EACH (row, rows)
        expect_with(create, *row);
}
END_TEST

/* Each row has the settings of the bucket after a change, and then those before the change. */
START_TEST(a_block_refuses_only_new_public_settings)
{
#define NO_POLICY .block = BLOCK("BlockPublicPolicy")
#define NO_ACL    .block = BLOCK("BlockPublicAcls")
    static const struct {
        const char *name;
        bool is_valid;
        struct row after, before;
    } rows[] = {
        {"a public policy", false, {.policy = OPEN("*"), NO_POLICY}, {NO_POLICY}},
        {"another public policy",
         false,
         {.policy = OPEN("*"), NO_POLICY},
         {.policy = OPEN("Get*")}},
        {"the same policy", true, {.policy = OPEN("*"), NO_POLICY}, {.policy = OPEN("*")}},
        {"a private policy", true, {.policy = SHUT("*"), NO_POLICY}, {NO_POLICY}},
        {"only ACLs are blocked", true, {.policy = OPEN("*"), NO_ACL}, {NO_ACL}},
        {"a public ACL", false, {.acl = "a READ:*authenticated", NO_ACL}, {0}},
        {"the same ACL", true, {.acl = "a READ:*all", NO_ACL}, {.acl = "a READ:*all"}},
        {"a named grantee", true, {.acl = "a READ:b", NO_ACL}, {NO_ACL}},
        {"only policies are blocked", true, {.acl = "a READ:*all", NO_POLICY}, {NO_POLICY}},
        {"a grant and an enforced owner",
         false,
         {.acl = "a READ:b", .ownership = ENFORCED},
         {.acl = "a READ:b"}},
        {"a private ACL and an enforced owner",
         true,
         {.acl = "a READ:a", .ownership = ENFORCED},
         {0}},
    };

    struct setting_error error;
    FOR_EACH (row, rows) {
        struct bucket_settings before, after;
        make_settings(&before, &row->before);
        make_settings(&after, &row->after);
        ck_assert_msg((policy_kind.check(&before, &after, &error) &&
                       acl_kind.check(&before, &after, &error)) == row->is_valid,
                      "%s", row->name);
        free_settings(&before);
        free_settings(&after);
    }

    /* A switch that is neither "true" nor "false" is refused. */
    static const char vague[] = "<PublicAccessBlockConfiguration><BlockPublicAcls>yes</"
                                "BlockPublicAcls></PublicAccessBlockConfiguration>";
    void *parsed = NULL;
    ck_assert(!public_access_kind.parse("b", vague, strlen(vague), &parsed, &error));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_request_needs_its_action,
                                  each_request_needs_its_permission_or_grant,
                                  some_requests_need_more_or_less_than_their_action,
                                  the_native_port_guards_the_store,
                                  a_buckets_policy_allows_and_denies,
                                  a_master_grants_nothing_on_doubtful_settings,
                                  each_bucket_can_forbid_a_listing_across_buckets,
                                  conditions_see_the_request_and_the_object,
                                  a_missing_object_is_hidden_from_those_who_may_not_list,
                                  the_policies_of_a_key_and_of_its_parents_must_all_allow,
                                  a_copy_reads_its_source_and_moves_its_tags,
                                  a_ticket_does_not_cover_tags_that_its_holder_may_not_copy,
                                  a_policy_from_minio_keeps_its_meaning,
                                  an_acl_grants_unless_it_is_turned_off,
                                  an_upload_gets_its_acl_only_where_acls_are_on,
                                  an_acl_is_changed_only_by_those_who_may_share,
                                  only_an_admin_creates_a_shared_bucket,
                                  a_block_refuses_only_new_public_settings,
                                  NULL};
    Suite *suite = suite_create("access");
    suite_case(suite, "access", tests);
    return suite_run(suite);
}
