/* This file computes MD5 digests with OpenSSL, and converts them to and from text. */
#include "common/base/hashes/md5.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/provider.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/text.h"

/* Logs OpenSSL's error. It also empties this thread's OpenSSL error queue, so that the TLS code
 * does not report the error again. */
static void log_failure(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    log_event(LOG_ERROR, "md5", "error=\"OpenSSL could not compute an MD5 digest: %s\"",
              reason ? reason : "no reason given");
    ERR_clear_error();
}

/* --- The algorithm --- */

/* A FIPS configuration removes MD5 from OpenSSL's default library context, so MD5 is fetched from a
 * private context, to which openssl.cnf does not apply. In FIPS mode, a Linux distribution may
 * change the defaults of private contexts too, so the code asks explicitly for the "default"
 * provider and the "-fips" property. */
static EVP_MD *fetch_algorithm(void)
{
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL); /* Threads may outlive main(). */

    OSSL_LIB_CTX *library = allocated(OSSL_LIB_CTX_new());
    OSSL_PROVIDER *provider = OSSL_PROVIDER_load(library, "default");
    EVP_MD *fetched = provider ? EVP_MD_fetch(library, "MD5", "-fips") : NULL;
    if (fetched)
        return fetched;

    if (provider)
        (void)OSSL_PROVIDER_unload(provider);
    OSSL_LIB_CTX_free(library);
    return NULL;
}

/* Returns the algorithm, which is kept until the process exits. If the fetch fails, this returns
 * NULL and the next call tries again, because memory may have been short only briefly. */
static const EVP_MD *algorithm(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static EVP_MD *_Atomic fetched;
    if (!atomic_load(&fetched)) {
        SCOPED_LOCK(&lock);
        if (!atomic_load(&fetched))
            atomic_store(&fetched, fetch_algorithm());
    }
    return atomic_load(&fetched);
}

static bool start_digest(EVP_MD_CTX *context)
{
    const EVP_MD *md5 = algorithm();
    return context && md5 && EVP_DigestInit_ex2(context, md5, NULL);
}

/* --- Incremental digests --- */

struct md5 {
    EVP_MD_CTX *context;
    bool failed;
};

struct md5 *md5_new(void)
{
    struct md5 *md5 = xcalloc(1, sizeof *md5);
    md5->context = allocated(EVP_MD_CTX_new());
    if (start_digest(md5->context))
        return md5;

    log_failure();
    md5_free(md5);
    return NULL;
}

void md5_free(struct md5 *md5)
{
    if (md5)
        EVP_MD_CTX_free(md5->context);
    free(md5);
}

void md5_update(struct md5 *md5, const void *data, size_t len)
{
    if (!md5->failed && !EVP_DigestUpdate(md5->context, data, len)) {
        log_failure();
        md5->failed = true;
    }
}

enum status md5_finish(struct md5 *md5, unsigned char digest[MD5_SIZE])
{
    if (!md5->failed && !EVP_DigestFinal_ex(md5->context, digest, NULL)) {
        log_failure();
        md5->failed = true;
    }
    return md5->failed ? ST_INTERNAL : ST_OK;
}

/* --- Digests in one call --- */

/* Each thread reuses one OpenSSL context, because choosing the volumes for a key (placement.c)
 * takes several short digests. A new context for each digest would be slower, and all threads would
 * contend for the algorithm's reference count. */
static pthread_key_t context_key;
static bool has_context_key;

static void free_context(void *context)
{
    EVP_MD_CTX_free(context);
}

static void create_context_key(void)
{
    has_context_key = pthread_key_create(&context_key, free_context) == 0;
}

/* Returns this thread's context, which is freed when the thread exits, or NULL on failure. */
static EVP_MD_CTX *thread_context(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, create_context_key);
    if (!has_context_key)
        return NULL;

    EVP_MD_CTX *context = pthread_getspecific(context_key);
    if (context)
        return context;

    context = allocated(EVP_MD_CTX_new());
    if (pthread_setspecific(context_key, context))
        out_of_memory();
    return context;
}

enum status md5_pair(const void *a, size_t a_len, const void *b, size_t b_len,
                     unsigned char digest[MD5_SIZE])
{
    EVP_MD_CTX *context = thread_context();
    if (start_digest(context) && EVP_DigestUpdate(context, a, a_len) &&
        EVP_DigestUpdate(context, b, b_len) && EVP_DigestFinal_ex(context, digest, NULL))
        return ST_OK;

    log_failure();
    /* OpenSSL does not promise that a context can be reused after a failure without a reset. */
    (void)EVP_MD_CTX_reset(context);
    return ST_INTERNAL;
}

/* --- Digests as text --- */

void md5_hex(const unsigned char digest[MD5_SIZE], char hex[MD5_HEX + 1])
{
    hex_encode(hex, digest, MD5_SIZE);
}

enum status md5_finish_hex(struct md5 *md5, char hex[MD5_HEX + 1])
{
    unsigned char digest[MD5_SIZE];
    enum status st = md5_finish(md5, digest);
    if (!st)
        md5_hex(digest, hex);
    return st;
}

int md5_parse(const char *text, char hex[MD5_HEX + 1])
{
    size_t len = strlen(text);
    unsigned char digest[MD5_SIZE];

    if (len != MD5_HEX) {
        if (base64_decode((char *)digest, MD5_SIZE, text, len) != MD5_SIZE)
            return -1;
        md5_hex(digest, hex);
        return 0;
    }

    /* This runs for every record in a listing, so the digits are copied instead of being decoded
     * and encoded again. Setting bit 0x20 makes a letter lower case, and leaves a digit
     * unchanged. */
    for (size_t i = 0; i < MD5_HEX; i++) {
        if (hex_value(text[i]) < 0)
            return -1;
        hex[i] = (char)(text[i] | 0x20);
    }
    hex[MD5_HEX] = 0;
    return 0;
}
