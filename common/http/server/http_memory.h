/*
 * Limits the memory that all requests of a process hold in collected bodies and in responses that
 * are built in memory. Each request has its own limit too, but thousands of stalled clients could
 * otherwise use up all memory. Transfers of objects are streamed, and do not count.
 */
#pragma once

#include <stddef.h>

struct http_request;

/* Raises the request's reservation to a total of `bytes`, until its response has been sent. Returns
 * false if too little is left, and the caller should then respond with ST_BUSY. It never fails for
 * up to 256 KiB, so that stalled clients cannot block small requests. */
[[nodiscard]] bool http_memory_reserve(struct http_request *req, size_t bytes);
/* Reserves memory for a response of `bytes`. Returns false if a GET must be refused with ST_BUSY.
 * Any other request may have changed something, so its response must be sent in any case. */
[[nodiscard]] bool http_memory_admit_response(struct http_request *req, size_t bytes);
/* Releases the reservation. Only the server calls this. */
void http_memory_release(struct http_request *req);
