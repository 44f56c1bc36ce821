/* Encrypts an upload or a copy with the client's key (SSE-C). It makes the label, wraps the source
 * of the bytes, and hides the checksums that would identify the plain text. */
#include "master/s3/objects/encrypting.h"

#include <string.h>

#include "common/access/stored_checksum.h"
#include "master/objects/cipher_source.h"
#include "master/objects/put/put.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/s3.h"

static bool add_label(struct cipher_label *label, struct s3 *s3, const unsigned char *id,
                      bool is_upload, struct buf *headers)
{
    if (!cipher_label_make(label, &s3->client_key, &s3->key, id, is_upload))
        return s3_check(s3, ST_INTERNAL, "cannot encrypt the object, because OpenSSL has failed");
    cipher_label_add(headers, label);
    return true;
}

bool encrypting_begin_upload(struct s3 *s3, struct buf *headers)
{
    struct cipher_label label;
    if (!s3->client_key.is_set)
        return true;
    return add_label(&label, s3, NULL, true, headers);
}

/* A follower has encrypted its deposit already, so the receipt supplies the object's ID. */
bool encrypting_begin(struct encrypting *encrypting, struct s3 *s3, const struct meta *upload,
                      struct buf *headers)
{
    const struct receipt *receipt = s3->receipt;
    if (s3->client_key.is_set) {
        const unsigned char *id = receipt && !encrypting->part ? receipt->object_id : NULL;
        if (!add_label(&encrypting->label, s3, id, false, headers))
            return false;

        /* The frames of a part carry the ID of its upload. */
        struct cipher_label of_frames = encrypting->label;
        if (encrypting->part && !cipher_label_read(&of_frames, upload))
            return s3_check(s3, ST_ALTERED, NULL);
        memcpy(encrypting->id, of_frames.id, OBJECT_ID_SIZE);
    }

    if (!receipt)
        return true;
    bool receipt_matches = receipt->is_encrypted == s3->client_key.is_set &&
                           !memcmp(receipt->object_id, encrypting->id, OBJECT_ID_SIZE);
    if (!receipt_matches)
        return s3_check(s3, ST_BAD_REQUEST, "the deposit is not encrypted for this upload");
    return true;
}

enum status encrypting_wrap(struct encrypting *encrypting, struct s3 *s3, struct put_operation *put)
{
    if (!s3->client_key.is_set || !put->source || put->adopts)
        return ST_OK;

    const struct encryption_spec spec = {.worker = s3->worker,
                                         .plain = put->source,
                                         .key = &s3->client_key,
                                         .name = &s3->key,
                                         .id = encrypting->id,
                                         .part = encrypting->part,
                                         .md5 = put->md5,
                                         .arrived = &encrypting->arrived};

    put->arrived = &encrypting->arrived;
    put->source = encrypting->source = cipher_source_encrypting(&spec);
    put->md5[0] = 0;
    return put->source ? ST_OK : ST_INTERNAL;
}

/*
 * Masks a checksum with the client's key, or unmasks it, which is the same operation. Returns no
 * checksum if that fails.
 */
static struct checksum_value toggle_mask(const struct cipher_label *label, const struct s3 *s3,
                                         struct checksum_value value)
{
    if (!value.base64[0])
        return (struct checksum_value){};
    if (!cipher_label_mask(label, &s3->client_key, checksum_name(value.algorithm), value.base64))
        return (struct checksum_value){};
    return value;
}

struct checksum_value encrypting_hide_checksum(const struct encrypting *encrypting,
                                               const struct s3 *s3, struct checksum_value value)
{
    if (!s3->client_key.is_set)
        return value;
    return encrypting->part ? toggle_mask(&encrypting->label, s3, value)
                            : (struct checksum_value){};
}

struct checksum_value s3_part_checksum(const struct s3 *s3, const struct meta *part)
{
    const struct checksum_value value = stored_checksum_of(part->headers).value;
    struct cipher_label label;
    if (!meta_is_encrypted(part))
        return value;

    bool has_key = s3->client_key.is_set && cipher_label_read(&label, part) &&
                   cipher_label_verify(&label, &s3->client_key, &s3->key) == CIPHER_VALID;
    return has_key ? toggle_mask(&label, s3, value) : (struct checksum_value){};
}
