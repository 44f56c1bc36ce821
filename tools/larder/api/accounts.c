/* Sends requests about access keys, policies and sessions to a master; see accounts.h. */
#include "tools/larder/api/accounts.h"

#include <string.h>

#include "common/access/accounts/account_table.h"
#include "common/access/accounts/credentials.h"
#include "common/access/secret_cipher.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/groups.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/access.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"

enum { RESPONSE_MS = 60 * 1000 };

static enum status send_call(struct client *client, const struct accounts_call *call)
{
    SCOPED_BUF path = {}, encrypted = {};
    const struct cluster_secret *secret = client_secret(client);
    const struct buf *body = call->body && secret ? &encrypted : call->body;
    buf_adds(&path, ROUTE_ACCOUNTS);
    if (call->query)
        url_put_flag(&path, call->query);
    if (secret)
        url_put_flag(&path, "sealed");

    if (body == &encrypted &&
        !secret_encrypt_with(secret, &encrypted, ACCOUNTS_REQUEST, call->body))
        return ST_INTERNAL;

    const struct http_call_spec spec = {.method = body ? "POST" : "GET",
                                        .repeatable = call->is_repeatable,
                                        .has_body = body != NULL,
                                        .body = body ? buf_text(body) : NULL,
                                        .body_length = body ? (int64_t)body->len : 0,
                                        .timeout_ms = RESPONSE_MS};
    enum status st = client_send(client, &spec, path.data);

    /* Retry temporary failures, unless no master responds at all. Waiting rarely helps then. */
    unsigned tries = 0;
    while (call->retries && st != ST_UNAVAILABLE && client_should_retry(client, st, &tries))
        st = client_send(client, &spec, path.data);
    return st;
}

static struct json *parse_response(const struct client *client)
{
    const struct cluster_secret *secret = client_secret(client);
    if (!secret)
        return client_json(client);

    size_t len;
    SCOPED_BUF text = {};
    const char *body = client_body(client, &len);
    if (!secret_decrypt_with(secret, &text, ACCOUNTS_RESPONSE, body, len))
        return NULL;
    return json_parse(buf_text(&text), text.len, NULL);
}

struct json *accounts_call(struct client *client, struct accounts_call *call, struct buf *why)
{
    if (call->preview) {
        bool is_group = call->query && strcmp(call->query, GROUP_QUERY) == 0;
        preview_fetch(call->preview, client, buf_text(call->body), is_group);
        if (call->preview->was_withheld)
            return NULL;
    }

    enum status st = send_call(client, call);
    int http = st ? 0 : client_status(client);
    struct json *json = http == 200 ? parse_response(client) : NULL;
    call->was_unavailable = st ? st != ST_CLOSED : http >= 500;
    if (call->warning)
        buf_adds(call->warning, string_member(json, "warning"));

    if (http == 200 && !json) {
        buf_addf(why, "%s sent an invalid response", client_responder(client));
    } else if (!json) {
        /* After 400 or 412, show only the master's reason, because it says what is wrong with the
         * user's change. */
        bool is_explained = false;
        if ((http == 400 || http == 412) && call->body)
            is_explained = client_reason(client, why);
        if (!is_explained) {
            buf_adds(why, "the request for the store's access keys failed");
            client_why(client, st, why);
        }
    }
    return json;
}

bool accounts_end_sessions(struct client *client, struct buf *why)
{
    const struct http_call_spec spec = {
        .method = "POST", .repeatable = true, .timeout_ms = RESPONSE_MS};
    enum status st = client_send(client, &spec, ROUTE_END_SESSIONS);
    unsigned tries = 0;
    while (st != ST_UNAVAILABLE && client_should_retry(client, st, &tries))
        st = client_send(client, &spec, ROUTE_END_SESSIONS);

    int http = st ? 0 : client_status(client);
    if (http == 200 || http == 204)
        return true;

    buf_adds(why, "could not end the sessions");
    client_why(client, st, why);
    return false;
}

bool accounts_generate_secret(struct account_text *wanted, struct buf *why)
{
    char random[IDENTITY_SIZE + 1];
    if (durable_new_identity(random)) {
        buf_adds(why, "cannot generate a secret key: the kernel provides no random bytes");
        return false;
    }
    buf_adds(&wanted->secret, random);
    return true;
}

bool accounts_add_missing_buckets(struct client *client, const struct account_text *account,
                                  struct buf *names)
{
    SCOPED_BUF why = {};
    bool ok = true;
    for (const char *at = buf_text(&account->prefixes); ok && (at = strchr(at, '/'));) {
        char bucket[KEY_BUCKET_MAX + 1];
        struct key prefix;
        bool exists = true;
        size_t len = strcspn(at, " ");

        if (!key_from_path(&prefix, at, len) && settings_bucket_of(prefix.bytes, bucket))
            ok = buckets_exists(client, bucket, &exists, &why);

        if (ok && !exists) {
            buf_adds(names, names->len ? ", " : "");
            key_encode(names, bucket, strlen(bucket));
        }
        at += len;
    }
    return ok;
}

bool accounts_apply(struct client *client, const struct account_change *change,
                    struct accounts_call *call, struct account_text *stored, struct buf *why)
{
    /* An addition may be repeated only if its secret key was generated. Otherwise, an identical
     * account might have existed before this request. For an addition, `force` lets the repeated
     * request succeed. */
    bool adds = change->action == ACCOUNT_ADD, is_unique = adds && change->generated;
    struct account_request request = {.action = change->action,
                                      .wanted = *change->wanted,
                                      .force = adds ? is_unique : change->force};

    SCOPED_BUF body = {};
    buf_adds(&request.name, change->name);
    account_request_format(&request, &body);

    call->body = &body;
    call->is_repeatable = change->action == ACCOUNT_UPDATE || is_unique;
    SCOPED_JSON *json = accounts_call(client, call, why);
    call->body = NULL;

    const char *fault = account_text_parse_json(stored, json);
    bool ok = json && !fault;
    if (fault)
        buf_addf(why, "the master's response is invalid: %s", fault);

    buf_free(&request.name);
    return ok;
}

const char *accounts_policy_dialect(const struct json *list, const char *name)
{
    /* A policy that does not exist counts as built in here. */
    const struct json *policy = accounts_find_policy(list, name);
    return json_bool(json_member(policy, "builtin"), true)
               ? NULL
               : json_text(json_member(policy, "dialect"));
}

struct json *accounts_change_policy(struct client *client, enum account_action action,
                                    const char *name, const char *document, const char *dialect,
                                    struct accounts_call *call, struct buf *why)
{
    struct account_request request = {.action = action};
    SCOPED_BUF body = {};
    buf_addf(&request.name, POLICY_ENTRY "%s", name);
    account_text_set(&request.wanted, DETAIL_DOCUMENT, document);
    account_text_set(&request.wanted, DETAIL_DIALECT, dialect);
    account_request_format(&request, &body);

    call->body = &body;
    call->is_repeatable = action == ACCOUNT_UPDATE;
    struct json *json = accounts_call(client, call, why);
    call->body = NULL;

    account_request_free(&request);
    return json;
}

const struct json *accounts_find_policy(const struct json *list, const char *name)
{
    return json_find(json_member(list, "policies"), "policy", name);
}

void accounts_describe_policies(struct buf *out, const struct account_text *account)
{
    const char *policies = account->details[DETAIL_POLICIES];
    if (account->details[DETAIL_PARENT])
        buf_addf(out, "service account of %s%s", account->details[DETAIL_PARENT],
                 account->details[DETAIL_DOCUMENT] ? ", with its own policy" : "");
    else
        buf_addf(out, "policies: %s", policies && *policies ? policies : "none");
    if (account->details[DETAIL_GROUPS])
        buf_addf(out, "; groups: %s", account->details[DETAIL_GROUPS]);
}

bool accounts_add_lines(struct buf *lines, const struct json *list)
{
    const struct json *accounts = json_member(list, "accounts");
    for (size_t i = 0; i < json_count(accounts); i++) {
        const struct json *entry = json_item(accounts, i);
        SCOPED_ACCOUNT_TEXT account = {};
        if (account_text_parse_json(&account, entry))
            return false;

        buf_adds(&account.secret, "secret");
        account_text_compose(lines, string_member(entry, "access_key"), &account, &account);
        buf_addc(lines, '\n');
    }
    return true;
}

struct credentials *accounts_link(const struct buf *lines)
{
    struct credentials *linked = credentials_new(NULL);
    if (credentials_replace(linked, lines, NULL))
        return linked;
    credentials_free(linked);
    return NULL;
}

void accounts_inherit(struct account_text *account, const char *name, struct credentials *linked)
{
    struct account *found;
    if (!account->details[DETAIL_PARENT] || !credentials_find(linked, name, &found))
        return;

    account->expires_ms = account_expires_ms(found);
    if (account_parent(found) && account_detail(account_parent(found), DETAIL_STATUS))
        account_text_set(account, DETAIL_STATUS, STATUS_DISABLED);
    account_release(found);
}
