/* When changed files are due for a reload: real files, on a fake clock. */
#include <fcntl.h>
#include <unistd.h>

#include "common/base/files/file_watch.h"
#include "tests/flow/fakes/fake_loop.h"

static char paths[2][32];
static struct file_watch watch;

static void setup(void)
{
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(paths[i], sizeof paths[i], "/tmp/larder-watch.XXXXXX");
        ck_assert_int_eq(close(mkstemp(paths[i])), 0);
    }
    watch = (struct file_watch){.paths = {paths[0], paths[1]}};
    file_watch_mark(&watch);
}

static void teardown(void)
{
    for (size_t i = 0; i < 2; i++)
        (void)unlink(paths[i]);
}

/* Appends a byte, polls so that the watch notices it, and returns the open descriptor. */
static int begin_writing(size_t file)
{
    int fd = open(paths[file], O_WRONLY | O_APPEND | O_CLOEXEC);
    ck_assert_int_eq(write(fd, "x", 1), 1);
    ck_assert(!file_watch_is_due(&watch));
    return fd;
}

static void append_to(size_t file)
{
    ck_assert_int_eq(close(begin_writing(file)), 0);
}

static bool is_due_after(uint64_t ms)
{
    time_passes(ms);
    return file_watch_is_due(&watch);
}

START_TEST(one_reload_follows_the_quiet_time)
{
    ck_assert(!is_due_after(FILE_WATCH_QUIET_MS));
    append_to(0);
    ck_assert(!is_due_after(FILE_WATCH_QUIET_MS - 1));
    ck_assert(is_due_after(1));
    file_watch_mark(&watch); /* A server does this when it reloads the files. */
    ck_assert(!is_due_after(FILE_WATCH_QUIET_MS));
}
END_TEST

START_TEST(a_slow_writer_of_either_file_delays_the_reload)
{
    for (size_t i = 0; i < 10; i++) {
        append_to(i % 2);
        ck_assert(!is_due_after(FILE_WATCH_QUIET_MS - 1));
    }
    ck_assert(is_due_after(1));
}
END_TEST

/* The server did not poll for a long time, so it cannot know how recent the change is. */
START_TEST(a_stalled_server_waits_again)
{
    append_to(0);
    fake_now += 60000;
    append_to(0);
    ck_assert(is_due_after(FILE_WATCH_QUIET_MS));
}
END_TEST

START_TEST(the_reload_waits_until_the_writer_closes_the_file)
{
    int fd = begin_writing(1);
    ck_assert(!is_due_after(60000));
    ck_assert(watch.postponed);
    ck_assert_int_eq(close(fd), 0);
    ck_assert(file_watch_is_due(&watch));
}
END_TEST

int main(void)
{
    const struct played tests[] = {{one_reload_follows_the_quiet_time, 1},
                                   {a_slow_writer_of_either_file_delays_the_reload, 1},
                                   {a_stalled_server_waits_again, 1},
                                   {the_reload_waits_until_the_writer_closes_the_file, 1},
                                   {NULL, 0}};
    return play_all("common_file_watch", tests, setup, teardown);
}
