/*
 * The HTTP client of all larder programs, built on libcurl. It runs asynchronously on an event
 * loop; http_fetch.h is its blocking form. It uses HTTP/1.1 with persistent connections, and TLS
 * (http_tls.h) for https:// URLs. It sends no Expect header and does not follow redirects.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/status.h"

struct http_call;
struct http_client;
struct http_response;
struct http_tls_files;

#define HTTP_READ_ABORT ((size_t)-1)
#define HTTP_READ_PAUSE ((size_t)-2)

/* A reason from http_call_why() begins with this text if the proxy is at fault. */
#define HTTP_PROXY_FAULT "proxy: "

/* Why a call got no response. Decide by this, and not by the text of http_call_why(). */
enum http_fault {
    HTTP_FAULT_NONE,
    HTTP_FAULT_BROKEN,  /* The connection was lost, or the call failed locally. */
    HTTP_FAULT_TIMEOUT, /* The server accepted the connection, but did not respond in time. */
    HTTP_FAULT_PROXY,   /* The call failed at the proxy, so the server may well be running. */
    HTTP_FAULT_NAME,    /* The host name could not be resolved. */
    HTTP_FAULT_PORT_CLOSED,
    HTTP_FAULT_UNREACHABLE,
    /* From here on, the server is running, and the message already says what to do. */
    HTTP_FAULT_HANDSHAKE,
    /* From here on, a certificate, the scheme or the secret is wrong, so retrying is futile. */
    HTTP_FAULT_CERTIFICATE,
    HTTP_FAULT_OTHER_STORE, /* The certificate shows that the server belongs to another store. */
    HTTP_FAULT_UNKNOWN_CA,
    HTTP_FAULT_TLS_ONLY,
    HTTP_FAULT_NO_TLS,
    HTTP_FAULT_SIGNATURE
};

/* These functions rely on the order of enum http_fault. */
static inline bool http_fault_is_rejection(enum http_fault fault)
{
    return fault >= HTTP_FAULT_HANDSHAKE;
}

static inline bool http_fault_is_tls(enum http_fault fault)
{
    return http_fault_is_rejection(fault) && fault != HTTP_FAULT_SIGNATURE;
}

static inline bool http_fault_is_misconfiguration(enum http_fault fault)
{
    return fault >= HTTP_FAULT_CERTIFICATE;
}

/* Describes one request. http_call_start() copies everything except `body`. `arg` is passed to
 * every callback. */
struct http_call_spec {
    const char *method;
    const char *url;
    const char *const *headers; /* A NULL-terminated array of "Name: value" lines, or NULL. */
    bool no_signing; /* Do not sign the request, because the server may not belong to this store. */
    /* Trust the system's CAs as well as the store's; see http_tls_load_system_cas(). Such calls
     * need a client of their own, because others could reuse their connections. */
    bool trusts_system_cas;
    /* A client certificate, or CA certificates, for this server alone, or NULL. The files are read
     * for each new connection, which blocks. They must outlive the call. */
    const struct http_tls_files *tls_files;
    /* Set this only if it is harmless for the server to carry out the request twice, whatever other
     * clients do in between. That is not true of a client's PUT or DELETE, because the second one
     * could destroy a newer object. A GET or HEAD needs no such mark. */
    bool repeatable;
    bool new_connection; /* Do not reuse a connection. */
    /* Wait even longer on a congested link (http_congestion.h). This suits a call whose failure
     * marks a server as down, but not one that has a quick alternative. */
    bool awaits_lost_packets;
    /*
     * The request body, if `has_body` is set. `body_length` is -1 if the length is unknown, and the
     * body is then sent chunked.
     *
     * Set either `body` or `read`. `body` is the whole body in memory, and must stay unchanged
     * until the call ends. `read` writes up to `max` bytes to `to`, and returns one of these:
     *
     * - The number of bytes written. 0 ends a chunked body.
     * - HTTP_READ_PAUSE if no data is available. `read` is called again after http_call_resume().
     * - HTTP_READ_ABORT to abort the call.
     *
     * `read` runs inside libcurl, so it must not start or cancel calls.
     */
    bool has_body;
    int64_t body_length;
    size_t (*read)(void *arg, char *to, size_t max);
    const char *body;
    /*
     * `small` marks a GET, HEAD, PUT or DELETE of one object, if neither the request body nor the
     * response body exceeds HTTP_BATCH_OBJECT_MAX. `batch_url` is the URL at which the server
     * accepts batches, or NULL. Small calls with the same `batch_url` that start in one iteration
     * of the event loop are sent as one request.
     *
     * A batched call uses the default timeouts for the name lookup and the connection, and its
     * `timeout_ms` includes the name lookup. Its response body is passed to `write` in one piece.
     */
    bool small;
    const char *batch_url;
    /*
     * `write` receives the response body, and returns false to abort the call. If `write` is NULL,
     * the first 1,088 KiB of the body are stored for http_call_body().
     *
     * With `pause_after_write`, receiving pauses after each `write` until http_call_resume(), which
     * `write` itself may call. Data that has already been received may still be delivered.
     */
    bool (*write)(void *arg, const char *data, size_t len);
    bool pause_after_write;
    /*
     * Called once when the call ends, unless it was cancelled. The call is freed when `done`
     * returns. The usual values of `st` are:
     *
     *   ST_OK            a response arrived, with any HTTP status
     *   ST_UNAVAILABLE   there was no usable connection; see http_call_why()
     *   ST_PEER_TIMEOUT  a timeout expired after the connection was made
     *   ST_PEER          the connection was lost, or the response was not valid HTTP
     *   ST_CLOSED        `read` or `write` aborted the call
     *   ST_BAD_REQUEST   the URL is invalid
     *   ST_INTERNAL      the request could not be signed, or libcurl lacks a feature
     */
    void (*done)(void *arg, struct http_call *call, enum status st);
    void *arg;
    unsigned name_timeout_ms;    /* The timeout for resolving the host name. 0 means 10 s. */
    unsigned connect_timeout_ms; /* The timeout for connecting after that. 0 means 1 s. */
    /* The timeout for the whole call, not counting the name lookup. 0 means none. */
    unsigned timeout_ms;
    /* The call times out if no data moves for this long. Pauses that the caller requests do not
     * count. 0 means no limit. */
    unsigned stall_ms;
};

/* Returns whether a request may be sent again although it may have been carried out. */
static inline bool http_is_harmless_to_repeat(const struct http_call_spec *spec)
{
    return spec->repeatable || !strcmp(spec->method, "GET") || !strcmp(spec->method, "HEAD");
}

/* Returns whether the server may have carried out a request that ended with the failure `st`. */
static inline bool http_may_have_arrived(enum status st)
{
    return st == ST_PEER || st == ST_PEER_TIMEOUT || st == ST_CLOSED || st == ST_NO_MEMORY;
}

/* Sends all requests of this process through a proxy, given in libcurl's syntax; NULL means none.
 * Call it before any client exists. The string must stay valid. Proxy settings in the environment
 * are always ignored. */
void http_client_use_proxy(const char *url);

/* Limits the kernel's receive buffer for each connection of this process to a nearby server, so
 * that a paused response holds little memory. Call it before any client exists. */
void http_client_limit_receive_buffers(void);

/* Creates a client that keeps at most `max_idle` idle connections. Returns NULL if libcurl cannot
 * be set up, for example because descriptors have run out. */
[[nodiscard]] struct http_client *http_client_new(struct loop *loop, unsigned max_idle);
/* Cancels all calls in progress and frees the client. `client` may be NULL. */
void http_client_free(struct http_client *client);

/* Starts a call. Every failure is reported to `done`. If a reused connection closes before the
 * response begins, a request that is harmless to repeat is sent again, up to five times, unless its
 * body comes from `read`. Any other request is sent at most once. */
struct http_call *http_call_start(struct http_client *client, const struct http_call_spec *spec);
/* Resumes a paused call, because `read` has data again or `write` has space again. It takes effect
 * after the current callback of the event loop has returned. It does nothing if the call is not
 * paused. */
void http_call_resume(struct http_call *call);
/* Aborts and frees the call without calling `done`. It must not be called from the call's own
 * callbacks. */
void http_call_cancel(struct http_call *call);

/* Returns the HTTP status, or 0 if there is no response. The response can be read while `done`
 * runs. Its status and headers can also be read from the first `write` on. */
int http_call_status(const struct http_call *call);
/* Returns the first response header with that name in any letter case, or NULL. */
const char *http_call_header(const struct http_call *call, const char *name);
void http_call_each_header(const struct http_call *call,
                           void (*fn)(void *arg, const char *name, const char *value), void *arg);
const char *http_call_body(const struct http_call *call, size_t *len);
/* Moves the response out of the call, for a caller that needs it after `done` has returned. */
void http_call_take_response(struct http_call *call, struct http_response *response);
/* Returns the reason for ST_UNAVAILABLE. It is either a system error message or a text that begins
 * with HTTP_TLS_FAULT, HTTP_REFUSED_FAULT or HTTP_PROXY_FAULT. It is "" if the host did not respond
 * at all. After ST_INTERNAL, it says whether signing has failed. */
const char *http_call_why(const struct http_call *call);
/* Returns the cause of ST_UNAVAILABLE. */
enum http_fault http_call_fault(const struct http_call *call);
