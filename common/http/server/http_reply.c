/*
 * Writes and sends responses. A response is first written to the connection's output, and is sent
 * when the connection's state machine next runs. A handler can therefore respond from anywhere on
 * the loop, including from the connection's own callbacks.
 *
 * Output that the socket does not accept waits until the socket is writable. A file goes from the
 * page cache to the socket with sendfile(), unless OpenSSL has to encrypt it. sendfile() can block
 * on the disk if the data is not cached, but readahead keeps that wait short.
 */
#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/version.h"
#include "common/http/conditions.h"
#include "common/http/server/http_conn.h"
#include "common/protocol/headers.h"
#include "common/protocol/refusals.h"

enum {
    SENDFILE_MAX = 1024 * 1024, /* The most bytes in one call of sendfile(). */
    /* A flush stops after this many bytes, so that a fast client cannot monopolize the loop. */
    FLUSH_BUDGET = 4 * 1024 * 1024
};

/* --- Headers --- */

void http_reply_header(struct http_request *req, const char *name, const char *value)
{
    /* Values can come from keys and from clients, so a line break could inject a header. */
    if (strpbrk(value, "\r\n")) {
        log_event(LOG_ERROR, "http", "request=%s error=\"omitted %s: its value has a line break\"",
                  req->id, name);
        return;
    }

    size_t name_len = strlen(name);
    size_t value_len = strlen(value);
    char *at = buf_extend(&req->headers, name_len + 2 + value_len + 2);
    at = mempcpy(mempcpy(at, name, name_len), ": ", 2);
    (void)mempcpy(mempcpy(at, value, value_len), "\r\n", 2);
}

void http_reply_headerf(struct http_request *req, const char *name, const char *format, ...)
{
    char *text = NULL;
    va_list values;
    va_start(values, format);
    if (vasprintf(&text, format, values) < 0)
        out_of_memory();
    va_end(values);

    http_reply_header(req, name, text);
    free(text);
}

/* Returns whether the handler has added a header that begins with `line_start`. */
static bool has_header(const struct http_request *req, const char *line_start)
{
    const char *text = buf_text(&req->headers);
    const char *at = strstr(text, line_start);
    return at && (at == text || at[-1] == '\n');
}

const char *http_reply_find_header(const struct http_request *req, const char *name, size_t *len)
{
    const char *text = buf_text(&req->headers);
    size_t name_len = strlen(name);
    for (const char *at = text; (at = strstr(at, name)); at++)
        if ((at == text || at[-1] == '\n') && at[name_len] == ':') {
            *len = strcspn(at + name_len + 2, "\r");
            return at + name_len + 2;
        }
    return NULL;
}

/* --- Starting and finishing a response --- */

/* Returns the headers that follow the status line of every response, up to the value of
 * Larder-Request-Id. They are formatted once per second. The clock is time(), because it is five
 * times cheaper than a millisecond clock. */
static const char *common_headers(struct http_server *server)
{
    time_t now = time(NULL);
    if (now == server->common_time)
        return server->common;

    char date[DATE_SIZE];
    date_format(now, date);
    (void)snprintf(server->common, sizeof server->common,
                   "Server: %.40s/%s\r\nDate: %s\r\n" HEADER_REQUEST_ID ": ", server->options.name,
                   LARDER_VERSION, date);
    server->common_time = now;
    return server->common;
}

/* Returns whether responses with this status never have a body (RFC 9112, 6.3). */
static bool is_bodiless(int status)
{
    return status < 200 || status == 204 || status == 304;
}

/*
 * Writes the head of a response whose body has `length` bytes. If `length` is -1, the body is
 * chunked; for an HTTP/1.0 client, it ends when the connection closes. `complete` means that the
 * handler reads no more of the request body.
 *
 * Returns false if no body is to be sent, because the client is gone, the method is HEAD, or the
 * status allows none.
 *
 * This function avoids printf formats, because writing the head is most of the work for a redirect.
 */
static bool begin_response(struct http_request *req, int status, int64_t length, bool complete)
{
    struct http_server *server = req->conn->server;
    struct buf *out = &req->conn->out.text;
    assert(req->conn->phase == HTTP_PHASE_REQUEST && !req->started);
    req->started = true;
    req->trace.status = status;
    if (!http_conn_is_open(req->conn))
        return false;

    req->chunked_reply = length < 0 && req->head.minor > 0;
    req->closes |= server->draining || (length < 0 && !req->chunked_reply);
    if (complete)
        http_body_abandon(req); /* This may add "Connection: close" below. */
    if (server->options.on_response)
        server->options.on_response(req, server->options.arg);

    buf_adds(out, "HTTP/1.1 ");
    buf_add_number(out, (uint64_t)status);
    buf_addc(out, ' ');
    buf_adds(out, status_reason(status));
    buf_adds(out, "\r\n");
    if (!http_conn_is_embedded(req->conn)) { /* A batch has these headers only once. */
        buf_adds(out, common_headers(server));
        buf_adds(out, req->id);
        buf_adds(out, "\r\n");
    }

    buf_add(out, req->headers.data, req->headers.len);
    if (length >= 0 && !is_bodiless(status)) {
        buf_adds(out, "Content-Length: ");
        buf_add_number(out, (uint64_t)length);
        buf_adds(out, "\r\n");
    }

    if (req->chunked_reply)
        buf_adds(out, "Transfer-Encoding: chunked\r\n");
    if (req->closes)
        buf_adds(out, "Connection: close\r\n");
    else if (req->head.minor == 0)
        buf_adds(out, "Connection: keep-alive\r\n");
    buf_adds(out, "\r\n");

    server->stats.responses[status / 100 < 6 ? status / 100 : 5]++;
    return !is_bodiless(status) && req->head.method != HTTP_HEAD;
}

/* Ends the request. Closes the connection if the response is not complete or the client is gone. */
static void finish(struct http_request *req, bool complete)
{
    struct http_conn *conn = req->conn;
    req->drained = NULL;
    if (conn->server->options.on_end && req->is_valid)
        conn->server->options.on_end(req, conn->server->options.arg);

    if (complete && http_conn_is_open(conn)) {
        http_conn_enter(conn, HTTP_PHASE_RESPONDED);
        http_conn_wake(conn);
        return;
    }

    req->body = HTTP_BODY_BROKEN; /* Prevents further calls of the sink, which may be the caller. */
    http_conn_close(conn);
}

/* --- Complete responses --- */

void http_reply(struct http_request *req, int status, const void *body, size_t len)
{
    if (begin_response(req, status, (int64_t)len, true)) {
        buf_add(&req->conn->out.text, body, len);
        req->trace.sent = len;
    }
    finish(req, true);
}

void http_reply_status(struct http_request *req, enum status st, const char *detail)
{
    int status = status_http(st);
    if (status == 503 && !has_header(req, "Retry-After: "))
        http_reply_header(req, "Retry-After", "1");

    /*
     * Say if the change may have been made despite the error. A DELETE or UNLINK that fails for
     * lack of volumes may already have hidden the key.
     */
    enum http_method method = http_request_head(req)->method;
    bool is_removal = method == HTTP_DELETE || method == HTTP_UNLINK;
    if (st == ST_OUTCOME_UNKNOWN || (st == ST_UNAVAILABLE && is_removal))
        http_reply_header(req, HEADER_OUTCOME, "unknown");
    if (status == 405 && !has_header(req, "Allow: "))
        http_reply_header(req, "Allow", "GET, HEAD, PUT, DELETE, UNLINK");

    if (st == ST_NOT_FOUND || is_bodiless(status)) {
        http_reply(req, status, NULL, 0);
        return;
    }

    req->trace.failure = st;
    if (st)
        (void)snprintf(req->trace.reason, sizeof req->trace.reason, "%s",
                       detail ? detail : status_text(st));
    if (status >= 400 && !has_header(req, HEADER_ERROR ": "))
        http_reply_header(req, HEADER_ERROR, refusal_code(refusal_for_status(st)));

    SCOPED_BUF text = {};
    buf_adds(&text, detail ? detail : status_text(st));
    buf_addc(&text, '\n');
    http_reply_header(req, "Content-Type", "text/plain");
    http_reply(req, status, buf_text(&text), text.len);
}

/* Releases the file or block, and calls its `done` callback. `err` is the errno of a failed read,
 * or 0. */
static void end_body(struct http_output *out, int err)
{
    void (*done)(void *arg, int err) = out->done;
    if (out->file >= 0)
        (void)close(out->file);
    out->file = -1;
    out->block = NULL;
    out->left = 0;
    out->done = NULL;
    if (done)
        done(out->done_arg, err);
}

/* Sends a response whose body is the file or block that the caller has put into the output. */
static void reply_with_body(struct http_request *req, int status, uint64_t length,
                            void (*done)(void *arg, int err), void *arg)
{
    struct http_output *out = &req->conn->out;
    bool sends = begin_response(req, status, (int64_t)length, true);
    req->trace.sent = sends ? length : 0;
    out->left = length;
    out->done = done;
    out->done_arg = arg;

    if (!sends || !out->left)
        end_body(out, 0);
    finish(req, true);
}

void http_reply_file_eager(struct http_request *req, int status, int fd, uint64_t offset,
                           uint64_t length, void (*done)(void *arg, int err), void *arg)
{
    req->conn->out.file = fd;
    req->conn->out.offset = offset;
    reply_with_body(req, status, length, done, arg);
}

void http_reply_block_eager(struct http_request *req, int status, const char *block, size_t length,
                            void (*done)(void *arg, int err), void *arg)
{
    req->conn->out.block = block;
    reply_with_body(req, status, length, done, arg);
}

/* --- Streamed responses --- */

void http_reply_start(struct http_request *req, int status)
{
    (void)begin_response(req, status, -1, false);
    http_conn_wake(req->conn);
}

void http_reply_start_length(struct http_request *req, int status, uint64_t length)
{
    (void)begin_response(req, status, (int64_t)length, false);
    http_conn_wake(req->conn);
}

void http_reply_piece(struct http_request *req, const void *data, size_t len,
                      void (*drained)(void *arg, bool alive), void *arg)
{
    assert(req->started && !req->drained);
    req->drained = drained;
    req->drained_arg = arg;

    struct buf *out = &req->conn->out.text;
    /* An empty chunk would end the body. */
    if (len && http_conn_is_open(req->conn) && req->head.method != HTTP_HEAD) {
        if (req->chunked_reply)
            buf_addf(out, "%zx\r\n", len);
        buf_add(out, data, len);
        req->trace.sent += len;
        if (req->chunked_reply)
            buf_adds(out, "\r\n");
    }
    http_conn_wake(req->conn);
}

size_t http_reply_piece_now(struct http_request *req, const void *data, size_t len,
                            void (*drained)(void *arg, bool alive), void *arg)
{
    struct http_conn *conn = req->conn;
    assert(len && !req->chunked_reply && req->head.method != HTTP_HEAD);
    conn->out.block = data;
    conn->out.left = len;

    if (http_conn_is_open(conn))
        (void)http_output_flush(conn);
    size_t sent = http_conn_is_open(conn) ? len - (size_t)conn->out.left : 0;
    end_body(&conn->out, 0);

    /* If headers are still unsent, the flush may have put them into one TLS record with the first
     * bytes of `data`. OpenSSL requires the next write to repeat that whole record. So those bytes
     * are copied to the output, after the headers, and count as accepted. */
    size_t headers = conn->out.text.len - conn->out.sent;
    if (headers && headers < HTTP_TLS_RECORD) {
        sent = len < HTTP_TLS_RECORD - headers ? len : HTTP_TLS_RECORD - headers;
        buf_add(&conn->out.text, data, sent);
    }

    req->trace.sent += sent;
    if (sent < len)
        http_reply_piece(req, NULL, 0, drained, arg);
    else if (conn->blocked)
        http_conn_wake(conn);
    return sent;
}

void http_reply_end(struct http_request *req, bool complete)
{
    assert(req->started);
    http_body_abandon(req);
    if (complete && req->chunked_reply && req->head.method != HTTP_HEAD)
        buf_adds(&req->conn->out.text, "0\r\n\r\n");
    finish(req, complete);
}

/* --- Sending --- */

bool http_output_empty(const struct http_output *out)
{
    return out->text.len == out->sent && out->left == 0;
}

void http_output_drop(struct http_output *out)
{
    end_body(out, 0);
    buf_free(&out->text);
    out->sent = 0;
}

/* Sends one TLS record. File data that the socket does not accept is read again next time, so it
 * needs no buffer. */
static ssize_t send_encrypted(const struct http_output *out, struct http_tls *tls)
{
    char piece[HTTP_TLS_RECORD];
    struct iovec parts[] = {{out->text.data + out->sent, out->text.len - out->sent},
                            {(void *)(uintptr_t)out->block, out->left}};
    if (out->file >= 0) {
        ssize_t got = pread(out->file, piece, out->left < sizeof piece ? out->left : sizeof piece,
                            (off_t)out->offset);
        if (got <= 0)
            return got;
        parts[1] = (struct iovec){piece, (size_t)got};
    }

    return http_tls_send(tls, parts, 2);
}

/* Sends with one system call. The text shares a packet with the start of the block or file. */
static ssize_t send_some(struct http_output *out, int socket)
{
    size_t text = out->text.len - out->sent;
    if (out->file >= 0 && !text) {
        off_t at = (off_t)out->offset;
        return sendfile(socket, out->file, &at,
                        out->left < SENDFILE_MAX ? out->left : SENDFILE_MAX);
    }
    if (!out->block)
        return send(socket, out->text.data + out->sent, text,
                    MSG_NOSIGNAL | (out->file >= 0 ? MSG_MORE : 0));
    /* sendmsg() only reads the block, although iov_base is not const. */
    struct iovec parts[] = {{out->text.data + out->sent, text},
                            {(void *)(uintptr_t)out->block, out->left}};
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    return sendmsg(socket, &message, MSG_NOSIGNAL);
}

/* Removes `sent` bytes from the output, first from the text and then from the block or file. */
static void advance(struct http_output *out, size_t sent)
{
    size_t text = out->text.len - out->sent;
    text = text < sent ? text : sent;
    out->sent += text;
    sent -= text;

    out->offset += sent;
    if (out->block)
        out->block += sent;
    out->left -= sent;
    if (!out->left && (out->block || out->file >= 0))
        end_body(out, 0);
}

/* Aborts the connection after a failure to send. `err` is an errno, or 0 if the file ended early.
 * The failure is logged unless the client simply disconnected. sendfile() reports errors of both
 * the file and the socket, so only errors that a socket cannot cause are passed to `done`. */
static void send_failed(struct http_conn *conn, int err)
{
    struct http_output *out = &conn->out;
    if (err != EPIPE && err != ECONNRESET && err != ETIMEDOUT && err != ENOTCONN)
        log_event(LOG_WARN, "http",
                  "request=%s peer=%s error=\"response aborted with %llu bytes unsent: %s\"",
                  conn->request.id, http_request_peer(&conn->request),
                  (unsigned long long)out->left,
                  err ? strerror(err) : "the file shrank while it was being sent");

    bool is_file_error = !err || err == EIO || err == EUCLEAN || err == EBADMSG || err == ENODATA ||
                         err == EREMOTEIO;
    if (is_file_error)
        end_body(out, err ? err : EIO);
    http_conn_abort(conn);
}

/* Moves the output of an embedded request into its response buffer. Reading a file can block on the
 * disk, just as sendfile() can. */
static void flush_embedded(struct http_conn *conn)
{
    struct http_output *out = &conn->out;
    struct buf *response = &conn->embedding.response;
    buf_add(response, out->text.data, out->text.len);
    buf_clear(&out->text);

    size_t len = (size_t)out->left;
    bool fits =
        !conn->request.chunked_reply && response->len + out->left <= conn->embedding.response_max;
    if (!fits) {
        http_conn_abort(conn);
        return;
    }

    char *to = buf_extend(response, len);
    ssize_t got = (ssize_t)len;
    if (out->file >= 0)
        got = pread(out->file, to, len, (off_t)out->offset);
    if (out->block)
        memcpy(to, out->block, len);
    if (got == (ssize_t)len)
        end_body(out, 0);
    else
        send_failed(conn, got < 0 ? errno : 0);
}

bool http_output_flush(struct http_conn *conn)
{
    struct http_output *out = &conn->out;
    if (conn->blocked || http_output_empty(out))
        return false;
    if (http_conn_is_embedded(conn)) {
        flush_embedded(conn);
        return true;
    }

    conn->since = loop_coarse_ms();
    for (size_t total = 0; !http_output_empty(out) && total < FLUSH_BUDGET;) {
        bool must_encrypt = conn->tls && !http_tls_in_kernel(conn->tls);
        ssize_t sent = must_encrypt ? send_encrypted(out, conn->tls) : send_some(out, conn->socket);
        if (sent < 0 && errno == EINTR)
            continue;
        if (sent < 0 && errno == EAGAIN)
            break;
        if (sent <= 0) {
            send_failed(conn, sent ? errno : 0);
            return true;
        }

        conn->server->stats.bytes_out += (uint64_t)sent;
        total += (size_t)sent;
        advance(out, (size_t)sent);
    }

    conn->blocked = !http_output_empty(out);
    /* The buffer is reused for the next response, unless it is large. */
    if (out->sent == out->text.len) {
        out->sent = 0;
        buf_clear(&out->text);
        if (out->text.cap > HTTP_IDLE_BUFFER)
            buf_free(&out->text);
    }
    return true;
}
