#include "common/access/checksum.h"

#include <endian.h>
#include <string.h>
#include <zlib.h>

#include "common/base/crc.h"

enum { CRC32C, CRC64NVME, CRC32, SHA1, SHA256, KINDS };

static const struct {
    const char *name;
    size_t size;
} kinds[KINDS] = {
    [CRC32C] = {"x-amz-checksum-crc32c", 4},
    [CRC64NVME] = {"x-amz-checksum-crc64nvme", 8},
    [CRC32] = {"x-amz-checksum-crc32", 4},
    [SHA1] = {"x-amz-checksum-sha1", SHA1_SIZE},
    [SHA256] = {"x-amz-checksum-sha256", SHA256_SIZE},
};

enum status checksum_begin(struct checksum *sum, const char *field)
{
    for (int kind = 0; kind < KINDS; kind++) {
        if (strcasecmp(field, kinds[kind].name) != 0)
            continue;
        if (sum->name)
            return sum->kind == kind ? ST_OK : ST_CHECKSUM;
        if (kind >= SHA1 &&
            !(sum->hash = crypto_hash_new(kind == SHA1 ? CRYPTO_SHA1 : CRYPTO_SHA256)))
            return ST_NO_MEMORY;
        sum->name = kinds[kind].name;
        sum->kind = kind;
        return ST_OK;
    }
    return ST_NOT_FOUND;
}

enum status checksum_expect(struct checksum *sum, const char *base64)
{
    char bytes[SHA256_SIZE];
    size_t len = strlen(base64);
    if (base64_decode(bytes, sizeof bytes, base64, len) != (long)kinds[sum->kind].size ||
        (*sum->expected && strcmp(sum->expected, base64) != 0))
        return ST_CHECKSUM;
    memcpy(sum->expected, base64, len + 1);
    return ST_OK;
}

void checksum_add(struct checksum *sum, const void *data, size_t len)
{
    if (sum->hash)
        crypto_hash_add(sum->hash, data, len);
    else if (sum->kind == CRC32)
        sum->crc = crc32_z((uLong)sum->crc, data, len);
    else if (sum->kind == CRC64NVME)
        sum->crc = crc64nvme_update(sum->crc, data, len);
    else if (sum->name)
        sum->crc = crc32c_update((uint32_t)sum->crc, data, len);
}

enum status checksum_end(struct checksum *sum)
{
    if (!sum->name)
        return ST_OK;
    unsigned char bytes[SHA256_SIZE];
    char text[sizeof sum->expected];
    size_t size = kinds[sum->kind].size;
    if (!sum->hash) {
        uint64_t big_endian = htobe64(size == 4 ? sum->crc << 32 : sum->crc);
        memcpy(bytes, &big_endian, sizeof big_endian);
    } else if (!crypto_hash_end(sum->hash, bytes)) {
        return ST_NO_MEMORY;
    }
    text[base64_encode(text, bytes, size)] = 0;
    return strcmp(text, sum->expected) == 0 ? ST_OK : ST_CHECKSUM;
}

void checksum_free(struct checksum *sum)
{
    crypto_hash_free(sum->hash);
}
