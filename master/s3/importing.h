/* Decides who may send the requests of `larder import` (common/format/objects/import_stamp.h). */
#ifndef LARDER_MASTER_S3_IMPORTING_H
#define LARDER_MASTER_S3_IMPORTING_H

#include "common/format/objects/import_stamp.h"
#include "master/s3/allows.h"
#include "master/s3/s3.h"

/* Returns whether the request is marked as an import, and its sender may change the bucket's
 * notification and object lock settings. Those permissions are required because an import bypasses
 * notifications and default retention. */
static inline bool s3_may_import(const struct s3 *s3)
{
    return s3_nonempty_header(s3, IMPORT_HEADER) &&
           s3_allows(s3, ACTION_PutBucketNotification, s3->key.bytes, s3->bucket_len) &&
           s3_allows(s3, ACTION_PutBucketObjectLockConfiguration, s3->key.bytes, s3->bucket_len);
}

#endif
