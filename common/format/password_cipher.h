/*
 * Encrypts a small text with a password, for storage. Argon2id derives the encryption key, and
 * AES-256-GCM authenticates the text. mc_cipher.h describes the layout of the result.
 *
 * Each call needs 64 MiB and about 0.1 s, so never make it on an event loop. Both functions append
 * to `out`, which must not be used after a failure.
 */
#pragma once

struct buf;

/* Each result has a new random salt and nonce. */
[[nodiscard]] bool password_encrypt(const char *password, const struct buf *text, struct buf *out);
/* Returns false if the password is wrong, or if the message is corrupt. */
[[nodiscard]] bool password_decrypt(const char *password, const struct buf *message,
                                    struct buf *out);
