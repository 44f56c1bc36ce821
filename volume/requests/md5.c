/*
 * Handles POST with the header Larder-MD5, which completes an object whose MD5 is pending
 * (late_md5.h). The header is either "compute", or the MD5 that another replica has computed.
 *
 *   md5_open    (on the pool) Opens the object and checks its digest.
 *   md5_step    (on the pool) Hashes a few more megabytes, and finally stores the MD5.
 *   md5_next    Repeats md5_step, or sends the response.
 *
 * The computation is a backfill, so concurrent requests share it, and its MD5 counts only if the
 * same bytes match the block digest.
 *
 * The computation continues if the client disconnects. Larder-Digest is optional with "compute".
 * The response is 200 once the MD5 is durable, with Content-MD5, and with Larder-Digest if the MD5
 * was ever pending. The errors are:
 *
 * - 403 if the sender supplies an MD5 but is not a known master.
 * - 404 if the file is missing.
 * - 409 if it has neither an MD5 nor a digest.
 * - 422 if it is corrupt, or has a different digest or MD5.
 */
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/loop.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "volume/masters/access_list.h"
#include "volume/objects/backfill.h"
#include "volume/objects/late_md5.h"
#include "volume/requests/flow.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

enum { WAIT_STEP_MS = 10 }; /* The polling interval while another request is hashing. */

struct md5_request {
    struct flow flow;
    struct store_object object;        /* The flow must close object.fd unless it is -1. */
    char md5[MD5_HEX + 1];             /* The MD5, or "" while it is unknown. */
    char digest[BLOCK_DIGEST_HEX + 1]; /* The digest from the request, and later from the file. */
    struct backfill *backfill;
    enum check_result check; /* The result of the last step. */
    struct loop_timer *retry;
};

static void md5_next(void *arg);

/* Has the scrub examine the object, which seems to be corrupt. */
static void report(const struct flow *flow)
{
    scrub_suspect(flow->service->scrub, flow->op.subvolume, flow->op.file);
}

static void md5_step(void *arg)
{
    struct md5_request *request = arg;
    struct flow *flow = &request->flow;
    request->check = backfill_step(request->backfill, &flow->op, &request->object);
    if (request->check == CHECK_GOOD) {
        memcpy(request->md5, backfill_md5(request->backfill), sizeof request->md5);
        flow->result = late_md5_store(&flow->op, request->digest, request->md5);
    } else if (request->check != CHECK_AGAIN && request->check != CHECK_WAIT) {
        flow->result = check_status(request->check);
        if (request->check != CHECK_FAILED)
            report(flow);
    }
}

/* Stores the MD5 if it is known, and otherwise prepares its computation. */
static enum status begin(struct md5_request *request)
{
    const struct flow *flow = &request->flow;
    const struct store_attributes *attributes = &request->object.attributes;
    char digest[BLOCK_DIGEST_HEX + 1];
    enum status st = late_md5_read_digest(&flow->op, &request->object, digest);
    if (st)
        return st;

    if (attributes->malformed)
        report(flow);
    bool has_other_digest = digest[0] && request->digest[0] && strcmp(digest, request->digest) != 0;
    if (attributes->malformed || has_other_digest)
        return ST_DIGEST;

    memcpy(request->digest, digest, sizeof digest);
    if (!request->md5[0])
        memcpy(request->md5, attributes->md5, sizeof request->md5);
    if (request->md5[0])
        return late_md5_store(&flow->op, digest, request->md5);

    if (!digest[0])
        return ST_CONFLICT;
    request->backfill = backfill_join(flow->service->backfills, &request->object);
    request->check = CHECK_AGAIN;
    return request->backfill ? ST_OK : ST_INTERNAL;
}

/* If there is a cluster secret, routes.c has already authenticated the request. */
static bool is_from_master(const struct flow *flow)
{
    struct access_list *masters = flow->service->masters;
    const char *peer = http_request_peer(flow->req);
    return secret_is_set() || access_list_contains(masters, peer) ||
           access_list_resolve_peer(masters, peer);
}

static void md5_open(void *arg)
{
    struct md5_request *request = arg;
    struct flow *flow = &request->flow;
    /* A wrong MD5 would make an intact object look corrupt, so only a master may supply one. */
    if (request->md5[0] && !is_from_master(flow))
        flow->result = ST_FORBIDDEN;
    else
        flow->result = store_open(&flow->op, &request->object);

    if (request->object.corrupt)
        report(flow);
    if (flow->result)
        request->object.fd = -1;
    else
        flow->result = begin(request);
}

static const char *explain(enum status st)
{
    switch (st) {
    case ST_BAD_REQUEST:
        return HEADER_MD5 " must be 'compute' or an MD5, an MD5 needs " HEADER_DIGEST
                          ", and the request must have no body";
    case ST_FORBIDDEN:
        return "only a master may supply an MD5; send '" HEADER_MD5 ": compute' instead";
    case ST_CONFLICT:
        return "this path is not an object with an MD5 or a block digest";
    case ST_DIGEST:
        return "the object is corrupt, or does not have the digest or MD5 in the request";
    default:
        return NULL;
    }
}

static void respond(struct md5_request *request)
{
    struct http_request *req = request->flow.req;
    if (request->flow.result) {
        http_reply_status(req, request->flow.result, explain(request->flow.result));
    } else {
        http_reply_header(req, "Content-MD5", request->md5);
        if (request->digest[0])
            http_reply_header(req, HEADER_DIGEST, request->digest);
        http_reply(req, 200, NULL, 0);
    }

    if (request->object.fd >= 0)
        (void)close(request->object.fd);
    backfill_leave(request->backfill);
    loop_timer_free(request->retry);
    flow_free(&request->flow);
}

static void step_again(void *arg)
{
    struct md5_request *request = arg;
    flow_continue(&request->flow, md5_step, md5_next);
}

static void md5_next(void *arg)
{
    struct md5_request *request = arg;
    if (request->flow.result || request->check == CHECK_GOOD)
        respond(request);
    else if (request->check == CHECK_WAIT)
        loop_timer_set(request->retry, WAIT_STEP_MS);
    else
        step_again(request);
}

/* A digest has as many hexadecimal digits as an MD5, so both are parsed in the same way. */
static bool parse_hash(const char *text, char hex[MD5_HEX + 1])
{
    return strlen(text) == MD5_HEX && !md5_parse(text, hex);
}

static enum status parse_request(struct md5_request *request)
{
    const struct http_request *req = request->flow.req;
    const char *md5 = http_request_header(req, HEADER_MD5);
    const char *digest = http_request_header(req, HEADER_DIGEST);

    if (http_request_has_body(req) || (digest && !parse_hash(digest, request->digest)))
        return ST_BAD_REQUEST;
    if (!strcasecmp(md5, "compute"))
        return ST_OK;
    return digest && parse_hash(md5, request->md5) ? ST_OK : ST_BAD_REQUEST;
}

void md5_request_start(struct service *service, struct http_request *req, struct path *path)
{
    struct md5_request *request = flow_new(sizeof *request, service, req, path);
    request->object.fd = -1;
    request->retry = loop_timer_new(http_request_loop(req), step_again, request);
    enum status st = parse_request(request);
    if (!st)
        st = flow_admit(&request->flow, SUBVOLUME_READ, 0);
    flow_run(&request->flow, st, md5_open, md5_next);
}
