/* The table of actions, and their counterparts for object versions and in MinIO's dialect. */
#include <stdcountof.h>

#include "master/buckets/action.h"

const struct action_facts actions[ACTION_COUNT] = {
#define ACTION_ROW(name, scope, right) {"s3:" #name, SCOPE_##scope, right},
    ACTIONS(ACTION_ROW)
#undef ACTION_ROW
};

static const struct {
    enum action on_object, on_version;
} pairs[] = {
    {ACTION_GetObject, ACTION_GetObjectVersion},
    {ACTION_GetObjectAttributes, ACTION_GetObjectVersionAttributes},
    {ACTION_GetObjectAcl, ACTION_GetObjectVersionAcl},
    {ACTION_GetObjectTagging, ACTION_GetObjectVersionTagging},
    {ACTION_DeleteObject, ACTION_DeleteObjectVersion},
    {ACTION_PutObjectAcl, ACTION_PutObjectVersionAcl},
    {ACTION_PutObjectTagging, ACTION_PutObjectVersionTagging},
    {ACTION_DeleteObjectTagging, ACTION_DeleteObjectVersionTagging},
};

enum action action_on_version(enum action action)
{
    for (size_t i = 0; i < countof(pairs); i++)
        if (pairs[i].on_object == action)
            return pairs[i].on_version;
    return action;
}

enum action action_on_object(enum action action)
{
    for (size_t i = 0; i < countof(pairs); i++)
        if (pairs[i].on_version == action)
            return pairs[i].on_object;
    return action;
}

enum action action_on_minio(enum action action)
{
    switch (action) {
    case ACTION_PutObjectAcl:
    case ACTION_PutObjectVersionAcl:
    case ACTION_PutBucketAcl:
    case ACTION_PutBucketOwnershipControls:
    case ACTION_PutBucketPublicAccessBlock:
        return ACTION_PutBucketPolicy;
    case ACTION_GetObjectAcl:
    case ACTION_GetObjectVersionAcl:
    case ACTION_GetBucketAcl:
    case ACTION_GetBucketOwnershipControls:
    case ACTION_GetBucketPublicAccessBlock:
    case ACTION_GetBucketLogging:
    case ACTION_GetAccelerateConfiguration:
    case ACTION_GetBucketRequestPayment:
    case ACTION_GetBucketWebsite:
        return ACTION_GetBucketPolicy;
    case ACTION_GetObjectVersionAttributes:
        return ACTION_GetObjectVersion; /* MinIO checks both. */
    default:
        return action_on_object(action);
    }
}
