/* The default encryption of a bucket, whose document is S3's <ServerSideEncryptionConfiguration>.
 * It has new objects encrypted (volumes/store_key.h), and may block uploads with a client's key
 * (SSE-C). */
#pragma once

#include "common/protocol/encryption_header.h"
#include "master/buckets/settings.h"

extern const struct setting_kind encryption_kind;

[[nodiscard]] bool encryption_blocks_client_keys(const struct bucket_settings *settings);
/* Returns whether a document, which may be NULL, promises encryption. A document that only
 * blocks or allows SSE-C does not. */
[[nodiscard]] bool encryption_has_default(const char *text);
