/*
 * Handles a native GET or HEAD from a client that cannot follow a redirect. http/relay.c does the
 * work, and this file supplies the headers and errors that are specific to the native API.
 */
#include <stdlib.h>

#include "common/format/stored_headers.h"
#include "common/http/http_request.h"
#include "master/api/api.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/cors.h"
#include "master/http/relay.h"
#include "master/objects/stored.h"
#include "master/shards/route.h"

struct plain {
    struct worker *worker;
    struct http_request *req;
    struct key key;
};

/* A browser would have to be let in by the volumes, too. */
bool relay_is_wanted(const struct config *config, const struct http_request *req)
{
    return (config->relay && !http_request_has(req, "redirect") &&
            !http_request_has(req, "avoid")) ||
           http_request_has(req, "relay") || cors_origin(config, req);
}

static void plain_describe(void *arg, const struct stored *value, char *lines, int status)
{
    struct http_request *req = ((struct plain *)arg)->req;
    if (status == 200 && value->rec.md5[0])
        http_reply_header(req, "Content-MD5", value->rec.md5);
    for (const char *name, *text; stored_headers_next(&lines, &name, &text);)
        if (stored_headers_has(name) || !strcmp(name, "Content-Type"))
            http_reply_header(req, name, text);
}

static void plain_over(void *arg, enum status st)
{
    struct plain *plain = arg;
    if (st == ST_NOT_FOUND && plain->worker->master->config->fallback_url[0])
        route_by_key(plain->worker, plain->req, &plain->key, get_start);
    else if (st)
        get_refuse(plain->worker, plain->req, st);
    free(plain);
}

void get_relayed(struct worker *worker, struct http_request *req, const struct key *key)
{
    static const struct relay_endpoint door = {
        .describe = plain_describe, .over = plain_over, .asks_for_password = true};
    struct plain *plain = malloc(sizeof *plain);
    if (!plain) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    *plain = (struct plain){worker, req, *key};
    relay_start(worker, req, key, &door, plain);
}
