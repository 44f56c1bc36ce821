/*
 * Lets the servers of one machine exchange objects through Unix sockets, which saves the work of
 * TCP and TLS. Each event loop of a volume server listens on DIR/HOST:PORT.N, where HOST:PORT is
 * the server's address and N counts from 0. A client uses TCP whenever such a socket is missing or
 * unusable.
 *
 * In place of TLS, no other user may write to DIR, and both ends check the peer's user. Requests
 * are signed as always. The cluster secret is required, because a volume server without one
 * recognizes its masters by their IP addresses.
 *
 * The event loops look up names in DIR, so it belongs on a file system in memory. Abstract sockets
 * would need no directory, but any container that shares the network could take their names.
 */
#pragma once

#include <sys/un.h>

/* The address that handlers and logs see. No TCP client has this port. */
#define HTTP_LOCAL_PEER "127.0.0.1:0"

/* Sets DIR for this process; NULL means none. Call it before any client or server exists. The
 * string must stay valid. */
void http_local_use_directory(const char *path);

/* --- Servers --- */

/* Returns a non-blocking listening socket for event loop `number` of the server at `address`, or -1
 * with errno set. Start with number 0, which removes the sockets of an earlier process. The caller
 * must already have the TCP port, which proves that the earlier process no longer listens. */
[[nodiscard]] int http_local_listen(const char *address, unsigned number);
/* Removes the file of a listening socket. */
void http_local_unlink(int listener);

/* --- Clients --- */

/* Returns whether the server at `address` has sockets, and stores the first one in `first`. */
[[nodiscard]] bool http_local_find(struct sockaddr_un *first, const char *address);
/* Stores a random one of the server's sockets in `chosen`, so that its event loops get equal shares
 * of the connections. Returns false if there is none that can be trusted. */
[[nodiscard]] bool http_local_choose(struct sockaddr_un *chosen, const char *address);

/* --- Both --- */

/* Prepares a new connection. Returns false if the peer is another user, or has already closed the
 * connection. Nothing may then be read or sent. */
[[nodiscard]] bool http_local_approve(int socket);
