/*
 * How a bucket's policy, its public access block and the access key "anonymous" combine with the
 * sender's own permissions (larder-policies(7)).
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row.
 */
#include "tests/flow/master/access_fixture.h"

static void store_same_policy(struct s3 *s3)
{
    if (s3_check_policy(s3, bucket.text[SETTING_POLICY]))
        conclude(ALLOWED, NULL);
}

TEST(a_buckets_policy_allows_and_denies)
{
    static const struct row rows[] = {
        {.name = "a request is refused if nothing allows it",
         .outcome = REFUSED,
         .request = GET,
         .logged = "s3:GetObject,,",
         .api = BOTH},
        {.name = "an Allow for anyone admits an anonymous request",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .logged = "",
         .api = BOTH},
        {.name = "a resource in another letter case does not match",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW(ANYONE TO("*") ON("b/K"))},
        {.name = "an Allow for the objects does not cover the bucket",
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

TEST(an_admin_can_undo_a_policy_that_denies_everything)
{
    static const struct row rows[] = {
        {.name = "an admin may read the policy",
         .outcome = ALLOWED,
         .request = "GET /b/?policy",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "an admin may replace the policy",
         .outcome = ALLOWED,
         .request = "PUT /b/?policy",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
        {.name = "an admin may delete the policy",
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
        {.name = "the store's admin may still set the quota",
         .outcome = ALLOWED,
         .request = "PUT /b/?quota",
         .by = "admin",
         .policy = DENY_ANYONE("*")},
        {.name = "the bucket's admin cannot read the quota",
         .outcome = REFUSED,
         .request = "GET /b/?quota",
         .by = "owner",
         .policy = DENY_ANYONE("*")},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_principal_names_a_user_and_covers_the_service_accounts_of_that_user)
{
    static const struct row rows[] = {
        {.name = "the ARN of a user names that access key",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .policy = ALLOW(USER("arn:aws:iam:::user/cdn") EVERYTHING)},
        {.name = "the ARN of an account names that access key",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .policy = ALLOW(USER("arn:aws:iam::cdn:root") EVERYTHING)},
        {.name = "an Allow for a parent covers its service account",
         .outcome = ALLOWED,
         .request = PUT,
         .by = "cdn",
         .job = "",
         .policy = ALLOW(USER("cdn") EVERYTHING)},
        {.name = "an Allow that names a service account has no effect",
         .outcome = REFUSED,
         .request = PUT,
         .by = "cdn",
         .job = "",
         .policy = ALLOW(USER("job") EVERYTHING)},
        {.name = "a Deny that names a service account stops it",
         .outcome = REFUSED,
         .request = GET,
         .by = "cdn",
         .job = "",
         .policy = DENY(USER("job") EVERYTHING)},
        {.name = "a NotPrincipal that names a service account does not spare it",
         .outcome = REFUSED,
         .request = GET,
         .by = "cdn",
         .job = "",
         .policy = DENY(",'NotPrincipal':{'AWS':'job'}" EVERYTHING)},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(naming_the_only_version_evades_no_deny_and_gains_no_allow)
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

TEST(a_deny_for_unsigned_requests_also_stops_an_access_key_without_permissions)
{
    static const struct row rows[] = {
        {.name = "the Deny stops an anonymous client",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("*") DENY(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "a stranger does not evade the Deny by naming the only version",
         .outcome = REFUSED,
         .request = GET "?versionId=null",
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") DENY(ANYONE TO("GetObject") ON("*") WHEN(IS_UNSIGNED))},
        {.name = "a Deny of GetObjectVersion with a further condition stops a stranger",
         .outcome = REFUSED,
         .request = GET "?" VERSION,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") DENY(ANYONE TO("GetObjectVersion") ON("*")
                                              WHEN(IS_UNSIGNED ",'Null':{'aws:Referer':true}"))},
        {.name = "an Allow for unsigned requests does not stop a stranger",
         .outcome = ALLOWED,
         .request = GET,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*") ALLOW(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "the Deny spares a reader who signs",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .policy = DENY(ANYONE EVERYTHING WHEN(IS_UNSIGNED))},
        {.name = "such a Deny in an access key's own policy does not stop that key",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING WHEN(IS_UNSIGNED))},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_public_access_block_affects_only_public_policies)
{
    static const struct row rows[] = {
        {.name = "RestrictPublicBuckets turns a public policy off",
         .outcome = REFUSED,
         .request = GET,
         .by = "stranger",
         .policy = ALLOW_ANYONE("*"),
         .block = RESTRICT_PUBLIC_BUCKETS},
        {.name = "BlockPublicPolicy refuses to store the same public policy again",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .by = "root",
         .policy = ALLOW_ANYONE("*"),
         .block = BLOCK("BlockPublicPolicy"),
         .then = store_same_policy},
        {.name = "BlockPublicPolicy lets a private policy be stored again",
         .outcome = ALLOWED,
         .request = "PUT /b/?policy",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .block = BLOCK("BlockPublicPolicy"),
         .then = store_same_policy},
        {.name = "a public policy works if RestrictPublicBuckets is false",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .block =
             BLOCK("BlockPublicPolicy") "<RestrictPublicBuckets>false</RestrictPublicBuckets>"},
        {.name = "RestrictPublicBuckets spares a policy for one address",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_FROM("10.1.2.3")),
         .block = RESTRICT_PUBLIC_BUCKETS,
         .api = BOTH},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(other_access_keys_share_the_reads_but_not_the_writes_of_anonymous)
{
    static const struct row rows[] = {
        {.name = "an unsigned request has the permissions of anonymous",
         .outcome = ALLOWED,
         .request = GET,
         .anonymous = "download",
         .api = BOTH},
        {.name = "RestrictPublicBuckets turns the permissions of anonymous off",
         .outcome = REFUSED,
         .request = GET,
         .anonymous = "read",
         .block = RESTRICT_PUBLIC_BUCKETS,
         .why = "public access block",
         .api = BOTH},
        {.name = "RestrictPublicBuckets spares a reader",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .block = RESTRICT_PUBLIC_BUCKETS},
        {.name = "a stranger may download what anonymous may download",
         .outcome = ALLOWED,
         .request = GET,
         .by = "stranger",
         .anonymous = "download /b/",
         .api = BOTH},
        {.name = "a stranger may list what anonymous may list",
         .outcome = ALLOWED,
         .request = "GET /b/",
         .by = "stranger",
         .anonymous = "read /b/"},
        {.name = "a stranger gains nothing outside the prefix of anonymous",
         .outcome = REFUSED,
         .request = GET,
         .by = "stranger",
         .anonymous = "read /b/a"},
        {.name = "a stranger cannot write what anonymous may write",
         .outcome = REFUSED,
         .request = PUT,
         .by = "stranger",
         .anonymous = "read,write",
         .api = BOTH},
        {.name = "an access key that may only download cannot list",
         .outcome = REFUSED,
         .request = GET "?list",
         .by = "cdn",
         .why = "only download",
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(the_policy_status_reports_each_way_in_which_a_bucket_can_be_public)
{
    static const struct row rows[] = {
        {.name = "a public policy makes the bucket public",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .policy = ALLOW_ANYONE("GetObject"),
         .then = run_real_handler,
         .why = "true"},
        {.name = "a public ACL makes the bucket public",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .acl = "owner READ:*all",
         .then = run_real_handler,
         .why = "true"},
        {.name = "a permission of anonymous makes the bucket public",
         .outcome = ALLOWED,
         .request = "GET /b/?policyStatus",
         .by = "cdn",
         .anonymous = "read",
         .then = run_real_handler,
         .why = "true"},
        {.name = "a public access block makes the bucket private again",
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

/* `is_unknown` means that the master does not know the bucket's settings, and `is_restored` that
 * they may be outdated. With `is_revoked`, a follower learns only during the request that the
 * access key was removed. */
TEST(a_master_grants_nothing_on_doubtful_settings)
{
    static const struct row rows[] = {
        {.name = "even root must try again while the settings are unknown",
         .outcome = LATER,
         .request = GET,
         .by = "root",
         .is_unknown = true,
         .api = BOTH},
        {.name = "an anonymous client must try again, as unknown settings may be public",
         .outcome = LATER,
         .request = "GET /b/",
         .is_unknown = true},
        {.name = "an Allow in restored settings grants nothing",
         .outcome = REFUSED,
         .request = GET,
         .policy = ALLOW_ANYONE("*"),
         .is_restored = true},
        {.name = "an ACL in restored settings grants nothing",
         .outcome = REFUSED,
         .request = PUT,
         .acl = "owner WRITE:*all",
         .is_restored = true},
        {.name = "a Deny in restored settings still applies",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .is_restored = true},
        {.name = "a reader keeps its own permissions after a restore",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .is_restored = true},
        {.name = "a follower serves a valid access key",
         .outcome = ALLOWED,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .api = BOTH},
        {.name = "a removed access key must try again on S3",
         .outcome = LATER,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .is_revoked = true},
        {.name = "a removed access key is refused on the native API",
         .outcome = REFUSED,
         .request = GET,
         .by = "reader",
         .is_clustered = true,
         .is_revoked = true,
         .api = NATIVE},
        {.name = "a removed admin cannot start a repair",
         .outcome = REFUSED,
         .request = "POST /admin/repair",
         .by = "root",
         .is_clustered = true,
         .is_revoked = true,
         .api = NATIVE},
        {.name = "a follower reports its own status without confirming the access key",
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

TEST(each_bucket_can_forbid_a_listing_across_buckets)
{
    static const struct row rows[] = {
        {.name = "one bucket's Deny of ListBucket stops the listing",
         .outcome = REFUSED,
         .request = "GET /?list",
         .by = "root",
         .policy = DENY(ANYONE TO("ListBucket") ON("b")),
         .why = "each bucket",
         .api = NATIVE},
        {.name = "a Deny applies if the prefix matches the name of its bucket",
         .outcome = REFUSED,
         .request = "GET /b?list",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "a Deny does not apply if the prefix does not match its bucket",
         .outcome = ALLOWED,
         .request = "GET /c?list",
         .by = "root",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "a Deny of another action does not stop the listing",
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
        {.name = "the client must try again while a bucket's settings are unknown",
         .outcome = LATER,
         .request = "GET /?list",
         .by = "root",
         .is_unknown = true,
         .api = NATIVE},
        {.name = "the client must try again while some buckets may be unknown",
         .outcome = LATER,
         .request = "GET /?list",
         .by = "root",
         .is_incomplete = true,
         .api = NATIVE},
    };

    FOR_EACH (row, rows)
        expect(row);
}

int main(void)
{
    return run_tests();
}
