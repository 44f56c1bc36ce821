/*
 * This module is the console's HTTP server. Each request is handled on a thread of a pool, so
 * handlers may block. Requests from other sites are refused before they reach a handler.
 *
 * A handler waits for the browser only in web_send(). The request is read before the handler
 * starts, and `body` is sent after it has returned, so that a slow client holds no thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/http/http_head.h"

enum { WEB_THREADS = 110 }; /* The limit on concurrent handlers. Further requests wait. */

enum { WEB_FIELDS_MAX = 10000 };

struct option_list;
struct web;

/* What a browser may do with a response. This selects the Content-Security-Policy. */
enum web_policy {
    WEB_PAGE,    /* It may use the console's own scripts, styles and previews. */
    WEB_SANDBOX, /* If it is opened as a page, it gets no origin and no scripts. */
    WEB_PDF      /* The console's pages may embed it. It gets no scripts. */
};

struct web_request {
    enum http_method method; /* HTTP_GET, which includes HEAD, or HTTP_POST or HTTP_PUT. */
    struct buf path;
    struct buf form;    /* The query, followed by the fields in the body of a POST. */
    struct buf content; /* The body of a PUT. */
    /* The Host, Cookie, Content-Type and Larder-Token headers. */
    struct buf host, cookies, content_type, token;
    struct buf range, if_range, if_match; /* The headers with these names. */
    struct buf peer;                      /* The browser's "ADDRESS:PORT". */
    bool has_too_many_fields; /* The form was dropped, because it exceeds WEB_FIELDS_MAX. */
    bool secure;              /* The browser uses TLS, either to this server or to a proxy. */
    /* The handler sets the members below before its first call to web_send(). */
    int status;       /* The HTTP status, initially 200. */
    int64_t length;   /* The length of a streamed response, initially -1 for unknown. */
    const char *type; /* The Content-Type, as a static string. */
    enum web_policy policy;
    struct buf etag, content_range; /* A response with an ETag also offers ranges. */
    /* The Location, Content-Disposition and three Set-Cookie headers, which are omitted if
     * empty. */
    struct buf location, disposition, cookie, flow_cookie, prompt_cookie;
    struct buf body; /* The response body, unless the handler streams it with web_send(). */
    bool aborted;    /* The handler sets this if it cannot complete a streamed response. */
};

/* Handles a request. The response ends when the handler returns. */
typedef void web_handler(void *arg, struct web_request *request);

struct web_options {
    const char *listen;
    unsigned port; /* 0 means any free port. */
    bool tls;      /* Serve TLS with the certificate of the process. */
    /* Accept any name in the Host header. This is safe only if the handler requires a sign-in. */
    bool any_host;
    const struct option_list *names; /* Host names to accept in addition to those of loopback. */
    web_handler *handler;
    void *arg;
};

/* Creates a server. On failure, appends the reason to `why` and returns NULL. */
[[nodiscard]] struct web *web_new(const struct web_options *options, struct buf *why);
unsigned web_port(const struct web *web);
/* Serves requests until a signal arrives (see interrupt.h) and all handlers have returned. */
void web_run(struct web *web);
void web_free(struct web *web);

/* Sends a piece of the response body, and waits until it is written to the socket. Returns false if
 * no more should be sent, as after a disconnection or for a HEAD request. */
bool web_send(struct web_request *request, const char *data, size_t len);
/* Ends the response now, although the handler continues. Whatever it sets later is not sent. */
void web_respond_early(struct web_request *request);

/* Returns whether `host`, a name or an address with an optional port, is the loopback interface. */
bool web_is_loopback(const char *host);
