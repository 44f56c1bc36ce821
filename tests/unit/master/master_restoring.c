/*
 * What the access key of a restore may do in an ordinary bucket, and in a closed one.
 *
 * A restore with `larder offsite` creates each missing bucket with a policy that *closes* it, and
 * replaces that policy in its last step. AS_USUAL means that the bucket's policy decides, as for
 * any other access key.
 */
#include "common/access/accounts/restore_key.h"
#include "common/protocol/import_history.h"
#include "master/buckets/restoring.h"
#include "master/objects/import_grant.h"
#include "tests/unit/rows.h"

TEST(a_restore_changes_only_closed_buckets_and_deletes_no_data)
{
    static const struct {
        const char *name;
        struct restoring_request request;
        enum restoring_right open, closed;
    } rows[] = {
        {"GetObject",
         {.action = ACTION_GetObject},
         .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
        {"GetObjectVersion",
         {.action = ACTION_GetObjectVersion},
         .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
        {"ListBucketVersions",
         {.action = ACTION_ListBucketVersions},
         .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
        {"PutObject",
         {.action = ACTION_PutObject},
         .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
        {"GetBucketPolicy",
         {.action = ACTION_GetBucketPolicy},
         .open = RESTORING_ALWAYS,
         .closed = RESTORING_ALWAYS},
        {"PutBucketPolicy",
         {.action = ACTION_PutBucketPolicy},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"DeleteBucketPolicy",
         {.action = ACTION_DeleteBucketPolicy},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"PutLifecycleConfiguration",
         {.action = ACTION_PutLifecycleConfiguration},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"PutBucketVersioning",
         {.action = ACTION_PutBucketVersioning},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"DeleteBucket",
         {.action = ACTION_DeleteBucket},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"an upload's tags",
         {.action = ACTION_PutObjectTagging, .with_upload = true},
         .open = RESTORING_AS_USUAL,
         .closed = RESTORING_ALWAYS},
        {"an object's tags",
         {.action = ACTION_PutObjectTagging},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"a version's tags",
         {.action = ACTION_PutObjectVersionTagging},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"DeleteObjectTagging",
         {.action = ACTION_DeleteObjectTagging},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"an upload's retention",
         {.action = ACTION_PutObjectRetention, .with_upload = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"an object's retention",
         {.action = ACTION_PutObjectRetention},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"a bypass",
         {.action = ACTION_BypassGovernanceRetention},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"an upload's hold",
         {.action = ACTION_PutObjectLegalHold, .with_upload = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"an object's hold",
         {.action = ACTION_PutObjectLegalHold},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"a multipart upload's retention",
         {.action = ACTION_PutObjectRetention, .with_upload = true, .may_end_late = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"a multipart upload's hold",
         {.action = ACTION_PutObjectLegalHold, .with_upload = true, .may_end_late = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"lifting a hold",
         {.action = ACTION_PutObjectLegalHold, .lifts_hold = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"an upload's ACL",
         {.action = ACTION_PutObjectAcl, .with_upload = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"an object's ACL",
         {.action = ACTION_PutObjectAcl},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"a version's ACL",
         {.action = ACTION_PutObjectVersionAcl},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"a delete marker",
         {.action = ACTION_DeleteObject, .keeps_versions = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_ALWAYS},
        {"destroying an object",
         {.action = ACTION_DeleteObject},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
        {"destroying a version",
         {.action = ACTION_DeleteObjectVersion, .keeps_versions = true},
         .open = RESTORING_NEVER,
         .closed = RESTORING_NEVER},
    };

    FOR_EACH (row, rows) {
        struct restoring_request request = row->request;
        ck_row(restoring_right(&request) == row->open);

        request.is_closed = true;
        ck_row(restoring_right(&request) == row->closed);
    }
}

TEST(a_restore_claims_a_time_for_an_existing_key_only_in_a_closed_bucket)
{
    static const struct {
        const char *name;
        struct importer importer;
        enum import_right right;
    } rows[] = {
        {"a restore in an open bucket", {.is_restore_key = true}, IMPORT_IF_ABSENT},
        {"a restore in a closed bucket",
         {.is_restore_key = true, .may_bypass = true},
         IMPORT_GRANTED},
        {"an admin", {.is_admin = true, .may_bypass = true}, IMPORT_GRANTED},
        {"an admin whom the bucket's policy restricts", {.is_admin = true}, IMPORT_REFUSED},
        {"an application with s3:*", {.may_bypass = true}, IMPORT_WITHOUT_CLAIM},
        {"any other writer", {0}, IMPORT_REFUSED},
    };

    FOR_EACH (row, rows)
        ck_row(import_decide(&row->importer) == row->right);
}

TEST(only_the_import_and_the_backup_use_the_objects_of_a_bucket_that_an_import_has_closed)
{
    static const struct {
        const char *name;
        struct importing_request request;
        bool is_refused;
    } rows[] = {
        {"a client reads", {.action = ACTION_GetObject}, true},
        {"a client lists", {.action = ACTION_ListBucket}, true},
        {"a client reads a version", {.action = ACTION_GetObjectVersion}, true},
        {"a client poses as the import", {.action = ACTION_GetObject, .is_marked = true}, true},
        {"a client asks for the region", {.action = ACTION_GetBucketLocation}, false},
        {"an admin reads", {.action = ACTION_GetObject, .is_admin = true}, true},
        {"an admin writes", {.action = ACTION_PutObject, .is_admin = true}, true},
        {"an admin deletes", {.action = ACTION_DeleteObject, .is_admin = true}, true},
        {"an admin lists", {.action = ACTION_ListBucketVersions, .is_admin = true}, false},
        {"an admin reads the policy", {.action = ACTION_GetBucketPolicy, .is_admin = true}, false},
        {"the import writes",
         {.action = ACTION_PutObject, .is_admin = true, .is_marked = true},
         false},
        {"the backup reads", {.action = ACTION_GetObject, .is_backup = true}, false},
    };

    FOR_EACH (row, rows)
        ck_row(importing_refuses(&row->request) == row->is_refused);
}

TEST(any_other_policy_would_open_a_bucket_that_an_import_has_closed)
{
    static const struct {
        const char *name, *stored, *wanted;
        bool opens;
    } rows[] = {
        {"another policy", IMPORT_CLOSING_POLICY, "{}", true},
        {"a deletion", IMPORT_CLOSING_POLICY, "", true},
        {"the same policy", IMPORT_CLOSING_POLICY, IMPORT_CLOSING_POLICY, false},
        {"a restore closes the bucket", IMPORT_CLOSING_POLICY, RESTORE_CLOSING_POLICY, false},
        {"another setting", IMPORT_CLOSING_POLICY, NULL, false},
        {"an open bucket", "{}", "", false},
        {"a bucket without a policy", NULL, "{}", false},
    };

    FOR_EACH (row, rows)
        ck_row(importing_is_ended_by(row->stored, row->wanted) == row->opens);
}

int main(void)
{
    return run_tests();
}
