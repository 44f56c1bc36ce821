/*
 * A hasher computes the trailer of an upload (common/protocol/trailer.h) on a thread pool, so that
 * the event loop can receive and send bytes meanwhile. It reads the bytes from a ring buffer, which
 * the caller fills. The ring belongs to the hasher, because a thread may still be reading it when
 * the upload is aborted.
 *
 * Positions count from the start of the object. The byte at position P is at P % the ring's size.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct hasher;
struct trailer;
struct worker;

enum { HASHER_RING = 512 * 1024 }; /* The usual size of a ring, and the smallest. */

/* Creates a hasher for an object of `length` bytes. `advanced` is called on the worker's loop when
 * hasher_position() has grown, and may free the hasher. Returns NULL if there is no memory for the
 * ring, or if OpenSSL lacks MD5. */
[[nodiscard]] struct hasher *hasher_new(struct worker *worker, uint64_t length,
                                        void (*advanced)(void *arg), void *arg);
/* Frees the hasher and its ring. `advanced` is not called afterwards. Accepts NULL. */
void hasher_free(struct hasher *hasher);

char *hasher_ring(const struct hasher *hasher, size_t *size);
/* Declares that the ring has been filled up to position `end`. */
void hasher_supply(struct hasher *hasher, uint64_t end);
/* Returns the position up to which the bytes have been hashed and may be overwritten. */
uint64_t hasher_position(const struct hasher *hasher);
/* Returns the result, once hasher_position() has reached the object's length. Call it only once.
 * Returns ST_OK or ST_INTERNAL. */
[[nodiscard]] enum status hasher_finish(struct hasher *hasher, struct trailer *trailer);
