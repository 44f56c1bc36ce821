/*
 * Where the bytes of a value come from: the body of a request, or values that are stored already.
 * A source is the first member of its own struct, and lives on one loop.
 */
#ifndef LARDER_COMMON_HTTP_SOURCE_H
#define LARDER_COMMON_HTTP_SOURCE_H

#include <stdint.h>

#include "common/http/http_request.h"

struct http_source {
    int64_t length; /* bytes that will come; -1: not known */
    /* Both as http_request_read_body() and http_request_resume_body(). Only the sink's `end` tells
     * whether the bytes were the right ones. The sink may free the source from within its calls. */
    void (*read)(struct http_source *source, const struct http_body_sink *sink, void *arg);
    void (*resume)(struct http_source *source);
};

#endif
