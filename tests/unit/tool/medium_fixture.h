/* Helps the tests of an off-site copy's medium. Each test runs in a new directory, `home`, which
 * has the folders "target" and "outside". */
#pragma once

#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/rows.h"
#include "tools/larder/offsite/medium/medium.h"
#include "tools/larder/offsite/target.h"

static char home[] = "/tmp/larder-medium-XXXXXX";
static struct medium *medium;

static inline void enter_home(void)
{
    ck_assert_ptr_nonnull(mkdtemp(home));
    ck_assert_int_eq(chdir(home), 0);
    ck_assert_int_eq(mkdir("target", 0700), 0);
    ck_assert_int_eq(mkdir("outside", 0700), 0);
    (void)umask(0);
}

static inline int remove_entry(const char *path, const struct stat *facts, int kind,
                               struct FTW *place)
{
    (void)facts, (void)kind, (void)place;
    return remove(path);
}

static inline void tear_down(void)
{
    medium_close(medium);
    ck_assert_int_eq(nftw(home, remove_entry, 16, FTW_DEPTH | FTW_PHYS), 0);
}

static inline struct medium_writer *begin(const char *name, const char *text,
                                          enum medium_creation creation)
{
    struct medium_writer *writer = medium_create(medium, name, strlen(text), creation);
    ck_assert_ptr_nonnull(writer);
    ck_assert(medium_write(writer, text, strlen(text)));
    return writer;
}

static inline void add(const char *name, const char *text)
{
    ck_assert(medium_finish(begin(name, text, MEDIUM_IN_PLACE)));
}

static inline bool delete_file(const char *name)
{
    SCOPED_BUF names = {};
    buf_add(&names, name, strlen(name) + 1);
    return medium_delete(medium, &names);
}

/* Returns a file's content, or the text of the status with which the read ends. */
static inline const char *content(const char *name)
{
    static struct buf text;
    char chunk[4096];
    buf_clear(&text);

    struct medium_reader *reader = medium_read_begin(medium, name, true);
    for (size_t len; (len = medium_read(reader, chunk, sizeof chunk));)
        buf_add(&text, chunk, len);

    enum status st = medium_read_end(reader);
    return st ? status_text(st) : buf_text(&text);
}

static inline void add_listed(void *text, const char *name, uint64_t size)
{
    buf_addf(text, "%s:%u;", name, (unsigned)size);
}

/* Returns a listing such as "a/b:3;". Its order is not defined. */
static inline const char *listing(const char *folder)
{
    static struct buf text;
    buf_clear(&text);
    ck_assert(medium_list(medium, folder, add_listed, &text));
    return buf_text(&text);
}

static inline unsigned mode_of(const char *path)
{
    struct stat facts;
    return lstat(path, &facts) ? 0 : facts.st_mode & 0777;
}

static const enum medium_creation creations[] = {MEDIUM_IN_PLACE, MEDIUM_ATOMIC};
