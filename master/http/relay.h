/* GET and HEAD for clients that follow no redirects: the master answers with the value itself. */
#ifndef LARDER_MASTER_RELAY_H
#define LARDER_MASTER_RELAY_H

#include <stdbool.h>

#include "common/base/status.h"

struct conditions;
struct http_request;
struct key;
struct stored;
struct worker;

/* In what the plain API and S3 differ. */
struct relay_endpoint {
    /* May change what the request's fields ask for, or refuse; may be NULL. */
    enum status (*narrow)(void *arg, const struct stored *object, struct conditions *conditions);
    /* Adds the value's own fields to the answer. `lines` has them, for stored_headers_next(). */
    void (*describe)(void *arg, const struct stored *object, char *lines, int status);
    /* ST_OK: the request was answered. Else the door has to refuse it. */
    void (*over)(void *arg, enum status st);
    bool asks_for_password; /* see sandbox_response() */
};

void relay_start(struct worker *worker, struct http_request *req, const struct key *key,
                 const struct relay_endpoint *endpoint, void *arg);

#endif
