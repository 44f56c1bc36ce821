/* Tests that key rings only grow, and that the store's key masks an object's digests. */
#include <string.h>

#include "common/access/checksum.h"
#include "common/access/secret.h"
#include "common/format/objects/key.h"
#include "common/format/objects/stored_headers.h"
#include "common/store_key/key_ring.h"
#include "common/store_key/masked_digests.h"
#include "tests/unit/rows.h"

#define MD5 "900150983cd24fb0d6963f7d28e17f72"

/* Each letter stands for a cluster secret, and for the key that follows from it. */
static struct cluster_secret secret_of(char letter)
{
    struct cluster_secret secret;
    SCOPED_BUF content = {};
    buf_addf(&content, "the cluster secret with the letter %c\n", letter);
    ck_assert(secret_from_content(&secret, &content));
    return secret;
}

static const struct client_key *add_letter(struct key_ring *ring, char letter)
{
    struct cluster_secret secret = secret_of(letter);
    return key_ring_add_secret(ring, &secret);
}

static void wrap(const char *keys, char secret_letter, struct buf *wrapped)
{
    struct key_ring ring = {};
    struct cluster_secret secret = secret_of(secret_letter);
    SCOPED_BUF result = {};
    for (; *keys; keys++)
        ck_assert(add_letter(&ring, *keys));

    ck_assert(key_ring_wrap(&ring, buf_text(wrapped), &secret, &result));
    buf_assign(wrapped, &result);
}

/* Returns whether the secret opens exactly these keys. */
static bool opens(const struct buf *wrapped, char secret_letter, const char *keys)
{
    struct key_ring ring = {};
    struct cluster_secret secret = secret_of(secret_letter);
    size_t count = key_ring_unwrap(&ring, buf_text(wrapped), &secret);
    for (const char *key = keys; *key; key++)
        ck_assert(add_letter(&ring, *key));
    return count == strlen(keys) && ring.count == count;
}

TEST(wrapping_never_drops_a_key)
{
    /* The earlier form has the keys x and a, under the secret a. */
    static const struct {
        const char *name, *keys;
        char secret;
        const char *opened_by_a, *opened_by_b;
        bool changes;
    } rows[] = {
        {"nothing new", "xa", 'a', "xa", "", false},
        {"a process that knows fewer keys", "a", 'a', "xa", "", false},
        {"a restored store's key", "ay", 'a', "xay", "", true},
        {"a new secret", "xab", 'b', "", "xab", true},
        {"a new secret without the former one", "b", 'b', "xa", "b", true},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF earlier = {}, wrapped = {};
        wrap("xa", 'a', &earlier);
        buf_assign(&wrapped, &earlier);

        wrap(row->keys, row->secret, &wrapped);

        ck_row(opens(&wrapped, 'a', row->opened_by_a));
        ck_row(opens(&wrapped, 'b', row->opened_by_b));
        ck_row(buf_equal(&wrapped, &earlier) != row->changes);
        ck_row(key_ring_includes(buf_text(&wrapped), buf_text(&earlier)));
        ck_row(key_ring_includes(buf_text(&earlier), buf_text(&wrapped)) != row->changes);
    }
}

/* A change of this value would make every stored object unreadable. */
TEST(a_secret_gives_the_same_key_in_every_release)
{
    struct key_ring ring = {}, copy = {};
    SCOPED_BUF plain = {}, ids = {};
    ck_assert(add_letter(&ring, 'a'));
    key_ring_format(&ring, &plain);
    ck_assert_str_eq(buf_text(&plain),
                     "76316512f49095c54e75746c261d882763b6c138d80abd2ae190f444c011be4a\n");

    ck_assert(key_ring_parse(&copy, buf_text(&plain)));
    key_ring_list_ids(&copy, &ids);
    ck_assert_str_eq(buf_text(&ids), "9d18dfea8d1b1e86 ");
}

/* Returns the metadata of a new object, whose headers are in `lines`. */
static struct meta describe(struct buf *lines, const struct client_key *key)
{
    static const struct checksum_value crc = {.algorithm = CHECKSUM_CRC32, .base64 = "NSRBwg=="};
    struct cipher_label label;
    struct key name;
    ck_assert(!key_from_bytes(&name, "/b/k", strlen("/b/k")));
    ck_assert(cipher_label_make(&label, key, &name, NULL, false));

    cipher_label_add(lines, &label);
    masked_digests_add(lines, MD5, &crc, NULL, false);
    return (struct meta){.headers = buf_text(lines)};
}

TEST(only_the_key_shows_an_objects_digests)
{
    const struct client_key *key = add_letter(key_ring_of_process(), 'a');
    SCOPED_BUF lines = {}, twin_lines = {};
    struct meta meta = describe(&lines, key), twin = describe(&twin_lines, key);

    ck_assert(!strstr(meta.headers, MD5) && !strstr(meta.headers, "NSRBwg"));
    ck_assert_str_ne(strstr(meta.headers, STORED_CHECKSUM), strstr(twin.headers, STORED_CHECKSUM));

    SCOPED_CLIENT_META shown = client_meta_of(&meta, "");
    ck_assert_str_eq(shown.md5, MD5);
    ck_assert(strstr(shown.meta.headers, "NSRBwg=="));
    ck_assert_ptr_null(store_key_why_missing(&meta));
}

TEST(an_imports_stamp_is_masked_and_returns)
{
    static const struct {
        const char *name, *stamp;
    } rows[] = {{"zeros", "00000000000000000000000000000000"},
                {"a carry in every byte", "ffffffffffffffffffffffffffffffff"},
                {"a disowned stamp", "0123456789abcdef----------------"}};
    SCOPED_BUF lines = {};
    struct meta meta = describe(&lines, add_letter(key_ring_of_process(), 'a'));

    FOR_EACH (row, rows) {
        char hidden[IMPORT_STAMP_LENGTH], shown[IMPORT_STAMP_LENGTH];
        masked_digests_hide_stamp(meta.headers, row->stamp, hidden);
        masked_digests_show_stamp(meta.headers, hidden, shown);

        ck_row(memcmp(hidden, row->stamp, sizeof hidden / 2) != 0);
        ck_row(memcmp(shown, row->stamp, sizeof shown) == 0);
    }
}

TEST(an_object_without_its_key_shows_no_md5)
{
    struct key_ring other = {};
    SCOPED_BUF lines = {};
    struct meta meta = describe(&lines, add_letter(&other, 'z'));

    SCOPED_CLIENT_META shown = client_meta_of(&meta, MD5);

    ck_assert_str_eq(shown.md5, "");
    ck_assert(strstr(store_key_why_missing(&meta), "which the store lacks"));
}

int main(void)
{
    return run_tests();
}
