/* Validates an issuer's discovery document, and builds the URLs that depend on it. */
#include "master/oidc/discovery.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"

void discovery_add_url(struct buf *url, const struct oidc_options *options)
{
    buf_add(url, options->issuer, oidc_issuer_length(options->issuer));
    buf_adds(url, OIDC_DISCOVERY);
}

/* Copies the URL in the member `name`. Returns false, and explains that in `why`, if the options do
 * not allow the URL, or if a required one is missing. */
static bool read_url(char to[OIDC_URL_SIZE], const struct json *document, const char *name,
                     bool is_required, const struct oidc_options *options, struct buf *why)
{
    if (json_copy_text(document, name, to, OIDC_URL_SIZE) &&
        (*to ? oidc_options_allow_url(options, to) : !is_required))
        return true;

    buf_addf(why, "its discovery document has no https:// URL in '%s'", name);
    return false;
}

/* The issuer in the document may differ from --oidc-issuer by a final slash, because the document
 * has the same URL in both cases. */
bool discovery_read(struct discovery *discovery, const struct json *document,
                    const struct oidc_options *options, struct buf *why)
{
    const struct json *methods = json_member(document, "token_endpoint_auth_methods_supported");
    *discovery =
        (struct discovery){.posts_secret = json_has_text(methods, "client_secret_post") &&
                                           !json_has_text(methods, "client_secret_basic"),
                           .offers_claim = json_has_text(json_member(document, "scopes_supported"),
                                                         oidc_options_claim(options))};

    if (!read_url(discovery->issuer, document, "issuer", true, options, why))
        return false;
    if (!options->other_address && !oidc_is_same_issuer(discovery->issuer, options->issuer)) {
        buf_addf(why,
                 "its discovery document names the issuer %s, which differs from --oidc-issuer. If "
                 "both are the same server, add --oidc-other-address",
                 discovery->issuer);
        return false;
    }

    if (!read_url(discovery->keys_url, document, "jwks_uri", true, options, why))
        return false;

    /* Only the console, which has a client ID, needs the other endpoints. */
    if (!options->client_id)
        return true;
    return read_url(discovery->authorization_url, document, "authorization_endpoint", false,
                    options, why) &&
           read_url(discovery->token_url, document, "token_endpoint", false, options, why) &&
           read_url(discovery->userinfo_url, document, "userinfo_endpoint", false, options, why);
}

void discovery_add_authorization_url(struct buf *url, const struct discovery *discovery,
                                     const struct oidc_options *options)
{
    const char *claim = oidc_options_claim(options);
    SCOPED_BUF scopes = {};

    /* Without --oidc-scopes, request the usual scopes, and the one with the claim's name if the
     * issuer offers it. */
    buf_adds(&scopes, options->scopes.count ? "openid" : "openid profile email");
    if (!options->scopes.count && discovery->offers_claim && strcmp(claim, "email") != 0)
        buf_addf(&scopes, " %s", claim);
    for (size_t i = 0; i < options->scopes.count; i++)
        if (strcmp(options->scopes.items[i], "openid") != 0)
            buf_addf(&scopes, " %s", options->scopes.items[i]);

    buf_adds(url, discovery->authorization_url);
    url_put_text(url, "response_type", "code");
    url_put_text(url, "client_id", options->client_id);
    url_put_text(url, "scope", buf_text(&scopes));
}
