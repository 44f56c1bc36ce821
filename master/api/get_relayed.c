/*
 * Handles a native GET or HEAD from a client that cannot follow a redirect. http/relay.c does the
 * work, and this file supplies the headers and errors that are specific to the native API.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_request.h"
#include "common/protocol/encrypted_reads.h"
#include "common/store_key/masked_digests.h"
#include "master/api/api.h"
#include "master/api/edit_request.h"
#include "master/api/upload_key.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/cors.h"
#include "master/http/input.h"
#include "master/http/relay.h"
#include "master/objects/stored.h"
#include "master/shards/route.h"

/* Returns the version that ?versionId names, or VERSION_NONE if it is missing or invalid. */
static struct version_id version_of(const struct http_request *req)
{
    struct version_id id;
    return input_version(req, "versionId", &id) ? id : (struct version_id){VERSION_NONE, 0};
}

struct relayed_get {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    const struct client_key *store_key;
};

/* Ends a relay whose object has turned out not to need it, so that the request starts over. The
 * relay itself never fails with this status. */
#define NEEDS_REDIRECT ST_GONE

enum relaying { RELAY_NOTHING, RELAY_MEDIA, RELAY_ANYTHING };

/* A browser's player keeps using the URL to which it was redirected after its ticket has expired,
 * and then follows no further redirect. A tab gets a player too if the object is audio or video. */
static enum relaying relaying_for_browser(const struct http_request *req)
{
    const char *destination = http_request_header(req, "Sec-Fetch-Dest");
    if (!destination)
        return RELAY_NOTHING;
    if (!strcmp(destination, "video") || !strcmp(destination, "audio"))
        return RELAY_ANYTHING;

    bool is_page = !strcmp(destination, "document") || !strcmp(destination, "iframe");
    return is_page ? RELAY_MEDIA : RELAY_NOTHING;
}

/* A cross-origin request is always relayed, because after a redirect the browser would also need
 * CORS permission from the volume server. So is a read by version. */
static enum relaying relaying_of(const struct config *config, const struct http_request *req)
{
    if (http_request_has(req, "relay") || version_of(req).kind || cors_origin(config, req))
        return RELAY_ANYTHING;
    if (http_request_has(req, "redirect") || http_request_has(req, "avoid"))
        return RELAY_NOTHING;
    if (config->relay)
        return RELAY_ANYTHING;
    return config->secret ? relaying_for_browser(req) : RELAY_NOTHING;
}

bool relay_is_wanted(const struct config *config, const struct http_request *req)
{
    return relaying_of(config, req) != RELAY_NOTHING;
}

/* A HEAD may describe an object that has a client's key, but a GET cannot read it. */
static enum status refuse_encrypted(struct http_request *req, const struct stored *object)
{
    if (!meta_is_encrypted(&object->meta))
        return ST_OK;

    http_reply_headerf(req, HEADER_ENCRYPTED_SIZE, "%" PRIu64, object->meta.stored_size);
    return http_request_method(req) == HTTP_HEAD ? ST_OK : ST_NEEDS_KEY;
}

/* Ends the relaying of an object that is not to be relayed, or cannot be. */
static enum status check_object(void *arg, const struct stored *object, struct conditions *)
{
    struct relayed_get *get = arg;
    get->store_key = meta_store_key(&object->meta);
    if (meta_has_store_key(&object->meta))
        return store_key_verify(&object->meta, &object->key);

    bool relays_only_media = relaying_of(get->worker->master->config, get->req) == RELAY_MEDIA;
    if (relays_only_media && !stored_headers_is_media(object->meta.headers))
        return NEEDS_REDIRECT;
    return refuse_encrypted(get->req, object);
}

/* The native API accepts no encryption key from the client. */
static const struct client_key *key_of(void *get)
{
    return ((struct relayed_get *)get)->store_key;
}

/* Adds the object's version, MD5 and stored headers to the response. larder's internal headers and
 * the properties (properties.h) are left out. */
static void add_headers(void *arg, const struct stored *object, char *lines, int status)
{
    const struct relayed_get *get = arg;
    struct http_request *req = get->req;
    SCOPED_CLIENT_META shown = client_meta_of(&object->meta, object->rec.md5);
    if (object->version.kind || object->rec.naming == NAMING_VERSION)
        edit_request_add_version(req, (struct version_result){.id = stored_version(object)});
    if (status == 200 && shown.md5[0])
        http_reply_header(req, "Content-MD5", shown.md5);

    upload_key_confirm(req, get->store_key);
    if (get->store_key) {
        http_reply_headerf(req, HEADER_STORED_SIZE, "%" PRIu64, object->meta.stored_size);
        http_reply_header(req, HEADER_STORED_MD5, object->rec.md5);
    }

    for (const char *name, *text; stored_headers_next(&lines, &name, &text);) {
        bool is_public = stored_headers_accepts(name) && !properties_name(name) &&
                         strcmp(name, STORED_ENCRYPTED) != 0;
        if (is_public || !strcmp(name, "Content-Type"))
            http_reply_header(req, name, text);
    }
}

static void finished(void *arg, enum status st, const struct stored *object)
{
    struct relayed_get *get = arg;
    if (st == ST_NOT_FOUND && object->is_marker)
        edit_request_add_version(
            get->req, (struct version_result){.id = stored_version(object), .is_marker = true});

    /* get_start() redirects the client to --fallback if the key is missing. */
    bool has_fallback =
        st == ST_NOT_FOUND && !object->version.kind && get->worker->master->config->fallback_url[0];
    if (has_fallback || st == NEEDS_REDIRECT)
        route_by_key(get->worker, get->req, &get->key, get_start);
    else if (st == ST_UNAVAILABLE && store_key_why_missing(&object->meta))
        http_reply_status(get->req, st, store_key_why_missing(&object->meta));
    else if (st == ST_UNAVAILABLE)
        http_reply_status(get->req, st, stored_why_unavailable(object));
    else if (st)
        get_refuse(get->worker, get->req, st);
    free(get);
}

void get_relayed(struct worker *worker, struct http_request *req, const struct key *key)
{
    static const struct relay_endpoint endpoint = {.narrow = check_object,
                                                   .key = key_of,
                                                   .add_headers = add_headers,
                                                   .done = finished,
                                                   .asks_for_password = true,
                                                   .needs_md5 = true};

    struct relayed_get *get = xmalloc(sizeof *get);
    *get = (struct relayed_get){.worker = worker, .req = req, .key = *key};
    relay_start_eager(worker, req, key, version_of(req), &endpoint, get);
}
