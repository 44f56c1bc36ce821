/* Translates `mc admin group`. The policies of a group are changed in mc_policies.c. */
#include <string.h>

#include "common/access/accounts/account_groups.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/s3/mc_admin/mc_call.h"

enum s3_error mc_find_group(struct mc_call *call, const char *name)
{
    SCOPED_BUF entry = {};
    buf_addf(&entry, GROUP_ENTRY "%s", name);
    return mc_find_entry(call, buf_text(&entry)) ? S3_OK : S3_XMinioAdminNoSuchGroup;
}

const struct group_list *mc_read_groups(struct mc_call *call)
{
    if (!account_groups_list(&call->table, &call->groups)) {
        call->groups.count = 0;
        call->is_corrupt = true;
    }
    return &call->groups;
}

/* --- Changes --- */

static enum s3_error change_group(struct mc_call *call, enum group_action action, const char *name)
{
    call->group_change.action = action;
    call->group_change.name = name;
    call->change.action = action == GROUP_REMOVE ? ACCOUNT_REMOVE : ACCOUNT_UPDATE;
    buf_addf(&call->change.name, GROUP_ENTRY "%s", name);
    return S3_OK;
}

/* Appends to a list of call->group_change. A command fills only one of these lists. */
static void add_to(struct mc_call *call, struct group_names *list, const char *name)
{
    buf_add(&call->names, (const void *)&name, sizeof name);
    list->names = (const char **)(void *)call->names.data;
    list->count = call->names.len / sizeof name;
}

enum s3_error mc_change_group_policies(struct mc_call *call, const char *group)
{
    call->group_change.has_policies = true;
    for (char *rest = call->change.wanted.details[DETAIL_POLICIES]; rest;) {
        const char *name = strsep(&rest, ",");
        if (!*name)
            break;
        add_to(call, &call->group_change.policies, name);
    }
    return change_group(call, GROUP_UPDATE, group);
}

/* Adding members creates the group if necessary. A removal without members removes the group. As on
 * MinIO, the status in the body is ignored, so an init script does not enable a disabled group. */
enum s3_error mc_change_members(struct mc_call *call)
{
    const struct mc_body *body = &call->body;
    struct group_change *change = &call->group_change;
    if (!body->group)
        return mc_refusal(call, S3_XMinioAdminInvalidArgument, "Name a group");

    for (size_t i = 0; i < json_count(body->members); i++) {
        const char *user = json_text(json_item(body->members, i));
        enum s3_error error = mc_find_user(call, user);
        if (error)
            return error;
        add_to(call, body->removes ? &change->remove_members : &change->add_members, user);
    }
    if (!body->removes)
        return change_group(call, GROUP_ADD, body->group);

    const struct group *group = group_list_find(mc_read_groups(call), body->group);
    if (!group)
        return S3_XMinioAdminNoSuchGroup;
    if (!body->members && group->members.count)
        return S3_XMinioAdminGroupNotEmpty;
    return change_group(call, body->members ? GROUP_UPDATE : GROUP_REMOVE, body->group);
}

enum s3_error mc_set_group_status(struct mc_call *call)
{
    const char *name = buf_text(&call->subject);
    call->group_change.status = mc_status(buf_text(&call->value));
    if (!call->group_change.status)
        return mc_refusal(call, S3_XMinioAdminInvalidArgument, MC_BAD_STATUS);

    enum s3_error error = mc_find_group(call, name);
    if (error)
        return error;
    return change_group(call, GROUP_UPDATE, name);
}

/* --- Listings --- */

enum s3_error mc_show_group(struct mc_call *call)
{
    const struct group *group = group_list_find(mc_read_groups(call), buf_text(&call->subject));
    if (!group || mc_find_group(call, group->name))
        return S3_XMinioAdminNoSuchGroup;

    json_begin(&call->out);
    json_put_text(&call->out, "name", group->name);
    json_put_text(&call->out, "status", group->is_disabled ? "disabled" : "enabled");
    json_put_text(&call->out, "policy", mc_detail(call, DETAIL_POLICIES));
    json_open_array(&call->out, "members");
    for (size_t i = 0; i < group->members.count; i++)
        json_put_text(&call->out, NULL, group->members.names[i]);
    json_close_array(&call->out);
    json_close_object(&call->out);
    return S3_OK;
}

enum s3_error mc_list_groups(struct mc_call *call)
{
    const struct group_list *list = mc_read_groups(call);
    json_open_array(&call->out, NULL);
    for (size_t i = 0; i < list->count; i++)
        json_put_text(&call->out, NULL, list->groups[i].name);
    json_close_array(&call->out);
    return S3_OK;
}
