/*
 * Builds a URL, or a path with a query, in a buffer that holds nothing else:
 *
 *     url_begin(&url, address, ROUTE_NAME);
 *     url_put_text(&url, "name", name);
 *
 * The url_put_*() functions add a query parameter. They choose between '?' and '&', and
 * percent-encode the value.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;

/* Appends the store's scheme (scheme.h), the address and the path, which must be encoded already.
 * key_encode() appends a key to the path. */
void url_begin(struct buf *url, const char *address, const char *path);

void url_put_text(struct buf *url, const char *name, const char *text);
void url_put_bytes(struct buf *url, const char *name, const void *bytes, size_t len);
void url_put_uint(struct buf *url, const char *name, uint64_t number);
/* Adds a parameter that has no value, or a part of a query that is encoded already. */
void url_put_flag(struct buf *url, const char *name);
