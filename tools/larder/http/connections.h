/*
 * This module runs evhttp for the console and for a waiting `larder server`. It accepts
 * connections, with or without TLS, and limits their number, their memory and their time. Each
 * connection carries one request. Everything runs on the event loop.
 */
#pragma once

#include <stddef.h>

#include "common/http/http_head.h"

struct buf;
struct connection;
struct connections;
struct loop;

enum {
    CONNECTIONS_MAX = 512,
    CONNECTION_BODY_MAX = 1024 * 1024 /* upload.js sends pieces of this size. */
};

/* Receives a connection whose whole request has arrived. The handler holds the connection until it
 * calls connection_end(), and must hold fewer than CONNECTIONS_MAX at a time. */
typedef void connection_handler(void *arg, struct connection *connection);

/* With `tls`, each connection uses the certificate that the process has at that time. */
[[nodiscard]] struct connections *connections_new(struct loop *loop, bool tls,
                                                  connection_handler *handler, void *arg);
/* Listens on *port, or on a free port if it is 0, and stores the actual port. On failure, appends
 * the reason and advice to `why`. */
[[nodiscard]] bool connections_listen(struct connections *all, const char *address, unsigned *port,
                                      struct buf *why);
/* Stops listening and closes all connections. Those that are held must still be ended. */
void connections_close(struct connections *all);
void connections_free(struct connections *all); /* Accepts NULL. */

/* --- The request, which can be read only until the connection_handler returns --- */

/* Returns HTTP_GET, HTTP_HEAD, HTTP_POST or HTTP_PUT. evhttp refuses other methods. */
enum http_method connection_method(const struct connection *connection);
/* Returns the path and the query. */
const char *connection_target(const struct connection *connection);
/* Returns the value of a header, or "" if there is none. */
const char *connection_header(const struct connection *connection, const char *name);
/* Appends the browser's "ADDRESS:PORT". Returns false if the address is not known. */
[[nodiscard]] bool connection_add_peer(const struct connection *connection, struct buf *to);
/* Asks the kernel whether the browser is a stranger (own_users.h). */
[[nodiscard]] bool connection_is_from_stranger(const struct connection *connection);
/* Moves the body to the end of `to`. */
void connection_take_body(struct connection *connection, struct buf *to);

/* --- The response, which is discarded if the connection has closed --- */

/* Adds a header, unless `value` is NULL. */
void connection_add_header(struct connection *connection, const char *name, const char *value);
/* Starts to send a piece of the body, after the status and the headers if it is the first. `done`
 * is called when the piece has been written or the connection has closed. Returns false, and does
 * not call `done`, if nothing can be sent. */
[[nodiscard]] bool connection_send(struct connection *connection, int status, const char *data,
                                   size_t len, void (*done)(void *arg, bool sent), void *arg);
/* Releases the connection. Unless pieces have been sent, it responds with `status` and `body`. */
void connection_end(struct connection *connection, int status, const char *body, size_t len);
/* Releases the connection and closes it, so that the browser sees the response as incomplete. */
void connection_abort(struct connection *connection);
