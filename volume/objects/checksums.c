/*
 * Computes and compares block checksums (checksums.h). Each checksum is a 64-bit XXH3 hash, stored
 * in big-endian order.
 */
#include "volume/objects/checksums.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"

#define TRAILER_START "larder-checksums 1 "

enum { SUM = BLOCK_DIGEST_SUM, PAGE_SUMS = CHECKSUM_PAGE_BLOCKS * SUM };

struct checksums {
    struct block_digest *digest; /* Hashes the blocks. */
    uint64_t size;               /* The number of bytes added so far. */
    uint64_t blocks;             /* The number of blocks completed so far. */
    char page[CHECKSUM_PAGE];
    struct buf output;
};

static bool sum_equals(const char *stored, const void *data, size_t len, uint64_t seed)
{
    char sum[SUM];
    block_digest_hash64(data, len, seed, sum);
    return memcmp(stored, sum, SUM) == 0;
}

/* Adds the page's own checksum and appends the page to the output. The page number is the seed of
 * that checksum, so a page in the wrong position is detected too. */
static void end_page(struct checksums *sums)
{
    uint64_t number = (sums->blocks - 1) / CHECKSUM_PAGE_BLOCKS;
    block_digest_hash64(sums->page, PAGE_SUMS, number, sums->page + PAGE_SUMS);
    buf_add(&sums->output, sums->page, CHECKSUM_PAGE);
    memset(sums->page, 0, CHECKSUM_PAGE);
}

static void end_block(void *arg, const char sum[SUM])
{
    struct checksums *sums = arg;
    memcpy(sums->page + sums->blocks % CHECKSUM_PAGE_BLOCKS * SUM, sum, SUM);
    sums->blocks++;
    if (sums->blocks % CHECKSUM_PAGE_BLOCKS == 0)
        end_page(sums);
}

struct checksums *checksums_new(void)
{
    struct checksums *sums = xcalloc(1, sizeof *sums);
    sums->digest = block_digest_new();
    block_digest_observe(sums->digest, end_block, sums);
    return sums;
}

void checksums_free(struct checksums *sums)
{
    if (!sums)
        return;
    block_digest_free(sums->digest);
    buf_free(&sums->output);
    free(sums);
}

void checksums_add(struct checksums *sums, const void *data, size_t len)
{
    block_digest_add(sums->digest, data, len);
    sums->size += len;
}

void checksums_add_known(struct checksums *sums, const char *pages, size_t count)
{
    for (size_t i = 0; i < count; i++)
        block_digest_add_sum(sums->digest, pages + i / CHECKSUM_PAGE_BLOCKS * CHECKSUM_PAGE +
                                               i % CHECKSUM_PAGE_BLOCKS * SUM);
    sums->size += (uint64_t)count * CHECKSUM_BLOCK;
}

void checksums_digest(struct checksums *sums, char digest[BLOCK_DIGEST_HEX + 1])
{
    block_digest_finish(sums->digest, digest);
}

void checksums_finish(struct checksums *sums, const char *md5)
{
    char trailer[CHECKSUM_TRAILER_MAX], digest[BLOCK_DIGEST_HEX + 1];
    checksums_digest(sums, digest); /* This ends the last block. */
    if (sums->blocks % CHECKSUM_PAGE_BLOCKS)
        end_page(sums);
    buf_add(&sums->output, trailer, checksums_trailer(md5, sums->size, trailer));
}

void checksums_finish_pending(struct checksums *sums)
{
    char digest[BLOCK_DIGEST_HEX + 1];
    checksums_digest(sums, digest);
    checksums_finish(sums, digest);
    buf_adds(&sums->output, CHECKSUM_PENDING);
}

struct buf *checksums_output(struct checksums *sums)
{
    return &sums->output;
}

size_t checksums_trailer(const char *md5, uint64_t size, char trailer[CHECKSUM_TRAILER_MAX])
{
    return (size_t)snprintf(trailer, CHECKSUM_TRAILER_MAX, TRAILER_START "%.32s %" PRIu64 "\n", md5,
                            size);
}

uint64_t checksums_trailer_offset(uint64_t size)
{
    const uint64_t bytes_per_page = (uint64_t)CHECKSUM_PAGE_BLOCKS * CHECKSUM_BLOCK;
    return (size + bytes_per_page - 1) / bytes_per_page * CHECKSUM_PAGE;
}

void checksums_parse_pending(const char *text, char digest[BLOCK_DIGEST_HEX + 1])
{
    const size_t start = strlen(TRAILER_START);
    const char *end = strchr(text, '\n');
    if (end && !strcmp(end + 1, CHECKSUM_PENDING) && !strncmp(text, TRAILER_START, start) &&
        strspn(text + start, "0123456789abcdef") == BLOCK_DIGEST_HEX)
        (void)snprintf(digest, BLOCK_DIGEST_HEX + 1, "%.32s", text + start);
}

bool checksums_page_is_intact(const char page[CHECKSUM_PAGE], uint64_t number)
{
    return sum_equals(page + PAGE_SUMS, page, PAGE_SUMS, number);
}

bool checksums_block_matches(const char page[CHECKSUM_PAGE], uint64_t block, const void *data,
                             size_t len)
{
    return sum_equals(page + block % CHECKSUM_PAGE_BLOCKS * SUM, data, len, 0);
}

void checksums_name(const char *path, char name[CHECKSUM_NAME])
{
    block_digest_hash128(path, strlen(path), name);
}
