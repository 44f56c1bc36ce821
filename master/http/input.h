/* Helpers with which handlers read a request's input: query parameters, the path, and small
 * bodies. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct buf;
struct http_head;
struct http_request;
struct key;
struct version_id;
struct worker;

/* Returns whether the comma-separated `list` contains the `len` bytes at `item`. */
[[nodiscard]] bool input_list_has(const char *list, const char *item, size_t len);
/* Parses a string that consists only of decimal digits, and returns false for any other string.
 * Unlike decimal_parse(), it accepts a number that is too large, and yields UINT64_MAX. */
[[nodiscard]] bool input_is_number(const char *text, uint64_t *number);
/* Parses a numeric query parameter. Leaves *number unchanged if the parameter is missing or empty.
 * Returns false if it is not a number. */
[[nodiscard]] bool input_number(const struct http_request *req, const char *name, uint64_t *number);
/* Appends the decoded value of a query parameter to `out`, or nothing if the parameter is missing.
 * Returns ST_BAD_REQUEST if the value has a malformed escape or more than 4096 bytes. */
[[nodiscard]] enum status input_text(const struct http_request *req, const char *name,
                                     struct buf *out);
/* Parses a query parameter as a key, whose leading '/' is optional. Returns false if the parameter
 * is missing, is not a valid key, or starts with /admin/. */
[[nodiscard]] bool input_key(const struct http_request *req, const char *name, struct key *key);
/* Parses a query parameter as a version ID. The result is VERSION_NONE if the parameter is missing
 * or empty. Returns false if it is not a version ID. */
[[nodiscard]] bool input_version(const struct http_request *req, const char *name,
                                 struct version_id *id);

/* Returns whether a native request lists or watches the keys with a prefix. */
[[nodiscard]] bool input_is_listing(const struct http_head *head);
/* Writes the prefix of such a request, without a NUL. That is the decoded path, narrowed by the
 * parameter `prefix`: "/docs?prefix=a", "/docs/?prefix=a" and "/docs/?prefix=/docs/a" all mean
 * "/docs/a". Returns the length, or -1 if the prefix exceeds `max` or has a malformed escape. */
[[nodiscard]] long input_listed_prefix(const struct http_head *head, char *to, size_t max);
/* Appends that prefix to `out`. Returns ST_BAD_REQUEST if it is invalid or has a NUL byte. */
[[nodiscard]] enum status input_prefix(const struct http_request *req, struct buf *out);

/*
 * input_body() reads a body of up to `limit` bytes and passes it to `read`, together with
 * `context`. The status is ST_OK, ST_TOO_LARGE, ST_BUSY (http_memory.h), or the error that
 * interrupted the body. `text` is valid only during that call.
 *
 * If the request has no body, input_body() responds with 411 and the message `expected`, and does
 * not call `read`.
 */
typedef void input_reader(struct worker *worker, struct http_request *req, enum status st,
                          const struct buf *text, int context);
void input_body(struct worker *worker, struct http_request *req, size_t limit, input_reader *read,
                int context, const char *expected);
