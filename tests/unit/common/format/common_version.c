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
#include "tests/unit/rows.h"

static unsigned seed = 1;

static unsigned random_below(unsigned count)
{
    return (unsigned)rand_r(&seed) / 16 % count;
}

/* Returns a generation of any magnitude, but never 0. */
static uint64_t random_generation(void)
{
    uint64_t high_bits = (uint64_t)random_below(1 << 26) << 38;
    uint64_t low_bits = random_below(1 << 26);
    return (high_bits | low_bits) >> random_below(64) | 1;
}

/* The keys use the characters of a history key's tail, and some have the maximum length. */
static struct key random_key(void)
{
    static const char alphabet[] = "\1\377f0vds";
    bool is_longest = random_below(10) == 0;
    size_t len = is_longest ? KEY_BUCKET_MAX + 2 + KEY_MAX : 2 + random_below(40);

    char bytes[KEY_CAPACITY];
    for (size_t i = 0; i < len; i++)
        bytes[i] = alphabet[random_below(sizeof alphabet - 1)];
    bytes[0] = '/';
    bytes[KEY_BUCKET_MAX + 1] = '/'; /* This ends the bucket's name in the longest key. */

    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, bytes, len), ST_OK);
    return key;
}

static char *path_of(const struct key *key, uint64_t generation, enum naming naming)
{
    struct buf path = {};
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
    ck_assert_int_eq(
        name_parse(path, strlen(path), &parsed, &parsed_generation, &parsed_naming, &REPLICA_LABEL),
        ST_OK);
    ck_assert_str_eq(parsed.bytes, owner->bytes);
    ck_assert_uint_eq(parsed_generation, generation);
    ck_assert_int_eq(parsed_naming, naming);
    free(path);
}

static struct key history_key_of(const struct key *object, struct version_id id)
{
    struct key history_key;
    ck_assert_int_eq(version_key(&history_key, object, id), ST_OK);
    return history_key;
}

TEST(the_history_key_of_the_null_version_ends_in_zeros)
{
    struct key object;
    ck_assert_int_eq(key_from_bytes(&object, "/b/k", strlen("/b/k")), ST_OK);

    struct key version = history_key_of(&object, (struct version_id){.kind = VERSION_NULL});

    ck_assert_str_eq(version.bytes, "/admin/s3/h/b/k\00100000000000000000");
}

TEST(a_delete_marker_has_a_fixed_history_key_and_file_name)
{
    const uint64_t generation = 17; /* Its inverse ends in "ee". */
    struct key object;
    ck_assert_int_eq(key_from_bytes(&object, "/b/k", strlen("/b/k")), ST_OK);

    struct key version = history_key_of(&object, version_id_of(generation, NAMING_MARKER));
    char *path = path_of(&version, generation, NAMING_MARKER);

    ck_assert_str_eq(version.bytes, "/admin/s3/h/b/k\001ffffffffffffffeed");
    ck_assert_str_eq(path + strlen("/aa/bb/"), "L2Ivaw==.17d"); /* This is "/b/k" in base64. */
    free(path);
}

TEST(malformed_ids_are_refused)
{
    const char *const texts[] = {
        "",   "v",   "0v",  "01v", "1",   "10",   "1s",  "1n",
        "1V", "-1v", "+1v", " 1v", "1v ", "NULL", "1vv", "18446744073709551616v"};
    struct version_id id;
    FOR_EACH (text, texts)
        ck_assert_msg(!version_id_parse(&id, *text), "accepted '%s'", *text);
}

enum { ROUNDS = 2000 };

/* A random version of a random object. */
struct sample {
    struct key object;
    uint64_t generation;
    enum naming naming;
    struct version_id id;
    struct key history_key;
};

static struct sample random_version(void)
{
    static const enum naming namings[] = {NAMING_LARDER, NAMING_VERSION, NAMING_MARKER,
                                          NAMING_NULL_MARKER};
    struct sample version;
    version.object = random_key();
    version.generation = random_generation();
    version.naming = namings[random_below(ROW_COUNT(namings))];
    version.id = version_id_of(version.generation, version.naming);
    version.history_key = history_key_of(&version.object, version.id);
    return version;
}

TEST(a_version_id_is_read_back_from_its_text_and_from_its_history_key)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct sample version = random_version();

        char text[VERSION_ID_TEXT];
        struct version_id from_text;
        ck_assert(version_id_parse(&from_text, version_id_text(version.id, text)));
        ck_assert(version_id_equal(from_text, version.id));

        /* version_key_object() may turn a history key into its object's key in place. */
        struct key key;
        ck_assert_int_eq(key_from_bytes(&key, version.history_key.bytes, version.history_key.len),
                         ST_OK);
        struct version_id from_key = version_key_object(&key, &key);
        ck_assert(version_id_equal(from_key, version.id));
        ck_assert_str_eq(key.bytes, version.object.bytes);
    }
}

TEST(a_version_is_named_after_its_object_but_its_tombstone_and_sidecar_are_not)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct sample version = random_version();
        check_name(&version.history_key, version.generation, version.naming, &version.object);

        const uint64_t tombstone_generation = 0;
        if (version.id.kind != VERSION_NULL)
            check_name(&version.history_key, tombstone_generation, NAMING_LARDER,
                       &version.history_key);

        struct key sidecar;
        ck_assert_int_eq(version_sidecar_key(&sidecar, &version.object, version.generation - 1),
                         ST_OK);
        check_name(&sidecar, version.generation, NAMING_LARDER, &sidecar);
    }
}

static struct location first_location_of(const struct key *key)
{
    enum { VOLUMES = 3, DISKS_PER_VOLUME = 4 };
    static const char *const volumes[VOLUMES] = {"a:1", "b:1", "c:1"};
    struct location ranking[VOLUMES];
    ck_assert_int_eq(placement_rank(key, volumes, VOLUMES, DISKS_PER_VOLUME, ranking), ST_OK);
    return ranking[0];
}

TEST(a_version_is_placed_like_its_object)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct sample version = random_version();

        struct location of_object = first_location_of(&version.object);
        struct location of_version = first_location_of(&version.history_key);

        ck_assert_str_eq(of_version.name, of_object.name);
    }
}

TEST(newer_versions_sort_first)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct key object = random_key();
        uint64_t version_generation = random_generation();
        uint64_t marker_generation = random_generation();
        struct key version =
            history_key_of(&object, version_id_of(version_generation, NAMING_VERSION));
        struct key marker =
            history_key_of(&object, version_id_of(marker_generation, NAMING_MARKER));

        bool version_sorts_first =
            key_order(version.bytes, version.len, marker.bytes, marker.len) < 0;

        ck_assert(version_sorts_first == (version_generation > marker_generation));
    }
}

int main(void)
{
    return run_tests();
}
