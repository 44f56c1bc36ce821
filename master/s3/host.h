/*
 * Supports virtual-hosted-style requests, which name their bucket in the Host header. In a
 * path-style request, the bucket is the first component of the path.
 */
#pragma once

#include "common/format/objects/key.h"
#include "common/http/http_head.h"

struct config;
struct s3;

#define S3_HOST_ADVICE                                                                             \
    "If the host name contains the bucket, set the client to use path style, or start the master " \
    "with --s3-domain set to the part of the host name after the bucket"

/* Sets `bucket` to BUCKET in lower case if the host is BUCKET.DOMAIN[.][:PORT], and otherwise to
 * "". `domain` is the value of --s3-domain, or NULL. */
void s3_bucket_of_host(const char *domain, const struct http_head *head,
                       char bucket[KEY_BUCKET_MAX + 1]);

/* Returns whether the request was read as path style although its host could contain a bucket. */
[[nodiscard]] bool s3_host_may_name_bucket(const struct s3 *s3);

/* Returns whether `host` is PREFIX.NAME[.][:PORT], where NAME is "localhost" or one of the store's
 * names, and `host` is not itself such a name. If so, sets `bucket` to "/PREFIX/" in lower case,
 * for the longest NAME. `host` may be NULL. */
[[nodiscard]] bool s3_host_has_prefix(const struct config *config, const char *host,
                                      struct key *bucket);
/* Returns whether the request was read as path style, but must be refused if `bucket` exists,
 * because its host name then names that bucket. A bucket that the sender may not see is not
 * revealed. */
[[nodiscard]] bool s3_host_may_contradict_path(const struct s3 *s3, struct key *bucket);

/* Returns whether the request was evidently meant for an object although its path names only a
 * bucket. This happens if the real bucket is in a host name that --s3-domain does not cover. */
[[nodiscard]] bool s3_is_misaddressed(const struct s3 *s3);

/* Returns whether a request that looks like CreateBucket could instead be the upload of an empty
 * object. For example, "PUT /a.txt" to the host "photos.example.com" could be meant for the bucket
 * "photos". If so, sets `bucket` to "/LABEL/", where LABEL is the first label of the host name. */
[[nodiscard]] bool s3_bucket_suspected_in_host(const struct s3 *s3, struct key *bucket);
