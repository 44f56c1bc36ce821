/* Translates `mc admin policy`. */
#include <string.h>

#include "common/access/web_session.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/mc_admin/permissions.h"
#include "master/s3/s3.h"

/*
 * Returns the name under which a policy is stored. A policy is often named after an issuer's group,
 * which may have spaces or letters beyond ASCII. It then gets the alias under which a claim finds
 * it.
 */
static const char *stored_name(const char *name, char alias[POLICY_ALIAS_SIZE])
{
    for (const unsigned char *at = (const unsigned char *)name; *at; at++)
        if (*at == ' ' || *at > 0x7f)
            return web_session_policy_name(name, alias);
    return name;
}

/* Returns the policy's document, which belongs to call->found, or NULL if there is none. */
static const char *find_policy(struct mc_call *call, const char *name)
{
    SCOPED_BUF entry = {};
    char alias[POLICY_ALIAS_SIZE];
    buf_addf(&entry, POLICY_ENTRY "%s", stored_name(name, alias));

    /* Groups and the sign-in secret also have the names of policy entries, but are no policies. */
    bool exists = strcmp(buf_text(&entry), WEB_SECRET_ENTRY) != 0 &&
                  !group_entry_name(buf_text(&entry)) && mc_find_entry(call, buf_text(&entry));
    return exists ? call->found.details[DETAIL_DOCUMENT] : NULL;
}

static enum s3_error change_policy(struct mc_call *call, enum account_action action)
{
    char alias[POLICY_ALIAS_SIZE];
    call->change.action = action;
    buf_addf(&call->change.name, POLICY_ENTRY "%s", stored_name(buf_text(&call->subject), alias));
    return S3_OK;
}

enum s3_error mc_create_policy(struct mc_call *call)
{
    if (!call->text.len || strlen(call->text.data) != call->text.len)
        return mc_refusal(call, S3_MalformedPolicy, "The policy must be JSON text in UTF-8");
    account_text_set(&call->change.wanted, DETAIL_DOCUMENT, call->text.data);

    /* A policy keeps its dialect, because the same words can allow more in the other one. */
    bool exists = find_policy(call, buf_text(&call->subject));
    account_text_set(&call->change.wanted, DETAIL_DIALECT,
                     exists ? call->found.details[DETAIL_DIALECT] : DIALECT_MINIO);
    return change_policy(call, ACCOUNT_UPDATE);
}

/* As on MinIO, a missing policy is not an error. */
enum s3_error mc_remove_policy(struct mc_call *call)
{
    if (!find_policy(call, buf_text(&call->subject)))
        return S3_OK;
    return change_policy(call, ACCOUNT_REMOVE);
}

enum s3_error mc_show_policy(struct mc_call *call)
{
    const char *name = buf_text(&call->subject), *document = find_policy(call, name);
    if (!document)
        return S3_XMinioAdminNoSuchPolicy;

    /* With ?v=2, the client wants the document wrapped in an object with its name. */
    if (!s3_has_parameter(call->s3, "v")) {
        buf_adds(&call->out, document);
        return S3_OK;
    }

    json_begin(&call->out);
    json_put_text(&call->out, "PolicyName", name);
    json_put_raw(&call->out, "Policy", document);
    json_close_object(&call->out);
    return S3_OK;
}

static void list_policy(struct mc_call *call, const char *name)
{
    const char *document = find_policy(call, name);
    if (document)
        json_put_raw(&call->out, name, document);
}

enum s3_error mc_list_policies(struct mc_call *call)
{
    json_begin(&call->out);
    for (const struct builtin_policy *builtin = builtin_policies; builtin->name; builtin++)
        list_policy(call, builtin->name);
    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next) {
        const char *name = policy_entry_name(entry->name);
        if (name && !builtin_policy(name))
            list_policy(call, name);
    }
    json_close_object(&call->out);
    return S3_OK;
}

/* --- The policies of a user or a group --- */

/* Calls `visit` for each name in a comma-separated list. It works on a copy, so the list may belong
 * to call->found, which `visit` may replace. */
static void each_name(struct mc_call *call, const char *list,
                      void (*visit)(struct mc_call *call, const char *name, struct buf *result),
                      struct buf *result)
{
    SCOPED_BUF copy = {};
    char alias[POLICY_ALIAS_SIZE];
    buf_adds(&copy, list);
    for (char *rest = copy.data; rest;) {
        const char *name = strsep(&rest, ",");
        if (*name)
            visit(call, stored_name(name, alias), result);
    }
}

static void add_statements(struct mc_call *call, const char *name, struct buf *out)
{
    const char *document = find_policy(call, name);
    SCOPED_JSON *policy = document ? json_parse(document, strlen(document), NULL) : NULL;
    const struct json *statements = json_member(policy, "Statement");
    bool is_single = json_is_map(statements);
    call->is_corrupt |= document && !policy;

    for (size_t i = 0; i < (is_single ? 1 : json_count(statements)); i++) {
        json_put_raw(out, NULL, ""); /* This adds the comma. */
        json_add_value(out, is_single ? statements : json_item(statements, i));
    }
}

static void append_name(struct mc_call *, const char *name, struct buf *list)
{
    buf_addf(list, "%s%s", list->len ? "," : "", name);
}

static void add_name(struct mc_call *call, const char *name, struct buf *list)
{
    if (!policy_list_has(list->data, name))
        append_name(call, name, list);
}

static void add_policies_of_group(struct mc_call *call, const char *group, struct buf *list)
{
    if (!mc_find_group(call, group))
        each_name(call, mc_detail(call, DETAIL_POLICIES), add_name, list);
}

static void add_statements_of_user(struct mc_call *call, struct buf *out)
{
    SCOPED_BUF list = {};
    each_name(call, mc_detail(call, DETAIL_POLICIES), add_name, &list);
    each_name(call, mc_detail(call, DETAIL_GROUPS), add_policies_of_group, &list);
    each_name(call, buf_text(&list), add_statements, out);
}

void mc_merge_policies(struct mc_call *call, const char *user, struct buf *out)
{
    json_begin(out);
    json_put_text(out, "Version", "2012-10-17");
    json_open_array(out, "Statement");
    if (mc_find_key(call, user) == MC_USER)
        add_statements_of_user(call, out);
    else if (!permissions_add_statements(out, call->found.permissions,
                                         buf_text(&call->found.prefixes)))
        call->is_corrupt = true;
    json_close_array(out);
    json_close_object(out);
}

static void note_missing(struct mc_call *call, const char *name, struct buf *missing)
{
    if (!missing->len && !find_policy(call, name))
        buf_adds(missing, name);
}

static bool all_exist(struct mc_call *call, const char *list)
{
    SCOPED_BUF missing = {};
    each_name(call, list, note_missing, &missing);
    return !missing.len;
}

/* A user or a group. The two may have the same name. */
struct holder {
    const char *name;
    bool is_group;
};

static enum s3_error find_holder(struct mc_call *call, struct holder holder)
{
    return holder.is_group ? mc_find_group(call, holder.name) : mc_find_user(call, holder.name);
}

/* Replaces the holder's policies, and frees `list`. */
static enum s3_error assign(struct mc_call *call, struct holder holder, struct buf *list)
{
    account_text_set(&call->change.wanted, DETAIL_POLICIES, buf_text(list));
    buf_free(list);
    if (holder.is_group)
        return mc_change_group_policies(call, holder.name);
    return mc_change_key(call, ACCOUNT_UPDATE, holder.name);
}

/* Sets the policies that the query names, for a user or a group. */
static enum s3_error assign_from_query(struct mc_call *call, bool is_group)
{
    struct holder holder = {buf_text(&call->subject), is_group};
    struct buf list = {};
    enum s3_error error = find_holder(call, holder);
    if (error)
        return error;

    each_name(call, buf_text(&call->value), add_name, &list);

    if (all_exist(call, buf_text(&call->value)))
        return assign(call, holder, &list);
    buf_free(&list);
    return S3_XMinioAdminNoSuchPolicy;
}

/* Translates `mc admin policy set`, which older releases of mc have instead of `policy attach`. */
enum s3_error mc_set_policies(struct mc_call *call)
{
    return assign_from_query(call, false);
}

enum s3_error mc_set_group_policies(struct mc_call *call)
{
    return assign_from_query(call, true);
}

/* attach() and detach_or_keep() build the new list of policies. They add each attached or
 * detached name to the response. */
static void attach(struct mc_call *call, const char *name, struct buf *list)
{
    if (!policy_list_has(list->data, name))
        json_put_text(&call->out, NULL, name);
    add_name(call, name, list);
}

static void detach_or_keep(struct mc_call *call, const char *name, struct buf *list)
{
    if (policy_list_has(call->body.policies.data, name))
        json_put_text(&call->out, NULL, name);
    else
        add_name(call, name, list);
}

static enum s3_error change_attachments(struct mc_call *call, bool attaches)
{
    struct mc_body *body = &call->body;
    struct holder holder = {body->group ? body->group : body->user, body->group != NULL};
    if (!holder.name || (body->user && body->group) || !body->policies.len)
        return mc_refusal(call, S3_XMinioAdminInvalidArgument,
                          "Name a policy, and either a user or a group");

    /* Replace the policies' names with those under which they are stored. */
    struct buf stored_names = {};
    each_name(call, body->policies.data, append_name, &stored_names);
    buf_free(&body->policies);
    body->policies = stored_names;

    if (attaches && !all_exist(call, buf_text(&body->policies)))
        return S3_XMinioAdminNoSuchPolicy;
    enum s3_error error = find_holder(call, holder);
    if (error)
        return error;

    /* Build the new list of policies, together with the response. */
    const char *old = mc_detail(call, DETAIL_POLICIES);
    struct buf list = {};
    char now[ISO_TIME_TEXT];
    json_begin(&call->out);
    json_put_text(&call->out, "updatedAt", iso_time_text(loop_wall_ms(), now));
    json_open_array(&call->out, attaches ? "policiesAttached" : "policiesDetached");
    each_name(call, old, attaches ? add_name : detach_or_keep, &list);
    if (attaches)
        each_name(call, buf_text(&body->policies), attach, &list);
    json_close_array(&call->out);
    json_close_object(&call->out);

    if (strcmp(old, buf_text(&list)) != 0)
        return assign(call, holder, &list);
    buf_free(&list);
    return S3_XMinioAdminPolicyChangeAlreadyApplied; /* mc treats this code as a success. */
}

enum s3_error mc_attach_policies(struct mc_call *call)
{
    return change_attachments(call, true);
}

enum s3_error mc_detach_policies(struct mc_call *call)
{
    return change_attachments(call, false);
}
