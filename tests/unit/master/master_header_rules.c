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

/* Requests. */
#define UPLOAD_PART     "PUT /b/k?uploadId=1&partNumber=1"
#define COPY_OBJECT     "PUT /b/k\nx-amz-copy-source: b/a"
#define CREATE_UPLOAD   "POST /b/k?uploads"
#define COMPLETE_UPLOAD "POST /b/k?uploadId=1"

/* Headers that a row appends to a request. */
#define SSE_C_KEY     "\n" S3_CLIENT_KEY "key: k"
#define SSE_KMS       "\nx-amz-server-side-encryption: aws:kms"
#define LOCK_MODE     "\n" S3_LOCK_MODE ": COMPLIANCE"
#define IF_NONE_MATCH "\nIf-None-Match: *"
#define RANGE         "\nRange: bytes=0-1"

/* The name is the request, with a line for each header, and the verdict is for its last header. */
static const struct {
    const char *name;
    enum header_verdict verdict;
} rows[] = {
    /* Encryption with a key that the client provides (SSE-C). */
    {"PUT /b/k" SSE_C_KEY, HEADER_KEPT},
    {COPY_OBJECT SSE_C_KEY, HEADER_KEPT},
    {UPLOAD_PART SSE_C_KEY, HEADER_KEPT},
    {UPLOAD_PART "\nx-amz-copy-source: b/a" SSE_C_KEY, HEADER_KEPT},
    {CREATE_UPLOAD SSE_C_KEY, HEADER_KEPT},
    {COMPLETE_UPLOAD SSE_C_KEY, HEADER_KEPT},
    {"HEAD /b/k" SSE_C_KEY, HEADER_KEPT},
    {COPY_OBJECT SSE_C_KEY "\n" S3_SOURCE_KEY "key: k", HEADER_KEPT},
    {"PUT /b/k" SSE_C_KEY "\n" S3_SOURCE_KEY "key: k", HEADER_DROPPED},
    {"PUT /b/k\n" S3_SOURCE_KEY "key: k", HEADER_REFUSED},
    {"GET /b" SSE_C_KEY, HEADER_DROPPED},
    {"DELETE /b/k" SSE_C_KEY, HEADER_DROPPED},
    {"POST /b?delete" SSE_C_KEY, HEADER_DROPPED},
    {"DELETE /b/k\n" S3_CLIENT_KEY "keys: k", HEADER_REFUSED},

    /* Encryption with KMS. */
    {"PUT /b/k" SSE_KMS, HEADER_REFUSED},
    {UPLOAD_PART SSE_KMS, HEADER_REFUSED},
    {CREATE_UPLOAD SSE_KMS, HEADER_REFUSED},
    {"GET /b/k" SSE_KMS, HEADER_REFUSED},
    {"GET /b" SSE_KMS, HEADER_DROPPED},
    {"DELETE /b/k" SSE_KMS, HEADER_DROPPED},

    /* Object lock. */
    {"PUT /b/k" LOCK_MODE, HEADER_KEPT},
    {COPY_OBJECT LOCK_MODE, HEADER_KEPT},
    {CREATE_UPLOAD LOCK_MODE, HEADER_KEPT},
    {COMPLETE_UPLOAD LOCK_MODE, HEADER_KEPT},
    {UPLOAD_PART LOCK_MODE, HEADER_DROPPED},
    {"PUT /b" LOCK_MODE, HEADER_REFUSED},
    {"PUT /b/k?retention" LOCK_MODE, HEADER_REFUSED},
    {"PUT /b/k?legal-hold" LOCK_MODE, HEADER_REFUSED},
    {"PUT /b\n" S3_BUCKET_LOCK ": true", HEADER_KEPT},
    {"PUT /b\n" S3_BUCKET_LOCK ": maybe", HEADER_REFUSED},
    {"PUT /b?create-with-policy\n" S3_BUCKET_LOCK ": true", HEADER_REFUSED},

    /* Conditions. */
    {COMPLETE_UPLOAD IF_NONE_MATCH, HEADER_KEPT},
    {UPLOAD_PART IF_NONE_MATCH, HEADER_DROPPED},
    {"DELETE /b/k?uploadId=1" IF_NONE_MATCH, HEADER_DROPPED},
    {"DELETE /b/k?tagging" IF_NONE_MATCH, HEADER_REFUSED},
    {"POST /b?delete" IF_NONE_MATCH, HEADER_REFUSED},
    {"DELETE /b" IF_NONE_MATCH, HEADER_REFUSED},
    {"DELETE /b/k\nx-amz-if-match-size: 1", HEADER_REFUSED},

    /* Ranges. */
    {"GET /b/k" RANGE, HEADER_KEPT},
    {UPLOAD_PART RANGE, HEADER_REFUSED},
    {"DELETE /b/k" RANGE, HEADER_REFUSED},
    {"PUT /b/k?tagging" RANGE, HEADER_DROPPED},

    /* The source of a copy, and grants. */
    {"PUT /b\nx-amz-copy-source: b/a", HEADER_REFUSED},
    {CREATE_UPLOAD "\nx-amz-copy-source: b/a", HEADER_DROPPED},
    {"PUT /b/k\nx-amz-copy-source-if-match: 1", HEADER_REFUSED},
    {COPY_OBJECT "\nx-amz-copy-source-range: bytes=0-1", HEADER_REFUSED},
    {COMPLETE_UPLOAD "\nx-amz-grant-read: id=ann", HEADER_DROPPED},

    /* A header that larder does not know. */
    {"GET /b/k\nx-amz-invented: 1", HEADER_KEPT},
    {"DELETE /b/k\nx-amz-invented: 1", HEADER_REFUSED},
};

FAKE(bool, s3_is_misaddressed, const struct s3 *)
{
    return false;
}

/* Every refusal must name the last header. */
FAKE(void, s3_refuse, struct s3 *s3, enum s3_error error, const char *why)
{
    ck_assert_int_eq(error, S3_NotImplemented);
    const char *last_header = s3->sent->headers[s3->sent->header_count - 1].name;
    ck_assert_ptr_nonnull(strstr(why, last_header));
}

TEST(each_header_is_kept_dropped_or_refused)
{
    FOR_EACH (row, rows) {
        struct http_request req = {};
        struct s3 s3 = {.req = &req, .head = &req.head, .sent = &req.head};
        parse_request(&req.head, &req.bytes, row->name);
        ck_row(!s3_read_path(&s3.key, &s3.bucket_len, req.head.path, req.head.path_len));
        const char *last_header = req.head.headers[req.head.header_count - 1].name;

        bool is_accepted = s3_dispatch(&s3);

        ck_row(is_accepted == (row->verdict != HEADER_REFUSED));
        /* `sent` keeps all headers, whereas the operation sees only those in `head`. */
        if (row->verdict == HEADER_DROPPED) {
            bool has_key = strstr(row->name, SSE_C_KEY) != NULL;
            ck_row(s3_header(&s3, last_header) == NULL);
            ck_row(s3.head->header_count == s3.sent->header_count - 1);
            ck_row(s3.has_unused_key == has_key);
        } else {
            ck_row(s3_header(&s3, last_header) != NULL);
            ck_row(s3.head->header_count == s3.sent->header_count);
            ck_row(!s3.has_unused_key);
        }

        free(s3.merged);
        buf_free(&req.bytes);
    }
}

int main(void)
{
    return run_tests();
}
