/* The two CRCs that zlib lacks are both reflected, and share one loop of eight bytes a step. */
#include "common/access/checksum.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>
#include <zlib.h>

enum { CRC32C, CRC64NVME, CRC32, SHA1, SHA256, KINDS };

static const struct {
    const char *name;
    size_t size;
    uint64_t polynomial;
} kinds[KINDS] = {
    [CRC32C] = {"x-amz-checksum-crc32c", 4, 0x82f63b78},
    [CRC64NVME] = {"x-amz-checksum-crc64nvme", 8, 0x9a6c9329ac4bc9b5},
    [CRC32] = {"x-amz-checksum-crc32", 4, 0},
    [SHA1] = {"x-amz-checksum-sha1", SHA1_SIZE, 0},
    [SHA256] = {"x-amz-checksum-sha256", SHA256_SIZE, 0},
};

/* [kind][n][byte]: the remainder of that byte with n bytes of zeros behind it. */
static uint64_t tables[CRC64NVME + 1][8][256];

static void make_tables(void)
{
    for (int kind = CRC32C; kind <= CRC64NVME; kind++)
        for (unsigned byte = 0; byte < 256; byte++) {
            uint64_t crc = byte;
            for (int bit = 0; bit < 64; bit++) {
                crc = crc >> 1 ^ (crc & 1 ? kinds[kind].polynomial : 0);
                tables[kind][bit / 8][byte] = crc;
            }
        }
}

static uint64_t add_crc(int kind, uint64_t crc, const unsigned char *at, size_t len)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_tables);
    uint64_t(*t)[256] = tables[kind];
    uint64_t ones = kind == CRC32C ? UINT32_MAX : UINT64_MAX;
    crc ^= ones;
    for (; len >= 8; len -= 8, at += 8) {
        uint64_t w;
        memcpy(&w, at, sizeof w);
        w = le64toh(w) ^ crc;
        crc = t[7][w & 255] ^ t[6][w >> 8 & 255] ^ t[5][w >> 16 & 255] ^ t[4][w >> 24 & 255] ^
              t[3][w >> 32 & 255] ^ t[2][w >> 40 & 255] ^ t[1][w >> 48 & 255] ^ t[0][w >> 56];
    }
    for (; len > 0; len--, at++)
        crc = t[0][(crc ^ *at) & 255] ^ crc >> 8;
    return crc ^ ones;
}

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
    else if (sum->name)
        sum->crc = add_crc(sum->kind, sum->crc, data, len);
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
