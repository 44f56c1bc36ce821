/*
 * Verifies a request body against HTTP's standard checksum headers: Content-Digest and Repr-Digest
 * (RFC 9530), and Digest (RFC 3230). Every supported algorithm is verified. Other algorithms are
 * skipped, as the RFCs allow, provided that the same header also names a supported one.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

struct digests;
struct http_head;

#define DIGESTS_MISMATCH                                                                           \
    "the request's body does not match its Content-Digest, Repr-Digest or Digest header, so "      \
    "nothing was stored. Compute the digest of exactly the bytes that this request sends"
#define DIGESTS_IN_TRAILER                                                                         \
    "larder cannot verify a digest in a trailer, so nothing was stored. Send Content-Digest, "     \
    "Repr-Digest or Digest as a header"

/* Parses the digest headers. Sets `*out` to NULL if the request has none. On ST_BAD_REQUEST or
 * ST_CHECKSUM, sets `*why` to a static message for the client. Returns ST_INTERNAL if OpenSSL lacks
 * an algorithm. */
[[nodiscard]] enum status digests_new(struct digests **out, const struct http_head *head,
                                      const char **why);
/* These three functions accept NULL. digests_check() returns ST_CHECKSUM if the bytes that were
 * added do not match. */
void digests_add(struct digests *digests, const void *data, size_t len);
[[nodiscard]] enum status digests_check(struct digests *digests);
void digests_free(struct digests *digests);

/* Verifies the digest headers of a request that has no body. Returns the same errors as
 * digests_new(). */
[[nodiscard]] enum status digests_check_empty(const struct http_head *head, const char **why);
