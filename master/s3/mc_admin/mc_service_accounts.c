/* Translates `mc admin user svcacct`, and `mc admin accesskey` except for its listing. */
#include <string.h>

#include "common/base/files/durable.h"
#include "common/base/json_writer.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/s3.h"

enum { GENERATED_KEY_LEN = 20 };

static const char *user_or_sender(const struct mc_call *call, const char *user)
{
    return user && *user ? user : account_name(call->s3->signer.account);
}

/* "Never" is written as the start of 1970, which mc shows as "no-expiry". */
void mc_put_expiry(struct buf *out, uint64_t ms)
{
    char time[ISO_TIME_TEXT];
    json_put_text(out, "expiration", account_text_time(ms == EXPIRES_NEVER ? 0 : ms, time));
}

/* Fills in call->change for a service account. A field that the body omits keeps its value. That
 * includes the inline policy, although some releases of MinIO remove it with every edit. */
static enum s3_error change_service(struct mc_call *call, enum account_action action,
                                    const char *name)
{
    const struct mc_body *body = &call->body;
    struct account_text *wanted = &call->change.wanted;
    wanted->expires_ms = body->expires_ms;
    account_text_set(wanted, DETAIL_NAME, body->name);
    account_text_set(wanted, DETAIL_DESCRIPTION, body->description);
    if (body->has_document)
        account_text_set(wanted, DETAIL_DOCUMENT, buf_text(&body->document));

    /* An inline policy keeps its dialect, like a named one. */
    bool has_policy = action == ACCOUNT_UPDATE && call->found.details[DETAIL_DOCUMENT];
    if (body->document.len)
        account_text_set(wanted, DETAIL_DIALECT,
                         has_policy ? call->found.details[DETAIL_DIALECT] : DIALECT_MINIO);
    return mc_change_key(call, action, name);
}

enum s3_error mc_add_service(struct mc_call *call)
{
    const struct mc_body *body = &call->body;
    char random_key[IDENTITY_SIZE + 1], random_secret[IDENTITY_SIZE + 1];
    if (durable_new_identity(random_key) || durable_new_identity(random_secret))
        return mc_refusal(call, S3_InternalError, "The kernel provides no random bytes");
    random_key[GENERATED_KEY_LEN] = 0;

    const char *name = body->access_key ? body->access_key : random_key;
    const char *parent = user_or_sender(call, body->user);
    if (mc_find_key(call, parent) == MC_MISSING)
        return S3_XMinioAdminNoSuchUser;
    if (mc_find_key(call, name) != MC_MISSING)
        return S3_XMinioIAMServiceAccountNotAllowed;

    account_text_set(&call->change.wanted, DETAIL_PARENT, parent);
    if (!body->secret_key)
        buf_adds(&call->change.wanted.secret, random_secret);

    json_begin(&call->out);
    json_open_object(&call->out, "credentials");
    json_put_text(&call->out, "accessKey", name);
    json_put_text(&call->out, "secretKey", body->secret_key ? body->secret_key : random_secret);
    mc_put_expiry(&call->out, body->expires_ms);
    json_close_object(&call->out);
    json_close_object(&call->out);

    return change_service(call, ACCOUNT_ADD, name);
}

static enum s3_error find_service(struct mc_call *call)
{
    bool exists = mc_find_key(call, buf_text(&call->subject)) == MC_SERVICE;
    return exists ? S3_OK : S3_XMinioInvalidIAMCredentials;
}

enum s3_error mc_edit_service(struct mc_call *call)
{
    enum s3_error error = find_service(call);
    if (error)
        return error;
    return change_service(call, ACCOUNT_UPDATE, call->subject.data);
}

enum s3_error mc_remove_service(struct mc_call *call)
{
    enum s3_error error = find_service(call);
    if (error)
        return error;
    return mc_change_key(call, ACCOUNT_REMOVE, call->subject.data);
}

static void describe(struct buf *out, const struct account_text *service)
{
    json_put_text(out, "parentUser", service->details[DETAIL_PARENT]);
    /* Only a disabled account has a stored status. */
    json_put_text(out, "accountStatus", service->details[DETAIL_STATUS] ? "off" : "on");
    json_put_bool(out, "impliedPolicy", !service->details[DETAIL_DOCUMENT]);
    json_put_text(out, "name", service->details[DETAIL_NAME]);
    json_put_text(out, "description", service->details[DETAIL_DESCRIPTION]);
}

enum s3_error mc_show_service(struct mc_call *call)
{
    SCOPED_BUF policy = {};
    enum s3_error error = find_service(call);
    if (error)
        return error;

    json_begin(&call->out);
    json_put_text(&call->out, "userType", "Service Account");
    json_put_text(&call->out, "userProvider", "builtin");
    describe(&call->out, &call->found);
    if (call->found.expires_ms)
        mc_put_expiry(&call->out, call->found.expires_ms);

    /* A service account without an inline policy has the policies of its parent. */
    if (call->found.details[DETAIL_DOCUMENT])
        buf_adds(&policy, call->found.details[DETAIL_DOCUMENT]);
    else
        mc_merge_policies(call, call->found.details[DETAIL_PARENT], &policy);
    json_put_text(&call->out, "policy", buf_text(&policy));
    json_close_object(&call->out);
    return S3_OK;
}

enum s3_error mc_list_services(struct mc_call *call)
{
    const char *parent = user_or_sender(call, call->subject.data);
    json_begin(&call->out);
    json_open_array(&call->out, "accounts");

    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next) {
        if (mc_find_key(call, entry->name) != MC_SERVICE ||
            strcmp(call->found.details[DETAIL_PARENT], parent) != 0)
            continue;
        json_open_object(&call->out, NULL);
        json_put_text(&call->out, "accessKey", entry->name);
        describe(&call->out, &call->found);
        mc_put_expiry(&call->out, call->found.expires_ms);
        json_close_object(&call->out);
    }

    json_close_array(&call->out);
    json_close_object(&call->out);
    return S3_OK;
}
