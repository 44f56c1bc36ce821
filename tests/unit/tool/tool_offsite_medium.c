/* The medium of an off-site copy, with a real directory as TARGET. */
#include "tests/unit/fake.h"
#include "tests/unit/tool/medium_fixture.h"

/* --- Failing system calls --- */

static struct {
    int syncfs, read;
    const char *unreadable; /* The content of the only file that cannot be read, or NULL. */
} faults;

ssize_t __real_read(int file, void *to, size_t max);

FAKE(int, syncfs, int file)
{
    ck_assert_int_ge(file, 0);
    errno = faults.syncfs;
    return faults.syncfs ? -1 : 0;
}

FAKE(ssize_t, read, int file, void *to, size_t max)
{
    ssize_t len = __real_read(file, to, max);
    if (!faults.read || len <= 0)
        return len;
    if (faults.unreadable && memcmp(to, faults.unreadable, (size_t)len) != 0)
        return len;

    errno = faults.read;
    return -1;
}

/* --- Opening --- */

static void open_medium(void)
{
    struct offsite_target target = {};
    buf_addf(&target.path, "%s/target", home);
    medium_close(medium);
    medium = medium_open(&target);
    ck_assert_ptr_nonnull(medium);
    buf_free(&target.path);
}

static void set_up(void)
{
    enter_home();
    open_medium();
}

/* --- Writing --- */

LOOP_TEST(a_new_file_is_private_and_reads_back, ROW_COUNT(creations))
{
    ck_assert(medium_finish(begin("a/b/c", "text", creations[_i])));
    ck_assert(medium_flush(medium));

    ck_assert_str_eq(content("a/b/c"), "text");
    ck_assert_str_eq(listing(""), "a/b/c:4;");
    ck_assert_str_eq(listing(OFFSITE_RESERVED), "");
    ck_assert_uint_eq(mode_of("target/a/b"), 0700);
    ck_assert_uint_eq(mode_of("target/a/b/c"), 0600);
}

LOOP_TEST(a_replacement_leaves_other_links_alone, ROW_COUNT(creations))
{
    add("file", "old");
    ck_assert_int_eq(link("target/file", "target/link"), 0);
    ck_assert(medium_finish(begin("file", "newer", creations[_i])));

    ck_assert_str_eq(content("file"), "newer");
    ck_assert_str_eq(content("link"), "old");
}

LOOP_TEST(a_discarded_or_short_or_long_file_is_not_kept, ROW_COUNT(creations))
{
    medium_discard(begin("discarded", "text", creations[_i]));

    struct medium_writer *writer = medium_create(medium, "short", 5, creations[_i]);
    ck_assert(medium_write(writer, "text", 4));
    ck_assert(!medium_finish(writer));

    writer = medium_create(medium, "long", 3, creations[_i]);
    ck_assert(!medium_write(writer, "text", 4));
    ck_assert(!medium_finish(writer));

    ck_assert_str_eq(listing(""), "");
    ck_assert_str_eq(listing(OFFSITE_RESERVED), "");
}

TEST(an_atomic_file_keeps_its_old_content_until_it_is_finished)
{
    add("file", "old");
    struct medium_writer *writer = begin("file", "new", MEDIUM_ATOMIC);
    ck_assert_str_eq(content("file"), "old");

    ck_assert(medium_finish(writer));
    ck_assert_str_eq(content("file"), "new");
}

TEST(the_next_atomic_file_deletes_what_a_kill_has_left)
{
    add(OFFSITE_RESERVED "/unfinished/of-a-killed-job", "te");
    open_medium();

    ck_assert(medium_finish(begin(OFFSITE_RESERVED "/list", "text", MEDIUM_ATOMIC)));
    ck_assert_str_eq(listing(OFFSITE_RESERVED), OFFSITE_RESERVED "/list:4;");
}

TEST(a_failed_sync_deletes_only_the_new_files)
{
    add("synced", "text");
    add("replaced", "old");
    ck_assert(medium_flush(medium));

    add("folder/new", "text");
    ck_assert(medium_finish(begin("list", "text", MEDIUM_ATOMIC)));
    ck_assert(medium_finish(begin("replaced", "new", MEDIUM_ATOMIC)));
    faults.syncfs = EIO;
    ck_assert(!medium_flush(medium));

    ck_assert_str_eq(content("synced"), "text");
    ck_assert_str_eq(content("replaced"), "new");
    ck_assert_uint_eq(mode_of("target/folder"), 0);
    ck_assert_uint_eq(mode_of("target/list"), 0);
    ck_assert(!medium_is_full(medium));

    faults.syncfs = ENOSPC;
    ck_assert(!medium_flush(medium));
    ck_assert(medium_is_full(medium));
}

TEST(a_deletion_removes_the_folders_that_it_leaves_empty)
{
    add("a/b/c/deleted", "text");
    add("a/kept", "text");
    ck_assert(delete_file("a/b/c/deleted"));
    ck_assert(delete_file("a/missing/file"));

    ck_assert_uint_eq(mode_of("target/a/b"), 0);
    ck_assert_str_eq(listing(""), "a/kept:4;");
}

TEST(a_new_name_avoids_the_files_that_are_in_the_way_of_its_folders)
{
    static const struct {
        const char *name, *avoided;
    } rows[] = {
        {"b/free/x~tag", "b/free/x~tag"},     {"b/file~tag", "b/file~tag"},
        {"b/file/x~tag", "b/file~/x~tag"},    {"b/FILE/deep/x~tag", "b/FILE~/deep/x~tag"},
        {"b/twice/x~tag", "b/twice~~/x~tag"},
    };
    add("b/file", "");
    add("b/twice", "");
    add("b/twice~", "");
    (void)listing("");

    FOR_EACH (row, rows) {
        SCOPED_BUF name = {};
        buf_adds(&name, row->name);
        medium_avoid_files(medium, &name);
        ck_assert_str_eq(buf_text(&name), row->avoided);
        add(buf_text(&name), "text");
    }
}

/* --- A TARGET that is not trusted --- */

TEST(no_name_leads_out_of_the_target)
{
    static const struct {
        const char *name;
    } rows[] = {{"../outside/secret"}, {"folder/../../outside/secret"},
                {"link/secret"},       {"/secret"},
                {"folder//secret"},    {""}};
    add("folder/secret", "text");
    ck_assert_int_eq(link("target/folder/secret", "outside/secret"), 0);
    ck_assert_int_eq(symlink("../outside", "target/link"), 0);

    FOR_EACH (row, rows) {
        ck_row(!strcmp(content(row->name), status_text(ST_NOT_FOUND)));
        ck_row(!medium_create(medium, row->name, 0, MEDIUM_IN_PLACE));
        ck_row(delete_file(row->name));
        ck_row(mode_of("outside/secret"));
    }
    ck_assert_str_eq(listing(""), "folder/secret:4;");
    ck_assert_str_eq(listing("link"), "");
}

TEST(only_regular_files_are_listed_and_read)
{
    ck_assert_int_eq(mkfifo("target/pipe", 0600), 0);
    ck_assert_int_eq(mkdir("target/folder", 0700), 0);
    ck_assert_int_eq(symlink("../outside/new", "target/link"), 0);

    ck_assert_str_eq(listing(""), "");
    ck_assert_str_eq(content("pipe"), status_text(ST_NOT_FOUND));
    ck_assert_str_eq(content("folder"), status_text(ST_NOT_FOUND));
    ck_assert_str_eq(content("link"), status_text(ST_NOT_FOUND));

    add("link", "text");
    ck_assert_uint_eq(mode_of("outside/new"), 0);
}

TEST(a_listing_skips_system_folders_only_at_the_top)
{
    add("lost+found/file", "");
    add(".Trash-1000/file", "");
    add("$RECYCLE.BIN/file", "");
    add(OFFSITE_RESERVED "/file", "");
    add("bucket/lost+found/file", "");

    ck_assert_str_eq(listing(""), "bucket/lost+found/file:0;");
    ck_assert_str_eq(listing("missing/folder"), "");
}

TEST(nothing_is_written_to_a_directory_that_takes_the_targets_place)
{
    ck_assert_int_eq(rename("target", "moved"), 0);
    ck_assert_int_eq(mkdir("target", 0700), 0);
    add("file", "text");

    ck_assert_uint_eq(mode_of("target/file"), 0);
    ck_assert_uint_eq(mode_of("moved/file"), 0600);
}

/* --- Reading --- */

TEST(a_read_error_blames_the_file_only_if_the_disk_responds)
{
    static const struct {
        const char *name;
        int error;
        const char *unreadable;
        enum status expected;
    } rows[] = {
        {"a bad sector", EIO, "text", ST_CORRUPT},
        {"a bad checksum", EBADMSG, "text", ST_CORRUPT},
        {"a pulled disk", EIO, NULL, ST_IO},
        {"a lost server", ETIMEDOUT, "text", ST_IO},
    };
    add(OFFSITE_MARKER, "{}");
    add("file", "text");

    FOR_EACH (row, rows) {
        faults.read = row->error;
        faults.unreadable = row->unreadable;
        const char *result = content("file");
        faults.read = 0;
        ck_row(!strcmp(result, status_text(row->expected)));
    }
}

int main(void)
{
    return run_tests_with_fixture(set_up, tear_down);
}
