/*
 * The list of an off-site copy, the rules that judge its files, and the choice of nights to keep.
 *
 * `larder offsite` copies the store's objects to a target. The list records which files the target
 * holds, with their sizes and MD5s. A night is an earlier state of the target, which is kept as a
 * directory of hard links.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/rows.h"
#include "tools/larder/offsite/list/list.h"
#include "tools/larder/offsite/nights/night_rules.h"

/* --- The text --- */

/* Writes the list as text, which begins with the entry at `first` and wraps around. */
static void write_text(const struct copy_list *list, size_t first, struct buf *text)
{
    FILE *file = tmpfile();
    ck_assert(file && list_write(list, first, fileno(file)));

    size_t len = (size_t)lseek(fileno(file), 0, SEEK_END);
    ck_assert_int_eq(pread(fileno(file), buf_extend(text, len), len, 0), (ssize_t)len);
    (void)fclose(file);
}

static void parse_text(struct copy_list *list, const char *text, size_t len)
{
    SCOPED_BUF copy = BUF_INIT;
    list_free(list);
    buf_add(&copy, text, len);
    for (char *line = copy.data, *end; line && (end = strchr(line, '\n')); line = end + 1) {
        *end = '\0';
        list_parse_line(list, line);
    }
}

static void add_random_entries(struct copy_list *list, unsigned *state)
{
    for (int left = 1 + rand_r(state) % 2000; left; left--) {
        char name[32];
        (void)snprintf(name, sizeof name, "b/ %d%c", left, ' ' + rand_r(state) % 224);
        struct list_entry *entry = list_add(list, name);
        entry->state = (unsigned char)"=!?~-"[rand_r(state) % 5];
        entry->stored = (uint64_t)rand_r(state);
        for (size_t i = 0; i < sizeof entry->listed; i++)
            ((unsigned char *)&entry->listed)[i] = (unsigned char)rand_r(state);
    }
}

START_TEST(a_list_is_read_back_unless_it_is_cut_or_changed)
{
    for (unsigned seed = 1; seed <= 20; seed++) {
        unsigned state = seed;
        struct copy_list list = {.time_ms = seed, .is_complete = seed % 2}, parsed = {0};
        SCOPED_BUF text = BUF_INIT;
        add_random_entries(&list, &state);
        write_text(&list, seed, &text);

        parse_text(&parsed, text.data, text.len);
        ck_assert(parsed.text == LIST_VALID && parsed.count == list.count);
        ck_assert(parsed.time_ms == seed && parsed.is_complete == list.is_complete);
        size_t equal = 0;
        for (size_t i = 0; i < list.count; i++) {
            const struct list_entry *a = &list.entries[(seed + i) % list.count],
                                    *b = &parsed.entries[i];
            equal += list_find(&parsed, list_name(&list, a)) == b && a->state == b->state &&
                     a->stored == b->stored && !memcmp(&a->listed, &b->listed, sizeof a->listed);
        }
        ck_assert_uint_eq(equal, list.count);

        /* A text that is truncated, or has one flipped bit, is not valid. */
        size_t at = (size_t)rand_r(&state) % text.len;
        parse_text(&parsed, text.data, at);
        ck_assert_msg(parsed.text != LIST_VALID, "seed %u", seed);

        text.data[at] ^= 1;
        parse_text(&parsed, text.data, text.len);
        ck_assert_msg(parsed.text != LIST_VALID, "seed %u", seed);
        list_free(&list);
        list_free(&parsed);
    }
}
END_TEST

/* --- The entries --- */

static bool has(const char *words, const char *word)
{
    return strstr(words, word) != NULL;
}

/*
 * Makes an entry from a row's name. The first character is the state in the list:
 *
 *   =  LIST_HELD       The file has the listed content.
 *   !  LIST_CORRUPT    The file should have that content, and awaits a repair.
 *   ?  LIST_UNCHECKED  The file has the listed size, but perhaps another content.
 *   ~  LIST_CUT_SHORT  The file is unchecked, and its copying seems not to have finished.
 *   -  LIST_LACKING    The object could not be copied.
 *   u  LIST_UNLISTED   The list does not have the name.
 *
 * Without other words, the file is present with the listed size, and the store has had the listed
 * object throughout. The words change that:
 *
 *   absent, shorter, longer  The file is missing, or has another size.
 *   no-md5                   The list has no MD5 for the file.
 *   changing                 The job may have replaced or deleted the file since it was listed.
 *   read-old, -new, -other   The file was read, and has the listed MD5, the new one, or neither.
 *   overwritten, deleted     The store has a new object, or has no object any more.
 *   touched                  The store's object has the same content, but a later time.
 *   busy                     The store's object changed during the comparison.
 *   known                    The list told the file's content when the comparison began.
 *   copied                   rclone has copied the object, or finds no difference.
 */
static struct list_entry entry_of(const char *words)
{
    const struct list_content old = {10, 1, {!has(words, "no-md5")}}, new = {10, 2, {2}};
    struct list_entry entry = {.state = *words == 'u' ? LIST_UNLISTED : (unsigned char)*words,
                               .listed = *words == 'u' ? (struct list_content){0} : old,
                               .source = has(words, "overwritten") ? new : old,
                               .file_size = 10U + has(words, "longer") - has(words, "shorter"),
                               .is_changing = has(words, "changing"),
                               .is_present = !has(words, "absent"),
                               .is_wanted = has(words, "read-"),
                               .was_read = has(words, "read-"),
                               .has_listed_md5 = has(words, "read-old"),
                               .has_source_md5 =
                                   has(words, has(words, "overwritten") ? "read-new" : "read-old"),
                               .in_source = !has(words, "deleted"),
                               .is_stable = !has(words, "deleted") && !has(words, "busy"),
                               .was_known = has(words, "known"),
                               .seems_equal = has(words, "copied")};
    entry.source.time_ms += has(words, "touched");
    return entry;
}

START_TEST(a_file_is_faulty_only_if_the_list_proves_it)
{
    static const struct {
        const char *name;
        enum file_verdict verdict;
    } rows[] = {
        {"= read-old", FILE_INTACT},
        {"= read-other", FILE_CHANGED},
        {"=", FILE_UNREADABLE},
        {"= shorter", FILE_TRUNCATED},
        {"= longer", FILE_CHANGED},
        {"= absent", FILE_MISSING},
        {"= no-md5", FILE_UNCHECKED},
        {"= no-md5 shorter", FILE_TRUNCATED},
        {"= changing read-old", FILE_INTACT},
        {"= changing read-other", FILE_UNCHECKED},
        {"= changing shorter", FILE_UNCHECKED},
        {"= changing absent", FILE_IRRELEVANT},
        {"? read-other", FILE_UNCHECKED},
        {"? absent", FILE_MISSING},
        {"! read-other", FILE_CHANGED},
        {"! read-old", FILE_INTACT},
        {"~ no-md5", FILE_TRUNCATED},
        {"- absent", FILE_NOT_COPIED},
        {"- read-other", FILE_UNCHECKED},
        {"u", FILE_UNCHECKED},
    };

    FOR_EACH (row, rows) {
        const struct list_entry entry = entry_of(row->name);
        ck_row(entry_judge(&entry) == row->verdict);
    }
}
END_TEST

/* The word "failed" means that a change to the target has failed or was withheld. */
START_TEST(the_next_list_says_what_the_target_holds)
{
    static const struct {
        const char *name;
        enum list_state state;
        unsigned char md5; /* The listed MD5: 1 is the old one, 2 the new one, and 0 none. */
        bool is_due;       /* The file differs, is corrupt, or may have outdated metadata. */
    } rows[] = {
        {"=", LIST_HELD, 1, false},
        {"= no-md5", LIST_HELD, 0, false},
        {"= overwritten failed", LIST_HELD, 1, true},
        {"= overwritten changing read-old failed", LIST_HELD, 1, true},
        {"= overwritten changing read-new failed", LIST_HELD, 2, false},
        {"= overwritten changing copied", LIST_HELD, 2, false},
        {"= overwritten changing copied read-other", LIST_UNCHECKED, 1, true},
        {"= overwritten changing busy longer", LIST_UNCHECKED, 0, true},
        {"= known overwritten changing read-other failed", LIST_CORRUPT, 1, true},
        {"= known overwritten changing read-other busy", LIST_UNCHECKED, 1, true},
        {"= touched changing read-old failed", LIST_HELD, 1, true},
        {"= touched changing read-old copied", LIST_HELD, 1, false},
        {"= deleted failed", LIST_HELD, 1, false},
        {"= deleted absent failed", LIST_HELD, 1, false},
        {"= deleted changing absent failed", LIST_UNLISTED, 1, false},
        {"! changing read-other failed", LIST_CORRUPT, 1, true},
        {"! changing read-old", LIST_HELD, 1, false},
        {"! deleted read-other failed", LIST_CORRUPT, 1, false},
        {"u read-other failed", LIST_UNCHECKED, 0, true},
        {"u absent failed", LIST_LACKING, 1, false},
        {"u absent busy", LIST_UNLISTED, 0, false},
    };
    FOR_EACH (row, rows) {
        struct list_entry entry = entry_of(row->name);
        entry_identify(&entry);
        entry_settle(&entry, !has(row->name, "failed"));

        ck_row(entry.state == row->state);
        ck_row(entry.listed.md5[0] == row->md5);
        ck_row(entry_is_due(&entry) == row->is_due);
    }
}
END_TEST

/* --- The nights --- */

/* Nights are kept for 30 days. At any age, the newest complete night stays, and so does the last
 * night of each of the 7 latest days that have one. Nights in the future stay too, but displace no
 * others. An incomplete night that is neither the first nor the last of its day is dropped once 7
 * nights follow it. */
START_TEST(pruning_never_loses_the_past)
{
    /* Each night has its age in days, and a letter: 'c' if it is complete and otherwise 'i', in
     * upper case if it must be kept. Today is day 1000. */
    static const struct {
        const char *name, *nights;
    } rows[] = {
        {"usual", "31c 29C 7C 6C 5C 4C 3C 2C 1C 1C"},
        {"a disk that was unused for 90 days", "97c 96C 95C 94C 93C 92C 91c 91C 0C"},
        {"long incomplete", "91c 90C 80i 7I 6I 5I 4I 3I 2I 1I"},
        {"retries", "90C 80C 1I 1i 1C 1i 1I 0I 0i 0I 0I 0I 0I 0I 0I 0I"},
        {"wrong clock", "91C 90C -1C -2C -3C -4C -5C -6C -7C"},
    };
    FOR_EACH (row, rows) {
        struct night items[20];
        bool is_kept[20];
        struct nights nights = {.items = items};
        for (const char *at = row->nights; *at; nights.count++) {
            char *letter;
            uint64_t day = (uint64_t)(1000 - strtol(at, &letter, 10));
            items[nights.count] =
                night_of(day * NIGHT_DAY_MS + nights.count * 1000, strchr("cC", *letter));
            is_kept[nights.count] = *letter < 'a';
            at = letter + 1;
        }

        for (size_t i = 0; i < nights.count; i++)
            ck_row(night_is_kept(&nights, i, 1000ULL * NIGHT_DAY_MS + 60000, 30ULL * 86400) ==
                   is_kept[i]);
    }
}
END_TEST

START_TEST(a_night_is_found_by_its_name_and_time)
{
    struct night items[2], other;
    const struct nights nights = {.items = items, .count = 2};
    ck_assert(night_parse("2030-01-30T03:00:05Z", &items[0]) && items[0].is_complete);
    ck_assert(night_parse("2030-01-31T03:00:05Z-incomplete", &items[1]) && !items[1].is_complete);
    ck_assert(!night_parse("2030-01-31T03:00:05Z.mine", &other));
    ck_assert(!night_parse(".unfinished", &other));

    ck_assert_ptr_null(night_before(&nights, items[0].time_ms - 1));
    ck_assert_ptr_eq(night_before(&nights, items[1].time_ms - 1), &items[0]);
    ck_assert_ptr_eq(night_before(&nights, items[1].time_ms), &items[1]);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_list_is_read_back_unless_it_is_cut_or_changed,
                                  a_file_is_faulty_only_if_the_list_proves_it,
                                  the_next_list_says_what_the_target_holds,
                                  pruning_never_loses_the_past,
                                  a_night_is_found_by_its_name_and_time,
                                  NULL};
    Suite *suite = suite_create("offsite_list");
    (void)suite_case(suite, "offsite_list", tests);
    return suite_run(suite);
}
