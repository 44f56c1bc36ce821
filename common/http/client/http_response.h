/*
 * The status, headers and body of a response that the HTTP client has received. libcurl and batches
 * both deliver the headers line by line, and this module stores them for lookup.
 */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"

/* A zeroed struct is an empty response. */
struct http_response {
    int status;         /* 0 until all headers of the final response have arrived. */
    int announced;      /* The status in the last status line, while its headers arrive. */
    struct buf headers; /* "name\0value\0" for each header. */
    struct buf body;
};

/* Adds the status line, a header line or the empty line that ends the headers. The line break is
 * optional. Interim (1xx) responses and trailers are skipped. Returns false if the line is
 * malformed, or if the headers exceed 64 KiB. */
[[nodiscard]] bool http_response_add_line(struct http_response *response, const char *line,
                                          size_t len);

/* Returns the value of the first header with that name in any letter case, or NULL. */
const char *http_response_header(const struct http_response *response, const char *name);
void http_response_each_header(const struct http_response *response,
                               void (*fn)(void *arg, const char *name, const char *value),
                               void *arg);

/* Frees the buffers and leaves an empty response. */
void http_response_free(struct http_response *response);
