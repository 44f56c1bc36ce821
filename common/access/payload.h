/*
 * A payload is the body of a request without its aws-chunked framing. It is verified against the
 * hash, chunk signatures and checksums that the client sent.
 *
 * The caller receives the body through a sink, which is a pair of callbacks named `data` and `end`
 * (http_request.h). All bytes, including the last ones, reach the sink before they are verified.
 * The caller must therefore commit nothing until the sink's `end` reports success. Verification
 * fails with ST_INCOMPLETE, ST_PAYLOAD_HASH, ST_SIGNATURE or ST_CHECKSUM.
 */
#pragma once

#include "common/http/http_source.h"

struct checksum_value;
struct payload;
struct signer;

/*
 * Creates the payload of a request. It keeps no pointer to `head` or `signer`. Pass false for
 * `checksums` if the x-amz-checksum- headers describe something other than this body.
 *
 * Returns ST_PAYLOAD_HASH, ST_CHECKSUM or ST_INCOMPLETE if no body could match the headers,
 * ST_BAD_REQUEST if the headers contradict each other or name something unknown, or ST_INTERNAL if
 * OpenSSL lacks an algorithm.
 *
 * `*why` is set to a static message for the client, or to NULL if the status needs no explanation.
 */
[[nodiscard]] enum status payload_new(struct payload **out, struct http_request *req,
                                      const struct http_head *head, const struct signer *signer,
                                      bool checksums, const char **why);
/* Makes the payload read from `origin` instead of the request. `origin` must outlive the
 * reading. */
void payload_read_from(struct payload *p, struct http_source *origin);
/* Makes the payload call `why_late` once it has verified the complete body. If that returns a
 * static message instead of NULL, the sink ends with ST_LAGGING. */
void payload_refuse_if_late(struct payload *p, const char *(*why_late)(void *arg), void *arg);
/* Returns the source from which the body is read. If the source's `length` is known, the sink never
 * receives more than that many bytes. */
struct http_source *payload_source(struct payload *p);
/* Returns whether reading has started. */
[[nodiscard]] bool payload_has_started(const struct payload *p);
/* Returns the checksum of the body. The pointer can be used until the payload is freed. If the
 * client sent the checksum in a header, it is available immediately, before it has been verified.
 * Otherwise, its `base64` member is empty until the body has ended. */
const struct checksum_value *payload_checksum(const struct payload *p);
/* If the sink's `end` has received ST_CHECKSUM or ST_LAGGING, this may return a static message for
 * the client that explains why. Otherwise it returns NULL. */
const char *payload_why(const struct payload *p);
/* Frees the payload, and accepts NULL. Once reading has started, do not call it before responding
 * to the request. A sink may respond and then free the payload from within its `data` callback. */
void payload_free(struct payload *p);
