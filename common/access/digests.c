/*
 * Parses the Content-Digest, Repr-Digest and Digest headers of a request, and verifies the body
 * against them.
 */
#include "common/access/digests.h"

#include <endian.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/checksum.h"
#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/http/http_head.h"

#define BASE64_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

/* SHA-512 and MD5 have no x-amz-checksum- header, so they are numbered after the S3 algorithms. */
enum { DIGEST_SHA512 = CHECKSUM_ALGORITHMS, DIGEST_MD5, DIGEST_ALGORITHMS };
enum { DIGEST_TEXT = BASE64_LENGTH(SHA512_SIZE) + 1 };

static const struct {
    const char *name;
    size_t size;
} algorithms[DIGEST_ALGORITHMS] = {
    [CHECKSUM_CRC32] = {"crc32", 4},
    [CHECKSUM_CRC32C] = {"crc32c", 4},
    [CHECKSUM_CRC64NVME] = {"crc64nvme", 8},
    [CHECKSUM_SHA1] = {"sha", SHA1_SIZE},
    [CHECKSUM_SHA256] = {"sha-256", SHA256_SIZE},
    [DIGEST_SHA512] = {"sha-512", SHA512_SIZE},
    [DIGEST_MD5] = {"md5", MD5_SIZE},
};

struct digests {
    /* Each digest in base64 without padding, or "" if the request has none for that algorithm. */
    char expected[DIGEST_ALGORITHMS][DIGEST_TEXT];
    struct checksum sums[CHECKSUM_ALGORITHMS];
    struct crypto_hash *sha512;
    struct md5 *md5;
};

/* --- Parsing --- */

/* Parses one digest of `size` bytes into `base64`, and returns false if it is malformed. RFC 9530
 * puts colons around the digest. RFC 3230 does not, and writes a CRC in hexadecimal. */
static bool read_value(char base64[DIGEST_TEXT], size_t size, const char *text)
{
    size_t digits = (size * 8 + 5) / 6, len = strspn(text, "0123456789abcdefABCDEF");

    /* Try the hexadecimal form first. `digits` is the length of the base64 without its padding. */
    if (size == sizeof(uint32_t) && len && len <= 2 * size && strchr(", \t", text[len])) {
        uint32_t crc = htobe32((uint32_t)strtoul(text, NULL, 16));
        (void)base64_encode(base64, &crc, size);
        base64[digits] = 0;
        return true;
    }

    bool colons = *text == ':';
    text += colons;
    if (strspn(text, BASE64_DIGITS) != digits)
        return false;
    memcpy(base64, text, digits);
    base64[digits] = 0;

    text += digits + strspn(text + digits, "=");
    if (colons && *text++ != ':')
        return false;
    text += strspn(text, " \t");
    return !*text || *text == ',' || *text == ';'; /* Parameters after a ';' are ignored. */
}

/* Parses a list of "ALGORITHM=VALUE". Sets `*known` if the list has a supported algorithm. */
static enum status read_list(struct digests *digests, const char *at, bool *known)
{
    for (;; at += strcspn(at, ",")) {
        at += strspn(at, ", \t");
        if (!*at)
            break;

        size_t len = strcspn(at, "=, \t");
        if (!len || at[len] != '=')
            return ST_BAD_REQUEST;

        for (size_t i = CHECKSUM_CRC32; i < DIGEST_ALGORITHMS; i++) {
            char value[DIGEST_TEXT];
            if (len != strlen(algorithms[i].name) || strncasecmp(at, algorithms[i].name, len) != 0)
                continue;

            if (!read_value(value, algorithms[i].size, at + len + 1))
                return ST_BAD_REQUEST;
            if (digests->expected[i][0] && strcmp(digests->expected[i], value) != 0)
                return ST_CHECKSUM; /* No body can match two different digests. */
            memcpy(digests->expected[i], value, strlen(value) + 1);
            *known = true;
        }
    }
    return ST_OK;
}

/* Parses all headers with this name. `*out` is allocated when the first one is found. */
static enum status read_header(struct digests **out, const struct http_head *head, const char *name,
                               const char **why)
{
    bool present = false, known = false;
    for (size_t i = 0; i < head->header_count; i++) {
        if (!*head->headers[i].value || strcasecmp(head->headers[i].name, name) != 0)
            continue;

        if (!*out)
            *out = xcalloc(1, sizeof **out);

        present = true;
        enum status st = read_list(*out, head->headers[i].value, &known);
        if (st) {
            *why = st == ST_CHECKSUM ? DIGESTS_MISMATCH
                                     : "a Content-Digest, Repr-Digest or Digest header is "
                                       "malformed. Write it as sha-256=:BASE64:, or as "
                                       "sha-256=BASE64 in Digest";
            return st;
        }
    }

    if (!present || known)
        return ST_OK;
    *why = "a Content-Digest, Repr-Digest or Digest header names only algorithms that larder "
           "cannot verify. Use sha-256, sha-512, sha, md5 or crc32c";
    return ST_BAD_REQUEST;
}

/* --- Verifying --- */

static enum status begin(struct digests *digests)
{
    for (enum checksum_algorithm i = CHECKSUM_CRC32; i < CHECKSUM_ALGORITHMS; i++)
        if (digests->expected[i][0] && checksum_begin(&digests->sums[i], i))
            return ST_INTERNAL;

    if (digests->expected[DIGEST_SHA512][0]) {
        digests->sha512 = crypto_hash_new(CRYPTO_SHA512);
        if (!digests->sha512)
            return ST_INTERNAL;
    }

    if (digests->expected[DIGEST_MD5][0]) {
        digests->md5 = md5_new();
        if (!digests->md5)
            return ST_INTERNAL;
    }
    return ST_OK;
}

enum status digests_new(struct digests **out, const struct http_head *head, const char **why)
{
    static const char *const headers[] = {"Content-Digest", "Repr-Digest", "Digest"};
    enum status st = ST_OK;
    *out = NULL;
    *why = NULL;

    for (size_t i = 0; i < countof(headers) && !st; i++)
        st = read_header(out, head, headers[i], why);
    if (!st && *out)
        st = begin(*out);

    if (st) {
        digests_free(*out);
        *out = NULL;
    }
    return st;
}

void digests_add(struct digests *digests, const void *data, size_t len)
{
    if (!digests)
        return;

    for (size_t i = 0; i < CHECKSUM_ALGORITHMS; i++)
        checksum_add(&digests->sums[i], data, len);
    if (digests->sha512)
        crypto_hash_add(digests->sha512, data, len);
    if (digests->md5)
        md5_update(digests->md5, data, len);
}

static enum status check_one(struct digests *digests, size_t algorithm)
{
    struct checksum_value sum = {};
    unsigned char bytes[SHA512_SIZE];
    char text[DIGEST_TEXT];
    const char *expected = digests->expected[algorithm], *actual = sum.base64;

    enum status st;
    if (algorithm == DIGEST_SHA512)
        st = crypto_hash_end(digests->sha512, bytes) ? ST_OK : ST_INTERNAL;
    else if (algorithm == DIGEST_MD5)
        st = md5_finish(digests->md5, bytes);
    else
        st = checksum_end(&digests->sums[algorithm], &sum);

    if (st)
        return st;

    if (algorithm >= CHECKSUM_ALGORITHMS) {
        text[base64_encode(text, bytes, algorithms[algorithm].size)] = 0;
        actual = text;
    }

    /* Only the length of `expected` is compared, because it has no padding. */
    return strncmp(expected, actual, strlen(expected)) == 0 ? ST_OK : ST_CHECKSUM;
}

enum status digests_check(struct digests *digests)
{
    enum status st = ST_OK;
    for (size_t i = 0; digests && i < DIGEST_ALGORITHMS && !st; i++)
        if (digests->expected[i][0])
            st = check_one(digests, i);
    return st;
}

void digests_free(struct digests *digests)
{
    if (!digests)
        return;

    for (size_t i = 0; i < CHECKSUM_ALGORITHMS; i++)
        checksum_free(&digests->sums[i]);
    crypto_hash_free(digests->sha512);
    md5_free(digests->md5);
    free(digests);
}

enum status digests_check_empty(const struct http_head *head, const char **why)
{
    struct digests *digests;
    enum status st = digests_new(&digests, head, why);
    if (!st) {
        st = digests_check(digests);
        if (st == ST_CHECKSUM)
            *why =
                "the request has no body, so it does not match its Content-Digest, Repr-Digest or "
                "Digest header. These headers describe a request's own body, so "
                "leave them out of a copy or CreateMultipartUpload";
    }

    digests_free(digests);
    return st;
}
