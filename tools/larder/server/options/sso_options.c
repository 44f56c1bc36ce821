/* See sso_options.h. */
#include "tools/larder/server/options/sso_options.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/text.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

#define ADD_TO_VARIABLES                                                                           \
    "oidc-admin|oidc-ca|oidc-party|oidc-extra-issuer|oidc-redirect-uri|"                           \
    "oidc-insecure-http|oidc-other-address"

void sso_options_note_given(struct sso_options *sso, const struct option_program *program)
{
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(sso->oidc)};
    for (size_t i = 0; i < sizeof specs / sizeof *specs; i++)
        if (options_was_set(program, specs[i].name)) {
            sso->given |= 1U << i;
            if (!sso->overriding && !text_is_one_of(ADD_TO_VARIABLES, specs[i].name))
                sso->overriding = specs[i].name;
        }
}

/* Sets `found` if the file has an option for single sign-on, or is a pipe, which only the master
 * may read. It parses lists as text, so that it also finds an empty list. */
static bool scan_config(const char *path, bool *found)
{
    struct stat info;
    SCOPED_BUF text = BUF_INIT;
    bool exists = path && !stat(path, &info);
    *found = exists && S_ISFIFO(info.st_mode);
    if (!exists || !S_ISREG(info.st_mode) || durable_read(AT_FDCWD, path, &text))
        return true; /* The master reports a file that cannot be read. */
    struct oidc_options unused;
    struct option_spec specs[] = {OIDC_OPTION_SPECS(unused)};
    const struct option_program program = {
        .name = "larder server", .options = specs, .count = sizeof specs / sizeof *specs};
    char *last = NULL;
    enum option_switch flag = OPTION_UNSET;
    for (size_t i = 0; i < program.count; i++)
        specs[i] =
            specs[i].kind == OPTION_FLAG
                ? (struct option_spec){specs[i].name, .kind = OPTION_SWITCH, .target = &flag}
                : (struct option_spec){specs[i].name, .kind = OPTION_TEXT, .target = (void *)&last};
    bool ok = options_config_subset(&program, buf_text(&text), text.len, path);
    *found = last || flag != OPTION_UNSET;
    free(last);
    return ok;
}

/* Normalizes and checks the options. An error message begins with `context`. */
static bool check(const struct machine *machine, struct oidc_options *oidc, const char *context)
{
    SCOPED_BUF why = BUF_INIT;
    bool ok = oidc_options_check(oidc, &why) && oidc_extra_parse(oidc, &why) &&
              oidc_options_check_files(oidc, &why);
    oidc_extra_free(oidc);
    if (ok) {
        if (!oidc->issuer || machine->members->secured || machine->token.store[0] ||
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
    struct sso_options *typed = machine->options->sso, *sso = &machine->sso;
    bool in_config;
    if (!scan_config(machine->options->master_config, &in_config) ||
        (!in_config && !check(machine, &typed->oidc, "")))
        return false;
    *sso = *typed;
    sso->in_config = in_config;
    if (!minio_openid_apply(machine)) {
        if (!in_config && !sso->oidc.issuer && sso->oidc.extra_issuers.count)
            output_error("--oidc-extra-issuer is ignored, because single sign-on is off. Give the "
                         "first issuer in --oidc-issuer");
        /* Pass nothing without an issuer, so that a master of an earlier release still starts. */
        if (!in_config && !sso->oidc.issuer)
            *sso = (struct sso_options){0};
        return true;
    }
    if (!check(machine, &sso->oidc, typed->given ? "" : MINIO_OPENID "* is ignored: ")) {
        *sso = (struct sso_options){0};
        return !typed->given;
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
    SCOPED_BUF content = BUF_INIT;
    buf_addf(&content, "%s\n", machine->sso.client_secret);
    return files_write(home, MINIO_CLIENT_SECRET_FILE, &content, FILE_PRIVATE);
}

void sso_options_format(const struct option_spec *option, struct buf *value)
{
    const struct option_list *list = option->kind == OPTION_LIST ? option->target : NULL;
    for (size_t n = 0; list && n < list->count; n++)
        buf_addf(value, "%s%s", n ? "," : "", list->items[n]);
    if (option->kind == OPTION_FLAG && *(bool *)option->target)
        buf_adds(value, "true");
    if (option->kind == OPTION_TEXT && *(char **)option->target)
        buf_adds(value, *(char **)option->target);
}

/* An option that was given empty is passed too, so that it overrides --master-config. */
void sso_options_add(const struct machine *machine, struct child *master)
{
    struct sso_options sso = machine->sso;
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(sso.oidc)};
    for (size_t i = 0; i < sizeof specs / sizeof *specs; i++) {
        SCOPED_BUF value = BUF_INIT;
        sso_options_format(&specs[i], &value);
        if (!value.len && (sso.given & 1U << i) && specs[i].kind == OPTION_FLAG)
            buf_adds(&value, "false");
        if (value.len || (sso.given & 1U << i))
            child_add(master, "--%s=%s", specs[i].name, buf_text(&value));
        master->arguments.failed |= !buf_ok(&value);
    }
    if (sso.client_secret)
        child_add(master, "--oidc-client-secret-file=%s/" MINIO_CLIENT_SECRET_FILE,
                  secrets_home(machine)->path);
}
