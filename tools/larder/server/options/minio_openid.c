/* See minio_openid.h. The warnings omit the values, which may be secrets. */
#include "tools/larder/server/options/minio_openid.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/terminal/output.h"

#define USE_OPTIONS "replace all the variables with --oidc options; see larder-sso(7)"

/* `name`, which lacks MINIO_OPENID, and `value` point into the allocated `entry`. */
struct openid_variable {
    char *entry, *name, *value;
};

/* Returns the enabled provider's variable for a setting such as "CLIENT_ID", or NULL. */
static struct openid_variable *find(const struct minio_openid *openid, const char *setting)
{
    size_t len = strlen(setting);
    for (size_t i = 0; i < openid->count; i++) {
        const char *name = openid->variables[i].name;
        if (!strncmp(name, setting, len) && !strcmp(name + len, openid->suffix))
            return &openid->variables[i];
    }
    return NULL;
}

static char *value_of(const struct minio_openid *openid, const char *setting)
{
    const struct openid_variable *variable = find(openid, setting);
    return variable ? variable->value : NULL;
}

/* Returns the number of enabled providers, and sets `suffix` to that of the last. */
static size_t count_providers(struct minio_openid *openid)
{
    size_t count = 0;
    struct minio_openid candidate = *openid;
    for (size_t i = 0; i < openid->count; i++) {
        const char *name = openid->variables[i].name;
        if (strcmp(name, "CONFIG_URL") != 0 && fnmatch("CONFIG_URL_?*", name, 0) != 0)
            continue;
        candidate.suffix = name + strlen("CONFIG_URL");
        const char *enable = value_of(&candidate, "ENABLE");
        if (!enable || text_is_one_of("on|true|t|1|enabled", enable)) {
            openid->suffix = candidate.suffix;
            count++;
        }
    }
    return count;
}

static const char *why_unsupported(const struct minio_openid *openid, size_t providers)
{
    const char *url = value_of(openid, "CONFIG_URL"), *secret = value_of(openid, "CLIENT_SECRET");
    if (providers != 1 || !url)
        return providers ? "larder supports only one provider. Set ENABLE to 'off' for the others"
                         : "no provider has a CONFIG_URL and is enabled";
    if (find(openid, "ROLE_POLICY"))
        return "ROLE_POLICY is set, and larder gives no policy to every user of an issuer. Remove "
               "it and name the policies in a claim, or " USE_OPTIONS;
    if (fnmatch("https://*" OIDC_DISCOVERY, url, 0) != 0)
        return "CONFIG_URL must begin with https:// and end with " OIDC_DISCOVERY;
    if (!find(openid, "CLIENT_ID"))
        return "CLIENT_ID is not set";
    if (secret && strlen(secret) >= OIDC_CLIENT_SECRET_MAX)
        return "CLIENT_SECRET is too long";
    /* Refuse a dot, except in a URL, which larder does not read as a nested claim either. */
    if (strchr(openid->claim, '.') && !strchr(openid->claim, '/'))
        return "the claim's name contains a dot. MinIO reads 'a.b' as one name, but larder reads "
               "it as a nested claim. Rename the claim, or " USE_OPTIONS;
    return NULL;
}

/* Moves one variable out of the environment. Returns false if memory runs out. */
static bool take(struct minio_openid *openid, const char *text)
{
    struct openid_variable *all = realloc(openid->variables, (openid->count + 1) * sizeof *all);
    if (!all)
        return false;
    openid->variables = all;
    char *entry = strdup(text), *value = entry;
    bool ok = entry && !unsetenv(strsep(&value, "="));
    if (ok && *(value = text_trim(value)))
        all[openid->count++] = (struct openid_variable){entry, entry + strlen(MINIO_OPENID), value};
    else
        free(entry);
    return ok;
}

bool minio_openid_take(struct minio_openid *openid)
{
    bool ok = true;
    for (char **entry = environ; ok && *entry;)
        if (fnmatch(MINIO_OPENID "*=*", *entry, 0) == 0) {
            ok = take(openid, *entry);
            entry = environ; /* Start again, because unsetenv() has changed the array. */
        } else {
            entry++;
        }
    openid->suffix = "";
    size_t providers = count_providers(openid);
    const char *prefix = value_of(openid, "CLAIM_PREFIX"), *name = value_of(openid, "CLAIM_NAME");
    if (!ok || asprintf(&openid->claim, "%s%s", prefix ? prefix : "", name ? name : "policy") < 0) {
        openid->claim = NULL;
        output_error("out of memory");
        return false;
    }
    openid->refusal = why_unsupported(openid, providers);
    return true;
}

/* Returns why a variable has no effect although the provider is supported, or NULL if it has. */
static const char *why_unused(const struct minio_openid *openid, const char *name)
{
    static const char *const used[] = {"CONFIG_URL", "ENABLE",       "CLIENT_ID", "CLIENT_SECRET",
                                       "CLAIM_NAME", "CLAIM_PREFIX", "SCOPES"};
    static const char *const unused[][2] = {
        {"REDIRECT_URI*", "the redirect URI is always the console's address and /sign-in/callback"},
        {"CLAIM_USERINFO*", "the console asks the userinfo endpoint whenever the claim is missing"},
        {"CLIENT_SECRET_FILE*", "MinIO has no such variable. Set CLIENT_SECRET, or " USE_OPTIONS},
        {"VENDOR*", "larder does NOT end the session of a user whom Keycloak has disabled. Use "
                    "'larder key end-sessions'"}};
    for (size_t i = 0; i < sizeof used / sizeof *used; i++) {
        const struct openid_variable *variable = find(openid, used[i]);
        if (variable && variable->name == name)
            return NULL;
    }
    for (size_t i = 0; i < sizeof unused / sizeof *unused; i++)
        if (fnmatch(unused[i][0], name, 0) == 0)
            return unused[i][1];
    return "larder has no such setting for the enabled provider";
}

bool minio_openid_apply(struct machine *machine)
{
    static char any_policy[] = OIDC_ANY_POLICY, *policies[] = {any_policy};
    const struct minio_openid *openid = &machine->options->minio_openid;
    struct membership *members = machine->members;
    struct sso_options *sso = &machine->sso;
    if (machine->is_new && !machine->token.store[0])
        members->minio_openid = members->secured && (members->minio_root || openid->count);
    const char *why = openid->refusal;
    if (sso->excludes_variables)
        why = "an --oidc option other than --oidc-admin and --oidc-ca is set. Remove such options, "
              "or " USE_OPTIONS;
    else if (!members->minio_openid)
        why = "the store was created before release 1.4.0, or without access keys or these "
              "variables. To use single sign-on, " USE_OPTIONS;
    else if (sso->in_config)
        why = "--master-config has an oidc- line or is a pipe. Give a regular file without such "
              "lines, or " USE_OPTIONS;
    for (size_t i = 0; i < openid->count; i++) {
        const char *name = openid->variables[i].name,
                   *reason = why ? why : why_unused(openid, name);
        if (reason)
            output_error(MINIO_OPENID "%s is ignored, because %s", name, reason);
    }
    if (why)
        return false;
    struct openid_variable *scopes = find(openid, "SCOPES");
    sso->oidc.issuer = value_of(openid, "CONFIG_URL");
    sso->oidc.client_id = value_of(openid, "CLIENT_ID");
    sso->oidc.claim = openid->claim;
    sso->oidc.policies = (struct option_list){policies, 1};
    if (scopes)
        sso->oidc.scopes = (struct option_list){&scopes->value, 1}; /* The master splits it. */
    sso->client_secret = value_of(openid, "CLIENT_SECRET");
    return true;
}

void minio_openid_free(struct minio_openid *openid)
{
    for (size_t i = 0; i < openid->count; i++)
        free(openid->variables[i].entry);
    free(openid->variables);
    free(openid->claim);
}
