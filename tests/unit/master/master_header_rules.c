/*
 * Which headers each S3 operation sees, ignores or refuses.
 *
 * A header is *kept* if the operation uses it or is not affected by it. It is *dropped* if it is
 * meant for other operations, so that neither this operation nor a policy sees it. A *refused*
 * header fails the request with NotImplemented.
 */
#include <stdlib.h>

#include "common/http/server/http_conn.h"
#include "master/s3/header_rules.h"
#include "master/s3/host.h"
#include "master/s3/s3.h"
#include "tests/unit/fake.h"
#include "tests/unit/policy_fixture.h"
#include "tests/unit/rows.h"

#define PART     "PUT /b/k?uploadId=1&partNumber=1"
#define COPY     "PUT /b/k\nx-amz-copy-source: b/a"
#define CREATE   "POST /b/k?uploads"
#define COMPLETE "POST /b/k?uploadId=1"
#define KEY      "\n" S3_CLIENT_KEY "key: k" /* The encryption key of SSE-C. */
#define KMS      "\nx-amz-server-side-encryption: aws:kms"
#define LOCK     "\n" S3_LOCK_MODE ": COMPLIANCE"
#define IF       "\nIf-None-Match: *"
#define RANGE    "\nRange: bytes=0-1"

/* The name is the request, with a line for each header, and the verdict is for its last header. */
static const struct {
    const char *name;
    enum header_verdict verdict;
} rows[] = {
    {"PUT /b/k" KEY, HEADER_KEPT},
    {COPY KEY, HEADER_KEPT},
    {PART KEY, HEADER_KEPT},
    {PART "\nx-amz-copy-source: b/a" KEY, HEADER_KEPT},
    {CREATE KEY, HEADER_KEPT},
    {COMPLETE KEY, HEADER_KEPT},
    {"HEAD /b/k" KEY, HEADER_KEPT},
    {COPY KEY "\n" S3_SOURCE_KEY "key: k", HEADER_KEPT},
    {"PUT /b/k" KEY "\n" S3_SOURCE_KEY "key: k", HEADER_DROPPED},
    {"PUT /b/k\n" S3_SOURCE_KEY "key: k", HEADER_REFUSED},
    {"GET /b" KEY, HEADER_DROPPED},
    {"DELETE /b/k" KEY, HEADER_DROPPED},
    {"POST /b?delete" KEY, HEADER_DROPPED},
    {"DELETE /b/k\n" S3_CLIENT_KEY "keys: k", HEADER_REFUSED},

    {"PUT /b/k" KMS, HEADER_REFUSED},
    {PART KMS, HEADER_REFUSED},
    {CREATE KMS, HEADER_REFUSED},
    {"GET /b/k" KMS, HEADER_REFUSED},
    {"GET /b" KMS, HEADER_DROPPED},
    {"DELETE /b/k" KMS, HEADER_DROPPED},

    {"PUT /b/k" LOCK, HEADER_KEPT},
    {COPY LOCK, HEADER_KEPT},
    {CREATE LOCK, HEADER_KEPT},
    {COMPLETE LOCK, HEADER_KEPT},
    {PART LOCK, HEADER_DROPPED},
    {"PUT /b" LOCK, HEADER_REFUSED},
    {"PUT /b/k?retention" LOCK, HEADER_REFUSED},
    {"PUT /b/k?legal-hold" LOCK, HEADER_REFUSED},
    {"PUT /b\n" S3_BUCKET_LOCK ": true", HEADER_KEPT},
    {"PUT /b\n" S3_BUCKET_LOCK ": maybe", HEADER_REFUSED},
    {"PUT /b?create-with-policy\n" S3_BUCKET_LOCK ": true", HEADER_REFUSED},

    {COMPLETE IF, HEADER_KEPT},
    {PART IF, HEADER_DROPPED},
    {"DELETE /b/k?uploadId=1" IF, HEADER_DROPPED},
    {"DELETE /b/k?tagging" IF, HEADER_REFUSED},
    {"POST /b?delete" IF, HEADER_REFUSED},
    {"DELETE /b" IF, HEADER_REFUSED},
    {"DELETE /b/k\nx-amz-if-match-size: 1", HEADER_REFUSED},

    {"GET /b/k" RANGE, HEADER_KEPT},
    {PART RANGE, HEADER_REFUSED},
    {"DELETE /b/k" RANGE, HEADER_REFUSED},
    {"PUT /b/k?tagging" RANGE, HEADER_DROPPED},

    {"PUT /b\nx-amz-copy-source: b/a", HEADER_REFUSED},
    {CREATE "\nx-amz-copy-source: b/a", HEADER_DROPPED},
    {"PUT /b/k\nx-amz-copy-source-if-match: 1", HEADER_REFUSED},
    {COPY "\nx-amz-copy-source-range: bytes=0-1", HEADER_REFUSED},
    {COMPLETE "\nx-amz-grant-read: id=ann", HEADER_DROPPED},

    {"GET /b/k\nx-amz-invented: 1", HEADER_KEPT},
    {"DELETE /b/k\nx-amz-invented: 1", HEADER_REFUSED},
};

FAKE(bool, s3_is_misaddressed, const struct s3 *s3 UNUSED)
{
    return false;
}

/* Every refusal must name the last header. */
FAKE(void, s3_refuse, struct s3 *s3, enum s3_error error, const char *why)
{
    ck_assert_int_eq(error, S3_NotImplemented);
    ck_assert_ptr_nonnull(strstr(why, s3->sent->headers[s3->sent->header_count - 1].name));
}

START_TEST(each_header_is_kept_dropped_or_refused)
{
    FOR_EACH (row, rows) {
        struct http_request req = {0};
        struct s3 s3 = {.req = &req, .head = &req.head, .sent = &req.head};
        parse_request(&req.head, &req.bytes, row->name);
        ck_row(!s3_read_path(&s3.key, &s3.bucket_len, req.head.path, req.head.path_len));
        const char *header = req.head.headers[req.head.header_count - 1].name;
        bool is_dropped = row->verdict == HEADER_DROPPED;

        ck_row(s3_dispatch(&s3) == (row->verdict != HEADER_REFUSED));
        ck_row(!s3_header(&s3, header) == is_dropped);
        /* `sent` keeps all headers, whereas `head` loses the dropped one. A dropped encryption key
         * is noted. */
        ck_row(s3.head->header_count + is_dropped == s3.sent->header_count);
        ck_row(s3.has_unused_key == (is_dropped && strstr(row->name, KEY)));

        free(s3.merged);
        buf_free(&req.bytes);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_header_is_kept_dropped_or_refused, NULL};
    Suite *suite = suite_create("header_rules");
    suite_case(suite, "header_rules", tests);
    return suite_run(suite);
}
