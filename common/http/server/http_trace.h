/* What the server and a handler record about a request, for the server's `on_end` callback. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct http_request;

enum { HTTP_USER_SIZE = 129, HTTP_REASON_SIZE = 400 };

/* The rule by which the last check of permissions has failed. The client must not learn it. */
struct http_denial {
    const char *action;          /* NULL if the check has passed. The texts are then undefined. */
    char policy[HTTP_USER_SIZE]; /* The policies that do not allow the action, or "". */
    char statement[64];          /* The statement that denies the action, or "". */
};

/* The server clears this when a request begins. */
struct http_trace {
    int status;              /* The status of the response, or 0 if it has not started. */
    uint64_t received, sent; /* The bytes of each body that the handler has accepted or supplied. */
    enum status failure;     /* The status that was given to http_reply_status(). */
    /* The remaining members belong to the handler. */
    void *context;
    uint64_t key_era;         /* The era of the access keys that authenticated it, or 0. */
    const char *error;        /* The response's S3 error code, or NULL. */
    bool is_passed_on;        /* Another master has made the response, or will make it. */
    bool has_bad_credentials; /* The request is refused, although the status is not 401 or 403. */
    bool is_expected;         /* The sender expects this error, so `larder top` leaves it out. */
    bool by_secret; /* The cluster secret has authorized the request for nobody in particular. */
    bool may_write; /* `user` has the permission to write somewhere. */
    char user[HTTP_USER_SIZE];        /* The authenticated sender, or "". */
    char detail[HTTP_USER_SIZE + 32]; /* What an admin request has changed, or "". */
    char reason[HTTP_REASON_SIZE];    /* The message of an error response, or "". */
    struct http_denial denial;
};

struct http_trace *http_request_trace(struct http_request *req);
/* Returns the other end of the connection, even if that is a trusted proxy. */
const char *http_request_neighbor(const struct http_request *req);
/* Returns the value of a header that the handler has added under exactly this name, or NULL. The
 * value is not NUL-terminated. */
const char *http_reply_find_header(const struct http_request *req, const char *name, size_t *len);
