/* Chooses between the --oidc options and MinIO's variables, and checks the result. */
#include "tools/larder/server/options/sso_options.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/text.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/terminal/output.h"

/* These options add to MinIO's variables. Any other option for single sign-on replaces them. */
#define ADD_TO_VARIABLES                                                                           \
    "oidc-admin|oidc-ca|oidc-party|oidc-extra-issuer|oidc-redirect-uri|"                           \
    "oidc-insecure-http|oidc-other-address"

struct option_spec sso_options_find(struct oidc_options *oidc, const char *name)
{
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(*oidc)};
    size_t i = 0;
    while (i + 1 < countof(specs) && strcmp(specs[i].name, name) != 0)
        i++;
    return specs[i];
}

/* Notes where options for single sign-on were given. */
static struct sso_options find_sources(const struct machine *machine)
{
    struct sso_options sso = {.in_config = machine->has_master_pipe};
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        if (!setting_is_sso(row))
            continue;

        bool is_given = given_find(machine->options->given, row->name) != NULL;
        sso.has_options |= is_given;
        sso.in_config |= given_find(machine->master_lines, row->name) != NULL;
        if (is_given && !sso.overriding && !text_is_one_of(ADD_TO_VARIABLES, row->name))
            sso.overriding = row->name;
    }
    return sso;
}

/* Normalizes the options, and checks them and their files. */
static bool check_alone(struct oidc_options *oidc, struct buf *why)
{
    bool ok = oidc_options_check(oidc, why) && oidc_extra_parse(oidc, why) &&
              oidc_options_check_files(oidc, why);
    oidc_extra_free(oidc);
    return ok;
}

bool sso_options_check_lines(const struct buf *text, const char *path)
{
    struct oidc_options oidc = {};
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(oidc)};
    const struct option_program program = {
        .name = "larder", .options = specs, .count = countof(specs)};
    SCOPED_BUF why = {};

    bool ok = options_config_subset(&program, buf_text(text), text->len, path) &&
              check_alone(&oidc, &why);
    if (why.len)
        output_error("%s", buf_text(&why));
    options_free(&program);
    return ok;
}

/* Also checks that the store has access keys. An error message begins with `context`. */
static bool check(const struct machine *machine, struct oidc_options *oidc, const char *context)
{
    SCOPED_BUF why = {};
    if (check_alone(oidc, &why)) {
        bool has_access_keys = machine->members->secured || machine->token.store[0];
        if (!oidc->issuer || has_access_keys ||
            (secrets_home(machine) && security_is_requested(machine)))
            return true;
        buf_adds(&why, "--oidc-issuer needs a store with access keys, but this store is open to "
                       "everyone. Set LARDER_ROOT_USER and LARDER_ROOT_PASSWORD, or give --listen "
                       "0.0.0.0");
    }

    output_error("%s%s", context, buf_text(&why));
    return false;
}

/* If --master-config has some of the options, the master combines and checks them. */
bool sso_options_choose(struct machine *machine)
{
    struct sso_options *sso = &machine->sso;
    *sso = find_sources(machine);
    bool in_config = sso->in_config, has_options = sso->has_options;
    if (!in_config && !check(machine, machine->options->oidc, ""))
        return false;
    sso->oidc = *machine->options->oidc;

    if (!minio_openid_apply(machine)) {
        if (!in_config && !sso->oidc.issuer && sso->oidc.extra_issuers.count)
            output_error("--oidc-extra-issuer is ignored, because single sign-on is off. Give the "
                         "first issuer in --oidc-issuer");
        /* Pass nothing without an issuer. */
        if (!in_config && !sso->oidc.issuer)
            *sso = (struct sso_options){};
        return true;
    }

    /*
     * If the combination is invalid, the start fails only if the operator has given options.
     * Variables alone are ignored with a warning.
     */
    if (!check(machine, &sso->oidc, has_options ? "" : MINIO_OPENID "* is ignored: ")) {
        *sso = (struct sso_options){};
        return !has_options;
    }
    minio_openid_report(machine);
    return true;
}

bool sso_options_prepare(const struct machine *machine)
{
    const struct disk *home = secrets_home(machine);
    const char *own = machine->sso.oidc.client_secret_file;
    if (!machine->sso.client_secret) {
        /* Keep the file if --master-config may name it. */
        if (!machine->sso.in_config)
            files_remove_generated(home, MINIO_CLIENT_SECRET_FILE, own ? own : "");
        return true;
    }

    SCOPED_BUF content = {};
    buf_addf(&content, "%s\n", machine->sso.client_secret);
    return files_write(home, MINIO_CLIENT_SECRET_FILE, &content, FILE_PRIVATE);
}

void sso_options_format(const struct machine *machine, const char *name, struct buf *value)
{
    struct oidc_options oidc = machine->sso.oidc;
    const struct option_spec option = sso_options_find(&oidc, name);

    const struct option_list *list = option.kind == OPTION_LIST ? option.target : NULL;
    for (size_t n = 0; list && n < list->count; n++)
        buf_addf(value, "%s%s", n ? "," : "", list->items[n]);
    if (option.kind == OPTION_FLAG && *(bool *)option.target)
        buf_adds(value, "true");
    if (option.kind == OPTION_TEXT && *(char **)option.target)
        buf_adds(value, *(char **)option.target);
    if (option.target == (void *)&oidc.client_secret_file && machine->sso.client_secret)
        buf_addf(value, "%s/" MINIO_CLIENT_SECRET_FILE, secrets_home(machine)->path);
}
