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
    ck_assert(file);
    ck_assert(list_write(list, first, fileno(file)));

    size_t len = (size_t)lseek(fileno(file), 0, SEEK_END);
    ck_assert_int_eq(pread(fileno(file), buf_extend(text, len), len, 0), (ssize_t)len);
    (void)fclose(file);
}

/* Replaces the list with what the complete lines of the text say. */
static void parse_text(struct copy_list *list, const char *text, size_t len)
{
    SCOPED_BUF copy = BUF_INIT;
    list_free(list);
    buf_add(&copy, text, len);

    char *line = copy.data;
    while (line) {
        char *end = strchr(line, '\n');
        if (!end)
            break;
        *end = '\0';
        list_parse_line(list, line);
        line = end + 1;
    }
}

static void add_random_entries(struct copy_list *list, unsigned *state)
{
    static const enum list_state states[] = {LIST_HELD, LIST_CORRUPT, LIST_UNCHECKED,
                                             LIST_CUT_SHORT, LIST_LACKING};

    for (int left = 1 + rand_r(state) % 2000; left; left--) {
        char name[32];
        (void)snprintf(name, sizeof name, "b/ %d%c", left, ' ' + rand_r(state) % (256 - ' '));
        struct list_entry *entry = list_add(list, name);
        entry->state = (unsigned char)states[rand_r(state) % ROW_COUNT(states)];
        entry->stored = (uint64_t)rand_r(state);
        for (size_t i = 0; i < sizeof entry->listed; i++)
            ((unsigned char *)&entry->listed)[i] = (unsigned char)rand_r(state);
    }
}

START_TEST(a_list_is_read_back_unless_it_is_cut_or_changed)
{
    for (unsigned seed = 1; seed <= 20; seed++) {
        unsigned state = seed;
        struct copy_list list = {.time_ms = seed, .is_complete = seed % 2};
        add_random_entries(&list, &state);
        const size_t first = seed;
        SCOPED_BUF text = BUF_INIT;
        write_text(&list, first, &text);

        struct copy_list parsed = {0};
        parse_text(&parsed, text.data, text.len);
        ck_assert(parsed.text == LIST_VALID);
        ck_assert(parsed.count == list.count);
        ck_assert(parsed.time_ms == seed);
        ck_assert(parsed.is_complete == list.is_complete);
        for (size_t i = 0; i < list.count; i++) {
            const struct list_entry *written = &list.entries[(first + i) % list.count];
            const struct list_entry *read = &parsed.entries[i];
            ck_assert_ptr_eq(list_find(&parsed, list_name(&list, written)), read);
            ck_assert_int_eq(read->state, written->state);
            ck_assert_uint_eq(read->stored, written->stored);
            ck_assert_mem_eq(&read->listed, &written->listed, sizeof read->listed);
        }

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

enum { LISTED_SIZE = 10 };
enum md5_byte { NO_MD5, OLD_MD5, NEW_MD5, OTHER_MD5 }; /* The first byte of an MD5. */

/*
 * What the job knows about one name. By default, the list has an object with OLD_MD5, the store has
 * had that object throughout, and the file is present with the listed size but was not read.
 *
 * The states in the list are:
 *
 *   LIST_HELD       The file has the listed content.
 *   LIST_CORRUPT    The file should have that content, and awaits a repair.
 *   LIST_UNCHECKED  The file has the listed size, but perhaps another content.
 *   LIST_CUT_SHORT  The file is unchecked, and its copying seems not to have finished.
 *   LIST_LACKING    The object could not be copied.
 *   LIST_UNLISTED   The list does not have the name.
 */
struct facts {
    /* The list: */
    enum list_state state;
    bool list_lacks_md5;
    bool was_known; /* The list told the file's content when the comparison began. */

    /* The file in the target: */
    bool is_absent;
    int size_difference;
    enum md5_byte read_md5; /* The file was read, and has this MD5. */
    bool is_changing;       /* The job may have replaced or deleted the file since it was listed. */
    bool was_copied;        /* rclone has copied the object, or finds no difference. */

    /* The object in the store: */
    bool is_overwritten; /* It has NEW_MD5 now. */
    bool is_touched;     /* It has the same content, but a later time. */
    bool is_deleted;
    bool is_busy; /* It changed during the comparison. */
};

static struct list_entry entry_of(const struct facts *facts)
{
    const struct list_content old = {
        .size = LISTED_SIZE, .time_ms = 1, .md5 = {facts->list_lacks_md5 ? NO_MD5 : OLD_MD5}};
    const struct list_content new = {.size = LISTED_SIZE, .time_ms = 2, .md5 = {NEW_MD5}};
    const enum md5_byte source_md5 = facts->is_overwritten ? NEW_MD5 : OLD_MD5;
    const int file_size = LISTED_SIZE + facts->size_difference;

    struct list_entry entry = {.state = (unsigned char)facts->state,
                               .source = facts->is_overwritten ? new : old,
                               .file_size = (uint64_t)file_size,
                               .is_changing = facts->is_changing,
                               .is_present = !facts->is_absent,
                               .is_wanted = facts->read_md5 != NO_MD5,
                               .was_read = facts->read_md5 != NO_MD5,
                               .has_listed_md5 = facts->read_md5 == OLD_MD5,
                               .has_source_md5 = facts->read_md5 == source_md5,
                               .in_source = !facts->is_deleted,
                               .is_stable = !facts->is_deleted && !facts->is_busy,
                               .was_known = facts->was_known,
                               .seems_equal = facts->was_copied};
    if (facts->state != LIST_UNLISTED)
        entry.listed = old;
    if (facts->is_touched)
        entry.source.time_ms++;
    return entry;
}

START_TEST(a_file_is_faulty_only_if_the_list_proves_it)
{
    static const struct {
        const char *name;
        struct facts facts;
        enum file_verdict verdict;
    } rows[] = {
        {.name = "the listed content",
         .facts = {.state = LIST_HELD, .read_md5 = OLD_MD5},
         .verdict = FILE_INTACT},
        {.name = "another content",
         .facts = {.state = LIST_HELD, .read_md5 = OTHER_MD5},
         .verdict = FILE_CHANGED},
        {.name = "a file that could not be read",
         .facts = {.state = LIST_HELD},
         .verdict = FILE_UNREADABLE},
        {.name = "a shorter file",
         .facts = {.state = LIST_HELD, .size_difference = -1},
         .verdict = FILE_TRUNCATED},
        {.name = "a longer file",
         .facts = {.state = LIST_HELD, .size_difference = 1},
         .verdict = FILE_CHANGED},
        {.name = "a missing file",
         .facts = {.state = LIST_HELD, .is_absent = true},
         .verdict = FILE_MISSING},
        {.name = "no MD5 to compare",
         .facts = {.state = LIST_HELD, .list_lacks_md5 = true},
         .verdict = FILE_UNCHECKED},
        {.name = "a shorter file without an MD5",
         .facts = {.state = LIST_HELD, .list_lacks_md5 = true, .size_difference = -1},
         .verdict = FILE_TRUNCATED},
        {.name = "a changing file with the listed content",
         .facts = {.state = LIST_HELD, .is_changing = true, .read_md5 = OLD_MD5},
         .verdict = FILE_INTACT},
        {.name = "a changing file with another content",
         .facts = {.state = LIST_HELD, .is_changing = true, .read_md5 = OTHER_MD5},
         .verdict = FILE_UNCHECKED},
        {.name = "a changing file that is shorter",
         .facts = {.state = LIST_HELD, .is_changing = true, .size_difference = -1},
         .verdict = FILE_UNCHECKED},
        {.name = "a changing file that is gone",
         .facts = {.state = LIST_HELD, .is_changing = true, .is_absent = true},
         .verdict = FILE_IRRELEVANT},
        {.name = "an unchecked file with another content",
         .facts = {.state = LIST_UNCHECKED, .read_md5 = OTHER_MD5},
         .verdict = FILE_UNCHECKED},
        {.name = "an unchecked file that is gone",
         .facts = {.state = LIST_UNCHECKED, .is_absent = true},
         .verdict = FILE_MISSING},
        {.name = "a file that is still corrupt",
         .facts = {.state = LIST_CORRUPT, .read_md5 = OTHER_MD5},
         .verdict = FILE_CHANGED},
        {.name = "a repaired file",
         .facts = {.state = LIST_CORRUPT, .read_md5 = OLD_MD5},
         .verdict = FILE_INTACT},
        {.name = "an unfinished file",
         .facts = {.state = LIST_CUT_SHORT, .list_lacks_md5 = true},
         .verdict = FILE_TRUNCATED},
        {.name = "an object that was never copied",
         .facts = {.state = LIST_LACKING, .is_absent = true},
         .verdict = FILE_NOT_COPIED},
        {.name = "a file for an object that could not be copied",
         .facts = {.state = LIST_LACKING, .read_md5 = OTHER_MD5},
         .verdict = FILE_UNCHECKED},
        {.name = "an unlisted file", .facts = {.state = LIST_UNLISTED}, .verdict = FILE_UNCHECKED},
    };

    FOR_EACH (row, rows) {
        const struct list_entry entry = entry_of(&row->facts);
        ck_row(entry_judge(&entry) == row->verdict);
    }
}
END_TEST

START_TEST(the_next_list_says_what_the_target_holds)
{
    static const struct {
        const char *name;
        struct facts facts;
        bool job_failed; /* A change to the target has failed or was withheld. */

        /* The expected entry in the next list: */
        enum list_state next_state;
        enum md5_byte next_md5;
        bool is_due; /* The file differs, is corrupt, or may have outdated metadata. */
    } rows[] = {
        {.name = "nothing has changed",
         .facts = {.state = LIST_HELD},
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "nothing has changed, and there is no MD5",
         .facts = {.state = LIST_HELD, .list_lacks_md5 = true},
         .next_state = LIST_HELD,
         .next_md5 = NO_MD5,
         .is_due = false},
        {.name = "a new object was not copied",
         .facts = {.state = LIST_HELD, .is_overwritten = true},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a failed job has left the old content",
         .facts =
             {.state = LIST_HELD, .is_overwritten = true, .is_changing = true, .read_md5 = OLD_MD5},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a failed job has copied the new content",
         .facts =
             {.state = LIST_HELD, .is_overwritten = true, .is_changing = true, .read_md5 = NEW_MD5},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = NEW_MD5,
         .is_due = false},
        {.name = "a new object was copied",
         .facts =
             {.state = LIST_HELD, .is_overwritten = true, .is_changing = true, .was_copied = true},
         .next_state = LIST_HELD,
         .next_md5 = NEW_MD5,
         .is_due = false},
        {.name = "a copied file has a third content",
         .facts = {.state = LIST_HELD,
                   .is_overwritten = true,
                   .is_changing = true,
                   .was_copied = true,
                   .read_md5 = OTHER_MD5},
         .next_state = LIST_UNCHECKED,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a busy object has left a longer file",
         .facts = {.state = LIST_HELD,
                   .is_overwritten = true,
                   .is_changing = true,
                   .is_busy = true,
                   .size_difference = 1},
         .next_state = LIST_UNCHECKED,
         .next_md5 = NO_MD5,
         .is_due = true},
        {.name = "a known file has a third content",
         .facts = {.state = LIST_HELD,
                   .was_known = true,
                   .is_overwritten = true,
                   .is_changing = true,
                   .read_md5 = OTHER_MD5},
         .job_failed = true,
         .next_state = LIST_CORRUPT,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a known file of a busy object has a third content",
         .facts = {.state = LIST_HELD,
                   .was_known = true,
                   .is_overwritten = true,
                   .is_changing = true,
                   .read_md5 = OTHER_MD5,
                   .is_busy = true},
         .next_state = LIST_UNCHECKED,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a new time was not copied",
         .facts =
             {.state = LIST_HELD, .is_touched = true, .is_changing = true, .read_md5 = OLD_MD5},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a new time was copied",
         .facts = {.state = LIST_HELD,
                   .is_touched = true,
                   .is_changing = true,
                   .read_md5 = OLD_MD5,
                   .was_copied = true},
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "a deletion was not carried out",
         .facts = {.state = LIST_HELD, .is_deleted = true},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "the file of a deleted object was missing before",
         .facts = {.state = LIST_HELD, .is_deleted = true, .is_absent = true},
         .job_failed = true,
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "a failed job has carried out the deletion",
         .facts = {.state = LIST_HELD, .is_deleted = true, .is_changing = true, .is_absent = true},
         .job_failed = true,
         .next_state = LIST_UNLISTED,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "a repair has failed",
         .facts = {.state = LIST_CORRUPT, .is_changing = true, .read_md5 = OTHER_MD5},
         .job_failed = true,
         .next_state = LIST_CORRUPT,
         .next_md5 = OLD_MD5,
         .is_due = true},
        {.name = "a repair has succeeded",
         .facts = {.state = LIST_CORRUPT, .is_changing = true, .read_md5 = OLD_MD5},
         .next_state = LIST_HELD,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "a corrupt file of a deleted object remains",
         .facts = {.state = LIST_CORRUPT, .is_deleted = true, .read_md5 = OTHER_MD5},
         .job_failed = true,
         .next_state = LIST_CORRUPT,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "an unlisted file has another content",
         .facts = {.state = LIST_UNLISTED, .read_md5 = OTHER_MD5},
         .job_failed = true,
         .next_state = LIST_UNCHECKED,
         .next_md5 = NO_MD5,
         .is_due = true},
        {.name = "a first copy has failed",
         .facts = {.state = LIST_UNLISTED, .is_absent = true},
         .job_failed = true,
         .next_state = LIST_LACKING,
         .next_md5 = OLD_MD5,
         .is_due = false},
        {.name = "a busy object was not copied",
         .facts = {.state = LIST_UNLISTED, .is_absent = true, .is_busy = true},
         .next_state = LIST_UNLISTED,
         .next_md5 = NO_MD5,
         .is_due = false},
    };
    FOR_EACH (row, rows) {
        struct list_entry entry = entry_of(&row->facts);

        entry_identify(&entry);
        entry_settle(&entry, !row->job_failed);

        ck_row(entry.state == row->next_state);
        ck_row(entry.listed.md5[0] == row->next_md5);
        ck_row(entry_is_due(&entry) == row->is_due);
    }
}
END_TEST

/* --- The nights --- */

/* Nights are kept for 30 days. At any age, the newest complete night stays, and so does the last
 * night of each of the 7 latest days that have one. Nights in the future stay too, but displace no
 * others. An incomplete night that is neither the first nor the last of its day is dropped once 7
 * nights follow it. */
START_TEST(pruning_drops_only_old_or_redundant_nights)
{
    enum { TODAY = 1000, KEEP_SECONDS = 30 * 86400, NIGHTS_MAX = 20 };
    static const struct {
        const char *name;
        struct {
            int age_days;
            enum { COMPLETE = 1, INCOMPLETE } kind; /* The list ends at an entry without a kind. */
            enum { KEPT, DROPPED } fate;
        } nights[NIGHTS_MAX];
    } rows[] = {
        {.name = "usual",
         .nights = {{31, COMPLETE, DROPPED},
                    {29, COMPLETE, KEPT},
                    {7, COMPLETE, KEPT},
                    {6, COMPLETE, KEPT},
                    {5, COMPLETE, KEPT},
                    {4, COMPLETE, KEPT},
                    {3, COMPLETE, KEPT},
                    {2, COMPLETE, KEPT},
                    {1, COMPLETE, KEPT},
                    {1, COMPLETE, KEPT}}},
        {.name = "a disk that was unused for 90 days",
         .nights = {{97, COMPLETE, DROPPED},
                    {96, COMPLETE, KEPT},
                    {95, COMPLETE, KEPT},
                    {94, COMPLETE, KEPT},
                    {93, COMPLETE, KEPT},
                    {92, COMPLETE, KEPT},
                    {91, COMPLETE, DROPPED},
                    {91, COMPLETE, KEPT},
                    {0, COMPLETE, KEPT}}},
        {.name = "long incomplete",
         .nights = {{91, COMPLETE, DROPPED},
                    {90, COMPLETE, KEPT},
                    {80, INCOMPLETE, DROPPED},
                    {7, INCOMPLETE, KEPT},
                    {6, INCOMPLETE, KEPT},
                    {5, INCOMPLETE, KEPT},
                    {4, INCOMPLETE, KEPT},
                    {3, INCOMPLETE, KEPT},
                    {2, INCOMPLETE, KEPT},
                    {1, INCOMPLETE, KEPT}}},
        {.name = "retries",
         .nights = {{90, COMPLETE, KEPT},
                    {80, COMPLETE, KEPT},
                    {1, INCOMPLETE, KEPT},
                    {1, INCOMPLETE, DROPPED},
                    {1, COMPLETE, KEPT},
                    {1, INCOMPLETE, DROPPED},
                    {1, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, DROPPED},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT}}},
        {.name = "wrong clock",
         .nights = {{91, COMPLETE, KEPT},
                    {90, COMPLETE, KEPT},
                    {-1, COMPLETE, KEPT},
                    {-2, COMPLETE, KEPT},
                    {-3, COMPLETE, KEPT},
                    {-4, COMPLETE, KEPT},
                    {-5, COMPLETE, KEPT},
                    {-6, COMPLETE, KEPT},
                    {-7, COMPLETE, KEPT}}},
    };
    const uint64_t now_ms = (uint64_t)TODAY * NIGHT_DAY_MS + 60000; /* A minute into the day. */

    FOR_EACH (row, rows) {
        struct night items[NIGHTS_MAX];
        struct nights nights = {.items = items};
        for (size_t i = 0; row->nights[i].kind; i++) {
            /* The nights of one day are a second apart. */
            uint64_t day = (uint64_t)(TODAY - row->nights[i].age_days);
            items[i] = night_of(day * NIGHT_DAY_MS + i * 1000, row->nights[i].kind == COMPLETE);
            nights.count++;
        }

        for (size_t i = 0; i < nights.count; i++) {
            bool is_kept = night_is_kept(&nights, i, now_ms, KEEP_SECONDS);
            ck_row(is_kept == (row->nights[i].fate == KEPT));
        }
    }
}
END_TEST

START_TEST(the_name_of_a_night_says_whether_it_is_complete)
{
    struct night night;
    ck_assert(night_parse("2030-01-30T03:00:05Z", &night));
    ck_assert(night.is_complete);

    ck_assert(night_parse("2030-01-31T03:00:05Z-incomplete", &night));
    ck_assert(!night.is_complete);
}
END_TEST

START_TEST(other_names_are_not_nights)
{
    struct night night;
    ck_assert(!night_parse("2030-01-31T03:00:05Z.mine", &night));
    ck_assert(!night_parse(".unfinished", &night));
}
END_TEST

START_TEST(a_time_selects_the_newest_night_that_is_not_later)
{
    struct night items[2];
    struct night *older = &items[0];
    struct night *newer = &items[1];
    ck_assert(night_parse("2030-01-30T03:00:05Z", older));
    ck_assert(night_parse("2030-01-31T03:00:05Z-incomplete", newer));
    const struct nights nights = {.items = items, .count = 2};

    ck_assert_ptr_null(night_before(&nights, older->time_ms - 1));
    ck_assert_ptr_eq(night_before(&nights, newer->time_ms - 1), older);
    ck_assert_ptr_eq(night_before(&nights, newer->time_ms), newer);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_list_is_read_back_unless_it_is_cut_or_changed,
                                  a_file_is_faulty_only_if_the_list_proves_it,
                                  the_next_list_says_what_the_target_holds,
                                  pruning_drops_only_old_or_redundant_nights,
                                  the_name_of_a_night_says_whether_it_is_complete,
                                  other_names_are_not_nights,
                                  a_time_selects_the_newest_night_that_is_not_later,
                                  NULL};
    Suite *suite = suite_create("tool_offsite_list");
    (void)suite_case(suite, "offsite_list", tests);
    return suite_run(suite);
}
