/* The options for OpenID Connect, which larder-master and `larder server` share; see
 * larder-sso(7). */
#pragma once

#include "common/base/options/options.h"

struct buf;

#define OIDC_DISCOVERY      "/.well-known/openid-configuration"
#define OIDC_CALLBACK       "/sign-in/callback"
#define OIDC_MINIO_CALLBACK "/oauth_callback"
#define OIDC_HTTP_RISK                                                                             \
    "the issuer uses plain HTTP, so anyone who can alter that traffic can sign in as anyone"
#define OIDC_ANY_POLICY "*"
/* In --oidc-policies, this lets a value such as "/staff", which is a group's path, name a
 * policy. */
#define OIDC_GROUP_PATHS "/*"
/* In --oidc-subject, a subject has these characters percent-encoded. */
#define OIDC_ESCAPED ",=*"

enum { OIDC_SUBJECT_MAX = 255, OIDC_CLIENT_SECRET_MAX = 4096, OIDC_URL_SIZE = 1024 };

struct oidc_options {
    char *issuer; /* NULL if single sign-on is off. */
    char *client_id, *client_secret_file, *ca, *claim, *admin, *redirect_uri;
    struct option_list audiences, parties, policies, role_policies, subjects, scopes, extra_issuers;
    bool insecure_http, other_address;
    /* oidc_extra_parse() sets these. `id` names an extra issuer in sessions, and is "" for the main
     * issuer. */
    struct oidc_options *next;
    char id[sizeof "0123456789abcdef"];
};

/* Lists the options, with their targets in the struct `to`. The macro ROW makes a row of the
 * caller's table, and HELP joins a help text and a default. */
/* clang-format off */
#define OIDC_OPTIONS(ROW, HELP, to)                                                                \
    ROW("oidc-issuer", OPTION_TEXT, &(to).issuer, "URL",                                           \
        HELP("OpenID Connect issuer for single sign-on; see larder-sso(7)", "none")),              \
    ROW("oidc-client-id", OPTION_TEXT, &(to).client_id, "ID",                                      \
        "the console's client ID, which is also accepted as a token's audience"),                  \
    ROW("oidc-client-secret-file", OPTION_TEXT, &(to).client_secret_file, "FILE",                  \
        HELP("file with the client secret, unless the client is public", "none")),                 \
    ROW("oidc-audience", OPTION_LIST, &(to).audiences, "AUDIENCE,...",                             \
        "further audiences to accept in the tokens of workloads"),                                 \
    ROW("oidc-party", OPTION_LIST, &(to).parties, "CLIENT,...",                                    \
        "accept the tokens of workloads that were issued to this client ('azp'), whatever their"   \
        " audience"),                                                                              \
    ROW("oidc-ca", OPTION_TEXT, &(to).ca, "FILE",                                                  \
        HELP("CA certificates to trust for the issuer", "the system's and the store's")),          \
    ROW("oidc-claim", OPTION_TEXT, &(to).claim, "NAME",                                            \
        HELP("claim whose values name policies", "groups")),                                       \
    ROW("oidc-policies", OPTION_LIST, &(to).policies, "POLICY,...",                                \
        HELP("policies that the claim may name; '*' allows all", "none")),                         \
    ROW("oidc-subject", OPTION_LIST, &(to).subjects, "SUBJECT=POLICY,...",                         \
        "give a policy to the tokens with exactly this subject"),                                  \
    ROW("oidc-role-policies", OPTION_LIST, &(to).role_policies, "POLICY,...",                      \
        HELP("give these policies to everyone who has a token for the client ID", "none")),        \
    ROW("oidc-admin", OPTION_TEXT, &(to).admin, "VALUE",                                           \
        HELP("claim value that gives the admin permission in the console", "none")),               \
    ROW("oidc-extra-issuer", OPTION_LIST, &(to).extra_issuers, "ISSUER",                           \
        "a further issuer for workloads: its URL, then words such as audience=A and "              \
        "subject=SUBJECT=POLICY"),                                                                 \
    ROW("oidc-insecure-http", OPTION_FLAG, &(to).insecure_http, NULL,                              \
        "allow an http:// issuer beyond loopback; anyone who can alter that traffic can then "     \
        "sign in as anyone"),                                                                      \
    ROW("oidc-other-address", OPTION_FLAG, &(to).other_address, NULL,                              \
        "let the issuer name itself by another address than the one at which larder reaches it"),  \
    ROW("oidc-redirect-uri", OPTION_TEXT, &(to).redirect_uri, "URI",                               \
        HELP("the console's redirect URI, as a URL or a path", OIDC_CALLBACK)),                    \
    ROW("oidc-scopes", OPTION_LIST, &(to).scopes, "SCOPE,...",                                     \
        HELP("scopes that the console requests",                                                   \
             "profile, email, and the claim's name if the issuer offers it"))
/* clang-format on */

/* The same options, as elements of an array of struct option_spec. */
#define OIDC_OPTION_SPECS(to) OIDC_OPTIONS(OIDC_SPEC, OIDC_HELP, to)
#define OIDC_SPEC(name, kind, target, argument, help)                                              \
    {name, 0, kind, target, 0, 0, NULL, argument, help}
#define OIDC_HELP(text, value) text " (default: " value ")"

/* Normalizes the options in place, so that an empty text becomes NULL and `issuer` loses
 * OIDC_DISCOVERY. Returns false, and appends the reason to `why`, if they are invalid. It reads no
 * file, and may be called again on its result. */
[[nodiscard]] bool oidc_options_check(struct oidc_options *options, struct buf *why);
/* Checks the files, including those of extra issuers. It fails in the same way. This function
 * blocks. */
[[nodiscard]] bool oidc_options_check_files(const struct oidc_options *options, struct buf *why);
/* Appends the client secret, or nothing for a public client. This function blocks. */
[[nodiscard]] bool oidc_options_read_secret(const struct oidc_options *options, struct buf *secret,
                                            struct buf *why);

/* Returns whether the text is an HTTP or HTTPS URL without a user name or a fragment, and is safe
 * in a header or a log. */
[[nodiscard]] bool oidc_is_url(const char *text);
[[nodiscard]] bool oidc_is_https_url(const char *text);
/* Returns the path of a valid URL, or "". */
const char *oidc_url_path(const char *url);
/* Returns whether a URL of the issuer is valid, and has HTTPS unless the options allow HTTP. */
[[nodiscard]] bool oidc_options_allow_url(const struct oidc_options *options, const char *url);
/* Returns whether a token's `iss` names the issuer whose discovery document has `announced`. */
[[nodiscard]] bool oidc_options_name_issuer(const struct oidc_options *options,
                                            const char *announced, const char *iss);

/* Returns the length of an issuer's URL without a final slash. */
size_t oidc_issuer_length(const char *url);
/* Compares two issuers' URLs, and ignores a final slash. */
[[nodiscard]] bool oidc_is_same_issuer(const char *a, const char *b);
/* Puts the scheme of a valid URL into lower case, and removes OIDC_DISCOVERY. */
void oidc_normalize_issuer(char *url);

const char *oidc_options_claim(const struct oidc_options *options);
/* Returns the policy in an item of `subjects` if the item is for `subject`, and otherwise NULL. */
const char *oidc_options_policy_for(const char *item, const char *subject);
