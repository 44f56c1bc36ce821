/* The names, lines and heads of a copy, its table of files, and the choice of a state by --at. */
#include <stdlib.h>
#include <time.h>

#include "common/base/json.h"
#include "common/format/iso_time.h"
#include "tests/unit/rows.h"
#include "tools/larder/offsite/chosen_time.h"
#include "tools/larder/offsite/copy/file_table.h"
#include "tools/larder/offsite/copy/head.h"

#define MD5 "0123456789abcdef0123456789abcdef"
#define TAG "abcdefghijklmnop"

static struct key key_of(const char *text)
{
    struct key key;
    ck_assert(!key_from_bytes(&key, text, strlen(text)));
    return key;
}

static struct file_tag parsed_tag(const char *text)
{
    struct file_tag tag;
    ck_assert(tag_parse(&tag, text, strlen(text)));
    return tag;
}

/* --- Tags and names --- */

/* The expected tags were computed with Python's hashlib. A change would make each job copy
 * everything again. */
TEST(a_tag_depends_on_the_key_and_the_content)
{
    static const struct {
        const char *name, *key;
        struct version_entry version;
        const char *tag;
    } rows[] = {
        {"an object", "/b/k", {.md5 = MD5, .size = 5}, "tkdd6icdrdx7drlx"},
        {"a later version", "/b/k", {.md5 = MD5, .size = 5, .time_ms = 9}, "tkdd6icdrdx7drlx"},
        {"ciphertext", "/b/k", {.md5 = MD5, .size = 1, .encrypted_size = 5}, "tkdd6icdrdx7drlx"},
        {"another key", "/b/K", {.md5 = MD5, .size = 5}, "klzxeo7vhclgqltf"},
        {"no MD5",
         "/b/k",
         {.md5 = "", .version = "null", .size = 5, .time_ms = 9},
         "cgczirqdhla2tdfk"},
    };

    FOR_EACH (row, rows) {
        const struct key key = key_of(row->key);
        const struct file_tag expected = parsed_tag(row->tag);
        struct file_tag tag;
        char text[TAG_LENGTH + 1];
        ck_row(tag_of_version(&tag, &key, &row->version));
        ck_row(tag_equal(&tag, &expected));
        ck_row(!strcmp(tag_format(&tag, text), row->tag));
    }
}

TEST(only_the_end_of_a_name_has_a_tag)
{
    static const struct {
        const char *name;
        bool has_tag;
    } rows[] = {
        {"a~" TAG, true},
        {"x~y/a.b~" TAG ".jpg", true},
        {"a~" TAG "/b", false},
        {"a~" TAG "q", false},
        {"a~" TAG ".jpg.part", false},
        {"a~abcdefghijklmno1", false},
        {"a~" TAG " (1).j", false},
        {TAG, false},
    };
    const struct file_tag expected = parsed_tag(TAG);

    FOR_EACH (row, rows) {
        struct file_tag tag;
        ck_row(tag_of_file(&tag, row->name) == row->has_tag);
        ck_row(tag_equal(&tag, &expected) == row->has_tag);
    }
}

TEST(a_file_is_named_after_its_key_as_far_as_windows_allows)
{
    static const struct {
        const char *name, *file;
        bool is_encrypted;
    } rows[] = {
        {"/photos/2030/café.jpg", .file = "photos/2030/café~" TAG ".jpg"},
        {"/greeting", .file = "greeting~" TAG},
        {"/b/folder/", .file = "b/folder/_~" TAG},
        {"/b//../x", .file = "b/_/__/x~" TAG},
        {"/b/a:b*?\n\xff.tar.gz", .file = "b/a_b____.tar~" TAG ".gz"},
        {"/b/con/LPT1.txt/ x /y", .file = "b/_con/_LPT1.txt/_x_/y~" TAG},
        {"/b/\u201B\u240A\uFF0F", .file = "b/___~" TAG},
        {"/@larder/lists/x", .file = "_larder/lists/x~" TAG},
        {"/README.txt/x", .file = "_README.txt/x~" TAG},
        {"/b/a~ponmlkjihgfedcba", .file = "b/a_ponmlkjihgfedcba~" TAG},
        {"/1/2/3/4/5/6/7/8/9/10/11/12/x", .file = "1/2/3/4/5/6/7/8/9/10/x~" TAG},
        {"/1/2/3/4/5/6/x", .file = "1/2/3/4/x~" TAG, .is_encrypted = true},
        {"/b/a name that has more than thirty bytes.pdf",
         .file = "b/a name that has more than thir~" TAG ".pdf", .is_encrypted = true},
    };
    const struct file_tag tag = parsed_tag(TAG);

    FOR_EACH (row, rows) {
        SCOPED_BUF file = {};
        const struct key key = key_of(row->name);
        tag_name_file(&file, &key, &tag, row->is_encrypted);
        ck_row(!strcmp(file.data, row->file));
    }
}

/* --- Lines and heads --- */

#define VERSION "{\"key\":\"/b/k\",\"version\":\"null\","
#define CONTENT "\"md5\":\"" MD5 "\",\"tag\":\"" TAG "\""

TEST(a_line_is_refused_unless_it_is_complete)
{
    enum { REFUSED = -1 };
    static const struct {
        const char *name, *text;
        int kind;
    } rows[] = {
        {"a version", VERSION CONTENT "}", RECORD_VERSION},
        {"a later release's member", VERSION CONTENT ",\"new\":1}", RECORD_VERSION},
        {"a delete marker", VERSION "\"marker\":true}", RECORD_VERSION},
        {"a lacking file", VERSION "\"tag\":\"" TAG "\",\"lacks\":true}", RECORD_VERSION},
        {"a deleted key", "{\"gone\":\"/b/k\"}", RECORD_GONE},
        {"a retired file", "{\"retired\":\"" TAG "\",\"since\":3}", RECORD_RETIRED},

        {"no JSON", "zeros", REFUSED},
        {"no tag", VERSION "\"md5\":\"" MD5 "\"}", REFUSED},
        {"no MD5", VERSION "\"tag\":\"" TAG "\"}", REFUSED},
        {"no version", "{\"key\":\"/b/k\"," CONTENT "}", REFUSED},
        {"a NUL in the file's name", VERSION CONTENT ",\"file\":\"a%00b\"}", REFUSED},
        {"an unfinished header", VERSION CONTENT ",\"headers\":\"a\"}", REFUSED},
        {"a deleted key without a slash", "{\"gone\":\"k\"}", REFUSED},
        {"a retired file without a night", "{\"retired\":\"" TAG "\"}", REFUSED},
    };

    struct list_record record = {};
    FOR_EACH (row, rows) {
        bool is_parsed = line_parse(&record, row->text, strlen(row->text));
        ck_row((is_parsed ? (int)record.kind : REFUSED) == row->kind);
    }
    wire_memory_free(&record.memory);
}

TEST(a_head_is_read_back)
{
    SCOPED_JSON *buckets = json_parse("[{\"bucket\":\"b\"}]", 16, NULL);
    struct night_summary nights[] = {{1, 2, 3, 4, 5, 6, 7}, {.number = 8}};
    struct hold_summary hold = {.number = 4, .lost = 9};
    SCOPED_BUF text = {};
    head_format(&text, &(struct list_head){.follows = 7,
                                           .lines = 11,
                                           .scrubbed = 29,
                                           .buckets = buckets,
                                           .nights = nights,
                                           .night_count = 2,
                                           .holds = &hold,
                                           .hold_count = 1});

    struct list_head head = {};
    ck_assert(head_parse(&head, text.data, text.len));
    ck_assert(head.follows == 7 && head.lines == 11 && head.scrubbed == 29);
    ck_assert_ptr_nonnull(json_find(head.buckets, "bucket", "b"));
    ck_assert_ptr_null(head.lineage);
    ck_assert_mem_eq(head_find_night(&head, 1), &nights[0], sizeof *nights);
    ck_assert_ptr_null(head_find_night(&head, 4));
    ck_assert_uint_eq(head_find_hold(&head, 4)->lost, 9);
    head_free(&head);

    ck_assert(!head_parse(&head, "{\"lines\":0}", 11));
    head_free(&head);
}

/* --- The table of files --- */

static struct line line_of(const char *file, uint64_t size)
{
    return (struct line){.version.size = size, .tag = parsed_tag(TAG), .file = file};
}

TEST(a_line_finds_its_file_by_its_tag_unless_it_names_one)
{
    static const struct {
        const char *name, *file;
        uint64_t size;
        const char *found;
    } rows[] = {
        {"the duplicate of the right size", "", 2, "moved/b~" TAG ".jpg"},
        {"the other duplicate", "", 1, "a~" TAG},
        {"a mirror's file", "plain", 3, "plain"},
        {"a mirror's file of the wrong size", "plain", 4, "plain"},
        {"a mirror's name that looks tagged", "a~" TAG, 2, "a~" TAG},
        {"a missing name that looks tagged", "c~" TAG, 1, ""},
        {"a missing name", "other", 1, ""},
    };
    struct file_table table = {};
    ck_assert(file_table_add(&table, "a~" TAG, 1)->is_ours);
    ck_assert(file_table_add(&table, "moved/b~" TAG ".jpg", 2)->is_ours);
    ck_assert(!file_table_add(&table, "plain", 3)->is_ours);
    ck_assert(file_table_flush(&table));

    FOR_EACH (row, rows) {
        SCOPED_BUF name = {};
        const struct line line = line_of(row->file, row->size);
        const struct copy_file *file = file_table_find(&table, &line);
        ck_row(!file || file_table_name(&table, file, &name));
        ck_row(!strcmp(buf_text(&name), row->found));
    }
    file_table_free(&table);
}

TEST(a_grown_table_finds_names_of_every_length_until_they_are_gone)
{
    enum { COUNT = 1500 };
    struct file_table table = {};
    SCOPED_BUF name = {}, found = {};
    for (size_t i = 0; i < COUNT; i++) {
        buf_addc(&name, 'x');
        ck_assert_ptr_nonnull(file_table_add(&table, name.data, i));
    }
    ck_assert(file_table_flush(&table));

    for (; name.len; buf_truncate(&name, name.len - 1)) {
        const struct line line = line_of(name.data, 0);
        struct copy_file *file = file_table_find(&table, &line);
        ck_assert(file && file_table_name(&table, file, &found));
        ck_assert_str_eq(found.data, name.data);

        file->is_gone = true;
        ck_assert_ptr_null(file_table_find(&table, &line));
    }
    file_table_free(&table);
}

/* --- The catalog --- */

TEST(only_the_names_that_larder_writes_are_lists)
{
    enum { IGNORED = -1 };
    static const struct {
        const char *name;
        int kind;
    } rows[] = {
        {CATALOG_FOLDER "/00000041-20300131T030005Z.gz", LIST_NIGHT},
        {CATALOG_FOLDER "/00000041-20300131T030005Z-changes.gz", LIST_CHANGES},
        {CATALOG_FOLDER "/00000041-20300131T030005Z-incomplete.gz", LIST_INCOMPLETE_NIGHT},
        {CATALOG_FOLDER "/00000041-held", LIST_HOLD},
        {CATALOG_FOLDER "/123456789-held", LIST_HOLD},
        {CATALOG_FOLDER "/41-held", IGNORED},
        {CATALOG_FOLDER "/00000000-held", IGNORED},
        {CATALOG_FOLDER "/4294967295-held", IGNORED},
        {CATALOG_FOLDER "/00000041-20300231T030005Z.gz", IGNORED},
        {CATALOG_FOLDER "/00000041-20300131T030005Z.gz.partial", IGNORED},
        {"00000041-held", IGNORED},
    };

    FOR_EACH (row, rows) {
        struct catalog_entry entry;
        ck_row((catalog_parse(&entry, row->name) ? (int)entry.kind : IGNORED) == row->kind);
    }
}

/* The clock was wrong when the sixth list was written. */
static void fill_catalog(struct catalog *catalog)
{
    static const char *const names[] = {CATALOG_FOLDER "/00000006-20300115T000000Z-changes.gz",
                                        CATALOG_FOLDER "/00000005-20300201T030005Z-incomplete.gz",
                                        CATALOG_FOLDER "/00000004-held",
                                        CATALOG_FOLDER "/00000004-20300131T091210Z-changes.gz",
                                        CATALOG_FOLDER "/00000003-20300131T030005Z.gz"};

    FOR_EACH (name, names) {
        struct catalog_entry entry;
        ck_assert(catalog_parse(&entry, *name));
        catalog_add(catalog, &entry);
    }
    catalog_sort(catalog);
}

TEST(numbers_order_the_lists)
{
    struct catalog catalog = {};
    fill_catalog(&catalog);

    ck_assert_uint_eq(catalog_list_up_to(&catalog, CATALOG_LATEST)->number, 6);
    ck_assert_int_eq(catalog_list_up_to(&catalog, 4)->kind, LIST_CHANGES);
    ck_assert_ptr_null(catalog_night_up_to(&catalog, 2));
    ck_assert_uint_eq(catalog_night_up_to(&catalog, 6)->number, 5);

    catalog_night_up_to(&catalog, 6)->is_corrupt = true;
    ck_assert_uint_eq(catalog_night_up_to(&catalog, 6)->number, 3);
    catalog_free(&catalog);
}

TEST(a_date_or_a_minute_means_its_start)
{
    enum { NOTHING = 0, OLD_NIGHT = 100 };
    static const struct {
        const char *name;
        uint32_t list;
        bool mentions_night;
    } rows[] = {
        {"2030-01-31", .list = 6, .mentions_night = true},
        {"2030-01-31 04:00", .list = 6, .mentions_night = true},
        {"2030-01-31T03:00Z", .list = 6, .mentions_night = true},
        {"2030-01-31T03:00:05Z", .list = 3},
        {"20300131T030005Z", .list = 3},
        {"2030-01-31T03:00:04Z", .list = 6},
        {"2030-01-31 03:59", .list = 6},
        {"2030-01-31 10:12", .list = 3},
        {"2030-01-31 10:13", .list = 4},
        {"yesterday", .list = 4, .mentions_night = true},
        {"36h", .list = 4},
        {"2030-01-10", .list = NOTHING, .mentions_night = true},
        {"2030-01-11", .list = OLD_NIGHT},
        {"2030-01-10T03:00:05Z-incomplete", .list = OLD_NIGHT},
        {"2030-01-09", .list = NOTHING},
    };
    ck_assert_int_eq(setenv("TZ", "CET-1", 1), 0);
    tzset();

    uint64_t now_ms;
    struct night night;
    struct catalog catalog = {};
    const struct nights old = {.items = &night, .count = 1};
    ck_assert(iso_time_parse("2030-02-02T12:00:00Z", &now_ms));
    ck_assert(night_parse("2030-01-10T03:00:05Z-incomplete", &night));
    fill_catalog(&catalog);

    FOR_EACH (row, rows) {
        uint64_t at_ms, until_ms;
        ck_row(!chosen_time_parse(row->name, now_ms, &at_ms, &until_ms));
        const struct chosen_time time = chosen_time_select(&catalog, &old, at_ms);
        ck_row((chosen_time_later_night(&catalog, &old, at_ms, until_ms) != 0) ==
               row->mentions_night);
        ck_row((time.old_night != NULL) == (row->list == OLD_NIGHT));
        ck_row(time.old_night || (time.list ? time.list->number : NOTHING) == row->list);
    }
    ck_assert_uint_eq(chosen_time_oldest(&catalog, &old), night.time_ms);
    catalog_free(&catalog);
}

int main(void)
{
    return run_tests();
}
