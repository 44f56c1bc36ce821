/*
 * This module is the console's HTTP server, which listens on the loopback address. Each request is
 * handled on its own thread, so handlers may block. Requests from other sites are refused before
 * they reach a handler.
 */
#ifndef LARDER_TOOLS_WEB_H
#define LARDER_TOOLS_WEB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

enum { WEB_REQUESTS = 64 }; /* The limit on concurrent requests. Any more get 503. */

struct web;

struct web_request {
    bool post;
    struct buf path;
    struct buf form; /* The body of a POST, or the query of any other request. */
    /* The handler sets the members below before its first call to web_send(). */
    int status;             /* The HTTP status, initially 200. */
    int64_t length;         /* The Content-Length, initially -1 for unknown. */
    const char *type;       /* The Content-Type, as a static string. */
    const char *location;   /* The Location header, as a static string, or NULL. */
    struct buf disposition; /* The Content-Disposition, which is omitted if empty. */
};

/* Handles a request. The response ends when the handler returns. */
typedef void web_handler(void *arg, struct web_request *request);

/* Creates a server that listens on *port. If *port is 0, it is set to a free port. Returns NULL and
 * sets errno on failure. */
struct web *web_new(unsigned *port, web_handler *handler, void *arg) MUST_CHECK;
/* Serves requests until a signal arrives (see interrupt.h) and all handlers have returned. */
void web_run(struct web *web);
void web_free(struct web *web);

/* Sends a piece of the response body, and waits until it is written to the socket. Returns false if
 * no more should be sent, as after a disconnection or for a HEAD request. */
bool web_send(struct web_request *request, const char *data, size_t len);

#endif
