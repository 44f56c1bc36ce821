/* Parses and stores the status line and headers of a response that the HTTP client receives. */
#include "common/http/client/http_response.h"

#include <string.h>
#include <strings.h>

#include "common/base/text.h"

enum { HEADERS_MAX = 64 * 1024 };

/* Returns the status code of a line such as "HTTP/1.1 200 OK", or 0 if it is malformed. */
static int parse_status_line(const char *line, size_t len)
{
    enum { CODE_START = sizeof "HTTP/1.1 " - 1, CODE_END = CODE_START + 3 };
    uint64_t status;
    if (len < CODE_END || memcmp(line, "HTTP/1.", 7) != 0 || line[CODE_START - 1] != ' ' ||
        (len > CODE_END && line[CODE_END] != ' '))
        return 0;
    return decimal_parse_bytes(line + CODE_START, 3, &status) && status >= 100 ? (int)status : 0;
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool add_header(struct buf *headers, const char *line, size_t len)
{
    const char *colon = memchr(line, ':', len), *end = line + len;
    if (!colon || colon == line || memchr(line, '\0', len) || headers->len + len > HEADERS_MAX)
        return false;

    const char *value = colon + 1;
    while (value < end && is_space(*value))
        value++;

    size_t name_len = (size_t)(colon - line), value_len = (size_t)(end - value);
    char *to = buf_extend(headers, name_len + value_len + 2);
    to = mempcpy(to, line, name_len);
    *to++ = '\0';
    *(char *)mempcpy(to, value, value_len) = '\0';
    return true;
}

bool http_response_add_line(struct http_response *response, const char *line, size_t len)
{
    while (len && is_space(line[len - 1]))
        len--;
    if (response->status)
        return true;

    if (!response->announced) {
        buf_clear(&response->headers);
        response->announced = parse_status_line(line, len);
        return response->announced != 0;
    }

    if (len)
        return add_header(&response->headers, line, len);

    /* The empty line ends the headers. After an interim response (1xx), another one follows. */
    response->status = response->announced < 200 ? 0 : response->announced;
    response->announced = 0;
    return true;
}

/* Reads the header at `*offset` and moves past it. Returns false after the last one. */
static bool next_header(const struct http_response *response, size_t *offset, const char **name,
                        const char **value)
{
    if (!response->status || *offset == response->headers.len)
        return false;
    *name = response->headers.data + *offset;
    *value = *name + strlen(*name) + 1;
    *offset = (size_t)(*value - response->headers.data) + strlen(*value) + 1;
    return true;
}

const char *http_response_header(const struct http_response *response, const char *name)
{
    const char *each, *value;
    for (size_t offset = 0; next_header(response, &offset, &each, &value);)
        if (strcasecmp(each, name) == 0)
            return value;
    return NULL;
}

void http_response_each_header(const struct http_response *response,
                               void (*fn)(void *arg, const char *name, const char *value),
                               void *arg)
{
    const char *name, *value;
    for (size_t offset = 0; next_header(response, &offset, &name, &value);)
        fn(arg, name, value);
}

void http_response_free(struct http_response *response)
{
    buf_free(&response->headers);
    buf_free(&response->body);
    response->status = response->announced = 0;
}
