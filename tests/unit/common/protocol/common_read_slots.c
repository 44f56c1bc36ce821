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
#include "tests/unit/suite.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define KEY          "/bucket/key"
#define HISTORY      KEY_HISTORY KEY "\001"
#define UPLOAD                                                                                     \
    KEY "\001"                                                                                     \
        "0123456789abcdef0123456789abcdef"

enum { KEY_SLOT = 3618, OTHER_SLOT = 673 };

/* These numbers are part of the protocol. The lengths cover each variant of XXH3. */
START_TEST(the_hash_never_changes)
{
    static const struct {
        const char *key;
        unsigned slot;
    } cases[] = {{"/a", OTHER_SLOT},
                 {"/b/\xc3\xa9\xff\x01", 3174},
                 {KEY, KEY_SLOT},
                 {"/bucket/photos/2024/cat.jpg", 2102}};

    for (size_t i = 0; i < COUNT(cases); i++)
        ck_assert_uint_eq(read_slot_of_object(cases[i].key, strlen(cases[i].key)), cases[i].slot);

    char key[1024];
    memset(key, 'k', sizeof key);
    key[0] = '/';
    ck_assert_uint_eq(read_slot_of_object(key, 200), 3454);
    ck_assert_uint_eq(read_slot_of_object(key, 1024), 1933);
}
END_TEST

START_TEST(a_read_of_anything_but_an_object_waits_for_all_changes)
{
    static const char *const keys[] = {
        "", "/", "key", KEY_SETTINGS "bucket", KEY_UPLOADS UPLOAD, HISTORY "00000000000000000"};
    for (size_t i = 0; i < COUNT(keys); i++)
        ck_assert_uint_eq(read_slot_of_object(keys[i], strlen(keys[i])), READ_SLOT_STORE);
}
END_TEST

START_TEST(every_entry_of_the_index_has_its_slot)
{
    static const struct {
        const char *name;
        unsigned slot;
    } cases[] = {
        {KEY, KEY_SLOT},
        {INDEX_WORK KEY, KEY_SLOT},
        {INDEX_META KEY, KEY_SLOT},
        {INDEX_EVENT KEY, KEY_SLOT},
        {HISTORY "00000000000000000", KEY_SLOT},
        {HISTORY "fffffffffffffff0v", KEY_SLOT},
        {HISTORY "fffffffffffffff0d", KEY_SLOT},
        {HISTORY "fffffffffffffff0s", KEY_SLOT},
        {HISTORY "ffffffffffffffffs", KEY_SLOT},
        {INDEX_WORK HISTORY "fffffffffffffff0v", KEY_SLOT},
        {INDEX_META HISTORY "fffffffffffffff0s", KEY_SLOT},

        {KEY_UPLOADS UPLOAD, READ_SLOT_NONE},
        {INDEX_META KEY_UPLOADS UPLOAD, READ_SLOT_NONE},
        {KEY_INTERNAL "p" UPLOAD "/00001", READ_SLOT_NONE},
        {INDEX_WORK KEY_INTERNAL "p" UPLOAD "/00001", READ_SLOT_NONE},
        {INDEX_NOTIFICATION "target/0000000000000400", READ_SLOT_NONE},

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
    for (size_t i = 0; i < COUNT(cases); i++)
        ck_assert_msg(read_slot_of_change(cases[i].name, strlen(cases[i].name)) == cases[i].slot,
                      "case %zu", i);
}
END_TEST

START_TEST(a_read_needs_its_slot_the_store_and_earlier_terms)
{
    /* Each step may begin a term at `term_head`, and may propose an entry that changes `name` and
     * has `count` sequence numbers from `first`. The log then ends at `end`. A read of KEY must
     * wait for the number `key_needs`, and a read of "/a" for `other_needs`. */
    static const struct {
        uint64_t term_head, first;
        uint32_t count;
        const char *name;
        uint64_t end, key_needs, other_needs;
    } steps[] = {
        {10, 0, 0, NULL, 10, 10, 10},
        {0, 11, 2, KEY, 12, 12, 10},
        {0, 13, 1, "/a", 13, 12, 13},
        {0, 14, 1, INDEX_NOTIFICATION "target/0", 14, 12, 13},
        {0, 15, 5, NULL, 19, 12, 13}, /* a skip */
        {0, 20, 1, INDEX_BUCKET "bucket", 20, 20, 20},
        {0, 21, 5, KEY, 25, 25, 20},
        {0, 0, 0, NULL, 20, 20, 20}, /* That append has failed. */
        {0, 21, 1, "/a", 21, 21, 21},
        {0, 22, 1, KEY, 22, 22, 21},
        {40, 0, 0, NULL, 40, 40, 40},
        {0, 23, 1, INDEX_ROSTER, 40, 40, 40}, /* a late append of the earlier term */
    };

    static struct read_slots slots;
    for (size_t i = 0; i < COUNT(steps); i++) {
        SCOPED_BUF ops = BUF_INIT;
        if (steps[i].term_head)
            slots.term_head = steps[i].term_head;
        if (steps[i].name) {
            /* The entry also changes a multipart upload, which must delay neither read. */
            entry_add_op(&ops, KEY_UPLOADS, UPLOAD, strlen(UPLOAD), "", 0);
            entry_add_op(&ops, steps[i].name, "", 0, NULL, 0);
        }
        const struct entry entry = {.first = steps[i].first,
                                    .count = steps[i].count,
                                    .ops = buf_text(&ops),
                                    .ops_len = ops.len};
        if (entry.first)
            read_slots_note(&slots, &entry);

        uint64_t end = steps[i].end;
        ck_assert_msg(read_slots_needed(&slots, KEY_SLOT, end) == steps[i].key_needs &&
                          read_slots_needed(&slots, OTHER_SLOT, end) == steps[i].other_needs &&
                          read_slots_needed(&slots, READ_SLOT_STORE, end) == end,
                      "step %zu", i);
    }
}
END_TEST

/* A request lists slots with dots between them. The count is 0 for an invalid request. */
START_TEST(requests_are_parsed_strictly)
{
    static const struct {
        const char *text;
        size_t count;
    } cases[] = {{"1", 1},  {"4095.0.7", 3}, {"", 0},   {"4096", 0}, {"-", 0},  {"1.", 0},
                 {".1", 0}, {"1..2", 0},     {"1 ", 0}, {"-1", 0},   {"1,2", 0}};
    uint64_t slots[READ_SLOTS_ASKED];
    for (size_t i = 0; i < COUNT(cases); i++)
        ck_assert_msg(read_slots_parse_request(cases[i].text, slots) == cases[i].count, "%s",
                      cases[i].text);

    SCOPED_BUF longest = BUF_INIT;
    for (size_t i = 0; i < READ_SLOTS_ASKED; i++)
        slots[i] = READ_SLOTS - 1;
    read_slots_write(&longest, slots, READ_SLOTS_ASKED);
    ck_assert_uint_lt(longest.len, READ_SLOTS_REQUEST_SIZE);
    ck_assert_uint_eq(read_slots_parse_request(buf_text(&longest), slots), READ_SLOTS_ASKED);
    buf_adds(&longest, ".1");
    ck_assert_uint_eq(read_slots_parse_request(buf_text(&longest), slots), 0);
}
END_TEST

/* The request had three slots. "-" stands for a change that is still being committed, and `means`
 * is NULL for an invalid response. */
START_TEST(a_response_has_a_number_for_each_slot_or_one_for_all)
{
    static const struct {
        const char *text, *means;
    } cases[] = {{"7.-.0", "7.-.0"}, {"12", "12.12.12"}, {"7.8", NULL},
                 {"7.8.9.10", NULL}, {"", NULL},         {"7.8.99999999999999999999", NULL}};

    for (size_t i = 0; i < COUNT(cases); i++) {
        SCOPED_BUF text = BUF_INIT;
        uint64_t needed[READ_SLOTS_ASKED];
        bool valid = read_slots_parse_response(cases[i].text, 3, needed);
        if (valid)
            read_slots_write(&text, needed, 3);
        ck_assert_pstr_eq(valid ? buf_text(&text) : NULL, cases[i].means);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_hash_never_changes,
                                  a_read_of_anything_but_an_object_waits_for_all_changes,
                                  every_entry_of_the_index_has_its_slot,
                                  a_read_needs_its_slot_the_store_and_earlier_terms,
                                  requests_are_parsed_strictly,
                                  a_response_has_a_number_for_each_slot_or_one_for_all,
                                  NULL};
    Suite *suite = suite_create("read_slots");
    suite_case(suite, "read_slots", tests);
    return suite_run(suite);
}
