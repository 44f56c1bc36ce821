/*
 * This module defines the entries of the log that the masters of a cluster share
 * (larder-protocol(7), 'Log in etcd'). An entry holds a group of index changes, as a list of
 * operations that each set or remove one LevelDB key. The module does no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct buf;

enum {
    ENTRY_MAX = 1024 * 1024,
    ENTRY_HEADER = 64,
    ENTRY_OPS_MAX = ENTRY_MAX - ENTRY_HEADER,
    ENTRY_TOKEN = 16
};

struct entry {
    uint64_t first; /* The sequence number of the first change, at least 1. */
    uint32_t count; /* The number of changes, at least 1. */
    uint64_t term;  /* The term of the leader that appended the entry. */
    unsigned char
        token[ENTRY_TOKEN]; /* Random bytes by which a leader recognizes its own append. */
    const char *ops;        /* The operations, as written by entry_add_op(). */
    size_t ops_len;
};

/* Appends the encoded entry to `out`. Returns ST_OK, ST_TOO_LARGE or ST_INTERNAL. */
[[nodiscard]] enum status entry_encode(struct buf *out, const struct entry *entry);
/* Decodes an entry, whose `ops` then points into `bytes`. Returns ST_CORRUPT if the entry or any of
 * its operations is invalid, so the operations need no further checks when they are applied. */
[[nodiscard]] enum status entry_decode(struct entry *entry, const char *bytes, size_t len);
/* Returns the sequence number of the entry's last change. */
uint64_t entry_last(const struct entry *entry);
/* An entry that skips more sequence numbers than `count` can hold has one operation, which sets
 * INDEX_SEQUENCE to the last of them. Returns that number, or 0 for any other entry. */
uint64_t entry_long_skip(const struct entry *entry);

/* --- Operations --- */

struct entry_op {
    const char *key;
    size_t key_len;
    const char *value; /* NULL if the operation removes the key. */
    size_t value_len;
};

/* Appends an operation whose key is `prefix` followed by `key`. If `value` is NULL, the operation
 * removes that key. */
void entry_add_op(struct buf *ops, const char *prefix, const char *key, size_t key_len,
                  const char *value, size_t value_len);
/* Reads the operation at *at, and advances *at. Returns false at the end, or if the operation is
 * truncated. In the second case, *at differs from `end`. */
bool entry_next_op(const char **at, const char *end, struct entry_op *op);
/* Returns true if the operation enables versioning for a bucket, or stores a version that a release
 * without versioning does not know. Such releases cannot decode an entry that has one. */
bool entry_op_uses_versions(const struct entry_op *op);
/* Likewise, returns true if the operation stores a record or work that has a fragment. */
bool entry_op_uses_fragments(const struct entry_op *op);
/* Returns the marks (format_marks.h) that an index needs once it has applied the operation. */
unsigned entry_op_marks(const struct entry_op *op);
