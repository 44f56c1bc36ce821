/*
 * The part of the HTTP client that callers see. It writes the request headers itself, so that the
 * headers that are signed are exactly those that libcurl sends. http_call.h lists the other parts.
 */
#include "common/http/client/http_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/planted.h"
#include "common/http/client/http_call.h"
#include "common/http/client/http_signing.h"
#include "common/http/http_tls.h"
#include "common/protocol/headers.h"

/* The limit for a stored response body. The longest response that a caller needs in one piece is
 * the health report of a volume server with 4,096 disks. */
enum { BODY_MAX = 1024 * 1024 + 64 * 1024 };
enum { USUAL_REQUEST_SIZE = 500 };

struct http_client *http_client_new(struct loop *loop, unsigned max_idle)
{
    struct http_client *client = xcalloc(1, sizeof *client);
    client->loop = loop;
    client->transfers = http_transfers_new(loop, max_idle);
    if (client->transfers)
        return client;
    free(client);
    return NULL;
}

void http_client_free(struct http_client *client)
{
    if (!client)
        return;
    http_batches_free(client);

    struct http_call *next;
    for (struct http_call *call = LIST_FIRST(&client->calls); call; call = next) {
        next = LIST_NEXT(call, entry);
        http_call_cancel(call);
    }

    http_transfers_free(client->transfers);
    free(client);
}

/* --- Starting a call --- */

/* Copies the scheme and authority of the URL, which are validated later, and returns the rest.
 * Returns NULL if the URL is not HTTP, or has a character that would break the request line. */
static const char *split_url(const char *url, char origin[HTTP_ORIGIN_SIZE])
{
    size_t scheme = 0;
    if (strncmp(url, "http://", 7) == 0)
        scheme = 7;
    else if (strncmp(url, "https://", 8) == 0)
        scheme = 8;

    size_t len = scheme + strcspn(url + scheme, "/?#");
    if (!scheme || len >= HTTP_ORIGIN_SIZE)
        return NULL;
    for (const char *at = url; *at; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7f)
            return NULL;

    *(char *)mempcpy(origin, url, len) = '\0';
    return url + len;
}

static void write_request(struct http_call *call, const char *target)
{
    const struct http_call_spec *spec = &call->spec;
    struct buf *request = &call->request;
    buf_reserve(request, USUAL_REQUEST_SIZE);
    buf_adds(request, spec->method);
    buf_adds(request, *target == '/' ? " " : " /");
    buf_adds(request, target);
    buf_adds(request, " HTTP/1.1\r\nHost: ");
    buf_adds(request, strchr(call->origin, '/') + 2);

    for (size_t i = 0; spec->headers && spec->headers[i]; i++) {
        buf_adds(request, "\r\n");
        buf_adds(request, spec->headers[i]);
    }
    if (spec->has_body && spec->body_length < 0) {
        buf_adds(request, "\r\nTransfer-Encoding: chunked");
    } else if (spec->has_body) {
        buf_adds(request, "\r\nContent-Length: ");
        buf_add_number(request, (uint64_t)spec->body_length);
    }
    buf_adds(request, "\r\n\r\n");

    if (!spec->no_signing && !http_signing_apply(request)) {
        call->signing_failed = true;
        (void)snprintf(call->why, sizeof call->why, "the request could not be signed");
    }
}

struct http_call *http_call_start(struct http_client *client, const struct http_call_spec *spec)
{
    struct http_call *call = xcalloc(1, sizeof *call);
    call->client = client;
    call->spec = *spec;
    call->repeatable =
        (http_is_harmless_to_repeat(spec) || planted("resend-changes")) && !streams_body(spec);
    LIST_INSERT_HEAD(&client->calls, call, entry);

    /* An invalid URL leaves the origin empty, so that the transfer later fails with
     * ST_BAD_REQUEST. */
    const char *target = split_url(spec->url, call->origin);
    if (target)
        write_request(call, target);

    bool may_batch = target && !call->signing_failed && spec->small && spec->batch_url;
    if (!may_batch || !http_batch_add(call, spec->batch_url))
        http_transfer_start(call);
    return call;
}

void http_call_resume(struct http_call *call)
{
    if (call->transfer)
        http_transfer_resume(call->transfer);
}

/* --- Ending a call --- */

bool http_call_is_rejected(struct http_call *call)
{
    int status = call->response.status;
    const char *refusal = status == 403 ? http_call_header(call, HEADER_REFUSED) : NULL;
    bool wants_tls = status == 400 && http_call_header(call, HEADER_TLS);
    if (refusal) {
        call->fault = HTTP_FAULT_SIGNATURE;
        (void)snprintf(call->why, sizeof call->why, HTTP_REFUSED_FAULT "%s", refusal);
    } else if (wants_tls) {
        call->fault = HTTP_FAULT_TLS_ONLY;
        (void)snprintf(
            call->why, sizeof call->why,
            HTTP_TLS_FAULT
            "it speaks TLS only; use https://. Servers that connect to it need --tls-cert");
    }
    return refusal || wants_tls;
}

enum status http_call_deliver(struct http_call *call, const char *data, size_t len)
{
    struct buf *body = &call->response.body;
    if (!len || http_call_is_rejected(call))
        return ST_OK;
    if (call->spec.write)
        return call->spec.write(call->spec.arg, data, len) ? ST_OK : ST_CLOSED;

    buf_add(body, data, len < BODY_MAX - body->len ? len : BODY_MAX - body->len);
    return ST_OK;
}

void http_call_finish(struct http_call *call, enum status st)
{
    if (!st && http_call_is_rejected(call))
        st = ST_UNAVAILABLE;
    call->spec.done(call->spec.arg, call, st);
    http_call_cancel(call); /* Nothing is in progress any more, so this only frees the call. */
}

void http_call_cancel(struct http_call *call)
{
    if (call->batch)
        http_batch_remove(call);
    if (call->transfer)
        http_transfer_cancel(call->transfer);
    LIST_REMOVE(call, entry);
    buf_free(&call->request);
    http_response_free(&call->response);
    free(call);
}

/* --- Reading the response --- */

int http_call_status(const struct http_call *call)
{
    return call->response.status;
}

const char *http_call_header(const struct http_call *call, const char *name)
{
    return http_response_header(&call->response, name);
}

void http_call_each_header(const struct http_call *call,
                           void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    http_response_each_header(&call->response, fn, arg);
}

const char *http_call_body(const struct http_call *call, size_t *len)
{
    *len = call->response.body.len;
    return buf_text(&call->response.body);
}

void http_call_take_response(struct http_call *call, struct http_response *response)
{
    *response = call->response;
    call->response = (struct http_response){.status = 0};
}

const char *http_call_why(const struct http_call *call)
{
    return call->why;
}

enum http_fault http_call_fault(const struct http_call *call)
{
    /* A call without a recorded fault has simply got no connection. */
    return call->fault ? call->fault : HTTP_FAULT_UNREACHABLE;
}
