/* Reads and clears the environment of `larder server`. */
#include "tools/larder/server/options/variables.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/terminal/output.h"

const char *const variable_names[VARIABLES] = {
    [LARDER_ROOT_USER] = "LARDER_ROOT_USER",
    [LARDER_ROOT_USER_FILE] = "LARDER_ROOT_USER_FILE",
    [LARDER_ROOT_PASSWORD] = "LARDER_ROOT_PASSWORD",
    [LARDER_ROOT_PASSWORD_FILE] = "LARDER_ROOT_PASSWORD_FILE",
    [LARDER_FORMER_ROOT_PASSWORD] = "LARDER_FORMER_ROOT_PASSWORD",
    [LARDER_FORMER_ROOT_PASSWORD_FILE] = "LARDER_FORMER_ROOT_PASSWORD_FILE",
    [LARDER_API_LINE] = "LARDER_API_LINE",
    [MINIO_ROOT_USER] = "MINIO_ROOT_USER",
    [MINIO_ROOT_USER_FILE] = "MINIO_ROOT_USER_FILE",
    [MINIO_ROOT_PASSWORD] = "MINIO_ROOT_PASSWORD",
    [MINIO_ROOT_PASSWORD_FILE] = "MINIO_ROOT_PASSWORD_FILE",
    [MINIO_KMS_AUTO_ENCRYPTION] = "MINIO_KMS_AUTO_ENCRYPTION",
};

/* Removes the variables that are meant for commands that the user types. They must not point the
 * supervisor's programs at another store, or give them the user's access key. */
static void clear_client_variables(void)
{
    static const char *const names[] = {
        "LARDER_MASTER", "LARDER_STORE",      "LARDER_TLS_CA",     "LARDER_CREDENTIALS",
        "LARDER_PROXY",  "LARDER_ACCESS_KEY", "LARDER_SECRET_KEY", "LARDER_SECRET_FILE"};
    for (size_t i = 0; i < countof(names); i++)
        (void)unsetenv(names[i]);
    (void)setenv("LARDER_CONFIG_DIR", "", 1);
}

/* Moves a variable out of the environment into `*value`, which the caller frees. `*value` stays
 * unchanged if the variable is unset or blank. */
static void take(const char *name, char **value)
{
    const char *raw = getenv(name);
    char *copy = xstrdup(raw ? raw : "");
    const char *trimmed = text_trim(copy);
    if (*trimmed)
        *value = xstrdup(trimmed);

    free(copy);
    (void)unsetenv(name);
}

void variables_take(struct server_options *options)
{
    clear_client_variables();
    etcd_program_clear_environment();

    for (enum variable i = 0; i < VARIABLES; i++)
        take(variable_names[i], &options->variables[i]);

    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        char *value = NULL;
        if (row->variable)
            take(row->variable, &value);
        if (value)
            given_set(&options->environment, row->name, value);
        free(value);
    }
}

/* An invalid value stops the start if it is meant for a server. */
bool variables_apply(struct machine *machine)
{
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        const char *value = given_text(machine->options->environment, row->name);
        if (!value || text_after_prefix(row->variable, "MINIO_"))
            continue;

        if (setting_is_flag(row) && variables_switch(value) == OPTION_UNSET) {
            output_error("%s is not valid. Set it to 'on' or 'off'", row->variable);
            if (row->to)
                return false;
            continue;
        }

        if (setting_is_flag(row))
            value = variables_switch(value) == OPTION_ON ? "true" : "false";
        given_set(&machine->variables, row->name, value);
    }
    return true;
}

static const char *advice_for(const char *name)
{
    static const struct {
        const char *pattern, *advice;
    } known[] = {
        {"MINIO_ACCESS_KEY", "it does NOT protect the store. Use LARDER_ROOT_USER"},
        {"MINIO_SECRET_KEY", "it does NOT protect the store. Use LARDER_ROOT_PASSWORD"},
        {"MINIO_ACCESS_KEY_FILE", "it does NOT protect the store. Use LARDER_ROOT_USER_FILE"},
        {"MINIO_SECRET_KEY_FILE", "it does NOT protect the store. Use LARDER_ROOT_PASSWORD_FILE"},
        {"MINIO_DEFAULT_BUCKETS", "use LARDER_BUCKETS"},
        {"MINIO_*ADDRESS", "the command line sets the addresses"},
        {"MINIO_VOLUMES", "the command line names the directories"},
        {"MINIO_*REGION*", "larder accepts any region"},
        {"MINIO_KMS_*", "larder does NOT encrypt with a KMS. See larder-encryption(7)"},
        {"MINIO_IDENTITY_*",
         "larder supports only access keys and OpenID Connect. See larder-sso(7)"},
        {"MINIO_STORAGE_CLASS_*", "use --erasure; see larder-erasure(7)"},
        {"MINIO_PROMETHEUS_*", "see larder-metrics(7)"},
        {"MINIO_AUDIT_*", "see larder-access-log(7)"},
    };

    for (size_t i = 0; i < countof(known); i++)
        if (fnmatch(known[i].pattern, name, 0) == 0)
            return known[i].advice;
    return "see larder-server(8), 'Variables of MinIO'";
}

/* Collects the names before it removes any, because unsetenv() changes `environ`. The warnings omit
 * the values, which may be secrets. */
void variables_drop_unused(void)
{
    SCOPED_BUF names = {}; /* Each is followed by a NUL. */
    for (char **entry = environ; *entry; entry++) {
        if (fnmatch("MINIO_*=?*", *entry, 0) == 0) {
            buf_add(&names, *entry, strcspn(*entry, "="));
            buf_addc(&names, '\0');
        }
    }

    for (size_t at = 0; at < names.len; at += strlen(names.data + at) + 1) {
        const char *name = names.data + at;
        output_error("%s is ignored; %s", name, advice_for(name));
        (void)unsetenv(name);
    }
}

void variables_free(struct server_options *options)
{
    for (enum variable i = 0; i < VARIABLES; i++)
        free(options->variables[i]);
    given_free(options->environment);
}

enum option_switch variables_switch(const char *value)
{
    static const char quotes[] = "\"'"; /* Compose leaves the quotes in `- NAME="VALUE"`. */
    const char *word = value ? value + strspn(value, quotes) : "";
    size_t len = strlen(word);
    while (len && strchr(quotes, word[len - 1]))
        len--;

    if (text_choice("on|true|t|1|yes|enable|enabled", word, len) >= 0)
        return OPTION_ON;
    if (text_choice("off|false|f|0|no|disable|disabled", word, len) >= 0)
        return OPTION_OFF;
    return OPTION_UNSET;
}
