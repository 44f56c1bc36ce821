/*
 * The answer to a request of ours, read as its bytes arrive (RFC 9112, section 4): pure, no
 * sockets. Strict, since our peers are masters, volumes and proxies before them, which all write
 * CRLF: what cannot be understood ends the exchange, and the connection with it.
 */
#ifndef LARDER_BENCH_RESPONSE_PARSER_H
#define LARDER_BENCH_RESPONSE_PARSER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/http/http_chunk.h"

enum { RESPONSE_HEAD_MAX = 16 * 1024 };

enum response_parser_state {
    RESPONSE_HEAD, /* more of the head is to come */
    RESPONSE_BODY, /* more of the body is */
    RESPONSE_DONE,
    RESPONSE_BAD /* not HTTP, or memory was short: nothing can be said of what follows */
};

/* All fields but `sink` are for reading only; `status`, `length` and the fields are valid from BODY
 * on, also where it breaks off later (else `status` is 0), `body` and `reusable` once it is DONE.
 */
struct response_parser {
    /* Receives each part of the body with its offset. It may read the parser, whose headers are
     * complete by then, but must not change it. */
    void (*on_body)(void *arg, uint64_t offset, const char *data, size_t len);
    void *arg;

    enum response_parser_state state;
    int status;
    uint64_t length; /* as announced; 0: not announced */
    uint64_t got;    /* bytes of the body so far */
    bool to_head;    /* it answers a HEAD: a length is told, no body follows */
    bool reusable;   /* the connection may carry another request afterwards */
    bool begun;      /* a byte of it has arrived */
    bool cut;        /* BAD, since the connection ended too early */
    /* the reader's own: */
    bool has_length; /* else: chunked, or up to the end of the connection */
    bool chunked;
    struct buf head; /* as it came; once whole: "name\0value\0" for each field */
    struct http_chunk chunk;
};

/* Prepares for the next answer; keeps the sink, and the memory of the one before. The struct was
 * zeroed before its first use. */
void response_parser_begin(struct response_parser *parser, bool to_head);

/* Takes what has arrived and returns how many bytes belong to the answer: fewer than `len` only
 * where it is DONE or BAD. */
size_t response_parser_feed(struct response_parser *parser, const char *data, size_t len);

/* Bytes of the body that are to come and have no framing between them; 0: not known. */
uint64_t response_parser_left(const struct response_parser *parser) MUST_CHECK;

/* `len` bytes of the body were thrown away unread: at most response_parser_left() of them. */
void response_parser_skip(struct response_parser *parser, size_t len);

/* What its owner saw, as bytes behind its end, makes it BAD. */
void response_parser_spoil(struct response_parser *parser);

/* The connection has ended: DONE where that is how the body ends, BAD where something is missing.
 */
void response_parser_end(struct response_parser *parser);

/* The value of the first field of that name, in any case of letters; NULL without one. */
const char *response_parser_header(const struct response_parser *parser, const char *name);

void response_parser_free(struct response_parser *parser);

#endif
