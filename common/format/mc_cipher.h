/*
 * The encryption of the bodies in MinIO's admin API. The password is the sender's secret key.
 *
 * A message starts with a salt of 32 bytes, one byte for the suite, and a nonce of 8 bytes. The
 * text follows in fragments of 16 KiB, each with a tag. The last fragment may be shorter.
 */
#pragma once

#include "common/base/buf.h"

/* mc uses ChaCha20 on a CPU without AES instructions, and PBKDF2 in a FIPS build. */
enum mc_suite { MC_ARGON2_AES, MC_ARGON2_CHACHA, MC_PBKDF2_AES, MC_SUITES };
enum { MC_SALT_SIZE = 32, MC_KEY_SIZE = 32, MC_FRAGMENT = 16 * 1024, MC_TAG_SIZE = 16 };

struct mc_key {
    enum mc_suite suite;
    unsigned char salt[MC_SALT_SIZE], bytes[MC_KEY_SIZE];
};

/* Takes the suite and the salt from a message. Returns false if it has no valid header. */
[[nodiscard]] bool mc_key_read(struct mc_key *key, const struct buf *message);
/* Chooses a random salt, and a suite that every client can read. */
[[nodiscard]] bool mc_key_choose(struct mc_key *key);
/* Derives key->bytes from the password. Argon2id needs 64 MiB and about 0.1 s, so never call this
 * on an event loop. */
[[nodiscard]] bool mc_key_derive(struct mc_key *key, const char *password);

/* These functions append to `out`, which must not be used after a failure. Each message gets a
 * random nonce, so a response can reuse the encryption key of its request. */
[[nodiscard]] bool mc_encrypt(const struct mc_key *key, const struct buf *text, struct buf *out);
[[nodiscard]] bool mc_decrypt(const struct mc_key *key, const struct buf *message, struct buf *out);

/* Decrypts a response of inspect-data as it arrives. The response starts with the byte 1 and the
 * encryption key, and its nonce is zero. The caller sets the first two members, and zeroes the
 * rest. */
struct mc_download {
    bool (*write)(void *arg, const char *text, size_t len);
    void *arg;
    uint32_t fragments;
    size_t len;
    char bytes[1 + MC_KEY_SIZE + MC_FRAGMENT + MC_TAG_SIZE]; /* The header, and one fragment. */
};

/* These functions return false if the response is corrupt or truncated, or if `write` fails. */
[[nodiscard]] bool mc_download_add(struct mc_download *download, const char *data, size_t len);
[[nodiscard]] bool mc_download_end(struct mc_download *download);
