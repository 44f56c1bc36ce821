/*
 * A cache of the keys with which version 4 signatures are made. Deriving such a key takes four
 * HMACs, and a client uses the same one all day.
 *
 * A key is filed under a digest of the secret key and the scope from which it was derived, and not
 * under an account. A changed or removed secret key therefore needs no invalidation, and the cache
 * holds no secret keys. It has a fixed size. The functions may be called from any thread.
 */
#pragma once

#include "common/base/hashes/crypto.h"

struct signing_key_id {
    unsigned char digest[SHA256_SIZE];
};

/* These two functions return false if OpenSSL fails. `scope` has the form
 * DAY/REGION/SERVICE/aws4_request. */
[[nodiscard]] bool signing_key_identify(const char *secret, const char *scope,
                                        struct signing_key_id *id);
[[nodiscard]] bool signing_key_derive(const char *secret, const char *scope,
                                      unsigned char key[SHA256_SIZE]);

/* Copies a key from the cache. Returns false if it is not there. */
[[nodiscard]] bool signing_keys_find(const struct signing_key_id *id,
                                     unsigned char key[SHA256_SIZE]);
/* Caches a key, which may evict another one. */
void signing_keys_add(const struct signing_key_id *id, const unsigned char key[SHA256_SIZE]);
