/*
 * A *hold* suspends the response for a fragment after its first byte. The file stays open, so the
 * response survives the file's removal, but no bytes wait in buffers or sockets.
 *
 * A gatherer asks for a hold with the header `Larder-Hold: 1`. If the server agrees, the response
 * has the same header with the hold's number. A GET of the same path with `?release=NUMBER` lets
 * the response continue, and gets 204.
 */
#pragma once

struct holds;
struct http_request;
struct path;
struct service;

/* Creates the list of a server's holds. */
[[nodiscard]] struct holds *holds_new(void);
void holds_free(struct holds *holds); /* Accepts NULL. */

/* Begins a hold, and adds its header to the response. `ended` runs once on the request's loop, and
 * `alive` is false if the gatherer has gone. */
void hold_begin(struct service *service, struct http_request *req,
                void (*ended)(void *arg, bool alive), void *arg);

/* Handles a GET with `?release`. Takes ownership of `req` and `path`. */
void release_start(struct service *service, struct http_request *req, struct path *path);
