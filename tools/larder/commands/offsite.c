/* Parses the command line of `larder offsite`, and runs its action. */
#include <stdcountof.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/passphrase.h"
#include "tools/larder/offsite/token.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct action {
    const char *words; /* The action's names, separated by '|'. */
    int (*run)(const struct offsite_options *options);
    int min_arguments, max_arguments;
    const char *options; /* The options that it accepts, in the same form. */
};

static const struct action actions[] = {
    {"token", offsite_token_command, 0, 0, "master|store|restore|without-tags"},
    {"setup", offsite_setup, 1, 1,
     "master|store|local|nightly|continuous|keep|name|take-over|passphrase-file"},
    {"status", offsite_status, 0, 0, "master|store|local"},
    {"check", offsite_check, 0, 1, "store|from|at|passphrase-file"},
    {"restore", offsite_restore, 0, 1,
     "passphrase-file|master|store|local|from|at|overwrite|dry-run|yes|copy-of|settings-only|"
     "without-settings|without-history|without-tags|salvage|to|root-password-file|without-keys"},
    {"run", offsite_run_copy, 0, 0, "store|once|stamp|allow-deletions|supervised"},
    {"remove|rm", offsite_remove, 0, 1, "master|store"},
};

static const char summary[] =
    "Backs up the store's objects, settings and access keys, and restores them. TARGET is a\n"
    "directory, or a remote from 'rclone config', such as vault: or remote:BUCKET. The copy keeps\n"
    "each night's state. A machine can run one copy, and a store can have several.\n\n"
    "  setup TARGET    Make the first copy into an empty TARGET, and keep it up to date.\n"
    "  status          Show the last attempt, and what each night has changed.\n"
    "  check [TARGET]  Read the copy, and name each file that is missing or corrupt.\n"
    "  restore [PATH]  Bring back what the store lacks of a bucket, a folder, an object, or\n"
    "                  everything. A missing or empty bucket gets its settings and history.\n"
    "  token           Print a secret token with which another machine can read the store.\n"
    "  run             Keep copying in the foreground, if 'setup' has asked for that.\n"
    "  remove [NAME]   Stop this machine's copy, or make the store forget the copy NAME.\n\n"
    "'setup' and 'restore' use the store on this machine, or the store whose token is piped in.\n"
    "If they are interrupted, run them again. After a total loss, start an empty store, and run\n"
    "'larder offsite restore --from TARGET' there.\n"
    "A time without a zone is in local time, and a date alone means the start of that day.\n"
    "See larder-offsite(7).\n"
    "Exit status: 0 success, 1 failure or a failed, overdue or corrupt copy, 2 usage error.\n\n"
    "Examples:\n"
    "  # Copy this machine's store to a USB disk every night.\n"
    "  larder offsite setup /mnt/usb/copy --nightly\n"
    "  # At a second site, copy each change of the store on store1.\n"
    "  ssh store1 larder offsite token | larder offsite setup vault:\n"
    "  # Bring back one file as it was three days ago.\n"
    "  larder offsite restore photos/2030/cat.jpg --at 3d --overwrite";

/*
 * Returns the action that args[0] names. Prints an error and returns NULL if there is none, or if
 * the other arguments or the options do not suit it.
 */
static const struct action *find_action(const struct option_program *program, char *const *args,
                                        int count)
{
    const struct action *action = NULL;
    for (size_t i = 0; count && i < countof(actions); i++)
        if (text_is_one_of(actions[i].words, args[0]))
            action = &actions[i];
    if (!action) {
        output_error("offsite: give an action, such as 'setup', 'status' or 'restore'; see 'larder "
                     "offsite --help'");
        return NULL;
    }

    for (int i = 1; i < count; i++) {
        if (strstr(args[i], OFFSITE_TOKEN_PREFIX)) {
            output_error("offsite: pass the token on standard input, because other users can see a "
                         "command's arguments");
            return NULL;
        }
    }

    for (size_t i = 0; i < program->count; i++) {
        const char *name = program->options[i].name;
        if (options_was_set(program, name) && !text_is_one_of(action->options, name)) {
            output_error("offsite: --%s does not apply to '%s'", name, args[0]);
            return NULL;
        }
    }
    if (!arguments_check_count(program->name, count - 1, action->min_arguments,
                               action->max_arguments))
        return NULL;
    return action;
}

/* Puts --master or --store into the environment, where child processes find it too. */
static bool select_store(const char *master, const char *store)
{
    if (master && store) {
        output_error("--store and the address of a master both select a store; use only one");
        return false;
    }
    if (store)
        (void)unsetenv("LARDER_MASTER");

    const char *value = master ? master : store;
    if (value && setenv(master ? "LARDER_MASTER" : "LARDER_STORE", value, 1))
        out_of_memory();
    return true;
}

int offsite_run(int argc, char **argv)
{
    struct offsite_options o = {};
    char *master = NULL, *store = NULL, *passphrase_file = NULL;
    const struct option_spec options[] = {
        {"nightly", 0, OPTION_FLAG, &o.nightly, 0, 0, NULL, NULL,
         "with 'setup', copy at 03:00, instead of within seconds of each change"},
        {"continuous", 0, OPTION_FLAG, &o.continuous, 0, 0, NULL, NULL,
         "with 'setup', make a nightly copy continuous again"},
        {"passphrase-file", 0, OPTION_TEXT, &passphrase_file, 0, 0, NULL, "FILE",
         "with 'setup', encrypt an empty TARGET with the passphrase in FILE, which this machine "
         "then remembers; elsewhere, open such a TARGET (default: no encryption)"},
        {"keep", 0, OPTION_TEXT, &o.keep, 0, 0, NULL, "AGE",
         "with 'setup', how long TARGET keeps each night's state, or 0 for only the last two "
         "nights (default: 30d for a new copy, otherwise unchanged)"},
        {"name", 0, OPTION_TEXT, &o.name, 0, 0, NULL, "NAME",
         "with 'setup', the copy's name in the store's status (default: the host name, with a "
         "number "
         "if another copy has that name)"},
        {"take-over", 0, OPTION_FLAG, &o.take_over, 0, 0, NULL, NULL,
         "with 'setup', continue a copy that was made by hand, or of the store that this store "
         "replaces"},
        {"restore", 0, OPTION_FLAG, &o.restore, 0, 0, NULL, NULL,
         "with 'token', print the token that 'restore' needs, which can write for 24 hours"},
        {"from", 0, OPTION_TEXT, &o.from, 0, 0, NULL, "TARGET",
         "restore or check this copy (default: this machine's copy)"},
        {"at", 0, OPTION_TEXT, &o.at, 0, 0, NULL, "TIME",
         "restore or check the state at a time such as 2030-01-31T12:00:00Z, or 2d for two days "
         "ago; a nightly copy uses its last night before TIME (default: the latest state)"},
        {"to", 0, OPTION_TEXT, &o.to, 0, 0, NULL, "DIR",
         "with 'restore', write the objects as plain files into DIR (default: into the store)"},
        {"overwrite", 0, OPTION_FLAG, &o.overwrite, 0, 0, NULL, NULL,
         "also restore the objects that the store has, even if they are newer there"},
        {"salvage", 0, OPTION_FLAG, &o.salvage, 0, 0, NULL, NULL,
         "also restore the files that are corrupt in the copy, and give up objects whose files or "
         "encryption key are missing"},
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "only say what the restore would do"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "apply the saved grants and rules, or overwrite, without asking"},
        {"settings-only", 0, OPTION_FLAG, &o.settings_only, 0, 0, NULL, NULL,
         "restore the buckets and their settings, but no objects"},
        {"without-settings", 0, OPTION_FLAG, &o.without_settings, 0, 0, NULL, NULL,
         "restore the objects, and ignore the saved bucket settings"},
        {"without-history", 0, OPTION_FLAG, &o.without_history, 0, 0, NULL, NULL,
         "restore a part of a lost bucket, and give up the old versions, locks and ACLs of the "
         "rest"},
        {"root-password-file", 0, OPTION_TEXT, &o.root_password_file, 0, 0, NULL, "FILE",
         "file with the copied store's root password, which opens its access keys, settings and "
         "encrypted objects "
         "(default: try the password of the store that is restored into, and then ask)"},
        {"without-keys", 0, OPTION_FLAG, &o.without_keys, 0, 0, NULL, NULL,
         "restore neither the access keys, nor the store's own settings, nor its encryption key"},
        {"without-tags", 0, OPTION_FLAG, &o.without_tags, 0, 0, NULL, NULL,
         "restore even if policies or lifecycle rules depend on objects' tags, which a mirror "
         "lacks"},
        {"copy-of", 0, OPTION_TEXT, &o.copy_of, 0, 0, NULL, "PATH",
         "restore from a mirror of only this bucket or folder (default: the "
         "whole store)"},
        {"once", 0, OPTION_FLAG, &o.once, 0, 0, NULL, NULL,
         "with 'run', make one copy now, and exit"},
        {"allow-deletions", 0, OPTION_UNSIGNED, &o.allow_deletions, 0, 0, NULL, "N",
         "with 'run', make one copy, and give up at most N objects that the store lacks, as "
         "'status' advises for a held state or a full TARGET (default: 0)"},
        {"stamp", 0, OPTION_TEXT, &o.stamp, 0, 0, NULL, "FILE",
         "with 'run', keep FILE's modification time as old as the copy is behind (default: none)"},
        {"supervised", 0, OPTION_TEXT, &o.supervised, 0, 0, NULL, "DIR",
         "with 'run', use the job's files in DIR, and wait until a copy is due; 'larder server' "
         "gives this option (default: none)"},
        {"local", 0, OPTION_FLAG, &o.local, 0, 0, NULL, NULL,
         "use the store on this machine, even if standard input is a pipe or a file"},
        MASTER_OPTION(master),
        {"store", 0, OPTION_TEXT, &store, 0, 0, NULL, "DIR",
         "use the store that 'larder server' runs on DIR (default: LARDER_STORE, otherwise the "
         "store that is configured in /etc/larder)"},
    };

    const struct option_program program = {"larder offsite", "ACTION [OPTION]... [ARGUMENT]",
                                           summary, options, countof(options)};
    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;

    const struct action *action =
        parsed == OPTIONS_OK ? find_action(&program, argv + rest, argc - rest) : NULL;
    if (action && passphrase_file && !passphrase_use_file(passphrase_file))
        action = NULL;
    if (action && select_store(master, store)) {
        o.argument = argv[rest + 1];
        o.local |= master || store;
        result = action->run(&o);
    }
    options_free(&program);
    return output_flush() ? result : EXIT_FAILED;
}
