/* The texts that S3's signatures are made of. Pure: they are appended to `out`. */
#ifndef LARDER_COMMON_CANONICAL_H
#define LARDER_COMMON_CANONICAL_H

#include "common/http/http_head.h"

struct buf;

/* Version 4's canonical request. `names`: the signed fields, with ';' between them. `as_sent`: path
 * and query stay as they are, as curl 7 signs them. ST_BAD_REQUEST: a bad escape, over 100
 * parameters or names; ST_NO_MEMORY. */
enum status canonical_v4(struct buf *out, const struct http_head *head, const char *names,
                         const char *body_hash, bool as_sent) MUST_CHECK;

/* Version 2's string to sign. `host_bucket` may be NULL. `slash`: with a '/' behind a path that is
 * only a bucket, as botocore signs it. The same errors. */
enum status canonical_v2(struct buf *out, const struct http_head *head, const char *date,
                         const char *host_bucket, bool slash) MUST_CHECK;

/* Whether `names`, with ';' between them, has that one, in any case of letters. */
bool canonical_lists(const char *names, const char *name) MUST_CHECK;

#endif
