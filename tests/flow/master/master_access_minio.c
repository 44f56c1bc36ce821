/*
 * How a policy that was imported from MinIO keeps the meaning that it had there
 * (larder-minio-policies(7)).
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row. A row with `aws` or
 * `minio` is sent by "ann", who has that policy in the dialect of AWS or MinIO.
 */
#include "tests/flow/master/access_fixture.h"

static void set_red_tag(struct s3 *s3)
{
    if (s3_check_new_tags(s3, "team=red"))
        conclude(ALLOWED, NULL);
}

TEST(a_policy_from_minio_keeps_its_meaning)
{
    static const struct row rows[] = {
        {.name = "DeleteObject also covers versions",
         .outcome = ALLOWED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ONLY("DeleteObject"),
         .versioning = VERSIONING_ENABLED},
        {.name = "DeleteObjectVersion alone does not allow deleting a version",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ONLY("DeleteObjectVersion"),
         .logged = "s3:DeleteObject,minio,"},
        {.name = "a Deny of DeleteObjectVersion stops the deletion of a version",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW_ALL_BUT("DeleteObjectVersion")},
        {.name = "a Deny of DeleteObjectVersion spares a plain deletion",
         .outcome = ALLOWED,
         .request = DELETE,
         .minio = ALLOW_ALL_BUT("DeleteObjectVersion")},
        {.name = "GetObjectVersion allows a plain download",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW_ONLY("GetObjectVersion")},
        {.name = "a Deny of GetObjectVersion stops a plain download",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW_ALL_BUT("GetObjectVersion")},
        {.name = "GetObjectVersion with a wildcard does not allow a plain download",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW_ONLY("GetObjectVersion*")},
        {.name = "ListBucket allows listing versions",
         .outcome = ALLOWED,
         .request = "GET /b/?versions",
         .minio = ALLOW_ONLY("ListBucket")},
        {.name = "ListBucket in a policy from AWS does not allow listing versions",
         .outcome = REFUSED,
         .request = "GET /b/?versions",
         .aws = ALLOW_ONLY("ListBucket")},
        {.name = "an Allow for a folder does not allow listing the bucket",
         .outcome = REFUSED,
         .request = "GET /b/?prefix=a/",
         .minio = ALLOW(TO("*") ON("b/a*"))},
        {.name = "GetObjectAttributes does not cover the attributes of a version",
         .outcome = REFUSED,
         .request = GET "?attributes&" VERSION,
         .minio = ALLOW_ONLY("GetObjectAttributes" AND "GetObjectVersion")},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_deny_with_not_action_from_minio_spares_fewer_requests_than_it_lists)
{
    static const struct row rows[] = {
        {.name = "an exception for DeleteObject does not spare the deletion of a version",
         .outcome = REFUSED,
         .request = DELETE "?" VERSION,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("DeleteObject") ON("*"))},
        {.name = "an exception for ListBucket does not spare a listing of versions",
         .outcome = REFUSED,
         .request = "GET /b/?versions",
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("ListBucket") ON("*"))},
        {.name = "an exception for GetObjectV* does not spare a plain download",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObjectV*") ON("*"))},
        {.name = "an exception for GetObject spares a plain download",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObject") ON("*"))},
        {.name = "an exception for GetObjectAcl does not spare reading an ACL",
         .outcome = REFUSED,
         .request = GET "?acl",
         .minio = ALLOW(EVERYTHING) DENY(NOT_TO("GetObjectAcl") ON("*"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_statement_from_minio_may_have_both_action_and_not_action)
{
    static const struct row rows[] = {
        {.name = "an action that is only in Action is allowed",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {.name = "an action that is also in NotAction is refused",
         .outcome = REFUSED,
         .request = GET "?tagging",
         .minio = ALLOW(TO("Get*") NOT_TO("*Tagging") ON("*"))},
        {.name = "an action that is in neither list is refused",
         .outcome = REFUSED,
         .request = PUT,
         .minio = ALLOW(",'Action':'s3:Get*'" NOT_TO("*Tagging") ON("*"))},
        {.name = "GetObject* does not cover the action that MinIO checks for an ACL",
         .outcome = REFUSED,
         .request = GET "?acl",
         .minio = ALLOW(TO("GetObject*") NOT_TO("*Tagging") ON("*"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(a_wildcard_from_minio_does_not_allow_setting_the_acl_of_an_object)
{
    static const struct row rows[] = {
        {.name = "PutObject* does not allow setting an ACL",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .minio = ALLOW_ONLY("PutObject*"),
         .why = "s3:PutBucketPolicy"},
        {.name = "all actions within a folder do not allow setting an ACL",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .minio = ALLOW(TO("*") ON("b/k*"))},
        {.name = "PutObjectAcl by its full name allows setting an ACL",
         .outcome = ALLOWED,
         .request = PUT "?acl",
         .minio = ALLOW_ONLY("PutObjectAcl")},
        {.name = "PutObject* in a policy from AWS counts beside a policy from MinIO",
         .outcome = ALLOWED,
         .request = PUT "?acl",
         .aws = ALLOW_ONLY("PutObject*"),
         .minio = ALLOW_ONLY("GetObject")},
        {.name = "PutObject* in a policy from MinIO does not count beside a policy from AWS",
         .outcome = REFUSED,
         .request = PUT "?acl",
         .aws = ALLOW_ONLY("GetObject"),
         .minio = ALLOW_ONLY("PutObject*")},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(tags_and_principals_follow_the_rules_of_minio_in_its_policies)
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
        {.name = "a Deny for a sent tag also sees a stored tag",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a Deny for a sent tag spares an untagged object",
         .outcome = ALLOWED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED)},
        {.name = "a Deny for a stored tag also sees a new tag",
         .outcome = REFUSED,
         .request = PUT "?tagging",
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .job = "",
         .then = set_red_tag,
         .why = "these tags"},
        {.name = "an Allow for a stored tag lets the same tag be set",
         .outcome = ALLOWED,
         .request = PUT "?tagging",
         .minio = ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .then = set_red_tag},
        {.name = "a Deny for a stored tag in a policy from AWS does not see a new tag",
         .outcome = ALLOWED,
         .request = PUT "?tagging",
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .minio = ALLOW(EVERYTHING),
         .then = set_red_tag},
    };

    FOR_EACH (row, rows)
        expect(row);
}

int main(void)
{
    return run_tests();
}
