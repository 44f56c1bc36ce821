/* Sources that encrypt another source, or decrypt a stored object (common/encryption/frames.h). */
#pragma once

#include "common/encryption/frames.h"
#include "common/http/http_source.h"

struct reader_spec;
struct worker;

struct encryption_spec {
    struct worker *worker;
    struct http_source *plain; /* It must outlive the reading, and the caller frees it. */
    const struct client_key *key;
    const struct key *name;
    const unsigned char *id;
    unsigned part;   /* The part's number, or 0. */
    const char *md5; /* The MD5 that the plain text must have, or "". */
    char
        *computed_md5; /* Unless it is NULL, this gets the plain text's MD5 before the sink ends. */
    uint64_t *arrived; /* This counts the bytes of plain text. */
};

/* Returns NULL if the MD5 is needed, but OpenSSL lacks that algorithm. */
[[nodiscard]] struct http_source *cipher_source_encrypting(const struct encryption_spec *spec);
/* The offset and the length refer to the plain text. The caller must have verified the
 * label. The sink gets only authentic bytes, and ends with ST_ALTERED at the first frame that is
 * not. Returns NULL if the label is invalid or does not fit the object's size. */
[[nodiscard]] struct http_source *cipher_source_decrypting(const struct reader_spec *spec);
[[nodiscard]] bool cipher_source_is(const struct http_source *source);
/* It may be called from within the sink, and accepts NULL. */
void cipher_source_free(struct http_source *source);
