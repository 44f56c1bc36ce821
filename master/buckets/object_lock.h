/* The object lock configuration of a bucket (larder-buckets(7)). */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "master/buckets/settings.h"

struct buf;

/* The document that enables object lock without a default retention. */
#define OBJECT_LOCK_ENABLED                                                                        \
    "<ObjectLockConfiguration>"                                                                    \
    "<ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"

extern const struct setting_kind object_lock_kind;

static inline bool object_lock_is_enabled(const struct bucket_settings *settings)
{
    return settings->parsed[SETTING_OBJECT_LOCK] != NULL;
}

/* Adds the bucket's default retention, counted from `now_ms`, to the stored headers of a new
 * version. Does nothing if the bucket has no default, or if the headers have a retention. Returns
 * ST_METADATA_TOO_LARGE if it does not fit, and ST_CLOCK_UNSET if `now_ms` is 0. */
[[nodiscard]] enum status object_lock_add_default(const struct bucket_settings *settings,
                                                  struct buf *lines, uint64_t now_ms);
