/*
 * Encrypts and authenticates a text with AES-256-GCM, under a key that is derived from the cluster
 * secret and a purpose. The sealed form is the base64 of a random nonce, the ciphertext and the
 * tag. The functions may be called from any thread.
 */
#ifndef LARDER_COMMON_SEAL_H
#define LARDER_COMMON_SEAL_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct buf;

/* Appends the sealed form of `text`. Returns false if there is no secret, or if memory runs out. */
bool seal(struct buf *out, const char *purpose, const struct buf *text) MUST_CHECK;

enum unsealed {
    UNSEAL_FAILED, /* The text was changed or sealed with another secret, or memory ran out. */
    UNSEALED,
    UNSEALED_PREVIOUS /* It was sealed with the previous secret (secret_setup_previous()). */
};

/* Replaces the content of `out` with the original text, or with nothing after a failure. */
enum unsealed unseal(struct buf *out, const char *purpose, const char *sealed,
                     size_t len) MUST_CHECK;

#endif
