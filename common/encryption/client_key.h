/* The key that a client sends to have an object encrypted (SSE-C). It is never stored, and is used
 * only to derive other keys; see larder-files(5), 'Encrypted objects'. */
#pragma once

#include <stddef.h>

enum { CLIENT_KEY_SIZE = 32, OBJECT_ID_SIZE = 16 };

struct client_key {
    bool is_set;
    unsigned char bytes[CLIENT_KEY_SIZE];
};

/* HKDF's info is `purpose`, followed by the SHA-256 of `context`. The context is hashed, because
 * some releases of OpenSSL limit the length of the info. */
struct derivation {
    const char *purpose;
    const void *salt;
    size_t salt_len;
    const void *context;
    size_t context_len;
};

/* Derives `len` bytes with HKDF-SHA256. */
[[nodiscard]] bool client_key_derive(const unsigned char secret[CLIENT_KEY_SIZE],
                                     const struct derivation *how, unsigned char *out, size_t len);
