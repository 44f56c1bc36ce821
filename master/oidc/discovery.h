/* Reads the issuer's discovery document (OpenID Connect Discovery 1.0). */
#pragma once

#include "common/access/oidc_options.h"

struct json;

/* Every URL here has been checked against the options. The three endpoints for the console are ""
 * if the issuer has none, as with Kubernetes. */
struct discovery {
    char issuer[OIDC_URL_SIZE]; /* See oidc_options_name_issuer(). */
    char keys_url[OIDC_URL_SIZE];
    char authorization_url[OIDC_URL_SIZE], token_url[OIDC_URL_SIZE], userinfo_url[OIDC_URL_SIZE];
    bool posts_secret; /* The client secret must be sent in the form, instead of in a header. */
    bool offers_claim; /* There is a scope with the name of the claim. */
};

/* Appends the URL of the document. */
void discovery_add_url(struct buf *url, const struct oidc_options *options);
/* Returns false, and appends the reason to `why`, if the document is not valid for the options. */
[[nodiscard]] bool discovery_read(struct discovery *discovery, const struct json *document,
                                  const struct oidc_options *options, struct buf *why);
/* Appends the authorization endpoint, with the parameters that are equal for every sign-in. */
void discovery_add_authorization_url(struct buf *url, const struct discovery *discovery,
                                     const struct oidc_options *options);
