/* A fake HTTP client for requests to volumes. The test moves their bytes, and decides how they
 * end. */
#pragma once

#include "common/base/alloc.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_congestion.h"
#include "tests/flow/fakes/fake_base.h"

struct http_call {
    struct http_call_spec spec;
    char method[16], url[2048], fields[512];
    unsigned resumed;
    bool congested;
    bool ending; /* `done` is running, so the call must not be cancelled. */
    /* The part of the request's body that has been read. */
    char *got;
    size_t got_len, got_cap;
    /* The response. */
    int status;
    const char *md5, *length, *type, *body, *range, *tag;
    struct http_call *next;
};

static struct {
    struct http_call *first; /* The calls in progress, oldest first. */
    unsigned count;          /* The number of calls so far. */
    /* The call for which volume_request() returns NULL, as it does for a write on a follower. It is
     * counted from 1, or 0 for none. */
    unsigned fail_at;
    bool fail_all;
} calls;

struct http_call *http_call_start(struct http_client *, const struct http_call_spec *spec)
{
    calls.count++;
    if (calls.fail_all || calls.count == calls.fail_at)
        return NULL;
    struct http_call *call = xcalloc(1, sizeof *call);
    call->spec = *spec;
    call->spec.url = call->spec.method = NULL; /* These must not be used after the start. */
    call->spec.headers = NULL;
    (void)snprintf(call->method, sizeof call->method, "%s", spec->method);
    (void)snprintf(call->url, sizeof call->url, "%s", spec->url);
    for (size_t i = 0; spec->headers && spec->headers[i]; i++) {
        size_t len = strlen(call->fields);
        (void)snprintf(call->fields + len, sizeof call->fields - len, "%s\n", spec->headers[i]);
    }
    struct http_call **at = &calls.first;
    while (*at)
        at = &(*at)->next;
    *at = call;
    note("%s:%.4s", call->method, call->url + strlen("http://"));
    return call;
}

static inline void drop_call(struct http_call *call)
{
    struct http_call **at = &calls.first;
    while (*at != call) {
        ck_assert_msg(*at != NULL, "a call is ended twice");
        at = &(*at)->next;
    }
    *at = call->next;
    free(call->got);
    free(call);
}

void http_call_cancel(struct http_call *call)
{
    ck_assert(!call->ending);
    note("cancel:%.4s", call->url + strlen("http://"));
    drop_call(call);
}

void http_call_resume(struct http_call *call)
{
    call->resumed++;
}

bool http_call_check_congestion(struct http_call *call)
{
    return call->congested;
}

const char *http_call_why(const struct http_call *)
{
    return "";
}

enum http_fault http_call_fault(const struct http_call *)
{
    return HTTP_FAULT_UNREACHABLE;
}

int http_call_status(const struct http_call *call)
{
    return call->status;
}

void http_call_each_header(const struct http_call *call,
                           void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    fn(arg, "Content-Type", call->type);
}

const char *http_call_header(const struct http_call *call, const char *name)
{
    if (strcmp(name, "Content-MD5") == 0)
        return call->md5;
    if (strcmp(name, "Content-Length") == 0)
        return call->length;
    if (strcmp(name, "Content-Range") == 0)
        return call->range;
    if (strcmp(name, "ETag") == 0)
        return call->tag;
    return strcmp(name, "Content-Type") == 0 ? call->type : NULL;
}

const char *http_call_body(const struct http_call *call, size_t *len)
{
    *len = call->body ? strlen(call->body) : 0;
    return call->body ? call->body : "";
}

/* Returns the call in progress to a volume such as "v3:1", or NULL. */
static inline struct http_call *call_to(const char *volume)
{
    for (struct http_call *call = calls.first; call; call = call->next)
        if (strncmp(call->url + strlen("http://"), volume, strlen(volume)) == 0)
            return call;
    return NULL;
}

/* Reads up to `max` bytes of the request's body. Returns their number, or one of the HTTP_READ_
 * codes. */
static inline size_t call_reads(struct http_call *call, size_t max)
{
    if (call->got_len + max > call->got_cap) {
        call->got_cap = 2 * (call->got_len + max);
        call->got = xreallocarray(call->got, call->got_cap, 1);
    }
    size_t n = call->spec.read(call->spec.arg, call->got + call->got_len, max);
    if (n != HTTP_READ_PAUSE && n != HTTP_READ_ABORT) {
        ck_assert_uint_le(n, max);
        call->got_len += n;
    }
    return n;
}

/* Delivers bytes of the response. Returns false if the flow refuses them, in which case the test
 * must end the call with ST_CLOSED. */
static inline bool call_brings(struct http_call *call, const char *data)
{
    call->resumed = 0;
    return call->spec.write(call->spec.arg, data, strlen(data));
}

/* Ends the call. The test sets the response's headers and body first, if there are any. */
static inline void call_ends(struct http_call *call, enum status st, int status)
{
    ck_assert_ptr_nonnull(call);
    call->status = status;
    call->ending = true;
    call->spec.done(call->spec.arg, call, st);
    drop_call(call);
}

static inline void calls_forget(void)
{
    ck_assert_ptr_null(calls.first);
    memset(&calls, 0, sizeof calls);
}
