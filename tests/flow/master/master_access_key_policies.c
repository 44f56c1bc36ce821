/*
 * What the policies of an access key, a service account or a session allow.
 *
 * With `job` or `session`, a service account or a session of the sender signs the request. The text
 * is its own policy, and it has none if the text is empty.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row. A row with `aws` or
 * `minio` is sent by "ann", who has that policy in the dialect of AWS or MinIO.
 */
#include "tests/flow/master/access_fixture.h"

/* Concludes whether ListBuckets would show the bucket "b". */
static void list_buckets(struct s3 *s3)
{
    conclude(s3_policies_show(s3, "/b/", strlen("/b/")) ? "shown" : "hidden", NULL);
}

TEST(an_access_key_with_policies_needs_an_allow_and_no_deny_in_them)
{
    static const struct row rows[] = {
        {.name = "an Allow in the first of two policies suffices",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .minio = ALLOW_ONLY("PutObject")},
        {.name = "an Allow in the second of two policies suffices",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW_ONLY("PutObject"),
         .minio = ALLOW(EVERYTHING)},
        {.name = "a Deny in the first policy overrides the second",
         .outcome = REFUSED,
         .request = GET,
         .aws = DENY(EVERYTHING),
         .minio = ALLOW(EVERYTHING),
         .logged = "s3:GetObject,aws,1"},
        {.name = "a Deny in the second policy overrides the first",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .minio = DENY(EVERYTHING),
         .logged = "s3:GetObject,minio,1"},
        {.name = "a policy that does not exist allows nothing",
         .outcome = REFUSED,
         .request = GET,
         .by = "ann"},
        {.name = "a public bucket does not make up for a missing Allow",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW_ONLY("PutObject"),
         .policy = ALLOW_ANYONE("*"),
         .why = "larder key list",
         .logged = "s3:GetObject,aws,"},
        {.name = "a Deny of DeleteObject covers the only version",
         .outcome = REFUSED,
         .request = DELETE "?versionId=null",
         .aws = ALLOW_ALL_BUT("DeleteObject")},
        {.name = "a Deny of DeleteObject spares one of several versions",
         .outcome = ALLOWED,
         .request = DELETE "?" VERSION,
         .aws = ALLOW_ALL_BUT("DeleteObject"),
         .versioning = VERSIONING_SUSPENDED},
        {.name = "an Allow for another service allows nothing",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::*'")},
        {.name = "an Allow whose resource does not fit its action is skipped",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(TO("GetObject") ON("b?k") IF_STORED_TAG_IS_RED)},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_service_account_or_a_session_never_has_more_permissions_than_its_parent)
{
    static const struct row rows[] = {
        {.name = "aws:username is the name of a service account's parent",
         .outcome = ALLOWED,
         .request = "GET /b/ann",
         .aws = ALLOW(TO("*") ON("b/${aws:username}")),
         .job = ""},
        {.name = "a service account is limited by its own policy",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .job = ALLOW_ONLY("GetObject"),
         .logged = "s3:PutObject,(inline policy),"},
        {.name = "a service account is limited by its parent's policy",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("GetObject"),
         .job = ALLOW(EVERYTHING)},
        {.name = "a service account of a reader cannot write",
         .outcome = REFUSED,
         .request = PUT,
         .by = "reader",
         .job = ALLOW(EVERYTHING)},
        {.name = "a session may do what its policy and its parent allow",
         .outcome = ALLOWED,
         .request = GET,
         .by = "root",
         .session = ALLOW_ONLY("GetObject")},
        {.name = "a session is limited by its own policy",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .session = ALLOW_ONLY("GetObject"),
         .why = "temporary"},
        {.name = "a session of an admin cannot set a bucket's policy",
         .outcome = REFUSED,
         .request = "PUT /b/?policy",
         .by = "root",
         .session = ""},
        {.name = "a session of a service account is limited by that account's parent",
         .outcome = REFUSED,
         .request = PUT,
         .aws = ALLOW_ONLY("GetObject"),
         .job = "",
         .session = ALLOW(EVERYTHING)},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(the_policies_decide_which_buckets_list_buckets_shows)
{
    static const struct row rows[] = {
        {.name = "an unsigned ListBuckets is refused",
         .outcome = REFUSED,
         .request = "GET /",
         .policy = ALLOW_ANYONE("*")},
        {.name = "ListAllMyBuckets shows the bucket",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW_ONLY("ListAllMyBuckets"),
         .then = list_buckets},
        {.name = "ListAllMyBuckets on only that bucket does not show it",
         .outcome = "hidden",
         .request = "GET /",
         .aws = ALLOW(TO("ListAllMyBuckets") ON("b")),
         .then = list_buckets},
        {.name = "a NotAction that leaves ListAllMyBuckets allowed shows the bucket",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(NOT_TO("ListBucket" AND "Get*") ON("*")),
         .then = list_buckets},
        {.name = "a NotAction that excludes all listings and reads hides the bucket",
         .outcome = "hidden",
         .request = "GET /",
         .aws = ALLOW(NOT_TO("List*" AND "Get*") ON("*")),
         .then = list_buckets},
        {.name = "GetBucketLocation shows the bucket",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(TO("GetBucketLocation") ON("b")),
         .then = list_buckets},
        {.name = "permission to list the top level shows the bucket",
         .outcome = "shown",
         .request = "GET /",
         .aws = ALLOW(TO("ListBucket") ON("b") PROVIDED("StringEquals", "s3:prefix", "")),
         .then = list_buckets},
        {.name = "a service account does not see a bucket that its parent cannot use",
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

int main(void)
{
    return run_tests();
}
