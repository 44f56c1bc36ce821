/*
 * Parses, formats and computes the checksums that S3 clients send in x-amz-checksum- headers. The
 * algorithms are CRC32, CRC32C, CRC64NVME, SHA1 and SHA256.
 */
#pragma once

#include <stdint.h>

#include "common/base/hashes/crypto.h"
#include "common/base/status.h"
#include "common/base/text.h"

struct http_head;

#define CHECKSUM_HEADERS "x-amz-checksum-" /* The common prefix of the header names. */

enum checksum_algorithm {
    CHECKSUM_NONE,
    CHECKSUM_CRC32,
    CHECKSUM_CRC32C,
    CHECKSUM_CRC64NVME,
    CHECKSUM_SHA1,
    CHECKSUM_SHA256,
    CHECKSUM_ALGORITHMS
};

/* A multipart object has either the checksum of all its bytes, or a composite checksum: the
 * checksum of its parts' checksums. */
enum checksum_type { CHECKSUM_UNSTATED, CHECKSUM_FULL_OBJECT, CHECKSUM_COMPOSITE };

enum { CHECKSUM_BASE64 = BASE64_LENGTH(SHA256_SIZE) + 1, CHECKSUM_TEXT = CHECKSUM_BASE64 + 11 };

/* A checksum in the form that S3 uses. A zeroed struct means that there is no checksum. */
struct checksum_value {
    enum checksum_algorithm algorithm;
    unsigned parts;               /* The number of parts of a composite checksum, otherwise 0. */
    char base64[CHECKSUM_BASE64]; /* The checksum, or "" if only the algorithm is known. */
};

/* Return names such as "CRC32", "x-amz-checksum-crc32" and "FULL_OBJECT". */
const char *checksum_name(enum checksum_algorithm algorithm);
const char *checksum_header(enum checksum_algorithm algorithm);
const char *checksum_type_name(enum checksum_type type);
/* Look up an algorithm or a type by name, ignoring case. Both return 0 for an unknown name. */
enum checksum_algorithm checksum_named(const char *name, size_t len);
enum checksum_type checksum_type_named(const char *name, size_t len);
/* Returns `stated`, or S3's default for a multipart upload if no type was stated. */
enum checksum_type checksum_type_for(enum checksum_algorithm algorithm, enum checksum_type stated);
/* Returns whether the algorithm is a CRC. Only CRCs of parts can be combined into a full-object
 * checksum. */
bool checksum_is_crc(enum checksum_algorithm algorithm);

/* Parses "BASE64" or "BASE64-PARTS". Returns false, and changes nothing, if the text is
 * malformed. */
[[nodiscard]] bool checksum_parse(struct checksum_value *value, enum checksum_algorithm algorithm,
                                  const char *text, size_t len);
/* Formats a checksum as "BASE64" or "BASE64-PARTS", and returns `text`. */
const char *checksum_format(const struct checksum_value *value, char text[CHECKSUM_TEXT]);
/* Returns whether two checksums are equal. Clients may omit the number of parts, so it is compared
 * only if `expected` has one. */
bool checksum_matches(const struct checksum_value *expected, const struct checksum_value *actual);

/* The contents of a request's checksum headers. */
struct checksum_request {
    struct checksum_value value; /* The checksum, or only its algorithm. */
    enum checksum_type type;
    bool trailing; /* The checksum is sent in a trailer, after the body. */
};

/* Parses the checksum headers. Returns ST_CHECKSUM for a malformed checksum or for more than one,
 * and ST_BAD_REQUEST for an unknown algorithm, type or trailer. `*why` is then set to a static
 * message for the client. */
[[nodiscard]] enum status checksum_read_request(struct checksum_request *request,
                                                const struct http_head *head, const char **why);

/* A checksum that is being computed. A zeroed struct ignores its input. */
struct checksum {
    enum checksum_algorithm algorithm;
    unsigned parts;
    uint64_t crc;
    struct crypto_hash *hash;
};

/* Start and finish a computation. The only error is ST_INTERNAL, if OpenSSL lacks the algorithm.
 * Call checksum_free() afterwards, even after an error. */
[[nodiscard]] enum status checksum_begin(struct checksum *sum, enum checksum_algorithm algorithm);
[[nodiscard]] enum status checksum_end(struct checksum *sum, struct checksum_value *result);
void checksum_add(struct checksum *sum, const void *data, size_t len);
/* Adds a part of `size` bytes, given only its checksum. `part` must have the same algorithm as
 * `sum`. */
void checksum_add_part(struct checksum *sum, enum checksum_type type,
                       const struct checksum_value *part, uint64_t size);
void checksum_free(struct checksum *sum);
