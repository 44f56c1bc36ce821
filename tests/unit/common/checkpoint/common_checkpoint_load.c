/* Tests how a checkpoint becomes an index: it is loaded, verified and moved into place. It also
 * tests what a crash leaves at each step. */
#include <fcntl.h>
#include <sys/wait.h>

#include "tests/unit/common/checkpoint/checkpoint_fixture.h"

TEST(a_copy_is_a_copy)
{
    load_and_swap(CHECKPOINT_LOAD_COPY);
    ck_assert_str_eq(value_in(dir, "/key/a/0/000"), "host:1,host:2");
    ck_assert_str_eq(value_in(dir, "/key/a/4/049"), "host:1,host:2");
    ck_assert_str_eq(value_in(dir, "!msequence"), "77");
    ck_assert_str_eq(value_in(dir, "!mborn"), "1000");
    ck_assert_str_eq(value_in(dir, "!vhost:1"), "{}");
}

TEST(a_restored_index_is_another)
{
    uint64_t now_us = loop_wall_ms() * 1000;
    load_and_swap(CHECKPOINT_LOAD_RESTORE);
    ck_assert_str_eq(value_in(dir, "/key/a/4/049"), "host:1,host:2");
    ck_assert_str_eq(value_in(dir, "!mid"), "");
    ck_assert_str_eq(value_in(dir, "!mborn"), "");
    ck_assert_str_eq(value_in(dir, "!mrestored"), "{\"made\":1700000000000,\"sequence\":77}");
    ck_assert_uint_ge(strtoull(value_in(dir, "!msequence"), NULL, 10), now_us);
    ck_assert_str_eq(value_in(dir, "!vhost:1"), "{}");
}

LOOP_TEST(it_replaces_what_is_there, 2)
{
    if (_i)
        ck_assert_int_eq(mkdir(dir, 0755), 0); /* The directory is empty. */
    else
        make_index(dir, "/before");
    load_and_swap(CHECKPOINT_LOAD_COPY);
    ck_assert_str_eq(value_in(dir, "/before"), "");
    ck_assert_str_eq(value_in(dir, "/key/a/0/000"), "host:1,host:2");
}

TEST(a_slash_at_the_end_does_not_matter)
{
    (void)snprintf(dir, sizeof dir, "%s/index/", base);
    struct checkpoint_load *load = load_all(CHECKPOINT_LOAD_COPY);
    ck_assert_int_eq(checkpoint_load_finish(load, &why), ST_OK);
    checkpoint_load_free(load);
    ck_assert_int_eq(checkpoint_load_swap(dir, &why), ST_OK);
    dir[strlen(dir) - 1] = 0;
    ck_assert_str_eq(value_in(dir, "/key/a/0/000"), "host:1,host:2");
}

TEST(what_is_begun_anew_forgets_the_first)
{
    struct checkpoint_load *load = load_all(CHECKPOINT_LOAD_COPY);
    ck_assert_int_eq(checkpoint_load_restart(load), ST_OK);
    make_stream('b');
    struct checkpoint_reader *reader = checkpoint_reader_new(&checkpoint_load_sink, load);
    ck_assert_int_eq(checkpoint_reader_feed(reader, stream.data, stream.len), ST_OK);
    checkpoint_reader_free(reader);
    ck_assert_int_eq(checkpoint_load_finish(load, &why), ST_OK);
    checkpoint_load_free(load);
    ck_assert_int_eq(checkpoint_load_swap(dir, &why), ST_OK);
    ck_assert_str_eq(value_in(dir, "/key/a/0/000"), "");
    ck_assert_str_eq(value_in(dir, "/key/b/0/000"), "host:1,host:2");
}

TEST(what_is_not_finished_is_removed)
{
    make_index(dir, "/before");
    checkpoint_load_free(load_all(CHECKPOINT_LOAD_COPY));
    ck_assert(!is_there(beside(".checkpoint-new")));
    ck_assert_str_eq(value_in(dir, "/before"), "v");
}

TEST(two_do_not_write_one)
{
    struct checkpoint_load *second;
    struct checkpoint_load *first = load_all(CHECKPOINT_LOAD_COPY);
    ck_assert_int_eq(checkpoint_load_begin(&second, dir, CHECKPOINT_LOAD_COPY, &why), ST_LOCKED);
    ck_assert_ptr_null(second);
    ck_assert_ptr_nonnull(strstr(buf_text(&why), "in use"));
    ck_assert_int_eq(checkpoint_load_clean(dir, NULL), ST_LOCKED); /* A master cannot start now. */
    checkpoint_load_free(first);
}

TEST(a_disk_that_takes_no_more)
{
    struct rlimit limit;
    struct checkpoint_load *load;
    (void)signal(SIGXFSZ, SIG_IGN);
    make_index(dir, "/before");
    ck_assert_int_eq(checkpoint_load_begin(&load, dir, CHECKPOINT_LOAD_COPY, &why), ST_OK);

    /* The load fails at a file size limit, and says why. */
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = 4096;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    struct checkpoint_reader *reader = checkpoint_reader_new(&checkpoint_load_sink, load);
    enum status st = checkpoint_reader_feed(reader, stream.data, stream.len);
    if (!st) /* Everything was in one batch. */
        st = checkpoint_load_finish(load, &why);
    ck_assert_int_ne(st, ST_OK);
    (void)checkpoint_load_explain(load, st, &why);
    ck_assert_ptr_nonnull(strstr(buf_text(&why), "could not write"));

    checkpoint_reader_free(reader);
    checkpoint_load_free(load);
    limit.rlim_cur = limit.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);

    /* The previous index is intact. */
    ck_assert_str_eq(value_in(dir, "/before"), "v");
}

TEST(a_place_that_cannot_be_made)
{
    struct checkpoint_load *load;
    (void)snprintf(dir, sizeof dir, "%s/no/such", base);
    ck_assert_int_ne(checkpoint_load_begin(&load, dir, CHECKPOINT_LOAD_COPY, &why), ST_OK);
    ck_assert_ptr_nonnull(strstr(buf_text(&why), "could not create"));
    ck_assert_int_ne(checkpoint_load_swap(dir, &why), ST_OK);
    ck_assert_int_eq(checkpoint_load_clean(dir, NULL), ST_OK); /* There is nothing to clean. */
}

/* --- Crashes --- */

TEST(nothing_to_clean)
{
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    make_index(dir, "/before");
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    ck_assert_str_eq(value_in(dir, "/before"), "v");
}

/* The crash came during the load, or after the exchange but before the old index was removed. */
LOOP_TEST(a_leftover_beside_a_whole_index, 2)
{
    make_index(dir, "/mine");
    make_index(beside(_i ? ".checkpoint-old" : ".checkpoint-new"), "/leftover");
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    ck_assert(!is_there(beside(".checkpoint-new")) && !is_there(beside(".checkpoint-old")));
    ck_assert_str_eq(value_in(dir, "/mine"), "v");
}

/* The crash came between the two renames on a file system that cannot exchange names. */
TEST(a_crash_between_two_renames)
{
    make_index(beside(".checkpoint-old"), "/mine");
    make_index(beside(".checkpoint-new"), "/new");
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    ck_assert(!is_there(beside(".checkpoint-new")) && !is_there(beside(".checkpoint-old")));
    ck_assert_str_eq(value_in(dir, "/mine"), "v");
}

TEST(a_crash_of_the_first_load)
{
    make_index(beside(".checkpoint-new"), "/half");
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    ck_assert(!is_there(dir) && !is_there(beside(".checkpoint-new")));
}

/* Starts a process that holds DIR's lock as LevelDB does, until its pipe is closed. */
static pid_t hold_dir(int *until)
{
    int end[2];
    int held[2];
    char c = 0;
    ck_assert_int_eq(pipe(end) | pipe(held), 0);
    pid_t pid = fork();
    if (pid == 0) {
        struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
        int fd = open(beside("/LOCK"), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
        (void)close(end[1]);
        if (fcntl(fd, F_SETLK, &lock) == 0)
            (void)!write(held[1], &c, 1);
        (void)!read(end[0], &c, 1);
        _exit(0);
    }
    (void)close(end[0]);
    (void)close(held[1]);
    ck_assert_int_eq(read(held[0], &c, 1), 1);
    (void)close(held[0]);
    *until = end[1];
    return pid;
}

/* A restore closes the new index before it moves it into place. A master that starts just then must
 * not take it for a leftover, but must remove it if the restore was killed. */
TEST(what_a_restore_has_finished_is_no_leftover)
{
    int until;
    struct checkpoint_load *load = load_all(CHECKPOINT_LOAD_RESTORE);
    ck_assert_int_eq(checkpoint_load_finish(load, &why), ST_OK);
    checkpoint_load_free(load);

    /* While a process holds the directory, the new index stays. */
    ck_assert_int_eq(mkdir(dir, 0755), 0);
    pid_t pid = hold_dir(&until);
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_LOCKED);
    ck_assert_ptr_nonnull(strstr(buf_text(&why), "in use"));
    ck_assert(is_there(beside(".checkpoint-new")));

    /* Once that process has ended, the new index is a leftover. */
    (void)close(until);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    buf_clear(&why);
    ck_assert_int_eq(checkpoint_load_clean(dir, &why), ST_OK);
    ck_assert(!is_there(beside(".checkpoint-new")));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
