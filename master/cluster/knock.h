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

/* Knocks at HOST:PORT, and calls `done` later, when the knock has been freed. Returns NULL if it
 * cannot begin at once, as when the host's address is not in the cache. */
struct knock *knock_start(struct loop *loop, const char *address, unsigned timeout_ms,
                          void (*done)(void *arg, bool accepted), void *arg) MUST_CHECK;
/* Frees a knock without calling `done`. Accepts NULL. */
void knock_cancel(struct knock *knock);

#endif
