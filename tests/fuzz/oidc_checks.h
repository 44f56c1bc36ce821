/* The properties of the parsers for single sign-on that both the fuzzers and the unit test check.
 * Each function returns whether its input was accepted. */
#pragma once

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "common/access/oidc_extra.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "master/oidc/discovery.h"
#include "master/oidc/token.h"
#include "tests/fuzz/fuzz.h"

#define ISSUER "https://issuer.example"
#define NOW_MS UINT64_C(1700000100000)

/* This key set has the key that made `signed_token`. */
#define KEY_SET                                                                                    \
    "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-256\",\"use\":\"sig\","                                \
    "\"x\":\"TCY4q6E6wl2gfwJjuS2IPM6D-1wJZ7Q_8k7VgA6Qfu8\","                                       \
    "\"y\":\"udkhx2H-h8Ug5k2RAO5A7WgrbR5iuIWTpEsVfBjq7L8\"}]}"

static const struct jws signed_token = {
    .header = "eyJhbGciOiAiRVMyNTYifQ",
    .payload = "eyJzdWIiOiAiYW5uIn0",
    .signature =
        "zx1kZVSsjLVm2YQOhdD8Q-18L5iVmzs3A5qQI0T7PgqNZyvxv0SVQExegX_C2TqY_dFeBJF_OYKLj58Ziw2ONQ",
    .algorithm = "ES256"};

static const struct oidc_options oidc = {.issuer = ISSUER,
                                         .client_id = "larder",
                                         .claim = "realm.roles",
                                         .audiences = {(char *[]){"jobs"}, 1}};

/* --- Tokens --- */

static inline void add_part(struct buf *out, const char *text, size_t len)
{
    SCOPED_BUF encoded = {};
    base64_add(&encoded, text, len);
    for (const char *at = buf_text(&encoded); *at && *at != '='; at++)
        buf_addc(out, (char)(*at == '+' ? '-' : *at == '/' ? '_' : *at));
    buf_addc(out, '.');
}

static inline bool check_claims(const struct token *token, const char *nonce)
{
    SCOPED_BUF why = {};
    const struct json *claims = token->claims;
    const char *audience = token_check_claims(token, &oidc, nonce, NOW_MS, &why);
    bool ok = audience && token_check_expiry(token, NOW_MS, &why);
    check(ok == !why.len, "a refusal of the claims has a cause");
    if (!ok)
        return false;
    size_t subject_len = strlen(string_member(claims, "sub"));
    bool is_client = !strcmp(audience, "larder");
    check(subject_len && subject_len <= OIDC_SUBJECT_MAX, "the subject is within its limits");
    check(json_has_text(json_member(claims, "aud"), audience), "the token has the audience");
    check(!is_client || !json_member(claims, "azp") ||
              !strcmp(string_member(claims, "azp"), "larder"),
          "the token was not issued to another client");
    check(!nonce || (is_client && !strcmp(string_member(claims, "nonce"), nonce)),
          "the console's token is for its client and its sign-in");
    check(json_double(json_member(claims, "exp")) * 1000 > (double)NOW_MS, "it has not expired");
    check(json_double(json_member(claims, "nbf")) * 1000 < (double)NOW_MS + 301000,
          "it is valid within five minutes");
    return true;
}

static inline bool check_token(const char *text)
{
    struct token token = {};
    SCOPED_BUF why = {}, shown = {};
    bool ok = token_parse(&token, text, &why);
    check(ok == !why.len, "a refusal of the token has a cause");
    claims_describe(&shown, token.claims, oidc.claim);
    check(shown.len < 1500, "a message shows a limited part of the claims");
    if (ok) {
        const char *algorithm = token.jws.algorithm;
        check(strlen(text) <= TOKEN_MAX, "the token is within its limit");
        check(strlen(algorithm) == 5 && strchr("RPE", *algorithm), "the algorithm is asymmetric");
        check(!json_member(token.header, "crit"), "the header demands no extension");
        bool is_for_console = check_claims(&token, "n");
        ok = check_claims(&token, NULL);
        check(ok || !is_for_console, "the console's checks are the stricter ones");
    }
    token_free(&token);
    return ok;
}

/* The first line of the text is the header's JSON, and the rest is that of the claims. */
static inline bool check_token_parts(const char *text)
{
    SCOPED_BUF token = {};
    size_t len = strcspn(text, "\n");
    add_part(&token, text, len);
    add_part(&token, text + len, strlen(text + len));
    buf_adds(&token, signed_token.signature);
    return check_token(buf_text(&token));
}

/* --- The issuer's documents --- */

static inline bool check_key_set(const char *text)
{
    static bool is_loaded;
    SCOPED_BUF why = {};
    is_loaded = is_loaded || jws_setup(&why);
    check(is_loaded, "libjose is installed");
    SCOPED_JSON *keys = json_parse(text, strlen(text), NULL);
    enum jws_result result = jws_verify(&signed_token, keys);
    check(result == JWS_NO_KEY || jws_has_usable_key(keys), "only a usable key is tried");
    static const struct jws forgeries[] = {{"eyJhbGciOiJFUzI1NiJ9", "e30", NULL, "ES256", NULL},
                                           {"eyJhbGciOiJSUzI1NiJ9", "e30", NULL, "RS256", "rsa"},
                                           {"eyJhbGciOiJIUzI1NiJ9", "e30", NULL, "HS256", NULL}};
    for (size_t i = 0; i < countof(forgeries); i++) {
        struct jws forged = forgeries[i];
        forged.signature = signed_token.signature;
        check(jws_verify(&forged, keys) != JWS_VALID, "no key accepts another token's signature");
    }
    return result == JWS_VALID;
}

static inline bool check_discovery(const char *text)
{
    struct discovery discovery;
    SCOPED_BUF why = {}, authorization = {};
    SCOPED_JSON *document = json_parse(text, strlen(text), NULL);
    bool ok = discovery_read(&discovery, document, &oidc, &why);
    check(ok == !why.len, "a refusal of the document has a cause");
    if (!ok)
        return false;
    check(!strcmp(discovery.issuer, ISSUER) || !strcmp(discovery.issuer, ISSUER "/"),
          "the document is that of the configured issuer");
    check(*discovery.keys_url, "it names the key set");
    if (*discovery.authorization_url)
        discovery_add_authorization_url(&authorization, &discovery, &oidc);
    const char *const urls[] = {discovery.keys_url, discovery.token_url, discovery.userinfo_url,
                                buf_text(&authorization)};
    for (size_t i = 0; i < countof(urls); i++)
        check(!*urls[i] || (!strncasecmp(urls[i], "https://", strlen("https://")) &&
                            !strpbrk(urls[i], " \t\r\n\"<>#")),
              "a URL has https, and is safe in a header and in a page");
    return true;
}

/* --- The items of --oidc-subject --- */

/* The first line of the text is the item, and the rest is a subject. */
static inline bool check_subject(const char *text)
{
    SCOPED_BUF item = {}, own = {};
    size_t len = strcspn(text, "\n");
    const char *subject = text + len + (text[len] != 0);
    buf_add(&item, text, len);
    const char *policy = oidc_options_policy_for(buf_text(&item), subject);
    if (policy) {
        check(policy - 1 == strrchr(item.data, '='), "the policy follows the last '='");
        check(strpbrk(subject, ",=*") || (policy == item.data + strlen(subject) + 1 &&
                                          !strncmp(item.data, subject, strlen(subject))),
              "a subject that needs no escape matches only itself");
    }
    for (const char *at = subject; *at; at++)
        buf_addf(&own, strchr(",=*", *at) ? "%%%02X" : "%c", *at);
    buf_adds(&own, "=policy");
    const char *own_policy = oidc_options_policy_for(own.data, subject);
    bool has_escape =
        strcasestr(subject, "%2C") || strcasestr(subject, "%3D") || strcasestr(subject, "%2A");
    check(has_escape ? !own_policy : own_policy && !strcmp(own_policy, "policy"),
          "an item matches its subject, but an escape always stands for its character");
    check(!*subject || !oidc_options_policy_for(own.data, subject + 1),
          "the end of a subject does not match");
    return policy != NULL;
}

/* --- The items of --oidc-extra-issuer --- */

static inline bool check_extra_issuers(const char *text)
{
    struct oidc_options options = oidc;
    SCOPED_BUF why = {};
    size_t count = 0;
    options_list_add(&options.extra_issuers, text);
    bool ok = oidc_extra_parse(&options, &why);
    check(ok == !why.len, "a refusal of the issuers has a cause");
    for (const struct oidc_options *extra = options.next; ok && extra; extra = extra->next) {
        check(++count <= OIDC_EXTRA_MAX && *extra->id, "the issuers are few, and have IDs");
        check(oidc_options_allow_url(extra, extra->issuer), "the URL is allowed");
        check(!extra->admin && !extra->policies.count, "no claim grants anything");
        check(!extra->role_policies.count || extra->client_id, "a role has a client");
        for (size_t i = 0; i < extra->subjects.count; i++)
            check(strchr(extra->subjects.items[i], '=') != NULL, "a subject has a policy");
    }
    oidc_extra_free(&options);
    options_list_clear(&options.extra_issuers);
    return ok;
}
