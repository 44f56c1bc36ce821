/*
 * Parses an HTTP/1.x response (RFC 9112) as its bytes arrive, for the clients of `larder bench`.
 * The parser does no I/O. It is strict, and requires CRLF line endings, which larder's servers and
 * common proxies all send. The "head" of a response is its status line and headers.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/http/http_chunk.h"

enum { RESPONSE_HEAD_MAX = 16 * 1024 };

enum response_parser_state {
    RESPONSE_HEAD, /* The head is not complete yet. */
    RESPONSE_BODY, /* The body is not complete yet. */
    RESPONSE_DONE,
    /* The response is malformed or truncated. The connection must be closed. */
    RESPONSE_BAD
};

/* The caller sets `on_body` and `arg`, and only reads the other members. `status`, `length` and the
 * headers are valid once the head is complete, even if the body is truncated later. `reusable` is
 * valid in the state RESPONSE_DONE. */
struct response_parser {
    /* Receives each part of the body with its offset. It may read the parser, whose headers are
     * complete by then, but must not change it. */
    void (*on_body)(void *arg, uint64_t offset, const char *data, size_t len);
    void *arg;

    enum response_parser_state state;
    int status;
    uint64_t length;   /* The Content-Length, or 0 if there is none. */
    uint64_t received; /* The number of body bytes received so far. */
    bool
        head_request; /* Whether the request was a HEAD, whose response has a length but no body. */
    bool reusable;    /* Whether the connection can be used for another request. */
    bool begun;       /* Whether any byte of the response has arrived. */
    bool truncated;   /* Whether the state is RESPONSE_BAD because the connection ended early. */
    /* The remaining members are private. */
    bool has_length; /* Whether the response has a Content-Length header. */
    bool chunked;
    struct buf head; /* The raw head. After parsing, it holds "name\0value\0" for each header. */
    struct http_chunk chunk;
};

/* Prepares for the next response, and keeps the callback and the allocated memory. Before the first
 * call, all members except `on_body` and `arg` must be zero. */
void response_parser_begin(struct response_parser *parser, bool to_head);

/* Parses more data, and returns the number of bytes consumed. That is less than `len` only if the
 * state has become RESPONSE_DONE or RESPONSE_BAD. */
size_t response_parser_feed(struct response_parser *parser, const char *data, size_t len);

/* Returns the number of body bytes that remain. Returns 0 if that is unknown, as for a chunked
 * body. */
[[nodiscard]] uint64_t response_parser_left(const struct response_parser *parser);

/* Records that the caller has discarded `len` bytes of the body. `len` must not exceed
 * response_parser_left(). */
void response_parser_skip(struct response_parser *parser, size_t len);

/* Marks the response as bad, for example because the caller found extra bytes after it. */
void response_parser_fail(struct response_parser *parser);

/* Records that the connection has ended. That completes a body which has neither a length nor
 * chunks. Any other incomplete response becomes RESPONSE_BAD. */
void response_parser_end(struct response_parser *parser);

/* Returns the value of the first header with this name, ignoring case, or NULL if there is none. */
const char *response_parser_header(const struct response_parser *parser, const char *name);

void response_parser_free(struct response_parser *parser);
