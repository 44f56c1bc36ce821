/*
 * The action, the permission and the ACL grant that each request needs, on both APIs.
 *
 * The table `needs` has a row for each request, and each test tries all rows with one source of
 * permissions.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row.
 */
#include "tests/flow/master/access_fixture.h"

/* For a request on the bucket itself, also asks for the full permission that some handlers
 * require. */
static void check_fully(struct s3 *s3)
{
    conclude(s3->key.len > s3->bucket_len || s3_allows_fully(s3) ? ALLOWED : REFUSED, NULL);
}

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
    {"PUT /b/?give-up-lost-settings", "PutBucketPolicy", .senders = ADMINS},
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
    SCOPED_BUF name = {};
    expect_need(need, expected, row);
    buf_addf(&name, "%s, with versioning and object lock", row.name);
    row.name = buf_text(&name);
    row.has_lock = true;
    expect_need(need, expected, row);
}

TEST(each_request_needs_its_action)
{
    FOR_EACH (need, needs) {
        /* The action is sufficient. A request for an object's record counts as a listing. */
        bool is_on_object = strstr(need->request, "/b/k") && !strstr(need->request, "record");
        SCOPED_BUF only = {};
        buf_addf(&only, ALLOW(TO("%s") ON("%s")), need->action, is_on_object ? "b/k" : "b");
        expect_with_and_without_lock(need, ALLOWED,
                                     (struct row){.name = "only the action", .aws = only.data});

        /* All other actions together are not. */
        SCOPED_BUF others = {};
        buf_addf(&others, ALLOW(NOT_TO("%s") ON("*")), need->action);
        expect_with_and_without_lock(need, REFUSED,
                                     (struct row){.name = "all other actions", .aws = others.data});
    }
}

TEST(each_request_needs_the_action_that_minio_checks_under_a_policy_from_minio)
{
    FOR_EACH (need, needs) {
        expect_with_and_without_lock(
            need, ALLOWED,
            (struct row){.name = "all of MinIO's actions", .minio = ALLOW(TO("*") ON("b/*"))});

        SCOPED_BUF denial = {};
        buf_addf(&denial, ALLOW_ALL_BUT("%s"), or_else(need->on_minio, need->action));
        expect_with_and_without_lock(
            need, REFUSED, (struct row){.name = "a Deny of MinIO's action", .minio = denial.data});
    }
}

TEST(each_request_needs_its_permission)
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

TEST(a_stranger_needs_exactly_the_listed_grant_on_the_bucket_or_the_object)
{
    static const char *const grants[] = {"READ", "WRITE", "READ_ACP", "WRITE_ACP"};

    FOR_EACH (need, needs) {
        FOR_EACH (grant, grants) {
            /* The grant is in the bucket's ACL. */
            SCOPED_BUF acl = {};
            buf_addf(&acl, "owner %s:stranger", *grant);
            bool suffices_on_bucket = !strcmp(*grant, or_else(need->on_bucket, ""));
            expect_need(need, suffices_on_bucket ? ALLOWED : REFUSED,
                        (struct row){.name = acl.data, .by = "stranger", .acl = acl.data});

            /* The grant is in the object's ACL. */
            SCOPED_BUF object = {};
            buf_addf(&object, "Larder-Acl: %s\n", acl.data);
            bool suffices_on_object = !strcmp(*grant, or_else(need->on_object, ""));
            expect_need(need, suffices_on_object ? ALLOWED : REFUSED,
                        (struct row){.name = object.data, .by = "stranger", .object = object.data});
        }
    }
}

TEST(bypassing_a_retention_needs_the_admin_permission)
{
    ck_assert(actions[ACTION_BypassGovernanceRetention].right == RIGHT_ADMIN);
}

int main(void)
{
    return run_tests();
}
