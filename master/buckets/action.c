/* The table of actions. */
#include "master/buckets/action.h"

const struct action_facts actions[ACTION_COUNT] = {
#define ACTION_ROW(name, scope, right) {"s3:" #name, SCOPE_##scope, right},
    ACTIONS(ACTION_ROW)
#undef ACTION_ROW
};
