/* Turns the query parameters of a presigned URL that stand for headers back into headers. */
#include "common/access/query_headers.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/key.h"
#include "common/http/server/allow_list.h"

/*
 * The parameters that never become headers: those of a signature, Content-Type and Content-Length.
 *
 * A Content-Type parameter must not become a header, because a version 2 signature does not cover
 * the parameter. Ignoring the parameter loses nothing: if a URL was signed with a content type, S3
 * requires a real Content-Type header, so clients send that header too.
 */
static const char signature_parameters[] =
    "X-Amz-Algorithm X-Amz-Credential X-Amz-Date X-Amz-Expires X-Amz-SignedHeaders X-Amz-Signature "
    "X-Amz-Security-Token AWSAccessKeyId Expires Signature Content-Type content-type "
    "Content-Length content-length ";

/* Headers that some presigners copy into the query. A real header takes precedence. */
static const char defaults[] = "X-Amz-Content-Sha256 Content-MD5 content-md5 Cache-Control "
                               "Content-Disposition Content-Encoding Content-Language ";

/* The JavaScript SDK adds the CRC32 of an empty body to every presigned upload, because it does not
 * know the body yet. The real body would not match this placeholder. The placeholder is therefore
 * ignored, and so is the parameter that names its algorithm. */
static const char placeholder[] =
    "x-amz-checksum-crc32=AAAAAA%3D%3D x-amz-checksum-crc32=AAAAAA== ";
static const char placeholder_algorithm[] = "x-amz-sdk-checksum-algorithm=CRC32 ";

struct merged {
    struct http_head head;
    char text[]; /* The decoded names and values. */
};

static bool is_header(const struct parameter *parameter)
{
    if (allow_is_amz(parameter->name, parameter->name_len))
        return !allow_list_has(signature_parameters, parameter);
    return allow_list_has(defaults, parameter);
}

bool query_headers_covers(const struct parameter *parameter)
{
    return is_header(parameter) || allow_list_has(signature_parameters, parameter);
}

/* Decodes a name or a value into `*space`, and advances `*space` past it. Returns NULL if the text
 * has an invalid escape or a control character. */
static char *decode(char **space, const char *from, size_t len)
{
    char *text = *space;
    for (size_t i = 0; i < len; i++)
        text[i] = (char)(from[i] == '+' ? ' ' : from[i]);
    long decoded = key_decode(text, len, text, len);
    if (decoded < 0)
        return NULL;

    for (long i = 0; i < decoded; i++)
        if (((unsigned char)text[i] < ' ' && text[i] != '\t') || text[i] == 0x7f)
            return NULL;

    text[decoded] = 0;
    *space += decoded + 1;
    return text;
}

static const char *trim(char *value)
{
    size_t len = strlen(value);
    while (len && (value[len - 1] == ' ' || value[len - 1] == '\t'))
        value[--len] = 0;
    return value + strspn(value, " \t");
}

/* Adds a parameter to `head` as a header. If `head` already has that header with a different value,
 * the request is refused, unless the name is in `defaults`. The reason is that a version 2
 * signature covers only one of the two values, and the unsigned one must not take effect. */
static enum status add_header(struct http_head *head, char **space,
                              const struct parameter *parameter)
{
    const char *name = decode(space, parameter->name, parameter->name_len);
    char *decoded = decode(space, parameter->value, parameter->value_len);
    if (!name || !decoded || !http_is_token(name))
        return ST_BAD_REQUEST;

    const char *value = trim(decoded), *existing = http_head_header(head, name);
    if (existing) {
        bool is_harmless = !strcmp(existing, value) || allow_list_has(defaults, parameter);
        return is_harmless ? ST_OK : ST_BAD_REQUEST;
    }

    if (head->header_count == HTTP_HEADERS_MAX)
        return ST_METADATA_TOO_LARGE;
    head->headers[head->header_count++] = (struct http_header){name, value};
    return ST_OK;
}

enum status query_headers_merge(const struct http_head *head, struct http_head **merged)
{
    struct parameter parameter;
    size_t size = 0;
    bool has_placeholder = false;
    *merged = NULL;

    /* Measure the parameters that become headers. */
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);)
        if (is_header(&parameter)) {
            size += parameter.name_len + parameter.value_len + 2;
            has_placeholder |= allow_list_has(placeholder, &parameter);
        }
    if (!size)
        return ST_OK;

    struct merged *copy = xmalloc(sizeof *copy + size);
    copy->head = *head;

    char *space = copy->text;
    enum status st = ST_OK;
    for (size_t at = 0; !st && query_next(head->query, head->query_len, &at, &parameter);) {
        if (!is_header(&parameter))
            continue;

        bool is_ignored = allow_list_has(placeholder, &parameter) ||
                          (has_placeholder && allow_list_has(placeholder_algorithm, &parameter));
        if (!is_ignored)
            st = add_header(&copy->head, &space, &parameter);
    }

    if (st)
        free(copy);
    else
        *merged = &copy->head;
    return st;
}
