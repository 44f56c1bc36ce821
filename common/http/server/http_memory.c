/* Counts the memory that requests have reserved, across all event loops (http_memory.h). */
#include "common/http/server/http_memory.h"

#include "common/base/memory_budget.h"
#include "common/http/server/http_conn.h"

enum { UNCOUNTED_BYTES = 256 * 1024, SHARED_BYTES = 256 * 1024 * 1024 };

static struct memory_budget shared = {.total = SHARED_BYTES};

bool http_memory_reserve(struct http_request *req, size_t bytes)
{
    if (bytes <= UNCOUNTED_BYTES + req->reserved)
        return true;

    size_t more = bytes - UNCOUNTED_BYTES - req->reserved;
    if (!memory_budget_take(&shared, more))
        return false;
    req->reserved += more;
    return true;
}

bool http_memory_admit_response(struct http_request *req, size_t bytes)
{
    return http_memory_reserve(req, bytes) || req->head.method != HTTP_GET;
}

void http_memory_release(struct http_request *req)
{
    if (!req->reserved)
        return;

    memory_budget_release(&shared, req->reserved);
    req->reserved = 0;
}
