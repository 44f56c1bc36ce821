/* Finds the buckets that a request's account may see. ListBuckets itself is in operations.h. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/objects/key.h"

struct s3;

struct listed_bucket {
    char name[KEY_BUCKET_MAX + 1];
    uint64_t created_ms; /* The creation time, or 0 if the bucket has no marker. */
};

/* `buckets` is sorted by name, and is part of the request's state. If `truncated` is set, more
 * buckets follow. */
typedef void s3_buckets_found(struct s3 *s3, const struct listed_bucket *buckets, size_t count,
                              bool truncated);

/* Finds up to `max` buckets. The two query parameters that `prefix` and `after` name, if present,
 * give the start of their names and the name after which to begin. Fails the request or calls
 * `found`. This uses s3_state(). */
void s3_find_buckets_eager(struct s3 *s3, const char *prefix, const char *after, uint64_t max,
                           s3_buckets_found *found);
