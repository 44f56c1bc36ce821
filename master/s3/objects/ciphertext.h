/*
 * The permission `ciphertext` lets an S3 client back up and restore encrypted objects without their
 * encryption keys. The client reads the stored bytes, and gets the object's label
 * (common/encryption/cipher_label.h) as user metadata.
 *
 * A write whose metadata has a label for the object's own name is a *restore*, and needs the
 * permission. A label for another name is ordinary metadata to access keys without the permission,
 * because the store may hold another store's off-site copy.
 *
 * The ciphertext of an object with the store's key is useless without the key ring. Only `larder
 * offsite` saves that, so any other client gets the plain text, even with the permission.
 */
#pragma once

#include "common/encryption/cipher_label.h"
#include "common/http/http_source.h"
#include "master/s3/errors.h"
#include "master/volumes/volumes.h"

struct s3;

/* Returns whether the request gets the stored bytes and size of `key`, if that is encrypted. */
[[nodiscard]] bool s3_sees_ciphertext(const struct s3 *s3, const char *key, size_t len);

/* Returns whether the request gets the stored bytes of the object that it names. */
[[nodiscard]] bool s3_gets_ciphertext(const struct s3 *s3, const struct meta *meta);
/* Returns whether the request must not get the object's plain text, because of HEADER_DECRYPT. */
[[nodiscard]] bool s3_declines_decryption(const struct s3 *s3, const struct meta *meta);
#define DECRYPTION_DECLINED                                                                        \
    "The store has encrypted this object, and the request's header Larder-Decrypt declines its "   \
    "plain text"
/* Returns whether an upload has a label, and may restore ciphertext. */
[[nodiscard]] bool ciphertext_is_sent(const struct s3 *s3);
/* Returns the same for a request that continues the multipart upload with this marker. */
[[nodiscard]] bool ciphertext_is_continued(const struct s3 *s3, const struct meta *upload);

/* Returns why the request cannot have this object's ciphertext, or NULL. */
const char *ciphertext_why_withheld(const struct s3 *s3, const struct meta *meta);
/* Returns the name under which a stored header accompanies the ciphertext. */
const char *ciphertext_header_name(const char *name);
/* Returns whether a request's header is a label or has masked digests, which the limit on user
 * metadata ignores. */
[[nodiscard]] bool ciphertext_is_label(const char *name, const char *value);

/* The verdict on a write. `why` explains `error`. A zeroed struct means an ordinary write. */
struct restore {
    enum s3_error error;
    char why[VOLUMES_WHY + 64];
    bool is_restore;
};

/* Judges the stored headers `lines` of a new object or upload. `size` is NULL for an upload.
 * Otherwise it points to the object's stored size, and a restore's lines are rewritten into those
 * of an encrypted object. */
struct restore ciphertext_restore(const struct s3 *s3, struct buf *lines, const int64_t *size);

/* Passes on the body of an object or of its first part. It fails at the end if the body begins like
 * ciphertext but has no label, or has the label of other bytes. */
struct label_check {
    struct http_source source, *body;
    const struct http_body_sink *sink;
    void *arg;
    bool has_label;
    unsigned char id[OBJECT_ID_SIZE], head[FRAME_HEAD];
    size_t len;
    bool *is_gone;   /* This is set while the sink runs, which may end the request. */
    const char *why; /* This is set if the check has failed. */
};

/* `lines` are the stored headers of the object or of its upload. */
struct http_source *label_check_begin(struct label_check *check, struct http_source *body,
                                      const char *lines);
void label_check_clear(struct label_check *check);
