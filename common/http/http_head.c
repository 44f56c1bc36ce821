/*
 * Parses the head of a request (its request line and headers) in two passes. http_head_find() runs
 * whenever input arrives, and searches for the end of the head. http_head_parse() then splits the
 * complete head in place.
 *
 * The parser is strict in order to prevent request smuggling. If a proxy and the server behind it
 * disagree about where a request ends, part of one client's request can become part of another's.
 * So the parser refuses all ambiguous input, and never repairs it.
 */
#include "common/http/http_head.h"

#include <string.h>
#include <strings.h>

#include "common/base/text.h"

enum {
    METHOD_MAX = 32, /* Longer than any registered method. */
    /* How many bytes of empty lines may precede a request. Old clients send an empty line after a
     * body. */
    LEADING_MAX = 8
};

/* UNLINK and REBALANCE come from minikeyvalue. */
static const char *const method_names[HTTP_OTHER] = {
    [HTTP_GET] = "GET",
    [HTTP_HEAD] = "HEAD",
    [HTTP_PUT] = "PUT",
    [HTTP_POST] = "POST",
    [HTTP_DELETE] = "DELETE",
    [HTTP_UNLINK] = "UNLINK",
    [HTTP_REBALANCE] = "REBALANCE",
    [HTTP_OPTIONS] = "OPTIONS",
};

/* --- Character classes --- */

/* Unlike isalnum(), this does not depend on the locale. */
static bool is_alnum(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/* '-' is the only punctuation in most header names, so testing it first usually avoids the call of
 * strchr(). */
bool http_is_token_char(char c)
{
    return is_alnum(c) || c == '-' || (c && strchr("!#$%&'*+.^_`|~", c));
}

bool http_is_token(const char *text)
{
    while (http_is_token_char(*text))
        text++;
    return !*text;
}

/* Returns whether a byte may appear in a request target. Visible and non-ASCII bytes are allowed,
 * except '#'. Clients must not send a fragment, and other software would not treat it as part of
 * the key. */
static bool is_target(char c)
{
    unsigned char byte = (unsigned char)c;
    return byte > ' ' && byte != 0x7f && byte != '#';
}

bool http_is_value_char(char c)
{
    unsigned char byte = (unsigned char)c;
    return byte == '\t' || (byte >= ' ' && byte != 0x7f);
}

/* Returns whether a byte may appear in the Host header. The value becomes the host in the Location
 * URL of a redirect. So it must not contain a byte that ends the host part of a URL, such as '/',
 * or an '@', which would make the text after it the real host. */
static bool is_host(char c)
{
    unsigned char byte = (unsigned char)c;
    return byte >= 0x80 || is_alnum(c) || c == '.' || c == '-' || c == ':' ||
           (c && strchr("_~!$&'()*+,;=[]%", c));
}

/* --- Finding the end of the head --- */

/* Returns the number of bytes in the complete empty lines before the request. */
static size_t leading_lines(const char *bytes, size_t len)
{
    size_t at = 0;
    while (at + 1 < len && bytes[at] == '\r' && bytes[at + 1] == '\n')
        at += 2;
    return at;
}

/* Checks the start of a request line, which may be incomplete. Input that cannot become a request,
 * such as a TLS handshake, is thus refused at once instead of timing out. Each call starts from the
 * beginning, but HTTP_HEAD_MAX bounds the cost. */
static enum status check_start(const char *line, size_t len)
{
    size_t method = 0;
    while (method < len && http_is_token_char(line[method]))
        method++;
    if (method > METHOD_MAX)
        return ST_BAD_REQUEST;
    if (method == len || (method == 0 && line[0] == '\r' && len == 1))
        return ST_OK; /* There is not enough input to decide. */
    if (method == 0 || line[method] != ' ')
        return ST_BAD_REQUEST;

    const char *target = line + method + 1;
    size_t rest = len - method - 1;
    size_t longest = rest > HTTP_URI_MAX + 1 ? HTTP_URI_MAX + 1 : rest;
    if (longest > HTTP_URI_MAX && !memchr(target, ' ', longest) && !memchr(target, '\n', longest))
        return ST_URI_TOO_LONG;
    return ST_OK;
}

/* Returns whether a complete request line has an HTTP version. An HTTP/0.9 request has no version
 * and no headers, so waiting for the end of its head would only hold the connection. */
static bool has_version(const char *line, size_t len)
{
    const char *version = memrchr(line, ' ', len);
    return version && version != memchr(line, ' ', len) && line + len - version >= 8 &&
           memcmp(version + 1, "HTTP/", 5) == 0;
}

/* Searches for the empty line that ends the head. It starts at *at and advances *at, so the next
 * call does not search the same bytes. Sets *end to the length of the head if the head is complete.
 * Returns ST_BAD_REQUEST for a NUL, a bare LF or a request line without a version. */
static enum status find_end(const char *bytes, size_t begin, size_t len, size_t *at, size_t *end)
{
    while (*at < len) {
        const char *from = bytes + *at;
        const char *lf = memchr(from, '\n', len - *at);
        size_t stop = lf ? (size_t)(lf - bytes) : len;
        if (memchr(from, 0, stop - *at))
            return ST_BAD_REQUEST;

        *at = stop;
        if (!lf)
            return ST_OK;
        if (stop == begin || bytes[stop - 1] != '\r')
            return ST_BAD_REQUEST;
        *at = stop + 1;

        /* The line is empty if its CRLF directly follows the LF of the previous line. */
        if (stop >= begin + 3 && bytes[stop - 2] == '\n') {
            *end = stop + 1;
            return ST_OK;
        }

        /* The request line is checked as soon as it is complete, because an HTTP/0.9 client sends
         * nothing after it. */
        if (memchr(bytes + begin, '\n', stop + 1 - begin) == lf &&
            !has_version(bytes + begin, stop - begin))
            return ST_BAD_REQUEST;
    }
    return ST_OK;
}

/* Only the first HTTP_HEAD_MAX bytes are searched. A head that does not end within them is too
 * large, even if its end has already arrived. */
size_t http_head_find(const char *bytes, size_t len, size_t *scanned, enum status *refusal)
{
    size_t from_start = 0;
    size_t *at = scanned ? scanned : &from_start;
    size_t limit = len > HTTP_HEAD_MAX ? HTTP_HEAD_MAX : len;
    size_t begin = leading_lines(bytes, limit), end = 0;
    if (*at < begin)
        *at = begin;

    *refusal = begin > LEADING_MAX ? ST_BAD_REQUEST : check_start(bytes + begin, limit - begin);
    if (!*refusal)
        *refusal = find_end(bytes, begin, limit, at, &end);
    if (!end && !*refusal && limit == HTTP_HEAD_MAX)
        *refusal = ST_HEAD_TOO_LARGE;
    return end;
}

/* --- The request line --- */

/* Returns HTTP_OTHER for an unknown method. The handler decides whether to allow it, because that
 * depends on the path. */
static enum http_method find_method(const char *name)
{
    for (enum http_method method = HTTP_GET; method < HTTP_OTHER; method++)
        if (strcmp(method_names[method], name) == 0)
            return method;
    return HTTP_OTHER;
}

/* Accepts only HTTP/1.0 and HTTP/1.1. A lenient server would treat HTTP/1.2 as 1.1, but no client
 * sends it. */
static enum status parse_version(struct http_head *head, const char *text)
{
    if (strcmp(text, "HTTP/1.1") == 0)
        head->minor = 1;
    else if (strcmp(text, "HTTP/1.0") == 0)
        head->minor = 0;
    else if (strncmp(text, "HTTP/", 5) == 0 && text[5] >= '0' && text[5] <= '9' &&
             strspn(text + 5, "0123456789.") == strlen(text + 5))
        return ST_HTTP_VERSION;
    else
        return ST_BAD_REQUEST;
    return ST_OK;
}

/* Returns the part after "http://authority" of an absolute-form target, which servers must accept
 * (RFC 9112, 3.2.2). Returns NULL if the target does not have that form. */
static char *cut_authority(char *target)
{
    size_t scheme = 0;
    if (strncasecmp(target, "http://", 7) == 0)
        scheme = 7;
    else if (strncasecmp(target, "https://", 8) == 0)
        scheme = 8;
    if (!scheme)
        return NULL;

    char *authority = target + scheme;
    size_t len = strcspn(authority, "/?");
    return len ? authority + len : NULL;
}

/* Splits a target into its path and query. `target` must be NUL-terminated and free of forbidden
 * bytes. The authority of an absolute-form target is not compared with Host. */
static enum status parse_target(struct http_head *head, char *target)
{
    if (strcmp(target, "*") == 0 && head->method != HTTP_OPTIONS)
        return ST_BAD_REQUEST;
    if (strcmp(head->method_name, "CONNECT") == 0)
        return ST_METHOD; /* The server does not provide tunnels. */

    char *path = target;
    if (*target != '/' && strcmp(target, "*") != 0)
        path = cut_authority(target);
    if (!path)
        return ST_BAD_REQUEST;

    char *query = strchr(path, '?');
    if (query)
        *query++ = 0;
    head->path = *path ? path : "/";
    head->path_len = strlen(head->path);
    head->query = query ? query : "";
    head->query_len = strlen(head->query);
    return ST_OK;
}

/* Parses the request line, whose CR has been replaced by a NUL. */
static enum status parse_request_line(struct http_head *head, char *line, size_t len)
{
    char *target = memchr(line, ' ', len);
    char *version = memrchr(line, ' ', len);
    if (!target || target == line || version - target < 2) /* The method or the target is empty. */
        return ST_BAD_REQUEST;
    for (const char *c = line; c < target; c++)
        if (!http_is_token_char(*c))
            return ST_BAD_REQUEST;

    *target++ = 0;
    *version++ = 0;
    head->method = find_method(line);
    head->method_name = line;

    if (version - 1 - target > HTTP_URI_MAX)
        return ST_URI_TOO_LONG;
    enum status st = parse_version(head, version);
    if (st)
        return st;

    /* This also refuses a space inside the target. */
    for (const char *c = target; c < version - 1; c++)
        if (!is_target(*c))
            return ST_BAD_REQUEST;
    return parse_target(head, target);
}

/* --- Headers --- */

/*
 * Returns whether the header holds a list of entity tags: If-Match or If-None-Match, also with the
 * prefix x-amz-copy-source-. Testing the first letter avoids most comparisons.
 */
static bool is_tag_list(const char *name)
{
    static const char copy_source[] = "x-amz-copy-source-";
    if ((name[0] | 0x20) == 'x' && strncasecmp(name, copy_source, sizeof copy_source - 1) == 0)
        name += sizeof copy_source - 1;
    return (name[0] | 0x20) == 'i' &&
           (strcasecmp(name, "If-Match") == 0 || strcasecmp(name, "If-None-Match") == 0);
}

/* Appends `value` to an earlier header of the same name, and returns false if there is no such
 * header. Repeated lines of a list are equivalent to one line with commas (RFC 9110, 5.3), and AWS
 * signatures treat them in the same way. To make space, the headers after the earlier one are
 * shifted towards the end of the buffer, which overwrites `line`. */
static bool join_repeated(struct http_head *head, char *line, const char *value)
{
    char copy[HTTP_HEAD_MAX];
    size_t i = 0, len = strlen(value) + 1;
    while (i < head->header_count && strcasecmp(head->headers[i].name, line) != 0)
        i++;
    if (i == head->header_count || len > sizeof copy)
        return false;

    memcpy(copy, value, len);

    /* `end` is the end of the earlier value, computed from `line` so that it is writable. */
    char *end = line - (line - head->headers[i].value) + strlen(head->headers[i].value);
    memmove(end + len, end, (size_t)(line - end));
    *end = ',';
    memcpy(end + 1, copy, len);
    while (++i < head->header_count) {
        head->headers[i].name += len;
        head->headers[i].value += len;
    }
    return true;
}

/* Splits a header line at its colon, trims the value, and adds the header to `head`. */
static enum status parse_header(struct http_head *head, char *line, size_t len)
{
    size_t name = 0;
    while (name < len && http_is_token_char(line[name]))
        name++;
    /* This also refuses folded lines and white space before the colon. Both have been used for
     * request smuggling. */
    if (name == 0 || name == len || line[name] != ':')
        return ST_BAD_REQUEST;
    if (head->header_count == HTTP_HEADERS_MAX)
        return ST_HEAD_TOO_LARGE;

    char *value = line + name + 1;
    char *end = line + len;
    for (const char *c = value; c < end; c++)
        if (!http_is_value_char(*c))
            return ST_BAD_REQUEST;

    while (value < end && (*value == ' ' || *value == '\t'))
        value++;
    while (end > value && (end[-1] == ' ' || end[-1] == '\t'))
        end--;

    line[name] = 0;
    *end = 0;
    if (is_tag_list(line) && join_repeated(head, line, value))
        return ST_OK;
    head->headers[head->header_count++] = (struct http_header){line, value};
    return ST_OK;
}

/* --- Framing: where the request ends --- */

/* Parses Content-Length, which must appear only once and consist only of digits. Other software
 * could interpret a sign, a list or white space differently. */
static enum status parse_length(struct http_head *head, const char *text)
{
    uint64_t length;
    if (head->has_length || !decimal_parse(text, &length) || length > INT64_MAX)
        return ST_BAD_REQUEST;
    head->has_length = true;
    head->length = length;
    return ST_OK;
}

/* Returns whether a comma-separated list, such as "upgrade, close", contains the token. */
static bool list_has(const char *list, const char *token)
{
    size_t len = strlen(token);
    while (*list) {
        list += strspn(list, " \t,");
        size_t item = strcspn(list, " \t,");
        if (item == len && strncasecmp(list, token, len) == 0)
            return true;
        list += item;
    }
    return false;
}

/* A summary of the Host, Transfer-Encoding and Connection headers. */
struct framing {
    unsigned hosts, codings, unknown_codings;
    bool close, keep, bad_host;
};

/* Compares the name of a header in any letter case. Checking the first letter avoids most calls of
 * strcasecmp(). */
static bool is_named(const struct http_header *header, const char *name)
{
    return (header->name[0] | 0x20) == (name[0] | 0x20) && strcasecmp(header->name, name) == 0;
}

/* Records a header in `seen` or `head` if it affects the framing. Only a bad Content-Length is
 * refused here. For the other headers, the status depends on how they are combined. */
static enum status note_framing(struct http_head *head, struct framing *seen,
                                const struct http_header *header)
{
    const char *value = header->value;
    if (is_named(header, "Content-Length"))
        return parse_length(head, value);

    if (is_named(header, "Transfer-Encoding")) {
        seen->codings++;
        seen->unknown_codings += strcasecmp(value, "chunked") != 0;
    } else if (is_named(header, "Host")) {
        seen->hosts++;
        for (const char *c = value; *c; c++)
            seen->bad_host |= !is_host(*c);
    } else if (is_named(header, "Connection")) {
        seen->close |= list_has(value, "close");
        seen->keep |= list_has(value, "keep-alive");
    } else if (is_named(header, "Expect")) {
        head->expects_continue |= head->minor == 1 && !strcasecmp(value, "100-continue");
    }
    return ST_OK;
}

/* Determines the length of the body and whether the connection stays open. Refuses any combination
 * of headers that two servers could interpret differently. */
static enum status check_framing(struct http_head *head)
{
    struct framing seen = {};
    for (size_t i = 0; i < head->header_count; i++) {
        enum status st = note_framing(head, &seen, &head->headers[i]);
        if (st)
            return st;
    }

    if (seen.hosts > 1 || seen.bad_host || (seen.hosts == 0 && head->minor == 1))
        return ST_BAD_REQUEST;

    /* A Transfer-Encoding gets 400 in HTTP/1.0 or beside a Content-Length, whatever its value.
     * Otherwise, any value but "chunked" gets 501, and a repeated "chunked" gets 400. */
    if (seen.codings && (head->has_length || head->minor == 0))
        return ST_BAD_REQUEST;
    if (seen.unknown_codings)
        return ST_NOT_IMPLEMENTED;
    if (seen.codings > 1)
        return ST_BAD_REQUEST;
    head->chunked = seen.codings == 1;

    /* RFC 9110 gives the body of a GET or HEAD no meaning. Some servers read it, and others treat
     * it as the next request. */
    if ((head->method == HTTP_GET || head->method == HTTP_HEAD) && http_head_has_body(head))
        return ST_BAD_REQUEST;
    head->keep_alive = !seen.close && (seen.keep || head->minor == 1);
    return ST_OK;
}

/* --- The whole head --- */

/* Resets the head. The `headers` array is not cleared, because only `header_count` entries are
 * used. */
static void clear(struct http_head *head)
{
    head->method = HTTP_OTHER;
    head->method_name = head->path = head->query = "";
    head->path_len = head->query_len = head->header_count = 0;
    head->minor = 1;
    head->keep_alive = head->chunked = head->has_length = head->expects_continue = false;
    head->length = 0;
}

enum status http_head_parse(struct http_head *head, char *bytes, size_t len)
{
    clear(head);
    size_t leading = leading_lines(bytes, len);
    if (leading > LEADING_MAX)
        return ST_BAD_REQUEST;

    char *line = bytes + leading;
    const char *end = bytes + len;
    bool first = true;
    while (line < end) {
        char *lf = memchr(line, '\n', (size_t)(end - line));
        if (!lf || lf == line || lf[-1] != '\r')
            return ST_BAD_REQUEST;
        size_t line_len = (size_t)(lf - 1 - line);

        /* An empty line ends the head, and must not be its first line. */
        if (line_len == 0 && (first || lf + 1 != end))
            return ST_BAD_REQUEST;
        if (line_len == 0)
            return check_framing(head);

        lf[-1] = 0;
        enum status st =
            first ? parse_request_line(head, line, line_len) : parse_header(head, line, line_len);
        if (st)
            return st;
        first = false;
        line = lf + 1;
    }
    return ST_BAD_REQUEST;
}

/* A linear search is enough, because there are at most 100 headers. An S3 request looks up dozens
 * of absent headers. Comparing the first letters, without the bit for their case, saves most
 * calls. */
const char *http_head_header(const struct http_head *head, const char *name)
{
    for (size_t i = 0; i < head->header_count; i++)
        if ((*head->headers[i].name | 0x20) == (*name | 0x20) &&
            strcasecmp(head->headers[i].name, name) == 0)
            return head->headers[i].value;
    return NULL;
}

bool http_head_has_path(const struct http_head *head, const char *path)
{
    return text_equals(head->path, head->path_len, path);
}

bool http_head_has_body(const struct http_head *head)
{
    return head->chunked || head->length > 0;
}

/* --- Explaining a refusal --- */

#define MALFORMED "the request is malformed: "

static size_t count_of(const struct http_head *head, const char *name)
{
    size_t count = 0;
    for (size_t i = 0; i < head->header_count; i++)
        count += !strcasecmp(head->headers[i].name, name);
    return count;
}

const char *http_malformed_why(const struct http_head *head)
{
    const char *length = http_head_header(head, "Content-Length");
    size_t codings = count_of(head, "Transfer-Encoding");
    if (!head->path_len)
        return MALFORMED "it must start with METHOD /PATH HTTP/1.1, and every line must end with "
                         "CRLF. Also percent-encode spaces, '#' and control characters in the URL";

    if (count_of(head, "Content-Length") > 1)
        return MALFORMED "it has more than one Content-Length header. Send exactly one";
    uint64_t bytes;
    if (length && (!decimal_parse(length, &bytes) || bytes > INT64_MAX))
        return MALFORMED "its Content-Length is not a number below 2^63. Send only decimal digits";
    if (codings && (codings > 1 || length || !head->minor))
        return MALFORMED "Transfer-Encoding must appear only once, only in HTTP/1.1, and without "
                         "Content-Length";
    if ((head->method == HTTP_GET || head->method == HTTP_HEAD) && http_head_has_body(head))
        return MALFORMED "a GET or HEAD cannot have a body";

    /* Parsing stops at the first bad header line, so a Host header after that line is never seen. A
     * missing Host cannot be told from a bad line here, so the message names both causes. */
    return MALFORMED "it needs exactly one Host header with a valid host name, and every header "
                     "line must have the form 'Name: value', without control characters";
}
