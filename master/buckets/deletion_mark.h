/*
 * A DeleteBucket stores a *deletion mark* among the bucket's settings (s3/buckets/delete_bucket.c).
 * While the mark is there, the bucket exists, keeps its other settings, and accepts no new object.
 *
 * The mark is the time at which it was made, in Unix milliseconds, and that time also identifies
 * it. A change of the mark names the mark that it replaces (objects/settings_change.h), so a wrong
 * clock can make a DeleteBucket fail, but cannot let it remove the settings of a bucket in use.
 */
#pragma once

#include "common/base/text.h"
#include "master/buckets/settings.h"

enum {
    DELETION_MARK_NONE = 0,
    /* The deletion can no longer succeed, and the bucket marker has yet to be written again. */
    DELETION_MARK_CANCELLED = 1,
    DELETION_MARK_LIFETIME_MS = 30000,
    DELETION_MARK_BYTES = 40 /* A mark may exceed the settings' size limit by this much. */
};

#define DELETION_IN_PROGRESS "another request is deleting the bucket. Try again"

extern const struct setting_kind deletion_mark_kind;

/* Returns the bucket's mark, or DELETION_MARK_NONE. */
static inline uint64_t deletion_mark_of(const struct bucket_settings *settings)
{
    uint64_t mark;
    return decimal_parse(settings->text[SETTING_DELETING], &mark) ? mark : DELETION_MARK_NONE;
}

/* Returns true if the DeleteBucket that made a mark is presumed to have died. `leading_ms` is the
 * time at which this master became the leader. */
bool deletion_mark_is_stale(uint64_t mark, uint64_t leading_ms, uint64_t now_ms);
