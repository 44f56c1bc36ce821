/* The key that a client sends to have an object encrypted (SSE-C). It is never stored, and is used
 * only to derive other keys; see larder-files(5), 'Encrypted objects'. The store's key (key_ring.h)
 * can take its place. */
#pragma once

#include <stddef.h>

enum { CLIENT_KEY_SIZE = 32, OBJECT_ID_SIZE = 16, STORE_KEY_ID_SIZE = 8 };

struct client_key {
    bool is_set;
    unsigned char bytes[CLIENT_KEY_SIZE];
    bool is_of_store;
    unsigned char id[STORE_KEY_ID_SIZE]; /* Only the store's keys have an ID. */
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
