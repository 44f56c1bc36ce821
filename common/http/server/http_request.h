/*
 * The interface through which a handler reads a request and sends its response.
 *
 * The handler receives a request as soon as its head (the request line and headers) has arrived.
 * The handler, or code that it starts, must respond exactly once, with http_reply(),
 * http_reply_status(), http_reply_file_eager(), http_reply_block_eager() or http_reply_end(). It
 * may do so before, while or after it reads the body. That call makes the response "complete", even
 * if it has not been sent yet. The request must not be used afterwards.
 *
 * All of these functions must be called on the thread of the request's event loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/http/http_head.h"

struct http_request;

/*
 * --- The request ---
 *
 * The returned pointers belong to the request, and are valid until the response is complete.
 */

/* These return the method (HTTP_OTHER if it is unknown) and its name as it was sent. */
enum http_method http_request_method(const struct http_request *req);
const char *http_request_method_name(const struct http_request *req);
/* These return the path and the query, still percent-encoded. The query has no '?', and is "" if
 * there is none. */
const char *http_request_path(const struct http_request *req, size_t *len);
const char *http_request_query(const struct http_request *req, size_t *len);
/* Returns whether the query has the parameter, even if its value is missing or malformed. Use
 * key_query() to get the value. */
[[nodiscard]] bool http_request_has(const struct http_request *req, const char *name);
/* Returns the trimmed value of the first header with that name in any letter case, or NULL. */
const char *http_request_header(const struct http_request *req, const char *name);
/* Returns the parsed head, for callers that iterate over the headers. */
const struct http_head *http_request_head(const struct http_request *req);
/* Returns a short ID that is unique in this process. It appears in the log and in the
 * Larder-Request-Id header of the response. */
const char *http_request_id(const struct http_request *req);
/* Returns "address:port", or only the address that a trusted proxy has named (http_proxies.h). */
const char *http_request_peer(const struct http_request *req);
/* Returns true if the client has closed the connection, or at least its own direction. */
[[nodiscard]] bool http_request_has_hung_up(const struct http_request *req);
/* Returns whether the request came over TLS or from a loopback address, so that it cannot have been
 * read on the network. */
bool http_request_is_private(const struct http_request *req);
/* Returns the event loop of the request. Other threads post their results to this loop. */
struct loop *http_request_loop(const struct http_request *req);

/* Returns whether the body is chunked or has a length above 0. */
bool http_request_has_body(const struct http_request *req);
/* Returns true if the request has neither a Content-Length nor a chunked body. */
bool http_request_no_length(const struct http_request *req);
/* Returns the length of the body, -1 if it is chunked, or 0 if there is none. */
int64_t http_request_body_length(const struct http_request *req);
/* Returns the loop_coarse_ms() at which the head was complete. */
uint64_t http_request_started_ms(const struct http_request *req);

/* --- Embedded requests: the requests inside a batch --- */

/* Receives the complete response to an embedded request, as it would have been sent. `len` is 0 if
 * there is no response, because it was too long, had no Content-Length, or was aborted. */
typedef void http_embedded_done(void *arg, const char *response, size_t len);

/* Passes the request in `bytes` to the server's handler, as if the client of `outer` had sent it on
 * a separate connection. `done` is called exactly once, possibly before this function returns, and
 * `bytes` must stay valid until then. `response_max` limits the size of the response, and must be
 * above 0. */
void http_request_embed_eager(const struct http_request *outer, const char *bytes, size_t len,
                              size_t response_max, http_embedded_done *done, void *arg);
bool http_request_is_embedded(const struct http_request *req);

/* --- The body --- */

/* A sink is a pair of callbacks that receive a request body. They run on the loop's thread, and are
 * never called after the response is complete. Both may respond to the request. */
struct http_body_sink {
    /* Receives `len` bytes and returns how many it has accepted. Accepting fewer means that the
     * sink is full. Delivery then stops until http_request_resume_body(), and continues with the
     * first byte that was not accepted. `data` is valid only during the call. */
    size_t (*data)(void *arg, const char *data, size_t len);
    /* Called once, with ST_OK at the end of the body. ST_CLOSED, ST_TIMEOUT and ST_BAD_REQUEST mean
     * that the body is incomplete. ST_CHECKSUM means that a trailer contained a digest, which is
     * not supported. The handler must respond even after an error. If the client is gone, the
     * response is discarded. */
    void (*end)(void *arg, enum status st);
};

/* Starts reading the body, and sends 100 Continue if the client is waiting for it. A later call may
 * replace a full sink. `sink` must outlive the request. Without a body, only `end` is called. */
void http_request_read_body(struct http_request *req, const struct http_body_sink *sink, void *arg);
/* Lets the server receive the body straight into the sink's memory, which saves a copy. Call this
 * after http_request_read_body(). Before it reads from the socket, the server may call `space`,
 * which returns the address at which the sink wants the next bytes and sets `*len` to a size above
 * 0, or returns NULL. The bytes then arrive in `data` as usual, but at that address. The memory
 * must stay valid until the loop's current callback returns, and `space` must not respond. */
void http_request_offer_space(struct http_request *req, char *(*space)(void *arg, size_t *len));
/* Raises the idle timeouts of the body and the response to `ms`, if that is longer than the
 * server's limits. A volume server uses this when another server relays a client's transfer, and
 * enforces the timeout itself. */
void http_request_allow_pause(struct http_request *req, unsigned ms);
/* Resumes delivery to a sink that was full, and does nothing otherwise. A sink counts as full only
 * after its `data` callback has returned, so a call from within `data` has no effect. */
void http_request_resume_body(struct http_request *req);

/* --- The response --- */

/* Adds a header to a response that has not started yet. The strings are copied. A value that
 * contains CR or LF could inject other headers, so that header is logged and omitted. */
void http_reply_header(struct http_request *req, const char *name, const char *value);
void http_reply_headerf(struct http_request *req, const char *name, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Responds with a copy of `body`, and sets Content-Length. For HEAD, the body is not sent. */
void http_reply(struct http_request *req, int status, const void *body, size_t len);

/* Responds with the HTTP status for `st` and one line of plain text. The text is `detail`, or
 * status_text(st) if `detail` is NULL. ST_NOT_FOUND has no body, as in minikeyvalue. A 503 gets a
 * Retry-After header, a 405 an Allow header, and a text a Larder-Error header, unless the caller
 * has added one. */
void http_reply_status(struct http_request *req, enum status st, const char *detail);
/* Responds to `req` with 204, or with the failure `st`. It fits the callback of a change. */
static inline void http_reply_outcome(void *req, enum status st)
{
    if (st)
        http_reply_status(req, st, NULL);
    else
        http_reply(req, 204, NULL, 0);
}

/*
 * Responds with `length` bytes of a file, starting at `offset`, and takes ownership of `fd`. For
 * HEAD, the body is not sent.
 *
 * If `done` is not NULL, it is called once, when the file has been sent or is no longer needed.
 * That may happen before this function returns. `err` is the errno of a failed read, EIO if the
 * file is too short, and otherwise 0. After a read error the connection is closed, because the
 * Content-Length has already been sent.
 */
void http_reply_file_eager(struct http_request *req, int status, int fd, uint64_t offset,
                           uint64_t length, void (*done)(void *arg, int err), void *arg);

/* Works like http_reply_file_eager(), but sends the caller's memory without copying it. `block`
 * must stay valid until `done` is called. */
void http_reply_block_eager(struct http_request *req, int status, const char *block, size_t length,
                            void (*done)(void *arg, int err), void *arg);

/*
 * Starts a streamed response of unknown length. Send its body with any number of calls of
 * http_reply_piece(), and then call http_reply_end().
 *
 * http_reply_piece() copies its data, and calls `drained` when the data has been sent. The caller
 * must wait for that before it sends the next piece, so that a slow client slows down the sender
 * instead of filling memory. If `alive` is false, the client is gone and the caller should end the
 * response.
 */
void http_reply_start(struct http_request *req, int status);
/* Starts a streamed response with a Content-Length. The pieces must add up to `length` bytes,
 * unless the response is ended as incomplete. */
void http_reply_start_length(struct http_request *req, int status, uint64_t length);
void http_reply_piece(struct http_request *req, const void *data, size_t len,
                      void (*drained)(void *arg, bool alive), void *arg);
/* Sends a piece without copying it. The response must have been started with
 * http_reply_start_length(). Returns the number of bytes accepted. If that is less than `len`,
 * `drained` is called when the socket has space again, and the next piece must begin with the
 * remaining bytes. */
[[nodiscard]] size_t http_reply_piece_now(struct http_request *req, const void *data, size_t len,
                                          void (*drained)(void *arg, bool alive), void *arg);
/* Ends a streamed response. If `complete` is false, the connection is reset so that the client
 * notices the failure. */
void http_reply_end(struct http_request *req, bool complete);
