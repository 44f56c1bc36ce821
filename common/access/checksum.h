/* The checksums of S3's x-amz-checksum- fields: CRC32, CRC32C, CRC64NVME, SHA1, SHA256. */
#ifndef LARDER_COMMON_CHECKSUM_H
#define LARDER_COMMON_CHECKSUM_H

#include <stdint.h>

#include "common/base/crypto.h"
#include "common/base/status.h"
#include "common/base/text.h"

/* All zero: none, which takes any bytes. */
struct checksum {
    const char *name;                              /* of the field, in lower case; static */
    char expected[BASE64_LENGTH(SHA256_SIZE) + 1]; /* "" until it is known */
    int kind;
    uint64_t crc;
    struct crypto_hash *hash;
};

/* ST_NOT_FOUND: that field is none of them. ST_CHECKSUM: another kind was begun. ST_NO_MEMORY. */
enum status checksum_begin(struct checksum *sum, const char *field) MUST_CHECK;
/* ST_CHECKSUM: it cannot be one of this kind, or another is expected. */
enum status checksum_expect(struct checksum *sum, const char *base64) MUST_CHECK;
void checksum_add(struct checksum *sum, const void *data, size_t len);
/* ST_CHECKSUM: it is not the expected one. ST_NO_MEMORY. */
enum status checksum_end(struct checksum *sum) MUST_CHECK;
void checksum_free(struct checksum *sum);

#endif
