/*
 * Which names a search finds, and which items a ranking keeps.
 *
 * A search's text matches a name that contains it, or that matches it as a shell pattern. As a
 * glob, it matches the last components of a path. A hint is the same text on the master, which may
 * leave out of a listing the names that match in neither way. The work for one page is limited, and
 * a hint that has used it up keeps all further names.
 */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/objects/name_filter.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/api/search/ranking.h"

static bool search_finds(const char *text, const char *name)
{
    struct name_filter filter;
    name_filter_init(&filter, text);
    return name_filter_matches(&filter, name);
}

TEST(names_match_in_any_spelling)
{
    static const struct row {
        const char *name, *text, *key;
        bool is_found;
    } rows[] = {
        {"no text", "", "a", true},
        {"a part", "PORT", "2030/Report.pdf", true},
        {"a backslash in plain text", "a\\b", "a\\b", true},
        {"a separate accent in the key", "CAF\u00c9", "cafe\u0301", true},
        {"a separate accent in the text", "cafe\u0301", "CAF\u00c9", true},
        {"a separate accent still counts", "cafe", "cafe\u0301", false},
        {"two accents in any order", "e\u0302\u0323", "\u1ec6", true},
        {"an accent that joins only in lower case", "J\u030c", "\u01f0", true},
        {"a dotted capital I", "izmir", "I\u0307zmir", true},
        {"a final sigma", "ΟΔΟΣ", "οδος", true},
        {"Hangul", "\ud55c", "\u1112\u1161\u11ab", true},
        {"an invalid byte", "\xe9X", "caf\xe9x", true},
        {"another invalid byte", "\xe8", "caf\xe9", false},
        {"half of a character", "\xc3", "é", false},
        {"a star crosses folders", "*.JPG", "a/.b/c.jpg", true},
        {"a pattern covers the end", "*.jpg", "c.jpg.txt", false},
        {"a pattern covers the start", "c*", "a/c", false},
        {"a letter with its accent", "caf?", "cafe\u0301", true},
        {"characters, and not bytes", "caf??", "café", false},
        {"a set of characters", "*[é]*", "à", false},
        {"a range", "[А-Я]", "ж", true},
        {"a class", "[[:digit:]_][[:upper:]]", "7a", true},
        {"a negated class", "[![:digit:]]", "7", false},
        {"an open bracket", "a[b", "a[b", true},
        {"an escaped bracket", "*\\[1]*", "a[1].txt", true},
        {"a pattern as plain text", "photo [1].jpg", "2030/Photo [1].jpg", true},
        {"a final backslash", "*\\", "a\\", true},
    };

    FOR_EACH (row, rows)
        ck_row(search_finds(row->text, row->key) == row->is_found);
}

TEST(a_hint_keeps_the_matches_of_a_name_and_of_a_glob)
{
    static const struct row {
        const char *name, *text, *key;
        bool is_kept;
    } rows[] = {
        {"no text", "", "a", true},
        {"a part", "PORT", "2030/Report.pdf", true},
        {"another name", "port", "2030/Summary.pdf", false},
        {"only as a name", "a*c", "a/b/c", true},
        {"only as a glob", "c*", "a/c.jpg", true},
        {"a glob with an escape", "a\\b", "x/ab", true},
        {"neither", "c*", "a/c/d.jpg", false},
    };

    FOR_EACH (row, rows) {
        struct name_hint hint;
        name_hint_init(&hint, row->text);
        ck_row(name_hint_admit(&hint, row->key) == row->is_kept);
    }
}

enum { PAGE_NAMES = 1000 };

/* Offers a new hint the same key for a complete page, and returns how often it is left out. */
static unsigned count_left_out(const char *text, const char *key)
{
    struct name_hint hint;
    name_hint_init(&hint, text);
    unsigned left_out = 0;
    for (unsigned i = 0; i < PAGE_NAMES; i++)
        if (!name_hint_admit(&hint, key))
            left_out++;
    return left_out;
}

/* The text is a '*', then `filler` repeatedly, and then `last`. The key consists of the letter 'a',
 * and never matches, so it is kept only if the comparison costs too much or exceeds a limit. */
TEST(a_costly_hint_filters_only_a_part_of_a_page)
{
    static const struct row {
        const char *name;
        char filler, last;
        size_t text_len, key_len;
        unsigned min_left_out, max_left_out;
    } rows[] = {
        {"an ordinary pattern", .filler = 'a', .last = 'z', .text_len = 8, .key_len = 100,
         .min_left_out = PAGE_NAMES, .max_left_out = PAGE_NAMES},
        {"a long pattern and long keys", .filler = 'a', .last = 'z', .text_len = NAME_HINT_MAX,
         .key_len = 1000, .min_left_out = 1, .max_left_out = 20},
        {"open brackets", .filler = '[', .last = 'z', .text_len = 100, .key_len = 1000,
         .min_left_out = 0, .max_left_out = 0},
        {"a closed set of brackets", .filler = '[', .last = ']', .text_len = NAME_HINT_MAX,
         .key_len = 1000, .min_left_out = 0, .max_left_out = 0},
        {"a text above the limit", .filler = 'a', .last = 'z', .text_len = NAME_HINT_MAX + 1,
         .key_len = 1, .min_left_out = 0, .max_left_out = 0},
        {"a text longer than any key", .filler = 'a', .last = 'z', .text_len = 4000, .key_len = 1,
         .min_left_out = 0, .max_left_out = 0},
        {"a key above the limit", .filler = 'a', .last = 'z', .text_len = 3,
         .key_len = KEY_CAPACITY + 1, .min_left_out = 0, .max_left_out = 0},
    };
    FOR_EACH (row, rows) {
        char text[4001] = "*";
        memset(text + 1, row->filler, row->text_len - 2);
        text[row->text_len - 1] = row->last;
        char key[KEY_CAPACITY + 2] = "";
        memset(key, 'a', row->key_len);

        unsigned left_out = count_left_out(text, key);

        ck_row(left_out >= row->min_left_out);
        ck_row(left_out <= row->max_left_out);
    }
}

/* The key matches neither text, so it is kept only after the hint has used up its work. */
TEST(a_long_plain_text_costs_less_than_a_short_text_with_many_brackets)
{
    static const struct row {
        const char *name, *text;
        unsigned min_left_out, max_left_out;
    } rows[] = {
        {"a long plain text", .text = "the quarterly report of the northern branch",
         .min_left_out = PAGE_NAMES, .max_left_out = PAGE_NAMES},
        {"brackets in a closed set", .text = "*[[[[[[[[[[[[[[[[[[[[]", .min_left_out = 1,
         .max_left_out = 40},
    };
    char key[101] = "";
    memset(key, 'a', sizeof key - 1);

    FOR_EACH (row, rows) {
        unsigned left_out = count_left_out(row->text, key);

        ck_row(left_out >= row->min_left_out);
        ck_row(left_out <= row->max_left_out);
    }
}

TEST(a_glob_matches_the_last_components)
{
    static const struct row {
        const char *name, *glob, *path;
        bool is_found;
    } rows[] = {
        {"at the top", "IMG_*", "img_1.jpg", true},
        {"in a subfolder", "IMG_*", "2030/may/IMG_1.jpg", true},
        {"only the folder matches", "IMG_*", "IMG_old/notes", false},
        {"a plain name", "M\u00dcLLER", "a/mu\u0308ller", true},
        {"a part of a name", "port", "report", false},
        {"brackets are a set", "a[1]", "a[1]", false},
        {"a hidden file", "*", "a/.b", true},
        {"two components", "may/*.jpg", "2030/may/a.jpg", true},
        {"a star stays in its folder", "2030/*.jpg", "2030/may/a.jpg", false},
        {"two stars cover folders", "2030/**/*.jpg", "x/2030/may/1/a.jpg", true},
        {"two stars cover no folder", "**/*.jpg", "a.jpg", true},
        {"two stars cover the rest", "/2030/**", "2030/may/a.jpg", true},
        {"two stars need a rest", "2030/**", "2030", false},
        {"two stars after a false start", "a/**/b/c", "a/b/a/b/c", true},
        {"two stars in a name", "a**c", "ab/c", false},
        {"an escaped slash", "a\\/b", "a/b", true},
        {"too few components", "*/*", "a", false},
        {"a slash in a set", "[^/]", "a/b", true},
        {"from the top", "/*.jpg", "a.jpg", true},
        {"not at the top", "/*.jpg", "may/a.jpg", false},
        {"a folder", "m?y", "may/", true},
        {"a folder with its slash", "m?y/", "may/", true},
        {"no path", "a", "", false},
    };

    FOR_EACH (row, rows) {
        struct name_filter filter;
        name_filter_init(&filter, row->glob);
        ck_row(name_filter_matches_glob(&filter, row->path) == row->is_found);
    }
}

/* Normalization turns U+FB2C into three characters, and U+0344 into two. The pattern with many
 * stars must fail without trying every way to split the name. */
TEST(the_longest_names_fit)
{
    static const char *const pieces[] = {"\ufb2c", "\u0344", "\xff", "a"};
    FOR_EACH (piece, pieces) {
        char name[KEY_CAPACITY + 1];
        char *end = name;
        while (end < name + KEY_CAPACITY)
            end = stpcpy(end, *piece);
        ck_assert(search_finds(name, name));
        ck_assert(!search_finds("*?*?*?*?*?*?*?*?*?*?*?*?*b", name));
    }
}

static void make_random_pattern(unsigned *seed, char pattern[64])
{
    static const char *const pieces[] = {"*",     "*",   "?", "[a-B]", "[!a]", "[]-]",
                                         "[^/b]", "\\*", "a", "B",     "/"};
    char *end = pattern;
    *end = '\0';
    for (int left = rand_r(seed) % 6; left > 0; left--)
        end = stpcpy(end, pieces[rand_r(seed) % ROW_COUNT(pieces)]);
}

static void make_random_name(unsigned *seed, char name[8])
{
    static const char letters[] = "aAbc/]-*";
    int len = rand_r(seed) % 7;
    name[len] = '\0';
    for (int i = len - 1; i >= 0; i--)
        name[i] = letters[(size_t)rand_r(seed) % strlen(letters)];
}

TEST(ascii_patterns_agree_with_fnmatch)
{
    unsigned seed = 1;
    for (int round = 0; round < 20000; round++) {
        char pattern[64];
        make_random_pattern(&seed, pattern);
        char name[8];
        make_random_name(&seed, name);

        bool contains_text = strcasestr(name, pattern) != NULL;
        bool has_wildcard = strpbrk(pattern, "*?[") != NULL;
        bool matches_pattern = has_wildcard && fnmatch(pattern, name, FNM_CASEFOLD) == 0;
        bool expected = contains_text || matches_pattern;
        ck_assert_msg(search_finds(pattern, name) == expected, "'%s' and '%s'", pattern, name);
    }
}

static bool is_less(const void *a, const void *b, const void *)
{
    return *(const size_t *)a < *(const size_t *)b;
}

/* COUNT is prime, so each step gives another order of the numbers from 0 to COUNT - 1. */
TEST(a_ranking_keeps_the_smallest_items_up_to_its_limit)
{
    enum { COUNT = 23 };
    for (size_t step = 1; step < COUNT; step++)
        for (size_t limit = 1; limit <= COUNT + 1; limit++) {
            struct ranking ranking = {.limit = limit, .precedes = is_less};
            for (size_t i = 1; i <= COUNT; i++) {
                size_t number = i * step % COUNT;
                ranking_add(&ranking, &number, sizeof number);
            }
            ranking_sort(&ranking);

            ck_assert(ranking.has_dropped == (limit < COUNT));
            ck_assert_uint_eq(ranking.count, limit < COUNT ? limit : COUNT);
            for (size_t i = 0; i < ranking.count; i++)
                ck_assert_uint_eq(*(const size_t *)ranking.items[i], i);
            ranking_free(&ranking);
        }
}

int main(void)
{
    return run_tests();
}
