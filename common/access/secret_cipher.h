/*
 * Encrypts and authenticates a text with AES-256-GCM, under a key that is derived from the cluster
 * secret and a purpose. The encrypted form is the base64 of a random nonce, the ciphertext and the
 * tag. The functions may be called from any thread.
 */
#pragma once

#include <stddef.h>

struct buf;
struct cluster_secret;

/* Appends the encrypted form of `text`. Returns false if there is no secret, or if OpenSSL fails.
 */
[[nodiscard]] bool secret_encrypt(struct buf *out, const char *purpose, const struct buf *text);

enum decrypted {
    DECRYPT_FAILED, /* The text was changed or encrypted with another secret. */
    DECRYPTED,
    DECRYPTED_PREVIOUS /* It was encrypted with the previous secret (secret_setup_previous()). */
};

/* Replaces the content of `out` with the original text, or with nothing after a failure. */
[[nodiscard]] enum decrypted secret_decrypt(struct buf *out, const char *purpose,
                                            const char *encrypted, size_t len);

/* These work like the functions above, with `secret` instead of the secret of the process. */
[[nodiscard]] bool secret_encrypt_with(const struct cluster_secret *secret, struct buf *out,
                                       const char *purpose, const struct buf *text);
[[nodiscard]] enum decrypted secret_decrypt_with(const struct cluster_secret *secret,
                                                 struct buf *out, const char *purpose,
                                                 const char *encrypted, size_t len);
