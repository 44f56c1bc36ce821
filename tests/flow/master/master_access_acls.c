/*
 * What an ACL grants, who may set it, and which settings of a bucket turn it off or forbid it.
 *
 * An ACL is written "OWNER PERMISSION:GRANTEE ...". If a request stores an ACL, its outcome is the
 * stored text.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row.
 */
#include "master/buckets/acl_input.h"
#include "tests/flow/master/access_fixture.h"

/* Concludes with the ACL header that an upload would store, or with "" if it would store none. */
static void collect_upload_acl(struct s3 *s3)
{
    SCOPED_BUF lines = {};
    if (s3_collect_acl(s3, &lines))
        conclude(buf_text(&lines), NULL);
}

/* Concludes with the ACL of a new bucket. The message is its ownership setting. */
static void collect_bucket_acl(struct s3 *s3)
{
    struct settings_change change = {};
    SCOPED_BUF acl = {};
    if (s3_collect_bucket_access(s3, &change, &acl))
        __wrap_s3_change_settings(s3, &change, 200);
}

TEST(an_acl_grants_unless_it_is_turned_off)
{
    static const struct row rows[] = {
        {.name = "anyone may download an object with a public ACL",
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
        {.name = "a grant to a user covers its service account despite IgnorePublicAcls",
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
        {.name = "a grant to authenticated users does not cover an anonymous client",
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

static void expect_with_handler(void (*then)(struct s3 *s3), struct row row)
{
    row.then = then;
    expect(&row);
}

/* OWNED is an ACL that also gives its owner full control. STORED is an ACL as a stored header. */
#define OWNED(by, grants) by " " grants " FULL_CONTROL:" by
#define STORED(acl)       "Larder-Acl: " acl "\n"

TEST(an_upload_gets_its_acl_only_if_acls_are_on)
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
        {.name = "ObjectWriter turns ACLs on",
         .outcome = STORED(OWNED("writer", "READ:*all")),
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = ACLS_ON},
        {.name = "BucketOwnerPreferred turns ACLs on",
         .outcome = STORED(OWNED("writer", "READ:*all")),
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = "BucketOwnerPreferred"},
        {.name = "bucket-owner-read is stored in a shared bucket",
         .outcome = STORED(OWNED("cdn", "READ:owner")),
         .request = PUT "\nx-amz-acl: bucket-owner-read",
         .by = "cdn",
         .acl = "owner WRITE:cdn"},
        {.name = "bucket-owner-full-control is stored in a shared bucket",
         .outcome = STORED(OWNED("cdn", "FULL_CONTROL:owner")),
         .request = PUT "\nx-amz-acl: bucket-owner-full-control",
         .by = "cdn",
         .acl = "owner WRITE:cdn"},
        {.name = "an enforced owner refuses a public ACL",
         .outcome = "AccessControlListNotSupported",
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = OWNER_ENFORCED},
        {.name = "an enforced owner accepts bucket-owner-full-control, and stores nothing",
         .outcome = STORES_NO_ACL,
         .request = PUT "\nx-amz-acl: bucket-owner-full-control",
         .by = "writer",
         .ownership = OWNER_ENFORCED},
        {.name = "BlockPublicAcls refuses a public ACL",
         .outcome = REFUSED,
         .request = PUT WITH_PUBLIC_ACL,
         .by = "writer",
         .block = BLOCK("BlockPublicAcls")},
        {.name = "BlockPublicAcls accepts a grant to a user",
         .outcome = STORED("writer READ:cdn"),
         .request = PUT WITH_GRANT_TO_CDN,
         .by = "writer",
         .block = BLOCK("BlockPublicAcls")},
        {.name = "a public ACL needs PutObjectAcl",
         .outcome = REFUSED,
         .request = PUT WITH_PUBLIC_ACL,
         .aws = ALLOW_ALL_BUT("PutObjectAcl"),
         .ownership = ACLS_ON},
        {.name = "a private ACL does not need PutObjectAcl",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PRIVATE_ACL,
         .aws = ALLOW_ONLY("PutObject"),
         .ownership = ACLS_ON},
        {.name = "a public ACL is ignored under a policy from MinIO",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_PUBLIC_ACL,
         .minio = ALLOW_ONLY("PutObject" AND "PutObjectAcl"),
         .ownership = ACLS_ON},
        {.name = "a session's grant is ignored if MinIO's policy denies PutBucketPolicy",
         .outcome = STORES_NO_ACL,
         .request = PUT WITH_GRANT_TO_CDN,
         .minio = ALLOW_ALL_BUT("PutBucketPolicy"),
         .job = "",
         .session = ""},
        {.name = "a grant is stored if MinIO's policy allows everything in the bucket",
         .outcome = STORED("ann READ:cdn"),
         .request = PUT WITH_GRANT_TO_CDN,
         .minio = ALLOW(TO("*") ON("b/*"))},
    };

    FOR_EACH (row, rows)
        expect_with_handler(collect_upload_acl, *row);
}

TEST(an_admin_sets_the_acl_of_a_bucket_with_headers)
{
    static const struct row rows[] = {
        {.name = "the name of a canned ACL may have any letter case",
         .outcome = OWNED("owner", "READ:*all WRITE:*all"),
         .request = "PUT /b/?acl\nx-amz-acl: Public-Read-Write",
         .by = "owner"},
        {.name = "a new ACL keeps the bucket's owner",
         .outcome = OWNED("cdn", "READ:*authenticated"),
         .request = "PUT /b/?acl\nx-amz-acl: authenticated-read",
         .by = "owner",
         .acl = "cdn"},
        {.name = "each grant header gives its own permission",
         .outcome = "owner WRITE:cdn READ_ACP:home WRITE_ACP:root FULL_CONTROL:admin",
         .request = "PUT /b/?acl\nx-amz-grant-write: id=cdn\nx-amz-grant-read-acp: "
                    "id=home\nx-amz-grant-write-acp: id=root\nx-amz-grant-full-control: id=admin",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

TEST(a_malformed_acl_is_refused)
{
    static const struct row rows[] = {
        {.name = "a grantee must exist",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN ",id=nobody",
         .by = "owner"},
        {.name = "grantees must be separated by commas",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN " ;id=home",
         .by = "owner"},
        {.name = "a canned ACL must have a known name",
         .outcome = "InvalidArgument",
         .request = "PUT /b/?acl\nx-amz-acl: public",
         .by = "owner"},
        {.name = "a canned ACL cannot be combined with a grant",
         .outcome = "InvalidRequest",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL WITH_GRANT_TO_CDN,
         .by = "owner"},
        {.name = "the request must contain an ACL",
         .outcome = "InvalidRequest",
         .request = "PUT /b/?acl",
         .by = "owner"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

TEST(a_writer_cannot_change_who_has_access_to_a_bucket)
{
    static const struct row rows[] = {
        {.name = "a writer cannot share a bucket",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN,
         .by = "writer"},
        {.name = "a writer may confirm that a bucket is private",
         .outcome = ALLOWED,
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "writer"},
        {.name = "a writer cannot make a public bucket private",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "writer",
         .acl = "owner READ:*all"},
        {.name = "PutBucketAcl in a policy from MinIO cannot share a bucket",
         .outcome = REFUSED,
         .request = "PUT /b/?acl" WITH_GRANT_TO_CDN,
         .minio = ALLOW_ONLY("PutBucketAcl")},
        {.name = "PutBucketAcl in a policy from MinIO may set a private ACL",
         .outcome = "ann FULL_CONTROL:ann",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .minio = ALLOW_ONLY("PutBucketAcl")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

TEST(a_private_acl_is_refused_if_anonymous_would_still_have_access)
{
    static const struct row rows[] = {
        {.name = "a private ACL fails if the bucket would stay public",
         .outcome = "NotImplemented",
         .request = "PUT /b/?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "read"},
        {.name = "a private ACL fails if the object would stay readable",
         .outcome = "NotImplemented",
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "download"},
        {.name = "a private ACL fails if the object would stay writable",
         .outcome = "NotImplemented",
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "write"},
        {.name = "a private ACL succeeds if only another object is public",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "owner",
         .anonymous = "read /b/k2"},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

TEST(the_settings_of_a_bucket_can_forbid_an_acl)
{
    static const struct row rows[] = {
        {.name = "an enforced owner refuses a grant",
         .outcome = "AccessControlListNotSupported",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "owner",
         .ownership = OWNER_ENFORCED},
        {.name = "BlockPublicAcls refuses a public ACL",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .by = "owner",
         .block = BLOCK("BlockPublicAcls")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

TEST(sharing_an_object_needs_permission_to_read_it_or_a_grant_to_change_its_acl)
{
    static const struct row rows[] = {
        {.name = "a writer may share an object, which keeps its owner",
         .outcome = "owner READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "writer",
         .object = PUBLICLY_READABLE},
        {.name = "a writer may give full control to another user",
         .outcome = "writer FULL_CONTROL:cdn",
         .request = PUT "?acl\nx-amz-grant-full-control: id=cdn",
         .by = "writer"},
        {.name = "a stranger with WRITE_ACP may share the object",
         .outcome = "owner READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "stranger",
         .object = STORED("owner WRITE_ACP:stranger")},
        {.name = "an uploader cannot share an object that it cannot read",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "uploader"},
        {.name = "an uploader may make an object private",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .by = "uploader",
         .object = PUBLICLY_READABLE},
        {.name = "an uploader may share an object that anyone may download",
         .outcome = "uploader READ:cdn",
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "uploader",
         .anonymous = "download"},
        {.name = "a public download does not let an uploader share a version",
         .outcome = REFUSED,
         .request = PUT "?acl&" VERSION WITH_GRANT_TO_CDN,
         .by = "uploader",
         .anonymous = "download"},
        {.name = "an access key whose policy denies GetObject cannot share",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .aws = ALLOW_ALL_BUT("GetObject")},
        {.name = "a session that cannot read cannot share",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .by = "root",
         .session = ALLOW_ONLY("Put*")},
        {.name = "a policy from MinIO needs PutBucketPolicy to share an object",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_GRANT_TO_CDN,
         .minio = ALLOW_ONLY("GetObject" AND "PutObjectAcl"),
         .why = "s3:PutBucketPolicy"},
        {.name = "a policy from MinIO needs only PutObjectAcl for a private ACL",
         .outcome = STORES_NO_ACL,
         .request = PUT "?acl" WITH_PRIVATE_ACL,
         .minio = ALLOW_ONLY("PutObjectAcl")},
    };

    FOR_EACH (row, rows)
        expect_with_handler(run_real_handler, *row);
}

#define WITH_GRANT_TO_EVERYONE "\nx-amz-grant-read: uri=" ACL_URI_EVERYONE

TEST(only_an_admin_publishes_an_object_until_acls_are_on)
{
    static const struct row rows[] = {
        {.name = "a writer cannot publish an object",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .by = "writer",
         .then = run_real_handler,
         .why = "ACLs turned on"},
        {.name = "a writer cannot share a version with all access keys",
         .outcome = REFUSED,
         .request = PUT "?acl&" VERSION "\nx-amz-acl: authenticated-read",
         .by = "writer",
         .then = run_real_handler},
        {.name = "a writer cannot publish an upload with a grant",
         .outcome = REFUSED,
         .request = PUT WITH_GRANT_TO_EVERYONE,
         .by = "writer",
         .then = collect_upload_acl,
         .why = "ACLs turned on"},
        {.name = "a policy that allows everything does not suffice",
         .outcome = REFUSED,
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .aws = ALLOW(EVERYTHING),
         .then = run_real_handler},
        {.name = "the bucket's admin may publish an object",
         .outcome = OWNED("owner", "READ:*all"),
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .by = "owner",
         .then = run_real_handler},
        {.name = "the bucket's admin may publish an upload with a grant",
         .outcome = STORED("owner READ:*all"),
         .request = PUT WITH_GRANT_TO_EVERYONE,
         .by = "owner",
         .then = collect_upload_acl},
        {.name = "a writer may publish an object if ACLs are on",
         .outcome = OWNED("writer", "READ:*all"),
         .request = PUT "?acl" WITH_PUBLIC_ACL,
         .by = "writer",
         .ownership = ACLS_ON,
         .then = run_real_handler},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(only_an_admin_creates_a_shared_bucket)
{
    static const struct row rows[] = {
        {.name = "an admin's public ACL is stored",
         .outcome = OWNED("owner", "READ:*all"),
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .by = "owner"},
        {.name = "an admin's grant is stored",
         .outcome = "owner READ:cdn",
         .request = "PUT /b/" WITH_GRANT_TO_CDN,
         .by = "owner"},
        {.name = "a private ACL is not stored",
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
        {.name = "a writer's grant is refused",
         .outcome = REFUSED,
         .request = "PUT /b/" WITH_GRANT_TO_CDN,
         .by = "writer"},
        {.name = "a writer cannot turn ACLs on",
         .outcome = REFUSED,
         .request = "PUT /b/\nx-amz-object-ownership: ObjectWriter",
         .by = "writer"},
        {.name = "a writer may turn ACLs off",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/\nx-amz-object-ownership: " OWNER_ENFORCED,
         .by = "writer",
         .why = OWNER_ENFORCED},
        {.name = "an unknown ownership is refused",
         .outcome = "InvalidArgument",
         .request = "PUT /b/\nx-amz-object-ownership: Mine",
         .by = "owner"},
        {.name = "a policy that allows everything suffices",
         .outcome = OWNED("ann", "READ:*all"),
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .aws = ALLOW(EVERYTHING)},
        {.name = "a public ACL is ignored without PutBucketAcl",
         .outcome = STORES_NO_ACL,
         .request = "PUT /b/" WITH_PUBLIC_ACL,
         .aws = ALLOW_ALL_BUT("PutBucketAcl")},
        {.name = "a public ACL is ignored without PutBucketOwnershipControls",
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

/* Each row has the settings of the bucket before and after a change, which may be invalid. */
TEST(a_block_refuses_only_new_public_settings)
{
#define NO_PUBLIC_POLICY BLOCK("BlockPublicPolicy")
#define NO_PUBLIC_ACL    BLOCK("BlockPublicAcls")
    static const struct {
        const char *name;
        bool is_valid;
        struct row after, before;
    } rows[] = {
        {.name = "a new public policy is refused",
         .is_valid = false,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "a public policy cannot replace another public policy",
         .is_valid = false,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.policy = ALLOW_ANYONE("Get*")}},
        {.name = "an unchanged public policy may stay",
         .is_valid = true,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.policy = ALLOW_ANYONE("*")}},
        {.name = "a private policy is accepted",
         .is_valid = true,
         .after = {.policy = DENY_ANYONE("*"), .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "a public policy is accepted if only ACLs are blocked",
         .is_valid = true,
         .after = {.policy = ALLOW_ANYONE("*"), .block = NO_PUBLIC_ACL},
         .before = {.block = NO_PUBLIC_ACL}},
        {.name = "a new public ACL is refused",
         .is_valid = false,
         .after = {.acl = "a READ:*authenticated", .block = NO_PUBLIC_ACL}},
        {.name = "an unchanged public ACL may stay",
         .is_valid = true,
         .after = {.acl = "a READ:*all", .block = NO_PUBLIC_ACL},
         .before = {.acl = "a READ:*all"}},
        {.name = "a grant to a user is accepted",
         .is_valid = true,
         .after = {.acl = "a READ:b", .block = NO_PUBLIC_ACL},
         .before = {.block = NO_PUBLIC_ACL}},
        {.name = "a public ACL is accepted if only policies are blocked",
         .is_valid = true,
         .after = {.acl = "a READ:*all", .block = NO_PUBLIC_POLICY},
         .before = {.block = NO_PUBLIC_POLICY}},
        {.name = "the owner cannot be enforced while the ACL shares the bucket",
         .is_valid = false,
         .after = {.acl = "a READ:b", .ownership = OWNER_ENFORCED},
         .before = {.acl = "a READ:b"}},
        {.name = "the owner may be enforced if the ACL is private",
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

TEST(a_switch_of_a_block_must_be_true_or_false)
{
    static const char vague[] = "<PublicAccessBlockConfiguration><BlockPublicAcls>yes</"
                                "BlockPublicAcls></PublicAccessBlockConfiguration>";
    void *parsed = NULL;
    struct setting_error error;

    ck_assert(!public_access_kind.parse("b", vague, strlen(vague), &parsed, &error));
}

int main(void)
{
    return run_tests();
}
