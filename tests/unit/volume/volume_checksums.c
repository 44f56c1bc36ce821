/*
 * Block checksums, for random sizes and random ways of cutting an object into pieces.
 *
 * Each block of an object has a checksum. The encoded checksums consist of pages and a trailer,
 * which names the object's MD5 and size. A page also has a checksum of its own, which depends on
 * the page's number.
 */
#include "volume/objects/checksums.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"

/* PAGE_BYTES is the part of an object that one page covers. */
enum { PAGE_BYTES = CHECKSUM_PAGE_BLOCKS * CHECKSUM_BLOCK, LARGEST = 2 * PAGE_BYTES + 1 };

static const char md5[] = "0123456789abcdef0123456789abcdef";
static const size_t boundary_sizes[] = {1, CHECKSUM_BLOCK, PAGE_BYTES - 1, PAGE_BYTES, LARGEST};
enum { BOUNDARY_RUNS = countof(boundary_sizes), RUNS = BOUNDARY_RUNS + 10 };

static char object[LARGEST];
static uint64_t random_state;

static size_t random_below(size_t limit)
{
    random_state = random_state * 6364136223846793005U + 1442695040888963407U;
    return (size_t)(random_state >> 33) % limit;
}

/* Fills `object` with random bytes, and returns their number. The first runs of a loop test have
 * the sizes in `boundary_sizes`, and the others have random sizes. */
static size_t make_random_object(int run)
{
    random_state = (uint64_t)run;
    size_t size = run < BOUNDARY_RUNS ? boundary_sizes[run] : 1 + random_below(LARGEST);
    for (size_t i = 0; i < size; i++)
        object[i] = (char)random_below(256);
    return size;
}

/* Returns the offset of the byte that has changed. */
static size_t flip_random_bit(char *bytes, size_t len)
{
    size_t offset = random_below(len);
    bytes[offset] = (char)(bytes[offset] ^ (1 << random_below(8)));
    return offset;
}

/* Computes the checksums of `object`, which it adds in pieces of random sizes. */
static struct checksums *compute(size_t size, size_t largest_piece)
{
    struct checksums *sums = checksums_new();
    ck_assert_ptr_nonnull(sums);
    size_t done = 0;
    while (done < size) {
        size_t piece = 1 + random_below(largest_piece);
        if (piece > size - done)
            piece = size - done;
        checksums_add(sums, object + done, piece);
        done += piece;
    }
    checksums_finish(sums, md5);
    return sums;
}

static bool block_is_good(const char *encoded, size_t size, size_t block)
{
    const char *page = encoded + block / CHECKSUM_PAGE_BLOCKS * CHECKSUM_PAGE;
    size_t start = block * CHECKSUM_BLOCK;
    size_t len = size - start < CHECKSUM_BLOCK ? size - start : CHECKSUM_BLOCK;
    return checksums_page_is_intact(page, block / CHECKSUM_PAGE_BLOCKS) &&
           checksums_block_matches(page, block, object + start, len);
}

LOOP_TEST(the_encoding_ends_with_the_trailer, RUNS)
{
    size_t size = make_random_object(_i);

    struct checksums *sums = compute(size, LARGEST);

    const struct buf *encoded = checksums_output(sums);
    size_t pages_len = (size_t)checksums_trailer_offset(size);
    char trailer[CHECKSUM_TRAILER_MAX];
    size_t trailer_len = checksums_trailer(md5, size, trailer);
    ck_assert_uint_eq(encoded->len, pages_len + trailer_len);
    ck_assert_str_eq(encoded->data + pages_len, trailer);
    checksums_free(sums);
}

LOOP_TEST(the_encoding_does_not_depend_on_the_size_of_the_pieces, RUNS)
{
    size_t size = make_random_object(_i);

    struct checksums *from_large_pieces = compute(size, LARGEST);
    struct checksums *from_small_pieces = compute(size, /* largest_piece */ 5000);

    const struct buf *expected = checksums_output(from_large_pieces);
    const struct buf *encoded = checksums_output(from_small_pieces);
    ck_assert_uint_eq(encoded->len, expected->len);
    ck_assert_mem_eq(encoded->data, expected->data, expected->len);
    checksums_free(from_large_pieces);
    checksums_free(from_small_pieces);
}

LOOP_TEST(a_flipped_bit_in_the_object_fails_only_its_own_block, RUNS)
{
    size_t size = make_random_object(_i);
    struct checksums *sums = compute(size, LARGEST);

    size_t corrupt_block = flip_random_bit(object, size) / CHECKSUM_BLOCK;

    const char *encoded = checksums_output(sums)->data;
    for (size_t block = 0; block * CHECKSUM_BLOCK < size; block++)
        ck_assert_int_eq(block_is_good(encoded, size, block), block != corrupt_block);
    checksums_free(sums);
}

LOOP_TEST(a_page_is_corrupt_under_another_number, RUNS)
{
    size_t size = make_random_object(_i);
    struct checksums *sums = compute(size, LARGEST);
    size_t number = random_below((size_t)checksums_trailer_offset(size)) / CHECKSUM_PAGE;
    const char *page = checksums_output(sums)->data + number * CHECKSUM_PAGE;

    ck_assert(checksums_page_is_intact(page, number));
    ck_assert(!checksums_page_is_intact(page, number + 1));
    checksums_free(sums);
}

LOOP_TEST(a_page_with_a_flipped_bit_is_corrupt, RUNS)
{
    size_t size = make_random_object(_i);
    struct checksums *sums = compute(size, LARGEST);
    char *pages = checksums_output(sums)->data;
    size_t pages_len = (size_t)checksums_trailer_offset(size);

    size_t number = flip_random_bit(pages, pages_len) / CHECKSUM_PAGE;

    ck_assert(!checksums_page_is_intact(pages + number * CHECKSUM_PAGE, number));
    checksums_free(sums);
}

/* A crash can leave zeros in a file that was never synced. */
TEST(a_page_of_zeros_is_corrupt)
{
    static const char zeros[CHECKSUM_PAGE];
    ck_assert(!checksums_page_is_intact(zeros, 0));
}

int main(void)
{
    return run_tests();
}
