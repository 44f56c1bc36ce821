/* Parses a token and checks its claims. The checks follow section 3.1.3.7 of OpenID Connect Core,
 * and RFC 8725. */
#include "master/oidc/token.h"

#include <stdcountof.h>

#include "common/access/oidc_options.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"

/* The accepted values of the header's "typ". Other types, such as that of a logout token, do not
 * stand for a sign-in. */
#define TYPES "JWT|JOSE|at+jwt|application/jwt|application/at+jwt"

/* A token's start may be AHEAD_MAX_S in the future. The other two constants limit the lengths of
 * the claims in an error message. */
enum { AHEAD_MAX_S = 300, VALUE_SHOWN = 500, NAMES_SHOWN = 200 };
#define TIME_MAX_S 253402300799.0 /* The end of the year 9999. */

static bool fail(struct buf *why, const char *text)
{
    buf_adds(why, text);
    return false;
}

/* --- Parsing --- */

static bool is_base64url(const char *part)
{
    return !part[strspn(part, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")];
}

static struct json *decode_object(const char *part)
{
    SCOPED_BUF padded = {}, text = {};

    /* Convert base64url to padded base64. */
    for (const char *at = part; *at; at++) {
        if (*at == '-')
            buf_addc(&padded, '+');
        else if (*at == '_')
            buf_addc(&padded, '/');
        else
            buf_addc(&padded, *at);
    }
    buf_add(&padded, "===", (4 - padded.len % 4) % 4);
    if (!padded.len)
        return NULL;

    char *to = buf_extend(&text, padded.len);
    long len = base64_decode(to, text.len, padded.data, padded.len);

    struct json *json = len > 0 ? json_parse(to, (size_t)len, NULL) : NULL;
    if (json_is_map(json))
        return json;
    json_free(json);
    return NULL;
}

/* Checks the algorithm and the type. A header may also offer a key, or the URL of one, but such
 * members are never read. */
static bool check_header(struct token *token, struct buf *why)
{
    const struct json *type = json_member(token->header, "typ");
    token->jws.algorithm = string_member(token->header, "alg");
    token->jws.key_id = json_text(json_member(token->header, "kid"));

    if (!jws_accepts(token->jws.algorithm)) {
        buf_addf(why, "its algorithm is '%.16s', but must be " JWS_ALGORITHMS,
                 token->jws.algorithm);
        return false;
    }
    if (json_member(token->header, "crit"))
        return fail(why, "its header has 'crit', and larder knows no extensions");
    if ((type && !text_is_one_of(TYPES, json_text(type))) || json_member(token->claims, "events"))
        return fail(why, "its type is neither that of an ID token nor that of an access token");
    return true;
}

bool token_parse(struct token *token, const char *text, struct buf *why)
{
    struct jws *jws = &token->jws;
    if (strlen(text) > TOKEN_MAX)
        return fail(why, "it is longer than 20,000 bytes. Let the issuer put fewer claims into it");

    char *rest = NULL;
    if (*text && text_decode(&token->text, text, strlen(text)) && token->text.len)
        rest = text_trim(token->text.data);
    jws->header = strsep(&rest, ".");
    jws->payload = strsep(&rest, ".");
    jws->signature = rest;

    bool is_well_formed = jws->header && jws->payload && jws->signature &&
                          is_base64url(jws->header) && is_base64url(jws->payload) &&
                          is_base64url(jws->signature);
    token->header = is_well_formed ? decode_object(jws->header) : NULL;
    token->claims = token->header ? decode_object(jws->payload) : NULL;
    if (!token->claims)
        return fail(why,
                    "it is not a signed JSON Web Token. Send the token on one line, without quotes "
                    "or 'Bearer'. If it is opaque or encrypted, send the ID token instead");

    return check_header(token, why);
}

void token_free(struct token *token)
{
    json_free(token->header);
    json_free(token->claims);
    buf_free(&token->text);
    *token = (struct token){};
}

/* --- Checks --- */

/* Returns Unix milliseconds, or 0 if the claim is not a time. */
static uint64_t read_time(const struct token *token, const char *name)
{
    double seconds = json_double(json_member(token->claims, name));
    return seconds > 0 ? (uint64_t)((seconds < TIME_MAX_S ? seconds : TIME_MAX_S) * 1000) : 0;
}

static bool fail_time(struct buf *why, const char *problem, uint64_t ms, uint64_t now_ms)
{
    char time[ISO_TIME_TEXT], now[ISO_TIME_TEXT];
    buf_addf(why, "%s %s, and the master's time is %s", problem, iso_time_text(ms, time),
             iso_time_text(now_ms, now));
    return false;
}

bool token_check_expiry(const struct token *token, uint64_t now_ms, struct buf *why)
{
    uint64_t ms = read_time(token, "exp");
    if (now_ms >= ms)
        return fail_time(why, "it expired at", ms, now_ms);
    return true;
}

/* Checks that the token's times are present, and that it is already valid. */
static bool check_start(const struct token *token, uint64_t now_ms, struct buf *why)
{
    const struct json *not_before = json_member(token->claims, "nbf");
    uint64_t issued_ms = read_time(token, "iat"), start_ms = read_time(token, "nbf");
    if (!issued_ms || !read_time(token, "exp") || (not_before && json_double(not_before) < 0))
        return fail(why, "it lacks 'iat' or 'exp', or one of its times is not a number");

    if (start_ms < issued_ms)
        start_ms = issued_ms;
    if (start_ms > now_ms + (uint64_t)AHEAD_MAX_S * 1000)
        return fail_time(why, "it is not valid before", start_ms, now_ms);
    return true;
}

/* Appends advice on how to accept the token. It names the client instead of the token's audience,
 * which many applications may share. An extra issuer, which has an `id`, takes its options without
 * the prefix "--oidc-". */
static void advise_party(struct buf *why, const struct oidc_options *options, const char *party,
                         bool has_client)
{
    const char *prefix = *options->id ? "" : "--oidc-";
    buf_addf(why,
             ". To accept the tokens that were issued to the client '%.100s', an admin can add "
             "%sparty=%.100s",
             party, prefix, party);
    if (has_client)
        buf_addf(why,
                 ". To accept all clients' tokens with this audience, add %saudience=%s, or with "
                 "MinIO's variables --minio-openid",
                 prefix, options->client_id);
}

/* A token is accepted if it was issued to the configured client. A workload's token is also
 * accepted for a further audience (--oidc-audience) or a party (--oidc-party). Some issuers add the
 * console's client to the audiences of other clients' tokens. Such a token names the other client
 * in `azp`, and so does not count as issued to the configured client. */
const char *token_find_audience(const struct token *token, const struct oidc_options *options,
                                bool is_console, struct buf *why)
{
    const struct json *audiences = json_member(token->claims, "aud");
    const char *client = options->client_id, *party = string_member(token->claims, "azp");
    bool has_client = client && json_has_text(audiences, client);

    /* Without `azp`, a sign-in to the console must have no other audience. */
    bool is_for_client = has_client && (json_member(token->claims, "azp")
                                            ? !strcmp(party, client)
                                            : !is_console || json_count(audiences) <= 1);
    bool suggests_party =
        !is_console && *party && (json_text(audiences) || json_is_list(audiences));
    bool has_party = suggests_party && options_list_has(&options->parties, party);

    /* A further audience must not exempt a token from its role, whose policies may have a Deny. */
    bool has_role = client && options->role_policies.count && !is_console;
    if (has_role &&
        (is_for_client || (has_client && options_list_has(&options->audiences, client)) ||
         (has_party && !strcmp(party, client))))
        return client;

    for (size_t i = 0; !is_console && i < options->audiences.count; i++)
        if (json_has_text(audiences, options->audiences.items[i]))
            return options->audiences.items[i];
    if (is_for_client || has_party)
        return is_for_client ? client : party;

    /* No audience fits, so explain why. */
    if (!has_client && *options->id)
        buf_adds(why, "its audience ('aud') is not that of --oidc-extra-issuer");
    else if (!has_client)
        buf_addf(why, "its audience ('aud') is not that of --oidc-client-id%s",
                 is_console || suggests_party ? "" : " or --oidc-audience");
    else
        buf_adds(why, "its authorized party ('azp') is not the client in --oidc-client-id");
    if (suggests_party)
        advise_party(why, options, party, has_client);
    return NULL;
}

const char *token_check_claims(const struct token *token, const struct oidc_options *options,
                               const char *nonce, uint64_t now_ms, struct buf *why)
{
    size_t subject_len = strlen(string_member(token->claims, "sub"));
    if (!subject_len || subject_len > OIDC_SUBJECT_MAX) {
        buf_adds(why, "its subject ('sub') must be a text of 1 to 255 bytes");
        return NULL;
    }
    if (nonce && (!*nonce || strcmp(nonce, string_member(token->claims, "nonce")) != 0)) {
        buf_adds(why, "its nonce is not that of this sign-in");
        return NULL;
    }
    if (!check_start(token, now_ms, why))
        return NULL;

    return token_find_audience(token, options, nonce != NULL, why);
}

/* --- Claims --- */

const struct json *claims_find(const struct json *claims, const char *name)
{
    const struct json *found = json_member(claims, name);
    SCOPED_BUF path = {};
    if (!found) {
        buf_adds(&path, name);
        found = path.len ? claims : NULL;
        for (char *rest = path.data; rest;)
            found = json_member(found, strsep(&rest, "."));
    }
    return json_is_absent(found) ? NULL : found;
}

static void add_shortened(struct buf *out, const struct buf *text, int max)
{
    buf_addf(out, "%.*s%s", max, buf_text(text), text->len > (size_t)max ? "..." : "");
}

static void add_name(void *arg, const char *name, const struct json *)
{
    struct buf *names = arg;
    buf_addf(names, "%s%s", names->len ? ", " : "", name);
}

void claims_describe(struct buf *out, const struct json *claims, const char *policy_claim)
{
    const char *const deciding[] = {"sub", policy_claim, "aud", "azp", "iss"};
    SCOPED_BUF text = {};
    json_each(claims, add_name, &text);
    add_shortened(out, &text, NAMES_SHOWN);

    for (size_t i = 0; i < countof(deciding); i++) {
        const struct json *value = claims_find(claims, deciding[i]);
        if (!value)
            continue;
        buf_clear(&text);
        json_add_value(&text, value);
        buf_addf(out, "; %s=", deciding[i]);
        add_shortened(out, &text, VALUE_SHOWN);
    }
}
