/* Shows a store's saved settings in the plan of a restore, and has `larder config set` check and
 * apply them. */
#include "tools/larder/offsite/restore/store_settings.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/text.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/output.h"

static const char *in_words(enum roster_option option, const char *value)
{
    return setting_in_words(settings_find(roster_option_names[option]), value);
}

/* Prints the command that would apply a setting. */
static void show_command(enum roster_option option, const char *value)
{
    SCOPED_BUF quoted = {};
    text_quote_for_shell(&quoted, in_words(option, value));
    say("    larder config set %s %s\n", roster_option_names[option], buf_text(&quoted));
}

static bool is_applied(enum setting_step step)
{
    return step == STEP_BEFORE_BUCKETS || step == STEP_AFTER_BUCKETS;
}

static void begin_command(const struct store_settings *settings, struct child *command)
{
    child_set_program(command, "larder", "larder");
    child_add(command, "config");
    child_add(command, "--store=%s", settings->dir);
    child_add(command, "--yes");
    child_add(command, "set");
}

static void add_setting(const struct store_settings *settings, enum roster_option option,
                        struct child *command)
{
    child_add(command, "%s=%s", roster_option_names[option], settings->saved.values[option]);
}

/* --- The plan --- */

/* Asks whether the store would accept a setting, together with those that are planned so far. The
 * command prints why not. */
static bool try_setting(const struct store_settings *settings, enum roster_option option)
{
    SCOPED_BUF ignored = {};
    struct child command = {};
    begin_command(settings, &command);
    child_add(&command, "--dry-run");
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (i == option || is_applied(settings->steps[i]))
            add_setting(settings, i, &command);
    return service_run(NULL, &command, NULL, &ignored);
}

static void plan_setting(struct store_settings *settings, enum roster_option option,
                         enum setting_step step)
{
    const char *name = roster_option_names[option], *value = settings->saved.values[option];
    if (step == STEP_KEEP) {
        say("  This store keeps its own value of %s. For the saved value, run:\n", name);
    } else if (!settings->dir) {
        say("  Only a machine of the store can set %s. Run this there:\n", name);
    } else if (!try_setting(settings, option)) {
        say("  This store cannot accept the saved value of %s yet. Run this later:\n", name);
    } else {
        say("  Set %s to %s.\n", name, in_words(option, value));
        settings->steps[option] = step;
        return;
    }
    show_command(option, value);
}

static void plan_secret(struct store_settings *settings, enum roster_option option)
{
    const char *name = roster_option_names[option];
    if (!settings->dir) {
        say("  Only a machine of the store can set %s. Repeat the command there with "
            "--settings-only.\n",
            name);
        return;
    }

    say("  Set %s to the saved URLs, and test those.\n", name);
    settings->steps[option] = STEP_AFTER_KEYS;
}

void store_settings_plan(struct store_settings *settings, const struct backup_settings *present)
{
    /* In this order, `replicas` is planned before `min-replicas`, which depends on it. */
    static const enum setting_step order[] = {STEP_BEFORE_BUCKETS, STEP_AFTER_BUCKETS, STEP_KEEP};
    for (size_t n = 0; n < countof(order); n++)
        for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
            if (store_rules_setting(i, settings->saved.values[i], present->values[i]) == order[n])
                plan_setting(settings, i, order[n]);

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (store_rules_setting(i, settings->saved.values[i], present->values[i]) ==
            STEP_AFTER_KEYS)
            plan_secret(settings, i);
}

void store_settings_show_unverified(const struct backup_settings *saved)
{
    bool has_heading = false;
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        if (store_rules_setting(i, saved->values[i], "") == STEP_NONE)
            continue;

        if (!has_heading)
            say("The restore does not apply these settings of the copied store, because it cannot "
                "verify them without the root password. Check them before you run the commands:\n");
        has_heading = true;
        if (strcmp(saved->values[i], BACKUP_HIDDEN_VALUE) == 0)
            say("    # The value of %s is not shown, because it may contain a secret.\n",
                roster_option_names[i]);
        else
            show_command(i, saved->values[i]);
    }
}

/* --- The changes --- */

bool store_settings_apply(const struct store_settings *settings, enum setting_step step)
{
    SCOPED_BUF names = {}, ignored = {};
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (settings->steps[i] == step)
            buf_addf(&names, "%s%s", names.len ? ", " : "", roster_option_names[i]);
    if (!names.len)
        return true;

    struct child command = {};
    begin_command(settings, &command);
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (settings->steps[i] == step)
            add_setting(settings, i, &command);

    if (!service_run(NULL, &command, NULL, &ignored)) {
        output_error("could not restore these settings of the store: %s", buf_text(&names));
        return false;
    }
    say("Restored these settings of the store: %s.\n", buf_text(&names));
    return true;
}

/* The URLs travel on standard input, because other users can see a command's arguments. */
static bool apply_secret(const struct store_settings *settings, enum roster_option option)
{
    const char *name = roster_option_names[option];
    SCOPED_BUF urls = {}, ignored = {};
    buf_addf(&urls, "%s\n", settings->saved.values[option]);

    struct child command = {};
    begin_command(settings, &command);
    child_add(&command, "%s=-", name);
    if (!service_run(NULL, &command, &urls, &ignored)) {
        output_error(
            "could not restore the setting %s. When its URLs work again, repeat the restore with "
            "--settings-only, or run 'larder config set %s -'",
            name, name);
        return false;
    }
    say("Restored the setting %s.\n", name);
    return true;
}

bool store_settings_apply_secrets(const struct store_settings *settings)
{
    bool are_applied = true;
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        if (settings->steps[i] == STEP_AFTER_KEYS)
            are_applied &= apply_secret(settings, i);
    return are_applied;
}
