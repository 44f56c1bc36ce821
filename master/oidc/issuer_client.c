/* Sends blocking HTTP requests to an issuer, parses its JSON responses, and explains failures. */
#include "master/oidc/issuer_client.h"

#include "common/access/oidc_options.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/http/client/http_fetch.h"

/* These are the codes of RFC 6749 and RFC 6750. */
#define ERROR_CODES                                                                                \
    "invalid_request|invalid_client|invalid_grant|unauthorized_client|unsupported_grant_type|"     \
    "invalid_scope|invalid_token|insufficient_scope"

enum { TIMEOUT_MS = 5000, RESPONSE_MAX = 512 * 1024 };

bool issuer_client_open(struct issuer_client *client, const struct oidc_options *options,
                        size_t max_queued)
{
    client->tls.ca = options->ca;
    client->pool = pool_new(1, max_queued);
    client->fetcher = http_fetcher_new();
    return client->pool && client->fetcher;
}

void issuer_client_interrupt(struct issuer_client *client)
{
    if (client->fetcher)
        http_fetcher_interrupt(client->fetcher);
}

void issuer_client_close(struct issuer_client *client)
{
    issuer_client_interrupt(client);
    pool_free(client->pool);
    http_fetcher_free(client->fetcher);
}

static bool receive(void *arg, const char *data, size_t len)
{
    struct buf *body = arg;
    buf_add(body, data, len);
    return body->len <= RESPONSE_MAX;
}

/* Explains a failed call. For TLS, the fetcher's text would advise the store's options instead. */
static const char *why_no_response(const struct http_fetcher *fetcher)
{
    switch (http_fetch_fault(fetcher)) {
    case HTTP_FAULT_UNKNOWN_CA:
    case HTTP_FAULT_OTHER_STORE:
        return "its certificate is from an unknown CA; give that CA in --oidc-ca, or as ca=FILE "
               "for an extra issuer";
    case HTTP_FAULT_CERTIFICATE:
        return "its certificate has expired or is for another host name";
    case HTTP_FAULT_NO_TLS:
        return "it does not use TLS";
    default:
        return http_fetch_why(fetcher);
    }
}

/* Appends the status and the error code. The error's description is left out, because it may quote
 * the request, and so the client secret. */
static void add_refusal(struct buf *why, const struct http_fetcher *fetcher)
{
    size_t len;
    const char *body = http_fetch_body(fetcher, &len);
    SCOPED_JSON *json = json_parse(body, len, NULL);
    const char *code = string_member(json, "error");
    int status = http_fetch_status(fetcher);

    buf_addf(why, "it responded with HTTP %d", status);
    if (text_is_one_of(ERROR_CODES, code))
        buf_addf(why, " (%s)", code);
    if (status / 100 == 3)
        buf_adds(why, ", and larder follows no redirect");
}

struct json *issuer_client_call(struct issuer_client *client, struct issuer_request *request,
                                struct buf *why)
{
    const struct buf *form = request->form;
    const char *const headers[] = {"Content-Type: application/x-www-form-urlencoded",
                                   "Accept: application/json, */*", "User-Agent: larder",
                                   request->authorization, NULL};
    SCOPED_BUF body = {};

    /* Each request gets a new connection, because a code must not be lost on an idle connection
     * that the issuer is just closing. A GET skips the first header. */
    const struct http_call_spec spec = {.method = form ? "POST" : "GET",
                                        .url = request->url,
                                        .headers = form ? headers : headers + 1,
                                        .no_signing = true,
                                        .trusts_system_cas = !client->tls.ca,
                                        .tls_files = client->tls.ca ? &client->tls : NULL,
                                        .new_connection = true,
                                        .has_body = form != NULL,
                                        .body = form ? form->data : NULL,
                                        .body_length = form ? (int64_t)form->len : 0,
                                        .write = receive,
                                        .arg = &body,
                                        .name_timeout_ms = TIMEOUT_MS,
                                        .connect_timeout_ms = TIMEOUT_MS,
                                        .timeout_ms = TIMEOUT_MS};

    enum status st = http_fetch(client->fetcher, &spec);
    request->status = st ? 0 : http_fetch_status(client->fetcher);
    struct json *json = request->status == 200 ? json_parse(buf_text(&body), body.len, NULL) : NULL;
    if (json_is_map(json))
        return json;
    json_free(json);

    buf_addf(why, "%s: ", request->url);
    if (body.len > RESPONSE_MAX)
        buf_adds(why, "its response is larger than 512 KiB");
    else if (st)
        buf_adds(why, why_no_response(client->fetcher));
    else if (request->status == 200)
        buf_adds(why, "its response is not a JSON object");
    else
        add_refusal(why, client->fetcher);
    return NULL;
}
