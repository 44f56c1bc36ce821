/*
 * These functions prepare the response to a GET or HEAD of an object, and redirect the client if
 * this replica cannot be served.
 */
#pragma once

#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "volume/objects/store.h"

struct flow;
struct http_request;
struct service;

enum { RESPONSE_ETAG = MD5_HEX + 16 };

struct response_plan {
    int status;              /* 200, 206, 304, 400 (ST_NEEDS_KEY), 412 or 416. */
    uint64_t offset, length; /* The requested range. */
    bool sends;              /* True if object data is sent, which is never the case for HEAD. */
    char etag[RESPONSE_ETAG];
};

/* Plans the response from the request's conditional and Range headers. It only reads the request
 * headers, so it may run on the pool. */
void plan_response(struct response_plan *plan, const struct http_request *req,
                   const struct store_object *object);

/* Adds the response headers that the planned status requires. */
void response_headers(const struct response_plan *plan, struct http_request *req,
                      const struct store_object *object);

/* Sends a response whose planned status is 300 or above. */
void response_without_object(const struct response_plan *plan, struct http_request *req);

/*
 * Redirects the client to a master, which chooses another replica (larder-protocol(7), 'Missing
 * copies'). Use this if the file is missing or corrupt. Returns false, without sending a response,
 * in these cases:
 *
 * - No master is known.
 * - The file name does not encode a key.
 * - The request has `Larder-Internal: 1`, which asks for this particular replica.
 * - The request has no Host header, or its `avoid` parameter is invalid.
 * - The client has already been redirected from this location.
 */
[[nodiscard]] bool redirect_to_replica(struct flow *flow);

/* Redirects a read whose ticket has expired to the object's URL at a master. That URL has no
 * ticket, so the master decides again whether the client may read. Returns false, without sending a
 * response, if no master is known or the path is not an object's. */
[[nodiscard]] bool redirect_for_new_ticket(const struct service *service, struct http_request *req);

/* Returns false if another server has asked, which may read ciphertext. */
bool response_is_for_client(const struct http_request *req);
