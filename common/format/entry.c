/* This file encodes and decodes the entries of a master cluster's log (entry.h). */
#include "common/format/entry.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/format_marks.h"
#include "common/format/index_keys.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/version.h"

/* The offsets of the header's fields. The digest covers the fields before it and the operations. */
enum { MAGIC = 0, FIRST = 8, COUNT = 16, LENGTH = 20, TERM = 24, TOKEN = 32, DIGEST = 48 };
enum { OP_HEAD = 8 };

#define OP_REMOVE UINT32_MAX

/* The magic string is followed by the digit from format_of(). */
static const char magic[7] = {'l', 'a', 'r', 'd', 'e', 'r', 'L'};

/* --- Little-endian numbers --- */

static void put_number(char *to, uint64_t value, size_t size)
{
    for (size_t i = 0; i < size; i++)
        to[i] = (char)(value >> (8 * i) & 255);
}

static uint64_t get_number(const char *from, size_t size)
{
    uint64_t value = 0;
    for (size_t i = size; i--;)
        value = value << 8 | (unsigned char)from[i];
    return value;
}

/* --- Operations --- */

void entry_add_op(struct buf *ops, const char *prefix, const char *key, size_t key_len,
                  const char *value, size_t value_len)
{
    char head[OP_HEAD];
    size_t prefix_len = strlen(prefix);
    put_number(head, prefix_len + key_len, 4);
    put_number(head + 4, value ? value_len : OP_REMOVE, 4);

    buf_add(ops, head, sizeof head);
    buf_add(ops, prefix, prefix_len);
    buf_add(ops, key, key_len);
    if (value)
        buf_add(ops, value, value_len);
}

bool entry_next_op(const char **at, const char *end, struct entry_op *op)
{
    size_t left = (size_t)(end - *at);
    if (left < OP_HEAD)
        return false;

    op->key_len = get_number(*at, 4);
    op->value_len = get_number(*at + 4, 4);
    bool removes = op->value_len == OP_REMOVE;
    if (removes)
        op->value_len = 0;

    left -= OP_HEAD;
    if (op->key_len > left || op->value_len > left - op->key_len)
        return false;

    op->key = *at + OP_HEAD;
    op->value = removes ? NULL : op->key + op->key_len;
    *at = op->key + op->key_len + op->value_len;
    return true;
}

static bool contains(const char *bytes, size_t len, const char *text)
{
    return memmem(bytes, len, text, strlen(text)) != NULL;
}

/* Searches the value for the setting of a versioned bucket, or for the version in a record. A
 * record has spaces only around its words, and quotes inside a setting are escaped, so neither text
 * can occur by chance. */
bool entry_op_uses_versions(const struct entry_op *op)
{
    struct version_parts parts;
    if (!op->value || op->key_len < 2)
        return false;

    if (op->key[0] != '/')
        return memcmp(op->key, INDEX_BUCKET, 2) == 0 &&
               contains(op->value, op->value_len, ",\"versioning\":");

    if (version_key_split(op->key, op->key_len, &parts))
        return parts.id.kind != VERSION_SIDECAR;
    return op->value_len && op->value[0] == 'L' && contains(op->value, op->value_len, " version ");
}

/* A record or work that has a fragment starts with "L2" or "W2" (record.h). */
bool entry_op_uses_fragments(const struct entry_op *op)
{
    if (!op->value || op->value_len < 3 || op->key_len < 2)
        return false;
    if (op->key[0] == '/')
        return memcmp(op->value, "L2 ", 3) == 0;
    return memcmp(op->key, INDEX_WORK, 2) == 0 && memcmp(op->value, "W2\n", 3) == 0;
}

/* Returns true if the operation stores the metadata of an encrypted object. */
static bool uses_client_keys(const struct entry_op *op)
{
    return op->value && op->key_len > strlen(INDEX_META) &&
           !memcmp(op->key, INDEX_META "/", strlen(INDEX_META "/")) &&
           contains(op->value, op->value_len, "\n" STORED_ENCRYPTED ": ");
}

/* Returns true if the operation stores the key ring, or the metadata of an object that has the
 * store's key. An earlier master would store plain text in a bucket with default encryption. */
static bool uses_store_key(const struct entry_op *op)
{
    static const char settings[] = INDEX_BUCKET "admin";
    if (op->value && text_equals(op->key, op->key_len, settings))
        return contains(op->value, op->value_len, "\"key-ring\":");
    return uses_client_keys(op) && contains(op->value, op->value_len, "\n" STORED_ENCRYPTED ": 2 ");
}

unsigned entry_op_marks(const struct entry_op *op)
{
    return (entry_op_uses_versions(op) ? FORMAT_VERSIONS : 0U) |
           (entry_op_uses_fragments(op) ? FORMAT_FRAGMENTS : 0U) |
           (uses_client_keys(op) ? FORMAT_CLIENT_KEYS : 0U) |
           (uses_store_key(op) ? FORMAT_STORE_KEY : 0U);
}

/* --- Entries --- */

uint64_t entry_long_skip(const struct entry *entry)
{
    const char *at = entry->ops;
    struct entry_op op;
    uint64_t last;
    if (!entry->ops_len || !entry_next_op(&at, at + entry->ops_len, &op))
        return 0;

    bool sets_sequence = op.value && op.key_len == strlen(INDEX_SEQUENCE) &&
                         memcmp(op.key, INDEX_SEQUENCE, op.key_len) == 0;
    if (!sets_sequence || !decimal_parse_bytes(op.value, op.value_len, &last))
        return 0;
    return last > entry->first ? last : 0;
}

/* Returns the digit that follows the magic string. It names the newest feature that the entry
 * uses, so that a release without that feature refuses the entry. */
static char format_of(const struct entry *entry)
{
    if (entry_long_skip(entry))
        return '3';

    const char *at = entry->ops;
    struct entry_op op;
    unsigned marks = 0;
    while (entry->ops_len && entry_next_op(&at, entry->ops + entry->ops_len, &op))
        marks |= entry_op_marks(&op);

    if (marks & FORMAT_STORE_KEY)
        return '6';
    if (marks & FORMAT_CLIENT_KEYS)
        return '5';
    if (marks & FORMAT_FRAGMENTS)
        return '4';
    return marks & FORMAT_VERSIONS ? '2' : '1';
}

enum status entry_encode(struct buf *out, const struct entry *entry)
{
    char head[ENTRY_HEADER];
    unsigned char digest[MD5_SIZE];
    if (entry->ops_len > ENTRY_OPS_MAX)
        return ST_TOO_LARGE;

    memcpy(head + MAGIC, magic, sizeof magic);
    head[MAGIC + sizeof magic] = format_of(entry);
    put_number(head + FIRST, entry->first, 8);
    put_number(head + COUNT, entry->count, 4);
    put_number(head + LENGTH, entry->ops_len, 4);
    put_number(head + TERM, entry->term, 8);
    memcpy(head + TOKEN, entry->token, ENTRY_TOKEN);

    enum status st = md5_pair(head, DIGEST, entry->ops, entry->ops_len, digest);
    if (st)
        return st;
    memcpy(head + DIGEST, digest, sizeof digest);

    buf_add(out, head, sizeof head);
    buf_add(out, entry->ops, entry->ops_len);
    return ST_OK;
}

static bool operations_are_valid(const struct entry *entry)
{
    const char *at = entry->ops;
    const char *end = at + entry->ops_len;
    struct entry_op op;
    while (entry_next_op(&at, end, &op))
        if (op.key_len == 0)
            return false;
    return at == end;
}

enum status entry_decode(struct entry *entry, const char *bytes, size_t len)
{
    unsigned char digest[MD5_SIZE];
    if (len < ENTRY_HEADER || len > ENTRY_MAX || memcmp(bytes, magic, sizeof magic) != 0 ||
        get_number(bytes + LENGTH, 4) != len - ENTRY_HEADER)
        return ST_CORRUPT;

    entry->first = get_number(bytes + FIRST, 8);
    entry->count = (uint32_t)get_number(bytes + COUNT, 4);
    entry->term = get_number(bytes + TERM, 8);
    memcpy(entry->token, bytes + TOKEN, ENTRY_TOKEN);
    entry->ops = bytes + ENTRY_HEADER;
    entry->ops_len = len - ENTRY_HEADER;

    enum status st = md5_pair(bytes, DIGEST, entry->ops, entry->ops_len, digest);
    if (st)
        return st;

    /*
     * The digest must match, the sequence numbers must be valid, and the format's digit must be the
     * one that the operations require.
     */
    bool valid = memcmp(digest, bytes + DIGEST, sizeof digest) == 0 && entry->count &&
                 entry->first && entry->first <= UINT64_MAX - entry->count &&
                 operations_are_valid(entry) && bytes[MAGIC + sizeof magic] == format_of(entry);
    return valid ? ST_OK : ST_CORRUPT;
}

uint64_t entry_last(const struct entry *entry)
{
    uint64_t last = entry_long_skip(entry);
    return last ? last : entry->first + entry->count - 1;
}
