/* Counts the memory that requests have reserved, across all event loops (http_memory.h). */
#include "common/http/server/http_memory.h"

#include <stdatomic.h>

#include "common/http/server/http_conn.h"

enum { UNCOUNTED_BYTES = 256 * 1024, SHARED_BYTES = 256 * 1024 * 1024 };

static atomic_size_t shared_left = SHARED_BYTES;

bool http_memory_reserve(struct http_request *req, size_t bytes)
{
    if (bytes <= UNCOUNTED_BYTES + req->reserved)
        return true;

    size_t more = bytes - UNCOUNTED_BYTES - req->reserved;
    size_t left = shared_left;
    while (left >= more)
        if (atomic_compare_exchange_weak(&shared_left, &left, left - more)) {
            req->reserved += more;
            return true;
        }
    return false;
}

bool http_memory_admit_response(struct http_request *req, size_t bytes)
{
    return http_memory_reserve(req, bytes) || req->head.method != HTTP_GET;
}

void http_memory_release(struct http_request *req)
{
    if (!req->reserved)
        return;

    shared_left += req->reserved;
    req->reserved = 0;
}
