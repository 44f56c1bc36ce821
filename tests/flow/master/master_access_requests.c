/*
 * Requests that need more or less than one action, such as uploads with properties, imports,
 * requests for missing objects and the store's own routes.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row.
 */
#include "tests/flow/master/access_fixture.h"

static void check_import(struct s3 *s3)
{
    conclude(s3_may_import(s3) ? ALLOWED : REFUSED, NULL);
}

TEST(some_reads_need_more_or_less_than_their_action)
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
        {.name = "an access key may list its own prefix",
         .outcome = ALLOWED,
         .request = "GET /b/?prefix=home%2F",
         .by = "home"},
        {.name = "an access key cannot list a prefix that is shorter than its own",
         .outcome = REFUSED,
         .request = "GET /b/?prefix=home",
         .by = "home"},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_policy_needs_an_admin_but_an_absent_or_empty_setting_needs_less)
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
        {.name = "a second setting in the query does not reveal the policy",
         .outcome = "NotImplemented",
         .request = "GET /b/?location&policy",
         .by = "cdn"},
        {.name = "a writer may delete a policy that does not exist",
         .outcome = ALLOWED,
         .request = "DELETE /b/?policy",
         .by = "writer",
         .then = run_real_handler},
        {.name = "a reader cannot delete a policy, even if none exists",
         .outcome = REFUSED,
         .request = "DELETE /b/?policy",
         .by = "reader"},
        {.name = "a writer cannot delete a policy",
         .outcome = REFUSED,
         .request = "DELETE /b/?policy",
         .by = "writer",
         .policy = DENY_ANYONE("GetObject"),
         .then = run_real_handler},
        {.name = "deleting the policy fails if the bucket would stay public",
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
        {.name = "a writer may send notification settings, since they may be empty",
         .outcome = ALLOWED,
         .request = "PUT /b/?notification",
         .by = "writer"},
        {.name = "a reader cannot send notification settings",
         .outcome = REFUSED,
         .request = "PUT /b/?notification",
         .by = "reader"},
        {.name = "the location of a bucket cannot be deleted",
         .outcome = "NotImplemented",
         .request = "DELETE /b/?location",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_writer_cannot_delete_a_bucket_whose_settings_protect_or_share_it)
{
    static const struct row rows[] = {
        {.name = "a writer cannot delete a bucket with a policy",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .policy = DENY_ANYONE("GetObject"),
         .why = "deleting a bucket"},
        {.name = "a writer cannot delete a bucket with a public access block",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .block = ""},
        {.name = "a writer cannot delete a bucket with object lock",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .has_lock = true},
        {.name = "a writer cannot delete a bucket whose ACL shares it",
         .outcome = REFUSED,
         .request = "DELETE /b/",
         .by = "writer",
         .acl = "owner READ:cdn"},
        {.name = "a writer may delete a bucket whose ACL is private",
         .outcome = ALLOWED,
         .request = "DELETE /b/",
         .by = "writer",
         .acl = "owner READ:owner"},
        {.name = "an admin may delete a bucket with object lock",
         .outcome = ALLOWED,
         .request = "DELETE /b/",
         .by = "owner",
         .has_lock = true},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_batch_of_deletions_needs_a_permission_for_some_of_the_objects)
{
    static const struct row rows[] = {
        {.name = "an access key that may write one prefix may send a batch",
         .outcome = ALLOWED,
         .request = "POST /b/?delete",
         .by = "home"},
        {.name = "a policy that covers one object lets anyone send a batch",
         .outcome = ALLOWED,
         .request = "POST /b/?delete",
         .policy = ALLOW(ANYONE TO("*") ON("b/k"))},
        {.name = "an access key for another bucket cannot send a batch",
         .outcome = REFUSED,
         .request = "POST /b/?delete",
         .by = "stranger",
         .has_lock = true},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(an_upload_needs_a_further_action_for_each_property_that_it_sets)
{
    static const struct row rows[] = {
        {.name = "an upload with tags needs PutObjectTagging",
         .outcome = REFUSED,
         .request = PUT WITH_TAG,
         .aws = ALLOW_ALL_BUT("PutObjectTagging")},
        {.name = "an upload with a retention needs PutObjectRetention",
         .outcome = REFUSED,
         .request = PUT "\nx-amz-object-lock-mode: GOVERNANCE",
         .aws = ALLOW_ALL_BUT("PutObjectRetention")},
        {.name = "an upload with a legal hold needs PutObjectLegalHold",
         .outcome = REFUSED,
         .request = "POST /b/k?uploads\nx-amz-object-lock-legal-hold: on",
         .aws = ALLOW_ALL_BUT("PutObjectLegalHold")},
        {.name = "headers that set nothing need only PutObject",
         .outcome = ALLOWED,
         .request =
             PUT "\nx-amz-tagging:\nx-amz-object-lock-mode:\nx-amz-object-lock-legal-hold: OFF",
         .aws = ALLOW_ONLY("PutObject")},
        {.name = "an ACL that grants WRITE also covers the tags of an upload",
         .outcome = ALLOWED,
         .request = PUT WITH_TAG,
         .acl = "owner WRITE:*all"},
        {.name = "the tags of the replaced object do not count for an upload",
         .outcome = ALLOWED,
         .request = PUT WITH_TAG,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_native_upload_that_would_create_its_bucket_needs_create_bucket)
{
    static const struct row rows[] = {
        {.name = "an upload to a new bucket is refused without CreateBucket",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ALL_BUT("CreateBucket"),
         .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {.name = "an upload to a new bucket is allowed with CreateBucket",
         .outcome = ALLOWED,
         .request = PUT,
         .aws = ALLOW(EVERYTHING),
         .lookup = ST_NOT_FOUND,
         .api = NATIVE},
        {.name = "a bucket with objects but no marker needs no CreateBucket",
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

TEST(an_import_needs_the_permissions_for_the_settings_that_it_bypasses)
{
    static const struct row rows[] = {
        {.name = "the bucket's admin may import",
         .outcome = ALLOWED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .by = "owner",
         .then = check_import},
        {.name = "a request without the import header is not an import",
         .outcome = REFUSED,
         .request = PUT,
         .by = "owner",
         .then = check_import},
        {.name = "an import skips events, so it needs PutBucketNotification",
         .outcome = REFUSED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .aws = ALLOW_ALL_BUT("PutBucketNotification"),
         .then = check_import},
        {.name = "an import skips locks, so it needs the action that configures them",
         .outcome = REFUSED,
         .request = PUT "\n" IMPORT_HEADER ": 1",
         .aws = ALLOW_ALL_BUT("PutBucketObjectLock*"),
         .then = check_import},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_signature_of_version_2_cannot_select_a_setting_that_it_does_not_cover)
{
    static const struct row rows[] = {
        {.name = "a signature of version 2 does not cover ?publicAccessBlock",
         .outcome = REFUSED,
         .request = "DELETE /b/?publicAccessBlock&AWSAccessKeyId=a&Signature=1",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect(row);
}

/* The internal key /admin/s3/c/BUCKET holds the settings of a bucket, and /admin/s3/c/admin holds
 * the access keys. "%61" is an escaped "a". */
TEST(only_the_listed_senders_may_use_a_route_of_the_store)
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
        expect(&(struct row){.name = "a policy that allows everything opens no route of the store",
                             .outcome = REFUSED,
                             .request = row->request,
                             .aws = ALLOW(EVERYTHING),
                             .api = NATIVE});
    }
}

TEST(escaping_a_letter_does_not_turn_an_internal_key_into_a_public_object)
{
    expect(&(struct row){.name = "the escaped path of an internal key is not public",
                         .outcome = REFUSED,
                         .request = "GET /%61dmin/s3/c/b",
                         .anonymous = "read",
                         .api = NATIVE});
}

TEST(a_missing_object_is_hidden_from_those_who_may_not_list)
{
    static const struct row rows[] = {
        {.name = "the object is hidden if a policy allows only reading",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {.name = "a named version is hidden if a policy allows only reading",
         .outcome = REFUSED,
         .request = GET "?" VERSION,
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .api = BOTH},
        {.name = "the request continues if the policy also allows listing",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("GetObject" AND "ListBucket"),
         .lookup = ST_NOT_FOUND},
        {.name = "the request continues if the access key may download",
         .outcome = ALLOWED,
         .request = GET,
         .by = "cdn",
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND},
        {.name = "a permission of anonymous reveals nothing if a block restricts it",
         .outcome = REFUSED,
         .request = GET,
         .anonymous = "read",
         .block = RESTRICT_PUBLIC_BUCKETS,
         .policy = ALLOW(ANYONE TO("Get*") ON("*") IF_FROM("10.1.2.3")),
         .lookup = ST_NOT_FOUND},
        {.name = "an upload needs no permission to list",
         .outcome = ALLOWED,
         .request = PUT,
         .policy = ALLOW_ANYONE("PutObject"),
         .lookup = ST_NOT_FOUND},
        {.name = "a client that may only list learns that the object is missing",
         .outcome = MISSING,
         .request = GET,
         .policy = ALLOW_ANYONE("ListBucket"),
         .lookup = ST_NOT_FOUND},
        {.name = "a downloader that tries to set an ACL is refused",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .by = "cdn",
         .lookup = ST_NOT_FOUND,
         .logged = "s3:PutObjectAcl,,"},
        {.name = "the missing source of a copy is hidden",
         .outcome = REFUSED,
         .request = PUT,
         .by = "uploader",
         .policy = ALLOW_ANYONE("Get*"),
         .lookup = ST_NOT_FOUND,
         .then = check_s3_copy},
        {.name = "an existing source may be copied without permission to list",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "uploader",
         .policy = ALLOW_ANYONE("Get*"),
         .then = check_s3_copy},
        {.name = "a copy must be tried again if the tags of its source are unreadable",
         .outcome = LATER,
         .request = PUT,
         .aws = ALLOW_ONLY("PutObject") ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE,
         .then = check_s3_copy},
        {.name = "a forbidden source is refused even if it is unreadable",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("PutObject"),
         .lookup = ST_UNAVAILABLE,
         .then = check_s3_copy},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_password_that_a_browser_sends_for_a_page_of_another_origin_is_refused)
{
    static const struct row rows[] = {
        {.name = "root's password is refused if the page has another origin",
         .outcome = REFUSED,
         .request = "POST /admin/repair\nOrigin: null\nAuthorization: Basic eDp5",
         .by = "root",
         .why = "another origin",
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}

int main(void)
{
    return run_tests();
}
