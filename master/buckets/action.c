/* The table of actions. */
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
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++)
        if (pairs[i].on_object == action)
            return pairs[i].on_version;
    return action;
}

enum action action_on_object(enum action action)
{
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++)
        if (pairs[i].on_version == action)
            return pairs[i].on_object;
    return action;
}
