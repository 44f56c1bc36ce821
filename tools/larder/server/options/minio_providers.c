/* Moves MinIO's variables for OpenID out of the environment, and sorts the enabled providers. */
#include "tools/larder/server/options/minio_providers.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/text.h"

char *minio_providers_get(const struct minio_providers *providers, const char *suffix,
                          const char *setting)
{
    size_t len = strlen(setting);
    for (size_t i = 0; i < providers->variable_count; i++) {
        const char *name = providers->variables[i].name;
        if (!strncmp(name, setting, len) && !strcmp(name + len, suffix))
            return providers->variables[i].value;
    }
    return NULL;
}

/* The provider with the lowest rank becomes the console's. Only that provider can use a claim, so
 * one without ROLE_POLICY comes first. Otherwise, a client secret suggests that a provider is for
 * people. */
static int rank(const struct minio_providers *providers, const char *suffix)
{
    if (!minio_providers_get(providers, suffix, "ROLE_POLICY"))
        return 0;
    return minio_providers_get(providers, suffix, "CLIENT_SECRET") ? 1 : 2;
}

static int by_rank(const void *a, const void *b, void *providers)
{
    const char *first = *(const char *const *)a, *second = *(const char *const *)b;
    int order = rank(providers, first) - rank(providers, second);
    return order ? order : strcmp(first, second);
}

static void find_enabled(struct minio_providers *providers)
{
    size_t kept = 0;
    for (size_t i = 0; i < providers->variable_count; i++) {
        const char *name = providers->variables[i].name;
        if (strcmp(name, "CONFIG_URL") != 0 && fnmatch("CONFIG_URL_?*", name, 0) != 0)
            continue;

        const char *suffix = name + strlen("CONFIG_URL");
        const char *enable = minio_providers_get(providers, suffix, "ENABLE");
        if (enable && !text_is_one_of("on|true|t|1|enabled", enable))
            continue;

        if (providers->count < MINIO_PROVIDERS_MAX)
            providers->suffixes[kept++] = suffix;
        providers->count++;
    }

    qsort_r((void *)providers->suffixes, kept, sizeof *providers->suffixes, by_rank, providers);
}

/* Moves one variable out of the environment. */
static void take(struct minio_providers *providers, const char *text)
{
    char *entry = xstrdup(text), *value = entry;
    (void)unsetenv(strsep(&value, "="));
    value = text_trim(value);
    if (!*value) {
        free(entry);
        return;
    }

    providers->variables = xreallocarray(providers->variables, providers->variable_count + 1,
                                         sizeof *providers->variables);
    providers->variables[providers->variable_count++] =
        (struct openid_variable){entry, entry + strlen(MINIO_OPENID), value};
}

void minio_providers_take(struct minio_providers *providers)
{
    for (char **entry = environ; *entry;) {
        if (fnmatch(MINIO_OPENID "*=*", *entry, 0) == 0) {
            take(providers, *entry);
            entry = environ; /* Start again, because unsetenv() has changed the array. */
        } else {
            entry++;
        }
    }

    find_enabled(providers);
}

void minio_providers_free(struct minio_providers *providers)
{
    for (size_t i = 0; i < providers->variable_count; i++)
        free(providers->variables[i].entry);
    free(providers->variables);
}
