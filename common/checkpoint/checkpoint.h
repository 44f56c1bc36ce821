/*
 * A checkpoint is a copy of the entire index, encoded as a stream of bytes. Each change of the
 * index has a sequence number, and a checkpoint includes all changes up to one such number. A
 * master that joins a cluster downloads a checkpoint, and a backup file contains one
 * (larder-files(5), 'Backups'). This module implements only the format, and does no I/O.
 *
 * The stream consists of blocks. Each block ends with a digest of its content and of the previous
 * block's digest. A reader therefore detects a block that is corrupt, missing, duplicated, out of
 * order or from another checkpoint as soon as it reaches that block. To resume an interrupted
 * download, a client sends the last digest that it has received, and the master continues the chain
 * from there.
 *
 * In the layout below, sizes in parentheses are in bytes, and numbers are big-endian binary.
 *
 *   stream = "LARDERCP" VERSION(4) H-block D-block... E-block
 *   block  = TYPE(1) LENGTH(4) PAYLOAD CHAIN(16)
 *
 * VERSION is 1 plus the index's marks (format_marks.h). LENGTH is the size of the payload, which is
 * at most 16 MiB. TYPE is one of these letters, which determines the payload:
 *
 *   H  ID(32) STORE(32) SEQUENCE(8) MADE(8)
 *   D  one or more entries, each KEYLEN(2) VALUELEN(4) KEY VALUE
 *   E  ENTRIES(8) BYTES(8)
 *
 * In the H block, ID identifies the checkpoint and STORE is the ID in the index's "!mid". Both are
 * hexadecimal text. SEQUENCE is the number of the last change that the checkpoint contains, and
 * MADE is when it was taken, in Unix milliseconds.
 *
 * The D blocks contain the entries of the index, in ascending order of their keys across the whole
 * stream.
 *
 * In the E block, ENTRIES is the number of entries, and BYTES is the total size of their keys and
 * values. A stream is complete only if it ends with an E block whose counts are correct.
 *
 * CHAIN is the MD5 of the previous block's CHAIN followed by this block's TYPE, LENGTH and PAYLOAD.
 * For the first block, the previous CHAIN is one byte with the value VERSION minus 1, followed by
 * 15 zero bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/base/hashes/md5.h"
#include "common/base/status.h"

struct buf;

enum {
    CHECKPOINT_BLOCK = 256 * 1024,          /* A writer ends a block after this many bytes. */
    CHECKPOINT_BLOCK_MAX = 16 * 1024 * 1024 /* The largest payload that a reader accepts. */
};

/* The content of a checkpoint's first block. */
struct checkpoint_header {
    char id[IDENTITY_SIZE + 1];    /* The checkpoint's ID, by which a download is resumed. */
    char store[IDENTITY_SIZE + 1]; /* The ID of the index that the checkpoint was taken from. */
    uint64_t sequence;             /* The sequence number of the last change that is included. */
    uint64_t made_ms;              /* When the checkpoint was taken, in Unix milliseconds. */
    unsigned marks;                /* The index's marks (format_marks.h). */
};

/* A position at the end of a block. Together with the last key, it is enough to resume the
 * checkpoint from there. */
struct checkpoint_position {
    uint64_t entries;
    uint64_t bytes; /* The total size of the keys and values so far. */
    unsigned char chain[MD5_SIZE];
};

/*
 * --- Writing ---
 *
 * The functions that take `out` append to it and advance `point`. They return ST_INTERNAL if
 * the MD5 cannot be computed.
 */

/* Writes the start of a checkpoint, and initializes *point. */
[[nodiscard]] enum status checkpoint_begin(struct buf *out, const struct checkpoint_header *head,
                                           struct checkpoint_position *point);
/* Appends an entry to `entries`, the payload of the next block. Keys must be in ascending order
 * throughout the checkpoint, and must be 1 to 65535 bytes long. The entry must fit in
 * CHECKPOINT_BLOCK_MAX bytes. */
void checkpoint_add(struct buf *entries, const void *key, size_t key_len, const void *value,
                    size_t value_len);
/* Writes a block of `count` entries that checkpoint_add() has collected. `count` must not be 0. */
[[nodiscard]] enum status checkpoint_block(struct buf *out, const struct buf *entries,
                                           uint64_t count, struct checkpoint_position *point);
/* Writes the end block, which holds the total numbers of entries and bytes. */
[[nodiscard]] enum status checkpoint_end(struct buf *out, struct checkpoint_position *point);

/*
 * --- Reading ---
 *
 * The caller passes bytes to a reader as they arrive. The reader verifies each block, and then
 * passes its content to a sink.
 */

struct checkpoint_reader;

/* The callbacks of a reader. If one returns an error, the reader stops with that error. */
struct checkpoint_sink {
    enum status (*header)(void *arg, const struct checkpoint_header *head);
    /* Receives an entry. The key and value are valid only during the call. */
    enum status (*entry)(void *arg, const char *key, size_t key_len, const char *value,
                         size_t value_len);
    /* Receives the raw bytes of each block, after its content has been processed. The first call
     * includes the magic string and the version. May be NULL. */
    enum status (*block)(void *arg, const char *bytes, size_t len);
};

/* Creates a reader, which `sink` must outlive. */
[[nodiscard]] struct checkpoint_reader *checkpoint_reader_new(const struct checkpoint_sink *sink,
                                                              void *arg);
void checkpoint_reader_free(struct checkpoint_reader *reader);

/* Processes the next bytes of the stream. Returns ST_CORRUPT if they are not a valid checkpoint, or
 * ST_NOT_IMPLEMENTED if the format version is not supported; checkpoint_reader_error() has the
 * details. May also return an error from the sink. After a failure, every further call
 * returns the same error. */
[[nodiscard]] enum status checkpoint_reader_feed(struct checkpoint_reader *reader, const void *data,
                                                 size_t len);

/* Discards the bytes after the last complete block. Call this before resuming an interrupted
 * download. */
void checkpoint_reader_drop_partial(struct checkpoint_reader *reader);
/* Resets the reader so that it can read another checkpoint. */
void checkpoint_reader_reset(struct checkpoint_reader *reader);

/* Returns true once the end block has been read and its counts are correct. No data may follow that
 * block. */
bool checkpoint_reader_complete(const struct checkpoint_reader *reader);
/* Returns true once the header has been read. */
bool checkpoint_reader_begun(const struct checkpoint_reader *reader);
/* Returns the header, which is all zeros until it has been read. */
const struct checkpoint_header *checkpoint_reader_header(const struct checkpoint_reader *reader);
/* Returns the position at the end of the last complete block. */
const struct checkpoint_position *
checkpoint_reader_position(const struct checkpoint_reader *reader);
/* Returns the last key that was read, which is empty before the first entry. */
const struct buf *checkpoint_reader_key(const struct checkpoint_reader *reader);
/* Returns the length of the stream up to the end of the last complete block. */
uint64_t checkpoint_reader_offset(const struct checkpoint_reader *reader);
/* Returns a message such as "byte 1234: ..." that explains ST_CORRUPT or ST_NOT_IMPLEMENTED. */
const char *checkpoint_reader_error(const struct checkpoint_reader *reader);
