/* A receipt describes a deposit (deposit.h). A follower sends it to the leader in place of the
 * upload's body; see larder-protocol(7), 'Deposits'. */
#pragma once

#include "common/access/checksum.h"
#include "common/base/hashes/md5.h"
#include "common/encryption/client_key.h"
#include "common/format/objects/record.h"
#include "common/http/http_source.h"
#include "common/protocol/features.h"

struct receipt {
    char id[DEPOSIT_ID + 1];
    /* How long ago the request reached the follower. Unlike a timestamp, an age does not require
     * synchronized clocks. */
    uint64_t age_ms;
    struct http_source body;        /* It has only a length. */
    struct checksum_value checksum; /* The verified S3 checksum, if any. */
    struct record at;               /* It has only the deposit's locations. */
    bool is_encrypted;
    unsigned char object_id[OBJECT_ID_SIZE]; /* The ID in the encrypted frames, or zeros. */
    char md5[MD5_HEX + 1]; /* The plain text's MD5 if the deposit has the store's key, or "". */
};

/* Appends the value of HEADER_RECEIPT. */
void receipt_encode(struct buf *out, const struct receipt *receipt);
/* Returns NULL if the text is malformed. */
[[nodiscard]] struct receipt *receipt_parse(const char *text);
/* Frees the result of receipt_parse(). Accepts NULL. */
void receipt_free(struct receipt *receipt);

/* Returns the age of the request, or 0 if `receipt` is NULL. The leader uses it to check signatures
 * and retention dates as of the request's arrival. Otherwise they could expire during a long
 * upload. */
static inline uint64_t receipt_age_ms(const struct receipt *receipt)
{
    return receipt ? receipt->age_ms : 0;
}
