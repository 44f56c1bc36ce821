/* The default encryption of a bucket, whose document is S3's <ServerSideEncryptionConfiguration>.
 * It has no parsed form, because it only repeats what the volumes' disks do. */
#ifndef LARDER_MASTER_BUCKETS_ENCRYPTION_H
#define LARDER_MASTER_BUCKETS_ENCRYPTION_H

#include "master/buckets/settings.h"

#define ENCRYPTION_ALGORITHM "AES256"

extern const struct setting_kind encryption_kind;

#endif
