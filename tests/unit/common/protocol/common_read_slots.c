/*
 * A read waits for the changes that may concern it, and masters agree on which those are.
 *
 * Objects are hashed to 4,096 slots, and the leader remembers the last change in each. A follower's
 * read waits for the changes in its object's slot, and for those in READ_SLOT_STORE. No read of one
 * object waits for a change in READ_SLOT_NONE.
 */
#include <string.h>

#include "common/base/buf.h"
#include "common/format/entry.h"
#include "common/format/index_keys.h"
#include "common/format/objects/version.h"
#include "common/format/placement/shard_map.h"
#include "common/protocol/read_slots.h"
#include "tests/unit/rows.h"

#define KEY     "/bucket/key"
#define HISTORY KEY_HISTORY KEY "\001"
#define UPLOAD                                                                                     \
    KEY "\001"                                                                                     \
        "0123456789abcdef0123456789abcdef"

enum { KEY_SLOT = 3618, OTHER_SLOT = 673 }; /* The slots of KEY and of "/a". */

/* These numbers are part of the protocol. The lengths cover each variant of XXH3. */
TEST(the_hash_never_changes)
{
    static const struct {
        const char *key;
        unsigned slot;
    } cases[] = {{"/a", OTHER_SLOT},
                 {"/b/\xc3\xa9\xff\x01", 3174},
                 {KEY, KEY_SLOT},
                 {"/bucket/photos/2024/cat.jpg", 2102}};

    FOR_EACH (row, cases)
        ck_assert_uint_eq(read_slot_of_object(row->key, strlen(row->key)), row->slot);

    char key[1024];
    memset(key, 'k', sizeof key);
    key[0] = '/';
    ck_assert_uint_eq(read_slot_of_object(key, 200), 3454);
    ck_assert_uint_eq(read_slot_of_object(key, 1024), 1933);
}

TEST(a_read_of_anything_but_an_object_waits_for_all_changes)
{
    static const char *const keys[] = {
        "", "/", "key", KEY_SETTINGS "bucket", KEY_UPLOADS UPLOAD, HISTORY "00000000000000000"};
    FOR_EACH (key, keys)
        ck_assert_uint_eq(read_slot_of_object(*key, strlen(*key)), READ_SLOT_STORE);
}

TEST(every_entry_of_the_index_has_its_slot)
{
    static const struct {
        const char *name;
        unsigned slot;
    } cases[] = {
        {KEY, KEY_SLOT},
        {INDEX_WORK KEY, KEY_SLOT},
        {INDEX_META KEY, KEY_SLOT},
        {INDEX_EVENT KEY, KEY_SLOT},
        /* The entries for the object's other versions. */
        {HISTORY "00000000000000000", KEY_SLOT},
        {HISTORY "fffffffffffffff0v", KEY_SLOT},
        {HISTORY "fffffffffffffff0d", KEY_SLOT},
        {HISTORY "fffffffffffffff0s", KEY_SLOT},
        {HISTORY "ffffffffffffffffs", KEY_SLOT},
        {INDEX_WORK HISTORY "fffffffffffffff0v", KEY_SLOT},
        {INDEX_META HISTORY "fffffffffffffff0s", KEY_SLOT},

        /* Multipart uploads, their parts, and queued notifications. */
        {KEY_UPLOADS UPLOAD, READ_SLOT_NONE},
        {INDEX_META KEY_UPLOADS UPLOAD, READ_SLOT_NONE},
        {KEY_INTERNAL "p" UPLOAD "/00001", READ_SLOT_NONE},
        {INDEX_WORK KEY_INTERNAL "p" UPLOAD "/00001", READ_SLOT_NONE},
        {INDEX_NOTIFICATION "target/0000000000000400", READ_SLOT_NONE},

        /* Entries about buckets, volumes and the store, which may affect any read. */
        {KEY_INTERNAL "b/bucket", READ_SLOT_STORE},
        {KEY_SETTINGS "bucket", READ_SLOT_STORE},
        {INDEX_META KEY_SETTINGS "bucket", READ_SLOT_STORE},
        {INDEX_BUCKET "bucket", READ_SLOT_STORE},
        {INDEX_BUCKET, READ_SLOT_STORE},
        {INDEX_VOLUME "host:3001", READ_SLOT_STORE},
        {INDEX_EPOCHS "0123", READ_SLOT_STORE},
        {INDEX_EVENT, READ_SLOT_STORE},
        {INDEX_EPOCH, READ_SLOT_STORE},
        {INDEX_STORE, READ_SLOT_STORE},
        {INDEX_SEQUENCE, READ_SLOT_STORE},
        {INDEX_RESTORED, READ_SLOT_STORE},
        {INDEX_ROSTER, READ_SLOT_STORE},
        {INDEX_LAST, READ_SLOT_STORE},
        {SHARD_MAP_ENTRY, READ_SLOT_STORE},

        /* Names that no release writes yet. */
        {"", READ_SLOT_STORE},
        {"!x" KEY, READ_SLOT_STORE},
        {INDEX_WORK INDEX_META KEY, READ_SLOT_STORE},
        {KEY_INTERNAL "x" KEY, READ_SLOT_STORE},
        {KEY_INTERNAL "policy", READ_SLOT_STORE},
        {HISTORY "fffffffffffffff0x", READ_SLOT_STORE},
        {KEY_HISTORY KEY, READ_SLOT_STORE},
    };
    FOR_EACH (row, cases)
        ck_row(read_slot_of_change(row->name, strlen(row->name)) == row->slot);
}

/* Notes a log entry with `count` sequence numbers from `first` that changes the index entry `name`.
 * It also changes a multipart upload, which must delay no read of an object. */
#define note_change(slots, name, ...)                                                              \
    note_entry_with_change((slots), (name), (struct entry){__VA_ARGS__})

static void note_entry_with_change(struct read_slots *slots, const char *name, struct entry entry)
{
    SCOPED_BUF ops = {};
    entry_add_op(&ops, KEY_UPLOADS, UPLOAD, strlen(UPLOAD), "", 0);
    entry_add_op(&ops, name, "", 0, NULL, 0); /* This operation removes `name`. */
    entry.ops = buf_text(&ops);
    entry.ops_len = ops.len;
    read_slots_note(slots, &entry);
}

/* The log ends at the sequence number `end`. A read of KEY must wait for the number `key`, and a
 * read of "/a" for `other`. A read of the entire store always waits for the end. */
struct waits {
    uint64_t end, key, other;
};

#define assert_waits(slots, ...)                                                                   \
    do {                                                                                           \
        const struct waits expected = {__VA_ARGS__};                                               \
        ck_assert_uint_eq(read_slots_needed((slots), KEY_SLOT, expected.end), expected.key);       \
        ck_assert_uint_eq(read_slots_needed((slots), OTHER_SLOT, expected.end), expected.other);   \
        ck_assert_uint_eq(read_slots_needed((slots), READ_SLOT_STORE, expected.end),               \
                          expected.end);                                                           \
    } while (0)

/* A term is the time in office of one leader. `term_head` is where the log ended when it began. */
TEST(a_read_waits_for_its_slot_the_store_and_earlier_terms)
{
    static struct read_slots slots;

    /* Every read waits for the earlier terms. */
    slots.term_head = 10;
    assert_waits(&slots, .end = 10, .key = 10, .other = 10);

    /* A change of an object delays only the reads of that object. */
    note_change(&slots, KEY, .first = 11, .count = 2);
    assert_waits(&slots, .end = 12, .key = 12, .other = 10);
    note_change(&slots, "/a", .first = 13, .count = 1);
    assert_waits(&slots, .end = 13, .key = 12, .other = 13);

    /* A notification delays neither read, and nor does an entry that only skips numbers. */
    note_change(&slots, INDEX_NOTIFICATION "target/0", .first = 14, .count = 1);
    assert_waits(&slots, .end = 14, .key = 12, .other = 13);
    const struct entry skip = {.first = 15, .count = 5, .ops = ""};
    read_slots_note(&slots, &skip);
    assert_waits(&slots, .end = 19, .key = 12, .other = 13);

    /* A change of a bucket delays both reads. */
    note_change(&slots, INDEX_BUCKET "bucket", .first = 20, .count = 1);
    assert_waits(&slots, .end = 20, .key = 20, .other = 20);

    /* If an append fails, the log still ends at 20, and no read waits for more than that. */
    note_change(&slots, KEY, .first = 21, .count = 5);
    assert_waits(&slots, .end = 25, .key = 25, .other = 20);
    assert_waits(&slots, .end = 20, .key = 20, .other = 20);

    /* Other changes then reuse the numbers of the failed append. */
    note_change(&slots, "/a", .first = 21, .count = 1);
    assert_waits(&slots, .end = 21, .key = 21, .other = 21);
    note_change(&slots, KEY, .first = 22, .count = 1);
    assert_waits(&slots, .end = 22, .key = 22, .other = 21);

    /* A new term begins, and a late append of the earlier term changes nothing. */
    slots.term_head = 40;
    assert_waits(&slots, .end = 40, .key = 40, .other = 40);
    note_change(&slots, INDEX_ROSTER, .first = 23, .count = 1);
    assert_waits(&slots, .end = 40, .key = 40, .other = 40);
}

/* The parser returns the number of slots, or 0 for an invalid request. */
TEST(a_request_lists_slots_with_dots_between_them)
{
    uint64_t slots[READ_SLOTS_ASKED];
    ck_assert_uint_eq(read_slots_parse_request("1", slots), 1);
    ck_assert_uint_eq(read_slots_parse_request("4095.0.7", slots), 3);
}

TEST(a_malformed_request_is_refused)
{
    static const char *const texts[] = {"", "4096", "-", "1.", ".1", "1..2", "1 ", "-1", "1,2"};

    FOR_EACH (text, texts) {
        uint64_t slots[READ_SLOTS_ASKED];
        ck_assert_msg(read_slots_parse_request(*text, slots) == 0, "%s", *text);
    }
}

TEST(the_longest_request_fits_and_one_more_slot_is_refused)
{
    uint64_t slots[READ_SLOTS_ASKED];
    for (size_t i = 0; i < READ_SLOTS_ASKED; i++)
        slots[i] = READ_SLOTS - 1;
    SCOPED_BUF longest = {};
    read_slots_write(&longest, slots, READ_SLOTS_ASKED);

    ck_assert_uint_lt(longest.len, READ_SLOTS_REQUEST_SIZE);
    ck_assert_uint_eq(read_slots_parse_request(buf_text(&longest), slots), READ_SLOTS_ASKED);

    buf_adds(&longest, ".1");
    ck_assert_uint_eq(read_slots_parse_request(buf_text(&longest), slots), 0);
}

enum { REQUESTED_SLOTS = 3 };

TEST(a_response_has_a_number_for_each_slot_or_one_for_all)
{
    static const struct {
        const char *text, *rewritten;
    } rows[] = {
        {"7.-.0", "7.-.0"}, /* "-" stands for a change that is still being committed. */
        {"12", "12.12.12"},
    };

    FOR_EACH (row, rows) {
        uint64_t needed[READ_SLOTS_ASKED];
        ck_assert(read_slots_parse_response(row->text, REQUESTED_SLOTS, needed));

        SCOPED_BUF text = {};
        read_slots_write(&text, needed, REQUESTED_SLOTS);
        ck_assert_str_eq(buf_text(&text), row->rewritten);
    }
}

TEST(a_response_with_a_wrong_count_or_an_overflow_is_refused)
{
    static const char *const texts[] = {"7.8", "7.8.9.10", "", "7.8.99999999999999999999"};

    FOR_EACH (text, texts) {
        uint64_t needed[READ_SLOTS_ASKED];
        ck_assert_msg(!read_slots_parse_response(*text, REQUESTED_SLOTS, needed), "%s", *text);
    }
}

int main(void)
{
    return run_tests();
}
