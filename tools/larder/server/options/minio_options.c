/* Turns MinIO's variables into shared options; see minio_options.h. A value that the master would
 * refuse is ignored with a warning, so that the store still starts. */
#include "tools/larder/server/options/minio_options.h"

#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/format/network/origin.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

#define SEPARATORS ", \t\r\n\"'" /* Compose leaves the quotes in `- NAME="VALUE"`. */

enum { VALUE_MAX = 16 * 1024 };

static const char *normalize_origin(const char *text, char origin[ORIGIN_SIZE])
{
    if (strcmp(text, "*") == 0) {
        memcpy(origin, "*", sizeof "*");
        return NULL;
    }
    if (strpbrk(text, "*?"))
        return "only a bucket's CORS rules can have wildcards in an origin";
    return origin_normalize(text, origin);
}

static const char *normalize_url(const char *text, char url[ORIGIN_SIZE])
{
    const char *why = origin_normalize(text, url);
    if (!why && strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0)
        return "the scheme must be http or https";
    return why;
}

static const struct mapping {
    enum roster_option option;
    const char *replacement; /* What a warning advises instead of the variable. */
    /* Writes the usual spelling of one item. Returns NULL, or why the item is invalid. */
    const char *(*normalize)(const char *text, char normal[ORIGIN_SIZE]);
} mappings[] = {
    {SHARED_CORS, "'cors' in the file of --config", normalize_origin},
    {SHARED_S3_DOMAIN, "'s3-domain' in the file of --config", origin_domain},
    {SHARED_S3_URL, "--s3-url", normalize_url},
};
enum { MAPPINGS = countof(mappings) };

static const struct setting_spec *setting_of(const struct mapping *mapping)
{
    return settings_find(roster_option_names[mapping->option]);
}

/* Appends the usable items of `list`, separated by commas. */
static void add_items(const struct mapping *mapping, const char *list, struct buf *out)
{
    for (list += strspn(list, SEPARATORS); *list; list += strspn(list, SEPARATORS)) {
        char item[ORIGIN_SIZE], normal[ORIGIN_SIZE];
        size_t len = strcspn(list, SEPARATORS);
        (void)snprintf(item, sizeof item, "%.*s", (int)len, list);
        list += len;

        const char *why = len < sizeof item ? mapping->normalize(item, normal) : "it is too long";
        if (!why && out->len && mapping->option != SHARED_CORS)
            why = "larder supports only one";

        if (why)
            output_error("%s: '%s' is ignored: %s", setting_of(mapping)->variable,
                         options_redact(item), why);
        else
            buf_addf(out, "%s%s", out->len ? "," : "", normal);
    }
}

/* Returns why the variable is ignored, or NULL if it applies. If --master-config is a pipe, only
 * the master can read it, so the supervisor cannot tell whether it sets the same option. */
static const char *why_ignored(const struct machine *machine, const char *text)
{
    if (!machine->members->minio_options)
        return "the store was not created with MINIO_ROOT_USER by release 1.2.0 or later";
    if (machine->has_master_pipe)
        return "--master-config is a pipe";
    if (strlen(text) > VALUE_MAX)
        return "it is longer than 16 KiB";
    return NULL;
}

/* Adds one variable to `machine->variables`, or warns that it is ignored. */
static void apply(struct machine *machine, const struct mapping *mapping)
{
    const struct setting_spec *setting = setting_of(mapping);
    const char *text = given_text(machine->options->environment, setting->name);
    if (!text)
        return;
    if (setting_choice(machine, setting->name)) {
        output_error("%s is ignored, because the option '%s' is set", setting->variable,
                     setting->name);
        return;
    }

    SCOPED_BUF value = {};
    const char *why = why_ignored(machine, text);
    if (why) {
        output_error("%s is ignored, because %s; use %s", setting->variable, why,
                     mapping->replacement);
        return;
    }

    add_items(mapping, text, &value);
    if (value.len)
        given_set(&machine->variables, setting->name, value.data);
}

/* Enables the variables for a new store only if it has a root access key. Without one the store may
 * be open to anyone, and a stray variable must not expose it to web pages. */
void minio_options_apply(struct machine *machine)
{
    struct membership *members = machine->members;
    bool has_any = members->minio_root;
    for (size_t i = 0; i < MAPPINGS; i++)
        has_any =
            has_any || given_find(machine->options->environment, setting_of(&mappings[i])->name);
    if (machine->is_new && !machine->token.store[0])
        members->minio_options = has_any && machine->root_key.name;

    for (size_t i = 0; i < MAPPINGS; i++)
        apply(machine, &mappings[i]);
}
