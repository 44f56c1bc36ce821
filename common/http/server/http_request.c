/*
 * Gives handlers access to a request and its body. The body is not read until the handler asks for
 * it, and then goes to the handler's sink. After the response, the sink is not called again. The
 * rest of the body is then discarded, or the connection is closed.
 *
 * A sink may respond to the request from within `data` or `end`. So the state of the request must
 * be read again after every call of the sink.
 */
#include "common/http/server/http_request.h"

#include <assert.h>
#include <poll.h>
#include <string.h>

#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_conn.h"
#include "common/http/server/own_users.h"

/* At most this much of an unread body is discarded in order to keep the connection open. */
enum { DROP_MAX = 1024 * 1024 };

enum http_method http_request_method(const struct http_request *req)
{
    return req->head.method;
}

const char *http_request_method_name(const struct http_request *req)
{
    return req->head.method_name;
}

const char *http_request_path(const struct http_request *req, size_t *len)
{
    *len = req->head.path_len;
    return req->head.path;
}

const char *http_request_query(const struct http_request *req, size_t *len)
{
    *len = req->head.query_len;
    return req->head.query;
}

bool http_request_has(const struct http_request *req, const char *name)
{
    return key_query_has(req->head.query, req->head.query_len, name);
}

const char *http_request_header(const struct http_request *req, const char *name)
{
    return http_head_header(&req->head, name);
}

const struct http_head *http_request_head(const struct http_request *req)
{
    return &req->head;
}

const char *http_request_id(const struct http_request *req)
{
    return req->id;
}

const char *http_request_peer(const struct http_request *req)
{
    return req->client[0] ? req->client : req->conn->peer;
}

const char *http_request_neighbor(const struct http_request *req)
{
    return req->conn->peer;
}

bool http_request_has_hung_up(const struct http_request *req)
{
    struct pollfd socket = {.fd = req->conn->socket, .events = POLLRDHUP};
    return socket.fd < 0 || poll(&socket, 1, 0) > 0;
}

struct http_trace *http_request_trace(struct http_request *req)
{
    return &req->trace;
}

bool http_request_hides_client(const struct http_request *req)
{
    return req->hides_client;
}

/* `peer` is "IPV4:PORT" or "[IPV6]:PORT". An IPv6 socket shows an IPv4 client as "::ffff:IPV4". */
static bool peer_is_loopback(const char *peer)
{
    static const char mapped[] = "::ffff:";
    struct address address;
    if (address_parse_listener(&address, peer))
        return false;
    bool is_mapped = strncmp(address.host, mapped, strlen(mapped)) == 0;
    return address_is_loopback(is_mapped ? address.host + strlen(mapped) : address.host);
}

bool http_request_is_private(const struct http_request *req)
{
    /* A TLS server passes no unencrypted request to a handler. */
    return url_scheme_is_tls() || peer_is_loopback(req->conn->peer);
}

bool http_request_has_private_client(const struct http_request *req)
{
    const char *scheme = http_proxies_find_scheme(req->conn->peer, &req->head);
    return scheme ? !strcasecmp(scheme, "https") : http_request_is_private(req);
}

bool http_request_is_from_stranger(const struct http_request *req)
{
    return req->conn->is_from_stranger;
}

struct loop *http_request_loop(const struct http_request *req)
{
    return req->conn->server->options.loop;
}

bool http_request_has_body(const struct http_request *req)
{
    return http_head_has_body(&req->head);
}

bool http_request_no_length(const struct http_request *req)
{
    return !req->head.has_length && !req->head.chunked;
}

int64_t http_request_body_length(const struct http_request *req)
{
    return req->head.chunked ? -1 : (int64_t)req->head.length;
}

uint64_t http_request_started_ms(const struct http_request *req)
{
    return req->started_ms;
}

bool http_request_is_embedded(const struct http_request *req)
{
    return http_conn_is_embedded(req->conn);
}

/* --- The body --- */

void http_body_begin(struct http_request *req)
{
    req->body = http_head_has_body(&req->head) ? HTTP_BODY_HELD : HTTP_BODY_DONE;
    req->left = req->head.length;
    http_chunk_init(&req->chunk);
    req->dropped = 0;
    req->pause_ms = 0;

    /* A client that asked for 100 Continue counts as waiting for it, unless it has begun to send
     * the body. This holds even if the body is empty, because botocore waits in that case too. If
     * botocore gets no 100, it misreads the next response on the connection. */
    req->awaits_continue = req->head.expects_continue && !req->conn->len;
}

void http_request_read_body(struct http_request *req, const struct http_body_sink *sink, void *arg)
{
    req->sink = sink;
    req->sink_arg = arg;
    req->space = NULL;
    req->body = HTTP_BODY_READING;

    /* Once the response has started, the client would mistake a 100 Continue for part of it. */
    if (req->awaits_continue && !req->started && req->conn->socket >= 0)
        buf_adds(&req->conn->out.text, "HTTP/1.1 100 Continue\r\n\r\n");
    req->awaits_continue = false;
    req->conn->since = loop_coarse_ms();
    http_conn_wake(req->conn);
}

void http_request_offer_space(struct http_request *req, char *(*space)(void *arg, size_t *len))
{
    req->space = space;
}

void http_request_allow_pause(struct http_request *req, unsigned ms)
{
    if (ms > req->pause_ms)
        req->pause_ms = ms;
}

/* The timeout starts again, because the client is not to blame for the time in which the sink was
 * full. */
void http_request_resume_body(struct http_request *req)
{
    if (req->body != HTTP_BODY_FULL)
        return;
    req->body = HTTP_BODY_READING;
    req->conn->since = loop_coarse_ms();
    http_conn_wake(req->conn);
}

/* Finds the next piece of the body in the input. The piece never extends into the next request. */
static enum http_chunk_result next_piece(struct http_request *req, const char **data, size_t *len)
{
    struct http_conn *conn = req->conn;
    if (req->head.chunked) {
        size_t used;
        enum http_chunk_result result =
            http_chunk_next(&req->chunk, conn->input, conn->len, &used, data, len);
        http_conn_consume(conn, used);
        return result;
    }

    *data = conn->input;
    *len = conn->len < req->left ? conn->len : (size_t)req->left;
    if (!req->left)
        return HTTP_CHUNK_END;
    return *len ? HTTP_CHUNK_DATA : HTTP_CHUNK_MORE;
}

/* Passes a piece of the body to the sink, or discards it if the response is complete. */
static void deliver(struct http_request *req, const char *data, size_t len)
{
    size_t taken = len;
    if (req->conn->phase == HTTP_PHASE_REQUEST) {
        taken = req->sink->data(req->sink_arg, data, len);
        assert(taken <= len);
        req->trace.received += taken;
        if (taken < len && req->conn->phase == HTTP_PHASE_REQUEST)
            req->body = HTTP_BODY_FULL;
    } else {
        req->dropped += len;
        if (req->dropped > DROP_MAX)
            http_body_end(req, ST_TOO_LARGE);
    }

    http_conn_consume(req->conn, taken);
    if (req->head.chunked)
        http_chunk_consume(&req->chunk, taken);
    else
        req->left -= taken;
}

bool http_body_step(struct http_request *req)
{
    bool moved = false;
    while (req->body == HTTP_BODY_READING) {
        const char *data;
        size_t len;
        enum http_chunk_result result = next_piece(req, &data, &len);
        if (result == HTTP_CHUNK_MORE && !req->conn->eof)
            return moved;

        moved = true;
        if (result == HTTP_CHUNK_DATA)
            deliver(req, data, len);
        else if (result == HTTP_CHUNK_END && req->head.chunked && req->chunk.has_digest)
            /* The body is refused, because a digest in a trailer arrives too late to be
             * verified. */
            http_body_end(req, ST_CHECKSUM);
        else if (result == HTTP_CHUNK_END)
            http_body_end(req, ST_OK);
        else
            http_body_end(req, result == HTTP_CHUNK_BAD ? ST_BAD_REQUEST : ST_CLOSED);
    }
    return moved;
}

void http_body_end(struct http_request *req, enum status st)
{
    req->body = st ? HTTP_BODY_BROKEN : HTTP_BODY_DONE;
    if (req->conn->phase == HTTP_PHASE_REQUEST)
        req->sink->end(req->sink_arg, st);
    else if (st)
        req->closes = true;
}

/* The connection is closed if the client is waiting for 100 Continue, because the body may then
 * never arrive. It is also closed if the rest of the body is large, so that the client stops
 * sending. */
void http_body_abandon(struct http_request *req)
{
    req->closes |= req->awaits_continue;
    if (req->body == HTTP_BODY_DONE)
        return;
    req->closes |= req->body == HTTP_BODY_BROKEN || (!req->head.chunked && req->left > DROP_MAX);
    req->body = req->closes ? HTTP_BODY_BROKEN : HTTP_BODY_READING;
}
