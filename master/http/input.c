/* Parses query parameters, and reads small request bodies into memory. */
#include "master/http/input.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/network/query.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_server.h"
#include "master/http/key_era.h"

enum { TEXT_MAX = 4096 };

bool input_list_has(const char *list, const char *item, size_t len)
{
    while (*list) {
        size_t part = strcspn(list, ",");
        if (part == len && memcmp(list, item, len) == 0)
            return true;
        list += part + (list[part] == ',');
    }
    return false;
}

/* The first character is checked because strtoull() also accepts white space and a sign. A number
 * that is too large becomes UINT64_MAX, which callers treat like any other large number. */
bool input_is_number(const char *text, uint64_t *number)
{
    char *end;
    *number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && !*end;
}

bool input_number(const struct http_request *req, const char *name, uint64_t *number)
{
    char text[24];
    size_t len;
    const char *query = http_request_query(req, &len);
    long n = key_query(query, len, name, text, sizeof text);

    /* key_query() returns -1 for a missing parameter, and -2 for an invalid one. */
    return n == 0 || n == -1 || (n > 0 && input_is_number(text, number));
}

enum status input_text(const struct http_request *req, const char *name, struct buf *out)
{
    char text[TEXT_MAX + 1];
    size_t len;
    const char *query = http_request_query(req, &len);
    long n = key_query(query, len, name, text, sizeof text);
    if (n == -2)
        return ST_BAD_REQUEST;

    buf_add(out, text, n > 0 ? (size_t)n : 0);
    return ST_OK;
}

bool input_key(const struct http_request *req, const char *name, struct key *key)
{
    char text[1 + KEY_CAPACITY] = "/";
    size_t len;
    const char *query = http_request_query(req, &len);
    long n = key_query(query, len, name, text + 1, KEY_CAPACITY);

    /* The value follows a '/' in `text`. That '/' is skipped if the value has its own. */
    size_t skip = text[1] == '/';
    return n > 0 && !key_from_bytes(key, text + skip, (size_t)n + 1 - skip) &&
           !key_is_admin(key->bytes, key->len);
}

bool input_version(const struct http_request *req, const char *name, struct version_id *id)
{
    char text[VERSION_ID_TEXT];
    size_t query_len;
    const char *query = http_request_query(req, &query_len);
    long len = query_len ? key_query(query, query_len, name, text, sizeof text) : -1;
    *id = (struct version_id){VERSION_NONE, 0};
    return len == -1 || !len ||
           (len > 0 && strlen(text) == (size_t)len && version_id_parse(id, text));
}

/* --- The prefix of a listing --- */

bool input_is_listing(const struct http_head *head)
{
    if (head->method != HTTP_GET && head->method != HTTP_HEAD)
        return false;
    return head->query_len && !key_is_admin(head->path, head->path_len) &&
           (key_query_has(head->query, head->query_len, "list") ||
            key_query_has(head->query, head->query_len, "unlinked") ||
            key_query_has(head->query, head->query_len, "watch"));
}

/* Works like key_query(), but accepts the name in any letter case. S3's SDKs spell it "Prefix". */
static long read_prefix_parameter(const struct http_head *head, char *to, size_t max)
{
    char name[] = "prefix";
    struct parameter found;
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &found);) {
        if (found.name_len != strlen(name) || strncasecmp(found.name, name, found.name_len) != 0)
            continue;

        memcpy(name, found.name, found.name_len);
        return key_query(head->query, head->query_len, name, to, max);
    }
    return -1;
}

long input_listed_prefix(const struct http_head *head, char *to, size_t max)
{
    char parameter[KEY_CAPACITY + 1];
    long path_len = key_decode(to, max, head->path, head->path_len);
    long more = read_prefix_parameter(head, parameter, sizeof parameter);
    if (path_len <= 0 || more == -2)
        return -1;
    if (more <= 0)
        return path_len;

    /* A listing returns complete keys, so a client may well repeat the path in the parameter. */
    size_t len = (size_t)path_len;
    if (more >= path_len && memcmp(parameter, to, len) == 0)
        len = 0;
    else if (to[len - 1] == '/')
        len--;

    bool lacks_slash = parameter[0] != '/';
    if (len + lacks_slash + (size_t)more > max)
        return -1;
    if (lacks_slash)
        to[len++] = '/';
    memcpy(to + len, parameter, (size_t)more);
    return (long)len + more;
}

enum status input_prefix(const struct http_request *req, struct buf *out)
{
    char text[KEY_CAPACITY];
    long n = input_listed_prefix(http_request_head(req), text, sizeof text);
    if (n < 0 || memchr(text, 0, (size_t)n))
        return ST_BAD_REQUEST;

    buf_add(out, text, (size_t)n);
    return ST_OK;
}

/* --- Request bodies --- */

struct body {
    struct worker *worker;
    struct http_request *req;
    size_t limit;
    enum status refusal;
    struct buf text;
    input_reader *read;
    int context;
};

/* A body that is refused is discarded but still read to its end, so that the client can receive the
 * response. */
static size_t body_data(void *arg, const char *data, size_t len)
{
    struct body *body = arg;
    if (body->refusal)
        return len;

    if (len > body->limit - body->text.len)
        body->refusal = ST_TOO_LARGE;
    else if (!http_memory_reserve(body->req, body->text.len + len))
        body->refusal = ST_BUSY;
    else
        buf_add(&body->text, data, len);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct body *body = arg;
    if (!st)
        st = body->refusal;
    if (!st && key_era_has_ended(body->worker, body->req))
        st = ST_LAGGING;

    body->read(body->worker, body->req, st, &body->text, body->context);
    buf_free(&body->text);
    free(body);
}

void input_body(struct worker *worker, struct http_request *req, size_t limit, input_reader *read,
                int context, const char *expected)
{
    static const struct http_body_sink sink = {body_data, body_ended};
    if (!http_request_has_body(req)) {
        http_reply_status(req, ST_LENGTH_REQUIRED, expected);
        return;
    }

    struct body *body = xmalloc(sizeof *body);
    *body = (struct body){
        .worker = worker, .req = req, .limit = limit, .read = read, .context = context};
    http_request_read_body(req, &sink, body);
}
