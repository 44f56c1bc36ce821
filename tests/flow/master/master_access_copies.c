/*
 * Who may copy an object, and who may copy its tags with it.
 *
 * expect() sends the request of a row through the real routing and access decision, and compares
 * the result with the row's `outcome`. The sender (`by`) is anonymous by default, and the bucket is
 * "b". access_fixture.h lists the access keys and the other members of a row. A row with `aws` or
 * `minio` is sent by "ann", who has that policy in the dialect of AWS or MinIO.
 */
#include "tests/flow/master/access_fixture.h"

static void check_native_copy(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (permit_check_copy(s3->worker, s3->req, &s3->key, &source))
        conclude(ALLOWED, NULL);
}

TEST(a_copy_reads_its_source_and_moves_its_tags)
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
        {.name = "an uploader may copy a public source",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .by = "uploader",
         .policy = ALLOW(ANYONE TO("Get*") ON("b/source")),
         .object = TAGGED_RED},
        {.name = "a reader may copy with tags if an ACL grants WRITE",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .by = "reader",
         .acl = "owner WRITE:reader",
         .object = TAGGED_RED},
        {.name = "an Allow of only PutObject does not cover the tags",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .by = "reader",
         .policy = ALLOW_ANYONE("PutObject"),
         .object = TAGGED_RED},
        {.name = "an untagged source needs no permission for tags",
         .outcome = ALLOWED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("*Tagging")},
        {.name = "the actions to read and write an object and its tags suffice",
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
        {.name = "a tagged source needs GetObjectTagging",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("GetObjectTagging"),
         .object = TAGGED_RED,
         .why = "inherit"},
        {.name = "a tagged source needs PutObjectTagging",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW_ALL_BUT("PutObjectTagging"),
         .object = TAGGED_RED},
        {.name = "a Deny for a sent tag applies to an inherited tag",
         .outcome = REFUSED,
         .request = NO_QUERY,
         .aws = ALLOW(EVERYTHING) DENY(TO("PutObject") ON("*") IF_SENT_TAG_IS_RED),
         .object = TAGGED_RED},
        {.name = "a Deny for a stored tag does not apply to the new object",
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
        SCOPED_BUF request = {};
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

TEST(a_reader_cannot_copy)
{
    /* A copy is also a write. */
    expect(&(struct row){.name = "a reader cannot write the new object",
                         .outcome = REFUSED,
                         .request = COPY,
                         .by = "reader",
                         .api = NATIVE});
}

/* A ticket is a signature in a redirect URL, which authorizes that one request. `ticket` names the
 * access key that holds it, and the ticket of "forger" is invalid. */
TEST(a_ticket_does_not_cover_tags_that_its_holder_may_not_copy)
{
    static const struct row rows[] = {
        {.name = "a ticket overrides the bucket's Deny",
         .outcome = ALLOWED,
         .request = PUT,
         .ticket = "writer",
         .policy = DENY_ANYONE("*"),
         .api = NATIVE},
        {.name = "a forged ticket is refused",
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
        {.name = "the ticket of a removed access key does not copy tags",
         .outcome = REFUSED,
         .request = PUT,
         .by = "root",
         .ticket = "gone",
         .object = TAGGED_RED,
         .then = check_native_copy},
        {.name = "an anonymous ticket copies tags if anonymous may read and write",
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

int main(void)
{
    return run_tests();
}
