/*
 * What the access key of a restore may do in an ordinary bucket, and in a closed one.
 *
 * A restore with `larder offsite` creates each missing bucket with a policy that *closes* it, and
 * replaces that policy in its last step. AS_USUAL means that the bucket's policy decides, as for
 * any other access key.
 */
#include "master/buckets/restoring.h"
#include "tests/unit/rows.h"

#define ROW(action, open, closed)                                                                  \
    {                                                                                              \
#action, ACTION_##action, RESTORING_##open, RESTORING_##closed                             \
    }

START_TEST(it_configures_only_closed_buckets_and_deletes_nothing)
{
    static const struct {
        const char *name;
        enum action action;
        enum restoring_right open, closed;
    } rows[] = {
        ROW(GetObject, AS_USUAL, ALWAYS),        ROW(PutObject, AS_USUAL, ALWAYS),
        ROW(GetBucketPolicy, ALWAYS, ALWAYS),    ROW(PutBucketPolicy, NEVER, ALWAYS),
        ROW(DeleteBucketPolicy, NEVER, ALWAYS),  ROW(PutLifecycleConfiguration, NEVER, ALWAYS),
        ROW(DeleteBucket, NEVER, NEVER),         ROW(DeleteObject, NEVER, NEVER),
        ROW(DeleteObjectVersion, NEVER, NEVER),  ROW(PutObjectAcl, NEVER, NEVER),
        ROW(PutObjectTagging, NEVER, NEVER),     ROW(PutObjectLegalHold, NEVER, NEVER),
        ROW(GetObjectVersion, AS_USUAL, ALWAYS),
    };

    FOR_EACH (row, rows) {
        ck_row(restoring_right(row->action, false) == row->open);
        ck_row(restoring_right(row->action, true) == row->closed);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {it_configures_only_closed_buckets_and_deletes_nothing, NULL};
    Suite *suite = suite_create("master_restoring");
    (void)suite_case(suite, "rules", tests);
    return suite_run(suite);
}
