/* Forwards or redirects a native request to another master; see pass_on.h. */
#include "master/api/pass_on.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_request.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/client_address.h"
#include "master/http/forward.h"
#include "master/http/input.h"
#include "master/http/request_log.h"
#include "master/objects/shard_client.h"
#include "master/shards/route.h"

enum { HANDOVER_MS = 3000 }; /* See forward_endpoint.handover_ms. */

/* --- Deciding --- */

enum passing pass_on_decide(const struct passing_facts *facts)
{
    if (!facts->changes_key || facts->asks_for_redirect)
        return PASS_BY_REDIRECT;

    /* Two masters may each take the other for the right one. */
    if (facts->hops >= SHARD_RPC_HOPS)
        return PASS_NOT_AGAIN;
    if (facts->can_speak_for_client)
        return PASS_BY_FORWARDING;
    return facts->has_body ? PASS_NOT_ANONYMOUSLY : PASS_BY_REDIRECT;
}

/* A POST without a body changes no key. With it, the larder command finds a key's shard. */
static bool changes_key(const struct http_head *head)
{
    if (request_log_is_read(head) || key_is_admin(head->path, head->path_len))
        return false;
    return head->method != HTTP_POST || http_head_has_body(head);
}

/* Without a ticket, the next master would see an anonymous request. Without the client's address,
 * it would apply policies to the address of this master. */
static bool can_speak_for_client(const struct config *config, const struct http_request *req)
{
    return !config->credentials || (secret_is_set() && client_address(req));
}

/* A program that has the cluster secret sends its whole body again after a redirect, and then stays
 * with the right master. With --relay, it may be unable to reach that master. */
static bool asks_for_redirect(const struct config *config, const struct http_request *req)
{
    if (http_request_has(req, REDIRECT_PARAMETER))
        return true;
    return !config->relay && http_request_body_length(req) >= 0 &&
           secret_has_signed(http_request_head(req));
}

static unsigned hops_of(const struct http_request *req)
{
    const char *text = http_request_header(req, HEADER_FORWARDED);
    uint64_t hops = 0;
    if (text && !input_is_number(text, &hops))
        return SHARD_RPC_HOPS;
    return hops < SHARD_RPC_HOPS ? (unsigned)hops : SHARD_RPC_HOPS;
}

static enum passing decide(const struct worker *worker, const struct http_request *req)
{
    return pass_on_decide(&(struct passing_facts){
        .changes_key = changes_key(http_request_head(req)),
        .has_body = http_request_has_body(req),
        .asks_for_redirect = asks_for_redirect(worker->master->config, req),
        .can_speak_for_client = can_speak_for_client(worker->master->config, req),
        .hops = hops_of(req)});
}

/* --- Forwarding --- */

/* Returns whether a header of a request or a response concerns only one connection, or is meant for
 * the master that the client has contacted, or is added by that master. */
static bool stays_behind(const char *name)
{
    static const char *const names[] = {"Authorization",
                                        "Connection",
                                        "Content-Length",
                                        "Cookie",
                                        "Date",
                                        "Expect",
                                        "Host",
                                        "Keep-Alive",
                                        HEADER_BROWSER,
                                        HEADER_BROWSER_PROOF,
                                        HEADER_FORWARDED,
                                        HEADER_REQUEST_ID,
                                        HEADER_SHARD,
                                        HEADER_SIGNATURE,
                                        "Origin",
                                        "Server",
                                        "TE",
                                        "Transfer-Encoding",
                                        "Upgrade",
                                        "Vary",
                                        "X-Forwarded-For"};

    for (size_t i = 0; i < countof(names); i++)
        if (!strcasecmp(name, names[i]))
            return true;
    return false;
}

/* Adds the client's address to the headers in `lines`. The next master needs it for its access log,
 * and for the policy of a copy's source. Returns false if the address cannot be signed. */
static bool name_client(const struct http_request *req, const struct buf *url, struct buf *lines)
{
    const char *client = client_address(req), *query = strchr(buf_text(url), '?');
    if (!client)
        return true;

    struct http_head head = *http_request_head(req);
    head.query = query ? query + 1 : "";
    head.query_len = strlen(head.query);
    return secret_add_browser(lines, &head, client);
}

static bool describe_forward(const struct forward *forward, struct buf *url, struct buf *lines)
{
    const struct http_head *head = http_request_head(forward->req);
    if (!route_url(forward->worker, forward->req, forward->address, url))
        return false;

    for (size_t i = 0; i < head->header_count; i++)
        if (!stays_behind(head->headers[i].name))
            buf_addf(lines, "%s: %s\r\n", head->headers[i].name, head->headers[i].value);
    if (!name_client(forward->req, url, lines))
        return false;
    buf_addf(lines, HEADER_FORWARDED ": %u", hops_of(forward->req) + 1);
    return true;
}

static void copy_header(void *req, const char *name, const char *value)
{
    if (!stays_behind(name))
        http_reply_header(req, name, value);
}

static void responded(struct forward *forward, struct http_call *call)
{
    /* Part of the body is gone, so the client must not follow a redirect. */
    if (http_call_status(call) == 307 && http_request_has_body(forward->req)) {
        forward_give_up(forward, "no longer has this key", "try again");
        return;
    }

    request_log_note_forwarded(forward->req, forward->address);
    http_call_each_header(call, copy_header, forward->req);
    http_reply(forward->req, http_call_status(call), forward->response.data, forward->response.len);

    forward_clear(forward);
    free(forward);
}

static void failed(void *arg, enum status st, const char *why)
{
    struct forward *forward = arg;
    http_reply_status(forward->req, st, why);
    forward_clear(forward);
    free(forward);
}

/* Sends an authorized change to `address`, and responds with that master's response. This master
 * follows its own redirect on the client's behalf, so the request has a ticket and no signature. */
static void start_forward(struct worker *worker, struct http_request *req, unsigned shard,
                          const char *address)
{
    static const struct forward_endpoint endpoint = {.describe = describe_forward,
                                                     .responded = responded,
                                                     .failed = failed,
                                                     .no_signing = true,
                                                     .handover_ms = HANDOVER_MS};
    struct forward *forward = xmalloc(sizeof *forward);
    *forward = (struct forward){
        .endpoint = &endpoint, .arg = forward, .worker = worker, .req = req, .shard = shard};
    (void)snprintf(forward->address, sizeof forward->address, "%s", address);
    forward_start_eager(forward);
}

/* --- Entry points --- */

static void refuse_anonymous(struct http_request *req, const char *address)
{
    SCOPED_BUF why = {};
    buf_addf(&why, "this master cannot forward the upload to %s, because %s", address,
             secret_is_set() ? "a proxy has sent a malformed X-Forwarded-For. Correct the proxy"
                             : "it has no cluster secret. Start all masters with --secret FILE");
    buf_adds(&why, ", or send the upload to that address");
    http_reply_status(req, ST_NOT_LEADER, why.data);
}

/* `shard` is 0 if `address` is that of this shard's leader. */
static void pass_on(struct worker *worker, struct http_request *req, unsigned shard,
                    const char *address)
{
    switch (decide(worker, req)) {
    case PASS_BY_FORWARDING:
        start_forward(worker, req, shard, address);
        break;
    case PASS_BY_REDIRECT:
        route_to_master(worker, req, address);
        break;
    case PASS_NOT_ANONYMOUSLY:
        refuse_anonymous(req, address);
        break;
    case PASS_NOT_AGAIN:
        http_reply_status(req, ST_NOT_LEADER,
                          "the masters do not agree yet on who handles this key; try again");
        break;
    }
}

void pass_on_to_shard(struct worker *worker, struct http_request *req, unsigned shard)
{
    char address[SHARD_ADDRESS];
    if (route_find_address(worker, req, shard, address))
        pass_on(worker, req, shard, address);
}

/* Returns the other shard to which a follower may forward the request directly, or 0. A removed
 * shard leaves that to its leader, which refuses clients. */
static unsigned other_shard(const struct worker *worker, const struct http_request *req)
{
    struct shards *shards = worker->master->shards;
    const struct http_head *head = http_request_head(req);
    struct key key;
    if (!shards_active(shards) || shards_refuse_clients(shards))
        return 0;
    if (hops_of(req) || key_from_path(&key, head->path, head->path_len))
        return 0;

    unsigned shard = shards_other(shards, &key);
    return shard && decide(worker, req) == PASS_BY_FORWARDING ? shard : 0;
}

void pass_on_to_leader(struct worker *worker, struct http_request *req, const char *leader)
{
    unsigned shard = other_shard(worker, req);
    if (shard)
        pass_on_to_shard(worker, req, shard);
    else
        pass_on(worker, req, 0, leader);
}
