/* Asks a master for its store's ID and its S3 endpoints, and probes them. */
#include "tools/larder/offsite/store_endpoint.h"

#include <string.h>

#include "common/base/json.h"
#include "common/protocol/headers.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

#define LINEAGE_PATH OFFSITE_LINEAGE_PREFIX "?list&limit=1&lineage"

/* Tries each master, because a master that is cut off from the others responds with 503. */
bool offsite_fetch_store_id(struct client *client, char id[IDENTITY_SIZE + 1])
{
    enum status st;
    SCOPED_JSON *json = client_get_json(client, LINEAGE_PATH, &st);
    for (unsigned tries = 0;
         !json && st != ST_UNAVAILABLE && client_should_retry(client, st, &tries);) {
        client_skip_master(client);
        json = client_get_json(client, LINEAGE_PATH, &st);
    }

    if (!json) {
        client_explain(client, st, "identify the store", NULL);
        return false;
    }

    const struct json *shard = json_item(json_member(json, "lineage"), 0);
    if (json_copy_text(shard, "store", id, IDENTITY_SIZE + 1) && *id)
        return true;
    output_error("could not identify the store: %s sent an invalid response",
                 client_responder(client));
    return false;
}

/* The S3 endpoint of one master. The URL of `direct` is "" unless the store has an s3-url. */
struct endpoints {
    struct endpoint published, direct;
};

/* Checks that the master that responds belongs to the token's store, and finds its S3 endpoint. */
static bool find_endpoints(struct offsite_store *store, struct endpoints *found)
{
    char id[IDENTITY_SIZE + 1];
    if (!offsite_fetch_store_id(store->client, id))
        return false;
    if (strcmp(id, store->token.store) != 0) {
        output_error("%s belongs to another store than the token does. If the token's store was "
                     "lost, run 'larder offsite restore'",
                     client_responder(store->client));
        return false;
    }

    SCOPED_JSON *json =
        client_expect_json(store->client, ROUTE_ACCOUNT, "find the S3 endpoint", NULL);
    if (!json)
        return false;

    struct account_report account;
    account_report_read(&account, json);
    *found = (struct endpoints){store->s3, store->s3};
    if (endpoint_set_url(&found->direct, account.s3_direct))
        *found->direct.url = '\0';
    bool has_endpoint = !endpoint_set_url(&found->published, account.s3);
    wire_memory_free(&account.memory);

    if (!has_endpoint)
        output_error(
            "%s has no S3 endpoint, which the copy needs. Start that master with --s3 PORT",
            client_responder(store->client));
    return has_endpoint;
}

/* Returns the HTTP status of a read that demands one of these epochs, or 0 without a response. */
static int probe_epochs(const struct endpoint *endpoint, const char *epochs)
{
    SCOPED_BUF header = {};
    struct remote remote;
    buf_addf(&header, HEADER_IF_EPOCH ":%s\n", epochs);
    if (remote_open(&remote, endpoint))
        (void)remote_send(&remote, &(struct remote_request){.method = "HEAD",
                                                            .bucket = "larder-offsite",
                                                            .key = "probe",
                                                            .headers = buf_text(&header)});

    int status = remote.http;
    remote_close(&remote);
    return status;
}

/* Returns whether the endpoint responds, and belongs to the client's store. Behind a tunnel or a
 * container's ports, a master's own address may lead to another store. */
static bool leads_to_store(const struct endpoint *endpoint, struct client *client)
{
    SCOPED_BUF epochs = {};
    SCOPED_JSON *json = client_get_json(client, LINEAGE_PATH, NULL);
    const struct json *shards = json_member(json, "lineage");
    for (size_t i = 0; i < json_count(shards); i++)
        buf_addf(&epochs, " %s", string_member(json_item(shards, i), "epoch"));

    return epochs.len && probe_epochs(endpoint, " none") == 412 &&
           probe_epochs(endpoint, buf_text(&epochs)) == 404;
}

static bool has_tls(const struct endpoint *endpoint)
{
    return !strncmp(endpoint->url, "https:", strlen("https:"));
}

/* Prefers the master's own address, which does not depend on a proxy. But if only that proxy has
 * TLS, the objects must not cross the network without it. */
bool offsite_store_choose_endpoint(struct offsite_store *store)
{
    struct endpoints found;
    if (!find_endpoints(store, &found))
        return false;

    struct address direct;
    store->s3 = found.published;
    if (!*found.direct.url ||
        address_parse(&direct, found.direct.url, strlen(found.direct.url), ADDRESS_ANY_SCHEME))
        return true;

    bool loses_tls =
        has_tls(&found.published) && !has_tls(&found.direct) && !address_is_loopback(direct.host);
    if (!loses_tls && leads_to_store(&found.direct, store->client))
        store->s3 = found.direct;
    return true;
}

bool offsite_store_has_moved(struct offsite_store *store)
{
    struct endpoints now;
    return find_endpoints(store, &now) && strcmp(now.published.url, store->s3.url) != 0 &&
           strcmp(now.direct.url, store->s3.url) != 0;
}
