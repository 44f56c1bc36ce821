/* The options for OpenID Connect, which larder-master and `larder server` share; see larder-sso(7).
 */
#ifndef LARDER_COMMON_OIDC_OPTIONS_H
#define LARDER_COMMON_OIDC_OPTIONS_H

#include "common/base/options.h"

struct buf;

#define OIDC_DISCOVERY  "/.well-known/openid-configuration"
#define OIDC_ANY_POLICY "*"
/* In --oidc-subject, a subject has these characters percent-encoded. */
#define OIDC_ESCAPED ",=*"

enum { OIDC_SUBJECT_MAX = 255, OIDC_CLIENT_SECRET_MAX = 4096, OIDC_URL_SIZE = 1024 };

struct oidc_options {
    char *issuer; /* NULL if single sign-on is off. */
    char *client_id, *client_secret_file, *ca, *claim, *admin;
    struct option_list audiences, policies, subjects, scopes;
};

/* The rows of an option table, for the struct `to`. */
/* clang-format off */
#define OIDC_OPTION_SPECS(to)                                                                      \
    {"oidc-issuer", 0, OPTION_TEXT, &(to).issuer, 0, 0, NULL, "URL",                               \
     "OpenID Connect issuer for single sign-on; see larder-sso(7) (default: none)"},               \
    {"oidc-client-id", 0, OPTION_TEXT, &(to).client_id, 0, 0, NULL, "ID",                          \
     "the console's client ID, which is also accepted as a token's audience"},                     \
    {"oidc-client-secret-file", 0, OPTION_TEXT, &(to).client_secret_file, 0, 0, NULL, "FILE",      \
     "file with the client secret (default: the client is public)"},                               \
    {"oidc-audience", 0, OPTION_LIST, &(to).audiences, 0, 0, NULL, "AUDIENCE,...",                 \
     "further audiences to accept in the tokens of workloads"},                                    \
    {"oidc-ca", 0, OPTION_TEXT, &(to).ca, 0, 0, NULL, "FILE",                                      \
     "CA certificates to trust for the issuer (default: the system's and the store's)"},           \
    {"oidc-claim", 0, OPTION_TEXT, &(to).claim, 0, 0, NULL, "NAME",                                \
     "claim whose values name policies (default: groups)"},                                        \
    {"oidc-policies", 0, OPTION_LIST, &(to).policies, 0, 0, NULL, "POLICY,...",                    \
     "policies that the claim may name; '*' allows all (default: none)"},                          \
    {"oidc-subject", 0, OPTION_LIST, &(to).subjects, 0, 0, NULL, "SUBJECT=POLICY,...",             \
     "give a policy to the tokens with exactly this subject"},                                     \
    {"oidc-admin", 0, OPTION_TEXT, &(to).admin, 0, 0, NULL, "VALUE",                               \
     "claim value that gives the admin permission in the console (default: none)"},                \
    {"oidc-scopes", 0, OPTION_LIST, &(to).scopes, 0, 0, NULL, "SCOPE,...",                         \
     "scopes that the console requests (default: profile, email, and the claim's name if the "     \
     "issuer offers it)"}
/* clang-format on */

/* Normalizes the options in place, so that an empty text becomes NULL and `issuer` loses
 * OIDC_DISCOVERY. Returns false, and appends the reason to `why`, if they are invalid. It reads no
 * file, and may be called again on its result. */
bool oidc_options_check(struct oidc_options *options, struct buf *why) MUST_CHECK;
/* Checks that the files are usable. It fails in the same way. This function blocks. */
bool oidc_options_check_files(const struct oidc_options *options, struct buf *why) MUST_CHECK;
/* Appends the client secret, or nothing for a public client. This function blocks. */
bool oidc_options_read_secret(const struct oidc_options *options, struct buf *secret,
                              struct buf *why) MUST_CHECK;

/* Returns whether the text is an https:// URL without a user name or a fragment, and is safe in a
 * header or a log. */
bool oidc_is_https_url(const char *text) MUST_CHECK;

/* Returns the length of an issuer's URL without a final slash. */
size_t oidc_issuer_length(const char *url);

const char *oidc_options_claim(const struct oidc_options *options);
/* Returns the policy in an item of `subjects` if the item is for `subject`, and otherwise NULL. */
const char *oidc_options_policy_for(const char *item, const char *subject);

#endif
