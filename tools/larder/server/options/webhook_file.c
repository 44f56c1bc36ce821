/* Checks the operator's file of webhook targets, or writes one from MinIO's variables. */
#include "tools/larder/server/options/webhook_file.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/webhook_targets.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

#define NOTIFY  "MINIO_NOTIFY_"
#define WEBHOOK NOTIFY "WEBHOOK_"
#define ON      "on|true|yes|1|enable|enabled"
#define OFF     "off|false|no|0|disable|disabled"

/* --- MinIO's variables --- */

/* Returns the "_TARGET" that follows `base` in a variable's name, "" for MinIO's default target, or
 * NULL if this is another variable. */
static const char *suffix_of(const char *name, const char *base)
{
    const char *suffix = text_after_prefix(name, base);
    return suffix && (!*suffix || *suffix == '_') ? suffix : NULL;
}

/* Returns a variable without surrounding white space, or "" if it is unset. `storage` owns the
 * result. */
static const char *value_of(const char *base, const char *suffix, struct buf *storage)
{
    buf_addf(storage, "%s%s", base, suffix);

    const char *value = getenv(buf_text(storage));
    buf_clear(storage);

    /* The space makes sure that the buffer is allocated even if the value is empty. */
    buf_addf(storage, "%s ", value ? value : "");
    return text_trim(storage->data);
}

static bool is_set(const char *base, const char *suffix)
{
    SCOPED_BUF storage = {};
    return *value_of(base, suffix, &storage) != '\0';
}

/* Adds the target whose variables have this suffix. MinIO's default target gets the name "_". */
static bool add_target(struct webhook_targets *targets, const char *suffix)
{
    struct buf storage[3] = {{}, {}, {}};
    const char *enable = value_of(WEBHOOK "ENABLE", suffix, &storage[0]);
    const char *url = value_of(WEBHOOK "ENDPOINT", suffix, &storage[1]);
    const char *token = value_of(WEBHOOK "AUTH_TOKEN", suffix, &storage[2]);

    const char *why = NULL;
    if (*enable && text_choice(ON "|" OFF, enable, strlen(enable)) < 0)
        why = "its _ENABLE variable must be 'on' or 'off'";
    else if (text_choice(OFF, enable, strlen(enable)) >= 0)
        why = NULL;               /* A target that is turned off is skipped. */
    else if (strstr(token, " #")) /* That would begin a comment in the file. */
        why = "its token cannot have a '#' after a space";
    else
        why = webhook_targets_add(targets, *suffix ? suffix + 1 : "_", url, token);
    if (why)
        output_error(WEBHOOK "ENDPOINT%s: %s", suffix, why);

    for (size_t i = 0; i < countof(storage); i++)
        buf_free(&storage[i]);
    return !why;
}

/* Returns NULL if the variable is used. */
static const char *why_ignored(const char *name, bool has_file)
{
    const char *suffix = suffix_of(name, WEBHOOK "ENDPOINT");
    if (!suffix)
        suffix = suffix_of(name, WEBHOOK "AUTH_TOKEN");
    if (!suffix)
        suffix = suffix_of(name, WEBHOOK "ENABLE");

    if (!text_after_prefix(name, WEBHOOK))
        return "larder sends events only to webhooks";
    if (has_file)
        return "--webhooks names the targets";
    if (suffix)
        return is_set(WEBHOOK "ENDPOINT", suffix) ? NULL : "its target has no _ENDPOINT variable";
    if (text_after_prefix(name, WEBHOOK "QUEUE_"))
        return "larder keeps undelivered events in its index";
    if (text_after_prefix(name, WEBHOOK "CLIENT_"))
        return "larder sends no client certificate to a webhook";
    return "larder reads only a webhook's _ENDPOINT, _AUTH_TOKEN and _ENABLE";
}

/*
 * Warns if the variable is ignored. An _ENDPOINT variable adds its target, which also reads that
 * target's other variables.
 */
static bool read_variable(struct webhook_targets *targets, const char *name, bool has_file)
{
    if (!is_set(name, ""))
        return true;

    const char *ignored = why_ignored(name, has_file);
    if (ignored) {
        output_error("%s is ignored, because %s", name, ignored);
        return true;
    }

    const char *suffix = suffix_of(name, WEBHOOK "ENDPOINT");
    if (!suffix)
        return true;
    return add_target(targets, suffix);
}

static bool take_variables(struct webhook_targets *targets, bool has_file)
{
    SCOPED_BUF names = {}; /* Each is followed by a NUL. */
    for (char **entry = environ; *entry; entry++) {
        if (text_after_prefix(*entry, NOTIFY)) {
            buf_add(&names, *entry, strcspn(*entry, "="));
            buf_addc(&names, '\0');
        }
    }

    bool ok = true;
    for (size_t at = 0; ok && at < names.len; at += strlen(names.data + at) + 1)
        ok = read_variable(targets, names.data + at, has_file);
    for (size_t at = 0; ok && at < names.len; at += strlen(names.data + at) + 1)
        (void)unsetenv(names.data + at);
    return ok;
}

/* --- The file --- */

static bool has_own_file(const struct server_options *options)
{
    return options->webhooks && *options->webhooks;
}

/* A pipe is refused, because it would be empty by the time that the master reads it. */
bool webhook_file_check(const char *path)
{
    struct stat info;
    if (!stat(path, &info) && S_ISFIFO(info.st_mode)) {
        output_error("--webhooks: a pipe can be read only once; give a file");
        return false;
    }

    SCOPED_BUF why = {};
    struct webhook_targets *targets = xcalloc(1, sizeof *targets);
    bool ok = webhook_targets_read(targets, path, &why);
    if (!ok)
        output_error("--webhooks: %s", buf_text(&why));
    free(targets);
    return ok;
}

bool webhook_file_choose(struct server_options *options)
{
    if (has_own_file(options) && strstr(options->webhooks, "://")) {
        output_error("--webhooks takes a file, not a URL. Write a line NAME URL [TOKEN] into it");
        return false;
    }

    struct webhook_targets *targets = xcalloc(1, sizeof *targets);

    bool ok = take_variables(targets, has_own_file(options));
    for (size_t i = 0; i < targets->count; i++)
        buf_addf(&options->minio_webhooks, "%s %s \"%s\"\n", targets->list[i].name,
                 targets->list[i].url, targets->list[i].token);

    free(targets);
    return ok && (!has_own_file(options) || webhook_file_check(options->webhooks));
}

bool webhook_file_prepare(struct machine *machine)
{
    const struct server_options *options = machine->options;
    const struct disk *home = secrets_home(machine);
    if (has_own_file(options) && !files_absolute(options->webhooks, false, machine->webhooks))
        return false;

    if (!options->minio_webhooks.len) {
        files_remove_generated(home, MINIO_WEBHOOKS_FILE, machine->webhooks);
        return true;
    }

    (void)snprintf(machine->webhooks, sizeof machine->webhooks, "%s/" MINIO_WEBHOOKS_FILE,
                   home->path);
    return files_write(home, MINIO_WEBHOOKS_FILE, &options->minio_webhooks, FILE_PRIVATE);
}
