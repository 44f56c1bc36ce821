/* The table of actions. */
#include "master/buckets/action.h"

const struct action_facts actions[ACTION_COUNT] = {
#define ACTION_ROW(name, scope, right) {"s3:" #name, SCOPE_##scope, right},
    ACTIONS(ACTION_ROW)
#undef ACTION_ROW
};

enum action action_on_version(enum action action)
{
    switch (action) {
    case ACTION_GetObject:
        return ACTION_GetObjectVersion;
    case ACTION_GetObjectAttributes:
        return ACTION_GetObjectVersionAttributes;
    case ACTION_GetObjectAcl:
        return ACTION_GetObjectVersionAcl;
    case ACTION_GetObjectTagging:
        return ACTION_GetObjectVersionTagging;
    case ACTION_DeleteObject:
        return ACTION_DeleteObjectVersion;
    case ACTION_PutObjectAcl:
        return ACTION_PutObjectVersionAcl;
    case ACTION_PutObjectTagging:
        return ACTION_PutObjectVersionTagging;
    case ACTION_DeleteObjectTagging:
        return ACTION_DeleteObjectVersionTagging;
    default:
        return action;
    }
}
