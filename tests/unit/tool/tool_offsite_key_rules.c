/* The rules that compare a key's lines in the store with those in its copy. */
#include "tests/unit/rows.h"
#include "tools/larder/offsite/job/key_rules.h"

enum { LINES_MAX = 4 };

/* Describes a line. Lines with the same `content` have the same tag. */
struct sketch {
    char content;   /* This is a letter, or '-' for a delete marker. A list ends with a 0. */
    const char *id; /* The default is "null". */
    uint64_t time_ms, size;
    enum version_headers state; /* The default is HEADERS_COMPLETE. */
    const char *md5, *headers, *file;
    bool lacks;
};

static const char *or_empty(const char *text)
{
    return text ? text : "";
}

static struct line line_of(const struct sketch *sketch)
{
    const bool is_marker = sketch->content == '-';
    return (struct line){.version = {.version = sketch->id ? sketch->id : "null",
                                     .marker = is_marker,
                                     .size = sketch->size,
                                     .time_ms = sketch->time_ms,
                                     .md5 = or_empty(sketch->md5),
                                     .state = sketch->state ? sketch->state : HEADERS_COMPLETE,
                                     .headers = or_empty(sketch->headers)},
                         .tag.bytes = {is_marker ? 0 : (unsigned char)sketch->content},
                         .file = or_empty(sketch->file),
                         .lacks = sketch->lacks};
}

static struct key_lines lines_of(const struct sketch *sketches)
{
    struct key_lines lines = {};
    for (; sketches->content; sketches++) {
        const struct line line = line_of(sketches);
        key_lines_add(&lines, &line);
    }
    return lines;
}

/* Each line of the store lacks its file at first. */
static const struct {
    const char *name;
    struct sketch stored[LINES_MAX], copied[LINES_MAX], expected[LINES_MAX];
    uint64_t outdated;
} inheritances[] = {
    {"a new key", .stored = {{'a', .lacks = true}}, .expected = {{'a', .lacks = true}}},
    {"an unchanged object", .stored = {{'a', .lacks = true}}, .copied = {{'a'}},
     .expected = {{'a'}}},
    {"another content", .stored = {{'b', .lacks = true}}, .copied = {{'a'}},
     .expected = {{'b', .lacks = true}}},
    {"a content that was never copied", .stored = {{'a', .lacks = true}},
     .copied = {{'a', .lacks = true}}, .expected = {{'a', .lacks = true}}},
    {"an old version's content returns",
     .stored = {{'a', .id = "4", .lacks = true},
                {'c', .id = "3", .lacks = true},
                {'b', .id = "2", .lacks = true}},
     .copied = {{'b', .id = "2"}, {'a', .id = "1"}},
     .expected = {{'a'}, {'c', .lacks = true}, {'b'}}},
    {"a delete marker inherits nothing", .stored = {{'-', .id = "2"}, {'a', .lacks = true}},
     .copied = {{'-', .id = "2"}, {'a', .file = "old"}}, .expected = {{'-'}, {'a', .file = "old"}}},
    {"only the copy knows the MD5", .stored = {{'a', .lacks = true}},
     .copied = {{'a', .md5 = "sum"}}, .expected = {{'a', .md5 = "sum"}}},
    {"new headers replace the copy's", .stored = {{'a', .headers = "new", .lacks = true}},
     .copied = {{'a', .headers = "old"}}, .expected = {{'a', .headers = "new"}}},
    {"the store has lost the headers",
     .stored = {{'a', .state = HEADERS_LOST, .headers = "rest", .lacks = true}},
     .copied = {{'a', .headers = "all"}}, .expected = {{'a', .headers = "all"}}},
    {"denied headers may be outdated", .stored = {{'a', .state = HEADERS_DENIED, .lacks = true}},
     .copied = {{'a', .headers = "old"}}, .expected = {{'a', .headers = "old"}}, .outdated = 1},
    {"unavailable headers may be outdated",
     .stored = {{'a', .state = HEADERS_UNAVAILABLE, .lacks = true}},
     .copied = {{'a', .headers = "old"}}, .expected = {{'a', .headers = "old"}}, .outdated = 1},
    {"a version that has just changed gets no headers",
     .stored = {{'a', .state = HEADERS_CHANGED, .lacks = true}},
     .copied = {{'a', .headers = "old"}}, .expected = {{'a', .state = HEADERS_CHANGED}}},
    {"another version's headers do not count",
     .stored = {{'a', .id = "2", .state = HEADERS_DENIED, .lacks = true}},
     .copied = {{'a', .id = "1", .headers = "old"}}, .expected = {{'a', .state = HEADERS_DENIED}}},
    {"an earlier upload's headers do not count",
     .stored = {{'a', .time_ms = 2, .state = HEADERS_DENIED, .lacks = true}},
     .copied = {{'a', .time_ms = 1, .headers = "old"}},
     .expected = {{'a', .state = HEADERS_DENIED}}},
    {"the copy lacks the headers too", .stored = {{'a', .state = HEADERS_LOST, .lacks = true}},
     .copied = {{'a', .state = HEADERS_LOST}}, .expected = {{'a', .state = HEADERS_LOST}}},
    {"lost headers outlive a missing file",
     .stored = {{'a', .state = HEADERS_LOST, .headers = "rest", .lacks = true}},
     .copied = {{'a', .headers = "all", .lacks = true}},
     .expected = {{'a', .headers = "all", .lacks = true}}},
};

TEST(lines_inherit_only_what_the_copy_has_of_the_same_content_or_version)
{
    FOR_EACH (row, inheritances) {
        struct key_lines lines = lines_of(row->stored), copied = lines_of(row->copied);
        uint64_t outdated = 0;
        key_rules_inherit(&lines, &copied, &outdated);
        key_lines_free(&copied);

        ck_row(outdated == row->outdated);
        for (size_t i = 0; i < lines.count; i++) {
            const struct line *line = &lines.lines[i], expected = line_of(&row->expected[i]);
            ck_row(line->lacks == expected.lacks);
            ck_row(!strcmp(line->file, expected.file));
            ck_row(!strcmp(line->version.md5, expected.version.md5));
            ck_row(line->version.state == expected.version.state);
            ck_row(!strcmp(line->version.headers, expected.version.headers));
        }
        key_lines_free(&lines);
    }
}

TEST(a_line_needs_its_file_and_its_headers)
{
    static const struct {
        const char *name;
        struct sketch line;
        bool is_lacking;
    } rows[] = {
        {"complete", {.content = 'a'}, .is_lacking = false},
        {"a delete marker", {.content = '-'}, .is_lacking = false},
        {"no file", {'a', .lacks = true}, .is_lacking = true},
        {"denied headers", {'a', .state = HEADERS_DENIED}, .is_lacking = true},
        {"lost headers", {'a', .state = HEADERS_LOST}, .is_lacking = true},
    };

    FOR_EACH (row, rows) {
        const struct line line = line_of(&row->line);
        ck_row(key_rules_is_lacking(&line) == row->is_lacking);
    }
}

TEST(a_summary_counts_current_objects)
{
    static const struct {
        const char *name;
        struct sketch before[LINES_MAX], now[LINES_MAX];
        struct night_summary expected;
    } rows[] = {
        {"added", .now = {{'a', .size = 5}}, .expected = {.objects = 1, .bytes = 5, .added = 1}},
        {"unchanged", .before = {{'a'}}, .now = {{'a'}}, .expected = {.objects = 1}},
        {"uploaded again", .before = {{'a', .time_ms = 1}}, .now = {{'a', .time_ms = 2}},
         .expected = {.objects = 1}},
        {"overwritten, with versioning", .before = {{'a', .size = 5}},
         .now = {{'b', .size = 7}, {'a', .size = 5}},
         .expected = {.objects = 1, .bytes = 7, .changed = 1}},
        {"deleted", .before = {{'a'}}, .expected = {.deleted = 1}},
        {"deleted, with versioning", .before = {{'a'}}, .now = {{'-'}, {'a', .size = 5}},
         .expected = {.deleted = 1}},
        {"undeleted", .before = {{'-'}, {'a'}}, .now = {{'a'}},
         .expected = {.objects = 1, .added = 1}},
        {"a history has expired", .before = {{'-'}, {'a'}}},
    };

    FOR_EACH (row, rows) {
        struct key_lines before = lines_of(row->before), now = lines_of(row->now);
        struct night_summary summary = {};
        key_rules_count(&summary, &now, &before);

        ck_row(!memcmp(&summary, &row->expected, sizeof summary));
        key_lines_free(&before);
        key_lines_free(&now);
    }
}

int main(void)
{
    return run_tests();
}
