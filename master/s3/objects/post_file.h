/* Streams the file of an upload form from the request's body, and enforces its size range. */
#pragma once

#include "common/http/http_source.h"
#include "common/http/multipart.h"
#include "master/s3/errors.h"

struct post_file {
    struct http_source source;
    struct multipart parser;
    uint64_t min_size, max_size;
    /* If the source has failed because of the form's content, this is the error for the client. */
    enum s3_error error;
    char why[256];
    /* The remaining members are private. */
    struct http_request *req;
    const struct http_body_sink *sink; /* NULL once its `end` has been called. */
    void *arg;
    bool *freed; /* Set while the sink's `data` runs, to detect that it has freed the file. */
    bool begun;  /* The byte before the file has been skipped. */
    uint64_t size;
};

/* Prepares `source`. The request's body must be paused one byte before the file. */
void post_file_open(struct post_file *file, struct http_request *req);
/* Sets `error` and `why` to describe an error of the parser. */
void post_file_explain(struct post_file *file, enum multipart_result result);
/* Returns whether a file of at least `size` bytes is too large, and sets `error` and `why` if
 * so. */
[[nodiscard]] bool post_file_exceeds(struct post_file *file, uint64_t size);
void post_file_free(struct post_file *file);
