/* larder encrypts nothing itself. It reports encryption to S3 clients only while every volume
 * declares that its disks are encrypted (--encrypted-disks). */
#ifndef LARDER_MASTER_S3_ENCRYPTION_H
#define LARDER_MASTER_S3_ENCRYPTION_H

#include <stdbool.h>

#include "common/base/attr.h"

struct s3;

bool s3_is_encrypted(const struct s3 *s3) MUST_CHECK;
/* Confirms the encryption of an object in the response, if the disks are encrypted. */
void s3_encryption_header(const struct s3 *s3);
/* The operation PutBucketEncryption. */
void s3_put_encryption(struct s3 *s3);

#endif
