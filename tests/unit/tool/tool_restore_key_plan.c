/*
 * What a restore does with one key, given its lines in the copy and its versions in the store.
 *
 * A history is written with its oldest version first. A digit is an object with that content, and
 * '-' is a delete marker. In the store, '?' is an object whose MD5 is unknown. In the copy, a line
 * that follows 'h' lacks its headers, and one that follows 'f' lacks its file.
 */
#include "tests/unit/rows.h"
#include "tools/larder/offsite/restore/key_plan.h"

enum { VERSIONS_MAX = 8, SIZE = 10, ENCRYPTED_SIZE = 50, TIME_MS = 5000 };

struct example {
    struct line lines[VERSIONS_MAX];
    char md5s[VERSIONS_MAX][MD5_HEX + 1];
    struct key_lines saved;
    struct stored_version stored[VERSIONS_MAX];
    struct key_facts facts;
};

static void describe(struct example *example, const char *saved, const char *stored)
{
    *example = (struct example){.saved.lines = example->lines};
    for (size_t i = strlen(saved); i > 0; i--) {
        size_t count = example->saved.count;
        if (saved[i - 1] == 'h') {
            example->lines[count - 1].version.state = HEADERS_DENIED;
        } else if (saved[i - 1] == 'f') {
            example->lines[count - 1].lacks = true;
        } else {
            memset(example->md5s[count], saved[i - 1], MD5_HEX);
            example->lines[count].version = (struct version_entry){.marker = saved[i - 1] == '-',
                                                                   .size = SIZE,
                                                                   .time_ms = TIME_MS,
                                                                   .md5 = example->md5s[count],
                                                                   .state = HEADERS_COMPLETE};
            example->saved.count++;
        }
    }

    size_t count = strlen(stored);
    for (size_t i = 0; i < count; i++) {
        char content = stored[count - 1 - i];
        example->stored[i] =
            (struct stored_version){.marker = content == '-', .size = SIZE, .time_ms = TIME_MS};
        if (content != '?' && content != '-')
            memset(example->stored[i].md5, content, MD5_HEX);
    }
    example->facts = (struct key_facts){&example->saved, example->stored, .stored_count = count};
}

TEST(only_what_the_store_lacks_is_uploaded)
{
    static const struct {
        const char *name;
        enum bucket_mode mode;
        const char *saved, *stored;
        struct key_plan plan;
    } rows[] = {
        {"absent", MODE_OPEN, "12", "", {1, .verdict = KEY_ABSENT}},
        {"deleted since", MODE_OPEN, "12", "12-", {1, .verdict = KEY_ABSENT}},
        {"deleted then", MODE_OPEN, "1-", "", {.verdict = KEY_SKIPPED}},
        {"created since", MODE_OPEN, "1-", "1-2", {.verdict = KEY_SKIPPED}},
        {"same", MODE_OPEN, "12", "2", {.verdict = KEY_SAME}},
        {"overwritten since", MODE_OPEN, "1", "12", {.verdict = KEY_DIFFERS}},
        {"unknown MD5", MODE_OPEN, "1", "?", {.verdict = KEY_UNCOMPARED}},

        {"no versioning", MODE_CLOSED, "12", "", {1, .verdict = KEY_ABSENT}},
        {"no versioning, deleted", MODE_CLOSED, "1-", "", {.verdict = KEY_SKIPPED}},
        {"arrived", MODE_CLOSED, "12", "2", {0, KEY_ARRIVED, .continues_object = true}},
        {"from another night", MODE_CLOSED, "2", "1", {.verdict = KEY_DIFFERS}},

        {"all versions", MODE_HISTORY, "1-2", "", {3, .verdict = KEY_ABSENT}},
        {"a lone marker", MODE_HISTORY, "-", "", {1, .verdict = KEY_ABSENT}},
        {"after an object", MODE_HISTORY, "1-2", "1", {2, KEY_ABSENT, .continues_object = true}},
        {"after a marker", MODE_HISTORY, "1--2", "1-", {2, .verdict = KEY_ABSENT}},
        {"equal versions", MODE_HISTORY, "111", "11", {1, KEY_ABSENT, .continues_object = true}},
        {"all arrived", MODE_HISTORY, "1-", "1-", {.verdict = KEY_ARRIVED}},
        {"no MD5s", MODE_HISTORY, "12", "?", {1, KEY_ABSENT, .continues_object = true}},
        {"a hidden old version", MODE_HISTORY, "12", "1-", {1, .verdict = KEY_ABSENT}},
        {"then completed", MODE_HISTORY, "12", "1-2", {0, KEY_ARRIVED, .continues_object = true}},
        {"a skipped version", MODE_HISTORY, "123", "2", {1, KEY_ABSENT, true, .has_gap = true}},
        {"skipped before a marker", MODE_HISTORY, "12-", "1-", {0, KEY_ARRIVED, .has_gap = true}},
        {"skipped for its headers",
         MODE_HISTORY,
         "h11",
         "1",
         {0, KEY_ARRIVED, true, .has_gap = true}},
        {"skipped for its file", MODE_HISTORY, "f12", "?", {0, KEY_ARRIVED, true, .has_gap = true}},
        {"another history", MODE_HISTORY, "12", "3", {0, KEY_DIFFERS, .has_gap = true}},
    };

    FOR_EACH (row, rows) {
        struct example example;
        describe(&example, row->saved, row->stored);
        example.facts.mode = row->mode;

        const struct key_plan plan = key_plan_make(&example.facts);
        ck_row(plan.verdict == row->plan.verdict);
        ck_row(plan.pending == row->plan.pending);
        ck_row(plan.continues_object == row->plan.continues_object);
        ck_row(plan.has_gap == row->plan.has_gap);
    }
}

TEST(an_unchecked_file_may_be_the_beginning_of_its_object)
{
    static const struct {
        const char *name;
        uint64_t stored_size, stored_ms;
        bool unchecked, salvages;
        enum key_verdict verdict;
    } rows[] = {
        {"shorter, in the same second", SIZE + 1, TIME_MS + 999, true, false, KEY_TRUNCATED},
        {"--salvage", SIZE + 1, TIME_MS, true, true, KEY_DIFFERS},
        {"checked", SIZE + 1, TIME_MS, false, false, KEY_DIFFERS},
        {"longer", SIZE - 1, TIME_MS, true, false, KEY_DIFFERS},
        {"written later", SIZE + 1, TIME_MS + 1000, true, false, KEY_DIFFERS},
    };

    FOR_EACH (row, rows) {
        struct example example;
        describe(&example, "1", "2");
        example.lines[0].unchecked = row->unchecked;
        example.stored[0].size = row->stored_size;
        example.stored[0].time_ms = row->stored_ms;
        example.facts.salvages = row->salvages;

        ck_row(key_plan_make(&example.facts).verdict == row->verdict);
    }
}

TEST(old_versions_are_lost_unless_the_store_has_their_content)
{
    static const struct {
        const char *name, *saved, *stored;
        size_t lost;
    } rows[] = {
        {"no history", "1", "", 0},
        {"all lost", "12-3", "", 2},
        {"one kept", "12-3", "92", 1},
        {"all kept", "21-", "21-", 0},
    };

    FOR_EACH (row, rows) {
        struct example example;
        describe(&example, row->saved, row->stored);
        ck_row(key_plan_count_lost_history(&example.facts) == row->lost);
    }
}

/* Gives the store's versions the store's key. Each ciphertext has the content 'c'. */
static void encrypt_stored(struct example *example)
{
    for (size_t i = 0; i < example->facts.stored_count; i++) {
        struct stored_version *stored = &example->stored[i];
        stored->has_store_key = true;
        stored->plain_size = stored->size;
        memcpy(stored->plain_md5, stored->md5, MD5_HEX);
        stored->size = ENCRYPTED_SIZE;
        memset(stored->md5, 'c', MD5_HEX);
    }
}

TEST(an_encrypted_version_is_compared_in_the_form_that_the_copy_has)
{
    static const struct {
        const char *name;
        enum bucket_mode mode;
        const char *saved, *stored;
        bool saves_ciphertext;
        enum key_verdict verdict;
        size_t lost;
    } rows[] = {
        {"the same plain text", MODE_OPEN, "12", "12", false, KEY_SAME, 0},
        {"other plain text", MODE_OPEN, "12", "3", false, KEY_DIFFERS, 1},
        {"a multipart upload", MODE_OPEN, "1", "?", false, KEY_UNCOMPARED, 0},
        {"a history has arrived", MODE_HISTORY, "12", "12", false, KEY_ARRIVED, 0},
        {"the same ciphertext", MODE_OPEN, "c", "1", true, KEY_SAME, 0},
        {"other ciphertext", MODE_OPEN, "1", "1", true, KEY_DIFFERS, 0},
    };

    FOR_EACH (row, rows) {
        struct example example;
        describe(&example, row->saved, row->stored);
        encrypt_stored(&example);
        example.lines[0].version.encrypted_size = row->saves_ciphertext ? ENCRYPTED_SIZE : 0;
        example.facts.mode = row->mode;

        ck_row(key_plan_make(&example.facts).verdict == row->verdict);
        ck_row(key_plan_count_lost_history(&example.facts) == row->lost);
    }
}

int main(void)
{
    return run_tests();
}
