/* Makes presigned URLs, and asks the master about lasting links; see share.h. */
#include "tools/larder/api/share.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/access/signature.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/links.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/access_key.h"

#define NAME_ENDPOINT "with --endpoint or LARDER_S3_ENDPOINT"

static const char needs_access_key[] =
    ": a URL is signed with an access key, never with the cluster secret. Set LARDER_ACCESS_KEY "
    "and LARDER_SECRET_KEY, or use --credentials FILE; 'larder key add' creates an access key";
static const char no_bucket[] =
    ": S3 serves only keys of the form /BUCKET/NAME, and this key is in no bucket. Copy it into "
    "one with 'larder cp'";
static const char no_endpoint[] =
    ": this master has no S3 endpoint. Restart it with --s3 PORT, or name another master's "
    "endpoint " NAME_ENDPOINT;

static const char link_needs_keys[] =
    ": a link that has a name or lasts for more than 7 days needs an access key with the keys "
    "permission. Ask an administrator, or make a shorter link without a name";
static const char link_needs_credentials[] =
    ": the store has no access keys, so its URLs never expire and cannot be revoked. Make a link "
    "without a name and a lifetime, or add an access key with 'larder key add'";

static bool refuse(struct share *share, const char *why)
{
    buf_adds(&share->why, why);
    return false;
}

static bool fail(struct share *share, enum status st)
{
    client_why(share->client, st, &share->why);
    return false;
}

static bool check_object(struct share *share)
{
    char query[VERSIONS_QUERY];
    const struct key *key = share->key;
    enum status st =
        client_key_request(share->client, "HEAD", key,
                           share->version.kind ? versions_query(share->version, query) : "?relay");

    int http = st ? 0 : client_status(share->client);
    if (http == 404)
        return refuse(share, share->version.kind
                                 ? ": no object has this version ID; see 'larder ls --versions'"
                                 : ": there is no such object. A URL cannot share a folder");
    if (http == 403)
        return refuse(share, ": the access key may not read it, so the URL would not work");
    if (http != 200)
        return fail(share, st);

    if (client_header(share->client, HEADER_ENCRYPTED_SIZE))
        return fail(share, ST_NEEDS_KEY);
    if (!settings_is_in_bucket(key))
        return refuse(share, no_bucket);
    return true;
}

/* Sets `url` to the endpoint, and `host` to the Host header that a browser sends to it. That is in
 * lower case and has no default port. */
static bool begin_url(struct share *share, const char *endpoint, char host[ADDRESS_URL_SIZE])
{
    struct address address;
    const char *why = address_parse(&address, endpoint, strlen(endpoint), ADDRESS_ANY_SCHEME);
    bool tls = false;
    if (!why) {
        tls = *address.scheme ? !strcmp(address.scheme, "https") : url_scheme_is_tls();
        if (!tls && *address.scheme && strcmp(address.scheme, "http") != 0)
            why = "the scheme must be http or https";
    }
    if (why) {
        buf_addf(&share->why, ": the S3 endpoint is invalid: %s. Write it like https://HOST:PORT",
                 why);
        return false;
    }

    for (char *at = address.host; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    (void)address_format(host, ADDRESS_URL_SIZE, address.host, address.port);
    if (!address.port || address.port == (tls ? 443 : 80))
        *strrchr(host, ':') = 0;

    share->loopback = address_is_loopback(address.host) || address_is_wildcard(address.host);
    buf_addf(&share->url, "%s://%s", tls ? "https" : "http", host);
    return true;
}

/* Appends the key as a URL's path. The slashes next to "." and ".." are encoded, because browsers
 * and curl would otherwise remove those components. */
static void add_path(struct buf *path, const struct key *key)
{
    const char *name = key->bytes + 1;
    buf_addc(path, '/');
    bool after_dots = false;
    for (const char *at = name;; at++) {
        size_t len = strcspn(at, "/");
        bool dots = len && len <= 2 && strspn(at, ".") == len;
        if (at != name)
            buf_adds(path, dots || after_dots ? "%2F" : "/");
        key_encode(path, at, len);

        after_dots = dots;
        at += len;
        if (!*at)
            return;
    }
}

/* Lists the links if `change` is NULL. A change is not repeated, because that would add a second
 * link, or fail to find the revoked one. */
static bool call_master(struct client *client, const struct link_change *change,
                        struct link_list *list, struct buf *why)
{
    SCOPED_BUF body = {};
    struct accounts_call call = {.query = LINKS_QUERY, .is_repeatable = !change};
    if (change) {
        link_change_write(&body, change);
        call.body = &body;
    }

    return link_list_read(list, accounts_call(client, &call, why));
}

bool share_list(struct client *client, struct link_list *list, struct buf *why)
{
    return call_master(client, NULL, list, why);
}

bool share_revoke(struct client *client, const char *name, uint64_t expires_ms, struct buf *why)
{
    const struct link_change change = {
        .action = LINK_REVOKE, .name = name, .path = "", .version = "", .expires_ms = expires_ms};
    struct link_list none;
    bool is_revoked = call_master(client, &change, &none, why);
    wire_memory_free(&none.memory);
    return is_revoked;
}

bool share_is_lasting(const struct share *share)
{
    return share->name || share->seconds > SHARE_SECONDS_MAX;
}

bool share_follows_name(const struct share *share)
{
    /* Without versioning, each upload replaces the null version. */
    return share->version.kind == VERSION_NONE || share->version.kind == VERSION_NULL;
}

static bool make_lasting_link(struct share *share, const char *endpoint)
{
    char host[ADDRESS_URL_SIZE], id[VERSION_ID_TEXT];
    SCOPED_BUF path = {}, why = {};
    if (!begin_url(share, endpoint, host))
        return false;
    add_path(&path, share->key);

    const struct link_change change = {
        .action = LINK_ADD,
        .name = share->name ? share->name : "",
        .path = path.data,
        .version = share->version.kind ? version_id_text(share->version, id) : "",
        .seconds = share->seconds};
    struct link_list added;
    bool is_added = call_master(share->client, &change, &added, &why) && added.count == 1;
    if (is_added) {
        buf_adds(&share->url, added.links[0].target);
        buf_adds(&share->link_name, added.links[0].name);
        buf_adds(&share->creator, added.links[0].creator);
        share->expires_ms = added.links[0].expires_ms;
    } else {
        buf_addf(&share->why, ": %s", why.len ? why.data : "the master sent an invalid response");
    }
    wire_memory_free(&added.memory);

    return is_added;
}

/* Signs the URL, so that it expires no later than the access key. */
static bool sign_url(struct share *share, struct buf *target, const char *host,
                     const struct account_report *account)
{
    uint64_t now_s = loop_wall_ms() / 1000, end_s = now_s + share->seconds;
    share->ends_early = account->expires_ms && account->expires_ms / 1000 < end_s;
    if (share->ends_early)
        end_s = MAX(account->expires_ms / 1000, now_s + 1);

    share->expires_ms = end_s * 1000;
    return signature_presign(target, share->access_key, share->secret_key, share->session_token,
                             host, (unsigned)(end_s - now_s), now_s * 1000);
}

/* `account` is NULL if the URL needs no signature. */
static bool make_url(struct share *share, const char *endpoint,
                     const struct account_report *account)
{
    char host[ADDRESS_URL_SIZE], id[VERSION_ID_TEXT];
    if (!begin_url(share, endpoint, host))
        return false;

    SCOPED_BUF target = {};
    add_path(&target, share->key);
    if (share->version.kind)
        url_put_text(&target, "versionId", version_id_text(share->version, id));

    if (account && !sign_url(share, &target, host, account))
        return refuse(share, ": the URL could not be signed");

    buf_adds(&share->url, buf_text(&target));
    return true;
}

/* Returns NULL, or why the caller cannot make this kind of URL. */
static const char *check_caller(const struct share *share, const struct account_report *account,
                                bool is_open)
{
    if (!share_is_lasting(share))
        return is_open || share->access_key ? NULL : needs_access_key;

    if (account->keys)
        return NULL;
    return is_open ? link_needs_credentials : link_needs_keys;
}

/* Makes the URL, given the master's description of the caller. If a caller without a name is an
 * admin, the store has no credentials, and the URL needs no signature. */
static bool share_as(struct share *share, const struct account_report *account)
{
    bool is_open = !account->has_name && account->admin;

    const char *endpoint = share->endpoint ? share->endpoint : getenv("LARDER_S3_ENDPOINT");
    if (!endpoint || !*endpoint)
        endpoint = account->s3;

    const char *refusal = check_caller(share, account, is_open);
    if (refusal)
        return refuse(share, refusal);
    if (!endpoint || !*endpoint)
        return refuse(share, no_endpoint);

    if (!check_object(share))
        return false;
    if (share_is_lasting(share))
        return make_lasting_link(share, endpoint);
    return make_url(share, endpoint, is_open ? NULL : account);
}

bool share_make(struct share *share)
{
    if (!share->seconds || share->seconds > LINK_SECONDS_MAX)
        return refuse(share, ": a URL can be valid for 1 second to 10 years");

    if (!share->access_key && access_key_is_set()) {
        share->access_key = access_key_name();
        share->secret_key = access_key_secret();
    }

    enum status st;
    SCOPED_JSON *json = client_get_json(share->client, ROUTE_ACCOUNT, &st);
    int http = st ? 0 : client_status(share->client);

    /* Without an access key, a refusal continues too, so that share_as() explains what is
     * needed. */
    bool lacks_access_key = !share->access_key && (http == 401 || http == 403);
    if (http != 200 && !lacks_access_key)
        return fail(share, st);

    struct account_report account;
    account_report_read(&account, json);
    bool ok = share_as(share, &account);
    wire_memory_free(&account.memory);
    return ok;
}

void share_free(struct share *share)
{
    buf_free(&share->url);
    buf_free(&share->link_name);
    buf_free(&share->creator);
    buf_free(&share->why);
}
