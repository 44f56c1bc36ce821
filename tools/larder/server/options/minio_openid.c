/*
 * Checks MinIO's variables for OpenID, and translates them into the options of single sign-on. The
 * warnings omit the values, which may be secrets.
 *
 * `is_full` says that the variables have their full meaning. Otherwise they have the limits that
 * minio_openid.h lists for a store without `minio_openid_full`, which release 1.4.0 has created.
 */
#include "tools/larder/server/options/minio_openid.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/web_session.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

#define USE_OPTIONS "replace all the variables with --oidc options; see larder-sso(7)"
#define OPT_IN      "set LARDER_MINIO_OPENID=on, or give --minio-openid"
#define BROWSER_URL "MINIO_BROWSER_REDIRECT_URL"

enum { CONSOLE }; /* The index of the console's provider. */

static char *value_of(const struct minio_openid *openid, size_t provider, const char *setting)
{
    return minio_providers_get(&openid->providers, openid->providers.suffixes[provider], setting);
}

static bool uses_http(const struct minio_openid *openid, size_t provider)
{
    return !oidc_is_https_url(value_of(openid, provider, "CONFIG_URL"));
}

/* --- What larder cannot follow --- */

/* Returns whether a value has a character that would separate or quote the items of an option. */
static bool has_separator(const struct minio_openid *openid, size_t provider)
{
    const char *roles = value_of(openid, provider, "ROLE_POLICY");
    return strpbrk(value_of(openid, provider, "CLIENT_ID"), ",\"'") ||
           strchr(value_of(openid, provider, "CONFIG_URL"), ',') ||
           (roles && strpbrk(roles, "\"'"));
}

/* Returns why larder cannot follow this provider's variables, or NULL if it can. */
static const char *why_invalid(const struct minio_openid *openid, size_t provider, bool is_full)
{
    const char *url = value_of(openid, provider, "CONFIG_URL"),
               *claim = value_of(openid, provider, "CLAIM_NAME"),
               *client = value_of(openid, provider, "CLIENT_ID");
    bool has_role = value_of(openid, provider, "ROLE_POLICY");

    if (!oidc_is_url(url) ||
        (fnmatch("*" OIDC_DISCOVERY, url, 0) != 0 && fnmatch("*" OIDC_DISCOVERY "/", url, 0) != 0))
        return "CONFIG_URL must begin with https:// or http://, and end with " OIDC_DISCOVERY;
    if (!client)
        return "CLIENT_ID is not set. Its name needs the same suffix as that of CONFIG_URL";
    if (is_full && has_separator(openid, provider))
        return "CLIENT_ID or CONFIG_URL contains a comma, or a value contains quotes. Remove them";

    if (has_role && claim && strcmp(claim, "policy") != 0)
        return "a provider has both ROLE_POLICY and CLAIM_NAME, which MinIO refuses too. Remove "
               "one of them";
    if (!has_role && provider != CONSOLE)
        return "only one provider may lack ROLE_POLICY, as on MinIO. Set ENABLE to 'off' for the "
               "others";

    for (size_t i = 0; i < provider; i++)
        if (!strcmp(client, value_of(openid, i, "CLIENT_ID")))
            return "two providers have the same CLIENT_ID, which MinIO refuses too";
    return NULL;
}

/* Returns why none of the variables can apply, or NULL. The result may point into `text`. */
static const char *why_unsupported(const struct minio_openid *openid, bool is_full,
                                   struct buf *text)
{
    size_t count = openid->providers.count;
    if (!count)
        return "no provider has a CONFIG_URL and is enabled";
    if (count > MINIO_PROVIDERS_MAX)
        return "larder supports at most 9 providers";

    for (size_t i = 0; i < count; i++) {
        const char *why = why_invalid(openid, i, is_full);
        const char *suffix = openid->providers.suffixes[i];
        if (why && (*suffix || count > 1))
            buf_addf(text, "the provider of CONFIG_URL%s is invalid: %s", suffix, why);
        if (why)
            return text->len ? text->data : why;
    }

    const char *secret = value_of(openid, CONSOLE, "CLIENT_SECRET"),
               *claim = buf_text(&openid->claim);
    if (secret && strlen(secret) >= OIDC_CLIENT_SECRET_MAX)
        return "CLIENT_SECRET is too long";

    /* Refuse a dot, except in a URL, which larder does not read as a nested claim either. */
    if (strchr(claim, '.') && !strchr(claim, '/'))
        return "the claim's name contains a dot. MinIO reads 'a.b' as one name, but larder reads "
               "it as a nested claim. Rename the claim, or " USE_OPTIONS;

    if (!is_full &&
        (count > 1 || value_of(openid, CONSOLE, "ROLE_POLICY") ||
         fnmatch("https://*" OIDC_DISCOVERY, value_of(openid, CONSOLE, "CONFIG_URL"), 0) != 0))
        return "release 1.4.0 created this store, and left single sign-on off for this CONFIG_URL, "
               "for ROLE_POLICY, or for several providers. To turn it on, " OPT_IN;
    return NULL;
}

/* Returns why a variable has no effect although the providers are supported, or NULL if it has.
 * value_of() returns the variable's own string, so equal pointers identify the variable. */
static const char *why_unused(const struct minio_openid *openid,
                              const struct openid_variable *variable, bool is_full)
{
    static const struct {
        const char *setting;
        bool is_for_console;
    } used[] = {{"CONFIG_URL", false},         {"ENABLE", false},       {"CLIENT_ID", false},
                {"ROLE_POLICY", false},        {"CLIENT_SECRET", true}, {"CLAIM_NAME", true},
                {"CLAIM_PREFIX", true},        {"SCOPES", true},        {"REDIRECT_URI", true},
                {"REDIRECT_URI_DYNAMIC", true}};
    static const char *const unused[][2] = {
        {"CLAIM_USERINFO*", "the console asks the userinfo endpoint whenever the claim is missing"},
        {"CLIENT_SECRET_FILE*", "MinIO has no such variable. Set CLIENT_SECRET, or " USE_OPTIONS},
        {"VENDOR*", "larder does NOT end the session of a user whom Keycloak has disabled. Use "
                    "'larder key end-sessions'"}};

    if (!is_full && fnmatch("REDIRECT_URI*", variable->name, 0) == 0)
        return "a store of release 1.4.0 keeps the redirect URI " OIDC_CALLBACK;
    if (variable->value == value_of(openid, CONSOLE, "REDIRECT_URI") &&
        !oidc_is_url(variable->value))
        return "it must begin with https:// or http://, and have no quotes";

    for (size_t provider = 0; provider < openid->providers.count; provider++)
        for (size_t i = 0; i < countof(used); i++)
            if (value_of(openid, provider, used[i].setting) == variable->value)
                return provider != CONSOLE && used[i].is_for_console
                           ? "the console has only one provider, and this one serves only workloads"
                           : NULL;

    for (size_t i = 0; i < countof(unused); i++)
        if (fnmatch(unused[i][0], variable->name, 0) == 0)
            return unused[i][1];
    return "larder has no such setting for an enabled provider";
}

/* --- Translating the variables --- */

static void add_role_policies(struct option_list *list, const char *names)
{
    struct option_list originals = {};
    char alias[POLICY_ALIAS_SIZE];
    options_list_add(&originals, names ? names : "");
    for (size_t i = 0; i < originals.count; i++)
        options_list_add(list, web_session_policy_name(originals.items[i], alias));
    options_list_clear(&originals);
}

/* Adds a provider other than the console's as an item of --oidc-extra-issuer. */
static void add_extra_issuer(struct minio_openid *openid, size_t provider, const char *ca)
{
    const char *client = value_of(openid, provider, "CLIENT_ID");
    struct option_list policies = {};
    SCOPED_BUF item = {};

    buf_addf(&item, "%s client-id=\"%s\" audience=\"%s\" party=\"%s\" other-address%s",
             value_of(openid, provider, "CONFIG_URL"), client, client, client,
             uses_http(openid, provider) ? " insecure-http" : "");
    if (ca && *ca)
        buf_addf(&item, " ca=\"%s\"", ca);

    add_role_policies(&policies, value_of(openid, provider, "ROLE_POLICY"));
    for (size_t i = 0; i < policies.count; i++)
        buf_addf(&item, " role-policies=%s", policies.items[i]);
    options_list_clear(&policies);
    options_list_add(&openid->extra_issuers, item.data);
}

/*
 * Sets `openid->redirect_uri` to REDIRECT_URI, or else to the callback below BROWSER_URL, or else
 * to the callback's bare path. A dynamic or invalid URI also gives that path.
 */
static void find_redirect_uri(struct minio_openid *openid)
{
    const char *uri = value_of(openid, CONSOLE, "REDIRECT_URI"), *console = getenv(BROWSER_URL);
    if (variables_switch(value_of(openid, CONSOLE, "REDIRECT_URI_DYNAMIC")) == OPTION_ON ||
        (uri && !oidc_is_url(uri)))
        uri = OIDC_MINIO_CALLBACK;

    if (!uri && console && oidc_is_url(console)) {
        buf_add(&openid->redirect_uri, console, oidc_issuer_length(console));
        (void)unsetenv(BROWSER_URL);
    }

    buf_adds(&openid->redirect_uri, uri ? uri : OIDC_MINIO_CALLBACK);
}

static void add_all(struct option_list *to, const struct option_list *from)
{
    for (size_t i = 0; i < from->count; i++)
        options_list_add(to, from->items[i]);
}

/* Fills in the values of the options. It stops early if the variables are unsupported, which
 * minio_openid_apply() reports later. */
static void translate(struct minio_openid *openid, const struct oidc_options *typed)
{
    const char *prefix = value_of(openid, CONSOLE, "CLAIM_PREFIX"),
               *name = value_of(openid, CONSOLE, "CLAIM_NAME"),
               *scopes = value_of(openid, CONSOLE, "SCOPES"),
               *client = value_of(openid, CONSOLE, "CLIENT_ID");

    /* With a role, only --oidc-admin reads the claim. */
    const char *usual = value_of(openid, CONSOLE, "ROLE_POLICY") ? "groups" : "policy";
    buf_addf(&openid->claim, "%s%s", prefix ? prefix : "", name ? name : usual);
    options_list_add(&openid->scopes, scopes ? scopes : "");

    SCOPED_BUF text = {};
    if (why_unsupported(openid, true, &text))
        return;

    for (size_t i = CONSOLE + 1; i < openid->providers.count; i++)
        add_extra_issuer(openid, i, typed->ca);
    add_all(&openid->extra_issuers, &typed->extra_issuers);

    options_list_add(&openid->audiences, client);
    options_list_add(&openid->parties, client);
    add_all(&openid->parties, &typed->parties);
    add_role_policies(&openid->role_policies, value_of(openid, CONSOLE, "ROLE_POLICY"));
    find_redirect_uri(openid);
}

void minio_openid_take(struct minio_openid *openid, const struct oidc_options *typed)
{
    minio_providers_take(&openid->providers);
    if (openid->providers.count)
        translate(openid, typed);
}

/* --- Applying them --- */

static void digest_issuer(const struct minio_openid *openid, size_t provider,
                          char hex[IDENTITY_SIZE + 1])
{
    const char *url = value_of(openid, provider, "CONFIG_URL");
    unsigned char digest[SHA256_SIZE] = {};
    (void)crypto_digest(CRYPTO_SHA256, url, oidc_issuer_length(url), digest);
    hex_encode(hex, digest, IDENTITY_SIZE / 2);
}

/* Records the console's provider as the main issuer, and returns NULL. Only the main issuer's users
 * have the names "oidc:SUBJECT" and `jwt:` claims, so a provider that was merely added must not
 * take that place. If the former main issuer is still among the providers, this therefore records
 * nothing, and returns the reason. */
static const char *keep_main_issuer(const struct minio_openid *openid, struct membership *members)
{
    char first[IDENTITY_SIZE + 1], other[IDENTITY_SIZE + 1];
    digest_issuer(openid, CONSOLE, first);
    bool has_changed = *members->minio_issuer && strcmp(first, members->minio_issuer) != 0;

    for (size_t i = CONSOLE + 1; has_changed && i < openid->providers.count; i++) {
        digest_issuer(openid, i, other);
        if (!strcmp(other, members->minio_issuer))
            return "another provider would become the main issuer, and its users would get the "
                   "names and home folders of "
                   "the present issuer's users. Give that provider a ROLE_POLICY and no "
                   "CLIENT_SECRET, and a later name. If you do want the "
                   "change, start once with ENABLE=off for the present provider";
    }

    if (has_changed)
        output_error("the main issuer in MinIO's variables has changed. Its users now get what "
                     "policies and ACLs give to "
                     "equal subjects and user names of the former issuer, so review those");

    memcpy(members->minio_issuer, first, sizeof first);
    return NULL;
}

static void set_options(struct oidc_options *oidc, const struct minio_openid *openid, bool is_full)
{
    static char any_policy[] = OIDC_ANY_POLICY, paths[] = OIDC_GROUP_PATHS,
                *policies[] = {any_policy, paths};

    oidc->issuer = value_of(openid, CONSOLE, "CONFIG_URL");
    oidc->client_id = value_of(openid, CONSOLE, "CLIENT_ID");
    oidc->claim = openid->claim.data;
    oidc->scopes = openid->scopes;

    /*
     * Without a role, the claim may name any policy. Only the full meaning also lets a group's path
     * name one.
     */
    if (!value_of(openid, CONSOLE, "ROLE_POLICY"))
        oidc->policies = (struct option_list){policies, is_full ? 2 : 1};

    if (!is_full)
        return;

    oidc->audiences = openid->audiences;
    oidc->parties = openid->parties;
    oidc->role_policies = openid->role_policies;
    oidc->extra_issuers = openid->extra_issuers;
    oidc->insecure_http |= uses_http(openid, CONSOLE);
    oidc->other_address = true;
    if (!oidc->redirect_uri)
        oidc->redirect_uri = openid->redirect_uri.data;
}

static bool disables_provider(const struct openid_variable *variable)
{
    return (!strcmp(variable->name, "ENABLE") || text_after_prefix(variable->name, "ENABLE_")) &&
           variables_switch(variable->value) == OPTION_OFF;
}

bool minio_openid_apply(struct machine *machine)
{
    const struct minio_openid *openid = &machine->options->minio_openid;
    const struct minio_providers *providers = &openid->providers;
    struct membership *members = machine->members;
    struct sso_options *sso = &machine->sso;

    /* The creation of the store decides whether it follows the variables. */
    if (machine->is_new && !machine->token.store[0])
        members->minio_openid = members->minio_openid_full =
            members->secured && (members->minio_root || providers->variable_count);

    bool is_full = setting_is_on(machine, "minio-openid");
    SCOPED_BUF text = {}, conflict = {};
    const char *why = why_unsupported(openid, is_full, &text);
    if (sso->overriding) {
        buf_addf(&conflict,
                 "--%s cannot be combined with the variables. Remove it, or " USE_OPTIONS,
                 sso->overriding);
        why = buf_text(&conflict);
    } else if (!members->minio_openid && !is_full)
        why = "the store was created before release 1.4.0, or without access keys or these "
              "variables. To use them, " OPT_IN;
    else if (sso->in_config)
        why = "--master-config has an oidc- line or is a pipe. Give a regular file without such "
              "lines, or " USE_OPTIONS;
    else if (!why)
        why = keep_main_issuer(openid, members);

    for (size_t i = 0; i < providers->variable_count; i++) {
        const char *reason = why ? why : why_unused(openid, &providers->variables[i], is_full);
        if (reason && !disables_provider(&providers->variables[i]))
            output_error(MINIO_OPENID "%s is ignored, because %s", providers->variables[i].name,
                         reason);
    }

    if (why)
        return false;
    set_options(&sso->oidc, openid, is_full);
    sso->client_secret = value_of(openid, CONSOLE, "CLIENT_SECRET");
    return true;
}

void minio_openid_report(const struct machine *machine)
{
    const struct minio_openid *openid = &machine->options->minio_openid;
    for (size_t i = 0; i < openid->providers.count; i++) {
        const char *policies = value_of(openid, i, "ROLE_POLICY");
        if (policies)
            output_error(
                "MinIO's variables set up single sign-on%s, and EVERY token for the client "
                "'%s' gets the policies '%s'",
                i == CONSOLE ? "" : " for workloads only", value_of(openid, i, "CLIENT_ID"),
                policies);
        else
            output_error(
                "MinIO's variables set up single sign-on, and the claim '%s' may name any policy",
                openid->claim.data);
    }

    if (!setting_is_on(machine, "minio-openid"))
        output_error(
            "release 1.4.0 created this store, so it still refuses some tokens that MinIO "
            "accepts, such as Keycloak's access tokens. To accept them, and to use MinIO's "
            "redirect URI instead of " OIDC_CALLBACK ", " OPT_IN);
}

void minio_openid_free(struct minio_openid *openid)
{
    struct option_list *lists[] = {&openid->audiences,     &openid->parties,
                                   &openid->role_policies, &openid->scopes,
                                   &openid->extra_issuers, NULL};
    for (size_t i = 0; lists[i]; i++)
        options_list_clear(lists[i]);
    buf_free(&openid->claim);
    buf_free(&openid->redirect_uri);
    minio_providers_free(&openid->providers);
}
