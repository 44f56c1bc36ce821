/*
 * Limits the data that the kernel queues for a client but has not sent yet (TCP_NOTSENT_LOWAT).
 * Without a limit, a client that stops reading holds megabytes. Unlike SO_SNDBUF, the limit does
 * not apply to the data in flight, which a distant client needs. A lower limit wakes the server
 * more often, and leaves it less time to refill the socket.
 */
#pragma once

struct http_request;

/* The limit of a new connection, in bytes. */
enum { HTTP_UNSENT_DEFAULT = 128 * 1024 };

/* Changes the limit for this response and all later ones on its connection. */
void http_limit_unsent(struct http_request *req, int bytes);
