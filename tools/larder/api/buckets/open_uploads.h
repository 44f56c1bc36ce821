/*
 * Lists and aborts the multipart uploads of a bucket through /admin/buckets, with S3's permissions.
 *
 * These functions print nothing. On failure, they return false and set `why` in the form that
 * client_why() uses.
 */
#pragma once

#include <stdint.h>

#include "common/format/objects/key.h"

struct buf;
struct client;

struct open_upload {
    struct key key; /* The key of the object that the upload would create. */
    const char *id;
    uint64_t parts, bytes; /* The bytes are those of one replica. */
    uint64_t active_ms;    /* The time of the latest part, or of the start if there is no part. */
    bool is_public;        /* The object would have a public ACL. */
};

/* The upload is valid only during the call. The function may use the client. */
typedef void open_upload_visitor(void *arg, const struct open_upload *upload);

/* Visits the uploads whose names begin with `prefix`, which does not include the bucket. */
[[nodiscard]] bool open_uploads_list(struct client *client, const char *bucket, const char *prefix,
                                     open_upload_visitor *visit, void *arg, struct buf *why);
[[nodiscard]] bool open_uploads_abort(struct client *client, const struct open_upload *upload,
                                      struct buf *why);
