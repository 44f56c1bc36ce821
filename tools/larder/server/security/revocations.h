/*
 * The cluster secrets and CAs that a store has given up after a leak.
 *
 * A cluster secret that begins with NEW_CA_PREFIX asks for a CA that is derived from it. The
 * request is part of the secret, so that no machine can get one without the other. A machine that
 * starts with such a secret *revokes* its former secret and CA. The record and the token list their
 * fingerprints, and no token, disk or backup that still has them is used again.
 */
#pragma once

#include "common/access/secret.h"

#define SEE_LEAK "see larder-secrets(7), 'A disk, machine or token is lost'"

struct buf;
struct json;

enum {
    /* Any client could test guesses of a shorter secret against the CA that is derived from it. */
    CA_SECRET_MIN = 32,
    FINGERPRINT_LENGTH = 16,
    REVOCATIONS_MAX = 64 /* Beyond this number, the oldest are forgotten. */
};

struct revocations {
    char hex[REVOCATIONS_MAX * FINGERPRINT_LENGTH + 1]; /* The fingerprints, oldest first. */
};

/* In these functions, a secret is the content of a file with a cluster secret. Its
 * encoding and white space do not matter, and an empty secret is never revoked. */

enum ca_request { CA_KEPT, CA_REPLACED, CA_SECRET_TOO_SHORT };
[[nodiscard]] enum ca_request revocations_find_request(const struct buf *secret);
/* Returns false if the secret is empty. A fingerprint does not reveal the secret. */
[[nodiscard]] bool revocations_fingerprint(const struct buf *secret,
                                           char hex[FINGERPRINT_LENGTH + 1]);
[[nodiscard]] bool revocations_are_same(const struct buf *secret, const struct buf *other);
[[nodiscard]] bool revocations_have(const struct revocations *list, const struct buf *secret);
/* Returns whether `secret` is just the prefix, followed by `last` or by a revoked secret. */
[[nodiscard]] bool revocations_is_disguised(const struct revocations *list,
                                            const struct buf *secret, const struct buf *last);
/* Revokes `former`, unless it is the same as `present`. */
void revocations_add(struct revocations *list, const struct buf *former, const struct buf *present);
/* These work like the two above, for the first certificate in the PEM text. */
[[nodiscard]] bool revocations_have_ca(const struct revocations *list, const struct buf *ca);
void revocations_add_ca(struct revocations *list, const struct buf *former,
                        const struct buf *present);
void revocations_merge(struct revocations *list, const struct revocations *other);

/* These two handle the optional member "revoked" of a JSON object. */
[[nodiscard]] bool revocations_read(struct revocations *list, const struct json *object);
void revocations_format(const struct revocations *list, struct buf *out);
