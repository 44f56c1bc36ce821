/* Sends requests to the issuer. They block, so each client has a thread that runs its jobs. */
#pragma once

#include "common/base/pool.h"
#include "common/http/http_tls.h"

struct json;
struct oidc_options;

struct issuer_client {
    struct pool *pool;
    struct http_fetcher *fetcher;
    struct http_tls_files tls;
};

/* Fills in a zeroed struct. Call issuer_client_close() even if this returns false. */
[[nodiscard]] bool issuer_client_open(struct issuer_client *client,
                                      const struct oidc_options *options, size_t max_queued);
/* Makes the request in progress fail, and all later ones. Any thread may call it. */
void issuer_client_interrupt(struct issuer_client *client);
void issuer_client_close(struct issuer_client *client);

struct issuer_request {
    const char *url;
    const char *authorization; /* The complete header line, or NULL. */
    const struct buf *form;    /* The body of a POST, or NULL for a GET. */
    int status;                /* The call sets this to the HTTP status, or to 0. */
};

/* Returns the JSON object of a successful response. Otherwise, it returns NULL, and appends the URL
 * and the reason to `why`. Call it only from a job of the client's pool. */
[[nodiscard]] struct json *issuer_client_call(struct issuer_client *client,
                                              struct issuer_request *request, struct buf *why);
