/* Parses, formats and computes the checksums of S3's x-amz-checksum- headers. */
#include "common/access/checksum.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/compression.h"
#include "common/base/hashes/crc.h"
#include "common/base/text.h"
#include "common/format/zip_stream.h"
#include "common/http/http_head.h"

enum { PARTS_DIGITS = 5 };

static const struct {
    const char *name, *header;
    size_t size;
} algorithms[CHECKSUM_ALGORITHMS] = {
    [CHECKSUM_NONE] = {"", "", 0},
    [CHECKSUM_CRC32] = {"CRC32", CHECKSUM_HEADERS "crc32", 4},
    [CHECKSUM_CRC32C] = {"CRC32C", CHECKSUM_HEADERS "crc32c", 4},
    [CHECKSUM_CRC64NVME] = {"CRC64NVME", CHECKSUM_HEADERS "crc64nvme", 8},
    [CHECKSUM_SHA1] = {"SHA1", CHECKSUM_HEADERS "sha1", SHA1_SIZE},
    [CHECKSUM_SHA256] = {"SHA256", CHECKSUM_HEADERS "sha256", SHA256_SIZE},
};

/* --- Names and values --- */

const char *checksum_name(enum checksum_algorithm algorithm)
{
    return algorithms[algorithm].name;
}

const char *checksum_header(enum checksum_algorithm algorithm)
{
    return algorithms[algorithm].header;
}

const char *checksum_type_name(enum checksum_type type)
{
    return type == CHECKSUM_COMPOSITE ? "COMPOSITE" : "FULL_OBJECT";
}

static bool is_word(const char *text, size_t len, const char *word)
{
    return len == strlen(word) && !strncasecmp(text, word, len);
}

enum checksum_algorithm checksum_named(const char *name, size_t len)
{
    for (enum checksum_algorithm i = CHECKSUM_CRC32; i < CHECKSUM_ALGORITHMS; i++)
        if (is_word(name, len, algorithms[i].name))
            return i;
    return CHECKSUM_NONE;
}

enum checksum_type checksum_type_named(const char *name, size_t len)
{
    if (is_word(name, len, checksum_type_name(CHECKSUM_COMPOSITE)))
        return CHECKSUM_COMPOSITE;
    return is_word(name, len, checksum_type_name(CHECKSUM_FULL_OBJECT)) ? CHECKSUM_FULL_OBJECT
                                                                        : CHECKSUM_UNSTATED;
}

enum checksum_type checksum_type_for(enum checksum_algorithm algorithm, enum checksum_type stated)
{
    if (stated)
        return stated;
    return algorithm == CHECKSUM_CRC64NVME ? CHECKSUM_FULL_OBJECT : CHECKSUM_COMPOSITE;
}

bool checksum_is_crc(enum checksum_algorithm algorithm)
{
    return algorithm >= CHECKSUM_CRC32 && algorithm <= CHECKSUM_CRC64NVME;
}

bool checksum_parse(struct checksum_value *value, enum checksum_algorithm algorithm,
                    const char *text, size_t len)
{
    char bytes[SHA256_SIZE];
    size_t size = algorithms[algorithm].size, at = BASE64_LENGTH(size);
    uint64_t parts = 0;
    if (!algorithm || len < at || base64_decode(bytes, sizeof bytes, text, at) != (long)size)
        return false;

    /* A composite checksum ends with '-' and the number of parts. */
    if (at < len) {
        if (text[at] != '-')
            return false;
        at++;
        if (len - at > PARTS_DIGITS || !decimal_parse_bytes(text + at, len - at, &parts) || !parts)
            return false;
    }

    *value = (struct checksum_value){.algorithm = algorithm, .parts = (unsigned)parts};
    value->base64[base64_encode(value->base64, bytes, size)] = 0;
    return true;
}

const char *checksum_format(const struct checksum_value *value, char text[CHECKSUM_TEXT])
{
    if (value->parts)
        (void)snprintf(text, CHECKSUM_TEXT, "%s-%u", value->base64, value->parts);
    else
        memcpy(text, value->base64, sizeof value->base64);
    return text;
}

bool checksum_matches(const struct checksum_value *expected, const struct checksum_value *actual)
{
    return expected->algorithm == actual->algorithm && !strcmp(expected->base64, actual->base64) &&
           (!expected->parts || expected->parts == actual->parts);
}

/* --- Checksum headers of a request --- */

/* Returns what follows CHECKSUM_HEADERS, or NULL if `name` is some other header. */
static const char *header_suffix(const char *name)
{
    size_t len = strlen(CHECKSUM_HEADERS);
    return strncasecmp(name, CHECKSUM_HEADERS, len) ? NULL : name + len;
}

static enum status read_algorithm(enum checksum_algorithm *algorithm, const char *name,
                                  const char **why)
{
    *algorithm = checksum_named(name, strlen(name));
    *why = "the request names a checksum algorithm that larder cannot verify; use CRC32, CRC32C, "
           "CRC64NVME, SHA1 or SHA256";
    return *algorithm ? ST_OK : ST_BAD_REQUEST;
}

/* Records a checksum of the algorithm `name`. `text` is NULL if the checksum is announced as a
 * trailer. */
static enum status read_value(struct checksum_request *request, const char *name, const char *text,
                              const char **why)
{
    struct checksum_value value = request->value;
    enum status st = read_algorithm(&value.algorithm, name, why);
    if (st)
        return st;

    *why = "an x-amz-checksum- value is not base64, or has the wrong length for its algorithm";
    if (text && !checksum_parse(&value, value.algorithm, text, strlen(text)))
        return ST_CHECKSUM;

    *why = "the request has more than one x-amz-checksum- value; send only one";
    if ((request->value.algorithm && request->value.algorithm != value.algorithm) ||
        (request->value.base64[0] && !checksum_matches(&request->value, &value)))
        return ST_CHECKSUM;

    request->value = value;
    request->trailing |= !text;
    return ST_OK;
}

enum status checksum_read_request(struct checksum_request *request, const struct http_head *head,
                                  const char **why)
{
    enum checksum_algorithm preferred = CHECKSUM_NONE;
    enum status st = ST_OK;
    *request = (struct checksum_request){};

    for (size_t i = 0; i < head->header_count && !st; i++) {
        const char *name = head->headers[i].name, *text = head->headers[i].value;
        const char *suffix = header_suffix(name);
        if (!*text) /* Some clients send unset options as empty headers. */
            continue;

        if (!strcasecmp(name, "x-amz-trailer") ||
            (!strcasecmp(name, "Trailer") && header_suffix(text))) {
            st = read_value(request, header_suffix(text) ? header_suffix(text) : "", NULL, why);
        } else if (!strcasecmp(name, "x-amz-sdk-checksum-algorithm") ||
                   (suffix && !strcasecmp(suffix, "algorithm"))) {
            st = read_algorithm(&preferred, text, why);
        } else if (suffix && !strcasecmp(suffix, "type")) {
            request->type = checksum_type_named(text, strlen(text));
            *why = "x-amz-checksum-type must be COMPOSITE or FULL_OBJECT";
            st = request->type ? ST_OK : ST_BAD_REQUEST;
        } else if (suffix && strcasecmp(suffix, "mode") != 0) {
            st = read_value(request, suffix, text, why);
        }
    }

    /* As in S3, a header that only names an algorithm is ignored if the request has a checksum, in
     * a header or in a trailer. */
    if (!request->value.algorithm)
        request->value.algorithm = preferred;
    if (!st)
        *why = NULL;
    return st;
}

/* --- Computing --- */

enum status checksum_begin(struct checksum *sum, enum checksum_algorithm algorithm)
{
    *sum = (struct checksum){.algorithm = algorithm};
    if (!algorithm || checksum_is_crc(algorithm))
        return ST_OK;
    sum->hash = crypto_hash_new(algorithm == CHECKSUM_SHA1 ? CRYPTO_SHA1 : CRYPTO_SHA256);
    return sum->hash ? ST_OK : ST_INTERNAL;
}

void checksum_add(struct checksum *sum, const void *data, size_t len)
{
    if (sum->hash)
        crypto_hash_add(sum->hash, data, len);
    else if (sum->algorithm == CHECKSUM_CRC32)
        sum->crc = zip_crc32_update((uint32_t)sum->crc, data, len);
    else if (sum->algorithm == CHECKSUM_CRC64NVME)
        sum->crc = crc64nvme_update(sum->crc, data, len);
    else if (sum->algorithm == CHECKSUM_CRC32C)
        sum->crc = crc32c_update((uint32_t)sum->crc, data, len);
}

void checksum_add_part(struct checksum *sum, enum checksum_type type,
                       const struct checksum_value *part, uint64_t size)
{
    char bytes[SHA256_SIZE];
    long len = base64_decode(bytes, sizeof bytes, part->base64, strlen(part->base64));
    if (type == CHECKSUM_COMPOSITE) {
        checksum_add(sum, bytes, len > 0 ? (size_t)len : 0);
        sum->parts++;
        return;
    }

    uint64_t crc = big_endian_decode(bytes, len > 0 ? (size_t)len : 0);
    if (sum->algorithm == CHECKSUM_CRC32)
        sum->crc = compression_crc32_combine((uint32_t)sum->crc, (uint32_t)crc, size);
    else if (sum->algorithm == CHECKSUM_CRC32C)
        sum->crc = crc32c_combine((uint32_t)sum->crc, (uint32_t)crc, size);
    else
        sum->crc = crc64nvme_combine(sum->crc, crc, size);
}

enum status checksum_end(struct checksum *sum, struct checksum_value *result)
{
    unsigned char bytes[SHA256_SIZE];
    size_t size = algorithms[sum->algorithm].size;
    if (!sum->hash) {
        /* A CRC of 32 bits is shifted, so that it lands in the first four bytes. */
        uint64_t big_endian = htobe64(size == 4 ? sum->crc << 32 : sum->crc);
        memcpy(bytes, &big_endian, sizeof big_endian);
    } else if (!crypto_hash_end(sum->hash, bytes)) {
        return ST_INTERNAL;
    }

    *result = (struct checksum_value){.algorithm = sum->algorithm, .parts = sum->parts};
    result->base64[base64_encode(result->base64, bytes, size)] = 0;
    return ST_OK;
}

void checksum_free(struct checksum *sum)
{
    crypto_hash_free(sum->hash);
    sum->hash = NULL;
}
