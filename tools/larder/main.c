/*
 * The entry point of `larder`. This file handles the options that precede the command, prints
 * `larder help`, and calls the command by its name.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/base/version.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/suggestions.h"

/* A command, with its one-line summary for `larder help`. */
struct command {
    const char *name;
    const char *summary;
    int (*run)(int argc, char **argv);
};

static const struct command commands[] = {
    {"init", "set up a new store on this machine, as a service", init_run},
    {"server", "run a store on this machine's disks, or add them to a store", server_run},
    {"config", "show or change the settings of this machine", config_run},
    {"status", "show the health of the store and its volumes", status_run},
    {"console", "show the store in a web browser", console_run},
    {"top", "show the busiest access keys and buckets, and the latest refusals", top_run},
    {"put", "store a file, a directory or standard input", put_run},
    {"get", "download an object or a folder", get_run},
    {"sync", "store the new and changed files of a directory", sync_run},
    {"ls", "list keys", ls_run},
    {"find", "find objects by name, size or time", find_run},
    {"du", "show the size of each folder", du_run},
    {"stat", "show the location and state of an object's replicas", stat_run},
    {"cp", "copy objects within the store", cp_run},
    {"mv", "rename objects", mv_run},
    {"rm", "delete objects", rm_run},
    {"unlink", "hide objects, but keep their data (soft delete)", unlink_run},
    {"undo", "bring back deleted, overwritten or unlinked objects", undo_run},
    {"uploads", "list or abort unfinished multipart uploads", uploads_run},
    {"share", "print a URL with which anyone can download an object", share_run},
    {"watch", "print changes to keys as they happen", watch_run},
    {"bucket", "list, create and configure buckets", bucket_run},
    {"key", "add, list and remove access keys", key_run},
    {"secrets", "replace all secrets of the store after a leak or a theft", secrets_run},
    {"import", "copy buckets and users from MinIO or another S3 store", import_run},
    {"disk", "add, replace or remove a disk of this machine", disk_run},
    {"token", "print the token with which a machine joins the store", token_run},
    {"join", "add this machine to a store, or replace a lost machine", join_run},
    {"take-over", "continue on this machine after the others were lost", take_over_run},
    {"ok-to-stop", "check whether a machine may be stopped or replaced now", ok_to_stop_run},
    {"add-volume", "add a separately started volume server", add_volume_run},
    {"drain", "move all replicas off a volume", drain_run},
    {"remove-volume", "remove an empty or lost volume from the store", remove_volume_run},
    {"retire", "drain and remove all volumes of a machine", retire_run},
    {"rebalance", "move objects to the volumes they belong on", rebalance_run},
    {"remove-shard", "remove a shard, after moving its keys", remove_shard_run},
    {"scrub", "search all replicas for corruption, and repair it", scrub_run},
    {"repair", "refill under-replicated objects now, instead of waiting for it", repair_run},
    {"verify", "check that the index matches the files, as after a restore", verify_run},
    {"lost", "list the objects that cannot be read, or acknowledge their loss", lost_run},
    {"offsite", "back up the objects to a disk or another site, or restore them", offsite_run},
    {"follow", "keep a mirror of a bucket or a folder, with rclone", follow_run},
    {"backup", "save the index of a running master to a file", backup_run},
    {"restore", "replace a lost or corrupt index with a backup of the index", restore_run},
    {"rebuild", "replace a lost or corrupt index by scanning the disks", rebuild_run},
    {"recover", "bring lost objects back from an old disk", recover_run},
    {"decrypt", "decrypt an object's files without a store", decrypt_run},
    {"confirm-clock", "tell a master that its clock is right", confirm_clock_run},
    {"reload", "make a local server reload its credentials and certificates", reload_run},
    {"bench", "measure the performance of a store", bench_run},
};
enum { COMMANDS = countof(commands) };

/* The headings of `larder help`, each with the first command below it. */
static const struct {
    const char *first, *text;
} headings[] = {
    {"init", "Run a store"},
    {"put", "Store and fetch objects"},
    {"bucket", "Manage buckets and users"},
    {"disk", "Add and remove disks and machines"},
    {"scrub", "Check and repair"},
    {"offsite", "Back up and recover"},
    {"confirm-clock", "Other commands"},
};

/* Returns the command with exactly this name, or NULL. Abbreviations are not accepted, because
 * adding a command could change their meaning. */
static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < COMMANDS; i++)
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    return NULL;
}

/* Prints `larder help` to standard output, and returns the exit status. */
static int help(void)
{
    say("Usage: larder [-m URL] COMMAND [ARGUMENT]...\n"
        "Stores and fetches objects, and administers a larder store.\n");

    for (size_t i = 0; i < COMMANDS; i++) {
        for (size_t j = 0; j < countof(headings); j++)
            if (strcmp(headings[j].first, commands[i].name) == 0)
                say("\n%s:\n", headings[j].text);
        say("  %-13s %s\n", commands[i].name, commands[i].summary);
    }
    say("  %-13s %s\n", "help", "print this list, or the details with 'larder help COMMAND'");

    say("\n"
        "Options for connecting, and the environment variables that set their defaults:\n"
        "  -m, --master URL        LARDER_MASTER       default: http://127.0.0.1:3000\n"
        "      --store DIR         LARDER_STORE        a directory of 'larder server'\n"
        "      --tls-ca FILE       LARDER_TLS_CA       CA certificates to trust\n"
        "      --credentials FILE  LARDER_CREDENTIALS  access key for signing requests\n"
        "      --secret FILE       LARDER_SECRET_FILE  cluster secret; grants full access\n"
        "      --proxy URL         LARDER_PROXY        proxy (http_proxy is ignored)\n"
        "Without -m or --store, the configuration in /etc/larder is used, if there is one.\n"
        "You can list several masters, separated by commas; the first that responds is used.\n"
        "Instead of --credentials, you can set LARDER_ACCESS_KEY and LARDER_SECRET_KEY.\n\n"
        "Write a KEY as in a URL: %%XX is the hexadecimal byte XX. The leading '/' is "
        "optional.\n"
        "You can also write s3://BUCKET/KEY, in which %% has no special meaning.\n"
        "Exit status: 0 success, 1 failure, 2 usage error.\n");
    return output_flush() ? EXIT_OK : EXIT_FAILED;
}

/* Reports an unknown command or option. It does not print the whole help, which would scroll the
 * error off the screen. */
static int reject_unknown(char *const *words)
{
    const char *names[COMMANDS + 1] = {[COMMANDS] = "help"};
    const char *shown = options_redact(words[0]), *equivalent = suggestions_equivalent(words);
    SCOPED_BUF similar = {};
    for (size_t i = 0; i < COMMANDS; i++)
        names[i] = commands[i].name;
    suggestions_add_similar(&similar, words[0], names, COMMANDS + 1);

    if (*words[0] == '-')
        output_error("'%s' lacks its value, or cannot precede the command; see 'larder help'",
                     shown);
    else if (equivalent)
        output_error("there is no command '%s'. %s; see 'larder help'", shown, equivalent);
    else if (similar.len)
        output_error("there is no command '%s'. Did you mean %s?", shown, buf_text(&similar));
    else
        output_error("there is no command '%s'; see 'larder help'", shown);
    return EXIT_TROUBLE;
}

/* Runs the command in argv[0]. argv[0] becomes "larder COMMAND", which getopt prints before its
 * error messages. */
static int run(int argc, char **argv)
{
    const struct command *command = find_command(argv[0]);
    if (!command)
        return reject_unknown(argv);

    static char title[32];
    (void)snprintf(title, sizeof title, "larder %s", command->name);
    argv[0] = title;
    return command->run(argc, argv);
}

/* Runs `larder help [COMMAND]`. `larder help put` is the same as `larder put --help`. */
static int run_help(int argc, char **argv)
{
    char option[] = "--help";
    if (argc <= 1 || strcmp(argv[1], "help") == 0)
        return help();
    if (!find_command(argv[1]))
        return reject_unknown(argv + 1);
    return run(2, (char *[]){argv[1], option, NULL});
}

/* Sets an option's variable. LARDER_MASTER would override LARDER_STORE, so --store removes it. */
static bool pass_on(const char *variable, const char *value)
{
    if (strcmp(variable, "LARDER_STORE") == 0 && *value)
        (void)unsetenv("LARDER_MASTER");
    return setenv(variable, value, 1) == 0;
}

/* Parses argv[1] if it is one of the options that may precede the command, and passes its value on
 * through the corresponding environment variable. Returns the number of arguments consumed, or 0 if
 * there is no such option. */
static int parse_global_option(int argc, char **argv)
{
    static const struct {
        const char *name, *variable;
    } options[] = {
        {"-m", "LARDER_MASTER"},           {"-master", "LARDER_MASTER"},
        {"-store", "LARDER_STORE"},        {"-tls-ca", "LARDER_TLS_CA"},
        {"-secret", "LARDER_SECRET_FILE"}, {"-credentials", "LARDER_CREDENTIALS"},
        {"-proxy", "LARDER_PROXY"},
    };

    for (size_t i = 0; i < countof(options) && argc > 1; i++) {
        const char *name = options[i].name;
        size_t len = strlen(name);
        bool is_long = i > 0; /* Long options accept a second dash, and "=VALUE". */
        const char *word = argv[1] + (is_long && strncmp(argv[1], "--", 2) == 0);

        if (strcmp(word, name) == 0 && argc > 2)
            return pass_on(options[i].variable, argv[2]) ? 2 : 0;
        if (is_long && strncmp(word, name, len) == 0 && word[len] == '=')
            return pass_on(options[i].variable, word + len + 1) ? 1 : 0;
    }
    return 0;
}

/* Opens /dev/null on any standard descriptor that is closed. Otherwise a file opened later, such as
 * part of an index, could get that descriptor, and messages would be written into it. Standard
 * input is opened write-only and the two outputs read-only, so using them still fails. */
static void reserve_standard_fds(void)
{
    for (int fd = 0; fd <= 2; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF)
            (void)!open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY);
}

int main(int argc, char **argv)
{
    reserve_standard_fds();
    (void)signal(SIGXFSZ, SIG_IGN); /* Report the file size limit as a write error. */

    for (int consumed; (consumed = parse_global_option(argc, argv)) > 0;) {
        if (strncmp(argv[1] + strspn(argv[1], "-"), "credentials", strlen("credentials")) == 0)
            key_set_default_file(getenv("LARDER_CREDENTIALS"));
        argc -= consumed;
        argv += consumed;
    }

    const char *name = argc > 1 ? argv[1] : "";
    if (strcmp(name, "--version") == 0 || strcmp(name, "-version") == 0) {
        say("larder %s\n", LARDER_VERSION);
        return output_flush() ? EXIT_OK : EXIT_FAILED;
    }
    if (strcmp(name, "--help") == 0 || strcmp(name, "-help") == 0 || strcmp(name, "-h") == 0)
        return help();
    if (strcmp(name, "help") == 0)
        return run_help(argc - 1, argv + 1);

    if (!*name) {
        output_error("a command is missing; see 'larder help'");
        return EXIT_TROUBLE;
    }
    return run(argc - 1, argv + 1);
}
