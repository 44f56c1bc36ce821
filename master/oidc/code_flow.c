/* Calls the issuer's token and userinfo endpoints during a sign-in to the console. */
#include "master/oidc/code_flow.h"

#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/protocol/sign_on.h"
#include "master/config.h"
#include "master/context.h"
#include "master/oidc/issuer_client.h"

static void add_field(struct buf *form, const char *name, const char *value)
{
    buf_addf(form, "&%s=", name);
    key_encode(form, value, strlen(value));
}

/* Appends the header for Basic authentication. RFC 6749, section 2.3.1, requires that both parts
 * are percent-encoded first. */
static void add_basic(struct buf *header, const char *client_id, const char *secret)
{
    SCOPED_BUF pair = {};
    key_encode(&pair, client_id, strlen(client_id));
    buf_addc(&pair, ':');
    key_encode(&pair, secret, strlen(secret));

    buf_adds(header, "Authorization: Basic ");
    base64_add(header, buf_text(&pair), pair.len);
}

/* Returns the response of the token endpoint, or NULL. */
static struct json *request_tokens(struct exchange *exchange, const struct discovery *discovery,
                                   int *status)
{
    const struct master *master = exchange->worker->master;
    const struct oidc_options *options = &master->config->oidc;
    SCOPED_BUF secret = {}, form = {}, header = {}, why = {};
    if (!oidc_options_read_secret(options, &secret, &exchange->why))
        return NULL;

    buf_adds(&form, "grant_type=authorization_code");
    add_field(&form, "code", exchange->code->code);
    add_field(&form, "code_verifier", exchange->code->code_verifier);
    add_field(&form, "redirect_uri", exchange->code->redirect_uri);

    /* A client with a secret uses Basic authentication, unless the issuer accepts only the form. */
    if (secret.len && !discovery->posts_secret)
        add_basic(&header, options->client_id, secret.data);
    else
        add_field(&form, "client_id", options->client_id);
    if (secret.len && discovery->posts_secret)
        add_field(&form, "client_secret", secret.data);

    struct issuer_request request = {discovery->token_url, header.data, &form, 0};
    struct json *tokens = issuer_client_call(issuer_code_client(master->issuer), &request, &why);
    *status = request.status;

    if (!tokens)
        buf_addf(&exchange->why, "the issuer did not redeem the code: %s%s", buf_text(&why),
                 *status == 401 ? ". Check --oidc-client-id and the client secret, and let the "
                                  "client use client_secret_basic"
                                : "");
    return tokens;
}

/* Requests userinfo with the access token, and frees exchange->tokens. Returns NULL on failure. */
static struct json *request_userinfo(struct exchange *exchange, const char *url, struct buf *why)
{
    SCOPED_JSON *tokens = exchange->tokens;
    exchange->tokens = NULL;

    const char *access_token = string_member(tokens, "access_token");
    SCOPED_BUF header = {};
    buf_addf(&header, "Authorization: Bearer %s", access_token);
    bool is_valid_bearer = *access_token &&
                           text_is_one_of("Bearer", string_member(tokens, "token_type")) &&
                           !strpbrk(access_token, "\r\n");
    if (!is_valid_bearer) {
        buf_adds(why, "the issuer sent no valid bearer token");
        return NULL;
    }

    struct issuer_request request = {.url = url, .authorization = header.data};
    return issuer_client_call(issuer_code_client(exchange->worker->master->issuer), &request, why);
}

static enum exchange_result read_userinfo(struct exchange *exchange, const char *url)
{
    SCOPED_BUF why = {};
    exchange->userinfo = request_userinfo(exchange, url, &why);
    if (exchange->userinfo)
        return EXCHANGE_OK;

    buf_addf(&exchange->why, "the ID token lacks the claim, and userinfo cannot be read: %s",
             buf_text(&why));
    return EXCHANGE_NO_ISSUER;
}

void code_flow_read_profile(struct exchange *exchange)
{
    struct discovery discovery;
    SCOPED_BUF why = {};
    if (issuer_discovery(exchange->worker->master->issuer, &discovery) && *discovery.userinfo_url)
        exchange->profile = request_userinfo(exchange, discovery.userinfo_url, &why);

    issuer_clean_text(&why);
    if (why.len)
        log_event(LOG_WARN, "oidc", "event=userinfo-unavailable error=\"%s\"", why.data);

    json_free(exchange->tokens);
    exchange->tokens = NULL;
}

enum exchange_result code_flow_redeem(struct exchange *exchange)
{
    const struct master *master = exchange->worker->master;
    const struct oidc_options *options = &master->config->oidc;
    struct discovery discovery;
    int status = 0;

    if (!issuer_discovery(master->issuer, &discovery) || !*discovery.token_url) {
        buf_adds(&exchange->why, "the issuer's token endpoint is not known; see 'larder status'");
        return EXCHANGE_NO_ISSUER;
    }

    exchange->tokens = request_tokens(exchange, &discovery, &status);
    exchange->is_bad_code = status == 400;
    if (!exchange->tokens)
        return status / 100 == 4 ? EXCHANGE_REFUSED : EXCHANGE_NO_ISSUER;
    if (!token_parse(&exchange->parsed, string_member(exchange->tokens, "id_token"),
                     &exchange->why))
        return EXCHANGE_INVALID;

    /* If the claim decides about access but is not in the ID token, userinfo may have it. */
    bool uses_claim = options->policies.count || options->admin;
    if (!*discovery.userinfo_url || !uses_claim ||
        claims_find(exchange->parsed.claims, oidc_options_claim(options)))
        return EXCHANGE_OK;
    return read_userinfo(exchange, discovery.userinfo_url);
}
