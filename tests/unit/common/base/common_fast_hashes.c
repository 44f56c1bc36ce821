/* The CRCs and block hashes that use special instructions equal the portable ones. */
#include <sys/param.h>
#include <xxhash.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/crc.h"
#include "common/format/zip_stream.h"
#include "tests/unit/rows.h"

/* The widest load has 64 bytes, and the longest step of any loop has 1,024. */
enum { ALIGNMENTS = 64, SHORT_MAX = 2200, BLOCK = BLOCK_DIGEST_BLOCK, BLOCKS = 4 };

/* main() fills this with pseudorandom bytes. */
static unsigned char bytes[BLOCKS * BLOCK + ALIGNMENTS];

static uint64_t wide_crc32(uint64_t crc, const void *data, size_t len)
{
    return zip_crc32_update((uint32_t)crc, data, len);
}

static uint64_t wide_crc32c(uint64_t crc, const void *data, size_t len)
{
    return crc32c_update((uint32_t)crc, data, len);
}

static const struct crc {
    uint64_t (*update)(uint64_t crc, const void *data, size_t len);
    uint64_t polynomial, mask;
    uint64_t of_digits; /* The standard check value, which is the CRC of "123456789". */
} crcs[] = {
    {wide_crc32, .polynomial = 0xedb88320, .mask = UINT32_MAX, .of_digits = 0xcbf43926},
    {wide_crc32c, .polynomial = 0x82f63b78, .mask = UINT32_MAX, .of_digits = 0xe3069283},
    {crc64nvme_update, .polynomial = 0x9a6c9329ac4bc9b5, .mask = UINT64_MAX,
     .of_digits = 0xae8b14860a799888},
};

static uint64_t add_bit_by_bit(const struct crc *kind, uint64_t crc, unsigned char byte)
{
    crc ^= kind->mask ^ byte;
    for (int bit = 0; bit < 8; bit++)
        crc = crc >> 1 ^ (crc & 1 ? kind->polynomial : 0);
    return crc ^ kind->mask;
}

/* Short lengths are tried with every alignment, and each longer one with one alignment. */
static bool is_tried(size_t offset, size_t len)
{
    return len <= SHORT_MAX || len == BLOCK || len / ALIGNMENTS % ALIGNMENTS == offset;
}

LOOP_TEST(crcs_equal_their_definition, ROW_COUNT(crcs))
{
    const struct crc *kind = &crcs[_i];
    ck_assert_uint_eq(kind->update(0, "123456789", 9), kind->of_digits);

    uint64_t expected = 0;
    for (size_t offset = 0; offset < ALIGNMENTS; offset++) {
        /* Each offset continues from the CRC of the previous one, so the initial value varies. */
        uint64_t before = expected;
        for (size_t len = 0; len <= BLOCK / 4; len++) {
            if (is_tried(offset, len) && kind->update(before, bytes + offset, len) != expected)
                ck_abort_msg("%zu bytes at offset %zu", len, offset);
            expected = add_bit_by_bit(kind, expected, bytes[offset + len]);
        }
    }
}

static void check_hash(size_t offset, size_t len, uint64_t seed)
{
    XXH64_canonical_t sum;
    block_digest_hash64(bytes + offset, len, seed, (char *)sum.digest);
    if (XXH64_hashFromCanonical(&sum) != XXH3_64bits_withSeed(bytes + offset, len, seed))
        ck_abort_msg("%zu bytes at offset %zu", len, offset);
}

static const uint64_t seeds[] = {0, 0xfedcba9876543210};

LOOP_TEST(block_hashes_equal_the_librarys, ROW_COUNT(seeds))
{
    uint64_t seed = seeds[_i];
    for (size_t offset = 0; offset < ALIGNMENTS; offset++)
        for (size_t len = 0; len <= BLOCK; len++)
            if (is_tried(offset, len))
                check_hash(offset, len, seed);
}

enum { FULL_BLOCKS_LEN = BLOCKS * BLOCK };
/* The last block is either complete, or one byte short. */
static const size_t object_lengths[] = {FULL_BLOCKS_LEN, FULL_BLOCKS_LEN - 1};

/* A digest is the hash of the hashes of all blocks. */
LOOP_TEST(a_digest_does_not_depend_on_the_pieces, ROW_COUNT(object_lengths))
{
    static const size_t piece_sizes[] = {7,         BLOCK / 2,     BLOCK - 1,   BLOCK,
                                         BLOCK + 1, 2 * BLOCK + 9, sizeof bytes};
    size_t len = object_lengths[_i];

    XXH64_canonical_t sums[BLOCKS];
    for (size_t at = 0; at < len; at += BLOCK)
        XXH64_canonicalFromHash(&sums[at / BLOCK], XXH3_64bits(bytes + at, MIN(BLOCK, len - at)));
    char expected[BLOCK_DIGEST_HEX + 1];
    block_digest_hash128(sums, sizeof sums, expected);

    FOR_EACH (piece_size, piece_sizes) {
        struct block_digest *digest = block_digest_new();
        ck_assert_ptr_nonnull(digest);
        for (size_t at = 0; at < len; at += *piece_size)
            block_digest_add(digest, bytes + at, MIN(*piece_size, len - at));

        char found[BLOCK_DIGEST_HEX + 1];
        block_digest_finish(digest, found);
        block_digest_free(digest);
        ck_assert_str_eq(found, expected);
    }
}

int main(void)
{
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (unsigned char)XXH64(&i, sizeof i, 0);
    return run_tests();
}
