/*
 * Block checksums, for random sizes and random ways of cutting an object into pieces.
 *
 * Each block of an object has a checksum. The encoded checksums consist of pages and a trailer,
 * which names the object's MD5 and size. A page also has a checksum of its own, which depends on
 * the page's number.
 */
#include "volume/objects/checksums.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"

/* PAGE_BYTES is the part of an object that one page covers. */
enum { PAGE_BYTES = CHECKSUM_PAGE_BLOCKS * CHECKSUM_BLOCK, LARGEST = 2 * PAGE_BYTES + 1 };

static const char md5[] = "0123456789abcdef0123456789abcdef";
static const size_t edges[] = {1, CHECKSUM_BLOCK, PAGE_BYTES - 1, PAGE_BYTES, LARGEST};
enum { EDGES = sizeof edges / sizeof edges[0] };

static char object[LARGEST];
static uint64_t state;

static size_t random_below(size_t limit)
{
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (size_t)(state >> 33) % limit;
}

static struct checksums *compute(size_t size, size_t largest_piece)
{
    struct checksums *sums = checksums_new();
    ck_assert_ptr_nonnull(sums);
    for (size_t done = 0, piece; done < size; done += piece) {
        piece = 1 + random_below(largest_piece);
        piece = piece < size - done ? piece : size - done;
        checksums_add(sums, object + done, piece);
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

/* The first runs have the sizes in `edges`, and the others have random sizes. */
START_TEST(test_every_flipped_bit_is_found)
{
    char trailer[CHECKSUM_TRAILER_MAX];
    state = (uint64_t)_i;
    size_t size = _i < EDGES ? edges[_i] : 1 + random_below(LARGEST);
    for (size_t i = 0; i < size; i++)
        object[i] = (char)random_below(256);

    /* The encoding ends with the trailer, and does not depend on the size of the pieces. */
    struct checksums *sums = compute(size, LARGEST), *in_pieces = compute(size, 5000);
    struct buf *encoded = checksums_output(sums);
    size_t pages_len = (size_t)checksums_trailer_offset(size);
    ck_assert_uint_eq(encoded->len, pages_len + checksums_trailer(md5, size, trailer));
    ck_assert_str_eq(encoded->data + pages_len, trailer);
    ck_assert_uint_eq(checksums_output(in_pieces)->len, encoded->len);
    ck_assert_mem_eq(checksums_output(in_pieces)->data, encoded->data, encoded->len);

    /* A flipped bit in the object fails only its own block. */
    size_t flipped = random_below(size);
    object[flipped] = (char)(object[flipped] ^ 1 << random_below(8));
    for (size_t block = 0; block * CHECKSUM_BLOCK < size; block++)
        ck_assert(block_is_good(encoded->data, size, block) == (block != flipped / CHECKSUM_BLOCK));

    /* A page is corrupt under another number, and after one of its bits has flipped. */
    flipped = random_below(pages_len);
    size_t page = flipped / CHECKSUM_PAGE;
    ck_assert(!checksums_page_is_intact(encoded->data + page * CHECKSUM_PAGE, page + 1));
    encoded->data[flipped] = (char)(encoded->data[flipped] ^ 1 << random_below(8));
    ck_assert(!checksums_page_is_intact(encoded->data + page * CHECKSUM_PAGE, page));
    checksums_free(sums);
    checksums_free(in_pieces);
}
END_TEST

/* A crash can leave zeros in a file that was never synced. */
START_TEST(test_a_page_of_zeros_is_corrupt)
{
    static const char zeros[CHECKSUM_PAGE];
    ck_assert(!checksums_page_is_intact(zeros, 0));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume checksums");
    TCase *tcase = tcase_create("checksums");
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, test_every_flipped_bit_is_found, 0, EDGES + 10);
    tcase_add_test(tcase, test_a_page_of_zeros_is_corrupt);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
