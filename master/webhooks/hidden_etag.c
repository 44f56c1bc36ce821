/* Encrypts and decrypts the ETag of a queued event. */
#include "master/webhooks/hidden_etag.h"

#include <string.h>

#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/store_key/key_ring.h"
#include "common/store_key/masked_digests.h"

#define PURPOSE "event"
enum { MARK = '~' };

static struct cluster_secret as_secret(const struct client_key *key)
{
    struct cluster_secret secret;
    memcpy(secret.key, key->bytes, sizeof secret.key);
    return secret;
}

void hidden_etag_make(struct buf *out, const struct meta *meta, const char *md5)
{
    char quoted[META_ETAG];
    client_etag(meta, md5, quoted);
    const struct buf etag = {.data = quoted + 1, .len = strlen(quoted) - strlen("\"\"")};

    const struct client_key *key = meta_store_key(meta);
    if (!key) {
        buf_add(out, etag.data, etag.len);
        return;
    }

    /* If OpenSSL fails, the event still has the mark, and so counts as a creation. */
    const struct cluster_secret secret = as_secret(key);
    buf_addc(out, MARK);
    (void)secret_encrypt_with(&secret, out, PURPOSE, &etag);
}

const char *hidden_etag_show(const char *queued, struct buf *space)
{
    const struct key_ring *ring = key_ring_of_process();
    if (*queued != MARK)
        return queued;

    for (size_t i = 0; i < ring->count; i++) {
        const struct cluster_secret secret = as_secret(&ring->keys[i]);
        if (secret_decrypt_with(&secret, space, PURPOSE, queued + 1, strlen(queued + 1)))
            return buf_text(space);
    }
    return "-"; /* Like any ETag with a hyphen, this is not taken for an MD5. */
}
