/* Posts one event to a target. */
#pragma once

#include "common/http/client/http_client.h"

struct buf;
struct webhook_target;

enum { POST_ERROR = 96 };

/* Starts the POST, as http_call_start() does. `body` must stay unchanged until it ends. If
 * `closes` is set, the target is asked to close the connection afterwards. */
[[nodiscard]] struct http_call *
post_start(struct http_client *client, const struct webhook_target *target, const struct buf *body,
           bool closes, void (*done)(void *arg, struct http_call *call, enum status st), void *arg);
/* Returns true if the target has accepted the event. Otherwise it writes the cause, which has
 * nothing of the URL or of the response's text. */
[[nodiscard]] bool post_succeeded(const struct http_call *call, enum status st,
                                  char error[POST_ERROR]);
/* Returns true if the target has responded that it is overloaded. */
[[nodiscard]] bool post_found_busy(const struct http_call *call);
