/* A restore reads and uploads objects, reads all settings, and changes those of closed buckets. */
#include "master/buckets/restoring.h"

#include "common/base/text.h"

enum restoring_right restoring_right(enum action action, bool is_closed)
{
    switch (action) {
    case ACTION_ListBucket:
    case ACTION_GetObject:
    case ACTION_GetObjectVersion: /* rclone checks the version that it has uploaded. */
    case ACTION_PutObject:
    case ACTION_AbortMultipartUpload:
    case ACTION_ListMultipartUploadParts:
        return is_closed ? RESTORING_ALWAYS : RESTORING_AS_USUAL;
    case ACTION_DeleteBucket:
        return RESTORING_NEVER;
    default:
        break;
    }

    if (actions[action].scope != SCOPE_BUCKET)
        return RESTORING_NEVER;
    bool reads = text_after_prefix(actions[action].name, "s3:Get");
    return reads || is_closed ? RESTORING_ALWAYS : RESTORING_NEVER;
}
