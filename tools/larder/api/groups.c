/* Sends a change of a group of access keys to a master; see groups.h. */
#include "tools/larder/api/groups.h"

struct json *groups_change(struct client *client, const struct group_change *change,
                           struct accounts_call *call, struct buf *why)
{
    SCOPED_BUF body = {};
    group_change_write(&body, change);
    call->query = GROUP_QUERY;
    call->body = &body;
    call->is_repeatable = change->action != GROUP_REMOVE;
    struct json *json = accounts_call(client, call, why);
    call->query = NULL;
    call->body = NULL;
    return json;
}
