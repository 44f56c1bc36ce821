/* The quota of a bucket, whose document is <BucketQuota><Bytes>N</Bytes></BucketQuota>. */
#pragma once

#include "master/buckets/settings.h"

extern const struct setting_kind quota_kind;

/* Returns the number of bytes that the bucket may hold, or 0 if it has no quota. */
static inline uint64_t quota_bytes(const struct bucket_settings *settings)
{
    const uint64_t *bytes = settings->parsed[SETTING_QUOTA];
    return bytes ? *bytes : 0;
}
