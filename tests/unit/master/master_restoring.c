/*
 * What the access key of a restore may do in an ordinary bucket, and in a closed one.
 *
 * A restore with `larder offsite` creates each missing bucket with a policy that *closes* it, and
 * replaces that policy in its last step. AS_USUAL means that the bucket's policy decides, as for
 * any other access key.
 */
#include "master/buckets/restoring.h"
#include "tests/unit/rows.h"

START_TEST(a_restore_configures_only_closed_buckets_and_deletes_no_data)
{
    static const struct {
        const char *name;
        enum action action;
        enum restoring_right open, closed;
    } rows[] = {
        {"GetObject", ACTION_GetObject, .open = RESTORING_AS_USUAL, .closed = RESTORING_ALWAYS},
        {"PutObject", ACTION_PutObject, .open = RESTORING_AS_USUAL, .closed = RESTORING_ALWAYS},
        {"GetBucketPolicy", ACTION_GetBucketPolicy, .open = RESTORING_ALWAYS,
         .closed = RESTORING_ALWAYS},
        {"PutBucketPolicy", ACTION_PutBucketPolicy, .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"DeleteBucketPolicy", ACTION_DeleteBucketPolicy, .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"PutLifecycleConfiguration", ACTION_PutLifecycleConfiguration, .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"DeleteBucket", ACTION_DeleteBucket, .open = RESTORING_NEVER, .closed = RESTORING_NEVER},
        {"DeleteObject", ACTION_DeleteObject, .open = RESTORING_NEVER, .closed = RESTORING_NEVER},
        {"DeleteObjectVersion", ACTION_DeleteObjectVersion, .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"PutObjectAcl", ACTION_PutObjectAcl, .open = RESTORING_NEVER, .closed = RESTORING_NEVER},
        {"PutObjectTagging", ACTION_PutObjectTagging, .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"PutObjectLegalHold", ACTION_PutObjectLegalHold, .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"GetObjectVersion", ACTION_GetObjectVersion, .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
    };

    const bool is_closed = true;
    FOR_EACH (row, rows) {
        ck_row(restoring_right(row->action, !is_closed) == row->open);
        ck_row(restoring_right(row->action, is_closed) == row->closed);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_restore_configures_only_closed_buckets_and_deletes_no_data,
                                  NULL};
    Suite *suite = suite_create("master_restoring");
    (void)suite_case(suite, "rules", tests);
    return suite_run(suite);
}
