/* Reads and clears the environment of `larder server`. */
#include "tools/larder/server/variables.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "tools/larder/server/etcd_program.h"
#include "tools/larder/terminal/output.h"

const char *const variable_names[VARIABLES] = {
    [LARDER_ROOT_USER] = "LARDER_ROOT_USER",
    [LARDER_ROOT_USER_FILE] = "LARDER_ROOT_USER_FILE",
    [LARDER_ROOT_PASSWORD] = "LARDER_ROOT_PASSWORD",
    [LARDER_ROOT_PASSWORD_FILE] = "LARDER_ROOT_PASSWORD_FILE",
    [LARDER_BUCKETS] = "LARDER_BUCKETS",
    [MINIO_ROOT_USER] = "MINIO_ROOT_USER",
    [MINIO_ROOT_USER_FILE] = "MINIO_ROOT_USER_FILE",
    [MINIO_ROOT_PASSWORD] = "MINIO_ROOT_PASSWORD",
    [MINIO_ROOT_PASSWORD_FILE] = "MINIO_ROOT_PASSWORD_FILE",
    [MINIO_ACCESS_KEY] = "MINIO_ACCESS_KEY",
    [MINIO_SECRET_KEY] = "MINIO_SECRET_KEY",
    [MINIO_DEFAULT_BUCKETS] = "MINIO_DEFAULT_BUCKETS",
};

/* These variables are meant for commands that the user types. They must not redirect the programs
 * that run here, or lend them an access key. */
static void clear_client_variables(void)
{
    static const char *const names[] = {
        "LARDER_MASTER", "LARDER_STORE",      "LARDER_TLS_CA",     "LARDER_CREDENTIALS",
        "LARDER_PROXY",  "LARDER_ACCESS_KEY", "LARDER_SECRET_KEY", "LARDER_SECRET_FILE"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)unsetenv(names[i]);
    (void)setenv("LARDER_CONFIG_DIR", "", 1);
}

static bool take(const char *name, char **value)
{
    const char *raw = getenv(name);
    char *copy = strdup(raw ? raw : "");
    const char *trimmed = copy ? text_trim(copy) : "";
    bool ok = copy && (!*trimmed || (*value = strdup(trimmed)));
    free(copy);
    (void)unsetenv(name);
    return ok;
}

static void report_ignored(char *const values[VARIABLES])
{
    static const char *const replacements[VARIABLES] = {
        [MINIO_ACCESS_KEY] = "LARDER_ROOT_USER",
        [MINIO_SECRET_KEY] = "LARDER_ROOT_PASSWORD",
        [MINIO_DEFAULT_BUCKETS] = "LARDER_BUCKETS",
    };
    for (enum variable i = 0; i < VARIABLES; i++)
        if (values[i] && replacements[i])
            output_error("%s is ignored; use %s", variable_names[i], replacements[i]);
}

bool variables_take(char *values[VARIABLES])
{
    clear_client_variables();
    etcd_program_clear_environment();
    for (enum variable i = 0; i < VARIABLES; i++)
        if (!take(variable_names[i], &values[i])) {
            output_error("out of memory");
            return false;
        }
    report_ignored(values);
    return true;
}

void variables_free(char *values[VARIABLES])
{
    for (enum variable i = 0; i < VARIABLES; i++)
        free(values[i]);
}
