/* A volume's name in the store survives restarts, and is never stored in part. A master assigns the
 * name, and the volume keeps it in a file called "name". */
#include "volume/masters/store_name.h"

#include <fcntl.h>

#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"

static int fd;
static struct store_name *stored;
static char name[VOLUME_NAME_MAX + 1];

/* Reads the file as a starting server does, and copies the result to `name`. */
static void load_name(void)
{
    stored = store_name_new(fd);
    ck_assert_ptr_nonnull(stored);
    store_name_get(stored, name);
}

static void store_name_begins(void)
{
    dir_make();
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    load_name();
}

static void store_name_ends(void)
{
    store_name_free(stored);
    store_name_free(NULL); /* NULL is allowed. */
    (void)close(fd);
    dir_remove();
}

static void write_name_file(const char *text)
{
    int file = openat(fd, "name", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    ck_assert_int_ge(file, 0);
    ck_assert_int_eq(write(file, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(file);
}

START_TEST(the_last_name_survives_a_restart)
{
    ck_assert_str_eq(name, "");
    ck_assert_int_eq(store_name_set(stored, "a:1/b"), ST_OK);
    ck_assert_int_eq(store_name_set(stored, "host:3001"), ST_OK);
    store_name_get(stored, name);
    ck_assert_str_eq(name, "host:3001");
    store_name_free(stored);
    load_name();
    ck_assert_str_eq(name, "host:3001");
}
END_TEST

static const char *const invalid_files[] = {
    "",           /* an empty file */
    "\n",         /* an empty line */
    "no-port\n",  /* a host without a port */
    "a:1,b:1\n",  /* a list */
    "a:1\nb:1\n", /* two lines */
    "a:1/..\n",   /* a path that leads upwards */
};

START_TEST(an_invalid_file_is_ignored_and_can_be_replaced)
{
    store_name_free(stored);
    write_name_file(invalid_files[_i]);
    load_name();
    ck_assert_str_eq(name, "");
    ck_assert_int_eq(store_name_set(stored, "a:1"), ST_OK);
    store_name_free(stored);
    load_name();
    ck_assert_str_eq(name, "a:1");
}
END_TEST

/* A directory is in the place of the file. */
START_TEST(a_failed_write_keeps_the_old_name)
{
    ck_assert_int_eq(store_name_set(stored, "a:1"), ST_OK);
    (void)unlinkat(fd, "name", 0);
    ck_assert_int_eq(mkdirat(fd, "name", 0755), 0);
    ck_assert_int_ne(store_name_set(stored, "b:1"), ST_OK);
    store_name_get(stored, name);
    ck_assert_str_eq(name, "a:1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume_store_name");
    TCase *tcase = tcase_create("name");
    tcase_add_checked_fixture(tcase, store_name_begins, store_name_ends);
    tcase_add_test(tcase, the_last_name_survives_a_restart);
    tcase_add_loop_test(tcase, an_invalid_file_is_ignored_and_can_be_replaced, 0,
                        ROW_COUNT(invalid_files));
    tcase_add_test(tcase, a_failed_write_keeps_the_old_name);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
