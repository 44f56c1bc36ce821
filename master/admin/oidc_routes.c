/* Handles the routes for single sign-on: the console's two (sign_on.h), and ROUTE_END_SESSIONS. */
#include <stdlib.h>

#include "common/access/accounts/credentials.h"
#include "common/access/secret_cipher.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/sign_on.h"
#include "master/admin/admin.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/http/request_log.h"
#include "master/objects/sign_in_secret.h"
#include "master/oidc/exchange.h"

enum { BODY_MAX = 32 * 1024 };

void oidc_show(struct worker *worker, struct http_request *req)
{
    const struct master *master = worker->master;
    const struct oidc_options *options = &master->config->oidc;
    struct discovery discovery;
    SCOPED_BUF url = {}, error = {}, out = {};
    if (!master->issuer) {
        http_reply_status(req, ST_NOT_FOUND, "this master has no --oidc-issuer");
        return;
    }

    if (!issuer_discovery(master->issuer, &discovery)) {
        if (!issuer_add_problem(master->issuer, &error))
            buf_adds(&error, "the issuer has not responded yet. Try again in a moment");
    } else if (!*discovery.authorization_url || !*discovery.token_url) {
        buf_adds(&error, options->client_id ? "the issuer has no endpoints for signing in"
                                            : "the master has no --oidc-client-id");
    } else {
        discovery_add_authorization_url(&url, &discovery, options);
    }

    struct wire wire = wire_writer(&out);
    wire_sign_on_issuer(
        &wire, &(struct sign_on_issuer){options->issuer, options->client_id != NULL, buf_text(&url),
                                        buf_text(&error),
                                        options->redirect_uri ? options->redirect_uri : ""});
    wire_end_line(&wire);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &out);
}

/* --- Redeeming a code --- */

struct signing_in {
    struct http_request *req;
    struct sign_on_code code;
    struct wire_memory memory;
    struct exchange exchange;
};

/* Sends the console the temporary access keys of the person who has signed in. */
static void send_key(struct http_request *req, const struct exchange *exchange)
{
    const struct session_key *key = &exchange->key, *tools = &exchange->tools_key;
    const char *display_name = account_display_name(exchange->identity);
    SCOPED_BUF text = {}, encrypted = {};
    struct wire wire = wire_writer(&text);
    wire_sign_on_key(
        &wire, &(struct sign_on_key){key->access_key,
                                     key->secret,
                                     key->token.data,
                                     *exchange->name ? exchange->name : exchange->subject,
                                     exchange->seconds,
                                     {tools->access_key, tools->secret, buf_text(&tools->token)}});
    wire_close(&wire);

    log_event(LOG_INFO, "oidc", "request=%s event=signed-in account=%s session=%s admin=%s",
              http_request_id(req), display_name, key->access_key,
              account_has_policies(exchange->identity) ? "no" : "yes");
    request_log_note_change(req, "signed-in", display_name);

    if (secret_encrypt(&encrypted, SIGN_ON_RESPONSE, &text))
        http_reply(req, 200, encrypted.data, encrypted.len);
    else
        http_reply_status(req, ST_INTERNAL, NULL);
}

static void exchanged(void *arg, enum exchange_result result)
{
    struct signing_in *signing_in = arg;
    const char *why = buf_text(&signing_in->exchange.why);
    if (!result) {
        send_key(signing_in->req, &signing_in->exchange);
    } else {
        log_event(signing_in->exchange.is_bad_code ? LOG_DEBUG : LOG_INFO, "oidc",
                  "request=%s event=sign-in-refused error=\"%s\"", http_request_id(signing_in->req),
                  why);
        bool is_temporary = result == EXCHANGE_NO_ISSUER || result == EXCHANGE_NOT_READY;
        http_reply_status(signing_in->req, is_temporary ? ST_LAGGING : ST_DENIED, why);
    }

    exchange_clear(&signing_in->exchange);
    wire_memory_free(&signing_in->memory);
    free(signing_in);
}

/* Decrypts the code and starts the exchange. Both bodies are encrypted with the cluster secret, so
 * that only the console can get an admin's key. */
static void code_read(struct worker *worker, struct http_request *req, enum status st,
                      const struct buf *body, int)
{
    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }

    SCOPED_BUF text = {};
    if (secret_decrypt(&text, SIGN_ON_REQUEST, buf_text(body), body->len) != DECRYPTED) {
        http_reply_status(req, ST_DENIED, "the body is not encrypted with the cluster secret");
        return;
    }

    struct signing_in *signing_in = xcalloc(1, sizeof *signing_in);
    signing_in->req = req;
    signing_in->memory.json = json_parse(buf_text(&text), text.len, NULL);
    struct wire wire = wire_reader(signing_in->memory.json, &signing_in->memory);
    wire_sign_on_code(&wire, &signing_in->code);

    signing_in->exchange = (struct exchange){.worker = worker,
                                             .code = &signing_in->code,
                                             .policy = "",
                                             .seconds = EXCHANGE_SECONDS_MAX,
                                             .done = exchanged,
                                             .arg = signing_in};
    exchange_start_eager(&signing_in->exchange);
}

void oidc_redeem_code(struct worker *worker, struct http_request *req)
{
    if (worker->master->issuer && worker->master->config->oidc.client_id)
        input_body(worker, req, BODY_MAX, code_read, 0, "send the encrypted code");
    else
        http_reply_status(req, ST_NOT_FOUND, "this master has no --oidc-client-id");
}

/* --- Ending all sessions --- */

struct ending {
    struct accounts_change change; /* This must be first; see sign_in_secret_replace(). */
    struct http_request *req;
};

static void ended(void *arg, enum status st, const char *why, const struct account_table *)
{
    struct ending *ending = arg;
    if (st) {
        http_reply_status(ending->req, st, why);
    } else {
        log_event(LOG_INFO, "oidc", "request=%s peer=%s event=sessions-ended",
                  http_request_id(ending->req), http_request_peer(ending->req));
        http_reply(ending->req, 204, NULL, 0);
    }
    free(ending);
}

void oidc_end_sessions(struct worker *worker, struct http_request *req)
{
    struct ending *ending = xmalloc(sizeof *ending);
    *ending = (struct ending){{.worker = worker,
                               .request_id = http_request_id(req),
                               .edit = sign_in_secret_replace,
                               .done = ended,
                               .arg = ending},
                              req};
    accounts_change(&ending->change);
}
