/*
 * The head of the answer to a GET or HEAD of a value; and the way to another copy, for who cannot
 * have this one.
 */
#ifndef LARDER_VOLUME_RESPONSE_H
#define LARDER_VOLUME_RESPONSE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/md5.h"
#include "volume/objects/store.h"

struct flow;
struct http_request;

enum { RESPONSE_ETAG = MD5_HEX + 16 };

struct response_plan {
    int status;              /* 200, 206; 304, 412, 416: without any bytes of the value */
    uint64_t offset, length; /* of the part that is asked for */
    bool sends;              /* its bytes leave: not for HEAD */
    char etag[RESPONSE_ETAG];
};

/* By the conditions and the range of the request. Reads only the head of it, so it may run on the
 * pool. */
void plan_response(struct response_plan *plan, const struct http_request *req,
                   const struct store_value *object);

/* Adds the fields that the status asks for. */
void response_headers(const struct response_plan *plan, struct http_request *req,
                      const struct store_value *object);

/* The file should be here and is not, or is damaged: sends the reader to the master for another
 * copy, and returns true (larder-protocol(7), 'Missing copies'). False, with nothing answered,
 * where there is no master, the name tells no key, the request comes from larder itself
 * (`Larder-Internal: 1`), or the reader was here before. */
bool redirect_to_replica(struct flow *flow) MUST_CHECK;

#endif
