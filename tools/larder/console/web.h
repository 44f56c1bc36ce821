/*
 * The console's HTTP server, on the loopback address. Each request is answered on a thread of its
 * own, which may block. Requests that a page of another site has caused do not get so far.
 */
#ifndef LARDER_TOOLS_WEB_H
#define LARDER_TOOLS_WEB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

enum { WEB_REQUESTS = 64 }; /* at a time; more get 503 */

struct web;

struct web_request {
    bool post;
    struct buf path;
    struct buf form; /* the query; of a POST the body */
    /* The head of the answer; set before the first web_send(). */
    int status;             /* 200 at first */
    int64_t length;         /* -1 at first: not known */
    const char *type;       /* static */
    const char *location;   /* static, or NULL */
    struct buf disposition; /* empty: none */
};

/* The answer ends when it returns. */
typedef void web_handler(void *arg, struct web_request *request);

/* Listens at *port; 0 becomes a free one. NULL: errno says why. */
struct web *web_new(unsigned *port, web_handler *handler, void *arg) MUST_CHECK;
/* Until a signal has come (interrupt.h) and all handlers have returned. */
void web_run(struct web *web);
void web_free(struct web *web);

/* Sends a piece of the body, and waits until the system has taken it. False: nobody wants more. */
bool web_send(struct web_request *request, const char *data, size_t len);

#endif
