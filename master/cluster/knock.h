/*
 * Tests whether a server accepts a new connection, without the cost of a TLS handshake. A knock
 * connects, closes its side, and waits for the server to do the same.
 */
#ifndef LARDER_MASTER_KNOCK_H
#define LARDER_MASTER_KNOCK_H

#include <stdbool.h>

#include "common/base/attr.h"

struct knock;
struct loop;

/* Starts a knock at HOST:PORT. When the knock ends, it is freed, and then `done` is called. Returns
 * NULL if the knock cannot start at once, for example if the host's address is not in the DNS
 * cache. */
struct knock *knock_start(struct loop *loop, const char *address, unsigned timeout_ms,
                          void (*done)(void *arg, bool accepted), void *arg) MUST_CHECK;
/* Frees a knock without calling `done`. Accepts NULL. */
void knock_cancel(struct knock *knock);

#endif
