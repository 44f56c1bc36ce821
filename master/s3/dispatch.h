/*
 * Chooses the operation for an S3 request. Refuses a request with parameters or headers that the
 * operation would wrongly ignore.
 */
#pragma once

#include "common/http/http_head.h"
#include "master/buckets/action.h"

struct s3;

enum s3_target { ON_STORE, ON_BUCKET, ON_OBJECT };

/* What must hold before an operation starts. */
enum s3_needs {
    NO_BUCKET = 1, /* The operation itself checks whether the bucket exists. */
    AT_KEY = 2,    /* The operation runs on the shard that has its key. */
    AT_PART = 4,   /* The operation runs on the shard that has its part. */
    /* The request has an x-amz-copy-source header. Without that header, s3_dispatch() does not
     * choose this operation. */
    COPIES = 8,
    /* The operation is one of mc_commands.h, and `selector` is its name in the access log. */
    MC_COMMAND = 16
};

#define S3_NO_ACTION ACTION_COUNT

struct s3_operation {
    enum s3_target target;
    enum http_method method; /* HTTP_GET includes HEAD. */
    const char *selector;    /* The query parameter that selects the operation, or NULL. */
    unsigned needs;
    enum action action; /* What the sender must be allowed, unless the request names a version. */
    void (*start)(struct s3 *s3);
    /* Allow lists (allow_list.h) of the parameters and headers that the operation understands or
     * may safely ignore. */
    const char *parameters, *headers;
};

/* Sets s3->operation, and removes from s3->head the headers that are meant for other operations.
 * Returns false if the request was refused. */
[[nodiscard]] bool s3_dispatch(struct s3 *s3);
