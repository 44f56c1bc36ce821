/* Derives signing keys, and caches them in a direct-mapped table (signing_keys.h). */
#include "common/access/signing_keys.h"

#include <pthread.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/lock.h"

enum { SLOTS = 4096 };

/* An empty slot matches nothing, because no known text has a digest of zeros. */
static struct slot {
    struct signing_key_id id;
    unsigned char key[SHA256_SIZE];
} slots[SLOTS];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

bool signing_key_identify(const char *secret, const char *scope, struct signing_key_id *id)
{
    SCOPED_BUF text = {};
    buf_add(&text, scope, strlen(scope) + 1);
    buf_adds(&text, secret);
    return crypto_digest(CRYPTO_SHA256, text.data, text.len, id->digest);
}

/* The HMAC of each component of the scope is the key for the next one. */
bool signing_key_derive(const char *secret, const char *scope, unsigned char key[SHA256_SIZE])
{
    SCOPED_BUF first = {};
    buf_adds(&first, "AWS4");
    buf_adds(&first, secret);

    bool ok = crypto_hmac(CRYPTO_SHA256, first.data, first.len, scope, strcspn(scope, "/"), key);
    for (const char *at = strchr(scope, '/'); ok && at; at = strchr(at + 1, '/'))
        ok = crypto_hmac(CRYPTO_SHA256, key, SHA256_SIZE, at + 1, strcspn(at + 1, "/"), key);
    return ok;
}

static struct slot *slot_of(const struct signing_key_id *id)
{
    return &slots[(id->digest[0] << 8 | id->digest[1]) % SLOTS];
}

bool signing_keys_find(const struct signing_key_id *id, unsigned char key[SHA256_SIZE])
{
    (void)pthread_mutex_lock(&lock);
    const struct slot slot = *slot_of(id);
    (void)pthread_mutex_unlock(&lock);

    if (!crypto_equal(&slot.id, id, sizeof *id))
        return false;
    memcpy(key, slot.key, SHA256_SIZE);
    return true;
}

void signing_keys_add(const struct signing_key_id *id, const unsigned char key[SHA256_SIZE])
{
    struct slot *slot = slot_of(id);
    SCOPED_LOCK(&lock);
    slot->id = *id;
    memcpy(slot->key, key, SHA256_SIZE);
}
