/*
 * Opens listening TCP sockets. Several sockets may listen on the same address and port
 * (SO_REUSEPORT), and the kernel then distributes the connections among them.
 */
#pragma once

#include <stdint.h>

/*
 * Returns a non-blocking socket that listens on `address`, or logs the error and returns -1. A host
 * name is resolved, which blocks, and its first usable address is taken. If `port` is 0, any free
 * port is used. The actual port is stored in *bound.
 *
 * With `exclusive`, the call fails if another socket already listens there. A program that starts
 * at the same moment may go undetected.
 */
[[nodiscard]] int http_listen(const char *address, uint16_t port, bool exclusive, uint16_t *bound);

/* Returns advice for the operator, given the errno of a failed attempt to listen. */
const char *http_listen_advice(int err);
