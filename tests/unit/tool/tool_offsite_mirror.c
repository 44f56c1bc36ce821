/* The list of a mirror that release 1.7.0 has made, and the rules that interpret its files. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/json.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/stored_headers.h"
#include "tests/unit/rows.h"
#include "tools/larder/follow/rclone_names.h"
#include "tools/larder/offsite/mirror/file_rules.h"

#define LISTED_MD5 "11111111111111111111111111111111"
#define OTHER_MD5  "22222222222222222222222222222222"

/* --- The text --- */

struct parsed {
    struct old_list list;
    struct buf entries; /* The entries' lines, spelt again. */
};

static void add_line(struct buf *text, const struct old_entry *entry, const char *name)
{
    buf_addf(text, "%c %s %" PRIu64 " %" PRIu64 " 7 %s\n", entry->state,
             *entry->md5 ? entry->md5 : OLD_NO_MD5, entry->size, entry->time_ms, name);
}

static void parse_line(void *arg, const char *line)
{
    struct parsed *parsed = arg;
    struct old_entry entry;
    const char *name = old_list_parse_line(&parsed->list, line, &entry);
    if (name)
        add_line(&parsed->entries, &entry, name);
}

/* Parses a text that arrives in pieces of `step` bytes, and returns whether it is a valid list. */
static bool parse_text(struct parsed *parsed, const char *text, size_t len, size_t step)
{
    buf_free(&parsed->entries);
    *parsed = (struct parsed){};

    struct old_lines lines = {.each = parse_line, .arg = parsed};
    bool is_text = true;
    for (size_t at = 0; is_text && at < len; at += step)
        is_text = old_lines_add(&lines, text + at, len - at < step ? len - at : step);

    md5_free(parsed->list.digest);
    return is_text && !lines.len && parsed->list.text == OLD_LIST_VALID;
}

static void add_random_entries(struct buf *text, unsigned *state)
{
    for (int left = 1 + rand_r(state) % 500; left; left--) {
        struct old_entry entry = {.state = (unsigned char)"=!?~-"[rand_r(state) % 5],
                                  .size = (uint64_t)rand_r(state) << 20,
                                  .time_ms = (uint64_t)rand_r(state) << 10};
        if (rand_r(state) % 4)
            (void)snprintf(entry.md5, sizeof entry.md5, "f%031x", (unsigned)rand_r(state));

        char name[32];
        (void)snprintf(name, sizeof name, "b/ %d%c", left, ' ' + rand_r(state) % (256 - ' '));
        add_line(text, &entry, name);
    }
}

static void add_checksum(struct buf *text)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    ck_assert(!md5_pair(text->data, text->len, NULL, 0, digest));
    md5_hex(digest, hex);
    buf_addf(text, "end %s\n", hex);
}

TEST(a_list_is_read_back_unless_it_is_cut_or_changed)
{
    for (unsigned seed = 1; seed <= 20; seed++) {
        unsigned state = seed;
        SCOPED_BUF entries = {}, text = {};
        add_random_entries(&entries, &state);
        buf_addf(&text, "larder-list 1 %u %s\n%s", seed, seed % 2 ? "complete" : "incomplete",
                 entries.data);
        add_checksum(&text);

        struct parsed parsed = {};
        ck_assert(parse_text(&parsed, text.data, text.len, (size_t)seed * seed));
        ck_assert_str_eq(buf_text(&parsed.entries), entries.data);
        ck_assert(parsed.list.time_ms == seed);
        ck_assert(parsed.list.is_complete == seed % 2);

        /* A text that is truncated, or has one flipped bit, is not valid. */
        size_t at = (size_t)rand_r(&state) % text.len;
        ck_assert_msg(!parse_text(&parsed, text.data, at, text.len), "seed %u", seed);
        text.data[at] ^= 1;
        ck_assert_msg(!parse_text(&parsed, text.data, text.len, text.len), "seed %u", seed);
        buf_free(&parsed.entries);
    }
}

TEST(a_malformed_entry_is_refused)
{
    static const struct {
        const char *name, *line;
    } rows[] = {
        {"an empty line", ""},
        {"an unknown state", "+ " LISTED_MD5 " 1 2 3 b/k"},
        {"a short MD5", "= 1111 1 2 3 b/a-name-that-makes-the-line-long-enough"},
        {"a missing number", "= " LISTED_MD5 " 1 2 b/k"},
        {"no name", "= " LISTED_MD5 " 1 2 3 "},
        {"a size that JSON cannot hold", "= " LISTED_MD5 " 9223372036854775808 2 3 b/k"},
    };

    struct old_entry entry;
    ck_assert_str_eq(old_entry_parse(&entry, "= " LISTED_MD5 " 1 2 3 b/k"), "b/k");
    FOR_EACH (row, rows)
        ck_row(!old_entry_parse(&entry, row->line));
}

static void count_line(void *count, const char *)
{
    ++*(int *)count;
}

TEST(reading_ends_at_a_nul_or_an_overlong_line)
{
    static char longest[OLD_LINE_MAX];
    memset(longest, 'x', sizeof longest);
    int count = 0;
    struct old_lines lines = {.each = count_line, .arg = &count};

    ck_assert(!old_lines_add(&lines, "", 1));
    ck_assert(old_lines_add(&lines, longest, sizeof longest));
    ck_assert(old_lines_add(&lines, "\n", 1));
    ck_assert(old_lines_add(&lines, longest, sizeof longest));
    ck_assert(!old_lines_add(&lines, "x\n", 2));
    ck_assert_int_eq(count, 1);
}

TEST(a_name_that_rclone_has_spelt_is_decoded)
{
    static const struct {
        const char *name, *key;
    } rows[] = {
        {"plain", "b/ a%20é"},
        {"control characters", "b/\x01\n\x1f\x7f"},
        {"their symbols", "b/\u2401\u240A\u2421"},
        {"symbols that rclone leaves alone", "b/\u2400\u2420\uFF0F\uFF0E"},
        {"a doubled quote before a control character", "b/\u201B\u201B\n"},
        {"a doubled quote before a symbol", "b/\u201B\u201B\u240A"},
        {"a quoted slash", "b/\u201B\uFF0F"},
        {"the start of a symbol", "b/\xE2\x90"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF spelt = {}, decoded = {};
        rclone_spell(&spelt, row->key);
        old_name_decode(&decoded, spelt.data);
        ck_row(!strcmp(decoded.data, row->key));
    }
}

/* --- The contents --- */

/* By default, the list has LISTED_MD5, and the file is present with the listed size. */
struct facts {
    enum old_state state;
    bool list_lacks_md5, is_changing, is_suspect, is_absent, ends_with_write;
    int size_difference;
};

static struct mirror_file file_of(const struct facts *facts)
{
    enum { LISTED_SIZE = 10 };
    struct mirror_file file = {.is_changing = facts->is_changing,
                               .is_suspect = facts->is_suspect,
                               .is_present = !facts->is_absent,
                               .ends_with_write = facts->ends_with_write,
                               .size = (uint64_t)(LISTED_SIZE + facts->size_difference)};
    if (facts->state != OLD_UNLISTED)
        file.listed = (struct old_entry){facts->state, LISTED_MD5, LISTED_SIZE, 1};
    if (facts->list_lacks_md5)
        *file.listed.md5 = '\0';
    return file;
}

TEST(a_file_is_faulty_only_if_something_proves_it)
{
    static const struct {
        const char *name;
        struct facts facts;
        const char *md5; /* The file must be read, and has this MD5. NULL if it need not be. */
        enum mirror_verdict verdict;
    } rows[] = {
        {"a listed file", {.state = OLD_HELD}, NULL, MIRROR_AS_LISTED},
        {"a shorter file", {OLD_HELD, .size_difference = -1}, NULL, MIRROR_CORRUPT},
        {"a longer file", {OLD_HELD, .size_difference = 1}, NULL, MIRROR_CORRUPT},
        {"a missing file", {OLD_HELD, .is_absent = true}, NULL, MIRROR_MISSING},
        {"a suspect that is intact", {OLD_HELD, .is_suspect = true}, LISTED_MD5, MIRROR_AS_LISTED},
        {"a suspect that differs", {OLD_HELD, .is_suspect = true}, OTHER_MD5, MIRROR_CORRUPT},
        {"no MD5 to compare", {OLD_HELD, .list_lacks_md5 = true}, OTHER_MD5, MIRROR_UNCHECKED},
        {"a shorter file without an MD5",
         {OLD_HELD, .list_lacks_md5 = true, .size_difference = -1},
         NULL,
         MIRROR_CORRUPT},

        {"a changing file as listed",
         {OLD_HELD, .is_changing = true},
         LISTED_MD5,
         MIRROR_AS_LISTED},
        {"a changing file that differs",
         {OLD_HELD, .is_changing = true},
         OTHER_MD5,
         MIRROR_UNCHECKED},
        {"a changing file that is shorter",
         {OLD_HELD, .is_changing = true, .size_difference = -1},
         OTHER_MD5,
         MIRROR_UNCHECKED},
        {"a changing file that rclone has not finished",
         {OLD_HELD, .is_changing = true, .ends_with_write = true},
         OTHER_MD5,
         MIRROR_CORRUPT},
        {"a changing file that is gone",
         {OLD_HELD, .is_changing = true, .is_absent = true},
         NULL,
         MIRROR_IRRELEVANT},

        {"an unchecked file that differs", {.state = OLD_UNCHECKED}, OTHER_MD5, MIRROR_UNCHECKED},
        {"an unchecked file that is gone",
         {OLD_UNCHECKED, .is_absent = true},
         NULL,
         MIRROR_MISSING},
        {"a file that is still corrupt", {.state = OLD_CORRUPT}, OTHER_MD5, MIRROR_CORRUPT},
        {"a repaired file", {.state = OLD_CORRUPT}, LISTED_MD5, MIRROR_AS_LISTED},
        {"an unfinished file", {OLD_UNFINISHED, .list_lacks_md5 = true}, NULL, MIRROR_CORRUPT},
        {"an object that was never copied",
         {OLD_LACKING, .is_absent = true},
         NULL,
         MIRROR_NOT_COPIED},
        {"a file for such an object", {.state = OLD_LACKING}, OTHER_MD5, MIRROR_UNCHECKED},

        {"an unlisted file", {.state = OLD_UNLISTED}, OTHER_MD5, MIRROR_UNCHECKED},
        {"an unlisted file that is unreadable", {.state = OLD_UNLISTED}, "", MIRROR_CORRUPT},
        {"an unlisted file that rclone has not finished",
         {OLD_UNLISTED, .ends_with_write = true},
         NULL,
         MIRROR_CORRUPT},
    };

    FOR_EACH (row, rows) {
        const struct mirror_file file = file_of(&row->facts);
        ck_row((mirror_judge(&file, NULL) == MIRROR_NEEDS_READING) == (row->md5 != NULL));
        ck_row(mirror_judge(&file, row->md5) == row->verdict);
    }
}

/* --- The headers --- */

static const struct mirror_style in_bucket = {.is_escaped = true};
static const struct mirror_style on_disk = {true, true, "0", "0"};
static const struct mirror_style by_hand = {true, false, "0", "0"};

static bool translate(struct buf *lines, const char *key_text, const char *metadata,
                      const struct mirror_style *style)
{
    struct key key;
    SCOPED_JSON *json = json_parse(metadata, strlen(metadata), NULL);
    ck_assert_ptr_nonnull(json);
    ck_assert(!key_from_bytes(&key, key_text, strlen(key_text)));
    return mirror_add_headers(lines, &key, json, style);
}

TEST(metadata_becomes_the_headers_that_the_object_had)
{
    static const struct {
        const char *name;
        const struct mirror_style *style;
        const char *metadata, *headers;
        bool is_incomplete;
    } rows[] = {
        {"standard headers", &on_disk, "{\"content-type\":\"a/b\",\"cache-control\":\"no-store\"}",
         "Content-Type: a/b\nCache-Control: no-store\n", false},
        {"the default type", &on_disk, "{\"content-type\":\"application/octet-stream\"}", "",
         false},
        {"user metadata", &on_disk, "{\"empty\":\"\",\"larder-tags\":\"x\"}",
         "x-amz-meta-empty: \nx-amz-meta-larder-tags: x\n", false},
        {"rclone's own metadata", &in_bucket, "{\"btime\":\"1\",\"mtime\":\"2\",\"tier\":\"3\"}",
         "", false},
        {"a file's attributes", &on_disk,
         "{\"atime\":\"1\",\"mode\":\"644\",\"uid\":\"0\",\"gid\":\"0\"}", "", false},
        {"the same names in a bucket", &in_bucket, "{\"mode\":\"644\",\"larder-uid\":\"0\"}",
         "x-amz-meta-mode: 644\nx-amz-meta-larder-uid: 0\n", false},
        {"escaped attributes", &on_disk,
         "{\"uid\":\"7\",\"larder-uid\":\"5\",\"larder-larder-mode\":\"x\"}",
         "x-amz-meta-uid: 5\nx-amz-meta-larder-mode: x\n", false},
        {"an owner that 1.6.0 took from the object", &on_disk, "{\"uid\":\"7\",\"gid\":\"0\"}",
         "x-amz-meta-uid: 7\n", false},
        {"follow escapes nothing", &by_hand, "{\"larder-mode\":\"x\"}",
         "x-amz-meta-larder-mode: x\n", false},
        {"a value that would add a header", &on_disk,
         "{\"a\":\"x\\nLarder-Acl: public\",\"b\":\"y\"}", "x-amz-meta-b: y\n", true},
        {"a name that is no token", &on_disk, "{\"a: b\":\"x\"}", "", true},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF lines = {};
        ck_row(translate(&lines, "/b/k", row->metadata, row->style) == !row->is_incomplete);
        ck_row(!strcmp(buf_text(&lines), row->headers));
    }
}

TEST(a_label_marks_only_its_own_object_as_encrypted)
{
    const struct key key = {4, "/b/k"};
    const struct client_key client_key = {.is_set = true};
    struct cipher_label label;
    SCOPED_BUF line = {}, metadata = {}, own = {}, other = {};
    ck_assert(cipher_label_make(&label, &client_key, &key, NULL, false));
    cipher_label_add(&line, &label);

    size_t len;
    const char *value = stored_headers_find(line.data, STORED_ENCRYPTED, &len);
    buf_addf(&metadata, "{\"larder-encrypted\":\"%.*s\",\"lardermd5\":\"p\",\"md5chksum\":\"c\"}",
             (int)len, value);
    ck_assert(translate(&own, "/b/k", metadata.data, &in_bucket));
    ck_assert(translate(&other, "/b/other", metadata.data, &in_bucket));

    buf_adds(&line, "x-amz-meta-md5chksum: p\n");
    ck_assert_str_eq(own.data, line.data);
    ck_assert_ptr_null(stored_headers_find(other.data, STORED_ENCRYPTED, &len));
    ck_assert_ptr_nonnull(stored_headers_find(other.data, "x-amz-meta-larder-encrypted", &len));
}

int main(void)
{
    return run_tests();
}
