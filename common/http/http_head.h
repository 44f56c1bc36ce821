/*
 * A strict parser (RFC 9112) for the head of an HTTP/1 request. The head consists of the request
 * line, the headers and the empty line after them. These functions do no I/O, allocate no memory,
 * and may run on any thread.
 *
 * larder-api(7), 'HTTP', lists the limits on the head and their status codes. The limits bound the
 * memory that a client can occupy before its request is examined.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

enum {
    HTTP_HEAD_MAX = 16 * 1024, /* The maximum size of a head, including its empty line. */
    /* The maximum size of a request target. A 1,024-byte key takes 3 KiB if it is fully escaped. */
    HTTP_URI_MAX = 8 * 1024,
    HTTP_HEADERS_MAX = 100
};

enum http_method {
    HTTP_GET,
    HTTP_HEAD,
    HTTP_PUT,
    HTTP_POST,
    HTTP_DELETE,
    HTTP_UNLINK,
    HTTP_REBALANCE,
    HTTP_OPTIONS,
    HTTP_OTHER /* Any other method. */
};

struct http_header {
    const char *name;  /* NUL-terminated, in the letter case in which it was sent. */
    const char *value; /* NUL-terminated, without surrounding white space. */
};

/* A parsed head. Its pointers refer to the parsed bytes, which must outlive it. */
struct http_head {
    enum http_method method;
    const char *method_name; /* The method as it was sent. Methods are case-sensitive. */
    const char *path;        /* The path of the target, still percent-encoded. */
    size_t path_len;
    const char *query; /* The text after '?', still percent-encoded, or "". */
    size_t query_len;
    unsigned minor;        /* The minor HTTP version: 0 or 1. */
    bool keep_alive;       /* The client allows another request after this one. */
    bool chunked;          /* The body is chunked. No other transfer coding is supported. */
    bool has_length;       /* The request has a Content-Length. */
    uint64_t length;       /* The Content-Length, or 0 if there is none. */
    bool expects_continue; /* The request is HTTP/1.1 and has "Expect: 100-continue". */
    struct http_header headers[HTTP_HEADERS_MAX];
    size_t header_count;
};

/*
 * Searches for the end of a head at the start of `bytes`. Returns the length of the head, or 0 if
 * it is incomplete. Up to four leading CRLFs (RFC 9112, 2.2) count as part of the head.
 *
 * If the input cannot become a valid head, the function sets *refusal to an error and returns 0.
 * The causes are an overlong target or head, a bare LF, a NUL, and a malformed request line.
 *
 * *scanned saves the position of the search between calls, and must start at 0. `scanned` may be
 * NULL.
 */
[[nodiscard]] size_t http_head_find(const char *bytes, size_t len, size_t *scanned,
                                    enum status *refusal);

/* Parses a complete head, whose length comes from http_head_find(), and writes NULs into `bytes`.
 * If it returns an error, the server must respond with that error and close the connection. */
[[nodiscard]] enum status http_head_parse(struct http_head *head, char *bytes, size_t len);

/* Returns the value of the first header with that name in any letter case, or NULL. A valid head
 * has at most one Host, one Content-Length and one Transfer-Encoding. */
const char *http_head_header(const struct http_head *head, const char *name);
/* Compares the path as it was sent, without decoding it. */
bool http_head_has_path(const struct http_head *head, const char *path);

/* Returns whether the body is chunked or has a length above 0. */
bool http_head_has_body(const struct http_head *head);

/* Returns a static message that explains to the client why http_head_parse() returned
 * ST_BAD_REQUEST. `head` must be as that function left it. */
const char *http_malformed_why(const struct http_head *head);

/* Returns whether a byte may appear in a method or a header name (tchar in RFC 9110). */
bool http_is_token_char(char c);
bool http_is_token(const char *text); /* The same for every byte. "" passes. */
/* Returns whether a byte may appear in a header value (RFC 9110, 5.5). A tab is allowed, and so is
 * every byte that is not a control character. */
bool http_is_value_char(char c);
