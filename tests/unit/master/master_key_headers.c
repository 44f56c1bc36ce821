/* The headers of SSE-C, and the scheme that a proxy reports for the connection that carried them.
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

START_TEST(a_key_needs_three_valid_headers)
{
    static const struct {
        const char *name, *algorithm, *key, *md5;
        enum s3_error error;
        const char *why;
    } rows[] = {
        {"valid", "AES256", KEY, DIGEST, S3_OK, NULL},
        {"absent", NULL, NULL, NULL, S3_OK, NULL},
        {"empty", "", "", "", S3_OK, NULL},
        {"no algorithm", NULL, KEY, DIGEST, S3_InvalidArgument, "no algorithm"},
        {"only an MD5", NULL, NULL, DIGEST, S3_InvalidArgument, "no algorithm"},
        {"KMS", "aws:kms", KEY, DIGEST, S3_InvalidEncryptionAlgorithmError, NULL},
        {"only an algorithm", "AES256", "", NULL, S3_InvalidArgument, "no encryption key"},
        {"31 bytes", "AES256", START "MA==", DIGEST, S3_InvalidArgument, "must be 32"},
        {"33 bytes", "AES256", START "MDEy", DIGEST, S3_InvalidArgument, "must be 32"},
        {"not encoded", "AES256", BYTES, DIGEST, S3_InvalidArgument, "must be 32"},
        {"not base64", "AES256", START "M!E=", DIGEST, S3_InvalidArgument, "must be 32"},
        {"no MD5", "AES256", KEY, NULL, S3_InvalidArgument, "missing"},
        {"a short MD5", "AES256", KEY, "KYvw", S3_InvalidArgument, "malformed"},
        {"another key's MD5", "AES256", START "MDA=", DIGEST, S3_InvalidArgument, "not match"},
    };

    /* Each row is tried as the encryption key of the object, and as that of a copy's source. Only
     * the first row yields a key. */
    FOR_EACH (row, rows)
        for (int source = 0; source < 2; source++) {
            struct http_head head = {0};
            struct client_key key;
            add(&head, source ? S3_SOURCE_KEY "algorithm" : S3_CLIENT_KEY "algorithm",
                row->algorithm);
            add(&head, source ? S3_SOURCE_KEY "key" : S3_CLIENT_KEY "Key", row->key);
            add(&head, source ? S3_SOURCE_KEY "key-MD5" : S3_CLIENT_KEY "key-md5", row->md5);

            /* The headers of a copy's source and of its target are independent. */
            ck_row(!s3_parse_key(&head, !source, &key).error && !key.is_set);

            const struct key_refusal refusal = s3_parse_key(&head, source, &key);
            ck_row(refusal.error == row->error && key.is_set == (row == rows));
            ck_row(!row->why || strstr(refusal.why, row->why));
            if (!key.is_set)
                continue;

            /* Only the target's key conflicts with the header for server-side encryption. */
            ck_row(!memcmp(key.bytes, BYTES, CLIENT_KEY_SIZE));
            add(&head, "x-amz-server-side-encryption", "AES256");
            ck_row(s3_parse_key(&head, source, &key).error ==
                   (source ? S3_OK : S3_InvalidArgument));
        }
}
END_TEST

START_TEST(only_a_trusted_proxy_reports_the_scheme)
{
    static const struct {
        const char *name, *peer;
        const char *first, *second; /* The values of two X-Forwarded-Proto headers. */
        const char *scheme;
    } rows[] = {
        {"trusted", "10.0.0.1:1", "https", NULL, "https"},
        {"untrusted", "10.0.0.2:1", "https", NULL, "none"},
        {"no header", "10.0.0.1:1", NULL, NULL, "none"},
        {"appended to the client's value", "10.0.0.1:1", "https, http", NULL, "http"},
        {"added after the client's header", "10.0.0.1:1", "https", "http", "http"},
    };

    ck_assert(!http_proxies_trust("10.0.0.1")); /* This makes the address a trusted proxy. */
    FOR_EACH (row, rows) {
        struct http_head head = {0};
        add(&head, "X-Forwarded-Proto", row->first);
        add(&head, "x-forwarded-proto", row->second);
        const char *scheme = http_proxies_find_scheme(row->peer, &head);
        ck_row(!strcmp(scheme ? scheme : "none", row->scheme));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_key_headers");
    suite_case(suite, "headers",
               (const TTest *const[]){a_key_needs_three_valid_headers,
                                      only_a_trusted_proxy_reports_the_scheme, NULL});
    return suite_run(suite);
}
