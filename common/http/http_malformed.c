#include "common/http/http_malformed.h"

#include <string.h>
#include <strings.h>

#include "common/http/http_head.h"

#define MALFORMED "the request is malformed: "

static size_t count_of(const struct http_head *head, const char *name)
{
    size_t count = 0;
    for (size_t i = 0; i < head->header_count; i++)
        count += !strcasecmp(head->fields[i].name, name);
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
    if (length && (!*length || length[strspn(length, "0123456789")]))
        return MALFORMED "its Content-Length is not a number. Send only decimal digits";
    if (codings && (codings > 1 || length || !head->minor))
        return MALFORMED "Transfer-Encoding must appear only once, only in HTTP/1.1, and without "
                         "Content-Length";
    if ((head->method == HTTP_GET || head->method == HTTP_HEAD) && http_head_has_body(head))
        return MALFORMED "a GET or HEAD cannot have a body";
    /* Parsing stops at a bad line, so a Host that seems to be missing may follow it. */
    return MALFORMED "it needs exactly one Host header with a valid host name, and every header "
                     "line must have the form 'Name: value', without control characters";
}
