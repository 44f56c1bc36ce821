/* Maps objects and index changes to read slots, and writes and parses lists of slots. */
#include "common/protocol/read_slots.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/planted.h"
#include "common/base/text.h"
#include "common/format/entry.h"
#include "common/format/index_keys.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

unsigned read_slot_of_object(const char *key, size_t len)
{
    if (len < KEY_MIN || *key != '/' || key_is_admin(key, len))
        return READ_SLOT_STORE;

    char sum[BLOCK_DIGEST_SUM]; /* The most significant byte comes first. */
    block_digest_hash64(key, len, 0, sum);
    unsigned top = (unsigned)(unsigned char)sum[0] << 8 | (unsigned char)sum[1];
    return 1 + top % (READ_SLOTS - 1);
}

/* Removes the prefix from the name, and returns true, if the name starts with it. */
static bool skip(const char **name, size_t *len, const char *prefix)
{
    size_t prefix_len = strlen(prefix);
    if (*len < prefix_len || memcmp(*name, prefix, prefix_len) != 0)
        return false;
    *name += prefix_len;
    *len -= prefix_len;
    return true;
}

/* An object shares its slot with its work, metadata, events, versions and sidecars. Any name that
 * is not known here belongs to READ_SLOT_STORE. */
unsigned read_slot_of_change(const char *name, size_t len)
{
    struct version_parts object;
    if (skip(&name, &len, INDEX_NOTIFICATION))
        return READ_SLOT_NONE;

    if (!skip(&name, &len, INDEX_WORK) && !skip(&name, &len, INDEX_META))
        (void)skip(&name, &len, INDEX_EVENT);
    if (skip(&name, &len, KEY_UPLOADS "/") || skip(&name, &len, KEY_PARTS "/"))
        return READ_SLOT_NONE; /* An open multipart upload, or one of its parts. */

    (void)version_key_split(name, len, &object);
    return read_slot_of_object(object.key, object.len);
}

/* --- What the leader remembers --- */

void read_slots_note(struct read_slots *slots, const struct entry *entry)
{
    uint64_t last = entry_last(entry);
    struct entry_op op;
    for (const char *at = entry->ops; entry_next_op(&at, entry->ops + entry->ops_len, &op);) {
        unsigned slot = read_slot_of_change(op.key, op.key_len);
        if (slot != READ_SLOT_NONE)
            slots->changed[slot] = last;
    }
}

/* Earlier leaders may have changed any slot, so every read needs `term_head`. */
uint64_t read_slots_needed(const struct read_slots *slots, unsigned slot, uint64_t end)
{
    if (slot == READ_SLOT_STORE)
        return end;

    uint64_t term_head = slots->term_head, store = slots->changed[READ_SLOT_STORE];
    uint64_t own = planted("skip-own-commit") ? 0 : slots->changed[slot];
    uint64_t shared = MAX(term_head, store), last = MAX(shared, own);
    return MIN(last, end);
}

/* --- A follower's request, and the leader's response --- */

void read_slots_write(struct buf *out, const uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (i)
            buf_addc(out, '.');
        if (numbers[i] == READ_SLOT_BUSY)
            buf_addc(out, '-');
        else
            buf_addf(out, "%" PRIu64, numbers[i]);
    }
}

/* Returns the length of the list, or 0 if it is malformed or too long. */
static size_t parse_list(const char *text, uint64_t numbers[READ_SLOTS_ASKED])
{
    for (size_t count = 0; count < READ_SLOTS_ASKED; text++) {
        if (*text == '-') {
            numbers[count] = READ_SLOT_BUSY;
            text++;
        } else if (!decimal_next(&text, &numbers[count])) {
            break;
        }
        count++;
        if (*text != '.')
            return *text ? 0 : count;
    }
    return 0;
}

size_t read_slots_parse_request(const char *text, uint64_t slots[READ_SLOTS_ASKED])
{
    size_t count = parse_list(text, slots);
    for (size_t i = 0; i < count; i++)
        if (slots[i] >= READ_SLOTS)
            return 0;
    return count;
}

bool read_slots_parse_response(const char *text, size_t count, uint64_t needed[READ_SLOTS_ASKED])
{
    size_t given = parse_list(text, needed);
    for (size_t i = 1; given == 1 && i < count; i++)
        needed[i] = needed[0];
    return given == 1 || (given && given == count);
}
