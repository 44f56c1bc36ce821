/*
 * A blocking HTTP client for tools and worker threads. A fetcher runs the client of http_client.h
 * on a private event loop. It belongs to one thread, makes one call at a time, and keeps its
 * connections open between calls.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"
#include "common/http/client/http_client.h"

struct http_fetcher;

enum { HTTP_FETCH_BODY_MAX = 256 * 1024 * 1024 };

/* Creates a fetcher. Returns NULL if file descriptors run out. */
[[nodiscard]] struct http_fetcher *http_fetcher_new(void);
/* Closes the connections and frees the fetcher. `fetcher` may be NULL. */
void http_fetcher_free(struct http_fetcher *fetcher);

/*
 * Makes a call and waits for it to end. Returns the status that `done` would receive (see
 * http_client.h). The response stays available until the next call.
 *
 * `done` and `pause_after_write` are ignored, and HTTP_READ_PAUSE aborts the call. Without `write`,
 * the body is stored, and the call fails with ST_PEER if it reaches HTTP_FETCH_BODY_MAX bytes.
 * Without `timeout_ms` or `stall_ms`, the call may block forever.
 */
[[nodiscard]] enum status http_fetch(struct http_fetcher *fetcher,
                                     const struct http_call_spec *spec);
/* Ends the call in progress with ST_CLOSED. Any thread may call this function. Later calls fail in
 * the same way, until the fetcher's own thread calls http_fetcher_resume(). */
void http_fetcher_interrupt(struct http_fetcher *fetcher);
void http_fetcher_resume(struct http_fetcher *fetcher);
/* Sets a function that all fetchers of the process poll during a call. When `stop` starts to return
 * true, the calls in progress end with ST_CLOSED within 100 ms. Calls that start after that are not
 * affected, so that the process can clean up. Set `stop` before starting threads. `stop` must be
 * thread-safe. */
void http_fetch_set_stop(bool (*stop)(void));
/* Returns a message that says why the last call failed, such as "no connection (Connection
 * refused)". Returns "" if the call succeeded. */
const char *http_fetch_why(const struct http_fetcher *fetcher);
enum http_fault http_fetch_fault(const struct http_fetcher *fetcher);
/* Returns the HTTP status, or 0 if there was no response. It may also be called from `write`. */
int http_fetch_status(const struct http_fetcher *fetcher);
/* Returns the first response header with that name in any letter case, or NULL. */
const char *http_fetch_header(const struct http_fetcher *fetcher, const char *name);
/* Calls `fn` for each header of the response. */
void http_fetch_each_header(const struct http_fetcher *fetcher,
                            void (*fn)(void *arg, const char *name, const char *value), void *arg);
/* Returns the NUL-terminated body, which belongs to the fetcher. If the call had a `write`
 * function, only the first 4 KiB of an error response are stored, and other bodies are empty. */
const char *http_fetch_body(const struct http_fetcher *fetcher, size_t *len);
