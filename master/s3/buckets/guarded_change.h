/*
 * Stores a bucket's settings only while the bucket exists. leftovers.h explains the race with
 * DeleteBucket. The *number* of a bucket's settings rises with every change, and is 0 if there has
 * never been one. A change takes these steps:
 *
 * 1. If the bucket has never had settings, it gets empty ones, so that they have a number. In
 *    either case, all shards receive the number.
 * 2. The number is noted, and then the bucket is looked up.
 * 3. The change is stored if the settings still have that number. Otherwise, step 2 is repeated.
 * 4. If the bucket has been deleted meanwhile, the settings that would keep it visible are removed.
 *
 * A DeleteBucket advances the number after it has deleted the marker, so step 3 cannot succeed
 * after that request has ended. Step 4 covers a DeleteBucket that did not advance the number,
 * because the store was full.
 */
#pragma once

#include "master/objects/settings_change.h"

struct s3;

/* Works like s3_change_settings_then(), and replaces the request's state. The request's If-Match
 * and If-None-Match apply to the policy. A change that is conditional already is tried only once,
 * with its own number. */
void s3_change_guarded(struct s3 *s3, const struct settings_change *change,
                       void (*then)(struct s3 *s3));
/* Calls `then` if the bucket still has each setting that CreateBucket has stored with `initial`,
 * and otherwise refuses the request. It first advances the number, so that no request that has
 * found the bucket missing can remove the settings as leftovers. This replaces the request's
 * state. */
void s3_confirm_settings(struct s3 *s3, const struct settings_change *initial,
                         void (*then)(struct s3 *s3));
