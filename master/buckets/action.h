/* The actions that a request may need permission for, under the names that S3's policies use. */
#pragma once

#include "common/access/accounts/credentials.h"

/* What an action applies to. */
enum action_scope {
    SCOPE_OBJECT,
    /* In a policy, the resource is the bucket. The credentials must cover the listed prefix. */
    SCOPE_LISTING,
    SCOPE_BUCKET
};

/* Each row is X(name, scope, permission in the credentials file). A permission of 0 means that any
 * permission for any key of the bucket is enough. */
#define ACTIONS(X)                                                                                 \
    X(GetObject, OBJECT, RIGHT_DOWNLOAD)                                                           \
    X(GetObjectVersion, OBJECT, RIGHT_READ)                                                        \
    X(GetObjectAttributes, OBJECT, RIGHT_DOWNLOAD)                                                 \
    X(GetObjectVersionAttributes, OBJECT, RIGHT_READ)                                              \
    X(GetObjectAcl, OBJECT, RIGHT_DOWNLOAD)                                                        \
    X(GetObjectVersionAcl, OBJECT, RIGHT_READ)                                                     \
    X(GetObjectTagging, OBJECT, RIGHT_DOWNLOAD)                                                    \
    X(GetObjectVersionTagging, OBJECT, RIGHT_READ)                                                 \
    X(GetObjectRetention, OBJECT, RIGHT_DOWNLOAD)                                                  \
    X(GetObjectLegalHold, OBJECT, RIGHT_DOWNLOAD)                                                  \
    X(PutObject, OBJECT, RIGHT_WRITE)                                                              \
    X(DeleteObject, OBJECT, RIGHT_WRITE)                                                           \
    X(DeleteObjectVersion, OBJECT, RIGHT_WRITE)                                                    \
    X(PutObjectAcl, OBJECT, RIGHT_WRITE)                                                           \
    X(PutObjectVersionAcl, OBJECT, RIGHT_WRITE)                                                    \
    X(PutObjectTagging, OBJECT, RIGHT_WRITE)                                                       \
    X(PutObjectVersionTagging, OBJECT, RIGHT_WRITE)                                                \
    X(DeleteObjectTagging, OBJECT, RIGHT_WRITE)                                                    \
    X(DeleteObjectVersionTagging, OBJECT, RIGHT_WRITE)                                             \
    X(PutObjectRetention, OBJECT, RIGHT_WRITE)                                                     \
    X(PutObjectLegalHold, OBJECT, RIGHT_WRITE)                                                     \
    X(BypassGovernanceRetention, OBJECT, RIGHT_ADMIN)                                              \
    X(AbortMultipartUpload, OBJECT, RIGHT_WRITE)                                                   \
    X(ListMultipartUploadParts, OBJECT, RIGHT_WRITE)                                               \
    X(ListBucket, LISTING, RIGHT_LIST)                                                             \
    X(ListBucketVersions, LISTING, RIGHT_LIST)                                                     \
    X(ListBucketMultipartUploads, LISTING, RIGHT_WRITE)                                            \
    X(CreateBucket, BUCKET, 0)                                                                     \
    X(DeleteBucket, BUCKET, RIGHT_WRITE)                                                           \
    X(GetBucketLocation, BUCKET, 0)                                                                \
    X(GetBucketAcl, BUCKET, 0)                                                                     \
    X(PutBucketAcl, BUCKET, RIGHT_ADMIN)                                                           \
    X(GetBucketPolicy, BUCKET, RIGHT_ADMIN)                                                        \
    X(PutBucketPolicy, BUCKET, RIGHT_ADMIN)                                                        \
    X(DeleteBucketPolicy, BUCKET, RIGHT_ADMIN)                                                     \
    X(GetBucketPolicyStatus, BUCKET, 0)                                                            \
    X(GetBucketPublicAccessBlock, BUCKET, 0)                                                       \
    X(PutBucketPublicAccessBlock, BUCKET, RIGHT_ADMIN)                                             \
    X(GetBucketOwnershipControls, BUCKET, 0)                                                       \
    X(PutBucketOwnershipControls, BUCKET, RIGHT_ADMIN)                                             \
    X(GetBucketCORS, BUCKET, 0)                                                                    \
    X(PutBucketCORS, BUCKET, RIGHT_ADMIN)                                                          \
    X(GetBucketTagging, BUCKET, 0)                                                                 \
    X(PutBucketTagging, BUCKET, RIGHT_ADMIN)                                                       \
    X(GetBucketVersioning, BUCKET, 0)                                                              \
    X(PutBucketVersioning, BUCKET, RIGHT_ADMIN)                                                    \
    X(GetBucketObjectLockConfiguration, BUCKET, 0)                                                 \
    X(PutBucketObjectLockConfiguration, BUCKET, RIGHT_ADMIN)                                       \
    X(GetLifecycleConfiguration, BUCKET, 0)                                                        \
    X(PutLifecycleConfiguration, BUCKET, RIGHT_ADMIN)                                              \
    X(GetEncryptionConfiguration, BUCKET, 0)                                                       \
    X(PutEncryptionConfiguration, BUCKET, RIGHT_ADMIN)                                             \
    X(GetBucketNotification, BUCKET, 0)                                                            \
    X(PutBucketNotification, BUCKET, RIGHT_ADMIN)                                                  \
    /* S3 has no quotas. No action allows changing one; see s3_check_quota_change(). */            \
    X(GetBucketQuota, BUCKET, 0)                                                                   \
    /* The remaining settings are never configured, so deleting one changes nothing. */            \
    X(GetBucketLogging, BUCKET, 0)                                                                 \
    X(PutBucketLogging, BUCKET, RIGHT_WRITE)                                                       \
    X(GetAccelerateConfiguration, BUCKET, 0)                                                       \
    X(GetBucketRequestPayment, BUCKET, 0)                                                          \
    X(GetBucketWebsite, BUCKET, 0)                                                                 \
    X(DeleteBucketWebsite, BUCKET, RIGHT_WRITE)                                                    \
    X(GetReplicationConfiguration, BUCKET, 0)                                                      \
    X(PutReplicationConfiguration, BUCKET, RIGHT_WRITE)

enum action {
#define ACTION_ENUM(name, scope, right) ACTION_##name,
    ACTIONS(ACTION_ENUM)
#undef ACTION_ENUM
        ACTION_COUNT
};

extern const struct action_facts {
    const char *name; /* The name in a policy, such as "s3:GetObject". */
    enum action_scope scope;
    unsigned right;
} actions[ACTION_COUNT];

/* Returns the action that takes the place of `action` if the request names a version. */
enum action action_on_version(enum action action);
/* The reverse of action_on_version(). Both return any other action unchanged. */
enum action action_on_object(enum action action);
/* Returns the action that MinIO checks where larder checks `action`. Usually they are the same. */
enum action action_on_minio(enum action action);
