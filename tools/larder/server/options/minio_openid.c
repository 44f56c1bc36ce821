/* See minio_openid.h. The warnings omit the values, which may be secrets. */
#include "tools/larder/server/options/minio_openid.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/oidc_options.h"
#include "common/base/text.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/terminal/output.h"

#define USE_OPTIONS ". Use the --oidc options instead; see larder-sso(7)"

bool minio_openid_take(struct buf *variables)
{
    for (char **entry = environ; *entry;) {
        if (fnmatch(MINIO_OPENID "*=*", *entry, 0) != 0) {
            entry++;
            continue;
        }
        char *name = strdup(*entry), *value = name;
        if (name && strsep(&value, "=") && *(value = text_trim(value))) {
            buf_add(variables, name + strlen(MINIO_OPENID),
                    strlen(name + strlen(MINIO_OPENID)) + 1);
            buf_add(variables, value, strlen(value) + 1);
        }
        bool ok = name && buf_ok(variables) && !unsetenv(name);
        free(name);
        if (!ok) {
            output_error("out of memory");
            return false;
        }
        entry = environ; /* unsetenv() has changed the array. */
    }
    return true;
}

/* --- Finding the provider --- */

struct provider {
    const struct buf *variables;
    const char *suffix; /* The "_NAME" that its variables end with, or "". */
};

static const char *after(const char *text)
{
    return text + strlen(text) + 1;
}

/* Returns the name of the variable that follows `name`, or of the first if that is NULL. */
static const char *next_name(const struct buf *variables, const char *name)
{
    size_t at = name ? (size_t)(after(after(name)) - variables->data) : 0;
    return at < variables->len ? variables->data + at : NULL;
}

static bool is_setting(const struct provider *provider, const char *name, const char *setting)
{
    size_t len = strlen(setting);
    return strncmp(name, setting, len) == 0 && strcmp(name + len, provider->suffix) == 0;
}

static const char *value_of(const struct provider *provider, const char *setting)
{
    for (const char *name = NULL; (name = next_name(provider->variables, name));)
        if (is_setting(provider, name, setting))
            return after(name);
    return NULL;
}

/* Returns the number of enabled providers, and sets `found` to one of them. */
static size_t find_providers(const struct buf *variables, struct provider *found)
{
    size_t count = 0;
    for (const char *name = NULL; (name = next_name(variables, name));) {
        if (strcmp(name, "CONFIG_URL") != 0 && fnmatch("CONFIG_URL_?*", name, 0) != 0)
            continue;
        const struct provider provider = {variables, name + strlen("CONFIG_URL")};
        const char *enable = value_of(&provider, "ENABLE");
        if (!enable || text_is_one_of("on|true|t|1|enabled", enable)) {
            *found = provider;
            count++;
        }
    }
    return count;
}

/* --- Applying its variables --- */

static const char *why_unsupported(const struct provider *provider, const char *claim)
{
    const char *url = value_of(provider, "CONFIG_URL");
    const char *secret = value_of(provider, "CLIENT_SECRET");
    if (value_of(provider, "ROLE_POLICY"))
        return "ROLE_POLICY is set, and larder gives no policy to every user of an issuer. Remove "
               "it and name the policies in a claim, or see larder-sso(7) for --oidc-subject";
    if (fnmatch("https://*" OIDC_DISCOVERY, url, 0) != 0)
        return "CONFIG_URL must begin with https:// and end with " OIDC_DISCOVERY;
    if (!value_of(provider, "CLIENT_ID"))
        return "CLIENT_ID is not set";
    if (secret && strlen(secret) >= OIDC_CLIENT_SECRET_MAX)
        return "CLIENT_SECRET is too long";
    /* MinIO takes a dot literally. A name with a slash is a URL, and so no path. */
    if (claim && strchr(claim, '.') && !strchr(claim, '/'))
        return "the claim's name has a dot, with which larder, unlike MinIO, finds a nested claim. "
               "If you want that, give --oidc-claim and --oidc-policies";
    return NULL;
}

/* Returns NULL if the variable of a supported provider applies. */
static const char *why_unused(const struct provider *provider, const struct sso_options *sso,
                              const char *name)
{
    static const char *const used[][2] = {
        {"CONFIG_URL", "oidc-issuer"},   {"ENABLE", "oidc-issuer"},
        {"CLIENT_ID", "oidc-client-id"}, {"CLIENT_SECRET", "oidc-client-secret-file"},
        {"CLAIM_NAME", "oidc-claim"},    {"CLAIM_PREFIX", "oidc-claim"},
        {"SCOPES", "oidc-scopes"}};
    static const char *const unused[][2] = {
        {"REDIRECT_URI*", "the redirect URI is always the console's address and /sign-in/callback"},
        {"CLAIM_USERINFO*", "the console asks the userinfo endpoint whenever the claim is missing"},
        {"CLIENT_SECRET_FILE*", "MinIO has no such variable. Use --oidc-client-secret-file"},
        {"VENDOR*", "larder does NOT end the session of a user whom Keycloak has disabled. Use "
                    "'larder key end-sessions'"}};
    for (size_t i = 0; i < sizeof used / sizeof *used; i++)
        if (is_setting(provider, name, used[i][0]))
            return sso_options_get(sso, used[i][1]) ? "an --oidc option overrides it" : NULL;
    for (size_t i = 0; i < sizeof unused / sizeof *unused; i++)
        if (fnmatch(unused[i][0], name, 0) == 0)
            return unused[i][1];
    return "larder has no such setting for the enabled provider";
}

/* Only the claim that MinIO reads may name any policy, so --oidc-claim does not get that right. */
static bool set_options(const struct provider *provider, const char *claim, struct sso_options *sso)
{
    output_error("MinIO's variables set up single sign-on. At the provider, replace MinIO's "
                 "redirect URI /oauth_callback with the console's /sign-in/callback");
    if (!sso_options_get(sso, "oidc-client-secret-file"))
        sso->client_secret = value_of(provider, "CLIENT_SECRET");
    return sso_options_default(sso, "oidc-issuer", value_of(provider, "CONFIG_URL")) &&
           sso_options_default(sso, "oidc-client-id", value_of(provider, "CLIENT_ID")) &&
           sso_options_default(sso, "oidc-scopes", value_of(provider, "SCOPES")) &&
           sso_options_default(sso, "oidc-policies", claim ? OIDC_ANY_POLICY : NULL) &&
           sso_options_default(sso, "oidc-claim", claim);
}

bool minio_openid_apply(struct machine *machine, bool config_is_pipe)
{
    struct membership *members = machine->members;
    struct sso_options *sso = &machine->sso;
    const struct buf *variables = &machine->options->minio_openid;
    if (machine->is_new && !machine->token.store[0])
        members->minio_openid = members->secured && (members->minio_root || variables->len);
    struct provider provider = {variables, ""};
    size_t providers = find_providers(variables, &provider);
    const char *prefix = value_of(&provider, "CLAIM_PREFIX");
    const char *claim_name = value_of(&provider, "CLAIM_NAME");
    SCOPED_BUF joined = BUF_INIT;
    buf_addf(&joined, "%s%s", prefix ? prefix : "", claim_name ? claim_name : "policy");
    const char *claim = sso_options_get(sso, "oidc-claim") ? NULL : buf_text(&joined), *why;
    if (sso_options_get(sso, "oidc-issuer"))
        why = "--oidc-issuer is set";
    else if (!members->minio_openid)
        why = "release 1.4.0 or later did not create the store with access keys and MinIO's "
              "variables" USE_OPTIONS;
    else if (config_is_pipe)
        why = "--master-config is a pipe" USE_OPTIONS;
    else if (providers != 1)
        why = providers ? "larder supports only one provider. Set ENABLE to 'off' for the others"
                        : "no provider has a CONFIG_URL and is enabled";
    else
        why = buf_ok(&joined) ? why_unsupported(&provider, claim) : "out of memory";
    for (const char *name = NULL; (name = next_name(variables, name));) {
        const char *reason = why ? why : why_unused(&provider, sso, name);
        if (reason)
            output_error(MINIO_OPENID "%s is ignored, because %s", name, reason);
    }
    return why || set_options(&provider, claim, sso);
}
