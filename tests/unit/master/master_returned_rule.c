/* What a record says about the files and tombstones on a volume that returns after a takeover. */
#include "master/repair/audit/returned_rule.h"
#include "master/replicas/surplus.h"
#include "tests/unit/rows.h"

#define OURS   "00000000000000000000000000000001"
#define THEIRS "00000000000000000000000000000002"

static struct record record_of(const char *value, const char *work)
{
    struct record rec = {};
    ck_assert_int_eq(
        record_decode(&rec, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0),
        ST_OK);
    return rec;
}

/* Each file is on the volume v1:1. */
static const struct file_row {
    const char *name, *value, *work;
    uint64_t generation;
    const char *md5;
    bool is_unlinked;
    enum returned_verdict verdict;
} files[] = {
    {"a listed replica", "L1 live 7 larder " OURS " v1:1", .generation = 7, .md5 = OURS,
     .verdict = RETURNED_AGREES},
    {"an unlisted replica", "L1 live 7 larder " OURS " v2:1", .generation = 7, .md5 = OURS,
     .verdict = RETURNED_AGREES},
    {"garbage", .work = "W1\ngarbage 7 larder v1:1\n", .generation = 7, .md5 = OURS,
     .verdict = RETURNED_AGREES},
    {"an abandoned overwrite", "L1 live 7 larder " OURS " v1:1", .generation = 9, .md5 = THEIRS,
     .verdict = RETURNED_UNKNOWN},
    {"an abandoned key", .md5 = THEIRS, .verdict = RETURNED_UNKNOWN},
    {"an abandoned overwrite of a deleted key", .work = "W1\ntombstone 7\ngarbage 7 larder v1:1\n",
     .generation = 9, .md5 = THEIRS, .verdict = RETURNED_UNKNOWN},
    {"both histories created the key", "HASH" OURS "v2:1", .md5 = THEIRS,
     .verdict = RETURNED_OTHER_CONTENT},
    {"the file has no MD5", "HASH" OURS "v2:1", .md5 = "", .verdict = RETURNED_AGREES},
    {"the record has no MD5", "v2:1", .md5 = THEIRS, .verdict = RETURNED_AGREES},
    {"an abandoned UNLINK", "HASH" OURS "v1:1", .md5 = OURS, .is_unlinked = true,
     .verdict = RETURNED_NOT_UNLINKED},
    {"a known UNLINK", "DELETEDHASH" OURS "v1:1", .md5 = OURS, .is_unlinked = true,
     .verdict = RETURNED_AGREES},
};

TEST(files_are_judged_by_their_record)
{
    FOR_EACH (row, files) {
        SCOPED_RECORD rec = record_of(row->value, row->work);
        const struct replica_file file = {"v1:1", row->generation, NAMING_LARDER, REPLICA_LABEL};
        const struct returned_file found = {&file, row->md5, row->is_unlinked};
        ck_row(returned_judge_file(&rec, &found) == row->verdict);
    }
}

TEST(only_a_listed_tombstone_is_known)
{
    SCOPED_RECORD rec =
        record_of(NULL, "W1\ntombstone 7\ngarbage 7 larder v4:1\nholder v1:1\nmaybe v2:1\n");
    ck_assert(returned_knows_tombstone(&rec, "v1:1"));
    ck_assert(returned_knows_tombstone(&rec, "v2:1"));
    ck_assert(!returned_knows_tombstone(&rec, "v3:1"));
}

int main(void)
{
    return run_tests();
}
