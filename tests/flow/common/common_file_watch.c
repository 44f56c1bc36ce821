/*
 * Tests when a server reloads watched files that have changed.
 *
 * A reload is due once no file has changed for the quiet time, FILE_WATCH_QUIET_MS. The watch
 * notices a change only when file_watch_is_due() polls it. Each test begins with a watch on two
 * real, empty files. The clock is fake.
 */
#include <fcntl.h>
#include <unistd.h>

#include "common/base/files/file_watch.h"
#include "tests/flow/fakes/fake_loop.h"

enum { FIRST_FILE, SECOND_FILE, FILE_COUNT };
enum { MINUTE_MS = 60000 };

static char paths[FILE_COUNT][32];
static struct file_watch watch;

static void setup(void)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        (void)snprintf(paths[i], sizeof paths[i], "/tmp/larder-watch.XXXXXX");
        int fd = mkstemp(paths[i]);
        ck_assert_int_eq(close(fd), 0);
    }
    watch = (struct file_watch){.paths = {paths[FIRST_FILE], paths[SECOND_FILE]}};
    file_watch_mark(&watch);
}

static void teardown(void)
{
    for (size_t i = 0; i < FILE_COUNT; i++)
        (void)unlink(paths[i]);
}

/* Appends a byte, polls so that the watch notices it, and returns the open descriptor. */
static int open_append_and_poll(size_t file)
{
    int fd = open(paths[file], O_WRONLY | O_APPEND | O_CLOEXEC);
    ck_assert_int_eq(write(fd, "x", 1), 1);
    ck_assert(!file_watch_is_due(&watch));
    return fd;
}

static void append_and_poll(size_t file)
{
    int fd = open_append_and_poll(file);
    ck_assert_int_eq(close(fd), 0);
}

TEST(a_change_causes_one_reload_after_the_quiet_time)
{
    /* Nothing is due while the files are unchanged. */
    time_passes(FILE_WATCH_QUIET_MS);
    ck_assert(!file_watch_is_due(&watch));

    append_and_poll(FIRST_FILE);
    time_passes(FILE_WATCH_QUIET_MS - 1);
    ck_assert(!file_watch_is_due(&watch));
    time_passes(1);
    ck_assert(file_watch_is_due(&watch));

    file_watch_mark(&watch); /* A server does this when it reloads the files. */
    time_passes(FILE_WATCH_QUIET_MS);
    ck_assert(!file_watch_is_due(&watch));
}

TEST(a_slow_writer_of_either_file_delays_the_reload)
{
    for (int round = 0; round < 5; round++) {
        append_and_poll(FIRST_FILE);
        time_passes(FILE_WATCH_QUIET_MS - 1);
        ck_assert(!file_watch_is_due(&watch));

        append_and_poll(SECOND_FILE);
        time_passes(FILE_WATCH_QUIET_MS - 1);
        ck_assert(!file_watch_is_due(&watch));
    }

    time_passes(1);
    ck_assert(file_watch_is_due(&watch));
}

/* The server did not poll for a long time, so it cannot know how recent the change is. */
TEST(a_stalled_server_waits_for_the_quiet_time_again)
{
    append_and_poll(FIRST_FILE);
    fake_now += MINUTE_MS;

    append_and_poll(FIRST_FILE);
    ck_assert(!file_watch_is_due(&watch));

    time_passes(FILE_WATCH_QUIET_MS);
    ck_assert(file_watch_is_due(&watch));
}

TEST(the_reload_waits_until_the_writer_closes_the_file)
{
    int fd = open_append_and_poll(SECOND_FILE);
    time_passes(MINUTE_MS);
    ck_assert(!file_watch_is_due(&watch));
    ck_assert(watch.postponed);

    ck_assert_int_eq(close(fd), 0);
    ck_assert(file_watch_is_due(&watch));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
