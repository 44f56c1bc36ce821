/*
 * A fake client with one request at a time. The test sends the body, and examines the response. The
 * response frees the request, so a flow that uses the request afterwards touches freed memory.
 */
#pragma once

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_trace.h"
#include "tests/flow/fakes/fake_base.h"

struct http_request {
    char id[16];
};

static struct {
    /* The content of the request. */
    const char *path, *query;
    int64_t length; /* The body's length, or -1 if it is chunked. */
    const char *md5, *type;
    const char *identity; /* The ID that a volume server sends. */
    const char *repair;   /* The name of a run of `larder verify --repair`. */
    const char *last_event_id;
    const char *match, *none_match, *unmodified; /* The conditions. */
    bool lacks_memory; /* Other requests have used up the memory that they share. */
    /* The request in progress, until it has a response. */
    struct http_request *req;
    const struct http_body_sink *sink;
    void *sink_arg;
    bool full;
    void (*drained)(void *arg, bool alive);
    void *drained_arg;
    /* The response. */
    unsigned answers;
    int status;
    bool started, whole;
    char fields[4096];
    char *body;
    size_t body_len, body_cap;
} client;

/* Creates the request for a flow. The test sets its content in `client` first. */
static inline struct http_request *client_asks(void)
{
    ck_assert_ptr_null(client.req);
    client.req = xmalloc(sizeof *client.req);
    memcpy(client.req->id, "7-1", 4);
    client.sink = NULL;
    client.full = client.started = client.whole = false;
    client.drained = NULL;
    client.answers = 0;
    client.status = 0;
    client.fields[0] = 0;
    client.body_len = 0;
    return client.req;
}

static inline void client_free(void)
{
    ck_assert_ptr_null(client.req); /* The flow has responded. */
    free(client.body);
    memset(&client, 0, sizeof client);
}

bool http_memory_reserve(struct http_request *, size_t)
{
    return !client.lacks_memory;
}

bool http_memory_admit_response(struct http_request *, size_t)
{
    return !client.lacks_memory;
}

/* Sends bytes of the body, and returns how many the flow has accepted. */
static inline size_t client_sends(const char *data, size_t len)
{
    ck_assert_ptr_nonnull(client.sink);
    client.full = false;
    size_t taken = client.sink->data(client.sink_arg, data, len);
    ck_assert_uint_le(taken, len);
    client.full = taken < len && client.req;
    return taken;
}

/* Reports that the body has ended, or that the client has disconnected. */
static inline void client_ends(enum status st)
{
    const struct http_body_sink *sink = client.sink;
    ck_assert_ptr_nonnull(sink);
    client.sink = NULL;
    sink->end(client.sink_arg, st);
}

/* Reports that a piece of the response was sent, or that the client has disconnected. */
static inline void client_takes(bool alive)
{
    void (*drained)(void *arg, bool alive) = client.drained;
    ck_assert_ptr_nonnull((void *)drained);
    client.drained = NULL;
    drained(client.drained_arg, alive);
}

static inline void check_request(const struct http_request *req)
{
    ck_assert_ptr_eq(req, client.req);
}

static inline void add_body(const void *data, size_t len)
{
    if (client.body_len + len + 1 > client.body_cap) {
        client.body_cap = 2 * (client.body_len + len + 1);
        client.body = xreallocarray(client.body, client.body_cap, 1);
    }
    if (len)
        memcpy(client.body + client.body_len, data, len);
    client.body_len += len;
    client.body[client.body_len] = 0;
}

/* Records the response, and frees the request. */
static inline void answered(struct http_request *req, int status)
{
    check_request(req);
    client.answers++;
    client.status = status;
    client.sink = NULL;
    client.drained = NULL;
    client.req = NULL;
    free(req);
    note("reply:%d", status);
}

const char *http_request_path(const struct http_request *req, size_t *len)
{
    check_request(req);
    *len = strlen(client.path);
    return client.path;
}

const char *http_request_query(const struct http_request *req, size_t *len)
{
    check_request(req);
    *len = client.query ? strlen(client.query) : 0;
    return client.query ? client.query : "";
}

/* Of the request line and the headers, the fake supplies only the path and the query. */
const struct http_head *http_request_head(const struct http_request *req)
{
    static struct http_head head;
    head.path = http_request_path(req, &head.path_len);
    head.query = http_request_query(req, &head.query_len);
    return &head;
}

bool http_request_has(const struct http_request *req, const char *name)
{
    size_t len;
    const char *query = http_request_query(req, &len);
    return key_query_has(query, len, name);
}

const char *http_request_header(const struct http_request *req, const char *name)
{
    check_request(req);
    if (strcmp(name, "Content-MD5") == 0)
        return client.md5;
    if (strcmp(name, "If-Match") == 0)
        return client.match;
    if (strcmp(name, "If-None-Match") == 0)
        return client.none_match;
    if (strcmp(name, "If-Unmodified-Since") == 0)
        return client.unmodified;
    if (strcmp(name, "Last-Event-ID") == 0)
        return client.last_event_id;
    if (strcmp(name, "Larder-Identity") == 0)
        return client.identity;
    if (strcmp(name, "Larder-Repair") == 0)
        return client.repair;
    return strcmp(name, "Content-Type") == 0 ? client.type : NULL;
}

const char *http_request_id(const struct http_request *req)
{
    check_request(req);
    return req->id;
}

bool http_request_has_body(const struct http_request *req)
{
    check_request(req);
    return client.length != 0;
}

int64_t http_request_body_length(const struct http_request *req)
{
    check_request(req);
    return client.length;
}

void http_request_read_body(struct http_request *req, const struct http_body_sink *sink, void *arg)
{
    check_request(req);
    ck_assert_ptr_null(client.sink);
    client.sink = sink;
    client.sink_arg = arg;
    note("read");
}

void http_request_resume_body(struct http_request *req)
{
    check_request(req);
    client.full = false;
    note("resume");
}

void http_reply_header(struct http_request *req, const char *name, const char *value)
{
    check_request(req);
    size_t len = strlen(client.fields);
    (void)snprintf(client.fields + len, sizeof client.fields - len, "%s: %s\n", name, value);
}

void http_reply_headerf(struct http_request *req, const char *name, const char *format, ...)
{
    char text[256];
    va_list values;
    va_start(values, format);
    (void)vsnprintf(text, sizeof text, format, values);
    va_end(values);
    http_reply_header(req, name, text);
}

void http_reply(struct http_request *req, int status, const void *body, size_t len)
{
    ck_assert(!client.started);
    client.whole = true;
    add_body(body, len);
    answered(req, status);
}

struct http_trace *http_request_trace(struct http_request *)
{
    static struct http_trace request_trace;
    return &request_trace;
}

void http_reply_status(struct http_request *req, enum status st, const char *)
{
    http_reply(req, status_http(st), NULL, 0);
}

void http_reply_start(struct http_request *req, int status)
{
    check_request(req);
    ck_assert(!client.started);
    client.started = true;
    client.status = status;
}

void http_reply_piece(struct http_request *req, const void *data, size_t len,
                      void (*drained)(void *arg, bool alive), void *arg)
{
    check_request(req);
    ck_assert(client.started && !client.drained);
    add_body(data, len);
    client.drained = drained;
    client.drained_arg = arg;
    note("piece");
}

void http_reply_end(struct http_request *req, bool complete)
{
    ck_assert(client.started);
    client.whole = complete;
    answered(req, client.status);
}

/* Returns whether the response has this header line. */
static inline bool answer_has(const char *line)
{
    const char *at = strstr(client.fields, line);
    return at && (at == client.fields || at[-1] == '\n') && at[strlen(line)] == '\n';
}
