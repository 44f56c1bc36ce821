/* The four settings that control access to a bucket: its policy, its ACL, its ownership controls
 * and its public access block (larder-policies(7)). */
#pragma once

#include "common/format/objects/acl.h"
#include "master/buckets/settings.h"

extern const struct setting_kind policy_kind, acl_kind, ownership_kind, public_access_kind;

enum public_access {
    BLOCK_PUBLIC_ACLS,
    IGNORE_PUBLIC_ACLS,
    BLOCK_PUBLIC_POLICY,
    RESTRICT_PUBLIC_BUCKETS,
    PUBLIC_ACCESS_SWITCHES
};

extern const char *const public_access_names[PUBLIC_ACCESS_SWITCHES]; /* The XML elements. */

#define BLOCKED_ACL "the bucket's public access block (BlockPublicAcls) forbids public ACLs"
#define BLOCKED_POLICY                                                                             \
    "the bucket's public access block (BlockPublicPolicy) forbids public policies"

bool public_access_has(const struct bucket_settings *settings, enum public_access which);
/* Returns whether the policy in `settings` is one that their BlockPublicPolicy forbids. */
bool public_access_blocks_policy(const struct bucket_settings *settings);

enum acl_use {
    /* Nobody has chosen. The x-amz-acl header of an upload is ignored, because clients have always
     * been able to send it without making anything public. Other ways to set an ACL work. */
    ACLS_UNDECIDED,
    ACLS_ON, /* The bucket's ACL is not private, or its ownership controls allow ACLs. */
    ACLS_OFF /* The ownership is BucketOwnerEnforced. */
};

enum acl_use bucket_acl_use(const struct bucket_settings *settings);
/* Returns the bucket's ACL, which is empty if there is none or if ACLs are off. */
struct acl bucket_acl(const struct bucket_settings *settings);
/* Returns the document of the ownership controls with this ObjectOwnership, or NULL if that value
 * is not valid. */
const char *ownership_document(const char *ownership);
