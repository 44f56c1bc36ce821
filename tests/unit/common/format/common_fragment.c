/*
 * Labels and manifests, the names and records that have them, and the strength of forms.
 *
 * The code K+M cuts an object into K data fragments, and adds M parity fragments. K is from 2 to 8,
 * and M is from 1 to 4 but at most K. A label such as "2of4+2" says which fragment a file is. A
 * manifest is "K+M:SIZE:MD5:MD5...", with the MD5 of the object and then of each fragment.
 */
#include "common/format/erasure/fragment.h"

#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/entry.h"
#include "common/format/objects/record.h"
#include "tests/unit/rows.h"

/* FILES is the index record "L2 STATE GENERATION NAMING MD5 LABEL@LOCATION,...", which manifests
 * may follow. WORK is the same key's entry for pending repairs and for files to remove. */
#define MD5_A    "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B    "0123456789abcdef0123456789abcdef"
#define MANIFEST "2+1:5:" MD5_A ":" MD5_A ":" MD5_A ":" MD5_B
#define FILES    "L2 live 0 mkv " MD5_A " 1of2+1@a:1,3of2+1@b:1/sv01,replica@a:1"
#define WORK     "W2\nfew 1\ngarbage 0 mkv 2of2+1@a:1\ngarbage 0 mkv replica@b:1/sv01\n"

static unsigned seed = 1;

static unsigned random_below(unsigned count)
{
    return (unsigned)rand_r(&seed) / 16 % count;
}

static struct label random_label(void)
{
    unsigned data = 2 + random_below(7);
    unsigned most_parity = data < 4 ? data : 4;
    unsigned parity = 1 + random_below(most_parity);
    unsigned number = 1 + random_below(data + parity);
    return (struct label){.code = {(uint8_t)data, (uint8_t)parity}, .number = (uint8_t)number};
}

TEST(malformed_labels_are_refused)
{
    static const char *const texts[] = {"",       "of4+2",  "0of4+2",   "7of4+2",  "01of4+2",
                                        "1of1+1", "1of9+1", "1of4+0",   "1of8+5",  "1of2+3",
                                        "1OF4+2", "1of4 2", "257of4+2", "replicas"};
    struct label label;
    FOR_EACH (text, texts)
        ck_assert_msg(!label_parse(*text, strlen(*text), &label), "%s", *text);
}

TEST(data_fragments_add_up_to_the_object)
{
    for (int round = 0; round < 5000; round++) {
        struct label label = random_label();
        uint64_t size = ((uint64_t)random_below(100) << random_below(56)) + random_below(9);

        uint64_t sum = 0;
        for (label.number = 1; label.number <= label.code.data; label.number++)
            sum += label_file_size(label, size);
        ck_assert_uint_eq(sum, size);

        /* The size of a parity fragment is a Kth of the object, rounded up. */
        label.number = (uint8_t)(label.code.data + 1);
        uint64_t padding = label_file_size(label, size) * label.code.data - size;
        ck_assert_uint_lt(padding, label.code.data);
    }
}

TEST(a_manifest_is_read_back_only_if_complete)
{
    for (int round = 0; round < 2000; round++) {
        struct manifest manifest = {.code = random_label().code,
                                    .size = (uint64_t)INT64_MAX >> random_below(64),
                                    .md5 = MD5_A};
        for (unsigned i = 0; i < code_fragments(manifest.code); i++)
            memset(manifest.fragments[i], MD5_B[random_below(16)], MD5_HEX);

        struct buf text = {};
        manifest_encode(&text, &manifest);
        ck_assert_uint_lt(text.len, MANIFEST_TEXT);
        struct manifest parsed;
        ck_assert(manifest_parse(text.data, text.len, &parsed));
        ck_assert(manifest_equal(&manifest, &parsed));

        /* A truncated manifest and one with an invalid character are refused. */
        ck_assert(!manifest_parse(text.data, random_below((unsigned)text.len), &parsed));
        text.data[random_below((unsigned)text.len)] = 'A';
        ck_assert(!manifest_parse(text.data, text.len, &parsed));
        buf_free(&text);
    }
}

/* Checks that the path of a random fragment is a valid file name, and can be parsed again. */
static void check_name(const struct key *key, uint64_t generation, enum naming naming)
{
    struct label label = random_label();
    SCOPED_BUF path = {};
    ck_assert_int_eq(name_path(&path, key, generation, naming, label), ST_OK);

    const char *file_name = strrchr(buf_text(&path), '/') + 1;
    ck_assert_uint_le(strlen(file_name), 255);
    ck_assert_msg(strchr(path.data, '.') > file_name, "the suffix of %s is split off", path.data);

    struct key parsed_key;
    uint64_t parsed_generation;
    enum naming parsed_naming;
    struct label parsed_label;
    ck_assert_int_eq(name_parse(path.data, path.len, &parsed_key, &parsed_generation,
                                &parsed_naming, &parsed_label),
                     ST_OK);
    ck_assert_str_eq(parsed_key.bytes, key->bytes);
    ck_assert(label_equal(label, parsed_label));
    const struct record record = {.generation = generation, .naming = naming};
    ck_assert(record_names_file(&record, key, parsed_generation, parsed_naming, label));
}

TEST(keys_of_every_length_have_names)
{
    char bytes[KEY_MAX] = "/";
    struct key key;
    for (size_t len = 2; len <= KEY_MAX; len++) {
        bytes[len - 1] = "a?\377"[random_below(3)];
        ck_assert_int_eq(key_from_bytes(&key, bytes, len), ST_OK);
        check_name(&key, 0, NAMING_MKV);
        check_name(&key, 1798605276241, NAMING_LARDER);
        check_name(&key, UINT64_MAX, NAMING_VERSION);
    }
}

static struct key key_a(void)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, "/a", strlen("/a")), ST_OK);
    return key;
}

/* Returns the record that FILES, MANIFEST and WORK describe. */
static struct record sample_record(void)
{
    const char *value = FILES " " MANIFEST;
    struct record record = {};
    ck_assert_int_eq(record_decode(&record, value, strlen(value), WORK, strlen(WORK)), ST_OK);
    return record;
}

TEST(a_fragments_path_has_a_fixed_form)
{
    const struct key key = key_a();
    const uint64_t generation = 17;
    const struct label label = {.code = {.data = 4, .parity = 2}, .number = 2};

    SCOPED_BUF path = {};
    ck_assert_int_eq(name_path(&path, &key, generation, NAMING_VERSION, label), ST_OK);

    /* The path has two bytes of the key's MD5, the key in base64, the version and the label. */
    ck_assert_str_eq(path.data, "/06/39/L2E=.17v.2of4+2");
}

TEST(a_record_with_fragments_is_decoded)
{
    const struct key key = key_a();

    struct record record = sample_record();

    ck_assert_uint_eq(record_violations(&record, &key), 0);
    ck_assert_uint_eq(record_file_bit(&record, replica_at("a:1")), 1U << 2); /* The third file. */
    const struct label third_fragment = record.labels[1];
    ck_assert_str_eq(record_file_md5(&record, third_fragment), MD5_B);
    record_free(&record);
}

TEST(a_record_has_the_form_for_fragments_only_while_it_has_fragments)
{
    const struct key key = key_a();
    struct record record = sample_record();
    struct record copy = {.state = KEY_LIVE, .naming = NAMING_MKV, .md5 = MD5_A};
    record_copy_files(&copy, &record);

    SCOPED_BUF value = {};
    ck_assert(record_encode(&copy, &key, &value));
    ck_assert_str_eq(value.data, FILES " " MANIFEST);
    const struct entry_op put = {"/a", strlen("/a"), value.data, value.len};
    ck_assert(entry_op_uses_fragments(&put));

    /* Without fragments, the record returns to minikeyvalue's format. */
    const struct object_file replica = replica_at("a:1");
    ck_assert_int_eq(record_set_files(&copy, &replica, 1), ST_OK);
    buf_clear(&value);
    ck_assert(record_encode(&copy, &key, &value));
    ck_assert_str_eq(value.data, "HASH" MD5_A "a:1");
    record_free(&record);
    record_free(&copy);
}

TEST(pending_work_on_fragments_has_a_fixed_form)
{
    struct record record = sample_record();

    SCOPED_BUF work = {};
    ck_assert(record_encode_work(&record, &work));

    ck_assert_str_eq(work.data, WORK);
    const struct entry_op put = {"!w/a", strlen("!w/a"), work.data, work.len};
    ck_assert(entry_op_uses_fragments(&put));
    record_free(&record);
}

TEST(a_current_file_as_garbage_and_a_manifest_with_another_md5_are_violations)
{
    /* These are the bits of the invariants 3 and 5 of record.h. */
    enum { CURRENT_FILE_IS_GARBAGE = 1 << 3, MANIFEST_HAS_ANOTHER_MD5 = 1 << 5 };
    const struct key key = key_a();
    struct record record = sample_record();

    record.md5[0] = 'b';
    const struct object_file first_file = record_file(&record, 0);
    record_add_garbage(&record, record.generation, NAMING_LARDER, first_file);

    ck_assert_uint_eq(record_violations(&record, &key),
                      CURRENT_FILE_IS_GARBAGE | MANIFEST_HAS_ANOTHER_MD5);
    record_free(&record);
}

TEST(malformed_records_are_corrupt)
{
    static const char *const texts[] = {
        FILES ",c:1",                                   /* a file without a label */
        FILES ",4of2+1@c:1",                            /* a fragment beyond its code */
        FILES " ",                                      /* an empty manifest */
        FILES " " MANIFEST " " MANIFEST,                /* a repeated manifest */
        "L2 live 0 mkv " MD5_B " 1of2+1@a:1 " MANIFEST, /* another MD5 */
        "L2 live 0 mkv " MD5_A " 1of4+2@a:1 " MANIFEST, /* another code */
    };
    struct record record = {};
    FOR_EACH (text, texts) {
        enum status status = record_decode(&record, *text, strlen(*text), NULL, 0);
        ck_assert_msg(status == ST_CORRUPT, "%s", *text);
    }
}

TEST(a_record_accepts_no_more_files_than_it_can_store)
{
    struct record record = {};
    for (size_t i = 0; i < RECORD_REPLICAS_MAX; i++)
        ck_assert_int_eq(record_add_file(&record, replica_at("a:1")), ST_OK);
    ck_assert_int_eq(record_add_file(&record, replica_at("a:1")), ST_TOO_LARGE);
    ck_assert_uint_eq(record.location_count, RECORD_REPLICAS_MAX);
    record_free(&record);
}

/* The strength of a set of files is how many of them must be lost to make the object unreadable.
 * Only the strongest form counts, which is the replicas or the fragments of one code. */
TEST(only_different_fragments_of_one_code_add_up)
{
    /* Each row adds one file to those of the rows above it. A label is {{K, M}, NUMBER}. */
    const struct {
        const char *name;
        struct label label;
        unsigned strength;
    } rows[] = {
        {"one fragment of 2+1", {{2, 1}, 1}, .strength = 0},
        {"the same fragment again", {{2, 1}, 1}, .strength = 0},
        {"a fragment of 2+2", {{2, 2}, 2}, .strength = 0},
        {"a second fragment of 2+1", {{2, 1}, 3}, .strength = 1},
        {"a third fragment of 2+1", {{2, 1}, 2}, .strength = 2},
        {"one replica", REPLICA_LABEL, .strength = 2},
        {"a second replica", REPLICA_LABEL, .strength = 2},
        {"a third replica", REPLICA_LABEL, .strength = 3},
    };
    struct label labels[ROW_COUNT(rows)];
    for (int i = 0; i < ROW_COUNT(rows); i++)
        labels[i] = rows[i].label;

    /* The files are selected once by their count, and once by a mask with one bit per file. */
    size_t count = 0;
    ck_assert_uint_eq(form_strength(labels, count, ALL_FILES), 0);
    ck_assert_uint_eq(form_strength(labels, ROW_COUNT(rows), 0), 0);
    FOR_EACH (row, rows) {
        count++;
        unsigned mask = (1U << count) - 1;
        ck_row(form_strength(labels, count, ALL_FILES) == row->strength);
        ck_row(form_strength(labels, ROW_COUNT(rows), mask) == row->strength);
    }
}

int main(void)
{
    return run_tests();
}
