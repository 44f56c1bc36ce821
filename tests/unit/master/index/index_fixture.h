/*
 * What the tests of the index share: a real LevelDB and committer in a temporary directory, and an
 * event loop on which a test waits for commits. Each test opens the index with its own options.
 */
#pragma once

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/leveldb/ldb.h"
#include "master/index/index.h"
#include "tests/unit/suite.h"

enum { WAIT_MS = 30000 }; /* The timeout for events that must happen. */

static char dir[64];
static char path[80]; /* The index's path, within `dir`. */
static struct loop *loop;
static struct index *tested; /* NULL while the index is closed. */

static inline void index_is_opened(const struct index_options *options)
{
    ck_assert_ptr_null(tested);
    ck_assert_int_eq(index_open(&tested, options), ST_OK);
}

static inline void close_index(void)
{
    index_close(tested);
    tested = NULL;
}

/* Creates the directory and the loop, without opening the index. */
static inline void place_is_made(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1)); /* Some tests cause failures on purpose. */
    strcpy(dir, "/tmp/larder-index.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/db", dir);
    loop = loop_new();
    ck_assert_ptr_nonnull(loop);
}

/* Closes the index, and removes its directory. */
static inline void place_is_removed(void)
{
    close_index();
    loop_free(loop);
    (void)ldb_destroy(path);
    (void)rmdir(path);
    (void)rmdir(dir);
}

static inline struct key key_of(const char *bytes)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, bytes, strlen(bytes)), ST_OK);
    return key;
}

/* --- Committing, and waiting on the loop --- */

struct commit {
    struct index_change change;
    enum status st;
    unsigned answers;
};

static size_t outstanding; /* The commits that were submitted and have not completed. */

static inline void has_committed(void *arg, enum status st)
{
    struct commit *commit = arg;
    commit->st = st;
    commit->answers++;
    if (--outstanding == 0)
        loop_stop(loop);
}

static inline void commit_is_late(void *arg)
{
    (void)arg;
    ck_abort_msg("a commit was not answered");
}

/* Waits until all submitted commits have completed. */
static inline void wait_for_commits(void)
{
    struct loop_timer *dog = loop_timer_new(loop, commit_is_late, NULL);
    ck_assert_ptr_nonnull(dog);
    loop_timer_set(dog, WAIT_MS);
    loop_run(loop);
    loop_timer_free(dog);
}

/* Begins an empty change. The caller frees it, or passes it to commit_alone(). */
static inline void begin_change(struct commit *commit)
{
    memset(commit, 0, sizeof *commit);
    index_change_begin(&commit->change, loop, has_committed, commit);
}

/* Adds the key `name` with the record `value` and the work entry `work`, which may be "". */
static inline void add_record(struct commit *commit, const char *name, const char *value,
                              const char *work)
{
    struct key key = key_of(name);
    struct record rec;
    record_init(&rec);
    ck_assert_int_eq(record_decode(&rec, *value ? value : NULL, strlen(value), *work ? work : NULL,
                                   strlen(work)),
                     ST_OK);
    index_change_record(&commit->change, &key, &rec);
    record_free(&rec);
}

/* Submits the change, waits for its result, and frees it. */
static inline enum status commit_alone(struct commit *commit)
{
    outstanding = 1;
    index_commit(tested, &commit->change);
    wait_for_commits();
    ck_assert_uint_eq(commit->answers, 1);
    index_change_free(&commit->change);
    return commit->st;
}

static inline enum status save(const char *name, const char *value, const char *work)
{
    struct commit commit;
    begin_change(&commit);
    add_record(&commit, name, value, work);
    return commit_alone(&commit);
}

/* --- Writes that fail --- */

/* Limits the size of this process's files, or lifts the limit if `bytes` is 0. A write beyond the
 * limit fails with EFBIG, and raises no signal. */
static inline void limit_files(rlim_t bytes)
{
    struct rlimit limit;
    ck_assert_ptr_ne((void *)signal(SIGXFSZ, SIG_IGN), (void *)SIG_ERR);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes ? bytes : limit.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}
