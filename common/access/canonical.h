/*
 * Builds the canonical text of a request for S3's signature versions 4 and 2. The text is appended
 * to `out`, and the functions have no other effect.
 */
#pragma once

#include "common/http/http_head.h"

struct buf;

/*
 * Appends the canonical request of version 4. `names` lists the signed headers, separated by ';'.
 * If `as_sent` is set, the path and query are not normalized, which is how curl 7 signs them.
 *
 * Returns ST_BAD_REQUEST for an invalid escape, for more than 100 parameters or names, or if the
 * signed headers make the text too long.
 */
[[nodiscard]] enum status canonical_v4(struct buf *out, const struct http_head *head,
                                       const char *names, const char *body_hash, bool as_sent);

enum v2_form {
    V2_AS_SENT,
    V2_BUCKET_SLASH, /* A path that names only a bucket gets a final '/', as botocore signs it. */
    /* A lasting link covers the key instead of its spelling, which proxies change. It does not
     * cover Content-Type and Content-MD5, which mean nothing in a download. */
    V2_LINK
};

/* Appends the StringToSign of a version 2 signature. `host_bucket` is the bucket in the host name,
 * or NULL. Returns ST_BAD_REQUEST for an invalid escape, or if the query is ambiguous or has more
 * than 100 parameters. */
[[nodiscard]] enum status canonical_v2(struct buf *out, const struct http_head *head,
                                       const char *date, const char *host_bucket,
                                       enum v2_form form);

/* Returns whether a version 2 signature covers the query parameter with this name. */
[[nodiscard]] bool canonical_v2_covers(const char *parameter);

/* Returns whether `name` is in the ';'-separated list `names`, ignoring case. */
[[nodiscard]] bool canonical_list_has(const char *names, const char *name);
