/* Copies bytes between objects on this volume server (local_copy.h). */
#include "volume/objects/local_copy.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "volume/disk/disk.h"
#include "volume/disk/huge_pages.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/block_reader.h"
#include "volume/objects/check.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/late_md5.h"
#include "volume/objects/writing.h"

enum {
    SHARE_BLOCKS = 64 * CHECKSUM_PAGE_BLOCKS, /* The blocks shared by one call, about 128 MiB. */
    READ_AHEAD = 4 * LOCAL_COPY_CHUNK,
    WAIT_NS = 20 * 1000 * 1000 /* The pause while another request computes missing checksums. */
};

/* The part of a source that is still to be appended. */
struct range {
    const struct local_copy *copy;
    const struct store_op *op;
    const struct store_object *source;
    uint64_t next, end;
};

enum status local_copy_open(const struct local_copy *copy, const struct store_op *op,
                            const char *md5, struct store_object *source)
{
    struct store_attributes *attributes = &source->attributes;
    enum status st = store_open(op, source);
    bool has_other_md5 = !st && md5[0] && attributes->md5[0] && strcmp(md5, attributes->md5) != 0;
    if (!st && (attributes->malformed || has_other_md5)) {
        local_copy_close(op, source);
        st = ST_DIGEST;
    }
    if (st == ST_DIGEST || source->corrupt)
        copy->report(copy->arg, op);
    if (st)
        return st;

    /* The caller's MD5 applies even if the file has none, or has only a block digest. */
    if (md5[0]) {
        memcpy(attributes->md5, md5, sizeof attributes->md5);
        attributes->digest[0] = '\0';
    }
    late_md5_recover_digest(op, source);
    return ST_OK;
}

void local_copy_close(const struct store_op *op, const struct store_object *source)
{
    (void)subvolume_disk(subvolumes_find(op->disks, op->subvolume))->close(source->fd);
}

/* Converts a result to a status, and reports the source if it is corrupt or unreadable. */
static enum status status_of(const struct range *range, enum check_result result)
{
    if (result == CHECK_CORRUPT || result == CHECK_UNREADABLE)
        range->copy->report(range->copy->arg, range->op);
    return check_status(result);
}

/* Appends the next `len` bytes of the range, which have been read into `data`. */
static enum status append(struct range *range, const char *data, size_t len)
{
    const struct local_copy *copy = range->copy;
    enum status st = writing_copy(copy->writing, range->source->fd,
                                  range->source->base + range->next, data, len);
    range->next += len;
    if (st)
        return st;
    return copy->progress(copy->arg, len);
}

static size_t chunk_length(uint64_t start, uint64_t end)
{
    return end - start < LOCAL_COPY_CHUNK ? (size_t)(end - start) : LOCAL_COPY_CHUNK;
}

/* Makes the kernel read the next chunks while the current one is written. */
static void read_ahead(const struct range *range)
{
    uint64_t left = range->end - range->next;
    (void)posix_fadvise(range->source->fd, (off_t)(range->source->base + range->next),
                        (off_t)(left < READ_AHEAD ? left : READ_AHEAD), POSIX_FADV_WILLNEED);
}

static enum status copy_small(struct range *range)
{
    char *chunk = range->copy->chunk;
    enum status st = status_of(range, check_small(range->op, range->source, chunk));
    if (st)
        return st;
    return append(range, chunk + range->next, (size_t)(range->end - range->next));
}

/* Copies the range without verifying it, and adds its bytes to `md5` unless that is NULL. */
static enum status copy_chunks(struct range *range, struct md5 *md5)
{
    char *chunk = range->copy->chunk;
    enum status st = ST_OK;
    while (!st && range->next < range->end) {
        size_t len = chunk_length(range->next, range->end);
        read_ahead(range);
        st = status_of(range, check_read(range->op, range->source, range->next, chunk, len));
        if (!st && md5)
            md5_update(md5, chunk, len);
        if (!st)
            st = append(range, chunk, len);
    }
    return st;
}

/* Copies a whole source, and compares it with its MD5 at the end. */
static enum status copy_by_md5(struct range *range)
{
    struct md5 *md5 = md5_new();
    if (!md5)
        return ST_INTERNAL;

    enum status st = copy_chunks(range, md5);
    if (!st)
        st = status_of(range, check_md5(range->op, range->source, md5));
    md5_free(md5);
    return st;
}

static bool is_cached(const struct range *range, uint64_t offset, size_t len)
{
    const struct store_op *op = range->op;
    const struct disk *disk = subvolume_disk(subvolumes_find(op->disks, op->subvolume));
    return disk->cached(range->source->fd, range->source->base + offset, len) == 1;
}

/* Reads, verifies and appends one buffer, or takes a step towards the missing checksums. Bytes that
 * are not in the page cache are read with direct I/O, because filling the cache would cost more CPU
 * time than all the rest of the copy. */
static enum status copy_blocks_step(struct range *range, struct block_reader *reader, char *buffer)
{
    const struct local_copy *copy = range->copy;

    /* Only whole blocks can be verified, so the read may begin before the range and end after
     * it. */
    size_t skip = (size_t)(range->next % CHECKSUM_BLOCK);
    uint64_t start = range->next - skip;
    uint64_t end = (range->end + CHECKSUM_BLOCK - 1) / CHECKSUM_BLOCK * CHECKSUM_BLOCK;
    uint64_t left = (end < range->source->size ? end : range->source->size) - start;
    size_t len = left < HUGE_PAGE ? (size_t)left : HUGE_PAGE;
    size_t wanted = range->end - start < len ? (size_t)(range->end - start) : len;

    block_reader_bypass_cache(reader, !is_cached(range, start, len));
    enum check_result result = block_reader_read(reader, start, buffer, len);
    if (result == CHECK_GOOD)
        return append(range, buffer + skip, wanted - skip);

    if (result == CHECK_WAIT)
        (void)nanosleep(&(struct timespec){.tv_nsec = WAIT_NS}, NULL);
    if (result == CHECK_WAIT || result == CHECK_AGAIN)
        return copy->progress(copy->arg, 0);
    return status_of(range, result);
}

static enum status copy_by_blocks(struct range *range)
{
    struct block_reader *reader =
        block_reader_new(range->copy->backfills, range->op, range->source);
    char *buffer = huge_pages_new(HUGE_PAGE);
    enum status st = buffer ? ST_OK : ST_NO_MEMORY;
    while (!st && range->next < range->end)
        st = copy_blocks_step(range, reader, buffer);
    free(buffer);
    block_reader_free(reader);
    return st;
}

/* Reads the pages with the checksums of the next `blocks` blocks into the chunk. Returns false
 * unless all of them are intact. */
static bool load_pages(const struct range *range, int checksums, size_t blocks)
{
    char *pages = range->copy->chunk;
    uint64_t first = range->next / CHECKSUM_BLOCK / CHECKSUM_PAGE_BLOCKS;
    size_t count = (blocks + CHECKSUM_PAGE_BLOCKS - 1) / CHECKSUM_PAGE_BLOCKS;
    ssize_t got = pread(checksums, pages, count * CHECKSUM_PAGE, (off_t)(first * CHECKSUM_PAGE));

    bool intact = got == (ssize_t)(count * CHECKSUM_PAGE);
    for (size_t i = 0; i < count && intact; i++)
        intact = checksums_page_is_intact(pages + i * CHECKSUM_PAGE, first + i);
    return intact;
}

/* Shares as many full blocks from the start of the source as possible, which may be none. */
static enum status share_blocks(struct range *range, int checksums)
{
    const struct local_copy *copy = range->copy;
    enum status st = ST_OK;
    while (!st && range->end - range->next >= CHECKSUM_BLOCK) {
        uint64_t left = (range->end - range->next) / CHECKSUM_BLOCK;
        size_t blocks = left < SHARE_BLOCKS ? (size_t)left : SHARE_BLOCKS;
        if (!load_pages(range, checksums, blocks))
            break;
        if (!writing_share(copy->writing, range->source->fd, range->source->base + range->next,
                           copy->chunk, blocks))
            break;

        range->next += blocks * CHECKSUM_BLOCK;
        st = copy->progress(copy->arg, blocks * CHECKSUM_BLOCK);
    }
    return st;
}

enum status local_copy_append(const struct local_copy *copy, const struct store_op *op,
                              const struct store_object *source, uint64_t offset, uint64_t length)
{
    struct range range = {copy, op, source, offset, offset + length};
    const char *hash = store_content_hash(&source->attributes);
    if (!hash[0]) /* Another program stored the file, so there is nothing to compare it with. */
        return copy_chunks(&range, NULL);
    if (source->size <= CHECKSUMS_ABOVE)
        return copy_small(&range);

    /*
     * Without block checksums, a complete source is verified by its MD5. In any other case, the
     * block reader computes the checksums first.
     */
    int checksums = checksum_file_open(op, hash, source->size);
    if (checksums < 0 && length == source->size && source->attributes.md5[0])
        return copy_by_md5(&range);
    if (checksums < 0)
        return copy_by_blocks(&range);

    /* Share as many blocks as possible, and read and verify the rest. */
    enum status st = ST_OK;
    if (offset == 0 && !copy->is_reported(copy->arg, op))
        st = share_blocks(&range, checksums);
    (void)close(checksums);
    if (st || range.next == range.end)
        return st;
    return copy_by_blocks(&range);
}
