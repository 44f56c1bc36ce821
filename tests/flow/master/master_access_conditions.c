/*
 * What the conditions of a policy see: an object's tags, the sender, its address, and the
 * encryption of an upload.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row. A row with `aws` or
 * `minio` is sent by "ann", who has that policy in the dialect of AWS or MinIO.
 */
#include "tests/flow/master/access_fixture.h"

TEST(conditions_see_the_tags_of_the_object)
{
    static const struct row rows[] = {
        {.name = "an Allow for a tag admits a request for a tagged object",
         .outcome = ALLOWED,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .api = BOTH},
        {.name = "a Deny for a tag stops a request for a tagged object",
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
        {.name = "a named version is judged by its own tags",
         .outcome = ALLOWED,
         .request = GET "?versionId=null",
         .by = "root",
         .policy = DENY(ANYONE TO("GetObject") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED,
         .api = BOTH},
        {.name = "an Allow in the bucket's policy sees the tag of a version",
         .outcome = ALLOWED,
         .request = GET "?" VERSION,
         .policy = ALLOW(ANYONE TO("GetObjectVersion") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "an Allow in an access key's policy sees the tag of a version",
         .outcome = ALLOWED,
         .request = GET "?" VERSION,
         .aws = ALLOW(TO("GetObjectVersion") ON("*") IF_STORED_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a Deny in an access key's policy spares an untagged version",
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

TEST(tags_that_cannot_be_read_never_help_a_request)
{
    static const struct row rows[] = {
        {.name = "an Allow of the bucket cannot be decided while the tags are unreadable",
         .outcome = LATER,
         .request = GET,
         .policy = ALLOW(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "a Deny of an access key cannot be decided while the tags are unreadable",
         .outcome = LATER,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "an Allow of an access key cannot be decided while the tags are unreadable",
         .outcome = LATER,
         .request = GET,
         .aws = ALLOW(EVERYTHING IF_STORED_TAG_IS_RED),
         .lookup = ST_UNAVAILABLE},
        {.name = "a Deny of the bucket applies if the tags are lost",
         .outcome = REFUSED,
         .request = GET,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_TAGS,
         .api = BOTH},
        {.name = "a Deny of an access key applies if the tags are lost",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_TAGS,
         .api = BOTH,
         .why = "tags were lost"},
        {.name = "a Deny from MinIO applies if the tags are lost",
         .outcome = REFUSED,
         .request = GET,
         .minio = ALLOW(EVERYTHING) DENY(EVERYTHING IF_SENT_TAG_IS_RED),
         .object = LOST_TAGS},
        {.name = "an Allow with a negated condition does not apply if the tags are lost",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("StringNotEquals", "s3:ExistingObjectTag/team", "red")),
         .object = LOST_TAGS},
        {.name = "a Deny applies if the object's label is lost",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING) DENY(EVERYTHING IF_STORED_TAG_IS_RED),
         .object = LOST_LABEL_LINE},
        {.name = "lost tags do not matter if no policy reads them",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING),
         .object = LOST_TAGS},
        {.name = "an unreadable ACL grants nothing",
         .outcome = REFUSED,
         .request = GET,
         .lookup = ST_UNAVAILABLE},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(conditions_see_how_a_request_was_sent_and_by_whom)
{
    static const struct row rows[] = {
        {.name = "authType matches an upload from a form",
         .outcome = ALLOWED,
         .request = PUT,
         .aws = ALLOW(EVERYTHING PROVIDED("StringEquals", "s3:authType", "POST")),
         .is_form = true},
        {.name = "SecureTransport is true with TLS",
         .outcome = ALLOWED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("Bool", "aws:SecureTransport", "true")),
         .has_tls = true},
        {.name = "SecureTransport is false without TLS",
         .outcome = REFUSED,
         .request = GET,
         .aws = ALLOW(EVERYTHING PROVIDED("Bool", "aws:SecureTransport", "true"))},
        {.name = "authType matches a presigned URL",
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

/* The request comes from 10.1.2.3, on behalf of a browser at 10.9.9.9. */
TEST(a_request_for_a_browser_must_be_allowed_from_both_addresses)
{
    static const struct row rows[] = {
        {.name = "an Allow for the browser's address alone is not enough",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(EVERYTHING IF_FROM("10.9.9.9"))},
        {.name = "an Allow for the sender's address alone is not enough",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .aws = ALLOW(EVERYTHING IF_FROM("10.1.2.3"))},
        {.name = "a Deny for the browser's address stops the request",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_FROM("10.9.9.9"))},
        {.name = "a Deny for the sender's address stops the request",
         .outcome = REFUSED,
         .request = GET "\nLarder-Browser: 10.9.9.9:1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_FROM("10.1.2.3"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}

TEST(conditions_see_how_an_upload_is_encrypted)
{
    static const struct row rows[] = {
        {.name = "an unencrypted upload is refused if the policy demands encryption",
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
        {.name = "an upload without an SSE-C key is refused if the policy demands a key",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY),
         .why = "--sse-c"},
        {.name = "an upload with an SSE-C key meets that demand",
         .outcome = ALLOWED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "an empty algorithm does not count as an SSE-C key",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": ",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "an SSE-C key does not count on the native API",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY),
         .api = NATIVE},
        {.name = "an SSE-C key does not meet a demand for x-amz-server-side-encryption",
         .outcome = REFUSED,
         .request = PUT "\n" SSE_C_HEADER ": AES256",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "a part needs the SSE-C key that the policy demands",
         .outcome = REFUSED,
         .request = PUT "?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "a completion needs no SSE-C key",
         .outcome = ALLOWED,
         .request = "POST /b/k?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING IF_NO_SSE_C_KEY)},
        {.name = "a Deny of SSE-C keys spares a completion",
         .outcome = ALLOWED,
         .request = "POST /b/k?uploadId=1",
         .by = "root",
         .policy = DENY(ANYONE EVERYTHING PROVIDED("Null", "s3:" SSE_C_HEADER, "false"))},
        {.name = "an Allow for unencrypted uploads covers a part",
         .outcome = ALLOWED,
         .request = PUT "?uploadId=1",
         .policy = ALLOW(ANYONE EVERYTHING IF_UNENCRYPTED)},
        {.name = "a Deny of encrypted uploads spares a part",
         .outcome = ALLOWED,
         .request = PUT "?uploadId=1",
         .by = "root",
         .policy =
             DENY(ANYONE EVERYTHING PROVIDED("Null", "s3:x-amz-server-side-encryption", "false"))},
    };

    FOR_EACH (row, rows)
        expect(row);
}

int main(void)
{
    return run_tests();
}
