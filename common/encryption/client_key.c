/* Derives keys from a client's encryption key with OpenSSL's HKDF. */
#include "common/encryption/client_key.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <string.h>

#include "common/base/hashes/crypto.h"

enum { PURPOSE_MAX = 32 };

bool client_key_derive(const unsigned char secret[CLIENT_KEY_SIZE], const struct derivation *how,
                       unsigned char *out, size_t len)
{
    static char digest[] = "SHA256";
    unsigned char info[PURPOSE_MAX + SHA256_SIZE];
    size_t purpose_len = strlen(how->purpose);
    assert(purpose_len <= PURPOSE_MAX);

    unsigned char *context_digest = mempcpy(info, how->purpose, purpose_len);
    if (!crypto_digest(CRYPTO_SHA256, how->context, how->context_len, context_digest))
        return false;

    const OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)secret, CLIENT_KEY_SIZE),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *)how->salt, how->salt_len),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info, purpose_len + SHA256_SIZE),
        OSSL_PARAM_construct_end()};

    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *context = kdf ? EVP_KDF_CTX_new(kdf) : NULL;
    bool ok = context && EVP_KDF_derive(context, out, len, params) > 0;
    EVP_KDF_CTX_free(context);
    EVP_KDF_free(kdf);
    return ok;
}
