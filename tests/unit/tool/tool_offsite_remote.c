/* The medium of an off-site copy, with the real rclone. The remote "plain:" is the folder "target",
 * and "secret:" encrypts the contents of its files. */
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <sys/wait.h>

#include "tests/unit/fake.h"
#include "tests/unit/tool/medium_fixture.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/terminal/interrupt.h"

#define OBSCURED_PASSWORD "O9Icc59dIWYaZNqHT9Es57D0yZU"

static int sync_error;

FAKE(int, syncfs, int file)
{
    ck_assert_int_ge(file, 0);
    errno = sync_error;
    return sync_error ? -1 : 0;
}

static void open_remote(const char *path)
{
    struct offsite_target target = {.store = "marked"};
    buf_adds(&target.path, path);
    buf_addf(&target.base, "%s/target", home);
    if (!strcmp(path, "secret:"))
        buf_adds(&target.crypt, path);

    medium = medium_open(&target);
    ck_assert_ptr_nonnull(medium);
    offsite_target_free(&target);
}

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");
    ck_assert(file && fputs(text, file) >= 0 && !fclose(file));
}

static void set_up(void)
{
    static const char *const variables[][2] = {{"RCLONE_CONFIG", "/dev/null"},
                                               {"RCLONE_CONFIG_PLAIN_TYPE", "alias"},
                                               {"RCLONE_CONFIG_PLAIN_REMOTE", "target"},
                                               {"RCLONE_CONFIG_SECRET_TYPE", "crypt"},
                                               {"RCLONE_CONFIG_SECRET_REMOTE", "target"},
                                               {"RCLONE_CONFIG_SECRET_FILENAME_ENCRYPTION", "off"},
                                               {"RCLONE_CONFIG_SECRET_PASSWORD", OBSCURED_PASSWORD},
                                               {"TMPDIR", "outside"}};
    FOR_EACH (variable, variables)
        ck_assert_int_eq(setenv((*variable)[0], (*variable)[1], 1), 0);

    enter_home();
    ck_assert_int_eq(mkdir("target/" OFFSITE_RESERVED, 0700), 0);
    write_file("target/" OFFSITE_MARKER ".bin", "");
}

/* Puts a shell script in rclone's place. */
static void replace_rclone(const char *script)
{
    SCOPED_BUF text = {}, path = {};
    buf_addf(&text, "#!/bin/sh\n%s\n", script);
    write_file("rclone", text.data);
    ck_assert_int_eq(chmod("rclone", 0700), 0);

    buf_addf(&path, "%s:%s", home, getenv("PATH"));
    ck_assert_int_eq(setenv("PATH", path.data, 1), 0);
}

static const char *repeated(size_t len)
{
    static char text[MEDIUM_SMALL + 1];
    memset(text, 'x', len);
    text[len] = '\0';
    return text;
}

static size_t count_paths(const char *pattern)
{
    glob_t found = {};
    size_t count = glob(pattern, 0, NULL, &found) ? 0 : found.gl_pathc;
    globfree(&found);
    return count;
}

TEST(small_large_and_atomic_files_read_back)
{
    static const char names[] = "b/small\0b/empty\0b/missing\0";
    open_remote("secret:");
    add("b/small", "text");
    add("b/empty", "");
    add("b/large", repeated(MEDIUM_SMALL));
    ck_assert(medium_finish(begin("lists/atomic", "list", MEDIUM_ATOMIC)));
    ck_assert(medium_flush(medium));

    ck_assert_str_eq(listing("lists"), "lists/atomic:4;");
    ck_assert(!strcmp(content("b/large"), repeated(MEDIUM_SMALL)));
    ck_assert_str_eq(content("b/empty"), "");
    ck_assert_str_eq(content("b/missing"), status_text(ST_NOT_FOUND));

    /* The prefetched files need no further run. */
    SCOPED_BUF wanted = {};
    buf_add(&wanted, names, sizeof names - 1);
    ck_assert(medium_prefetch(medium, &wanted));
    replace_rclone("exit 1");
    ck_assert_str_eq(content("b/small"), "text");
    ck_assert_str_eq(content("b/empty"), "");
}

TEST(discarded_and_deleted_files_leave_nothing)
{
    open_remote("plain:");
    add("kept", "old");
    add("b/deep/deleted", "text");
    medium_discard(begin("small", "text", MEDIUM_IN_PLACE));
    ck_assert(medium_flush(medium));

    medium_discard(begin("large", repeated(MEDIUM_SMALL), MEDIUM_IN_PLACE));
    medium_discard(begin("kept", "newer", MEDIUM_ATOMIC));
    ck_assert(delete_file("b/deep/deleted"));
    ck_assert_int_eq(mkdir("target/lost+found", 0700), 0);
    write_file("target/lost+found/file", "");

    ck_assert_str_eq(listing(""), "kept:3;");
    ck_assert_uint_eq(mode_of("target/b"), 0);
    ck_assert_uint_eq(count_paths("target/" OFFSITE_RESERVED "/unfinished/*"), 0);
}

TEST(a_failed_sync_below_a_crypt_remote_deletes_the_new_files)
{
    open_remote("secret:");
    add("synced", "text");
    ck_assert(medium_flush(medium));

    add("new", "text");
    sync_error = EIO;
    ck_assert(!medium_flush(medium));
    ck_assert_str_eq(listing(""), "synced:4;");
}

TEST(a_file_that_cannot_be_decrypted_is_corrupt)
{
    static const struct {
        const char *name, *path;
        off_t offset;
    } rows[] = {{"header", "target/header.bin", 0},
                {"first-block", "target/first-block.bin", 100},
                {"last-block", "target/last-block.bin", 90000}};
    open_remote("secret:");
    FOR_EACH (row, rows)
        add(row->name, repeated(100000));
    ck_assert(medium_flush(medium));

    FOR_EACH (row, rows) {
        int file = open(row->path, O_WRONLY);
        ck_row(pwrite(file, "changed", 7, row->offset) == 7 && !close(file));
        ck_row(!strcmp(content(row->name), status_text(ST_CORRUPT)));
    }
}

TEST(a_remote_that_fails_or_has_vanished_does_not_look_empty)
{
    static const struct {
        const char *name, *script;
    } rows[] = {
        {"a network error", "echo connection refused >&2; exit 1"},
        {"a broken connection", "echo unexpected EOF >&2; exit 5"},
        {"a missing bucket", "exit 3"},
        {"a crash", "kill -9 $$"},
    };
    SCOPED_BUF listed = {}, names = {};
    buf_add(&names, "file", sizeof "file");
    open_remote("secret:");

    FOR_EACH (row, rows) {
        replace_rclone(row->script);
        ck_row(!medium_list(medium, "", add_listed, &listed));
        ck_row(!medium_prefetch(medium, &names));
        ck_row(!strcmp(content("file"), status_text(ST_IO)));
        ck_row(!medium_delete(medium, &names));

        add("file", "text");
        ck_row(!medium_flush(medium));
    }
    ck_assert(!medium_is_full(medium));

    replace_rclone("echo no space left on device >&2; exit 1");
    add("file", "text");
    ck_assert(!medium_flush(medium));
    ck_assert(medium_is_full(medium));
}

/* Confirms the files "a" and "b", which each have four bytes. Returns the names that have arrived.
 */
static const char *confirm_two_files(void)
{
    struct sent_file a = {.name = "a", .size = 4}, b = {.name = "b", .size = 4},
                     *files[] = {&b, &a};
    ck_assert(medium_confirm(medium, files, 2));
    if (a.has_arrived)
        return b.has_arrived ? "ab" : "a";
    return b.has_arrived ? "b" : "";
}

TEST(only_the_files_that_have_arrived_are_confirmed)
{
    /* Each script takes the place of `rclone copy`. */
    static const struct {
        const char *name, *script, *arrived;
    } rows[] = {
        {"a success", "printf text | tee target/a >target/b", "ab"},
        {"a false success", "printf text >target/a", "a"},
        {"a short file", "printf te >target/a; printf text >target/b", "b"},
        {"one refusal", "printf text >target/b; exit 1", "b"},
        {"a failure that leaves other bytes",
         "printf text >target/a; printf hole >target/b; exit 1", "a"},
    };
    SCOPED_BUF path = {};
    buf_adds(&path, getenv("PATH"));
    open_remote("plain:");

    FOR_EACH (row, rows) {
        SCOPED_BUF script = {};
        buf_addf(&script,
                 "case \" $* \" in *' copy '*) rm -f target/?; %s; exit; esac\n"
                 "PATH='%s' exec rclone \"$@\"",
                 row->script, path.data);
        replace_rclone(script.data);
        add("a", "text");
        add("b", "text");

        ck_row(!strcmp(confirm_two_files(), row->arrived));
        medium_probe_space(medium);
        ck_row(!medium_is_full(medium));
    }
}

TEST(a_reader_frees_its_download_slot_whether_or_not_it_fails)
{
    enum { MORE_THAN_THE_SLOTS = 20 };
    open_remote("plain:");
    replace_rclone("printf text");

    for (int i = 0; i < MORE_THAN_THE_SLOTS; i++) {
        ck_assert_str_eq(content("file"), "text");
        ck_assert_str_eq(content("../invalid"), status_text(ST_NOT_FOUND));
    }
}

TEST(a_stall_or_a_signal_ends_rclone)
{
    open_remote("plain:");
    replace_rclone("exec sleep 1000");
    ck_assert_int_eq(setenv("RCLONE_TIMEOUT", "100ms", 1), 0);
    ck_assert_str_eq(content("file"), status_text(ST_IO));

    replace_rclone("kill $PPID; exec sleep 1000");
    ck_assert_int_eq(unsetenv("RCLONE_TIMEOUT"), 0);
    interrupt_watch();
    ck_assert_str_eq(content("file"), status_text(ST_IO));
    ck_assert_int_eq(waitpid(-1, NULL, WNOHANG), -1);
}

TEST(the_next_process_deletes_the_objects_that_a_killed_one_has_spooled)
{
    pid_t killed = fork();
    if (!killed) {
        open_remote("plain:");
        add("abandoned", "text");
        (void)raise(SIGKILL);
    }
    ck_assert_int_eq(waitpid(killed, NULL, 0), killed);
    ck_assert_uint_eq(count_paths("outside/*/abandoned"), 1);

    open_remote("plain:");
    ck_assert_uint_eq(count_paths("outside/*/abandoned"), 0);

    /* A spool that is in use stays. */
    struct medium *first = medium;
    add("waiting", "text");
    open_remote("plain:");
    ck_assert_uint_eq(count_paths("outside/*/waiting"), 1);

    medium_close(first);
    ck_assert_uint_eq(count_paths("outside/*/waiting"), 0);
}

static bool find_rclone(void)
{
    struct child child = {};
    child_set_path(&child, "rclone", "rclone");
    child_add(&child, "version");
    bool is_found = strstr(child_read_output(&child, 60 * 1000), "rclone v") != NULL;
    child_free(&child);
    return is_found;
}

int main(void)
{
    if (find_rclone())
        return run_tests_with_fixture(set_up, tear_down);

    suite_skip("tool_offsite_remote", "rclone is not installed");
    return 0;
}
