/* Tests corrupt records in the index. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "master/index/index.h"
#include "tests/unit/suite.h"

static char dir[64];
static char path[80];
static struct index *index_of_test;
static char seen[64];

static void setup(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1));
    strcpy(dir, "/tmp/larder-index.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/index", dir);
}

static void teardown(void)
{
    char command[100];
    (void)snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}

static bool see_work(void *, const char *key, size_t len, const struct record *)
{
    size_t at = strlen(seen);
    (void)snprintf(seen + at, sizeof seen - at, "%.*s ", (int)len, key);
    return true;
}

/* A corrupt work entry hides no later entry, fails a read of that key's work, and is logged
 * once. */
TEST(damaged_work_is_passed_over)
{
    struct buf all = {};
    FILE *captured = tmpfile();
    int kept_stderr = dup(STDERR_FILENO);
    struct ldb *db;
    const struct ldb_options as = {.create = true};
    struct ldb_batch *batch = ldb_batch_new();

    /* The entries of "/b b" and "/d" are corrupt. */
    ck_assert_int_eq(ldb_open(&db, path, &as, NULL), ST_OK);
    ldb_batch_put(batch, "!w/a", 4, "W1\nfew\n", 7);
    ldb_batch_put(batch, "!w/c", 4, "W1\nfew\n", 7);
    ldb_batch_put(batch, "!w/b b", 6, "garbled", 7);
    ldb_batch_put(batch, "!w/d", 4, "W1\nfewer\n", 9);
    ck_assert_int_eq(ldb_write(db, batch, true, NULL), ST_OK);
    ldb_batch_free(batch);
    ldb_close(db);

    ck_assert_int_ge(dup2(fileno(captured), STDERR_FILENO), 0);
    log_set_level(LOG_ERROR);

    /* The index finds both when it opens. */
    struct index_options options = {.path = path, .sync = true};
    ck_assert_int_eq(index_open(&index_of_test, &options), ST_OK);
    ck_assert_uint_eq(index_corrupt_count(index_of_test), 2);

    /* A scan reports the corruption, and still lists the intact entries. */
    for (int i = 0; i < 3; i++) {
        seen[0] = 0;
        ck_assert_int_eq(index_scan_work(index_of_test, &all, see_work, NULL), ST_CORRUPT);
        ck_assert_str_eq(seen, "/a /c ");
    }

    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, "/d", 2), ST_OK);
    struct record rec;
    ck_assert_int_eq(index_get_all(index_of_test, &key, &rec), ST_CORRUPT);

    ck_assert_int_ge(dup2(kept_stderr, STDERR_FILENO), 0);
    (void)close(kept_stderr);

    /* Each corrupt entry is counted and logged once, however often it was read. */
    ck_assert_uint_eq(index_corrupt_count(index_of_test), 2);
    char line[1024];
    unsigned told[2] = {};
    rewind(captured);
    while (fgets(line, sizeof line, captured)) {
        told[0] += strstr(line, "key=\"/b%20b\"") != NULL;
        told[1] += strstr(line, "key=\"/d\"") != NULL;
    }
    ck_assert(told[0] == 1 && told[1] == 1);

    (void)fclose(captured);
    index_close(index_of_test);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
