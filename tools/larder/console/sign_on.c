/*
 * This file signs people in through the store's OpenID Connect issuer, with the authorization code
 * flow. The master redeems the code and checks the token; see common/protocol/sign_on.h.
 *
 * The console stores nothing about a flow, so strangers can neither fill its memory nor displace
 * other people's flows. The browser keeps a cookie instead. The state, the nonce and the PKCE
 * verifier are HMACs of that cookie, under a key that never leaves the process.
 *
 * A page on another port of this host cannot read the cookie. If it adds a second cookie with the
 * same name, the flow fails (see sign_in.c). Such a page can plant a cookie in a browser that has
 * none, and so sign that browser in as the page's author. It can do the same with a login's cookie.
 *
 * If the redirect URI names another address than the browser has opened, the cookie would not reach
 * the callback. The button then forwards the browser to the callback with "?begin", and the flow
 * begins there. Other sites can link to that URL too, but they can neither choose nor read any part
 * of the flow, so the browser can only be signed in as its own user.
 *
 * Both steps end with a page that forwards the browser, and not with a redirect. A redirect to the
 * issuer would violate the policy "form-action 'self'". A redirect from the callback would still
 * count as a request from the issuer's site, so it would lack the login's cookie.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "common/protocol/sign_on.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/callback.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

#define FLOW_COOKIE   "larder-sign-on"
#define PROMPT_COOKIE "larder-signed-out"

enum {
    FLOW_SECONDS = 10 * 60,
    PROMPT_SECONDS = 400 * 24 * 60 * 60, /* Browsers keep no cookie for longer. */
    OFFER_QUERY_MS = 1000,     /* The longest time for which the sign-in page waits for a master. */
    OFFER_CACHE_MS = 5 * 1000, /* The page then uses the result for this long. */
    BEGIN_MS = 10 * 1000,
    REDEEM_MS = 60 * 1000, /* The master may have to send several requests to the issuer. */
    CODE_SIZE = 8192,
    COOKIE_SIZE = 4000 /* Browsers drop a cookie that exceeds 4 KiB with its name. */
};

/* The cookie contains these bytes in hex. */
struct flow_cookie {
    uint64_t began_ms;
    unsigned char secure; /* Only the button's request shows whether a proxy provides TLS. */
    unsigned char random[23];
};
static_assert(sizeof(struct flow_cookie) == SHA256_SIZE, "the size of a cookie");

struct flow {
    struct flow_cookie cookie;
    char state[SHA256_HEX + 1], nonce[SHA256_HEX + 1], verifier[SHA256_HEX + 1];
    struct sign_on_issuer issuer;
    struct wire_memory memory; /* It holds the texts of `issuer`. */
    struct callback callback;
};

/* Computes a value from the flow's cookie, with a key that differs for each `purpose`. */
static bool derive(const struct visit *visit, const struct flow *flow, const char *purpose,
                   char value[SHA256_HEX + 1])
{
    unsigned char mac[SHA256_SIZE];
    if (!crypto_hmac(CRYPTO_SHA256, visit->console->flow_key, SHA256_HEX, purpose, strlen(purpose),
                     mac) ||
        !crypto_hmac(CRYPTO_SHA256, mac, sizeof mac, &flow->cookie, sizeof flow->cookie, mac))
        return false;
    crypto_hex(mac, value);
    return true;
}

/* Computes the state, the nonce and the verifier of `flow` from its cookie. */
static bool derive_flow(const struct visit *visit, struct flow *flow)
{
    return derive(visit, flow, "state", flow->state) && derive(visit, flow, "nonce", flow->nonce) &&
           derive(visit, flow, "verifier", flow->verifier);
}

/* The cookie is not "Strict", because the browser must send it when it returns from the issuer. */
static void set_flow_cookie(struct visit *visit, const struct flow *flow, const char *value,
                            int seconds)
{
    buf_addf(&visit->request->flow_cookie,
             FLOW_COOKIE "-%u=%s; Path=%.*s; Max-Age=%d; HttpOnly; SameSite=Lax%s",
             visit->console->port, value, flow->callback.path_len, flow->callback.path, seconds,
             visit->request->secure ? "; Secure" : "");
}

/* Sets the cookie that makes the issuer ask who is signing in, or deletes it if `seconds` is 0.
 * This cookie can only make a sign-in stricter, so it is not limited to TLS. */
static void set_prompt_cookie(struct visit *visit, int seconds)
{
    buf_addf(&visit->request->prompt_cookie,
             PROMPT_COOKIE "-%u=1; Path=/; Max-Age=%d; HttpOnly; SameSite=Lax",
             visit->console->port, seconds);
}

static bool has_prompt_cookie(const struct visit *visit)
{
    char name[32];
    (void)snprintf(name, sizeof name, PROMPT_COOKIE "-%u=", visit->console->port);
    return strstr(buf_text(&visit->request->cookies), name) != NULL;
}

void sign_on_require_prompt(struct visit *visit)
{
    if (visit->page.has_signed_on || visit->console->offers_sign_on)
        set_prompt_cookie(visit, PROMPT_SECONDS);
}

/* Shows the sign-in page again, with a reason that may come from the master or the issuer. */
static void fail(struct visit *visit, int status, const char *reason)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "Single sign-on failed: %s", reason + strspn(reason, ": "));
    sign_in_ask(visit, status, visit_sentence(&text));
}

/* Shows why the last request of the visit's session failed. */
static void fail_as_master(struct visit *visit)
{
    const struct session *session = &visit->session;
    SCOPED_BUF reason = {};
    if (session->status == 404)
        fail(visit, 404, "the master has no OpenID Connect issuer");
    else if (session->status / 100 == 2)
        fail(visit, 502, "cannot use the master's response; check that the versions match");
    else if (session->status && client_reason(session->client, &reason))
        fail(visit, session->status == 403 ? 403 : 502, buf_text(&reason));
    else
        fail(visit, 502, buf_text(&session->why));
}

/* --- Sending the browser to the issuer --- */

/* Begins `session`, asks the master about its issuer, and returns whether it has described one. A
 * definite response also updates `offers_sign_on`. The texts belong to `memory`. */
static bool fetch_issuer(struct console *console, struct session *session, unsigned timeout_ms,
                         struct sign_on_issuer *issuer, struct wire_memory *memory)
{
    const struct http_call_spec spec = {.method = "GET", .timeout_ms = timeout_ms};
    bool responded = session_begin(console->store, NULL, NULL, session);
    if (responded)
        responded = store_send(session, &spec, ROUTE_OIDC);
    if (responded)
        memory->json = client_json(session->client);

    struct wire wire = wire_reader(memory->json, memory);
    wire_sign_on_issuer(&wire, issuer);
    if (memory->json || session->status / 100 == 4)
        console->offers_sign_on = issuer->has_client;
    return memory->json != NULL;
}

void sign_on_update_offer(struct console *console)
{
    if (!secret_is_set() || loop_now_ms() < console->offer_due_ms)
        return;

    if (atomic_fetch_add(&console->offer_queries, 1) < OFFER_QUERIES_MAX) {
        struct session session;
        struct sign_on_issuer issuer = {};
        struct wire_memory memory = {};
        (void)fetch_issuer(console, &session, OFFER_QUERY_MS, &issuer, &memory);
        console->offer_due_ms = loop_now_ms() + OFFER_CACHE_MS;
        wire_memory_free(&memory);
        session_end(&session);
    }
    atomic_fetch_sub(&console->offer_queries, 1);
}

static void fail_for_callback(struct visit *visit, const struct flow *flow, const char *fault)
{
    SCOPED_BUF reason = {};
    buf_addf(&reason,
             "cannot use the redirect URI %s: %s. An admin can change it with --oidc-redirect-uri",
             buf_text(&flow->callback.uri), fault);
    fail(visit, 502, buf_text(&reason));
}

/* Sets the flow's issuer and callback. On failure, it renders the reason. */
static bool fetch_settings(struct visit *visit, struct flow *flow)
{
    if (!fetch_issuer(visit->console, &visit->session, BEGIN_MS, &flow->issuer, &flow->memory)) {
        fail_as_master(visit);
        return false;
    }

    const char *fault = callback_locate(&flow->callback, flow->issuer.redirect_uri,
                                        buf_text(&visit->request->host), visit->request->secure);
    if (fault)
        fail_for_callback(visit, flow, fault);
    return !fault;
}

/* Adds the PKCE challenge, which is the verifier's SHA-256 in base64url without padding. */
static bool put_challenge(struct buf *url, const char *verifier)
{
    unsigned char digest[SHA256_SIZE];
    char text[BASE64_LENGTH(SHA256_SIZE)];
    if (!crypto_digest(CRYPTO_SHA256, verifier, strlen(verifier), digest))
        return false;

    size_t len = base64_encode(text, digest, sizeof digest) - strlen("=");
    for (size_t i = 0; i < len; i++)
        if (text[i] == '+' || text[i] == '/')
            text[i] = text[i] == '+' ? '-' : '_';
    url_put_bytes(url, "code_challenge", text, len);
    url_put_text(url, "code_challenge_method", "S256");
    return true;
}

/* Appends a '.' and the requested page to the flow's cookie, if there is such a page and it
 * fits. */
static void keep_requested_page(const struct visit *visit, char cookie[COOKIE_SIZE])
{
    SCOPED_BUF next = {}, encoded = {};
    sign_in_requested_page(visit, &next);
    buf_addc(&encoded, '.');
    key_encode(&encoded, buf_text(&next), next.len);
    if (next.len && encoded.len < COOKIE_SIZE - SHA256_HEX)
        memcpy(cookie + SHA256_HEX, encoded.data, encoded.len + 1);
}

static bool forward_to_issuer(struct visit *visit, struct flow *flow)
{
    SCOPED_BUF url = {};
    char cookie[COOKIE_SIZE];

    visit->request->secure = flow->callback.secure;
    flow->cookie =
        (struct flow_cookie){.began_ms = loop_wall_ms(), .secure = visit->request->secure};
    if (getentropy(flow->cookie.random, sizeof flow->cookie.random) != 0)
        return false;
    if (!derive_flow(visit, flow))
        return false;

    buf_adds(&url, flow->issuer.authorization_url);
    url_put_text(&url, "redirect_uri", flow->callback.uri.data);
    url_put_text(&url, "state", flow->state);
    url_put_text(&url, "nonce", flow->nonce);
    if (has_prompt_cookie(visit))
        url_put_text(&url, "prompt", "login");
    if (!put_challenge(&url, flow->verifier))
        return false;

    crypto_hex((const unsigned char *)&flow->cookie, cookie);
    keep_requested_page(visit, cookie);
    set_flow_cookie(visit, flow, cookie, FLOW_SECONDS);
    page_forward(&visit->page, url.data);
    return true;
}

static void forward_to_callback(struct visit *visit, const struct flow *flow)
{
    SCOPED_BUF url = {};
    buf_adds(&url, flow->callback.uri.data);
    url_put_flag(&url, "begin");
    page_forward(&visit->page, url.data);
}

/* The master decides whether the issuer may lack TLS. */
static bool is_web_url(const char *url)
{
    return !strncasecmp(url, "https://", strlen("https://")) ||
           !strncasecmp(url, "http://", strlen("http://"));
}

/* Begins a flow, after the button's POST or after a GET of the callback with "?begin". */
static void begin(struct visit *visit, struct flow *flow)
{
    const struct callback *callback = &flow->callback;
    bool is_button = visit->request->method == HTTP_POST;
    SCOPED_BUF reason = {};
    if (!fetch_settings(visit, flow))
        return;

    if (!flow->issuer.has_client) {
        fail(visit, 404, "the master has no client ID. Start it with --oidc-client-id");
    } else if (!is_web_url(flow->issuer.authorization_url)) {
        buf_addf(&reason, "the master cannot use the issuer: %s",
                 *flow->issuer.error ? flow->issuer.error : "its sign-in page has an invalid URL");
        fail(visit, 502, buf_text(&reason));
    } else if (!is_button && !callback->is_fixed) {
        /* The button forwards to "?begin" only for a fixed redirect URI, so start no flow. */
        sign_in_ask(visit, 200, NULL);
    } else if (is_button && !callback->is_elsewhere && callback->secure != visit->request->secure) {
        fail_for_callback(visit, flow,
                          callback->secure ? "that port has no TLS" : "that port needs https://");
    } else if (is_button && callback->is_elsewhere) {
        forward_to_callback(visit, flow);
    } else if (!forward_to_issuer(visit, flow)) {
        fail(visit, 500, "the console has no random bytes, or OpenSSL lacks SHA-256");
    }
}

/* --- The browser's return --- */

/* Sends the code to the master, and returns the decrypted response, or NULL. */
static struct json *send_code(struct visit *visit, const struct flow *flow, const char *code)
{
    struct session *session = &visit->session;
    SCOPED_BUF text = {}, encrypted = {};
    struct sign_on_code message = {.code = code,
                                   .code_verifier = flow->verifier,
                                   .nonce = flow->nonce,
                                   .redirect_uri = flow->callback.uri.data};
    struct wire wire = wire_writer(&text);
    wire_sign_on_code(&wire, &message);
    wire_close(&wire);

    if (!secret_encrypt(&encrypted, SIGN_ON_REQUEST, &text)) {
        buf_adds(&session->why, "the console cannot encrypt the request to the master");
        return NULL;
    }

    const struct http_call_spec spec = {.method = "POST",
                                        .has_body = true,
                                        .body = encrypted.data,
                                        .body_length = (int64_t)encrypted.len,
                                        .timeout_ms = REDEEM_MS};
    if (!store_send(session, &spec, ROUTE_OIDC_CODE))
        return NULL;

    size_t len;
    const char *body = client_body(session->client, &len);
    if (!secret_decrypt(&text, SIGN_ON_RESPONSE, body, len))
        return NULL;
    return json_parse(buf_text(&text), text.len, NULL);
}

/* Copies a text, and returns false if it is empty or does not fit. */
static bool copy_text(char *to, size_t size, const char *text)
{
    return *text && (size_t)snprintf(to, size, "%s", text) < size;
}

/* Exchanges the code for the temporary access keys, which it stores in visit->login. */
static bool redeem(struct visit *visit, const struct flow *flow, const char *code)
{
    struct user_key *key = &visit->login.key, *tools = &visit->login.tools;
    struct wire_memory memory = {.json = send_code(visit, flow, code)};
    struct sign_on_key granted = {};
    struct wire wire = wire_reader(memory.json, &memory);
    wire_sign_on_key(&wire, &granted);

    bool ok = copy_text(key->name, sizeof key->name, granted.access_key) &&
              copy_text(key->secret, sizeof key->secret, granted.secret_key) &&
              copy_text(key->session_token, sizeof key->session_token, granted.session_token);
    (void)snprintf(visit->login.person, sizeof visit->login.person, "%s", granted.name);

    /* The access key for the person's own tools is optional. */
    if (!copy_text(tools->name, sizeof tools->name, granted.tools.access_key) ||
        !copy_text(tools->secret, sizeof tools->secret, granted.tools.secret_key) ||
        !copy_text(tools->session_token, sizeof tools->session_token, granted.tools.session_token))
        *tools->name = 0;

    /* Count from the response, so that a slow issuer does not end the login before its keys. */
    key->expires_ms = tools->expires_ms =
        loop_wall_ms() + 1000 * (granted.seconds < LOGIN_SECONDS ? granted.seconds : LOGIN_SECONDS);
    wire_memory_free(&memory);
    return ok;
}

static void forward_to_requested_page(struct visit *visit, bool is_admin)
{
    const char *cookie = sign_in_cookie(visit, FLOW_COOKIE);
    const char *encoded = cookie && cookie[SHA256_HEX] == '.' ? cookie + SHA256_HEX + 1 : "";
    char next[COOKIE_SIZE];
    long len = key_decode(next, sizeof next - 1, encoded, strcspn(encoded, "; "));
    next[len > 0 ? len : 0] = 0;
    page_forward(&visit->page, sign_in_destination(next, is_admin));
}

/* Begins the login, after the master has said whose temporary access key it is. */
static void admit(struct visit *visit)
{
    struct login *login = &visit->login;
    struct permissions may = {};
    session_end(&visit->session);
    bool responded = session_begin(visit->console->store, &login->key, visit->request->peer.data,
                                   &visit->session);
    if (responded)
        responded = store_permissions(&visit->session, "/", &may);

    if (!responded || !may.authenticated) {
        fail_as_master(visit);
    } else {
        (void)snprintf(login->principal, sizeof login->principal, "%s", may.report.name);
        if (sign_in_add(visit)) {
            if (has_prompt_cookie(visit))
                set_prompt_cookie(visit, 0);
            forward_to_requested_page(visit, may.admin);
        }
    }

    permissions_free(&may);
}

static void show_issuer_error(struct visit *visit)
{
    SCOPED_BUF reason = {};
    char error[FIELD_SIZE], description[FIELD_SIZE];
    (void)visit_parameter(visit, "error", error, sizeof error);
    (void)visit_parameter(visit, "error_description", description, sizeof description);

    buf_addf(&reason, "the issuer responded with '%s'%s%s", error, *description ? ": " : "",
             description);
    if (!strcmp(error, "invalid_scope"))
        buf_adds(&reason, ". An admin can choose the scopes with --oidc-scopes");
    fail(visit, 403, buf_text(&reason));
}

/* Returns NULL if this browser has begun the flow that the request's state names, and otherwise the
 * reason why the request is refused. */
static const char *check_state(struct visit *visit, struct flow *flow)
{
    char cookie[SHA256_HEX + 1], state[SHA256_HEX + 1];
    const char *found = sign_in_cookie(visit, FLOW_COOKIE);
    (void)snprintf(cookie, sizeof cookie, "%.*s", SHA256_HEX, found ? found : "");

    if (!crypto_unhex(cookie, (unsigned char *)&flow->cookie))
        return "this browser has no sign-in in progress. A sign-in needs cookies, and must be "
               "completed within 10 minutes. Try again";
    if (flow->cookie.began_ms + (uint64_t)FLOW_SECONDS * 1000 < loop_wall_ms())
        return "the sign-in took more than 10 minutes. Try again";
    if (!derive_flow(visit, flow))
        return "the console's OpenSSL lacks SHA-256";
    if (!visit_parameter(visit, "state", state, sizeof state) || strlen(state) != SHA256_HEX ||
        !crypto_equal(state, flow->state, SHA256_HEX))
        return "the state does not match the sign-in that this browser began last, or the console "
               "has restarted. Try again. If a load balancer serves several consoles, it must send "
               "each browser to the same console every time";
    return NULL;
}

static void finish(struct visit *visit, struct flow *flow)
{
    char code[CODE_SIZE];
    const char *refusal = check_state(visit, flow);
    if (refusal) {
        sign_on_update_offer(visit->console);
        fail(visit, 403, refusal);
        return;
    }

    visit->request->secure = flow->cookie.secure;
    if (!fetch_settings(visit, flow))
        return;

    set_flow_cookie(visit, flow, "", 0);
    if (visit_has(visit, "error"))
        show_issuer_error(visit);
    else if (!visit_parameter(visit, "code", code, sizeof code) || !*code)
        fail(visit, 400, "the issuer sent no code, or a code that is malformed or too long");
    else if (redeem(visit, flow, code))
        admit(visit);
    else
        fail_as_master(visit);
}

void sign_on(struct visit *visit)
{
    struct flow flow = {};
    if (atomic_fetch_add(&visit->console->sign_ons, 1) >= SIGN_ONS_MAX)
        fail(visit, 503, "too many sign-ins are waiting for the issuer. Try again in a moment");
    else if (!secret_is_set())
        fail(visit, 404, "the console lacks the cluster secret. Start it with --secret FILE");
    else if (visit->request->method == HTTP_POST || visit_has(visit, "begin"))
        begin(visit, &flow);
    else
        finish(visit, &flow);

    atomic_fetch_sub(&visit->console->sign_ons, 1);
    buf_free(&flow.callback.uri);
    wire_memory_free(&flow.memory);
}
