/*
 * feed → head complete → take_head: status line, then fields, which are cut apart in place → the
 * body by length, by chunks, or up to the end of the connection. Answers of 1xx are skipped: what
 * follows them is the answer (RFC 9110, 15.2).
 */
#include "tools/larder/bench/response_parser.h"

#include <string.h>
#include <strings.h>

#include "common/base/text.h"

void response_parser_begin(struct response_parser *answer, bool to_head)
{
    *answer = (struct response_parser){
        .on_body = answer->on_body, .arg = answer->arg, .to_head = to_head, .head = answer->head};
    buf_clear(&answer->head);
}

void response_parser_free(struct response_parser *answer)
{
    buf_free(&answer->head);
}

void response_parser_spoil(struct response_parser *answer)
{
    if (answer->state == RESPONSE_HEAD)
        answer->status = 0;
    answer->state = RESPONSE_BAD;
    answer->reusable = false;
}

/* --- The head --- */

/* "HTTP/1.1 204 No Content"; the reason is optional. Servers of HTTP/1.0 close after the answer. */
static bool take_status_line(struct response_parser *answer, const char *line)
{
    uint64_t status;
    if (strncmp(line, "HTTP/1.", 7) != 0 || (line[7] != '0' && line[7] != '1') || line[8] != ' ' ||
        !decimal_parse_bytes(line + 9, 3, &status))
        return false;
    answer->reusable = line[7] == '1';
    answer->status = (int)status;
    return status >= 100 && status <= 599 && (line[12] == '\0' || line[12] == ' ');
}

/* Two lengths must be the same, or nobody knows where the next answer begins. */
static bool take_length(struct response_parser *answer, const char *value)
{
    uint64_t length;
    if (!decimal_parse(value, &length) || length > INT64_MAX)
        return false;
    bool same = !answer->has_length || answer->length == length;
    answer->has_length = true;
    answer->length = length;
    return same;
}

/* Names know no case. Their lengths are compared first: most fields mean nothing here, and are told
 * by that alone. */
static bool is_named(const char *name, size_t len, const char *wanted)
{
    return len == strlen(wanted) && strcasecmp(name, wanted) == 0;
}

/* What the fields mean for the framing. */
static bool take_field(struct response_parser *answer, const char *name, size_t len,
                       const char *value)
{
    if (is_named(name, len, "Content-Length"))
        return take_length(answer, value);
    if (is_named(name, len, "Transfer-Encoding")) {
        answer->chunked = true;
        return strcasecmp(value, "chunked") == 0;
    }
    if (is_named(name, len, "Connection") && strcasecmp(value, "close") == 0)
        answer->reusable = false;
    return true;
}

/* Cuts the line of `len` bytes (a NUL behind it) into name and value, and appends both to the front
 * of the head, `*used` bytes of which are taken: what is cut is never longer than what it was. */
static bool cut_field(struct response_parser *answer, char *line, size_t len, size_t *used)
{
    char *colon = memchr(line, ':', len);
    if (!colon || colon == line || colon[-1] == ' ' || colon[-1] == '\t')
        return false; /* also a folded line, which no sound server sends (RFC 9112, 5.2) */
    char *value = colon + 1;
    char *end = line + len;
    while (value < end && (*value == ' ' || *value == '\t'))
        value++;
    while (end > value && (end[-1] == ' ' || end[-1] == '\t'))
        end--;
    *colon = *end = '\0';
    size_t name_size = (size_t)(colon - line) + 1;
    if (!take_field(answer, line, name_size - 1, value))
        return false;
    char *to = answer->head.data + *used;
    size_t value_size = (size_t)(end - value) + 1;
    memmove(to, line, name_size);
    memmove(to + name_size, value, value_size);
    *used += name_size + value_size;
    return true;
}

/* The head is whole, with its empty line: so there is an LF behind every line. */
static bool take_head(struct response_parser *answer)
{
    char *at = answer->head.data;
    char *end = at + answer->head.len - 2;
    size_t used = 0;
    if (memchr(at, '\0', answer->head.len))
        return false;
    for (bool first = true; at < end; first = false) {
        char *next = (char *)memchr(at, '\n', (size_t)(end - at)) + 1;
        char *stop = memchr(at, '\r', (size_t)(next - at));
        if (!stop || stop + 2 != next) /* a bare CR or LF */
            return false;
        *stop = '\0';
        if (first ? !take_status_line(answer, at)
                  : !cut_field(answer, at, (size_t)(stop - at), &used))
            return false;
        at = next;
    }
    buf_truncate(&answer->head, used);
    return answer->status != 0;
}

/* What follows the head (RFC 9112, 6.3). */
static void begin_body(struct response_parser *answer)
{
    int status = answer->status;
    if (status < 200) { /* an interim one */
        response_parser_begin(answer, answer->to_head);
        answer->begun = true;
        return;
    }
    answer->state = RESPONSE_BODY;
    if (answer->to_head || status == 204 || status == 304) {
        answer->state = RESPONSE_DONE;
    } else if (answer->chunked) {
        http_chunk_init(&answer->chunk);
        if (answer->has_length)
            answer->reusable = false; /* smuggling, or a broken proxy */
    } else if (!answer->has_length) {
        answer->reusable = false;
    } else if (answer->length == 0) {
        answer->state = RESPONSE_DONE;
    }
}

/* Adds to the head up to its end; how many bytes it took. Almost all heads come in one piece: then
 * the end is found before anything is copied, or the body behind it would be, too. */
static size_t feed_head(struct response_parser *answer, const char *data, size_t len)
{
    size_t before = answer->head.len;
    size_t room = RESPONSE_HEAD_MAX - before;
    size_t more = len < room ? len : room;
    const char *end = before ? NULL : memmem(data, more, "\r\n\r\n", 4);
    if (end)
        more = (size_t)(end + 4 - data);
    buf_add(&answer->head, data, more);
    if (!buf_ok(&answer->head)) {
        response_parser_spoil(answer);
        return more;
    }
    if (before) {
        size_t from = before < 3 ? 0 : before - 3; /* the end may have come in pieces */
        end = memmem(answer->head.data + from, answer->head.len - from, "\r\n\r\n", 4);
        if (end)
            buf_truncate(&answer->head, (size_t)(end + 4 - answer->head.data));
    }
    size_t took = answer->head.len - before;
    if (!end && answer->head.len < RESPONSE_HEAD_MAX)
        return took;
    if (end && take_head(answer))
        begin_body(answer);
    else
        response_parser_spoil(answer);
    return took;
}

/* --- The body --- */

/* The next bytes of the body: to the sink, or kept as far as there is room. */
static void take(struct response_parser *answer, const char *data, size_t len)
{
    answer->on_body(answer->arg, answer->got, data, len);
    answer->got += len;
}

static size_t feed_unchunked(struct response_parser *answer, const char *data, size_t len)
{
    if (answer->has_length && len >= answer->length - answer->got) {
        len = (size_t)(answer->length - answer->got);
        answer->state = RESPONSE_DONE;
    }
    take(answer, data, len);
    return len;
}

static size_t feed_chunks(struct response_parser *answer, const char *data, size_t len)
{
    size_t used, piece_len = 0;
    const char *piece = NULL;
    switch (http_chunk_next(&answer->chunk, data, len, &used, &piece, &piece_len)) {
    case HTTP_CHUNK_DATA:
        take(answer, piece, piece_len);
        http_chunk_took(&answer->chunk, piece_len);
        used += piece_len;
        break;
    case HTTP_CHUNK_END:
        answer->state = RESPONSE_DONE;
        break;
    case HTTP_CHUNK_BAD:
        response_parser_spoil(answer);
        break;
    case HTTP_CHUNK_MORE:
        break;
    }
    return used;
}

size_t response_parser_feed(struct response_parser *answer, const char *data, size_t len)
{
    size_t used = 0;
    answer->begun = answer->begun || len > 0;
    while (used < len && answer->state == RESPONSE_HEAD)
        used += feed_head(answer, data + used, len - used);
    while (used < len && answer->state == RESPONSE_BODY)
        used += answer->chunked ? feed_chunks(answer, data + used, len - used)
                                : feed_unchunked(answer, data + used, len - used);
    return used;
}

/* Not for chunks: between them stand bytes that have to be looked at. */
uint64_t response_parser_left(const struct response_parser *answer)
{
    bool known = answer->state == RESPONSE_BODY && answer->has_length && !answer->chunked;
    return known ? answer->length - answer->got : 0;
}

void response_parser_skip(struct response_parser *answer, size_t len)
{
    answer->got += len;
    if (answer->got == answer->length)
        answer->state = RESPONSE_DONE;
}

void response_parser_end(struct response_parser *answer)
{
    bool ends_it = answer->state == RESPONSE_BODY && !answer->chunked && !answer->has_length;
    if (ends_it)
        answer->state = RESPONSE_DONE;
    answer->cut = answer->state == RESPONSE_HEAD || answer->state == RESPONSE_BODY;
    if (answer->cut)
        response_parser_spoil(answer);
    answer->reusable = false;
}

/* --- Fields --- */

const char *response_parser_header(const struct response_parser *answer, const char *name)
{
    for (size_t at = 0; answer->status && at < answer->head.len;) {
        const char *header = answer->head.data + at;
        const char *value = header + strlen(header) + 1;
        if (strcasecmp(header, name) == 0)
            return value;
        at += strlen(header) + strlen(value) + 2;
    }
    return NULL;
}
