/*
 * Version IDs, history keys, and the file names and locations that follow from them.
 *
 * A generation is the number of a version. A version ID is "null", or the generation followed by
 * 'v' for an object or 'd' for a delete marker. The index stores older versions and delete markers
 * under a history key:
 *
 *   /admin/s3/h KEY \001 TAIL
 *
 * TAIL is the inverted generation in 16 hex digits and that letter, or 17 zeros for the null
 * version. A sidecar holds later changes to the tags and lock of a version, under a history key
 * that ends in 's'. A naming is the variant of a file's name, which is the key in base64.
 */
#include "common/format/objects/version.h"

#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/placement/placement.h"
#include "tests/unit/suite.h"

static unsigned seed = 1;

static unsigned pick(unsigned count)
{
    return (unsigned)rand_r(&seed) / 16 % count;
}

static uint64_t random_generation(void)
{
    return ((uint64_t)pick(1 << 26) << 38 | pick(1 << 26)) >> pick(64) | 1;
}

/* The keys use the characters of a history key's tail, and some have the maximum length. */
static struct key random_key(void)
{
    char bytes[KEY_CAPACITY];
    struct key key;
    size_t len = pick(10) ? 2 + pick(40) : KEY_BUCKET_MAX + 2 + KEY_MAX;
    for (size_t i = 0; i < len; i++)
        bytes[i] = "\1\377f0vds"[pick(7)];
    bytes[0] = bytes[KEY_BUCKET_MAX + 1] = '/';
    ck_assert_int_eq(key_from_bytes(&key, bytes, len), ST_OK);
    return key;
}

static char *path_of(const struct key *key, uint64_t generation, enum naming naming)
{
    struct buf path = BUF_INIT;
    ck_assert_int_eq(name_path(&path, key, generation, naming, REPLICA_LABEL), ST_OK);
    return path.data;
}

/* Checks that a file of `key` is named after `owner`. */
static void check_name(const struct key *key, uint64_t generation, enum naming naming,
                       const struct key *owner)
{
    char *path = path_of(key, generation, naming);
    struct key parsed;
    uint64_t parsed_generation;
    enum naming parsed_naming;
    ck_assert(!name_parse(path, strlen(path), &parsed, &parsed_generation, &parsed_naming,
                          &REPLICA_LABEL));
    ck_assert_str_eq(parsed.bytes, owner->bytes);
    ck_assert(parsed_generation == generation && parsed_naming == naming);
    free(path);
}

START_TEST(the_stored_forms_are_fixed)
{
    struct key key, version;
    ck_assert_int_eq(key_from_bytes(&key, "/b/k", 4), ST_OK);
    ck_assert_int_eq(version_key(&version, &key, (struct version_id){VERSION_NULL, 0}), ST_OK);
    ck_assert_str_eq(version.bytes, "/admin/s3/h/b/k\00100000000000000000");
    ck_assert_int_eq(version_key(&version, &key, version_id_of(17, NAMING_MARKER)), ST_OK);
    ck_assert_str_eq(version.bytes, "/admin/s3/h/b/k\001ffffffffffffffeed");
    char *path = path_of(&version, 17, NAMING_MARKER);
    ck_assert_str_eq(path + strlen("/aa/bb/"), "L2Ivaw==.17d");
    free(path);
}
END_TEST

START_TEST(malformed_ids_are_refused)
{
    const char *const texts[] = {
        "",   "v",   "0v",  "01v", "1",   "10",   "1s",  "1n",
        "1V", "-1v", "+1v", " 1v", "1v ", "NULL", "1vv", "18446744073709551616v"};
    struct version_id id;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        ck_assert_msg(!version_id_parse(&id, texts[i]), "%s", texts[i]);
}
END_TEST

START_TEST(a_version_keeps_its_id_files_and_placement)
{
    static const enum naming namings[] = {NAMING_LARDER, NAMING_VERSION, NAMING_MARKER,
                                          NAMING_NULL_MARKER};
    static const char *const volumes[] = {"a:1", "b:1", "c:1"};
    for (unsigned i = 0; i < 2000; i++) {
        struct key key = random_key(), version, object;
        uint64_t generation = random_generation();
        enum naming naming = namings[pick(4)];
        struct version_id id = version_id_of(generation, naming), parsed;
        struct location before[3], after[3];
        char text[VERSION_ID_TEXT];

        /* The ID survives its text and its history key. */
        ck_assert(version_id_parse(&parsed, version_id_text(id, text)));
        ck_assert(version_id_equal(parsed, id));
        ck_assert_int_eq(version_key(&version, &key, id), ST_OK);
        ck_assert_int_eq(key_from_bytes(&object, version.bytes, version.len), ST_OK);
        ck_assert(version_id_equal(version_key_object(&object, &object), id));
        ck_assert_str_eq(object.bytes, key.bytes);

        check_name(&version, generation, naming, &key);
        if (id.kind != VERSION_NULL) /* This is the name of the version's tombstone. */
            check_name(&version, 0, NAMING_LARDER, &version);

        /* A version is placed like its object. */
        ck_assert(!placement_rank(&key, volumes, 3, 4, before));
        ck_assert(!placement_rank(&version, volumes, 3, 4, after));
        ck_assert_str_eq(before[0].name, after[0].name);

        ck_assert_int_eq(version_sidecar_key(&version, &key, generation - 1), ST_OK);
        check_name(&version, generation, NAMING_LARDER, &version);
    }
}
END_TEST

START_TEST(newer_versions_sort_first)
{
    for (unsigned i = 0; i < 2000; i++) {
        struct key key = random_key(), a, b;
        uint64_t x = random_generation(), y = random_generation();
        ck_assert(!version_key(&a, &key, version_id_of(x, NAMING_VERSION)));
        ck_assert(!version_key(&b, &key, version_id_of(y, NAMING_MARKER)));
        ck_assert((key_order(a.bytes, a.len, b.bytes, b.len) < 0) == (x > y));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("version");
    (void)suite_case(suite, "version",
                     (const TTest *const[]){the_stored_forms_are_fixed, malformed_ids_are_refused,
                                            a_version_keeps_its_id_files_and_placement,
                                            newer_versions_sort_first, NULL});
    return suite_run(suite);
}
