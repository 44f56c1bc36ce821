/*
 * Defines how `larder import` brings a bucket's old versions and delete markers.
 *
 * The import *closes* a new bucket with IMPORT_CLOSING_POLICY, so that no client takes an old
 * version for the current object. master/buckets/restoring.h decides who may still use the bucket.
 * The import replaces that policy when the history is complete. Only a request with IMPORT_HEADER
 * may do that.
 *
 * A PUT or DELETE with IMPORT_HEADER (import_stamp.h) may also have this header:
 *
 *   IMPORT_AFTER_HEADER: VERSION [null]
 *
 * The request then fails with 412 unless VERSION is the ID of the key's newest version or delete
 * marker, or IMPORT_AFTER_NOTHING for a key that has neither. A repeated request therefore cannot
 * add a version twice. The new version gets an ID of its own even if versioning is suspended,
 * unless the word "null" follows.
 *
 * In such a DELETE, the stamp may be followed by a claim to the marker's time (import_claim.h).
 */
#pragma once

#include <string.h>

#define IMPORT_AFTER_HEADER  "x-amz-larder-import-after"
#define IMPORT_AFTER_NOTHING "none"
#define IMPORT_AFTER_AS_NULL " null"

/* The statement itself has no effect. A Deny would also stop the backup of the whole store. */
#define IMPORT_CLOSING_POLICY                                                                      \
    "{\"Statement\":[{\"Sid\":\"LarderImportInProgress\",\"Effect\":\"Allow\",\"Principal\":"      \
    "{\"AWS\":\"larder-import\"},\"Action\":\"s3:GetBucketLocation\",\"Resource\":\"*\"}]}"

/* `policy` may be NULL. */
[[nodiscard]] static inline bool import_policy_closes(const char *policy)
{
    return policy && !strcmp(policy, IMPORT_CLOSING_POLICY);
}
