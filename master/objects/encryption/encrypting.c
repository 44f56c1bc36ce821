/* Gives a PUT its label, and the source that encrypts its bytes. */
#include "master/objects/encryption/encrypting.h"

#include <string.h>

#include "master/objects/encryption/cipher_source.h"
#include "master/objects/put/put.h"

enum status encrypting_add_label(struct encrypting *encrypting, const struct key *name,
                                 const unsigned char *id, bool is_upload, struct buf *headers)
{
    if (!encrypting->key)
        return ST_OK;
    if (!cipher_label_make(&encrypting->label, encrypting->key, name, id, is_upload))
        return ST_INTERNAL;

    cipher_label_add(headers, &encrypting->label);
    memcpy(encrypting->id, encrypting->label.id, OBJECT_ID_SIZE);
    return ST_OK;
}

enum status encrypting_wrap(struct encrypting *encrypting, struct worker *worker,
                            const struct key *name, struct put_operation *put)
{
    if (!encrypting->key || !put->source || put->adopts)
        return ST_OK;

    const struct encryption_spec spec = {
        .worker = worker,
        .plain = put->source,
        .key = encrypting->key,
        .name = name,
        .id = encrypting->id,
        .part = encrypting->part,
        .md5 = put->md5,
        .computed_md5 = encrypting_has_store_key(encrypting) ? encrypting->md5 : NULL,
        .arrived = &encrypting->arrived};

    put->arrived = &encrypting->arrived;
    put->source = encrypting->source = cipher_source_encrypting(&spec);
    put->md5[0] = 0;
    put->transforms = true;
    put->skip_md5 = put->unverified = false;
    return put->source ? ST_OK : ST_INTERNAL;
}
