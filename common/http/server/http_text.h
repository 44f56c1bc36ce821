/* Sends responses that were built as text in memory, such as pages, JSON and metrics. */
#pragma once

struct buf;
struct http_request;

#define HTTP_TEXT_JSON    "application/json"
#define HTTP_TEXT_METRICS "text/plain; version=0.0.4" /* The Prometheus text format. */

/* Responds with a copy of `text` and the Content-Type `type`. The request must not be used
 * afterwards. */
void http_text_reply(struct http_request *req, int status, const char *type,
                     const struct buf *text);
