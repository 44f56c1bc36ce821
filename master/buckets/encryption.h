/* The default encryption of a bucket, whose document is S3's <ServerSideEncryptionConfiguration>.
 * It repeats what the volumes' disks do, and may block uploads with a client's key (SSE-C). */
#pragma once

#include "master/buckets/settings.h"

#define ENCRYPTION_ALGORITHM "AES256"

extern const struct setting_kind encryption_kind;

[[nodiscard]] bool encryption_blocks_client_keys(const struct bucket_settings *settings);
/* Returns whether a document, which may be NULL, promises encrypted disks. A document that only
 * blocks or allows SSE-C does not. */
[[nodiscard]] bool encryption_needs_disks(const char *text);
