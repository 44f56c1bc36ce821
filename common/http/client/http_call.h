/*
 * The internals of the HTTP client, which is made of these files:
 *
 *   http_client.c    writes and signs a request, and reports the result to the caller
 *   http_batch.c     combines small requests to one server into a single request
 *   http_transfer.c  sends one request with libcurl
 *   http_sockets.c   watches libcurl's sockets on the event loop
 *   http_response.c  stores the response
 *
 * Everything runs on the thread of the client's event loop, so nothing is locked.
 */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/base/buf.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_names.h"
#include "common/http/client/http_response.h"

enum { HTTP_ORIGIN_SIZE = HTTP_NAMES_HOST + 24 };

struct http_call {
    struct http_client *client;
    LIST_ENTRY(http_call) entry;
    /* The caller's spec. Its `method`, `url`, `headers` and `batch_url` are valid only during
     * http_call_start(). */
    struct http_call_spec spec;
    char origin[HTTP_ORIGIN_SIZE]; /* "scheme://host:port", or "" if the URL is invalid. */
    struct buf request;            /* The request line and the signed headers. */
    bool signing_failed;           /* The request must not be sent. */
    bool repeatable;               /* The request may be resent if a reused connection closes. */
    uint64_t deadline_ms;     /* The deadline in loop_now_ms() time, or 0 if there is none yet. */
    struct http_batch *batch; /* At most one of `batch` and `transfer` is set. */
    struct http_transfer *transfer;
    struct http_response response;
    char why[200]; /* See http_call_why(). */
    enum http_fault fault;
};

struct http_client {
    struct loop *loop;
    struct http_transfers *transfers;
    LIST_HEAD(, http_call) calls;
    /* The batches that still accept calls, and all other batches. */
    LIST_HEAD(, http_batch) filling, closed;
};

/* Returns whether the body comes from `read`, so that it can be sent only once. */
static inline bool streams_body(const struct http_call_spec *spec)
{
    return spec->has_body && !spec->body && spec->body_length;
}

/* Returns the earlier of two deadlines. A value of 0 means no deadline. */
static inline uint64_t earlier_deadline(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms && (!b_ms || a_ms < b_ms) ? a_ms : b_ms;
}

/* --- http_client.c --- */

/* Returns true, and records the reason, if the server requires TLS or rejects our signature. Such a
 * server has not processed the request, so the call ends with ST_UNAVAILABLE. */
[[nodiscard]] bool http_call_is_rejected(struct http_call *call);
/* Passes part of the response body to the caller's `write` function, or stores it if there is none.
 * An error means that the call must end with that status. */
[[nodiscard]] enum status http_call_deliver(struct http_call *call, const char *data, size_t len);
/* Calls `done` and frees the call, which must not have a batch or a transfer. */
void http_call_finish(struct http_call *call, enum status st);

/* --- http_batch.c --- */

/* Adds the call to a batch for the URL. The batch later finishes the call or starts a transfer for
 * it. Returns false if the call cannot be sent in a batch. */
[[nodiscard]] bool http_batch_add(struct http_call *call, const char *url);
/* Takes the call out of its batch. The request may still reach the server. */
void http_batch_remove(struct http_call *call);
/* Aborts all batches and detaches their calls. */
void http_batches_free(struct http_client *client);

/* --- http_transfer.c --- */

/* Creates the libcurl state of a client. Returns NULL if libcurl cannot be set up. */
[[nodiscard]] struct http_transfers *http_transfers_new(struct loop *loop, unsigned max_idle);
/* Frees the libcurl state. All transfers must have ended. `all` may be NULL. */
void http_transfers_free(struct http_transfers *all);

/* Starts sending the call, and later ends it with http_call_finish(). */
void http_transfer_start(struct http_call *call);
void http_transfer_resume(struct http_transfer *transfer);
/* Returns true if the server's machine has acknowledged the whole request. */
[[nodiscard]] bool http_transfer_has_reached_server(const struct http_transfer *transfer);
/* Aborts the transfer and detaches it from its call. */
void http_transfer_cancel(struct http_transfer *transfer);
