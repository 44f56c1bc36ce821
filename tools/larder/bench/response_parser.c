/*
 * Parses HTTP responses incrementally; see response_parser.h. The head is buffered until it is
 * complete, and is then split in place into names and values. The body is not buffered. Its end is
 * determined by Content-Length, by chunked encoding, or by the end of the connection. Interim (1xx)
 * responses are skipped (RFC 9110, 15.2).
 */
#include "tools/larder/bench/response_parser.h"

#include <string.h>
#include <strings.h>

#include "common/base/text.h"

void response_parser_begin(struct response_parser *parser, bool to_head)
{
    *parser = (struct response_parser){.on_body = parser->on_body,
                                       .arg = parser->arg,
                                       .head_request = to_head,
                                       .head = parser->head};
    buf_clear(&parser->head);
}

void response_parser_free(struct response_parser *parser)
{
    buf_free(&parser->head);
}

void response_parser_fail(struct response_parser *parser)
{
    if (parser->state == RESPONSE_HEAD)
        parser->status = 0;
    parser->state = RESPONSE_BAD;
    parser->reusable = false;
}

/* --- The status line and headers --- */

/* Parses a line such as "HTTP/1.1 204 No Content", in which the reason phrase is optional. An
 * HTTP/1.0 connection is not reused. */
static bool parse_status_line(struct response_parser *parser, const char *line)
{
    uint64_t status;
    if (strncmp(line, "HTTP/1.", 7) != 0 || (line[7] != '0' && line[7] != '1') || line[8] != ' ' ||
        !decimal_parse_bytes(line + 9, 3, &status))
        return false;

    parser->reusable = line[7] == '1';
    parser->status = (int)status;
    return status >= 100 && status <= 599 && (line[12] == '\0' || line[12] == ' ');
}

/* Parses Content-Length. Repeated headers must agree, or the end of the response would be
 * ambiguous. */
static bool parse_length(struct response_parser *parser, const char *value)
{
    uint64_t length;
    if (!decimal_parse(value, &length) || length > INT64_MAX)
        return false;

    bool same = !parser->has_length || parser->length == length;
    parser->has_length = true;
    parser->length = length;
    return same;
}

/* Compares header names, ignoring case. Comparing the lengths first rules out most headers
 * quickly. */
static bool is_named(const char *name, size_t len, const char *wanted)
{
    return len == strlen(wanted) && strcasecmp(name, wanted) == 0;
}

/* Applies a header that affects the framing or the reuse of the connection. Returns false if its
 * value is invalid or unsupported. */
static bool apply_header(struct response_parser *parser, const char *name, size_t len,
                         const char *value)
{
    if (is_named(name, len, "Content-Length"))
        return parse_length(parser, value);
    if (is_named(name, len, "Transfer-Encoding")) {
        parser->chunked = true;
        return strcasecmp(value, "chunked") == 0;
    }
    if (is_named(name, len, "Connection") && strcasecmp(value, "close") == 0)
        parser->reusable = false;
    return true;
}

/* Parses a header line of `len` bytes, which is followed by a NUL. It stores "name\0value\0" at
 * offset *used of the head, and advances *used. The result is never longer than the line, so it
 * cannot overwrite lines that have not been parsed. */
static bool parse_header(struct response_parser *parser, char *line, size_t len, size_t *used)
{
    char *colon = memchr(line, ':', len);
    if (!colon || colon == line || colon[-1] == ' ' || colon[-1] == '\t')
        /* A folded line (RFC 9112, 5.2) is rejected here too, unless it contains a colon. */
        return false;

    /* Trim the whitespace around the value. */
    char *value = colon + 1;
    char *end = line + len;
    while (value < end && (*value == ' ' || *value == '\t'))
        value++;
    while (end > value && (end[-1] == ' ' || end[-1] == '\t'))
        end--;
    *colon = *end = '\0';

    size_t name_size = (size_t)(colon - line) + 1;
    if (!apply_header(parser, line, name_size - 1, value))
        return false;

    char *to = parser->head.data + *used;
    size_t value_size = (size_t)(end - value) + 1;
    memmove(to, line, name_size);
    memmove(to + name_size, value, value_size);
    *used += name_size + value_size;
    return true;
}

/* Parses a complete head. It ends with an empty line, so the search for each line's LF always
 * succeeds. */
static bool parse_head(struct response_parser *parser)
{
    char *at = parser->head.data;
    char *end = at + parser->head.len - 2;
    size_t used = 0;
    if (memchr(at, '\0', parser->head.len))
        return false;

    for (bool first = true; at < end; first = false) {
        char *next = (char *)memchr(at, '\n', (size_t)(end - at)) + 1;
        char *stop = memchr(at, '\r', (size_t)(next - at));
        if (!stop || stop + 2 != next) /* The line has a bare CR or LF. */
            return false;

        *stop = '\0';
        bool parsed = first ? parse_status_line(parser, at)
                            : parse_header(parser, at, (size_t)(stop - at), &used);
        if (!parsed)
            return false;
        at = next;
    }

    buf_truncate(&parser->head, used);
    return parser->status != 0;
}

/* Determines how the body is framed (RFC 9112, 6.3). */
static void begin_body(struct response_parser *parser)
{
    int status = parser->status;
    if (status < 200) { /* Skip an interim response. */
        response_parser_begin(parser, parser->head_request);
        parser->begun = true;
        return;
    }

    parser->state = RESPONSE_BODY;
    if (parser->head_request || status == 204 || status == 304) {
        parser->state = RESPONSE_DONE;
    } else if (parser->chunked) {
        http_chunk_init(&parser->chunk);
        if (parser->has_length)
            /* A response that is chunked and also has a Content-Length may come from a broken proxy
             * or an attacker (RFC 9112, 6.3). Do not reuse the connection. */
            parser->reusable = false;
    } else if (!parser->has_length) {
        parser->reusable = false;
    } else if (parser->length == 0) {
        parser->state = RESPONSE_DONE;
    }
}

/* Appends data to the head, and parses the head once it is complete. Returns the number of bytes
 * consumed. A head usually arrives in one piece. In that case, its end is located before copying,
 * so that the body is not copied too. */
static size_t feed_head(struct response_parser *parser, const char *data, size_t len)
{
    size_t before = parser->head.len;
    size_t space = RESPONSE_HEAD_MAX - before;
    size_t more = len < space ? len : space;
    const char *end = before ? NULL : memmem(data, more, "\r\n\r\n", 4);
    if (end)
        more = (size_t)(end + 4 - data);

    buf_add(&parser->head, data, more);

    if (before) {
        size_t from = before < 3 ? 0 : before - 3; /* The empty line may span two reads. */
        end = memmem(parser->head.data + from, parser->head.len - from, "\r\n\r\n", 4);
        if (end)
            buf_truncate(&parser->head, (size_t)(end + 4 - parser->head.data));
    }

    size_t consumed = parser->head.len - before;
    if (!end && parser->head.len < RESPONSE_HEAD_MAX)
        return consumed;
    if (end && parse_head(parser))
        begin_body(parser);
    else
        response_parser_fail(parser);
    return consumed;
}

/* --- The body --- */

/* Passes the next part of the body to the callback. */
static void deliver(struct response_parser *parser, const char *data, size_t len)
{
    parser->on_body(parser->arg, parser->received, data, len);
    parser->received += len;
}

static size_t feed_unchunked(struct response_parser *parser, const char *data, size_t len)
{
    if (parser->has_length && len >= parser->length - parser->received) {
        len = (size_t)(parser->length - parser->received);
        parser->state = RESPONSE_DONE;
    }
    deliver(parser, data, len);
    return len;
}

/* Consumes the next piece of a chunked body, and returns the number of bytes consumed. */
static size_t feed_chunks(struct response_parser *parser, const char *data, size_t len)
{
    size_t used, piece_len = 0;
    const char *piece = NULL;
    switch (http_chunk_next(&parser->chunk, data, len, &used, &piece, &piece_len)) {
    case HTTP_CHUNK_DATA:
        deliver(parser, piece, piece_len);
        http_chunk_consume(&parser->chunk, piece_len);
        used += piece_len;
        break;
    case HTTP_CHUNK_END:
        parser->state = RESPONSE_DONE;
        break;
    case HTTP_CHUNK_BAD:
        response_parser_fail(parser);
        break;
    case HTTP_CHUNK_MORE:
        break;
    }
    return used;
}

size_t response_parser_feed(struct response_parser *parser, const char *data, size_t len)
{
    size_t used = 0;
    parser->begun = parser->begun || len > 0;

    while (used < len && parser->state == RESPONSE_HEAD)
        used += feed_head(parser, data + used, len - used);
    while (used < len && parser->state == RESPONSE_BODY) {
        if (parser->chunked)
            used += feed_chunks(parser, data + used, len - used);
        else
            used += feed_unchunked(parser, data + used, len - used);
    }
    return used;
}

uint64_t response_parser_left(const struct response_parser *parser)
{
    bool known = parser->state == RESPONSE_BODY && parser->has_length && !parser->chunked;
    return known ? parser->length - parser->received : 0;
}

void response_parser_skip(struct response_parser *parser, size_t len)
{
    parser->received += len;
    if (parser->received == parser->length)
        parser->state = RESPONSE_DONE;
}

void response_parser_end(struct response_parser *parser)
{
    bool ends_body = parser->state == RESPONSE_BODY && !parser->chunked && !parser->has_length;
    if (ends_body)
        parser->state = RESPONSE_DONE;

    parser->truncated = parser->state == RESPONSE_HEAD || parser->state == RESPONSE_BODY;
    if (parser->truncated)
        response_parser_fail(parser);
    parser->reusable = false;
}

/* --- Looking up headers --- */

const char *response_parser_header(const struct response_parser *parser, const char *name)
{
    for (size_t at = 0; parser->status && at < parser->head.len;) {
        const char *header = parser->head.data + at;
        const char *value = header + strlen(header) + 1;
        if (strcasecmp(header, name) == 0)
            return value;
        at += strlen(header) + strlen(value) + 2;
    }
    return NULL;
}
