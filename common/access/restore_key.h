/*
 * Recognizes the access key of `larder offsite token --restore`, and the buckets that it restores.
 *
 * A restore creates each missing bucket with a policy that *closes* it, and replaces that policy in
 * its last step. The access key can configure a bucket only while the bucket is closed.
 */
#ifndef LARDER_COMMON_RESTORE_KEY_H
#define LARDER_COMMON_RESTORE_KEY_H

#include "common/access/credentials.h"

/* These work like the mark and the prefixes in offsite_key.h. */
#define RESTORE_KEY_MARK        "/admin/restore"
#define RESTORE_KEY_PREFIXES    " / " RESTORE_KEY_MARK
#define RESTORE_KEY_PERMISSIONS (RIGHT_READ | RIGHT_WRITE | RIGHT_CIPHERTEXT)

#define RESTORE_POLICY(effect, principal, action)                                                  \
    "{\"Statement\":[{\"Sid\":\"LarderOffsiteRestoreInProgress\",\"Effect\":\"" effect             \
    "\",\"Principal\":{\"AWS\":\"" principal "\"},\"Action\":\"" action "\",\"Resource\":\"*\"}]}"
#define RESTORE_CLOSING_POLICY RESTORE_POLICY("Deny", "*", "s3:*")
/* A store without access keys accepts no Deny, so this policy merely marks the bucket. */
#define RESTORE_MARKING_POLICY RESTORE_POLICY("Allow", "offsite-restore", "s3:GetBucketLocation")

/* An S3 upload with this header works as with "If-None-Match: *". rclone can add a header only to
 * all its requests, and that condition would break its reads. */
#define HEADER_KEEP_EXISTING "Larder-Keep-Existing"

/* This is also true for the access key's sessions and service accounts. */
bool account_is_restore_key(const struct account *account) MUST_CHECK;
/* Returns whether the text, which may be NULL, is one of the two policies above. */
bool restore_policy_closes(const char *policy) MUST_CHECK;

#endif
