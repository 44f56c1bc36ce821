/* Decides what each header of a request means for its S3 operation. */
#pragma once

#include "common/format/objects/import_stamp.h"
#include "common/protocol/import_history.h"
#include "master/s3/acls.h"
#include "master/s3/dispatch.h"
#include "master/s3/lifecycle/lifecycle.h"
#include "master/s3/objects/client_keys.h"
#include "master/s3/objects/properties.h"

/* These are allow lists (allow_list.h) of headers that belong together. */
#define CONDITIONS "If-Match If-None-Match If-Unmodified-Since "
/* An operation that uses these headers verifies the checksum, or refuses an unknown algorithm. */
#define CHECKSUMS "x-amz-checksum-* x-amz-trailer "
#define IMPORTING IMPORT_HEADER " "
#define APPENDING IMPORT_AFTER_HEADER " "
#define LOCKING   S3_LOCK_MODE " " S3_LOCK_UNTIL " " S3_LOCK_LEGAL_HOLD " "
/* The encryption key (SSE-C) of the object, and that of a copy's source. */
#define KEYED        S3_CLIENT_KEY "algorithm " S3_CLIENT_KEY "key " S3_CLIENT_KEY "key-MD5 "
#define SOURCE_KEYED S3_SOURCE_KEY "algorithm " S3_SOURCE_KEY "key " S3_SOURCE_KEY "key-MD5 "
/* With the value AES256, the first of these is not refused, because every operation accepts it. */
#define KMS                                                                                        \
    "x-amz-server-side-encryption x-amz-server-side-encryption-aws-kms-key-id "                    \
    "x-amz-server-side-encryption-context "
#define COPYING                                                                                    \
    SOURCE_KEYED "x-amz-copy-source x-amz-copy-source-if-match x-amz-copy-source-if-none-match "   \
                 "x-amz-copy-source-if-modified-since x-amz-copy-source-if-unmodified-since "
#define NEW_BUCKET "x-amz-object-ownership x-amz-bucket-namespace=global " S3_BUCKET_LOCK "=true "
#define TRANSITIONS                                                                                \
    S3_TRANSITION_SIZE "=" S3_TRANSITION_SIZE_DEFAULT " " S3_TRANSITION_SIZE                       \
                       "=varies_by_storage_class "

enum header_verdict {
    HEADER_KEPT, /* The operation uses the header, or is not affected by it. */
    /* The header is meant for other operations. Neither this operation nor a policy may see it. */
    HEADER_DROPPED,
    HEADER_REFUSED
};

/* `header` is one of the headers of `head`. */
[[nodiscard]] enum header_verdict s3_judge_header(const struct s3_operation *op,
                                                  const struct http_head *head,
                                                  const struct http_header *header);
