/*
 * A source supplies the bytes of an object, either from a request body or from objects that are
 * already stored. An implementation embeds this struct as its first member. A source belongs to one
 * event loop.
 */
#pragma once

#include <stdint.h>

#include "common/http/server/http_request.h"

struct http_source {
    int64_t length; /* The number of bytes that will be supplied, or -1 if it is unknown. */
    /* These work like http_request_read_body() and http_request_resume_body(). The data is known to
     * be correct only when the sink's `end` receives ST_OK. The sink may free the source from
     * within its callbacks. */
    void (*read)(struct http_source *source, const struct http_body_sink *sink, void *arg);
    void (*resume)(struct http_source *source);
};
