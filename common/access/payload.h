/*
 * The body of a request, freed of aws-chunked and checked against its hash, signatures and
 * checksum. Bytes are passed on before they are checked, the last ones too: nothing may be
 * committed before the sink's `end`, which may also say ST_INCOMPLETE, ST_PAYLOAD_HASH,
 * ST_SIGNATURE or ST_CHECKSUM.
 */
#ifndef LARDER_COMMON_PAYLOAD_H
#define LARDER_COMMON_PAYLOAD_H

#include "common/http/http_source.h"

struct checksum_value;
struct payload;
struct signer;

/* Keeps neither `head` nor `signer`. `checksums` false: x-amz-checksum- fields are not about this
 * body. ST_PAYLOAD_HASH, ST_CHECKSUM, ST_INCOMPLETE for fields that no body can match;
 * ST_BAD_REQUEST if the headers contradict each other or name something unknown; ST_NO_MEMORY.
 * `*why` is set to a static message for the client, or to NULL if the status says it all. */
enum status payload_new(struct payload **out, struct http_request *req,
                        const struct http_head *head, const struct signer *signer, bool checksums,
                        const char **why) MUST_CHECK;
/* It never gives more bytes than its length. */
struct http_source *payload_source(struct payload *p);
/* Whether reading has begun. */
bool payload_is_begun(const struct payload *p) MUST_CHECK;
/* The checksum of the body. If it is in a header it is known at once, although not yet verified;
 * otherwise its base64 is empty until the end. It lives as long as the payload. */
const struct checksum_value *payload_checksum(const struct payload *p);
/* Returns a static message that explains an ST_CHECKSUM at the end, or NULL. */
const char *payload_why(const struct payload *p);
/* Once reading has begun, only together with the answer or after it. A sink that answers from
 * within `data` frees it there. NULL is fine. */
void payload_free(struct payload *p);

#endif
