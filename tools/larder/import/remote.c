/* Signs, sends and retries the S3 requests of an import; see remote.h. */
#include "tools/larder/import/remote.h"

#include <assert.h>
#include <stdio.h>

#include "common/access/signature.h"
#include "common/format/objects/key.h"
#include "common/format/xml.h"
#include "common/http/client/http_fetch.h"
#include "common/http/client/http_signing.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/proxy.h"

enum {
    CONNECT_MS = 10 * 1000,
    READ_STALL_MS = 60 * 1000,
    WRITE_STALL_MS = 300 * 1000, /* A large object is synced after its last byte. */
    RETRY_MS = 20 * 1000,        /* This outlasts an election. */
    PAUSE_MS = 100
};

const char *endpoint_set_url(struct endpoint *endpoint, const char *url)
{
    struct address address;
    const char *why = address_parse(&address, url, strlen(url), ADDRESS_ANY_SCHEME);
    if (why)
        return why;
    if (strcmp(address.scheme, "http") != 0 && strcmp(address.scheme, "https") != 0)
        return "it must begin with http:// or https://";

    (void)snprintf(endpoint->url, sizeof endpoint->url, "%s://%.*s", address.scheme, address.len,
                   address.text);
    return NULL;
}

bool remote_open(struct remote *remote, const struct endpoint *endpoint)
{
    *remote = (struct remote){.endpoint = *endpoint, .fetcher = http_fetcher_new()};
    return remote->fetcher != NULL;
}

void remote_close(struct remote *remote)
{
    http_fetcher_free(remote->fetcher);
    buf_free(&remote->body);
    xml_free(remote->error);
}

const char *remote_header(const struct remote *remote, const char *name)
{
    const char *value = http_fetch_header(remote->fetcher, name);
    return value ? value : "";
}

bool remote_reject(struct remote *remote, const char *why)
{
    (void)snprintf(remote->why, sizeof remote->why, "%s: %s",
                   remote->endpoint.is_source ? "the source" : "larder", why);
    return false;
}

static bool sign(void *arg, struct buf *lines, const struct http_head *head)
{
    const struct endpoint *endpoint = arg;
    if (!endpoint->access_key)
        return true;
    return signature_sign_headers(lines, endpoint->access_key, endpoint->secret_key,
                                  *endpoint->region ? endpoint->region : "us-east-1", head,
                                  loop_wall_ms());
}

static bool receive(void *arg, const char *data, size_t len)
{
    struct remote *remote = arg;
    if (remote->request->write && http_fetch_status(remote->fetcher) == 200)
        return remote->request->write(remote->request->arg, data, len);

    if (len > REMOTE_BODY_MAX - remote->body.len) {
        remote->is_too_large = true;
        return false;
    }

    buf_add(&remote->body, data, len);
    return true;
}

static size_t supply(void *arg, char *to, size_t max)
{
    const struct remote *remote = arg;
    return remote->request->read(remote->request->arg, to, max);
}

static void add_url(struct buf *url, const struct endpoint *endpoint,
                    const struct remote_request *request)
{
    buf_addf(url, "%s/", endpoint->url);
    if (request->bucket)
        key_encode(url, request->bucket, strlen(request->bucket));
    if (request->key) {
        buf_addc(url, '/');
        key_encode(url, request->key, strlen(request->key));
    }
    if (request->query)
        buf_addf(url, "?%s", request->query);
    if (request->version) {
        buf_adds(url, request->query ? "&versionId=" : "?versionId=");
        key_encode(url, request->version, strlen(request->version));
    }
}

static void add_headers(struct buf *lines, const struct endpoint *endpoint,
                        const struct remote_request *request)
{
    for (const char *at = request->headers, *end; at && (end = strchr(at, '\n')); at = end + 1)
        buf_addf(lines, "%.*s\r\n", (int)(end - at), at);
    if (endpoint->token)
        buf_addf(lines, "x-amz-security-token: %s\r\n", endpoint->token);

    bool is_chunked = request->read && !request->is_unframed;
    buf_addf(lines, "x-amz-content-sha256: %s",
             is_chunked ? "STREAMING-UNSIGNED-PAYLOAD-TRAILER" : UNSIGNED_PAYLOAD);
}

static enum status fetch(struct remote *remote, const struct remote_request *request)
{
    if (interrupt_seen())
        return ST_CLOSED;

    struct endpoint *endpoint = &remote->endpoint;
    SCOPED_BUF url = {}, lines = {};
    add_url(&url, endpoint, request);
    add_headers(&lines, endpoint, request);
    const char *const headers[] = {lines.data, NULL};
    bool is_put = !strcmp(request->method, "PUT");
    const struct http_call_spec spec = {
        .method = request->method,
        .url = url.data,
        .headers = headers,
        .trusts_system_cas = true,
        .tls_files = endpoint->tls.ca ? &endpoint->tls : NULL,
        .has_body = is_put,
        .body = request->body ? buf_text(request->body) : NULL,
        .body_length = (int64_t)(request->body ? request->body->len : request->length),
        .read = request->read ? supply : NULL,
        .write = receive,
        .arg = remote,
        .connect_timeout_ms = CONNECT_MS,
        .stall_ms = is_put ? WRITE_STALL_MS : READ_STALL_MS};
    assert(!endpoint->is_source || http_is_harmless_to_repeat(&spec));
    remote->request = request;

    /* Sign with the endpoint's own credentials. This also keeps signatures made with larder's
     * secrets away from the source. */
    http_signing_override(sign, endpoint);

    /* Wait for the response to an upload even after a signal, because the journal needs its result.
     * A long upload ends anyway, when it reads from the source again. */
    bool was_shielded = interrupt_shield(is_put && request->key);
    enum status st = http_fetch(remote->fetcher, &spec);
    (void)interrupt_shield(was_shielded);

    http_signing_override(NULL, NULL);
    remote->request = NULL;
    return st;
}

static void explain(struct remote *remote)
{
    const char *name = remote->endpoint.is_source ? "the source" : "larder";
    const char *message = xml_text(remote->error, "Message");
    if (remote->is_too_large)
        (void)remote_reject(remote, "its response is too large");
    else if (remote->st)
        (void)snprintf(remote->why, sizeof remote->why, "%s at %s: %s%s", name,
                       remote->endpoint.url, http_fetch_why(remote->fetcher),
                       proxy_advice(http_fetch_fault(remote->fetcher)));
    else
        (void)snprintf(remote->why, sizeof remote->why, "%s responded with %d (%.600s)", name,
                       remote->http, message ? message : status_reason(remote->http));
}

static bool send_once(struct remote *remote, const struct remote_request *request)
{
    buf_clear(&remote->body);
    remote->is_too_large = false;
    xml_free(remote->error);
    remote->error = NULL;

    remote->st = fetch(remote, request);
    remote->http = remote->st ? 0 : http_fetch_status(remote->fetcher);
    remote->endpoint.has_responded |= !remote->st;

    /* Recognize MinIO by either header. A reverse proxy replaces Server, but passes x-amz-id-2
     * on. */
    remote->endpoint.is_minio |=
        strstr(remote_header(remote, "Server"), "MinIO") ||
        strspn(remote_header(remote, "x-amz-id-2"), "0123456789abcdef") == SHA256_HEX;

    if (remote->http / 100 == 2)
        return true;

    if (!remote->st && remote->body.len)
        (void)xml_parse(&remote->error, remote->body.data, remote->body.len);
    explain(remote);
    return false;
}

/* If an error names another region than the one in the signature, adopts it and returns true. */
static bool learn_region(struct remote *remote)
{
    const char *region = xml_text(remote->error, "Region");
    region = region ? region : remote_header(remote, "x-amz-bucket-region");
    size_t len = strlen(region);
    if (remote->http != 400 || !len || len >= REMOTE_REGION || strpbrk(region, "\r\n") ||
        !strcmp(region, remote->endpoint.region))
        return false;

    memcpy(remote->endpoint.region, region, len + 1);
    return true;
}

bool remote_lacks_setting(const struct remote *remote)
{
    return remote->http == 404 || remote->http == 405 || remote->http == 501;
}

bool remote_lost_response(const struct remote *remote)
{
    return remote->st && remote->st != ST_CLOSED && remote->st != ST_UNAVAILABLE;
}

bool remote_failed_temporarily(const struct remote *remote)
{
    if (remote->st)
        return remote->st != ST_CLOSED;
    return remote->http == 408 || remote->http == 429 || remote->http == 500 ||
           (remote->http >= 502 && remote->http <= 504);
}

bool remote_should_retry(const struct remote *remote, uint64_t *since_ms)
{
    if (!*since_ms)
        *since_ms = loop_now_ms();
    uint64_t elapsed_ms = loop_now_ms() - *since_ms;
    if (!remote->endpoint.has_responded || !remote_failed_temporarily(remote) ||
        elapsed_ms > RETRY_MS)
        return false;

    interrupt_sleep(PAUSE_MS + elapsed_ms / 2);
    return !interrupt_seen();
}

bool remote_send(struct remote *remote, const struct remote_request *request)
{
    bool changes_object =
        request->key && (!strcmp(request->method, "PUT") || !strcmp(request->method, "DELETE"));
    if (changes_object || request->write)
        return send_once(remote, request);

    uint64_t since_ms = 0;
    do {
        if (send_once(remote, request))
            return true;
        if (learn_region(remote) && send_once(remote, request))
            return true;
    } while (remote_should_retry(remote, &since_ms));
    return false;
}

bool remote_get(struct remote *remote, const char *bucket, const char *key, const char *query)
{
    return remote_send(remote, &(struct remote_request){
                                   .method = "GET", .bucket = bucket, .key = key, .query = query});
}
