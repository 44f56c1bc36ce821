/* Begins the encryption of an S3 upload or copy, and hides the checksums that would identify the
 * plain text. */
#include "master/s3/objects/encrypting.h"

#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/store_key/masked_digests.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/s3.h"

static bool add_label(struct encrypting *encrypting, struct s3 *s3, const unsigned char *id,
                      bool is_upload, struct buf *headers)
{
    encrypting->key = s3->client_key.is_set ? &s3->client_key : s3->store_key;
    return s3_check(s3, encrypting_add_label(encrypting, &s3->key, id, is_upload, headers),
                    "cannot encrypt the object, because OpenSSL has failed");
}

bool encrypting_begin_upload(struct encrypting *encrypting, struct s3 *s3, struct buf *headers)
{
    return add_label(encrypting, s3, NULL, true, headers);
}

static bool accept_receipt(struct encrypting *encrypting, struct s3 *s3)
{
    const struct receipt *receipt = s3->receipt;
    if ((receipt->md5[0] != '\0') != encrypting_has_store_key(encrypting))
        return s3_check(s3, ST_BUSY,
                        "the bucket's encryption changed during the upload. Try again");

    if (receipt->is_encrypted != (encrypting->key != NULL) ||
        memcmp(receipt->object_id, encrypting->id, OBJECT_ID_SIZE) != 0)
        return s3_check(s3, ST_BAD_REQUEST, "the deposit is not encrypted for this upload");

    memcpy(encrypting->md5, receipt->md5, sizeof encrypting->md5);
    return true;
}

/* A follower has encrypted its deposit already, so the receipt supplies the object's ID. */
bool encrypting_begin(struct encrypting *encrypting, struct s3 *s3, const struct meta *upload,
                      struct buf *headers)
{
    if (encrypting->part)
        s3->store_key = meta_store_key(upload);

    const unsigned char *id = s3->receipt && !encrypting->part ? s3->receipt->object_id : NULL;
    if (!add_label(encrypting, s3, id, false, headers))
        return false;

    /* The frames of a part carry the ID of its upload. */
    if (encrypting->key && encrypting->part) {
        struct cipher_label of_upload;
        if (!cipher_label_read(&of_upload, upload))
            return s3_check(s3, ST_ALTERED, NULL);
        memcpy(encrypting->id, of_upload.id, OBJECT_ID_SIZE);
    }
    return s3->receipt ? accept_receipt(encrypting, s3) : true;
}

/*
 * Masks a checksum with the client's key, or unmasks it, which is the same operation. Returns no
 * checksum if that fails.
 */
static struct checksum_value toggle_mask(const struct cipher_label *label,
                                         const struct client_key *key, struct checksum_value value)
{
    if (!value.base64[0])
        return (struct checksum_value){};
    if (!cipher_label_mask(label, key, checksum_name(value.algorithm), value.base64))
        return (struct checksum_value){};
    return value;
}

struct checksum_value encrypting_hide_checksum(const struct encrypting *encrypting,
                                               struct checksum_value value)
{
    if (!encrypting->key)
        return value;
    if (!encrypting->part || encrypting_has_store_key(encrypting))
        return (struct checksum_value){};
    return toggle_mask(&encrypting->label, encrypting->key, value);
}

struct checksum_value s3_part_checksum(const struct s3 *s3, const struct meta *part)
{
    const struct checksum_value value = stored_checksum_of(part->headers).value;
    struct cipher_label label;
    if (!meta_is_encrypted(part) || meta_has_store_key(part))
        return value;

    bool has_key = s3->client_key.is_set && cipher_label_read(&label, part) &&
                   cipher_label_verify(&label, &s3->client_key, &s3->key) == CIPHER_VALID;
    return has_key ? toggle_mask(&label, &s3->client_key, value) : (struct checksum_value){};
}
