/* See sso_options.h. */
#include "tools/larder/server/options/sso_options.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/access/oidc_options.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/options/minio_openid.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

#define SECRET_FILE "minio-client-secret"

static struct oidc_options parsed; /* This is empty between calls. */
static const struct option_spec specs[] = {OIDC_OPTION_SPECS(parsed)};
enum { COUNT = sizeof specs / sizeof *specs };
static_assert((int)COUNT <= SSO_OPTIONS_MAX, "struct sso_options is too small");
static const struct option_program table = {
    .name = "larder server", .options = specs, .count = COUNT};

/* Returns COUNT for any other option. */
static size_t index_of(const char *name)
{
    size_t i = 0;
    while (i < COUNT && strcmp(specs[i].name, name) != 0)
        i++;
    return i;
}

const char *sso_options_get(const struct sso_options *sso, const char *name)
{
    return sso->values[index_of(name)];
}

bool sso_options_default(struct sso_options *sso, const char *name, const char *value)
{
    size_t i = index_of(name);
    if (sso->values[i] || !value)
        return true;
    sso->is_passed[i] = (sso->values[i] = strdup(value)) != NULL;
    if (!sso->values[i])
        output_error("out of memory");
    return sso->values[i] != NULL;
}

void sso_options_free(struct sso_options *sso)
{
    for (size_t i = 0; i < COUNT; i++)
        free(sso->values[i]);
    *sso = (struct sso_options){0};
}

/* --- The command line and --master-config --- */

static bool take(struct sso_options *sso, const struct option_spec *spec)
{
    if (spec->kind == OPTION_TEXT)
        return sso_options_default(sso, spec->name, *(char **)spec->target);
    const struct option_list *list = spec->target;
    SCOPED_BUF joined = BUF_INIT;
    for (size_t i = 0; i < list->count; i++)
        buf_addf(&joined, "%s%s", i ? "," : "", list->items[i]);
    if (!buf_ok(&joined))
        output_error("out of memory");
    return buf_ok(&joined) && sso_options_default(sso, spec->name, buf_text(&joined));
}

bool sso_options_take(struct sso_options *sso, const struct option_program *program)
{
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *spec = &program->options[i];
        if (index_of(spec->name) < COUNT && options_was_set(program, spec->name) &&
            !take(sso, spec))
            return false;
    }
    return true;
}

/* Each option is also parsed as text, which alone shows that a list was given an empty value. */
static bool read_config(struct sso_options *config, const char *path)
{
    SCOPED_BUF text = BUF_INIT;
    if (durable_read(AT_FDCWD, path, &text))
        return true; /* The master reports that. */
    bool ok = options_config_subset(&table, buf_text(&text), text.len, path);
    for (size_t i = 0; i < COUNT && ok; i++) {
        char *last = NULL;
        const struct option_spec spec = {specs[i].name, .kind = OPTION_TEXT,
                                         .target = (void *)&last};
        const struct option_program one = {.name = table.name, .options = &spec, .count = 1};
        ok = options_config_subset(&one, buf_text(&text), text.len, path) &&
             (!last || take(config, &specs[i]));
        free(last);
    }
    options_free(&table);
    return ok;
}

/* --- Merging and checking --- */

/* Returns false if memory runs out. */
static bool parse(const struct option_spec *spec, const char *value)
{
    if (spec->kind == OPTION_TEXT)
        return (*(char **)spec->target = strdup(value)) != NULL;
    struct option_list *list = spec->target;
    bool ok = (list->items = (char **)calloc(strlen(value) + 1, sizeof *list->items)) != NULL;
    for (; ok && *(value += strspn(value, ", ")); value += strcspn(value, ","))
        ok = (list->items[list->count++] = strndup(value, strcspn(value, ","))) != NULL;
    return ok;
}

static bool check(const struct machine *machine, struct buf *why)
{
    const struct membership *members = machine->members;
    bool ok = true;
    for (size_t i = 0; i < COUNT && ok; i++)
        ok = !machine->sso.values[i] || parse(&specs[i], machine->sso.values[i]);
    if (!ok)
        buf_adds(why, "out of memory");
    ok = ok && oidc_options_check(&parsed, why) && oidc_options_check_files(&parsed, why);
    if (ok && parsed.issuer && !members->secured && !machine->token.store[0] &&
        !(directories_home(machine) && security_is_requested(machine))) {
        buf_adds(why, "--oidc-issuer needs a store with access keys, but this store is open to "
                      "everyone. Set LARDER_ROOT_USER and LARDER_ROOT_PASSWORD, or give --listen "
                      "0.0.0.0");
        ok = false;
    }
    options_free(&table);
    return ok;
}

/* If --master-config is a pipe, only the master can read it, and so check the options. */
bool sso_options_choose(struct machine *machine)
{
    const struct server_options *options = machine->options;
    struct sso_options *sso = &machine->sso, config = {0};
    struct stat info;
    bool has_config = options->master_config && !stat(options->master_config, &info);
    bool is_pipe = has_config && S_ISFIFO(info.st_mode), has_options = false;
    bool ok = !has_config || !S_ISREG(info.st_mode) || read_config(&config, options->master_config);
    for (size_t i = 0; i < COUNT && ok; i++) {
        const char *typed = options->sso.values[i];
        ok = sso_options_default(sso, specs[i].name, typed ? typed : config.values[i]);
        sso->is_passed[i] = typed != NULL;
        has_options = has_options || sso->values[i];
    }
    bool config_has_issuer = sso_options_get(&config, "oidc-issuer") != NULL;
    sso_options_free(&config);
    if (!ok || !minio_openid_apply(machine, is_pipe))
        return false;
    SCOPED_BUF why = BUF_INIT;
    if (!is_pipe && !check(machine, &why)) {
        output_error("%s%s", has_options ? "" : MINIO_OPENID "* is ignored: ", buf_text(&why));
        sso_options_free(sso);
        return !has_options;
    }
    /* A master of an earlier release does not know the options. */
    const char *issuer = sso_options_get(sso, "oidc-issuer");
    if (!is_pipe && !config_has_issuer && !(issuer && *issuer))
        sso_options_free(sso);
    return true;
}

/* --- Running --- */

bool sso_options_prepare(struct machine *machine)
{
    struct sso_options *sso = &machine->sso;
    const struct disk *home = directories_home(machine);
    if (!sso->client_secret) {
        const char *own = sso_options_get(sso, "oidc-client-secret-file");
        files_remove_generated(home, SECRET_FILE, own ? own : "");
        return true;
    }
    char path[FILE_PATH_SIZE];
    SCOPED_BUF content = BUF_INIT;
    (void)snprintf(path, sizeof path, "%s/" SECRET_FILE, home->path);
    buf_addf(&content, "%s\n", sso->client_secret);
    return files_write(home, SECRET_FILE, &content, FILE_PRIVATE) &&
           sso_options_default(sso, "oidc-client-secret-file", path);
}

void sso_options_add(const struct sso_options *sso, struct child *master)
{
    for (size_t i = 0; i < COUNT; i++)
        if (sso->is_passed[i])
            child_add(master, "--%s=%s", specs[i].name, sso->values[i]);
}
