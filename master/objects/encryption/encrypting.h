/* The part of a PUT that concerns encryption, with a client's key or with the store's. It makes the
 * label, and wraps the source of the bytes. Without a key, it changes nothing. */
#pragma once

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/encryption/cipher_label.h"

struct put_operation;
struct worker;

struct encrypting {
    const struct client_key *key; /* The caller sets this, or leaves it NULL. */
    unsigned part;                /* The caller sets the number of a part. */
    struct cipher_label label;
    unsigned char id[OBJECT_ID_SIZE]; /* The ID in the frames. */
    /* With the store's key, this has the MD5 of the plain text once the source has ended. */
    char md5[MD5_HEX + 1];
    uint64_t arrived; /* The bytes that have reached the source; see struct put_operation. */
    struct http_source *source; /* The caller frees it with cipher_source_free(). */
};

static inline bool encrypting_has_store_key(const struct encrypting *encrypting)
{
    return encrypting->key && encrypting->key->is_of_store;
}

/* Makes the label of an object, a part or an upload's marker, and appends it to `headers`. If `id`
 * is NULL, the ID is random. */
[[nodiscard]] enum status encrypting_add_label(struct encrypting *encrypting,
                                               const struct key *name, const unsigned char *id,
                                               bool is_upload, struct buf *headers);
/* Makes the PUT store its source encrypted. The MD5 that it expects then applies to the plain
 * text. */
[[nodiscard]] enum status encrypting_wrap(struct encrypting *encrypting, struct worker *worker,
                                          const struct key *name, struct put_operation *put);
/* Returns the MD5 that the client is told, for an object whose stored bytes have `md5`. */
static inline const char *encrypting_shown_md5(const struct encrypting *encrypting, const char *md5)
{
    return encrypting_has_store_key(encrypting) ? encrypting->md5 : md5;
}
