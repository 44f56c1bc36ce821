/*
 * Implements `larder server`. This file parses the options and takes a machine through the phases
 * of a start. server/machine.h gives an overview.
 */
#include "tools/larder/commands/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/format/placement/zoning.h"
#include "common/format/wake_hours.h"
#include "tools/larder/server/banner.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/giving_up.h"
#include "tools/larder/server/disks/index_move.h"
#include "tools/larder/server/disks/private_tmp.h"
#include "tools/larder/server/disks/state_file.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/sole_master.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/joining/join.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/listed_name.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/options/encrypted_disks.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/minio_openid.h"
#include "tools/larder/server/options/minio_options.h"
#include "tools/larder/server/options/own_files.h"
#include "tools/larder/server/options/stray_words.h"
#include "tools/larder/server/options/webhook_file.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/check.h"
#include "tools/larder/server/settings/request.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/server/supervisor.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* The negative values are results that are no exit status. After the first three, run() starts the
 * machine again. */
enum {
    PORT_MAX = 65535,
    EXIT_AGAIN = -1,     /* The machine has run, and must start again. */
    EXIT_MOUNTED = -2,   /* A disk was mounted before the start had written anything. */
    EXIT_RETRY = -3,     /* The start has dealt with a request, but has not run the machine. */
    EXIT_TAKE_OVER = -4, /* The start has accepted a request to take over. */
    NEXT_PHASE = -5      /* A phase has succeeded. */
};

/* --- Settings that the directories remember --- */

static bool parse_host(const char *option, const char *typed, char host[DISK_PATH_SIZE])
{
    (void)snprintf(host, DISK_PATH_SIZE, "%s", strcmp(typed, "*") == 0 ? "0.0.0.0" : typed);
    address_trim_host(host);
    bool is_advertise = strcmp(option, "advertise") == 0;
    if (network_is_valid_host(host) && !(is_advertise && address_is_wildcard(host)))
        return true;
    output_error("--%s: '%s' is not valid. Give %s, without a scheme or a port; --port sets the "
                 "port",
                 option, options_redact(typed),
                 is_advertise ? "a host name or IP address at which clients reach this machine"
                              : "an address of this machine, or 0.0.0.0 for all of them");
    return false;
}

/* Converts a setting to the form in which it is remembered. Paths become absolute. Symbolic links
 * in the paths of files are kept, because tools such as certbot redirect them. */
static bool parse_setting(enum setting setting, const char *typed, char value[DISK_PATH_SIZE])
{
    if (*typed && settings_find(setting_names[setting])->is_path)
        return files_absolute(typed, setting == SETTING_SECRETS_DIR, value);
    if (*typed && (setting == SETTING_LISTEN || setting == SETTING_ADVERTISE))
        return parse_host(setting_names[setting], typed, value);
    if (!*typed || setting != SETTING_ZONE) {
        (void)snprintf(value, DISK_PATH_SIZE, "%s", typed);
        return true;
    }

    struct zoning zoning = {};
    const char *why = zoning_parse_zone(&zoning, typed);
    if (why)
        output_error("--zone: '%s' %s", options_redact(typed), why);
    (void)snprintf(value, DISK_PATH_SIZE, "%s", zoning.zone);
    return !why;
}

static bool parse_settings(const struct server_options *options,
                           char values[SETTINGS][DISK_PATH_SIZE])
{
    char *const *typed = options->settings;
    for (enum setting setting = 0; setting < SETTINGS; setting++)
        if (typed[setting] && !parse_setting(setting, typed[setting], values[setting]))
            return false;
    return true;
}

/* Refuses the files that only the first machine can name, on a machine that has joined it. */
static bool check_store_files(const struct machine *machine)
{
    const struct server_options *options = machine->options;
    const struct membership *members = machine->members;
    bool follows_first_machine = members->joined && !options->sole_master &&
                                 !options->peers.count &&
                                 !(members->roster && members->roster->remembers_options);
    bool names_file = options->settings[SETTING_CREDENTIALS] ||
                      (options->settings[SETTING_SECRET] && machine->is_new);
    if (!follows_first_machine || !names_file)
        return true;

    output_error("--credentials and --secret apply to the whole store, so give them only on the "
                 "first machine");
    return false;
}

/* --- The phases of a start. Each returns NEXT_PHASE, or the result of the start. --- */

/* Prints an error and returns false if the index must be rebuilt, but a disk is unavailable. */
static bool check_rebuild(const struct machine *machine)
{
    const struct disk *missing = directories_first_missing(machine->members);
    if (!machine->members->needs_rebuild || (!missing && !machine->options->without.count))
        return true;
    output_error("the index must be rebuilt, which needs all other disks. Mount the disk %s%s, or "
                 "give it up with --forget",
                 missing ? "of " : "that --without names", missing ? missing->path : "");
    return false;
}

static bool accept_takeover(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct disk *home = directories_home(machine);
    if (!home || !members->roster || role_of(members) == ROLE_SOLE || machine->options->sole_master)
        return false;

    SCOPED_BUF log = {};
    buf_addf(&log, "%" PRIu64, members->roster->log);
    return job_request_accept(home->path, JOB_REQUEST_TAKE_OVER, buf_text(&log));
}

/* Loads the record or makes a new one, and applies the options for disks and the settings to it. */
static int load_directories(struct machine *machine)
{
    if (!directories_load(machine) || !state_file_check(machine) || !check_rebuild(machine) ||
        !secrets_dir_load(machine))
        return EXIT_FAILED;
    if (!secrets_memory_open(machine))
        return EXIT_TROUBLE;

    /* This start also serves a job that is waiting for a restart. */
    const struct disk *home = directories_home(machine);
    if (home)
        (void)job_request_accept(home->path, JOB_REQUEST_RESTART, "");
    if (accept_takeover(machine))
        return EXIT_TAKE_OVER;

    if (!own_files_read(machine))
        return EXIT_TROUBLE;

    unset_begin(machine);
    if (!security_keep_dropped_secret(machine))
        return EXIT_FAILED;

    if (!parse_settings(machine->options, machine->members->settings) ||
        !private_tmp_check(machine->members))
        return EXIT_TROUBLE;
    return NEXT_PHASE;
}

/* Decides whether an empty machine creates, joins or takes over a store, and loads the token. It
 * needs the settings, which name the cluster secret and the certificates. */
static int find_store(struct machine *machine)
{
    static const int results[] = {[FOUNDING_STOPPED] = EXIT_OK,
                                  [FOUNDING_MOUNTED] = EXIT_MOUNTED,
                                  [FOUNDING_REFUSED] = EXIT_TROUBLE,
                                  [FOUNDING_FAILED] = EXIT_FAILED};
    bool asks_peers = machine->is_new && machine->options->peers.count && !machine->options->token;
    enum founding_end end = asks_peers ? founding_decide(machine) : FOUNDING_DECIDED;
    if (end != FOUNDING_DECIDED)
        return results[end];
    if (!join_load_token(machine))
        return EXIT_TROUBLE;
    return join_check_releases(machine) ? NEXT_PHASE : EXIT_FAILED;
}

/* Chooses the store's options, then the addresses, and then the security that those addresses
 * require. It needs the token, and needs to know whether the machine has joined. */
static int configure(struct machine *machine)
{
    if (!variables_apply(machine) || !check_store_files(machine) ||
        !security_check_files(machine->members) || !provisions_choose(machine))
        return EXIT_TROUBLE;

    secrets_memory_choose(machine);
    minio_options_apply(machine);
    if (!encrypted_disks_check_variables(machine) || !shared_begin(machine))
        return EXIT_TROUBLE;

    request_begin(machine);
    listed_name_follow(machine);
    if (!addresses_choose(machine))
        return EXIT_FAILED;
    bool ok = security_decide(machine) && sso_options_choose(machine) &&
              secrets_dir_check(machine) && ring_file_check(machine);
    return ok ? NEXT_PHASE : EXIT_TROUBLE;
}

/* Checks the ports, the disks that are given up, the key ring, and the store that a new machine
 * joins. It needs the addresses. That can take long, so it then checks that no disk was mounted
 * meanwhile. */
static int check_start(struct machine *machine)
{
    if (!addresses_check_ports(machine) || !giving_up_check(machine) ||
        !ring_file_check_keys(machine))
        return EXIT_FAILED;
    if (machine->is_new && machine->members->joined &&
        (!join_contact_master(machine) || !ring_file_check_join(machine)))
        return EXIT_FAILED;

    if (directories_have_changed(machine))
        return EXIT_MOUNTED;
    return encrypted_disks_check_new(machine) ? NEXT_PHASE : EXIT_TROUBLE;
}

/* Writes the files that need the records. --sole-master comes last, because it needs the
 * certificates to ask the other machines. */
static bool write_other_files(struct machine *machine)
{
    if (!index_move_finish(machine))
        return false;
    if (!provisions_prepare(machine) || !security_prepare(machine) ||
        !webhook_file_prepare(machine) || !sso_options_prepare(machine))
        return false;
    if (!master_client_open(machine))
        return false;
    return !machine->options->sole_master || sole_master_begin(machine);
}

/* Writes the records, and then the other files. */
static int write_files(struct machine *machine)
{
    SCOPED_BUF loaded = {};
    buf_assign(&loaded, &machine->saved);
    if (!index_move_copy(machine))
        return EXIT_FAILED;
    if (!directories_initialize(machine))
        return EXIT_FAILED;

    if (!write_other_files(machine)) {
        shared_undo(machine, &loaded);
        return EXIT_FAILED;
    }

    request_delete_strays(machine);
    state_file_create(machine);
    founding_warn(machine);
    if (!machine->options->setup_only) {
        job_requests_finish();
        return NEXT_PHASE;
    }

    if (!directories_save(machine))
        return EXIT_FAILED;
    if (!job_requests_are_open()) /* The setup for a takeover is followed by a start. */
        banner_print_setup(machine);
    return output_flush() ? EXIT_OK : EXIT_FAILED;
}

/* Runs the programs, which need the files. It is the last phase, so it never returns NEXT_PHASE. */
static int supervise(struct machine *machine)
{
    static const int results[] = {[SUPERVISOR_STOPPED] = EXIT_OK,
                                  [SUPERVISOR_FAILED] = EXIT_FAILED,
                                  [SUPERVISOR_REFUSED] = EXIT_TROUBLE,
                                  [SUPERVISOR_AGAIN] = EXIT_AGAIN};
    return results[supervisor_run(machine)];
}

/* --- Running --- */

static int run_machine(struct machine *machine)
{
    static int (*const phases[])(struct machine *) = {
        [PHASE_LOAD] = load_directories, [PHASE_FIND_STORE] = find_store,
        [PHASE_CONFIGURE] = configure,   [PHASE_CHECK] = check_start,
        [PHASE_WRITE] = write_files,     [PHASE_RUN] = supervise};

    for (;; machine->phase++) {
        int result = phases[machine->phase](machine);
        if (result != NEXT_PHASE)
            return result;
    }
}

static void add_directories(struct option_list *dirs, char *const *args, size_t count)
{
    dirs->items =
        (char **)xreallocarray((void *)dirs->items, dirs->count + count + 1, sizeof *dirs->items);
    for (size_t i = 0; i < count; i++)
        dirs->items[dirs->count++] = xstrdup(args[i]);
}

/* Takes the machine through one start, and returns an exit status or a reason to start again. */
static int try_start(const struct server_options *options)
{
    struct machine machine = {.options = options, .port = options->port};
    network_host_name(machine.host_name);

    job_requests_begin();
    int result = run_machine(&machine);
    if (result == EXIT_AGAIN && security_is_requested(&machine))
        say("\nThe store now has a credentials file, so it restarts to require access keys.\n");
    if (result == EXIT_MOUNTED)
        output_error("a disk has been mounted, so the directories are examined again");
    if (result > EXIT_OK && unset_cancel(&machine))
        result = EXIT_RETRY;
    if (result > EXIT_OK && job_requests_refuse()) {
        output_error("the change that a command has asked for is refused, so this machine starts "
                     "without it");
        result = EXIT_RETRY;
    }

    given_free(machine.master_lines);
    given_free(machine.volume_lines);
    given_free(machine.variables);
    buf_free(&machine.report);
    master_client_close(&machine);
    security_free(&machine);
    provisions_free(&machine);
    directories_close(&machine);
    return result;
}

/* Works like try_start(), but carries out a request to take over, in a setup of its own. */
static int run_once(const struct server_options *options)
{
    int result = try_start(options);
    if (result != EXIT_TAKE_OVER)
        return result;

    struct server_options setup = *options;
    setup.setup_only = setup.sole_master = true;
    result = try_start(&setup);
    return result == EXIT_OK ? EXIT_RETRY : result;
}

/* Starts the machine as often as needed, and returns the exit status. A restart after the machine
 * has run may come months later, so it leaves out the options that were meant for one start. The
 * directories of --replace are ordinary ones by then. */
static int run(struct server_options *options)
{
    int result = run_once(options);
    while (result == EXIT_MOUNTED || result == EXIT_RETRY)
        result = run_once(options);
    if (result == EXIT_AGAIN)
        add_directories(&options->dirs, options->replace.items, options->replace.count);

    struct server_options again = *options;
    again.replace = again.forget = (struct option_list){};
    again.sole_master = false;
    again.token = NULL;
    while (result == EXIT_AGAIN || result == EXIT_MOUNTED || result == EXIT_RETRY)
        result = run_once(&again);
    return result;
}

/* --- The command line --- */

/* Parses a number from 1 to `max`, or the word that stands for 0. It leaves `*number` unchanged if
 * the option was not given. */
static bool parse_number(const struct server_options *options, const char *option, const char *word,
                         unsigned max, unsigned *number)
{
    const char *text = given_text(options->given, option);
    uint64_t parsed = 0;
    if (!text)
        return true;
    if (text_choice(word, text, strlen(text)) < 0 &&
        (!decimal_parse(text, &parsed) || parsed < 1 || parsed > max)) {
        output_error("--%s: '%s' is neither a number from 1 to %u nor '%s'", option,
                     options_redact(text), max, word);
        return false;
    }
    *number = (unsigned)parsed;
    return true;
}

static bool check_names(const struct server_options *options)
{
    const char *names = given_text(options->given, "name");
    if (!network_check_names(&options->names))
        return false;
    if (!names || strlen(names) < DISK_PATH_SIZE)
        return true;
    output_error("--name: the names may have at most %d characters in all", DISK_PATH_SIZE - 1);
    return false;
}

/* Checks that --sole-master is on the command line. In a file, the option would apply at every
 * start, and could split the store. No other option begins with "so", so that covers its
 * abbreviations. */
static bool check_sole_master(int argc, char **argv)
{
    for (int i = 1; i < argc; i++)
        if (argv[i][0] == '-' && strncmp(argv[i] + strspn(argv[i], "-"), "so", 2) == 0)
            return true;
    output_error("sole-master cannot be set in a configuration file. Stop the server, and run "
                 "it once with '--setup-only --sole-master' on the command line");
    return false;
}

static bool check_secret(const struct server_options *options)
{
    const char *secret = options->settings[SETTING_SECRET];
    if (!options->peers.count || (secret && *secret))
        return true;
    output_error("--machines needs '--secret FILE', with the same file on every machine. For a new "
                 "store, create it with 'openssl rand -hex 32'");
    return false;
}

static bool check_wake_hours(const char *text)
{
    struct wake_hours hours;
    const char *why = wake_hours_parse(text, &hours);
    if (why)
        output_error(WAKE_HOURS_ERROR, options_redact(text), why);
    return !why;
}

static const char summary[] =
    "Runs a whole store on this machine: the master, one volume server for each DIR, the S3\n"
    "endpoint and the console. Put each DIR on a disk of its own. The store keeps one replica\n"
    "per disk, up to three. To add a disk, start it again with one more DIR. The machine starts\n"
    "without a missing disk, unless that holds the only index, and uses it when it appears.\n\n"
    "On loopback, a new store accepts only your user and root. With --listen 0.0.0.0, it\n"
    "creates credentials, TLS certificates and a token, with which other machines can add their\n"
    "disks. From three machines on, if etcd is installed, every machine serves clients, and any\n"
    "one may fail. With --machines and --secret, all machines start with the same command, in\n"
    "any order. Ctrl-C or SIGTERM stops everything.\n\n"
    "The file of --config also accepts options of larder-master and larder-volume, such as\n"
    "'cors' and 'scrub-days'. 'larder config' lists all settings. A setting of the store follows\n"
    "its latest edit, on whichever machine; see larder-server(8), 'Settings'.\n\n"
    "Examples:\n"
    "  # Try larder on this machine, with everything in the directory 'data'.\n"
    "  larder server data\n"
    "  # Serve the network from two disks, with TLS and an access key.\n"
    "  larder server --listen 0.0.0.0 /mnt/disk1/larder /mnt/disk2/larder\n"
    "  # Create a store with failover. Run the same command on all three machines.\n"
    "  larder server --machines store1,store2,store3 --secret secret.txt data";

/* Parses the command line and its files into `options`. */
static enum options_result parse(struct settings_parser *parser, struct server_options *options,
                                 int argc, char **argv)
{
    struct stray_word stray;
    if (!stray_words_find(argc, argv, &stray))
        return OPTIONS_BAD;

    int rest = argc;
    enum options_result parsed = settings_parse(parser, options, argc, argv, &rest);
    if (parsed != OPTIONS_OK)
        return parsed;
    if (!options->volume_port)
        options->volume_port = options->port + 1;

    add_directories(&options->dirs, argv + rest, (size_t)(argc - rest));

    bool ok = check_wake_hours(given_text(options->given, "wake-hours")) &&
              stray_words_check(&stray, options) &&
              parse_number(options, "s3", "off", PORT_MAX, &options->s3_port) &&
              parse_number(options, "console", "off", PORT_MAX, &options->console_port) &&
              parse_number(options, "replicas", "auto", PLACEMENT_BEST_MAX, &options->replicas) &&
              check_names(options) && check_values(options->given);
    return ok ? OPTIONS_OK : OPTIONS_BAD;
}

/* Adds the environment to the options, and checks what only a real start needs. */
static bool prepare(struct server_options *options, int argc, char **argv)
{
    variables_take(options);
    if (!webhook_file_choose(options))
        return false;
    minio_openid_take(&options->minio_openid, options->oidc);
    variables_drop_unused();

    if (!peers_parse(&options->peers, &options->machines, options->port) || !check_secret(options))
        return false;
    if (options->sole_master && !check_sole_master(argc, argv))
        return false;
    if (options->dirs.count || options->replace.count)
        return true;
    output_error("server: give at least one directory, as in 'larder server data'; see "
                 "'larder server --help'");
    return false;
}

/* Makes those checks of the later phases that need no directory. */
static bool check_as_a_start_would(const struct server_options *options)
{
    char values[SETTINGS][DISK_PATH_SIZE];
    return parse_settings(options, values) &&
           provisions_check_buckets(given_text(options->given, "buckets"));
}

static int parse_and_run(int argc, char **argv, bool only_parses)
{
    struct settings_parser parser = {
        .program = {.name = "larder server", .synopsis = "[OPTION]... DIR...", .summary = summary}};
    struct oidc_options oidc = {};
    struct server_options options = {
        .port = 3000, .s3_port = 9000, .console_port = 3080, .rebalance = true, .oidc = &oidc};

    /* NOLINTBEGIN(clang-analyzer-unix.Malloc): options_free() frees the directories. */
    enum options_result parsed = parse(&parser, &options, argc, argv);
    int result = parsed == OPTIONS_BAD ? EXIT_TROUBLE : EXIT_OK;
    if (parsed == OPTIONS_OK && only_parses)
        result = check_as_a_start_would(&options) ? EXIT_OK : EXIT_TROUBLE;
    else if (parsed == OPTIONS_OK)
        result = prepare(&options, argc, argv) ? run(&options) : EXIT_TROUBLE;

    options_free(&parser.program);
    given_free(options.given);
    variables_free(&options);
    buf_free(&options.minio_webhooks);
    minio_openid_free(&options.minio_openid);
    return result;
    /* NOLINTEND(clang-analyzer-unix.Malloc) */
}

int server_run(int argc, char **argv)
{
    if (!token_check_arguments(argc, argv))
        return EXIT_TROUBLE;
    return parse_and_run(argc, argv, false);
}

bool server_check_config(const char *file)
{
    SCOPED_BUF option = {};
    char name[] = "server";
    buf_addf(&option, "--config=%s", file);
    return parse_and_run(2, (char *[]){name, option.data, NULL}, true) == EXIT_OK;
}
