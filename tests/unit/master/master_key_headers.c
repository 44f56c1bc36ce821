/*
 * Tests the headers of SSE-C, and the scheme that a proxy reports for their connection.
 *
 * With SSE-C, a client sends an encryption key in three headers: the algorithm, the key and its
 * MD5. A copy can have a second such set of headers for its source.
 */
#include "common/http/http_head.h"
#include "common/http/server/http_proxies.h"
#include "master/s3/objects/client_keys.h"
#include "tests/unit/rows.h"

/* KEY is the 32 BYTES in base64, and DIGEST is their MD5. START encodes the first 30 bytes, so that
 * a row can append another ending. */
#define BYTES  "01234567890123456789012345678901"
#define START  "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5"
#define KEY    START "MDE="
#define DIGEST "KYvwGXoFFJ42a2u2GDWhwQ=="

/* Adds a header, unless its value is NULL. */
static void add(struct http_head *head, const char *name, const char *value)
{
    if (value)
        head->headers[head->header_count++] = (struct http_header){name, value};
}

/* The two encryption keys that a request can have. The names vary in case, which must not matter.
 */
static const struct key_kind {
    bool of_source;
    const char *algorithm_header, *key_header, *md5_header;
} kinds[] = {
    {.of_source = false,
     .algorithm_header = S3_CLIENT_KEY "algorithm",
     .key_header = S3_CLIENT_KEY "Key",
     .md5_header = S3_CLIENT_KEY "key-md5"},
    {.of_source = true,
     .algorithm_header = S3_SOURCE_KEY "algorithm",
     .key_header = S3_SOURCE_KEY "key",
     .md5_header = S3_SOURCE_KEY "key-MD5"},
};

static struct http_head head_with(const struct key_kind *kind, const char *algorithm,
                                  const char *key, const char *md5)
{
    struct http_head head = {};
    add(&head, kind->algorithm_header, algorithm);
    add(&head, kind->key_header, key);
    add(&head, kind->md5_header, md5);
    return head;
}

/* Parses one kind of key, and checks that its headers mean nothing for the other kind. */
static struct key_refusal parse_and_check_other_kind(const struct http_head *head,
                                                     const struct key_kind *kind,
                                                     struct client_key *key)
{
    ck_assert_int_eq(s3_parse_key(head, !kind->of_source, key).error, S3_OK);
    ck_assert(!key->is_set);
    return s3_parse_key(head, kind->of_source, key);
}

TEST(three_valid_headers_give_a_key)
{
    FOR_EACH (kind, kinds) {
        struct http_head head = head_with(kind, "AES256", KEY, DIGEST);
        struct client_key key;

        ck_assert_int_eq(parse_and_check_other_kind(&head, kind, &key).error, S3_OK);

        ck_assert(key.is_set);
        ck_assert_mem_eq(key.bytes, BYTES, CLIENT_KEY_SIZE);
    }
}

TEST(absent_or_empty_headers_give_no_key_and_no_error)
{
    FOR_EACH (kind, kinds) {
        struct client_key key;
        struct http_head absent = {};
        ck_assert_int_eq(parse_and_check_other_kind(&absent, kind, &key).error, S3_OK);
        ck_assert(!key.is_set);

        struct http_head empty = head_with(kind, "", "", "");
        ck_assert_int_eq(parse_and_check_other_kind(&empty, kind, &key).error, S3_OK);
        ck_assert(!key.is_set);
    }
}

TEST(incomplete_or_invalid_headers_are_refused)
{
    static const struct {
        const char *name, *algorithm, *key, *md5;
        enum s3_error error;
        const char *why; /* A part of the message. */
    } rows[] = {
        {.name = "no algorithm",
         .key = KEY,
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "no algorithm"},
        {.name = "only an MD5", .md5 = DIGEST, .error = S3_InvalidArgument, .why = "no algorithm"},
        {.name = "KMS",
         .algorithm = "aws:kms",
         .key = KEY,
         .md5 = DIGEST,
         .error = S3_InvalidEncryptionAlgorithmError},
        {.name = "only an algorithm",
         .algorithm = "AES256",
         .key = "",
         .error = S3_InvalidArgument,
         .why = "no encryption key"},
        {.name = "31 bytes",
         .algorithm = "AES256",
         .key = START "MA==",
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "must be 32"},
        {.name = "33 bytes",
         .algorithm = "AES256",
         .key = START "MDEy",
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "must be 32"},
        {.name = "not encoded",
         .algorithm = "AES256",
         .key = BYTES,
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "must be 32"},
        {.name = "not base64",
         .algorithm = "AES256",
         .key = START "M!E=",
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "must be 32"},
        {.name = "no MD5",
         .algorithm = "AES256",
         .key = KEY,
         .error = S3_InvalidArgument,
         .why = "missing"},
        {.name = "a short MD5",
         .algorithm = "AES256",
         .key = KEY,
         .md5 = "KYvw",
         .error = S3_InvalidArgument,
         .why = "malformed"},
        {.name = "another key's MD5",
         .algorithm = "AES256",
         .key = START "MDA=",
         .md5 = DIGEST,
         .error = S3_InvalidArgument,
         .why = "not match"},
    };

    FOR_EACH (row, rows) {
        FOR_EACH (kind, kinds) {
            struct http_head head = head_with(kind, row->algorithm, row->key, row->md5);
            struct client_key key;

            struct key_refusal refusal = parse_and_check_other_kind(&head, kind, &key);

            ck_row(refusal.error == row->error);
            ck_row(!key.is_set);
            if (row->why)
                ck_row(strstr(refusal.why, row->why));
        }
    }
}

TEST(server_side_encryption_conflicts_with_a_key_unless_that_is_for_the_source)
{
    FOR_EACH (kind, kinds) {
        struct http_head head = head_with(kind, "AES256", KEY, DIGEST);
        add(&head, "x-amz-server-side-encryption", "AES256");
        struct client_key key;

        struct key_refusal refusal = s3_parse_key(&head, kind->of_source, &key);

        ck_assert_int_eq(refusal.error, kind->of_source ? S3_OK : S3_InvalidArgument);
    }
}

TEST(only_a_trusted_proxy_reports_the_scheme)
{
    static const struct {
        const char *name, *peer;
        const char *first, *second; /* The values of two X-Forwarded-Proto headers. */
        const char *scheme;
    } rows[] = {
        {"trusted", .peer = "10.0.0.1:1", .first = "https", .scheme = "https"},
        {"untrusted", .peer = "10.0.0.2:1", .first = "https", .scheme = "none"},
        {"no header", .peer = "10.0.0.1:1", .scheme = "none"},
        {"appended to the client's value", .peer = "10.0.0.1:1", .first = "https, http",
         .scheme = "http"},
        {"added after the client's header", .peer = "10.0.0.1:1", .first = "https",
         .second = "http", .scheme = "http"},
    };

    const char *refusal = http_proxies_trust("10.0.0.1");
    ck_assert_ptr_null(refusal);

    FOR_EACH (row, rows) {
        struct http_head head = {};
        add(&head, "X-Forwarded-Proto", row->first);
        add(&head, "x-forwarded-proto", row->second);
        const char *scheme = http_proxies_find_scheme(row->peer, &head);
        ck_row(!strcmp(scheme ? scheme : "none", row->scheme));
    }
}

int main(void)
{
    return run_tests();
}
