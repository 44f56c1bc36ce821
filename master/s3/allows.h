/* Decides whether an S3 request is allowed. */
#ifndef LARDER_MASTER_S3_ALLOWS_H
#define LARDER_MASTER_S3_ALLOWS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "master/buckets/action.h"

struct s3;

/* Returns whether the request's sender may perform `action`. `key` is "/BUCKET/NAME" for an object,
 * "/BUCKET/PREFIX" for a listing, and "/BUCKET/" for a bucket. It may be in any bucket. */
bool s3_allows(const struct s3 *s3, enum action action, const char *key, size_t len) MUST_CHECK;

#endif
