/* Listening TCP sockets. Several may listen on the same address and port (SO_REUSEPORT); the kernel
 * spreads the connections. */
#ifndef LARDER_COMMON_HTTP_LISTEN_H
#define LARDER_COMMON_HTTP_LISTEN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

/* Listens on `address` (a name: the first of its addresses that can be had; resolving it blocks).
 * A non-blocking socket, or -1 (logged). With `exclusive` that is also where anybody listens there
 * already; a program that starts in that very moment is not noticed. `port` 0: any free one; *bound
 * is the one that it has. */
int http_listen(const char *address, uint16_t port, bool exclusive, uint16_t *bound) MUST_CHECK;

/* Returns the remedy for the errno of a failed attempt to listen. */
const char *http_listen_advice(int err);

#endif
