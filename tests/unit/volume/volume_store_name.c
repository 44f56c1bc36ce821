/*
 * A volume's name in the store survives restarts, and is never stored in part. A master assigns the
 * name, and the volume keeps it in a file called "name".
 *
 * The fixture provides `stored`, which keeps the name in an empty directory.
 */
#include "volume/masters/store_name.h"

#include <fcntl.h>

#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"

static int dir_fd;
static struct store_name *stored;

static void start_in_empty_directory(void)
{
    dir_make();
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_ge(dir_fd, 0);
    stored = store_name_new(dir_fd);
    ck_assert_ptr_nonnull(stored);
}

static void stop_and_remove_directory(void)
{
    store_name_free(stored);
    (void)close(dir_fd);
    dir_remove();
}

/* Reads the file again, as a starting server does. */
static void restart(void)
{
    store_name_free(stored);
    stored = store_name_new(dir_fd);
    ck_assert_ptr_nonnull(stored);
}

static void expect_name(const char *expected)
{
    char name[VOLUME_NAME_MAX + 1];
    store_name_get(stored, name);
    ck_assert_str_eq(name, expected);
}

static void write_name_file(const char *text)
{
    int file = openat(dir_fd, "name", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    ck_assert_int_ge(file, 0);
    ck_assert_int_eq(write(file, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(file);
}

TEST(the_last_name_survives_a_restart)
{
    expect_name("");

    ck_assert_int_eq(store_name_set(stored, "a:1/b"), ST_OK);
    ck_assert_int_eq(store_name_set(stored, "host:3001"), ST_OK);
    expect_name("host:3001");

    restart();
    expect_name("host:3001");
}

static const char *const invalid_files[] = {
    "",           /* an empty file */
    "\n",         /* an empty line */
    "no-port\n",  /* a host without a port */
    "a:1,b:1\n",  /* a list */
    "a:1\nb:1\n", /* two lines */
    "a:1/..\n",   /* a path that leads upwards */
};

LOOP_TEST(an_invalid_file_is_ignored_and_can_be_replaced, ROW_COUNT(invalid_files))
{
    write_name_file(invalid_files[_i]);
    restart();
    expect_name("");

    ck_assert_int_eq(store_name_set(stored, "a:1"), ST_OK);
    restart();
    expect_name("a:1");
}

TEST(freeing_null_is_harmless)
{
    store_name_free(NULL);
}

TEST(a_failed_write_keeps_the_old_name)
{
    ck_assert_int_eq(store_name_set(stored, "a:1"), ST_OK);

    /* The next write fails, because a directory is in the place of the file. */
    (void)unlinkat(dir_fd, "name", 0);
    ck_assert_int_eq(mkdirat(dir_fd, "name", 0755), 0);
    ck_assert_int_ne(store_name_set(stored, "b:1"), ST_OK);
    expect_name("a:1");
}

int main(void)
{
    return run_tests_with_fixture(start_in_empty_directory, stop_and_remove_directory);
}
