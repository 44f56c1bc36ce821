/* Writes the lists of a copy into a real directory, and reads its states back. */
#include <ftw.h>
#include <stdlib.h>
#include <unistd.h>
#include <zlib.h>

#include "common/base/json.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/target.h"

enum { KEYS = 12, LISTS = 14 };

static char home[] = "/tmp/larder-states-XXXXXX";
static struct copy copy;

/* The real call would wait for all other programs' writes. */
FAKE(int, syncfs, int file)
{
    ck_assert_int_ge(file, 0);
    return 0;
}

static void reopen(void)
{
    struct offsite_target target = {};
    buf_adds(&target.path, home);
    copy_close(&copy);
    ck_assert(copy_open(&copy, &target));
    buf_free(&target.path);
}

static void set_up(void)
{
    ck_assert_ptr_nonnull(mkdtemp(home));
    ck_assert_int_eq(chdir(home), 0);
    reopen();
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static void tear_down(void)
{
    copy_close(&copy);
    ck_assert_int_eq(nftw(home, remove_entry, 16, FTW_DEPTH | FTW_PHYS), 0);
}

/* --- A model of the store --- */

/* These are in the store's order, which differs from that of their encoded forms. */
static const char *const keys[KEYS] = {"/b",    "/b/",  "/b/\n",  "/b/ ", "/b/\"", "/b/%",
                                       "/b/-a", "/b/a", "/b/a/b", "/b/{", "/b/é",  "/b/\xff"};

static void name_key(struct key_lines *lines, size_t key)
{
    ck_assert(!key_from_bytes(&lines->key, keys[key], strlen(keys[key])));
}

static void add_random_line(struct key_lines *lines, unsigned *state)
{
    SCOPED_BUF key = {};
    char md5[MD5_HEX + 1];
    key_encode(&key, lines->key.bytes, lines->key.len);
    (void)snprintf(md5, sizeof md5, "%032x", (unsigned)rand_r(state));

    struct line line = {.version = {.key = key.data,
                                    .version = "null",
                                    .latest = !lines->count,
                                    .marker = rand_r(state) % 5 == 0,
                                    .time_ms = (uint64_t)rand_r(state) << 12}};
    if (!line.version.marker) {
        line.version.size = (uint64_t)rand_r(state) << 12;
        line.version.encrypted_size = rand_r(state) % 2 ? line.version.size + 1 : 0;
        line.version.md5 = md5;
        line.version.state = (unsigned)rand_r(state) % (HEADERS_LOST + 1);
        line.version.headers = rand_r(state) % 2 ? "a%3A%20%FF%0A" : "";
        line.file = rand_r(state) % 2 ? lines->key.bytes + 1 : "";
        line.lacks = rand_r(state) % 4 == 0;
        line.unchecked = rand_r(state) % 4 == 0;
        ck_assert(tag_of_version(&line.tag, &lines->key, &line.version));
    }
    key_lines_add(lines, &line);
}

/* Describes every member without the code under test. */
static void describe(struct buf *out, const struct key_lines *lines)
{
    for (const struct line *line = lines->lines; line < lines->lines + lines->count; line++) {
        const struct version_entry *version = &line->version;
        buf_addf(out, "%s %s %s %d%d %zu %zu %zu %s %d %s [%s] %d%d ", lines->key.bytes,
                 version->key, version->version, version->latest, version->marker,
                 (size_t)version->size, (size_t)version->encrypted_size, (size_t)version->time_ms,
                 version->md5, version->state, version->headers, line->file, line->lacks,
                 line->unchecked);
        for (size_t i = 0; i < TAG_SIZE; i++)
            buf_addf(out, "%02x", line->tag.bytes[i]);
        buf_addc(out, '\n');
    }
}

/* Changes some keys of the store, and adds a list. */
static void add_random_list(struct key_lines store[KEYS], enum list_kind kind, unsigned *state)
{
    struct list_writer writer = {};
    for (size_t key = 0; key < KEYS; key++) {
        bool changes = rand_r(state) % 3 == 0;
        if (changes) {
            key_lines_free(&store[key]);
            for (int left = rand_r(state) % 4; left; left--)
                add_random_line(&store[key], state);
        }
        if (kind == LIST_CHANGES ? changes : store[key].count > 0)
            ck_assert(list_write_key(&writer, &store[key]));
    }
    ck_assert(copy_add_list(&copy, kind, &writer, &(struct list_head){}));
}

/* Describes the rest of a state, and unless `night` is NULL, its night alone. */
static void read_state(struct state *state, struct buf *all, struct buf *night)
{
    struct key_lines lines = {}, of_night = {};
    enum list_step step;
    while ((step = state_next(state, &lines, night ? &of_night : NULL)) == LIST_GOT_ONE) {
        describe(all, &lines);
        if (night)
            describe(night, &of_night);
    }
    ck_assert_int_eq(step, LIST_ENDED);
}

LOOP_TEST(every_state_is_read_back_as_the_store_had_it, 10)
{
    unsigned seed = (unsigned)_i + 1;
    struct key_lines store[KEYS] = {};
    struct buf expected[LISTS + 1] = {};
    for (size_t key = 0; key < KEYS; key++)
        name_key(&store[key], key);

    for (size_t number = 1; number <= LISTS; number++) {
        add_random_list(store, rand_r(&seed) % 4 ? LIST_CHANGES : LIST_NIGHT, &seed);
        if (rand_r(&seed) % 5 == 0)
            ck_assert(copy_add_hold(&copy));
        for (size_t key = 0; key < KEYS; key++)
            describe(&expected[number], &store[key]);
    }
    reopen();

    for (uint32_t number = 1; number <= LISTS; number++) {
        SCOPED_BUF first = {}, second = {}, night = {};
        struct state state = {};
        ck_assert(state_open(&state, &copy, number));
        ck_assert(!state.has_gap && state.last.number == number);

        read_state(&state, &first, &night);
        ck_assert(state_rewind(&state));
        read_state(&state, &second, NULL);
        ck_assert_msg(buf_equal(&first, &expected[number]), "list %u", number);
        ck_assert_msg(buf_equal(&second, &first), "list %u", number);
        ck_assert_msg(buf_equal(&night, &expected[state.night.number]), "list %u", number);
        state_close(&state);
    }

    for (size_t i = 0; i <= LISTS; i++)
        buf_free(&expected[i]);
    for (size_t key = 0; key < KEYS; key++)
        key_lines_free(&store[key]);
}

/* --- Gaps --- */

static const char *name_of(uint32_t number)
{
    static char name[CATALOG_NAME_SIZE];
    return catalog_name(catalog_list_up_to(&copy.catalog, number), name);
}

/* Adds a list whose head has its own number as the lineage, and perhaps as the settings. */
static void add_numbered_list(enum list_kind kind, bool has_buckets)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "[%u]", copy_next_number(&copy));
    SCOPED_JSON *number = json_parse(text.data, text.len, NULL);
    const struct list_head head = {.lineage = number, .buckets = has_buckets ? number : NULL};
    ck_assert(copy_add_list(&copy, kind, &(struct list_writer){}, &head));
}

static const struct gap {
    const char *name;
    uint32_t deleted, truncated;
    struct {
        uint32_t night, last, buckets;
        bool has_gap;
    } state;
} gaps[] = {
    {"all lists are intact", .state = {3, 6, 4, false}},
    {"an earlier night is corrupt", .truncated = 1, .state = {3, 6, 4, false}},
    {"the night is corrupt", .truncated = 3, .state = {1, 6, 4, true}},
    {"the night is missing", .deleted = 3, .state = {1, 6, 4, true}},
    {"changes are corrupt", .truncated = 4, .state = {3, 6, 3, true}},
    {"changes are missing", .deleted = 5, .state = {3, 6, 4, true}},
    {"the last list is corrupt", .truncated = 6, .state = {3, 5, 4, true}},
    {"no night is left", .deleted = 1, .truncated = 3, .state = {0, 6, 4, true}},
};

LOOP_TEST(a_state_skips_a_lost_list_and_reports_the_gap, ROW_COUNT(gaps))
{
    const struct gap *row = &gaps[_i];
    add_numbered_list(LIST_NIGHT, true);
    add_numbered_list(LIST_CHANGES, false);
    add_numbered_list(LIST_NIGHT, true);
    add_numbered_list(LIST_CHANGES, true);
    add_numbered_list(LIST_CHANGES, false);
    add_numbered_list(LIST_CHANGES, false);
    ck_row(!row->deleted || !unlink(name_of(row->deleted)));
    ck_row(!row->truncated || !truncate(name_of(row->truncated), 20));
    reopen();

    struct state state = {};
    ck_row(state_open(&state, &copy, CATALOG_LATEST));
    ck_row(state.night.number == row->state.night && state.last.number == row->state.last);
    ck_row(state.has_gap == row->state.has_gap);
    ck_row(json_int(json_item(state.lineage, 0), 0) == row->state.last);
    ck_row(json_int(json_item(state.buckets, 0), 0) == row->state.buckets);
    state_close(&state);
}

/* --- One list --- */

static enum list_verdict judge(const void *bytes, size_t len)
{
    FILE *file = tmpfile();
    ck_assert(file && fwrite(bytes, 1, len, file) == len && !fflush(file));

    struct list_reader reader = {};
    struct list_head head = {};
    enum list_verdict verdict = list_open(&reader, file, &head);
    list_reader_free(&reader);
    head_free(&head);
    (void)fclose(file);
    return verdict;
}

TEST(a_list_is_corrupt_wherever_it_is_cut)
{
    struct list_writer writer = {};
    ck_assert(list_write_retired(&writer, &(struct file_tag){{1}}, 1));
    FILE *file = list_finish(&writer, &(struct list_head){});
    char bytes[1000];
    ck_assert(file && !fseek(file, 0, SEEK_SET));
    size_t len = fread(bytes, 1, sizeof bytes, file);
    (void)fclose(file);

    ck_assert_int_eq(judge(bytes, len), LIST_IS_VALID);
    for (size_t cut = 0; cut < len; cut++)
        ck_assert_msg(judge(bytes, cut) == LIST_IS_CORRUPT, "%zu of %zu bytes", cut, len);

    bytes[len - 5] ^= 1; /* This is a part of the CRC. */
    ck_assert_int_eq(judge(bytes, len), LIST_IS_CORRUPT);
}

/* Writes the first night, which has the text, and then `filler` bytes and a newline. */
static void write_night(const char *text, size_t filler)
{
    if (!copy.catalog.count)
        add_numbered_list(LIST_NIGHT, false);

    gzFile gzip = gzopen(name_of(1), "wb1");
    ck_assert_int_ge(gzputs(gzip, text), 0);
    for (size_t i = 0; i < filler; i++)
        (void)gzputc(gzip, ' ');
    (void)gzputc(gzip, '\n');
    ck_assert_int_eq(gzclose(gzip), Z_OK);
    reopen();
}

#define HEAD(lines) "{\"format\":1,\"lines\":" #lines "}\n"
#define MARKER(key) "{\"key\":\"" key "\",\"version\":\"null\",\"marker\":true}"

TEST(a_forged_night_is_skipped_or_refused)
{
    static const struct {
        const char *name, *text;
        size_t filler;
        enum { IS_READ, IS_SKIPPED, FAILS } outcome;
    } rows[] = {
        {"a valid night", HEAD(2) MARKER("/a") "\n" MARKER("/b"), 0, IS_READ},
        {"too few lines", HEAD(2) MARKER("/a"), 0, IS_SKIPPED},
        {"too many lines", HEAD(1) MARKER("/a") "\n" MARKER("/b"), 0, IS_SKIPPED},
        {"an overlong line", HEAD(1) MARKER("/a"), (size_t)1024 * 1024, IS_SKIPPED},
        {"no head", MARKER("/a"), 0, IS_SKIPPED},
        {"a later format", "{\"format\":2}", 0, FAILS},
        {"a malformed line", HEAD(2) MARKER("/a") "\n{}", 0, FAILS},
        {"keys out of order", HEAD(2) MARKER("/b") "\n" MARKER("/a"), 0, FAILS},
    };

    FOR_EACH (row, rows) {
        write_night(row->text, row->filler);
        struct state state = {};
        struct key_lines lines = {};

        enum list_step step = state_open(&state, &copy, 1) ? LIST_GOT_ONE : LIST_BROKE;
        while (step == LIST_GOT_ONE)
            step = state_next(&state, &lines, NULL);

        ck_row((step == LIST_BROKE) == (row->outcome == FAILS));
        ck_row(state.has_gap == (row->outcome == IS_SKIPPED));
        key_lines_free(&lines);
        state_close(&state);
    }
}

int main(void)
{
    return run_tests_with_fixture(set_up, tear_down);
}
