/*
 * Chooses the operation for an S3 request. Refuses a request with parameters or headers that the
 * operation would wrongly ignore.
 */
#ifndef LARDER_MASTER_S3_DISPATCH_H
#define LARDER_MASTER_S3_DISPATCH_H

#include <stdbool.h>

#include "common/http/http_head.h"

struct s3;

enum s3_target { ON_STORE, ON_BUCKET, ON_OBJECT };

/* What must hold before an operation starts. Without READS or WRITES, any permission in the bucket
 * is enough, and the operation checks the rest. */
enum s3_needs {
    READS = 1,         /* The account may download the key. */
    WRITES = 2,        /* The account may write the key. */
    NO_BUCKET = 4,     /* The operation itself checks whether the bucket exists. */
    OBJECT_EXISTS = 8, /* The object exists. */
    AT_KEY = 16,       /* The operation runs on the shard that has its key. */
    AT_PART = 32,      /* The operation runs on the shard that has its part. */
    /* The request has an x-amz-copy-source header. Without that header, s3_dispatch() does not
     * choose this operation. */
    COPIES = 64
};

struct s3_operation {
    enum s3_target target;
    enum http_method method; /* HTTP_GET includes HEAD. */
    const char *selector;    /* The query parameter that selects the operation, or NULL. */
    unsigned needs;
    void (*start)(struct s3 *s3);
    /* Allow lists (allow_list.h) of the parameters and headers that the operation understands or
     * may safely ignore. */
    const char *parameters, *headers;
};

/* Sets s3->operation. Returns false if the request was refused. */
bool s3_dispatch(struct s3 *s3) MUST_CHECK;

#endif
