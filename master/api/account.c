/*
 * Describes the account that has signed a request, so that a client can find out who it is and what
 * it may do. The console uses this to check an access key, and to offer only what the key permits.
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/access/signature.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/reports/account_report.h"
#include "master/accounts/accounts.h"
#include "master/api/api.h"
#include "master/buckets/access.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/client_address.h"
#include "master/volumes/store_key.h"
#include "master/volumes/volumes.h"

/* Returns whether the sender may perform `action` on the keys that start with `prefix`. Policies
 * are asked only about a prefix that begins with "/BUCKET/". An account with policies may do
 * nothing with a shorter prefix. */
static bool may(const struct access *sender, enum action action, const char *prefix)
{
    struct access access = *sender;
    access.action = action;
    access.key = prefix;
    access.len = strlen(prefix);

    bool is_in_bucket = *prefix == '/' && strchr(prefix + 1, '/');
    if (account_has_policies(access.account) && (!is_in_bucket || !access_policies_allow(&access)))
        return false;
    return account_may_by_policy(access.account, actions[action].right, prefix, access.len);
}

/* Returns what the account may do with the keys that start with `prefix`. Its policies are asked
 * only about the prefix itself. */
static struct prefix_permissions permissions_for(struct wire_memory *memory,
                                                 const struct access *sender, const char *prefix)
{
    SCOPED_BUF encoded = {};
    key_encode(&encoded, prefix, strlen(prefix));

    return (struct prefix_permissions){.prefix = wire_copy(memory, buf_text(&encoded)),
                                       .list = may(sender, ACTION_ListBucket, prefix),
                                       .download = may(sender, ACTION_GetObject, prefix),
                                       .write = may(sender, ACTION_PutObject, prefix) ||
                                                may(sender, ACTION_DeleteObject, prefix),
                                       .settings = may(sender, ACTION_PutBucketVersioning, prefix)};
}

/* Adds each folder that the policies name, and in which they allow something, to the strings in
 * `out`. */
static void add_folders(struct buf *out, const struct access *sender)
{
    SCOPED_BUF folders = {};
    for (const struct account *at = sender->account; at; at = account_parent(at))
        for (size_t i = 0; account_policy(at, i); i++)
            policy_add_folders(account_policy(at, i), account_principal(at), account_claims(at),
                               &folders);

    for (const char *at = NULL; (at = strings_next(&folders, at));) {
        if (!may(sender, ACTION_ListBucket, at) && !may(sender, ACTION_GetObject, at) &&
            !may(sender, ACTION_PutObject, at))
            continue;
        buf_add(out, at, strlen(at) + 1);
    }
}

static bool names_prefix(const struct account *account, const char *prefix)
{
    const char *at = account_next_prefix(account, NULL);
    while (at && strcmp(at, prefix) != 0)
        at = account_next_prefix(account, at);
    return at != NULL;
}

/* Adds each prefix for which `owner` has permissions to the strings in `out`. `owner` is either the
 * sender itself or the anonymous account. A prefix of the anonymous account is left out if the
 * sender names it too, or may not download from it. */
static void add_prefixes(struct buf *out, const struct access *sender, const struct account *owner)
{
    const struct account *account = sender->account;
    for (const char *at = NULL; (at = account_next_prefix(owner, at));) {
        if (owner != account &&
            (names_prefix(account, at) || !account_may(account, RIGHT_DOWNLOAD, at, strlen(at))))
            continue;
        buf_add(out, at, strlen(at) + 1);
    }
}

/* Parses `text`, which may be NULL, into `address`. Returns whether it names a host that is neither
 * a loopback address nor a wildcard. */
static bool names_other_than_loopback(struct address *address, const char *text)
{
    return text && !address_parse(address, text, strlen(text), ADDRESS_PATH) &&
           !address_is_loopback(address->host) && !address_is_wildcard(address->host);
}

/* Chooses the host for the S3 endpoint's URL. The name that the client has used is known to work,
 * so it is preferred to the advertised one. Neither applies if the endpoint listens on an address
 * of its own. The result may point into `address`. */
static const char *choose_host(const struct config *config, const struct http_request *req,
                               struct address *address)
{
    const char *listen = config->s3_listen;
    bool everywhere = !*listen || !strcmp(listen, "*") || address_is_wildcard(listen);
    char own[ADDRESS_URL_SIZE];
    if (!everywhere && (address_is_loopback(listen) || strcmp(listen, config->listen) != 0))
        return listen;

    config_address(config, config->s3_port, own, sizeof own);
    if (names_other_than_loopback(address, http_request_header(req, "Host")) ||
        names_other_than_loopback(address, own))
        return address->host;
    return everywhere ? "127.0.0.1" : listen;
}

/*
 * Finds the URL at which other machines reach this master's S3 endpoint.
 *
 * Returns --s3-url if that is set. Otherwise, it returns the URL in `url`, which is "" if the
 * master has no S3 endpoint. `req` is a request on the native port.
 */
static const char *s3_public_url(char url[ADDRESS_URL_SIZE], const struct config *config,
                                 const struct http_request *req)
{
    *url = 0;
    struct address address;
    if (config->s3 && config->s3_port) {
        char *end = stpcpy(url, url_scheme());
        (void)address_format(end, ADDRESS_URL_SIZE - (size_t)(end - url),
                             choose_host(config, req, &address), config->s3_port);
    }
    return config->s3_url ? config->s3_url : url;
}

static enum store_encryption encryption_of(const struct master *master)
{
    if (volumes_all_encrypted(master->volumes))
        return ENCRYPTION_CONFIRMED;

    SCOPED_BUF why = {};
    enum key_use use = store_key_examine(master, &why);
    if (use == KEY_USE_POSSIBLE)
        return ENCRYPTION_CONFIRMED;
    if (use == KEY_USE_UNKNOWN)
        return ENCRYPTION_UNKNOWN;
    return master->config->allow_unencrypted ? ENCRYPTION_IGNORED : ENCRYPTION_REFUSED;
}

/* Responds with the description of `account`, including its permissions for `prefix`. `account` is
 * NULL if the request may do everything, such as one that is signed with the cluster secret. */
static void describe(const struct master *master, struct http_request *req,
                     const struct account *account, const char *prefix)
{
    SCOPED_BUF out = {}, prefixes = {};
    char url[ADDRESS_URL_SIZE];
    struct account *anonymous;
    bool named = account && !account_is_anonymous(account);
    bool has_policies = account_has_policies(account);

    struct http_head head = *http_request_head(req);
    head.query_len = 0; /* A condition must not take this request's "prefix" for a listing's. */
    const struct access sender = {
        .account = account, .head = &head, .native = true, .peer = client_address(req)};

    if (has_policies)
        add_folders(&prefixes, &sender);
    else if (account)
        add_prefixes(&prefixes, &sender, account);

    if (named && !has_policies && credentials_find(master->credentials, NULL, &anonymous)) {
        add_prefixes(&prefixes, &sender, anonymous);
        account_release(anonymous);
    }

    struct account_report report = {
        .has_policies = has_policies,
        .admin = account_may(account, RIGHT_ADMIN, "/", 1),
        .keys = master->credentials && account_may(account, RIGHT_KEYS, "/", 1),
        .overwrite = master->config->overwrite,
        .encryption = encryption_of(master),
        .s3 = s3_public_url(url, master->config, req),
        .has_s3_direct = master->config->s3_url && account_may(account, RIGHT_READ, "/", 1),
        .s3_direct = url,
        .has_name = named,
        .name = named ? account_name(account) : "",
        .expires_ms = named ? account_expires_ms(account) : 0};

    report.may = permissions_for(&report.memory, &sender, prefix);

    size_t count = 0;
    for (const char *at = NULL; (at = strings_next(&prefixes, at));)
        count++;
    report.prefixes = wire_allocate(&report.memory, count, sizeof *report.prefixes);
    for (const char *at = NULL; (at = strings_next(&prefixes, at));)
        report.prefixes[report.prefix_count++] = permissions_for(&report.memory, &sender, at);

    account_report_write(&out, &report);
    wire_memory_free(&report.memory);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &out);
}

struct inquiry {
    struct worker *worker;
    struct http_request *req;
};

/* Checks the request's signature, and responds with the account's description. Takes over
 * `inquiry`. If this master's index may still lack the account, `retry` is called later instead
 * (accounts_catch_up()). It is NULL for the second and last attempt. */
static void respond(struct inquiry *inquiry, void (*retry)(void *inquiry))
{
    struct worker *worker = inquiry->worker;
    struct http_request *req = inquiry->req;
    const struct http_head *head = http_request_head(req);
    const struct signature_context context = {.now_ms = loop_wall_ms(),
                                              .basic = http_request_is_private(req)};
    struct signer signer = {};
    char prefix[KEY_CAPACITY + 1];
    long len = key_query(head->query, head->query_len, "prefix", prefix, sizeof prefix);

    enum status st = secret_has_signed(head)
                         ? ST_OK
                         : signature_check(worker->master->credentials, head, &context, &signer);

    if (retry && accounts_catch_up(worker, st, retry, inquiry))
        return;
    free(inquiry);

    if (st)
        http_reply_status(req, st, NULL);
    else if (len < -1)
        http_reply_status(req, ST_BAD_REQUEST, "the prefix is too long or has a malformed escape");
    else
        describe(worker->master, req, signer.account, len > 0 ? prefix : "/");
    account_release(signer.account);
}

static void respond_finally(void *inquiry)
{
    respond(inquiry, NULL);
}

void account_start(struct worker *worker, struct http_request *req)
{
    struct inquiry *inquiry = xmalloc(sizeof *inquiry);
    *inquiry = (struct inquiry){worker, req};
    respond(inquiry, respond_finally);
}
