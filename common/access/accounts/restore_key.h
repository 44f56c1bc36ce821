/*
 * Recognizes the access key of `larder offsite token --restore`, and the buckets that it restores.
 *
 * A restore creates each missing bucket with a policy that *closes* it, and replaces that policy in
 * its last step. Only while a bucket is closed can the access key configure it, set locks and ACLs,
 * add delete markers, and claim a time for a key that has an object. See
 * master/buckets/restoring.h and master/objects/import_grant.h.
 */
#pragma once

#include "common/access/accounts/offsite_key.h"

/* These work like the mark and the prefixes in offsite_key.h. */
#define RESTORE_KEY_MARK        OFFSITE_KEY_MARK "-restore"
#define RESTORE_KEY_PREFIXES    " / " RESTORE_KEY_MARK
#define RESTORE_KEY_PERMISSIONS (RIGHT_READ | RIGHT_WRITE | RIGHT_CIPHERTEXT)

#define RESTORE_POLICY(effect, principal, action)                                                  \
    "{\"Statement\":[{\"Sid\":\"LarderOffsiteRestoreInProgress\",\"Effect\":\"" effect             \
    "\",\"Principal\":{\"AWS\":\"" principal "\"},\"Action\":\"" action "\",\"Resource\":\"*\"}]}"
#define RESTORE_CLOSING_POLICY RESTORE_POLICY("Deny", "*", "s3:*")
/* A store without access keys accepts no Deny, so this policy merely marks the bucket. */
#define RESTORE_MARKING_POLICY RESTORE_POLICY("Allow", "offsite-restore", "s3:GetBucketLocation")

/* This is also true for the access key's sessions and service accounts. */
[[nodiscard]] bool account_is_restore_key(const struct account *account);
/* Returns whether the text, which may be NULL, is one of the two policies above. */
[[nodiscard]] bool restore_policy_closes(const char *policy);
/* Returns whether a restore can create the bucket. A native PUT does so even if S3 would refuse the
 * name. */
[[nodiscard]] bool restore_is_bucket_name(const char *name);
