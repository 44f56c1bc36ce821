/* Tests ldb_flush() when LevelDB silently fails to write its memtable. */
#include "common/format/leveldb/ldb.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/suite.h"

static atomic_uint syncs;
static atomic_bool syncs_fail;

/* Replaces the C library's function. */
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
int fdatasync(int fd)
{
    syncs++;
    if (!syncs_fail)
        return fsync(fd);
    errno = EIO;
    return -1;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

/* Returns the size of the objects in LevelDB's tables. Their keys are between "/" and "0". */
static uint64_t bytes_in_tables(struct ldb *db)
{
    return ldb_size(db, "/", "0");
}

TEST(the_log_is_synced_if_the_next_cannot_be_created)
{
    char path[] = "/tmp/larder-flush.XXXXXX", next_log[64];
    struct ldb *db;
    ck_assert_ptr_nonnull(mkdtemp(path));
    ck_assert_int_eq(ldb_open(&db, path, &(struct ldb_options){.create = true}, NULL), ST_OK);
    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, "/a", strlen("/a"), "1", strlen("1"));
    const bool sync_write = false;
    ck_assert_int_eq(ldb_write(db, batch, sync_write, NULL), ST_OK);
    ldb_batch_free(batch);

    /* A dangling link at the name of the next log keeps LevelDB from creating that log. LevelDB
     * then keeps its memtable, so ldb_flush() must sync the current log. */
    (void)snprintf(next_log, sizeof next_log, "%s/000004.log", path);
    ck_assert_int_eq(symlink("missing/directory", next_log), 0);
    syncs = 0;
    ck_assert_int_eq(ldb_flush(db), ST_OK);
    ck_assert_uint_eq(bytes_in_tables(db), 0);
    ck_assert_uint_eq(syncs, 1);

    /* A failure of that sync is reported. */
    syncs_fail = true;
    ck_assert_int_eq(ldb_flush(db), ST_IO);

    /* Without the link, the flush writes a table. */
    syncs_fail = false;
    ck_assert_int_eq(unlink(next_log), 0);
    ck_assert_int_eq(ldb_flush(db), ST_OK);
    ck_assert_uint_gt(bytes_in_tables(db), 0);
    ldb_close(db);
    ck_assert_int_eq(ldb_destroy(path), ST_OK);
}

int main(void)
{
    return run_tests();
}
