/* Translates `mc admin user`. An access key that has permissions instead of policies is treated
 * like MinIO's root user: it can have service accounts, but these commands neither list nor change
 * it. */
#include <string.h>

#include "common/access/accounts/link_entry.h"
#include "common/base/json_writer.h"
#include "master/s3/mc_admin/mc_call.h"

enum { ACCESS_KEY_MIN = 3, SECRET_KEY_MIN = 8 };

bool mc_find_entry(struct mc_call *call, const char *name)
{
    struct account_text found = {}; /* `name` may point into call->found. */
    enum status st = account_request_find(&call->table, name, &found);
    account_text_free(&call->found);
    call->found = found;
    call->is_corrupt |= st == ST_CORRUPT;
    return !st;
}

enum mc_kind mc_find_key(struct mc_call *call, const char *name)
{
    if (policy_entry_name(name) || link_entry_name(name) || !mc_find_entry(call, name))
        return MC_MISSING;
    if (call->found.details[DETAIL_PARENT])
        return MC_SERVICE;
    return call->found.details[DETAIL_POLICIES] ? MC_USER : MC_KEY_WITH_PERMISSIONS;
}

enum s3_error mc_find_user(struct mc_call *call, const char *name)
{
    enum mc_kind kind = mc_find_key(call, name);
    if (kind == MC_SERVICE)
        return mc_refusal(call, S3_XMinioIAMActionNotAllowed,
                          "This access key is a service account. Use 'mc admin user svcacct'");
    if (kind == MC_KEY_WITH_PERMISSIONS)
        return mc_refusal(call, S3_XMinioIAMActionNotAllowed,
                          "This access key has permissions instead of policies. Use 'larder key'");
    return kind == MC_USER ? S3_OK : S3_XMinioAdminNoSuchUser;
}

enum s3_error mc_change_key(struct mc_call *call, enum account_action action, const char *name)
{
    const char *secret = call->body.secret_key;
    if (action == ACCOUNT_ADD && (strlen(name) < ACCESS_KEY_MIN || account_text_check_name(name)))
        return mc_refusal(call, S3_XMinioAdminInvalidAccessKey, account_text_check_name(name));
    if (secret && strlen(secret) < SECRET_KEY_MIN)
        return S3_XMinioAdminInvalidSecretKey;

    call->change.action = action;
    buf_adds(&call->change.name, name);
    if (secret)
        buf_adds(&call->change.wanted.secret, secret);
    account_text_set(&call->change.wanted, DETAIL_STATUS, call->body.status);
    return S3_OK;
}

/* Creates a user. If the user exists, this updates its secret key and status, and keeps its
 * policies. */
enum s3_error mc_add_user(struct mc_call *call)
{
    const char *name = buf_text(&call->subject);
    if (!call->body.secret_key)
        return S3_XMinioAdminInvalidSecretKey;

    enum s3_error error = mc_find_user(call, name);
    if (!error)
        return mc_change_key(call, ACCOUNT_UPDATE, name);
    if (error != S3_XMinioAdminNoSuchUser)
        return error;

    /* An empty list of policies is what makes the access key a user; see mc_find_key(). */
    account_text_set(&call->change.wanted, DETAIL_POLICIES, "");
    return mc_change_key(call, ACCOUNT_ADD, name);
}

enum s3_error mc_remove_user(struct mc_call *call)
{
    const char *name = buf_text(&call->subject);
    enum s3_error error = mc_find_user(call, name);
    if (error)
        return error;
    return mc_change_key(call, ACCOUNT_REMOVE, name);
}

enum s3_error mc_set_user_status(struct mc_call *call)
{
    const char *name = buf_text(&call->subject);
    call->body.status = mc_status(buf_text(&call->value));
    if (!call->body.status)
        return mc_refusal(call, S3_XMinioAdminInvalidArgument, MC_BAD_STATUS);

    enum s3_error error = mc_find_user(call, name);
    if (error)
        return error;
    return mc_change_key(call, ACCOUNT_UPDATE, name);
}

/*
 * Appends a user as a JSON object. Only a disabled user has a stored status. The function splits
 * the user's list of groups in place.
 */
static void describe(struct buf *out, const char *member, struct account_text *user)
{
    json_open_object(out, member);
    json_put_text(out, "policyName", user->details[DETAIL_POLICIES]);
    json_put_text(out, "status", user->details[DETAIL_STATUS] ? "disabled" : "enabled");
    if (user->details[DETAIL_GROUPS]) {
        json_open_array(out, "memberOf");
        for (char *rest = user->details[DETAIL_GROUPS]; rest;)
            json_put_text(out, NULL, strsep(&rest, ","));
        json_close_array(out);
    }
    json_close_object(out);
}

enum s3_error mc_show_user(struct mc_call *call)
{
    enum s3_error error = mc_find_user(call, buf_text(&call->subject));
    if (!error)
        describe(&call->out, NULL, &call->found);
    return error;
}

enum s3_error mc_list_users(struct mc_call *call)
{
    json_begin(&call->out);
    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next)
        if (mc_find_key(call, entry->name) == MC_USER)
            describe(&call->out, entry->name, &call->found);
    json_close_object(&call->out);
    return S3_OK;
}
