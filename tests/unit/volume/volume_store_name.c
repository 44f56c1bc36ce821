/* A volume's name in the store survives restarts, and is never stored in part. */
#include "volume/masters/store_name.h"

#include <fcntl.h>

#include "tests/unit/volume/volume_dir.h"

static int fd;
static struct store_name *called;
static char name[VOLUME_NAME_MAX + 1];

static void open_called(void)
{
    called = store_name_new(fd);
    ck_assert_ptr_nonnull(called);
    store_name_get(called, name);
}

static void store_name_begins(void)
{
    dir_make();
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    open_called();
}

static void store_name_ends(void)
{
    store_name_free(called);
    store_name_free(NULL);
    (void)close(fd);
    dir_remove();
}

static void holds(const char *text)
{
    int file = openat(fd, "name", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    ck_assert_int_ge(file, 0);
    ck_assert_int_eq(write(file, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(file);
}

START_TEST(it_is_kept)
{
    ck_assert_str_eq(name, "");
    ck_assert_int_eq(store_name_set(called, "a:1/b"), ST_OK);
    ck_assert_int_eq(store_name_set(called, "host:3001"), ST_OK);
    store_name_get(called, name);
    ck_assert_str_eq(name, "host:3001");
    store_name_free(called);
    open_called();
    ck_assert_str_eq(name, "host:3001");
}
END_TEST

START_TEST(what_is_no_name_is_none)
{
    static const char *const texts[] = {"",          "\n",         "no-port\n",
                                        "a:1,b:1\n", "a:1\nb:1\n", "a:1/..\n"};
    store_name_free(called);
    holds(texts[_i]);
    open_called();
    ck_assert_str_eq(name, "");
    ck_assert_int_eq(store_name_set(called, "a:1"), ST_OK);
    store_name_free(called);
    open_called();
    ck_assert_str_eq(name, "a:1");
}
END_TEST

/* A directory is in the place of the file. */
START_TEST(it_cannot_be_written)
{
    ck_assert_int_eq(store_name_set(called, "a:1"), ST_OK);
    (void)unlinkat(fd, "name", 0);
    ck_assert_int_eq(mkdirat(fd, "name", 0755), 0);
    ck_assert_int_ne(store_name_set(called, "b:1"), ST_OK);
    store_name_get(called, name);
    ck_assert_str_eq(name, "a:1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume_store_name");
    TCase *tcase = tcase_create("called");
    tcase_add_checked_fixture(tcase, store_name_begins, store_name_ends);
    tcase_add_test(tcase, it_is_kept);
    tcase_add_loop_test(tcase, what_is_no_name_is_none, 0, 6);
    tcase_add_test(tcase, it_cannot_be_written);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
