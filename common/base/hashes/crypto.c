/*
 * Computes digests and HMACs with OpenSSL's EVP interface.
 *
 * Looking up an algorithm by name takes longer than computing a short digest, so each algorithm is
 * fetched once per process. So does creating a context, so each thread reuses its contexts.
 */
#include "common/base/hashes/crypto.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"

enum { KINDS = CRYPTO_SHA512 + 1 };

static struct algorithm {
    char name[8];
    size_t size;
    EVP_MD *digest;
    EVP_MAC_CTX *hmac; /* A template that each thread duplicates and never modifies. */
} algorithms[KINDS] = {
    [CRYPTO_SHA1] = {.name = "SHA1", .size = SHA1_SIZE},
    [CRYPTO_SHA256] = {.name = "SHA256", .size = SHA256_SIZE},
    [CRYPTO_SHA512] = {.name = "SHA512", .size = SHA512_SIZE},
};

/* A thread's contexts. Each is created at its first use, and discarded after a failure. */
struct contexts {
    EVP_MD_CTX *digest[KINDS];
    EVP_MAC_CTX *hmac[KINDS];
};

static thread_local struct contexts contexts;
static pthread_key_t contexts_key; /* Its destructor frees the contexts when a thread exits. */
static bool has_contexts_key;

static void free_contexts(void *arg)
{
    struct contexts *own = arg;
    for (size_t i = 0; i < KINDS; i++) {
        EVP_MD_CTX_free(own->digest[i]);
        EVP_MAC_CTX_free(own->hmac[i]);
    }
    *own = (struct contexts){};
}

static void fetch(void)
{
    /* OpenSSL cannot duplicate a context that has no key. */
    static const unsigned char any_key[SHA256_SIZE];
    EVP_MAC *mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    for (size_t i = 0; mac && i < KINDS; i++) {
        struct algorithm *a = &algorithms[i];
        OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, a->name, 0),
                               OSSL_PARAM_construct_end()};
        a->digest = EVP_MD_fetch(NULL, a->name, NULL);

        EVP_MAC_CTX *hmac = EVP_MAC_CTX_new(mac);
        if (hmac && EVP_MAC_init(hmac, any_key, sizeof any_key, params))
            a->hmac = hmac;
        else
            EVP_MAC_CTX_free(hmac);
    }
    EVP_MAC_free(mac);

    has_contexts_key = pthread_key_create(&contexts_key, free_contexts) == 0;
}

static const struct algorithm *algorithm(enum crypto_kind kind)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fetch);
    return &algorithms[kind];
}

/* Ends a use of the thread's contexts, and returns `ok`. They are kept only if they work and will
 * be freed when the thread exits. */
static bool release_contexts(bool ok)
{
    if (!ok || !has_contexts_key || pthread_setspecific(contexts_key, &contexts) != 0)
        free_contexts(&contexts);
    return ok;
}

bool crypto_digest(enum crypto_kind kind, const void *data, size_t len, unsigned char *out)
{
    const struct algorithm *a = algorithm(kind);
    if (!contexts.digest[kind])
        contexts.digest[kind] = allocated(EVP_MD_CTX_new());

    EVP_MD_CTX *digest = contexts.digest[kind];
    bool ok = a->digest && EVP_DigestInit_ex2(digest, a->digest, NULL) &&
              EVP_DigestUpdate(digest, data, len) && EVP_DigestFinal_ex(digest, out, NULL);
    return release_contexts(ok);
}

bool crypto_hmac(enum crypto_kind kind, const void *key, size_t key_len, const void *data,
                 size_t len, unsigned char *out)
{
    const struct algorithm *a = algorithm(kind);
    if (!contexts.hmac[kind] && a->hmac)
        contexts.hmac[kind] = EVP_MAC_CTX_dup(a->hmac);

    EVP_MAC_CTX *hmac = contexts.hmac[kind];
    size_t written;
    /* If the key were NULL, OpenSSL would use the previous one. */
    bool ok = hmac && EVP_MAC_init(hmac, key_len ? key : "", key_len, NULL) &&
              EVP_MAC_update(hmac, data, len) && EVP_MAC_final(hmac, out, &written, a->size);
    return release_contexts(ok);
}

struct crypto_hash {
    EVP_MD_CTX *context;
    bool failed;
};

struct crypto_hash *crypto_hash_new(enum crypto_kind kind)
{
    struct crypto_hash *hash = xcalloc(1, sizeof *hash);
    hash->context = allocated(EVP_MD_CTX_new());
    if (EVP_DigestInit_ex2(hash->context, algorithm(kind)->digest, NULL))
        return hash;

    crypto_hash_free(hash);
    return NULL;
}

void crypto_hash_add(struct crypto_hash *hash, const void *data, size_t len)
{
    if (hash->failed)
        return;
    hash->failed = !EVP_DigestUpdate(hash->context, data, len);
}

bool crypto_hash_end(struct crypto_hash *hash, unsigned char *out)
{
    if (hash->failed)
        return false;

    bool ok = EVP_DigestFinal_ex(hash->context, out, NULL) &&
              EVP_DigestInit_ex2(hash->context, NULL, NULL);
    hash->failed = !ok;
    return ok;
}

void crypto_hash_free(struct crypto_hash *hash)
{
    if (hash)
        EVP_MD_CTX_free(hash->context);
    free(hash);
}

bool crypto_equal(const void *a, const void *b, size_t len)
{
    return CRYPTO_memcmp(a, b, len) == 0;
}

void crypto_hex(const unsigned char digest[SHA256_SIZE], char hex[SHA256_HEX + 1])
{
    hex_encode(hex, digest, SHA256_SIZE);
}

bool crypto_unhex(const char *text, unsigned char digest[SHA256_SIZE])
{
    return strlen(text) == SHA256_HEX && hex_decode(digest, text, SHA256_SIZE);
}
