/* A volume's directory for tests. It opens the subvolumes without a server. */
#pragma once

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "tests/unit/suite.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/store.h"
#include "volume/objects/writing.h"

static char dir[64];
static struct disk_queues *queues;
static struct subvolumes *all;

static inline int dir_remove_one(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static inline void dir_make(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1));
    (void)snprintf(dir, sizeof dir, "/tmp/larder-unit-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    queues = disk_queues_new(1, 1, NULL);
    ck_assert_ptr_nonnull(queues);
}

static inline void dir_remove(void)
{
    disk_queues_free(queues);
    (void)nftw(dir, dir_remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* Opens the subvolumes. `error` is as for subvolumes_open(). */
static inline enum status dir_try(char **error)
{
    struct subvolumes_options options = {.dir = dir, .disk = &disk_unsynced, .queues = queues};
    enum status st = subvolumes_open(&all, &options, error);
    if (!st)
        subvolumes_check(all);
    return st;
}

static inline void dir_open(void)
{
    char *error;
    enum status st = dir_try(&error);
    ck_assert_msg(st == ST_OK, "%s", error ? error : status_text(st));
}

static inline void dir_close(void)
{
    subvolumes_free(all);
    all = NULL;
}

static inline void setup(void)
{
    dir_make();
    dir_open();
}

static inline void teardown(void)
{
    dir_close();
    dir_remove();
}

/* Returns an operation on a file in sv00. */
static inline struct store_op at(const char *file)
{
    return (struct store_op){.disks = all, .subvolume = 1, .file = file, .request = "test"};
}

/* Gives sv00 an owner. Returns that owner's epoch, and sets `former` to another one. */
static inline struct epoch claim_sv00(struct epoch *former)
{
    char why[OWNERS_WHY];
    const struct epoch epoch = {.id = "0000000000000000000000000000000b", .number = 6};
    const struct owner_claim claim = {.owner = {.store = "00000000000000000000000000000001",
                                                .epoch = epoch,
                                                .location = "v/sv00",
                                                .master = "m:1"},
                                      .epoch = epoch};
    ck_assert_int_eq(owners_claim(all, 1, &claim, why), ST_OK);

    *former = (struct epoch){.id = "0000000000000000000000000000000a", .number = 5};
    return epoch;
}

static inline enum status put_at(const struct store_op *where, const char *text, const char *type)
{
    struct writing *writing;
    struct writing_end end = {.type = type};
    enum status st = writing_begin(&writing, where);
    if (st)
        return st;
    st = writing_add(writing, text, strlen(text));
    if (st) {
        writing_abort(writing);
        return st;
    }
    return writing_finish(writing, &end);
}

static inline enum status put(const char *file, const char *text)
{
    struct store_op where = at(file);
    return put_at(&where, text, NULL);
}

/* Writes a file and its directories without the volume's knowledge. */
static inline void write_file(const char *path, const char *text)
{
    char full[512];
    int len = snprintf(full, sizeof full, "%s/%s", dir, path);
    ck_assert_int_lt(len, (int)sizeof full);
    for (char *slash = full + strlen(dir) + 1; (slash = strchr(slash, '/')); slash++) {
        *slash = 0;
        (void)mkdir(full, 0755);
        *slash = '/';
    }
    FILE *file = fopen(full, "w");
    ck_assert_ptr_nonnull(file);
    (void)fputs(text, file);
    (void)fclose(file);
}

static inline bool exists(const char *path)
{
    char full[512];
    (void)snprintf(full, sizeof full, "%s/%s", dir, path);
    struct stat st;
    return lstat(full, &st) == 0;
}

static inline TCase *dir_case(Suite *suite, const char *name, const TTest *const *tests)
{
    TCase *tcase = suite_case(suite, name, tests);
    tcase_add_checked_fixture(tcase, setup, teardown);
    return tcase;
}
