/* Sends one event to a webhook target as an HTTP POST, and explains why a POST has failed. */
#include "master/webhooks/post.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/webhook_targets.h"
#include "master/webhooks/pace.h"

enum { CONNECT_MS = 5000 };

/* Ignores the response's body, because only the status matters. The timeout ends an endless
 * body. */
static bool discard(void *, const char *, size_t)
{
    return true;
}

/* As in MinIO, a token with a space already begins with its scheme, such as "Basic". */
struct http_call *post_start(struct http_client *client, const struct webhook_target *target,
                             const struct buf *body, bool closes,
                             void (*done)(void *arg, struct http_call *call, enum status st),
                             void *arg)
{
    char authorization[sizeof "Authorization: Bearer " + WEBHOOK_TOKEN_MAX];
    (void)snprintf(authorization, sizeof authorization, "Authorization: %s%s",
                   strchr(target->token, ' ') ? "" : "Bearer ", target->token);

    /* "Connection: close" comes first, so that it can be skipped. */
    const char *const headers[] = {"Connection: close", "Content-Type: application/json",
                                   "User-Agent: larder", *target->token ? authorization : NULL,
                                   NULL};

    const struct http_call_spec spec = {.method = "POST",
                                        .url = target->url,
                                        .headers = closes ? headers : headers + 1,
                                        .no_signing = true,
                                        .trusts_system_cas = true,
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = body->data,
                                        .body_length = (int64_t)body->len,
                                        .write = discard,
                                        .done = done,
                                        .arg = arg,
                                        .connect_timeout_ms = CONNECT_MS,
                                        .timeout_ms = PACE_TIMEOUT_MS};
    return http_call_start(client, &spec);
}

/* http_call_why() is not used, because it may quote the host. */
static const char *why_unavailable(const struct http_call *call)
{
    switch (http_call_fault(call)) {
    case HTTP_FAULT_NAME:
        return "its host name cannot be resolved";
    case HTTP_FAULT_PORT_CLOSED:
        return "the connection was refused";
    case HTTP_FAULT_UNKNOWN_CA:
        return "its certificate is from an unknown CA; add the CA to the system's certificates";
    case HTTP_FAULT_CERTIFICATE:
    case HTTP_FAULT_OTHER_STORE:
        return "its certificate has expired or is for another host name";
    case HTTP_FAULT_NO_TLS:
        return "it does not speak TLS; use http://";
    case HTTP_FAULT_HANDSHAKE:
        return "the TLS handshake failed";
    default:
        return "it cannot be reached";
    }
}

bool post_succeeded(const struct http_call *call, enum status st, char error[POST_ERROR])
{
    int status = http_call_status(call);
    if (status / 100 == 2)
        return true;

    if (status >= 300)
        (void)snprintf(error, POST_ERROR, "it responded with HTTP %d%s", status,
                       status < 400 ? ", and larder follows no redirect" : "");
    else if (st == ST_PEER_TIMEOUT)
        (void)snprintf(error, POST_ERROR, "it did not respond in %d seconds",
                       PACE_TIMEOUT_MS / 1000);
    else if (st == ST_PEER)
        (void)snprintf(error, POST_ERROR, "it closed the connection without an HTTP response");
    else
        (void)snprintf(error, POST_ERROR, "%s",
                       st == ST_UNAVAILABLE ? why_unavailable(call) : status_text(st));
    return false;
}

bool post_found_busy(const struct http_call *call)
{
    return http_call_status(call) == 429 || http_call_status(call) == 503;
}
