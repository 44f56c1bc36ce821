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
#include "tests/unit/suite.h"

/* FILES is the index record "L2 STATE GENERATION NAMING MD5 LABEL@LOCATION,...", which manifests
 * may follow. WORK is the same key's entry for pending repairs and for files to remove. */
#define MD5_A    "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B    "0123456789abcdef0123456789abcdef"
#define MANIFEST "2+1:5:" MD5_A ":" MD5_A ":" MD5_A ":" MD5_B
#define FILES    "L2 live 0 mkv " MD5_A " 1of2+1@a:1,3of2+1@b:1/sv01,replica@a:1"
#define WORK     "W2\nfew 1\ngarbage 0 mkv 2of2+1@a:1\ngarbage 0 mkv replica@b:1/sv01\n"

static unsigned seed = 1;

static unsigned pick(unsigned count)
{
    return (unsigned)rand_r(&seed) / 16 % count;
}

static struct label random_label(void)
{
    unsigned data = 2 + pick(7), parity = 1 + pick(data < 4 ? data : 4);
    return (struct label){{(uint8_t)data, (uint8_t)parity}, (uint8_t)(1 + pick(data + parity))};
}

START_TEST(malformed_labels_are_refused)
{
    static const char *const texts[] = {"",       "of4+2",  "0of4+2",   "7of4+2",  "01of4+2",
                                        "1of1+1", "1of9+1", "1of4+0",   "1of8+5",  "1of2+3",
                                        "1OF4+2", "1of4 2", "257of4+2", "replicas"};
    struct label label;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        ck_assert_msg(!label_parse(texts[i], strlen(texts[i]), &label), "%s", texts[i]);
}

START_TEST(data_fragments_add_up_to_the_object)
{
    for (int round = 0; round < 5000; round++) {
        struct label label = random_label();
        uint64_t size = ((uint64_t)pick(100) << pick(56)) + pick(9), sum = 0;
        for (label.number = 1; label.number <= label.code.data; label.number++)
            sum += label_file_size(label, size);
        ck_assert_uint_eq(sum, size);
        /* The label is now the first parity fragment, whose size is a Kth of the object, rounded
         * up. */
        ck_assert_uint_lt(label_file_size(label, size) * label.code.data - size, label.code.data);
    }
}

START_TEST(a_manifest_is_read_back_only_if_complete)
{
    for (int round = 0; round < 2000; round++) {
        struct manifest manifest = {.code = random_label().code,
                                    .size = (uint64_t)INT64_MAX >> pick(64),
                                    .md5 = MD5_A},
                        parsed;
        for (unsigned i = 0; i < code_fragments(manifest.code); i++)
            memset(manifest.fragments[i], MD5_B[pick(16)], MD5_HEX);

        struct buf text = BUF_INIT;
        manifest_encode(&text, &manifest);
        ck_assert_uint_lt(text.len, MANIFEST_TEXT);
        ck_assert(manifest_parse(text.data, text.len, &parsed) &&
                  manifest_equal(&manifest, &parsed));

        /* A truncated manifest and one with an invalid character are refused. */
        ck_assert(!manifest_parse(text.data, pick((unsigned)text.len), &parsed));
        text.data[pick((unsigned)text.len)] = 'A';
        ck_assert(!manifest_parse(text.data, text.len, &parsed));
        buf_free(&text);
    }
}

/* Checks that the path of a random fragment is a valid file name, and can be parsed again. */
static void check_name(const struct key *key, uint64_t generation, enum naming naming)
{
    struct label label = random_label(), parsed_label;
    struct buf path = BUF_INIT;
    struct key parsed;
    ck_assert(!name_path(&path, key, generation, naming, label));
    const char *file = strrchr(buf_text(&path), '/') + 1;
    ck_assert_uint_le(strlen(file), 255);
    ck_assert_msg(strchr(path.data, '.') > file, "the suffix of %s is split off", path.data);
    const struct record rec = {.generation = generation, .naming = naming};
    ck_assert(!name_parse(path.data, path.len, &parsed, &generation, &naming, &parsed_label));
    ck_assert_str_eq(parsed.bytes, key->bytes);
    ck_assert(label_equal(label, parsed_label));
    ck_assert(record_names_file(&rec, key, generation, naming, label));
    buf_free(&path);
}

START_TEST(keys_of_every_length_have_names)
{
    char bytes[KEY_MAX] = "/";
    struct key key;
    for (size_t len = 2; len <= KEY_MAX; len++) {
        bytes[len - 1] = "a?\377"[pick(3)];
        ck_assert(!key_from_bytes(&key, bytes, len));
        check_name(&key, 0, NAMING_MKV);
        check_name(&key, 1798605276241, NAMING_LARDER);
        check_name(&key, UINT64_MAX, NAMING_VERSION);
    }
}

START_TEST(the_stored_forms_are_fixed)
{
    struct key key;
    struct record rec = {0}, copy = {.state = KEY_LIVE, .naming = NAMING_MKV, .md5 = MD5_A};
    struct buf path = BUF_INIT, value = BUF_INIT, work = BUF_INIT;
    ck_assert(!key_from_bytes(&key, "/a", 2));
    ck_assert(!name_path(&path, &key, 17, NAMING_VERSION, (struct label){{4, 2}, 2}));
    /* The path has two bytes of the key's MD5, the key in base64, the version and the label. */
    ck_assert_str_eq(path.data, "/06/39/L2E=.17v.2of4+2");

    ck_assert(
        !record_decode(&rec, FILES " " MANIFEST, strlen(FILES " " MANIFEST), WORK, strlen(WORK)));
    ck_assert_uint_eq(record_violations(&rec, &key), 0);
    ck_assert_uint_eq(record_file_bit(&rec, replica_at("a:1")), 1U << 2); /* The third file. */
    ck_assert_str_eq(record_file_md5(&rec, rec.labels[1]), MD5_B);
    ck_assert(!record_copy_files(&copy, &rec));
    ck_assert(record_encode(&copy, &key, &value) && record_encode_work(&rec, &work));
    ck_assert_str_eq(value.data, FILES " " MANIFEST);
    ck_assert_str_eq(work.data, WORK);
    ck_assert(entry_op_uses_fragments(&(struct entry_op){"/a", 2, value.data, value.len}));
    ck_assert(entry_op_uses_fragments(&(struct entry_op){"!w/a", 4, work.data, work.len}));

    /* Without fragments, the record returns to minikeyvalue's format. */
    const struct object_file replica = replica_at("a:1");
    buf_clear(&value);
    ck_assert(!record_set_files(&copy, &replica, 1) && record_encode(&copy, &key, &value));
    ck_assert_str_eq(value.data, "HASH" MD5_A "a:1");

    /* These changes violate two invariants of record.h: a current file is listed as garbage (3),
     * and the manifest has another MD5 than the record (5). */
    rec.md5[0] = 'b';
    ck_assert(!record_add_garbage(&rec, 0, NAMING_LARDER, record_file(&rec, 0)));
    ck_assert_uint_eq(record_violations(&rec, &key), 1U << 3 | 1U << 5);
    record_free(&rec);
    record_free(&copy);
    buf_free(&path);
    buf_free(&value);
    buf_free(&work);
}

START_TEST(malformed_records_are_corrupt)
{
    static const char *const texts[] = {
        FILES ",c:1",                                   /* a file without a label */
        FILES ",4of2+1@c:1",                            /* a fragment beyond its code */
        FILES " ",                                      /* an empty manifest */
        FILES " " MANIFEST " " MANIFEST,                /* a repeated manifest */
        "L2 live 0 mkv " MD5_B " 1of2+1@a:1 " MANIFEST, /* another MD5 */
        "L2 live 0 mkv " MD5_A " 1of4+2@a:1 " MANIFEST, /* another code */
    };
    struct record rec = {0};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        ck_assert_msg(record_decode(&rec, texts[i], strlen(texts[i]), NULL, 0) == ST_CORRUPT, "%s",
                      texts[i]);
}

START_TEST(a_record_accepts_no_more_files_than_it_can_store)
{
    struct record rec = {0};
    for (size_t i = 0; i < RECORD_REPLICAS_MAX; i++)
        ck_assert(!record_add_file(&rec, replica_at("a:1")));
    ck_assert_int_eq(record_add_file(&rec, replica_at("a:1")), ST_TOO_LARGE);
    ck_assert_uint_eq(rec.location_count, RECORD_REPLICAS_MAX);
    record_free(&rec);
}

/* The strength of a set of files is how many of them must be lost to make the object unreadable.
 * Only the strongest form counts, which is the replicas or the fragments of one code. strengths[N]
 * is the strength of the first N labels. */
START_TEST(only_different_fragments_of_one_code_add_up)
{
    const struct label labels[] = {{{2, 1}, 1}, {{2, 1}, 1},   {{2, 2}, 2},   {{2, 1}, 3},
                                   {{2, 1}, 2}, REPLICA_LABEL, REPLICA_LABEL, REPLICA_LABEL};
    const unsigned strengths[] = {0, 0, 0, 0, 1, 2, 2, 2, 3};
    for (size_t count = 0; count <= 8; count++) {
        ck_assert_uint_eq(form_strength(labels, count, ALL_FILES), strengths[count]);
        ck_assert_uint_eq(form_strength(labels, 8, (1U << count) - 1), strengths[count]);
    }
}

int main(void)
{
    Suite *suite = suite_create("fragment");
    (void)suite_case(suite, "fragment",
                     (const TTest *const[]){
                         malformed_labels_are_refused, data_fragments_add_up_to_the_object,
                         a_manifest_is_read_back_only_if_complete, keys_of_every_length_have_names,
                         the_stored_forms_are_fixed, malformed_records_are_corrupt,
                         a_record_accepts_no_more_files_than_it_can_store,
                         only_different_fragments_of_one_code_add_up, NULL});
    return suite_run(suite);
}
