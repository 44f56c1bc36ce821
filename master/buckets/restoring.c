/* A restore reads and uploads objects, and reads all settings. In a closed bucket, it also changes
 * the settings, sets the objects' properties, and adds delete markers. */
#include "master/buckets/restoring.h"

#include "common/access/accounts/restore_key.h"
#include "common/base/text.h"
#include "common/protocol/import_history.h"

enum restoring_right restoring_right(const struct restoring_request *request)
{
    enum restoring_right anywhere = request->is_closed ? RESTORING_ALWAYS : RESTORING_AS_USUAL;
    enum restoring_right if_closed = request->is_closed ? RESTORING_ALWAYS : RESTORING_NEVER;

    switch (request->action) {
    case ACTION_ListBucket:
    case ACTION_ListBucketVersions: /* A repeated restore skips the versions that have arrived. */
    case ACTION_GetObject:
    case ACTION_GetObjectVersion: /* rclone checks the version that it has uploaded. */
    case ACTION_PutObject:
    case ACTION_AbortMultipartUpload:
    case ACTION_ListMultipartUploadParts:
        return anywhere;
    case ACTION_PutObjectTagging:
    case ACTION_PutObjectVersionTagging:
        return request->with_upload ? anywhere : if_closed;
    case ACTION_PutObjectRetention:
        return request->may_end_late ? RESTORING_NEVER : if_closed;
    case ACTION_PutObjectLegalHold:
        return request->lifts_hold || request->may_end_late ? RESTORING_NEVER : if_closed;
    case ACTION_PutObjectAcl:
    case ACTION_PutObjectVersionAcl:
        /* The ACL of an upload would name the restore's access key as the owner. */
        return request->with_upload ? RESTORING_NEVER : if_closed;
    case ACTION_DeleteObject:
        return request->keeps_versions ? if_closed : RESTORING_NEVER;
    case ACTION_DeleteBucket:
        return RESTORING_NEVER;
    default:
        break;
    }

    if (actions[request->action].scope != SCOPE_BUCKET)
        return RESTORING_NEVER;
    bool reads = text_after_prefix(actions[request->action].name, "s3:Get");
    return reads ? RESTORING_ALWAYS : if_closed;
}

/* An admin may watch the import. Applications often have the root access key, however, so only the
 * import itself may read or replace a current object. */
bool importing_refuses(const struct importing_request *request)
{
    enum action action = request->action;
    if (request->is_backup || actions[action].scope == SCOPE_BUCKET)
        return false;

    bool uses_current_object = action == ACTION_GetObject || action == ACTION_GetObjectAttributes ||
                               action == ACTION_PutObject || action == ACTION_DeleteObject;
    return !request->is_admin || (uses_current_object && !request->is_marked);
}

bool importing_is_ended_by(const char *stored, const char *wanted)
{
    return wanted && import_policy_closes(stored) && !import_policy_closes(wanted) &&
           !restore_policy_closes(wanted);
}
