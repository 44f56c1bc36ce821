/*
 * The body of a request, freed of aws-chunked and checked against its hash, signatures and
 * checksum. Bytes are passed on before they are checked, the last ones too: nothing may be
 * committed before the sink's `end`, which may also say ST_INCOMPLETE, ST_PAYLOAD_HASH,
 * ST_SIGNATURE or ST_CHECKSUM.
 */
#ifndef LARDER_COMMON_PAYLOAD_H
#define LARDER_COMMON_PAYLOAD_H

#include "common/http/http_source.h"

struct payload;
struct signer;

/* Keeps neither `head` nor `signer`. `checksums` false: x-amz-checksum- fields are not about this
 * body. ST_PAYLOAD_HASH, ST_CHECKSUM, ST_INCOMPLETE for fields that no body can match;
 * ST_NO_MEMORY. */
enum status payload_new(struct payload **made, struct http_request *req,
                        const struct http_head *head, const struct signer *signer,
                        bool checksums) MUST_CHECK;
/* It never gives more bytes than its length. */
struct http_source *payload_source(struct payload *p);
/* Whether reading has begun. */
bool payload_is_begun(const struct payload *p) MUST_CHECK;
/* The checksum's field, in lower case, and its base64, which is the payload's: from the head at
 * once, from a trailer after the end. False: none. */
bool payload_checksum(const struct payload *p, const char **name, const char **value) MUST_CHECK;
/* Once reading has begun, only together with the answer or after it. A sink that answers from
 * within `data` frees it there. NULL is fine. */
void payload_free(struct payload *p);

#endif
