/*
 * Implements `larder init`, with `larder server --setup-only`.
 *
 * The command only adds the lines that server.conf lacks, and replaces the package's line `dir`. A
 * store is therefore the result of an earlier run if the command has nothing left to add. The
 * password and the directories exist before server.conf names them.
 *
 * If the directories have a store that the system disk has forgotten, the command reopens it
 * (reopen.h).
 */
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/accounts/account_text.h"
#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/commands/machine/reopen.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

#define PACKAGE_DIR       SERVICE_STATE_DIR "/store"
#define DEFAULT_ROOT_USER "owner"

struct init_options {
    char *advertise, *root_user;
    bool has_secrets_dir;
};

/* --- The configuration --- */

/* Returns whether server.conf lists exactly the job's directories. */
static bool lists_directories(const struct job *job)
{
    bool is_same = job->conf.options.dirs.count == job->count;
    for (size_t i = 0; i < job->count && is_same; i++)
        is_same = disk_survey_find_dir(&job->survey, job->paths[i]) != NULL;
    return is_same;
}

static bool set_directories(struct job *job)
{
    const struct option_list *dirs = &job->conf.options.dirs;
    if (lists_directories(job))
        return true;

    if (dirs->count > 1 || (dirs->count && strcmp(dirs->items[0], PACKAGE_DIR) != 0)) {
        output_error("the line 'dir' of %s lists other directories, beginning with %s. Give "
                     "those directories, or delete the line",
                     buf_text(&job->service.conf_path), dirs->items[0]);
        return false;
    }

    conf_edit_set(&job->conf.text, "dir", job->paths[0]);
    for (size_t i = 1; i < job->count; i++)
        conf_edit_add(&job->conf.text, "dir", job->paths[i]);
    return true;
}

/* Adds a line, unless server.conf has the value `present` for it. The line gets the value `given`
 * from the command line, or else `standard`. Each of the three may be NULL. */
static bool add_line(struct job *job, const char *name, const char *present, const char *given,
                     const char *standard)
{
    if (present && given && strcmp(present, given) != 0) {
        output_error("%s already has another value for '%s'. Leave the option out, or change the "
                     "value with 'larder config set %s %s'",
                     buf_text(&job->service.conf_path), name, name, given);
        return false;
    }

    if (!present && (given || standard))
        conf_edit_put(&job->conf.text, name, given ? given : standard);
    return true;
}

/* Returns the host name if a new store should advertise it, and otherwise NULL. `larder server`
 * then chooses an IP address, or a name that the operator's own certificate covers. */
static const char *choose_name(const struct job *job)
{
    char *const *settings = job->conf.options.settings;
    const char *name = job->service.host_name;
    bool listens_everywhere =
        !settings[SETTING_LISTEN] || address_is_wildcard(settings[SETTING_LISTEN]);

    if (job->survey.members || !listens_everywhere || settings[SETTING_TLS_CERT])
        return NULL;
    return !address_is_loopback(name) && network_has_address(name) ? name : NULL;
}

/* The values of the lines that neither server.conf nor the command line has. NULL adds no line. */
struct standards {
    const char *listen, *advertise, *root_user, *secrets_dir;
};

static struct standards standards_for_new_store(const struct job *job)
{
    /* An existing store keeps its secrets where they are. */
    const char *secrets_dir = job->survey.members ? NULL : SERVICE_SECRETS_DIR;
    return (struct standards){"0.0.0.0", choose_name(job), DEFAULT_ROOT_USER, secrets_dir};
}

/* The service's user can write the record, so its values might be anything. */
static const char *as_line(const char *value)
{
    return *value && conf_edit_can_put(value) ? value : NULL;
}

static struct standards standards_for_reopening(const struct reopening *reopening)
{
    const struct membership *members = reopening->survey.members;
    const char *secrets_dir =
        membership_has_secrets_in_memory(members) ? SERVICE_SECRETS_DIR : members->secrets_at;
    return (struct standards){.listen = as_line(members->settings[SETTING_LISTEN]),
                              .advertise = as_line(members->settings[SETTING_ADVERTISE]),
                              .root_user = as_line(buf_text(&reopening->copy.root_user)),
                              .secrets_dir = as_line(secrets_dir)};
}

/* Adds the missing lines to the text of server.conf. */
static bool edit_conf(struct job *job, struct standards standards)
{
    const struct init_options *init = job->options.details;
    const struct server_options *present = &job->conf.options;
    SCOPED_BUF password_path = {};
    server_conf_find_password(&job->service, &password_path);

    if (!set_directories(job))
        return false;

    const struct {
        const char *name, *present, *given, *standard;
    } lines[] = {
        {"listen", present->settings[SETTING_LISTEN], NULL, standards.listen},
        {"advertise", present->settings[SETTING_ADVERTISE], init->advertise, standards.advertise},
        {"root-user", present->root_user, init->root_user, standards.root_user},
        {"root-password-file", present->root_password_file, NULL, buf_text(&password_path)},
        {"secrets-dir", present->settings[SETTING_SECRETS_DIR],
         init->has_secrets_dir ? SERVICE_SECRETS_DIR : NULL, standards.secrets_dir},
    };
    for (size_t i = 0; i < countof(lines); i++)
        if (!add_line(job, lines[i].name, lines[i].present, lines[i].given, lines[i].standard))
            return false;
    return true;
}

/* --- Checks --- */

/* Checks that the machine's store is the one that this command would have created. */
static bool check_same_store(struct job *job)
{
    const struct membership *members = job->survey.members;
    if (lists_directories(job) && !members->joined) {
        if (!edit_conf(job, standards_for_new_store(job)))
            return false;
        if (buf_equal(&job->conf.text.lines, &job->conf.saved))
            return true;
    }

    output_error("this machine already has a store, in %s, so nothing was changed. To add disks, "
                 "use 'larder disk add DIR...'. To change a setting, use 'larder config set'.%s",
                 members->disks[0].path,
                 members->secured ? ""
                                  : " To open the store to the network, run 'larder token --listen "
                                    "0.0.0.0 >/dev/null'.");
    return false;
}

/* Checks that the machine neither has a store on missing disks, nor is about to join a store. */
static bool check_unused(const struct job *job)
{
    SCOPED_BUF token = {};
    if (!server_conf_read_token(&job->service, &token))
        return false;

    if (access(SERVICE_STATE_FILE, F_OK) == 0)
        output_error("this machine has had a store, whose disks are missing. Mount them, and start "
                     "the service. To create a new, empty store instead, delete " SERVICE_STATE_FILE
                     ", move any " SERVICE_SECRETS_DIR " away, and run this command again");
    else if (token.len)
        output_error("this machine is set up to join another store. Continue with 'larder join'. "
                     "To create a new store instead, delete %s",
                     buf_text(&job->service.token_path));
    else if (job->conf.machines.count)
        output_error("%s has the line 'machines', with which the machines create their store "
                     "together. Start the service on each of them, or delete that line",
                     buf_text(&job->service.conf_path));
    else if (!job->service.is_stopped)
        output_error("the service is trying to start. Run 'systemctl stop " SERVICE_UNIT
                     "', and then this command again");
    else
        return true;
    return false;
}

/* Checks that a password that the operator has chosen is not open to the machine's other users. */
static bool check_password(const struct job *job)
{
    SCOPED_BUF usual = {};
    struct stat info;
    server_conf_find_password(&job->service, &usual);
    const char *path = job->conf.options.root_password_file;
    if (!path)
        path = buf_text(&usual);

    if (stat(path, &info) || !(info.st_mode & S_IROTH))
        return true;
    output_error("every user of this machine can read the administrator's password. Run 'chgrp "
                 "larder %s' and 'chmod 640 %s', and then this command again",
                 path, path);
    return false;
}

/* Checks that the name to be advertised resolves. It need not lead to an address of this machine,
 * because a router may translate addresses. */
static bool check_advertised_name(const struct job *job)
{
    const struct init_options *init = job->options.details;
    const char *name = job->conf.options.settings[SETTING_ADVERTISE];
    char address[NETWORK_HOST_SIZE];
    if (init->advertise)
        name = init->advertise;
    if (!name || !*name)
        return true;

    network_numeric(name, address);
    if (network_is_numeric(address))
        return true;
    output_error("nothing was changed, because the store would advertise the name %s, which this "
                 "machine cannot resolve. Correct its spelling, or add it to DNS or /etc/hosts",
                 name);
    return false;
}

/* Surveys the job's directories in place of those in server.conf, and checks that they are new. */
static bool check_directories(struct job *job)
{
    disk_survey_free(&job->survey);
    for (size_t i = 0; i < job->count; i++)
        if (!disk_survey_add(&job->survey, job->paths[i]))
            return false;

    if (job->survey.members) {
        output_error("%s already has a store, so nothing was changed. To run that store again, see "
                     "larder-install(7), 'Reinstall the system'",
                     job->survey.members->disks[0].path);
        return false;
    }

    for (size_t i = 0; i < job->count; i++)
        if (!new_directory_check(&job->service, &job->survey, job->paths[i],
                                 job->options.allow_shared))
            return false;
    return true;
}

/* The text of server.conf is edited first, because that needs the survey of its own directories. */
static bool plan(struct job *job)
{
    if (!check_unused(job) || !check_password(job))
        return false;
    if (!edit_conf(job, standards_for_new_store(job)) || !check_directories(job))
        return false;
    if (!check_advertised_name(job))
        return false;

    say("A new store will be created on %zu disk%s, with the index in %s.\n", job->count,
        job->count == 1 ? "" : "s", job->paths[0]);
    return true;
}

/* --- Changes --- */

/* Creates the root password's file, unless server.conf names a file or the operator has made it. */
static bool create_password(const struct job *job)
{
    SCOPED_BUF password = {};
    char digits[IDENTITY_SIZE + 1];
    if (job->conf.options.root_password_file)
        return true;

    if (!server_conf_read_password(&job->service, &password))
        return false;
    if (password.len)
        return true;

    if (durable_new_identity(digits)) {
        output_error("cannot generate a password, because the kernel provides no random bytes");
        return false;
    }
    buf_addf(&password, "%s\n", digits);
    return server_conf_write_password(&job->service, &password);
}

/* Lets the service read a password that the operator has saved with a mode such as 600. If
 * server.conf names another file than the usual one, the service's user may have chosen that name,
 * so the file is left alone. */
static bool open_password_to_service(const struct job *job)
{
    SCOPED_BUF usual = {};
    server_conf_find_password(&job->service, &usual);
    const char *path = job->conf.options.root_password_file;
    if (path && strcmp(path, buf_text(&usual)) != 0)
        return true;
    return server_conf_open_password_to_service(&job->service);
}

static bool create_directories(const struct job *job)
{
    /* systemd creates this directory only at the service's first start. */
    if (access(SERVICE_STATE_DIR, F_OK) && !new_directory_create(&job->service, SERVICE_STATE_DIR))
        return false;

    for (size_t i = 0; i < job->count; i++)
        if (!new_directory_create(&job->service, job->paths[i]))
            return false;
    return true;
}

static bool create_store(struct job *job)
{
    SCOPED_BUF banner = {};
    job_prepare_undo(job);
    if (!create_directories(job) || !create_password(job) || !job_save(job))
        return false;

    struct child setup = {};
    service_begin_setup(&job->service, &setup);
    if (service_run(&job->service, &setup, NULL, &banner))
        return true;

    /* The setup has failed. Undo the edit, unless the disks already have a record. */
    if (job_reload(job) && !job->survey.members)
        job_undo(job);
    output_error("the store was not created. Correct the cause above, and run the command again");
    return false;
}

/* --- The verdict --- */

/* A new store knows which failures it survives once it has counted its replicas. */
static bool is_ready(const struct job *job)
{
    const struct store_status *status = &job->store.status;
    return status->ready && (status->survives.known || status->census.whole);
}

/* Prints a service's URL, unless it is turned off. `port` is its line in server.conf, or NULL. */
static void say_url(const struct job *job, const char *service, const char *port, unsigned standard)
{
    const struct membership *members = job->survey.members;
    char address[VOLUME_NAME_MAX + 1];
    uint64_t number = standard;
    if (port && !decimal_parse(port, &number))
        return;

    (void)address_format(address, sizeof address, members->host, (unsigned)number);
    say("  %-15s %s://%s\n", service, members->tls ? "https" : "http", address);
}

static void say_access(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct server_conf *conf = &job->conf;
    const char *home = disk_survey_find_file(&job->survey, "security/ca.pem");

    say_url(job, "S3", conf->s3, 9000);
    say_url(job, "Console", conf->console, 3080);
    say_url(job, "Native API", NULL, conf->options.port);
    say("  Administrator   %s, whose password is in %s\n", conf->options.root_user,
        conf->options.root_password_file);
    if (home && members->tls && !members->settings[SETTING_TLS_CERT][0])
        say("  CA certificate  %s/security/ca.pem (give clients only this file)\n", home);
}

static void say_secrets(const struct job *job)
{
    const char *dir = job->survey.members->secrets_at;
    if (*dir && disk_survey_find_file(&job->survey, COPY_FILE))
        say("Record the root password outside this machine now. It is in %s.\n"
            "The store's secrets are in %s, and the data directories have only an\n"
            "encrypted copy. If the system disk fails, this command opens it with that password.\n"
            "If you lose both, the objects that the store has encrypted are lost too.\n",
            job->conf.options.root_password_file, dir);
    else if (*dir)
        say("The store's secrets are only in %s. Back that directory up now, or\n"
            "you lose all access keys with the system disk; see larder-secrets(7).\n",
            dir);
    else
        say("The store's secrets are on every data disk, so a disk that leaves your hands opens\n"
            "the store. To keep them on the system disk instead, see larder-secrets(7).\n");
}

static void say_verdict(const struct job *job)
{
    const struct store_status *status = &job->store.status;
    const char *host = job->survey.members->host;
    SCOPED_BUF ports = {};

    say("Done: the store is ready.\n");
    if (status->has_survives)
        say("Survives: %s.\n", status->survives.statement.text);
    say("\n");
    say_access(job);

    server_conf_describe_ports(&job->conf, &ports);
    say("\n%s\n", buf_text(&ports));
    if (!network_is_numeric(host))
        say("Clients and other machines must be able to resolve the name %s.\n", host);

    say("\n");
    say_secrets(job);
    say("Keep a copy of %s, and back up the objects with 'larder offsite setup'.\n",
        buf_text(&job->service.config_dir));

    say("\nTo add a machine, run this there. Three machines that have etcd-server get failover.\n"
        "  ssh %s larder token | larder join DIR...\n",
        host);
}

/* --- The job --- */

static bool start_store(struct job *job)
{
    if (!service_enable(&job->service) || !service_start(&job->service))
        return false;
    return job_await_disks(job) && job_await(job, is_ready, "the store is ready");
}

/* The operator learns of the present root password before the former one stops working. */
static bool finish_reopening(struct job *job)
{
    if (!reopen_update_password(job))
        return false;
    say_verdict(job);
    return reopen_drop_former_copy(job);
}

static bool create_or_continue(struct job *job)
{
    bool has_store = job->survey.members != NULL;
    bool may_continue = has_store ? check_same_store(job) : plan(job);
    if (!may_continue)
        return false;
    if (has_store)
        say("These directories already have the store, so the service will run with them.\n");
    if (job_end_if_dry_run(job))
        return true;

    if (!open_password_to_service(job))
        return false;
    if (!has_store && !create_store(job))
        return false;
    if (!start_store(job))
        return false;

    /* An interrupted run may have reopened the store with its former password. */
    if (disk_survey_find_file(&job->survey, FORMER_COPY_FILE))
        return finish_reopening(job);
    say_verdict(job);
    return true;
}

static bool reopen(struct job *job, struct reopening *reopening)
{
    bool is_conf_lost = !job->survey.members;
    if (!check_password(job) || !reopen_plan(job, reopening))
        return false;
    if (!edit_conf(job, standards_for_reopening(reopening)))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (!open_password_to_service(job))
        return false;
    if (!service_stop(&job->service) || !reopen_restore(job, reopening))
        return false;
    if (!job_save(job) || !job_reload(job))
        return false;
    if (is_conf_lost)
        say("The disks remember only some settings, so check 'larder config' afterwards.\n");

    return start_store(job) && finish_reopening(job);
}

/* Returns whether the surveyed directories have a store whose configuration or secrets are lost. */
static bool needs_reopening(const struct job *job, const struct disk_survey *survey)
{
    char token[FILE_PATH_SIZE];
    if (!reopen_is_possible(survey))
        return false;
    if (!job->survey.members)
        return true;
    return lists_directories(job) && !stored_token_find(survey->members, token);
}

static bool init(struct job *job)
{
    struct reopening *reopening = xcalloc(1, sizeof *reopening);

    bool ok = true;
    for (size_t i = 0; i < job->count && ok; i++)
        ok = disk_survey_add(&reopening->survey, job->paths[i]);
    if (ok && needs_reopening(job, &reopening->survey))
        ok = reopen(job, reopening);
    else if (ok)
        ok = create_or_continue(job);

    disk_survey_free(&reopening->survey);
    secrets_copy_free(&reopening->copy);
    buf_free(&reopening->password);
    free(reopening);
    return ok;
}

/* --- The command line --- */

static bool check_options(const struct init_options *init)
{
    if (init->advertise) {
        address_trim_host(init->advertise);
        if (!network_is_valid_host(init->advertise) || address_is_wildcard(init->advertise) ||
            address_is_loopback(init->advertise)) {
            output_error("--advertise: '%s' is not valid. Give a host name or IP address at which "
                         "other machines reach this one, without a scheme or a port",
                         options_redact(init->advertise));
            return false;
        }
    }

    const char *why = init->root_user ? account_text_check_name(init->root_user) : NULL;
    if (why)
        output_error("--root-user is not valid: %s", why);
    return !why;
}

static const char summary[] =
    "Creates a store on this machine, and starts it as a service that serves the network, with\n"
    "TLS and an administrator's access key. Run it as root, after you have installed the package\n"
    "and mounted the disks. Give one DIR for each disk, beginning with the fastest, which also\n"
    "holds the index. The store keeps one replica per disk, up to three.\n\n"
    "The command creates the directories and /etc/larder/root-password, completes\n"
    "/etc/larder/server.conf, and says how to reach the store. It keeps an existing password and\n"
    "your own settings, and never replaces a store. If it is interrupted, run it again.\n\n"
    "The store's secrets stay on the system disk, and each DIR gets a copy that is encrypted with\n"
    "the root password. Record that password elsewhere. After a reinstallation, the same command\n"
    "reopens the store. It asks for the password, or reads it from standard input.\n\n"
    "For a store of several machines, run it on only one, and add the others with 'larder join'.\n"
    "To try larder without a service, run 'larder server DIR' instead.\n"
    "Exit status: 0 the store is ready, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Create a store on two disks.\n"
    "  larder init /mnt/disk1/larder /mnt/disk2/larder\n"
    "  # Create a store on the system disk, which clients reach by another name.\n"
    "  larder init --advertise s3.example /var/lib/larder/store";

int init_run(int argc, char **argv)
{
    struct init_options details = {};
    struct job_options o = {.details = &details, .lacks_allow_loss = true};
    const struct option_spec options[] = {
        {"advertise", 0, OPTION_TEXT, (void *)&details.advertise, 0, 0, NULL, "HOST",
         "name at which clients and other machines reach this machine (default: its host name if "
         "that resolves, otherwise its IP address)"},
        {"root-user", 0, OPTION_TEXT, (void *)&details.root_user, 0, 0, NULL, "NAME",
         "name of the administrator's access key (default: " DEFAULT_ROOT_USER ")"},
        {"secrets-on-system-disk", 0, OPTION_FLAG, &details.has_secrets_dir, 0, 0, NULL, NULL,
         "keep the store's secrets off the data disks, which is the default"},
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "only check, and say what would happen"},
        {"allow-shared", 0, OPTION_FLAG, &o.allow_shared, 0, 0, NULL, NULL,
         "accept a DIR that shares its disk with the system or with another DIR"},
    };
    const struct option_program program = {"larder init", "[OPTION]... DIR...", summary, options,
                                           countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program.name, argc - rest, 1, DISKS_MAX) &&
        check_options(&details))
        result = job_run(init, &o, BY_HAND("run 'larder server DIR...'"), argv + rest,
                         (size_t)(argc - rest));
    options_free(&program);
    return result;
}
