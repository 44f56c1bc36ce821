/* Sends blocking S3 requests, in path style, to the source or to larder. Nothing is printed. */
#pragma once

#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "common/http/http_tls.h"

struct xml;

enum { REMOTE_BODY_MAX = 8 * 1024 * 1024, REMOTE_REGION = 64 };

struct endpoint {
    char url[ADDRESS_HOST_SIZE + 24];
    const char *access_key, *secret_key, *token; /* Each may be NULL. */
    char region[REMOTE_REGION];
    struct http_tls_files tls;
    bool is_source; /* It gets only GET and HEAD. */
    bool is_minio;
    bool has_responded; /* Until then, the URL may be wrong, so nothing is retried. */
};

/* One thread's connection to an endpoint, and the result of its last request. */
struct remote {
    struct endpoint endpoint;
    struct http_fetcher *fetcher;
    const struct remote_request *request;
    enum status st;
    int http; /* 0 if no complete response arrived. */
    struct buf body;
    bool is_too_large; /* The body has exceeded REMOTE_BODY_MAX. */
    struct xml *error; /* The parsed body of an error response, or NULL. */
    char why[1024];
};

struct remote_request {
    const char *method;
    const char *bucket, *key; /* Neither is encoded, and each may be NULL. */
    const char *version;      /* The ID of the key's version, or NULL. */
    const char *query;
    const char *headers; /* Lines that each end with '\n', or NULL. */
    const struct buf *body;
    /* Instead of `body`: supplies `length` bytes in aws-chunked form, as in http_call_spec. */
    size_t (*read)(void *arg, char *to, size_t max);
    bool is_unframed; /* `read` supplies only the object's bytes instead. */
    /* Takes the body of a 200 response as it arrives. Such a request is not retried. */
    bool (*write)(void *arg, const char *data, size_t len);
    void *arg;
    uint64_t length;
};

/* Returns NULL, or the reason why the URL is invalid. */
[[nodiscard]] const char *endpoint_set_url(struct endpoint *endpoint, const char *url);

/* Copies the endpoint. Returns false if it cannot set up an HTTP client. */
[[nodiscard]] bool remote_open(struct remote *remote, const struct endpoint *endpoint);
void remote_close(struct remote *remote); /* Accepts a zeroed struct. */

/* Returns whether the response has a 2xx status. Temporary failures are retried, except when an
 * object is changed. */
bool remote_send(struct remote *remote, const struct remote_request *request);
bool remote_get(struct remote *remote, const char *bucket, const char *key, const char *query);
/* Returns a header of the last response, or "". */
const char *remote_header(const struct remote *remote, const char *name);
/* Records that the last response cannot be used, and returns false. */
bool remote_reject(struct remote *remote, const char *why);
[[nodiscard]] bool remote_failed_temporarily(const struct remote *remote);
/* Returns whether the last response says that a bucket's setting is absent or unsupported. */
[[nodiscard]] bool remote_lacks_setting(const struct remote *remote);
/* Returns whether the last upload has failed without a response, and may still have succeeded. */
[[nodiscard]] bool remote_lost_response(const struct remote *remote);
/* If the last failure is worth another attempt, pauses and returns true. *since_ms starts at 0. */
[[nodiscard]] bool remote_should_retry(const struct remote *remote, uint64_t *since_ms);
