/* tree_walk() visits each file once, and in the order of keys unless a directory is huge. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"
#include "tools/larder/files/tree.h"

static char top[64];
static int top_fd;

static void make_top(void)
{
    (void)snprintf(top, sizeof top, "/tmp/larder-tree.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(top));
    top_fd = tree_make(top);
    ck_assert_int_ge(top_fd, 0);
}

/* This fails unless the walk has removed every file. */
static void remove_top(void)
{
    ck_assert_int_eq(close(top_fd), 0);
    ck_assert_int_eq(rmdir(top), 0);
}

static void create_file(const char *name)
{
    ck_assert_int_eq(mknodat(top_fd, name, S_IFREG | 0600, 0), 0);
}

/* Appends the entry's path and a space to the buffer `arg`. */
static bool note_and_remove(void *arg, const struct tree_entry *entry)
{
    ck_assert_int_eq(entry->error, 0);
    ck_assert_int_eq(unlink(entry->path), 0);
    buf_addf(arg, "%s ", entry->relative);
    return true;
}

TEST(a_directory_sorts_like_the_paths_below_it)
{
    SCOPED_BUF visited = {};
    ck_assert_int_eq(mkdirat(top_fd, "a", 0700), 0);
    create_file("\xff");
    create_file("a0");
    create_file("a/z");
    create_file("a.");
    create_file("B");

    tree_walk(top, note_and_remove, &visited);

    ck_assert_str_eq(buf_text(&visited), "B a. a/z a0 \xff ");
    ck_assert_int_eq(unlinkat(top_fd, "a", AT_REMOVEDIR), 0);
}

TEST(a_directory_with_several_portions_is_walked_completely)
{
    enum { NAME_BYTES = 255, FILES = 9000 }; /* These names exceed a portion of 2 MiB. */
    SCOPED_BUF visited = {};
    create_file("original");
    for (unsigned number = 0; number < FILES; number++) {
        char name[NAME_BYTES + 1];
        (void)snprintf(name, sizeof name, "%0*u", NAME_BYTES, number);
        ck_assert_int_eq(linkat(top_fd, "original", top_fd, name, 0), 0);
    }
    ck_assert_int_eq(unlinkat(top_fd, "original", 0), 0);

    tree_walk(top, note_and_remove, &visited);

    ck_assert_uint_eq(visited.len, (size_t)FILES * (NAME_BYTES + 1));
}

int main(void)
{
    return run_tests_with_fixture(make_top, remove_top);
}
