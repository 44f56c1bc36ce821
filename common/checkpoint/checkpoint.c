/*
 * This file encodes and decodes checkpoints (checkpoint.h). A checkpoint starts with a magic string
 * and a format version. A header block ('H'), any number of data blocks ('D') and an end block
 * ('E') follow. Each block consists of a type, a length, a payload and a digest.
 */
#include "common/checkpoint/checkpoint.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/format_marks.h"
#include "common/format/objects/key.h"

enum {
    MAGIC_SIZE = 8,
    /* The stream's version is this number plus the index's marks. The layout is always the same,
     * but a release that does not know one of the marks refuses the version. */
    VERSION = 1,
    START_SIZE = MAGIC_SIZE + 4, /* The magic string and the version. */
    FRAME_SIZE = 1 + 4,          /* A block's type and length. */
    HEAD_SIZE = 2 * IDENTITY_SIZE + 8 + 8,
    ENTRY_SIZE = 2 + 4, /* The lengths of an entry's key and value. */
    END_SIZE = 8 + 8,
    KEEP_MAX = 2 * CHECKPOINT_BLOCK /* The largest buffer that a reader keeps between blocks. */
};

static const char magic[MAGIC_SIZE + 1] = "LARDERCP";

/* The part of the checkpoint that a reader expects next. */
enum phase {
    /* The magic string, the version and the header block, which are consumed together. A download
     * can be resumed only with the ID from the header, so one that is interrupted earlier must
     * start again at the first byte. */
    PHASE_HEAD,
    PHASE_DATA,
    PHASE_COMPLETE
};

struct checkpoint_reader {
    const struct checkpoint_sink *sink;
    void *arg;
    enum phase phase;
    struct checkpoint_header head;
    struct checkpoint_position point;
    struct buf last_key; /* The key of the last entry that was read. */
    struct buf pending;  /* The bytes of a block that is still incomplete. */
    uint64_t offset;     /* The position in the stream at which `pending` starts. */
    enum status failure; /* The error that stopped the reader, or ST_OK. */
    char fault[200];
};

/* --- Big-endian numbers --- */

static void put_number(unsigned char *to, size_t size, uint64_t number)
{
    for (size_t i = size; i-- > 0; number >>= 8)
        to[i] = (unsigned char)number;
}

static void add_number(struct buf *out, size_t size, uint64_t number)
{
    unsigned char bytes[8];
    put_number(bytes, size, number);
    buf_add(out, bytes, size);
}

/* --- Writing --- */

/* Appends one block. Its digest covers the previous digest, the type, the length and the payload,
 * and is stored in `point` for the next block. The magic string and the version need no digest,
 * because the reader compares them directly. */
static enum status write_block(struct buf *out, char type, const void *payload, size_t len,
                               struct checkpoint_position *point)
{
    size_t start = out->len;
    buf_addc(out, type);
    add_number(out, 4, len);
    buf_add(out, payload, len);

    enum status st =
        md5_pair(point->chain, MD5_SIZE, out->data + start, out->len - start, point->chain);
    buf_add(out, point->chain, sizeof point->chain);
    return st;
}

enum status checkpoint_begin(struct buf *out, const struct checkpoint_header *head,
                             struct checkpoint_position *point)
{
    unsigned char payload[HEAD_SIZE];
    memset(point, 0, sizeof *point);
    unsigned char added = (unsigned char)head->marks;
    point->chain[0] = added; /* The digests thus cover the choice of version. */

    buf_add(out, magic, MAGIC_SIZE);
    add_number(out, 4, VERSION + (uint64_t)added);

    memcpy(payload, head->id, IDENTITY_SIZE);
    memcpy(payload + IDENTITY_SIZE, head->store, IDENTITY_SIZE);
    put_number(payload + (size_t)2 * IDENTITY_SIZE, 8, head->sequence);
    put_number(payload + (size_t)2 * IDENTITY_SIZE + 8, 8, head->made_ms);
    return write_block(out, 'H', payload, sizeof payload, point);
}

void checkpoint_add(struct buf *entries, const void *key, size_t key_len, const void *value,
                    size_t value_len)
{
    add_number(entries, 2, key_len);
    add_number(entries, 4, value_len);
    buf_add(entries, key, key_len);
    buf_add(entries, value, value_len);
}

enum status checkpoint_block(struct buf *out, const struct buf *entries, uint64_t count,
                             struct checkpoint_position *point)
{
    enum status st = write_block(out, 'D', entries->data, entries->len, point);
    point->entries += count;
    point->bytes += entries->len - count * ENTRY_SIZE;
    return st;
}

enum status checkpoint_end(struct buf *out, struct checkpoint_position *point)
{
    unsigned char payload[END_SIZE];
    put_number(payload, 8, point->entries);
    put_number(payload + 8, 8, point->bytes);
    return write_block(out, 'E', payload, sizeof payload, point);
}

/* --- Reading --- */

struct checkpoint_reader *checkpoint_reader_new(const struct checkpoint_sink *sink, void *arg)
{
    struct checkpoint_reader *reader = xmalloc(sizeof *reader);
    *reader = (struct checkpoint_reader){.sink = sink, .arg = arg};
    return reader;
}

void checkpoint_reader_free(struct checkpoint_reader *reader)
{
    if (!reader)
        return;
    buf_free(&reader->last_key);
    buf_free(&reader->pending);
    free(reader);
}

/* Stores an error message and returns ST_CORRUPT. `at` is the error's offset within the block. */
PRINTF_LIKE(3, 4)
static enum status fault(struct checkpoint_reader *reader, size_t at, const char *format, ...)
{
    int len =
        snprintf(reader->fault, sizeof reader->fault, "byte %" PRIu64 ": ", reader->offset + at);
    va_list args;
    va_start(args, format);
    if (len > 0)
        (void)vsnprintf(reader->fault + len, sizeof reader->fault - (size_t)len, format, args);
    va_end(args);
    return ST_CORRUPT;
}

/* Checks the magic string and the version, from which it sets the marks and the start of the
 * chain. */
static enum status check_start(struct checkpoint_reader *reader, const char *bytes)
{
    uint64_t version = big_endian_decode(bytes + MAGIC_SIZE, 4);
    if (memcmp(bytes, magic, MAGIC_SIZE) != 0)
        return fault(reader, 0, "this is not a larder checkpoint");

    uint64_t added = version - VERSION;
    reader->head.marks = added & FORMAT_MARKS_ALL;
    reader->point.chain[0] = (unsigned char)added;
    if (added <= FORMAT_MARKS_ALL)
        return ST_OK;

    (void)fault(reader, MAGIC_SIZE, "format version %" PRIu64 " is not supported", version);
    return ST_NOT_IMPLEMENTED;
}

static bool is_identity(const char *bytes)
{
    for (size_t i = 0; i < IDENTITY_SIZE; i++)
        if (hex_value(bytes[i]) < 0)
            return false;
    return true;
}

static enum status read_head(struct checkpoint_reader *reader, const char *payload, size_t len)
{
    struct checkpoint_header *head = &reader->head;
    if (len != HEAD_SIZE || !is_identity(payload) || !is_identity(payload + IDENTITY_SIZE))
        return fault(reader, FRAME_SIZE, "the header is malformed");

    memcpy(head->id, payload, IDENTITY_SIZE);
    memcpy(head->store, payload + IDENTITY_SIZE, IDENTITY_SIZE);
    head->sequence = big_endian_decode(payload + (size_t)2 * IDENTITY_SIZE, 8);
    head->made_ms = big_endian_decode(payload + (size_t)2 * IDENTITY_SIZE + 8, 8);

    reader->phase = PHASE_DATA;
    if (!reader->sink->header)
        return ST_OK;
    return reader->sink->header(reader->arg, head);
}

/* Reads the entry at offset *at of the payload, passes it to the sink, and advances *at. */
static enum status read_entry(struct checkpoint_reader *reader, const char *payload, size_t len,
                              size_t *at)
{
    struct buf *last_key = &reader->last_key;
    if (len - *at < ENTRY_SIZE)
        return fault(reader, FRAME_SIZE + *at, "a block ends in the middle of an entry");

    size_t key_len = (size_t)big_endian_decode(payload + *at, 2);
    size_t value_len = (size_t)big_endian_decode(payload + *at + 2, 4);
    const char *key = payload + *at + ENTRY_SIZE;
    if (key_len == 0 || key_len > len - *at - ENTRY_SIZE ||
        value_len > len - *at - ENTRY_SIZE - key_len)
        return fault(reader, FRAME_SIZE + *at, "an entry has no key or exceeds its block");
    if (key_order(key, key_len, buf_text(last_key), last_key->len) <= 0)
        return fault(reader, FRAME_SIZE + *at, "the keys are not in ascending order");

    buf_clear(last_key);
    buf_add(last_key, key, key_len);

    *at += ENTRY_SIZE + key_len + value_len;
    reader->point.entries++;
    reader->point.bytes += key_len + value_len;
    return reader->sink->entry(reader->arg, key, key_len, key + key_len, value_len);
}

static enum status read_data(struct checkpoint_reader *reader, const char *payload, size_t len)
{
    if (!len)
        return fault(reader, 0, "a block is empty");

    enum status st = ST_OK;
    for (size_t at = 0; at < len && !st;)
        st = read_entry(reader, payload, len, &at);
    return st;
}

static enum status read_end(struct checkpoint_reader *reader, const char *payload, size_t len)
{
    const struct checkpoint_position *point = &reader->point;
    if (len != END_SIZE || big_endian_decode(payload, 8) != point->entries ||
        big_endian_decode(payload + 8, 8) != point->bytes)
        return fault(reader, FRAME_SIZE, "the final counts do not match the entries");
    reader->phase = PHASE_COMPLETE;
    return ST_OK;
}

/* Sets *size to the total size of the block that starts at `bytes`, or to 0 if its length has not
 * arrived yet. The size of the first block includes the magic string and the version. */
static enum status block_size(struct checkpoint_reader *reader, const char *bytes, size_t len,
                              size_t *size)
{
    bool first = reader->phase == PHASE_HEAD;
    size_t start = first ? START_SIZE : 0;
    *size = 0;
    if (reader->phase == PHASE_COMPLETE)
        return fault(reader, 0, "there is extra data after the end");

    enum status st = ST_OK;
    if (first && len >= start)
        st = check_start(reader, bytes);
    if (st || len < start + FRAME_SIZE)
        return st;

    char type = bytes[start];
    uint64_t payload = big_endian_decode(bytes + start + 1, 4);
    bool is_expected = first ? type == 'H' : type == 'D' || type == 'E';
    if (!is_expected)
        return fault(reader, start, "the block type is invalid");
    if (payload > CHECKPOINT_BLOCK_MAX)
        return fault(reader, start + 1, "a block of %" PRIu64 " bytes is too large", payload);

    *size = start + FRAME_SIZE + (size_t)payload + MD5_SIZE;
    return ST_OK;
}

/* Processes a complete block. The payload is used only if the digest is correct. */
static enum status read_block(struct checkpoint_reader *reader, const char *bytes, size_t size)
{
    unsigned char digest[MD5_SIZE];
    size_t start = reader->phase == PHASE_HEAD ? START_SIZE : 0;
    const char *block = bytes + start;
    const char *payload = block + FRAME_SIZE;
    size_t len = size - start - MD5_SIZE;
    size_t payload_len = len - FRAME_SIZE;

    enum status st = md5_pair(reader->point.chain, MD5_SIZE, block, len, digest);
    if (!st && memcmp(digest, block + len, MD5_SIZE) != 0)
        st = fault(reader, 0, "a block is corrupt or out of order");

    if (!st && block[0] == 'H')
        st = read_head(reader, payload, payload_len);
    else if (!st && block[0] == 'D')
        st = read_data(reader, payload, payload_len);
    else if (!st)
        st = read_end(reader, payload, payload_len);

    memcpy(reader->point.chain, digest, sizeof digest);
    if (!st && reader->sink->block)
        st = reader->sink->block(reader->arg, bytes, size);
    return st;
}

enum status checkpoint_reader_feed(struct checkpoint_reader *reader, const void *data, size_t len)
{
    struct buf *pending = &reader->pending;
    if (reader->failure)
        return reader->failure;

    buf_add(pending, data, len);

    enum status st = ST_OK;
    size_t at = 0;
    while (!st && at < pending->len) {
        size_t size;
        st = block_size(reader, pending->data + at, pending->len - at, &size);
        if (st || !size || size > pending->len - at)
            break;
        st = read_block(reader, pending->data + at, size);
        reader->offset += size;
        at += size;
    }

    /* Keep only the bytes of a block that is still incomplete. */
    if (at == pending->len && pending->cap > KEEP_MAX)
        buf_free(pending);
    if (at && pending->len) {
        memmove(pending->data, pending->data + at, pending->len - at);
        buf_truncate(pending, pending->len - at);
    }

    reader->failure = st;
    return st;
}

void checkpoint_reader_drop_partial(struct checkpoint_reader *reader)
{
    buf_clear(&reader->pending);
}

void checkpoint_reader_reset(struct checkpoint_reader *reader)
{
    buf_clear(&reader->pending);
    buf_clear(&reader->last_key);
    *reader = (struct checkpoint_reader){.sink = reader->sink,
                                         .arg = reader->arg,
                                         .last_key = reader->last_key,
                                         .pending = reader->pending};
}

bool checkpoint_reader_complete(const struct checkpoint_reader *reader)
{
    return reader->phase == PHASE_COMPLETE;
}

bool checkpoint_reader_begun(const struct checkpoint_reader *reader)
{
    return reader->head.id[0] != 0;
}

const struct checkpoint_header *checkpoint_reader_header(const struct checkpoint_reader *reader)
{
    return &reader->head;
}

const struct checkpoint_position *checkpoint_reader_position(const struct checkpoint_reader *reader)
{
    return &reader->point;
}

const struct buf *checkpoint_reader_key(const struct checkpoint_reader *reader)
{
    return &reader->last_key;
}

uint64_t checkpoint_reader_offset(const struct checkpoint_reader *reader)
{
    return reader->offset;
}

const char *checkpoint_reader_error(const struct checkpoint_reader *reader)
{
    return reader->fault;
}
