/*
 * Builds the canonical text of a request, which is what an S3 signature covers. Two requests that
 * mean different things to a handler must not have the same canonical text, or a signature for one
 * would be valid for the other.
 */
#include "common/access/canonical.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/network/query.h"
#include "common/format/objects/key.h"

enum { PARAMETERS_MAX = 100 };

/* The query parameters that a version 2 signature covers. */
static const char subresources[] =
    "accelerate;acl;analytics;cors;delete;inventory;lifecycle;location;logging;metrics;"
    "notification;object-lock;partNumber;policy;replication;requestPayment;"
    "response-cache-control;response-content-disposition;response-content-encoding;"
    "response-content-language;response-content-type;response-expires;restore;select;"
    "select-type;tagging;torrent;uploadId;uploads;versionId;versioning;versions;website";

/* The parameters of a query, sorted and with canonical percent-encoding. */
struct query {
    struct http_header parameters[PARAMETERS_MAX];
    size_t count;
    char text[3 * HTTP_URI_MAX + 2 * PARAMETERS_MAX];
};

bool canonical_list_has(const char *names, const char *name)
{
    for (size_t len = strlen(name); *names; names += *names == ';') {
        size_t n = strcspn(names, ";");
        if (n == len && strncasecmp(names, name, n) == 0)
            return true;
        names += n;
    }
    return false;
}

/*
 * Writes a name or value with canonical percent-encoding, followed by a NUL. Returns the position
 * after the NUL, or NULL if an escape is invalid.
 *
 * An unnecessary escape in a name, such as %61 for 'a', counts as invalid too. Otherwise, anyone
 * could hide a signed parameter from the handler by escaping its name: key_query() does not decode
 * names, but the signature would still match.
 */
static char *recode(char *to, const char *from, const char *end, bool is_name)
{
    static const char digits[] = "0123456789ABCDEF";
    while (from < end) {
        char c = *from == '+' ? ' ' : *from;
        bool escaped = c == '%';
        if (escaped && (end - from < 3 || key_decode(&c, 1, from, 3) != 1))
            return NULL;
        from += escaped ? 3 : 1;

        unsigned char byte = (unsigned char)c;
        if (byte && byte < 128 && (isalnum(byte) || strchr("-_.~", byte))) {
            if (escaped && is_name)
                return NULL;
            *to++ = c;
        } else {
            *to++ = '%';
            *to++ = digits[byte >> 4];
            *to++ = digits[byte & 15];
        }
    }

    *to = 0;
    return to + 1;
}

static int by_name_and_value(const void *left, const void *right)
{
    const struct http_header *a = left, *b = right;
    int order = strcmp(a->name, b->name);
    return order ? order : strcmp(a->value, b->value);
}

static bool parse_query(struct query *query, const struct http_head *head)
{
    char *to = query->text;
    query->count = 0;
    if (head->query_len > HTTP_URI_MAX)
        return false;

    struct parameter raw;
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &raw);) {
        if (query->count == PARAMETERS_MAX)
            return false;
        char *value = recode(to, raw.name, raw.name + raw.name_len, true);
        query->parameters[query->count++] = (struct http_header){to, value};
        if (!value)
            return false;
        to = recode(value, raw.value, raw.value + raw.value_len, false);
        if (!to)
            return false;
    }

    qsort(query->parameters, query->count, sizeof query->parameters[0], by_name_and_value);
    return true;
}

/* Appends the values of all headers with this name, separated by commas. If `squeeze` is set, each
 * run of spaces and tabs becomes one space. */
static void add_values(struct buf *out, const struct http_head *head, const char *name, size_t len,
                       bool squeeze)
{
    const char *comma = "";
    for (size_t i = 0; i < head->header_count; i++) {
        const struct http_header *header = &head->headers[i];
        if (strncasecmp(header->name, name, len) != 0 || header->name[len])
            continue;

        buf_adds(out, comma);
        comma = ",";

        for (const char *at = header->value; *at;) {
            size_t n = strcspn(at, squeeze ? " \t" : "");
            buf_add(out, at, n);
            at += n + strspn(at + n, " \t");
            if (*at)
                buf_addc(out, ' ');
        }
    }
}

/* Appends the path with canonical percent-encoding. Returns false if an escape is invalid. */
static bool add_path(struct buf *out, const struct http_head *head)
{
    char path[HTTP_URI_MAX];
    long len = key_decode(path, sizeof path, head->path, head->path_len);
    if (len < 0)
        return false;

    key_encode(out, path, (size_t)len);
    return true;
}

/*
 * Appends the canonical path, a newline, and the canonical query without the signature itself.
 * Returns false if the path or the query is invalid.
 */
static bool add_target(struct buf *out, const struct http_head *head)
{
    struct query query;
    if (!parse_query(&query, head) || !add_path(out, head))
        return false;
    buf_addc(out, '\n');

    for (size_t i = 0, added = 0; i < query.count; i++) {
        const struct http_header *p = &query.parameters[i];
        if (strcmp(p->name, "X-Amz-Signature") != 0)
            buf_addf(out, "%s%s=%s", added++ ? "&" : "", p->name, p->value);
    }
    return true;
}

enum status canonical_v4(struct buf *out, const struct http_head *head, const char *names,
                         const char *body_hash, bool as_sent)
{
    buf_addf(out, "%s\n", head->method_name);
    if (as_sent)
        buf_addf(out, "%.*s\n%.*s", (int)head->path_len, head->path, (int)head->query_len,
                 head->query);
    else if (!add_target(out, head))
        return ST_BAD_REQUEST;

    /* The limit stops a request from inflating the text by listing one long header many times. */
    size_t count = 0, limit = out->len + HTTP_HEAD_MAX;
    for (const char *name = names; *name; name += *name == ';') {
        if (++count > HTTP_HEADERS_MAX || out->len > limit)
            return ST_BAD_REQUEST;
        size_t len = strcspn(name, ";");
        buf_addc(out, '\n');
        buf_add(out, name, len);
        buf_addc(out, ':');
        add_values(out, head, name, len, true);
        name += len;
    }

    buf_addf(out, "\n\n%s\n%s", names, body_hash);
    return ST_OK;
}

static void add_decoded(struct buf *out, const char *value)
{
    char bytes[HTTP_URI_MAX];
    long len = key_decode(bytes, sizeof bytes, value, strlen(value));
    if (len > 0)
        buf_add(out, bytes, (size_t)len);
}

/* Returns the x-amz- header whose name is the next after `after` in sorted order, or NULL if there
 * is none. The candidates are the entries of `headers`, and `first` unless it is NULL. `first` wins
 * a tie. To search two arrays, pass the result for one as `first` for the other. */
static const struct http_header *first_amz(const struct http_header *first,
                                           const struct http_header *headers, size_t count,
                                           const char *after)
{
    for (const struct http_header *f = headers; f < headers + count; f++)
        if (strncasecmp(f->name, "x-amz-", 6) == 0 && strcasecmp(f->name, after) > 0 &&
            (!first || strcasecmp(f->name, first->name) < 0))
            first = f;
    return first;
}

bool canonical_v2_covers(const char *parameter)
{
    return canonical_list_has(subresources, parameter);
}

/* Version 2 signs decoded values, so an '&' in a value looks like the start of another parameter.
 * Returns whether the parameter could thus hide one. The value of a response- parameter may have a
 * file name with an '&', as long as no parameter that could come next follows it. */
static bool could_hide_parameter(const struct http_header *parameter)
{
    bool is_override = !strncmp(parameter->name, "response-", strlen("response-"));
    for (const char *at = parameter->value; (at = strstr(at, "%26"));) {
        char name[64];
        at += strlen("%26");
        const char *end = at + strcspn(at, "%");
        (void)snprintf(name, sizeof name, "%.*s", (int)(end - at), at);

        bool ends_name = !*end || !strncmp(end, "%3D", 3) || !strncmp(end, "%26", 3);
        if (!is_override ||
            (ends_name && canonical_v2_covers(name) && strcmp(name, parameter->name) >= 0))
            return true;
    }
    return false;
}

enum status canonical_v2(struct buf *out, const struct http_head *head, const char *date,
                         const char *host_bucket, enum v2_form form)
{
    struct query query;
    if (!parse_query(&query, head))
        return ST_BAD_REQUEST;

    const char *md5 = form == V2_LINK ? NULL : http_head_header(head, "Content-MD5");
    const char *type = form == V2_LINK ? NULL : http_head_header(head, "Content-Type");
    buf_addf(out, "%s\n%s\n%s\n%s\n", head->method_name, md5 ? md5 : "", type ? type : "", date);

    /* Add the x-amz- headers in sorted order. A presigned URL may carry them as parameters. */
    for (const char *name = "";;) {
        const struct http_header *header = first_amz(NULL, head->headers, head->header_count, name);
        const struct http_header *next = first_amz(header, query.parameters, query.count, name);
        if (!next)
            break;

        name = next->name;
        for (const char *c = name; *c; c++)
            buf_addc(out, (char)tolower((unsigned char)*c));
        buf_addc(out, ':');

        if (next == header)
            add_values(out, head, name, strlen(name), false);
        else if (strstr(next->value, "%0A"))
            return ST_BAD_REQUEST; /* A newline would look like the start of another header. */
        else
            add_decoded(out, next->value);
        buf_addc(out, '\n');
    }

    if (host_bucket)
        buf_addf(out, "/%s", host_bucket);
    if (form != V2_LINK)
        buf_add(out, head->path, head->path_len);
    else if (!add_path(out, head))
        return ST_BAD_REQUEST;

    bool lacks_slash = form == V2_BUCKET_SLASH && !host_bucket && head->path_len > 1 &&
                       !memchr(head->path + 1, '/', head->path_len - 1);
    if (lacks_slash)
        buf_addc(out, '/');

    for (size_t i = 0, added = 0; i < query.count; i++) {
        const struct http_header *p = &query.parameters[i];
        if (!canonical_v2_covers(p->name))
            continue;
        if (could_hide_parameter(p))
            return ST_BAD_REQUEST;
        buf_addf(out, "%c%s%s", added++ ? '&' : '?', p->name, *p->value ? "=" : "");
        add_decoded(out, p->value);
    }

    return ST_OK;
}
