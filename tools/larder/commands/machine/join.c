/*
 * Implements `larder join`, with `larder server --setup-only --token`.
 *
 * The token is saved for the service before server.conf names the directories. A start at any
 * moment therefore joins the store or fails, and never creates a second store on those directories.
 *
 * The machine is a *member* if its directories have a membership record already, as they do after
 * an interrupted run or a reinstallation. `job->survey.members` is NULL otherwise.
 */
#include "tools/larder/commands/machine/join.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/file_advice.h"
#include "common/format/network/address.h"
#include "tools/larder/commands/machine/contact.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

#define EXAMPLE "'ssh OTHER larder token | larder join DIR...'"

enum { TOKEN_MAX = 1024 * 1024 };

/* --- Checks --- */

/* Surveys the job's directories in place of those in server.conf, unless those have a store. */
static bool check_directories(struct job *job)
{
    if (!job->survey.members)
        disk_survey_free(&job->survey);
    for (size_t i = 0; i < job->count; i++)
        if (!disk_survey_add(&job->survey, job->paths[i]))
            return false;

    for (size_t i = 0; i < job->count && !job->survey.members; i++)
        if (!new_directory_check(&job->service, &job->survey, job->paths[i],
                                 job->options.allow_shared))
            return false;
    return true;
}

/* Gives a job without directories the working disks of this machine, which must be a member. */
static bool keep_disks(struct job *job)
{
    if (!job_lock(job))
        return false;

    const struct membership *members = job->survey.members;
    for (size_t i = 0; members && i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (disk_survey_condition(&job->survey, disk) == DISK_WORKS)
            memcpy(job->paths[job->count++], disk->path, DISK_PATH_SIZE);
    }
    if (!job->count) {
        output_error("%s lists no working disk of a store, so give one directory for each disk, as "
                     "in 'ssh OTHER larder token | larder join /mnt/disk1/larder'",
                     buf_text(&job->service.conf_path));
        return false;
    }

    job->keeps_disks = true;
    return job_check_other_disks(job, false);
}

/* Checks that a member belongs to the token's store, and that the command names exactly its disks.
 * Each disk that has been initialized must still work. */
static bool check_member(const struct job *job, const struct token *token)
{
    const struct membership *members = job->survey.members;
    bool fits = members->disk_count == job->count;
    for (size_t i = 0; i < members->disk_count && fits; i++)
        fits = job_names(job, members->disks[i].path) &&
               (!members->disks[i].initialized ||
                disk_survey_condition(&job->survey, &members->disks[i]) == DISK_WORKS);

    if (strcmp(members->store, token->store) != 0)
        output_error("%s belongs to a different store from the token, so nothing was changed. If "
                     "you no longer need that store, run 'systemctl stop " SERVICE_UNIT
                     "', and move its directories away",
                     members->disks[0].path);
    else if (!fits && !job->keeps_disks)
        output_error("this machine is already part of the store, with %zu disk%s, beginning with "
                     "%s. To change its disks, use 'larder disk add', 'replace' or 'remove'",
                     members->disk_count, members->disk_count == 1 ? "" : "s",
                     members->disks[0].path);
    else
        return true;
    return false;
}

static bool check_token(const struct job *job, const struct token *token)
{
    char host[NETWORK_HOST_SIZE];
    (void)addresses_split(token->master, host);
    if (network_is_numeric_loopback(host))
        output_error("the token's store listens only on loopback. Run 'larder token' on its "
                     "machine to see what must change");
    else if (token->tls && !token->ca_key.len && !job->conf.options.settings[SETTING_TLS_CERT])
        output_error("the store uses your own certificates, so this machine needs a certificate "
                     "too. Name its files in the lines 'tls-cert' and 'tls-key' of %s",
                     buf_text(&job->service.conf_path));
    else
        return true;
    return false;
}

static bool confirm(const struct job *job)
{
    if (job->options.yes || job->options.dry_run || question_ask_tty("Continue?"))
        return true;
    output_error("nothing was changed. To continue without a question, add --yes");
    return false;
}

/* Points out an old disk that is still mounted here, and need not be given up. */
static void warn_if_mounted(const struct listed_volume *volume)
{
    SCOPED_BUF path = BUF_INIT, id = BUF_INIT;
    buf_addf(&path, "%s/.larder/id", volume->dir);
    if (!durable_read(AT_FDCWD, buf_text(&path), &id) &&
        strncmp(buf_text(&id), volume->id, IDENTITY_SIZE) == 0)
        output_error("warning: the volume %s is still in %s. To keep its objects, give the "
                     "directories that this machine had before",
                     volume->address, volume->dir);
}

/*
 * Checks that the old machine at `contact->old_host` can be given up, and gets the operator's
 * consent.
 */
static bool plan_replacement(struct job *job, const struct contact *contact)
{
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice choice = {.items = items};
    for (size_t i = 0; i < job->store.volumes.count; i++)
        if (address_has_host(job->store.volumes.items[i].address, contact->old_host))
            job_choose_volume(job, job->store.volumes.items[i].name, &choice);

    /* Refuse if an old volume is still running. This is skipped while this machine's own service
     * runs, because that may not have noticed yet that its disks were unmounted. */
    for (size_t i = 0; i < choice.count && !job->service.is_active; i++)
        if (departure_is_running(&items[i])) {
            output_error("the store's volume %s is still running. To replace that machine, switch "
                         "it off first. To add this machine, give it another host name and address",
                         items[i].entry->address);
            return false;
        }

    for (size_t i = 0; i < choice.count; i++)
        warn_if_mounted(items[i].entry);
    say("The store knows this machine as %s. Its old disks will be given up, and the new disks "
        "will be filled.\n",
        contact->old_host);

    if (!contact->takes_over)
        return job_check_loss(job, &choice) && confirm(job);

    output_error("the old machine had the only index, which will be rebuilt from the other "
                 "machines. Any object that was only on the old disks will be lost, and larder "
                 "cannot count those objects. The old machine must stay switched off");
    return job_accept_loss(job) && confirm(job);
}

static bool plan(struct job *job, struct contact *contact)
{
    SCOPED_BUF ports = BUF_INIT;
    if (!check_token(job, &contact->machine.token) || !contact_identify(contact, job) ||
        !job_check_encryption(job))
        return false;

    say("This machine will join the store at %s%s%s.\n", contact->machine.token.master,
        *contact->advertise ? ", as " : "", contact->advertise);
    server_conf_describe_ports(&job->conf, &ports);
    say("%s\n", buf_text(&ports));

    if (contact->old_host[0])
        return plan_replacement(job, contact);
    if (!job->store.status.availability.is_cluster)
        say("The store's only master may restart, which briefly interrupts the whole store.\n");

    /* The state file exists only if this machine has had a store before. */
    if (access(SERVICE_STATE_FILE, F_OK))
        return true;
    say("This machine has been part of a store, but the token's store does not know it. If its "
        "disks are only unmounted, or this is the wrong token, do not continue.\n");
    return confirm(job);
}

/* --- Changes --- */

/* Returns whether the lines `machines` and `secret` can stay, because they describe this store. */
static bool has_same_secret(const struct job *job, const struct token *token)
{
    const char *path = job->conf.options.settings[SETTING_SECRET];
    SCOPED_BUF secret = BUF_INIT;
    if (!job->conf.machines.count || !path || durable_read(AT_FDCWD, path, &secret))
        return false;
    return buf_equal(&secret, &token->secret);
}

/* Returns a setting from server.conf, or else from the record. */
static const char *find_setting(const struct job *job, enum setting setting)
{
    const char *line = job->conf.options.settings[setting];
    if (line)
        return line;
    return job->survey.members ? job->survey.members->settings[setting] : "";
}

/* Returns whether a member's file with the cluster secret is missing or revoked. */
static bool needs_secret(const struct job *job, const struct token *token)
{
    const char *path = find_setting(job, SETTING_SECRET);
    SCOPED_BUF secret = BUF_INIT;
    if (!job->survey.members || !*path || token_is_revoked(token, &job->survey.members->revoked))
        return false;

    if (durable_read(AT_FDCWD, path, &secret) == ST_NOT_FOUND)
        return true;
    return revocations_have(&token->revoked, &secret);
}

/* Returns whether the store has replaced secrets, and the member has yet to learn of that. */
static bool has_new_revocations(const struct membership *members, const struct token *token)
{
    struct revocations merged = members->revoked;
    revocations_merge(&merged, &token->revoked);
    return strcmp(merged.hex, members->revoked.hex) != 0;
}

/* Returns whether server.conf lists exactly the disks that the machine is to have. */
static bool is_configured(const struct job *job)
{
    const struct option_list *dirs = &job->conf.options.dirs;
    if (job->keeps_disks)
        return true;

    bool is_same = dirs->count == job->count;
    for (size_t i = 0; i < job->count && is_same; i++)
        is_same = inspection_is_listed(dirs, job->paths[i]);
    return is_same;
}

/* Writes a member's remembered address into a server.conf that is new after a reinstallation. */
static void restore_address(struct job *job, enum setting setting)
{
    const char *host = job->survey.members->settings[setting];
    bool is_given = job->conf.options.settings[setting] || job->conf.machines.count;
    if (!is_given && network_is_valid_host(host))
        conf_edit_set(&job->conf.text, setting_names[setting], host);
}

/*
 * Changes the text of server.conf. A member gets back only the lines that a reinstallation has
 * removed. A new machine also loses the lines of any former store, and listens on the network.
 */
static void edit_conf(struct job *job, const struct contact *contact)
{
    const struct token *token = &contact->machine.token;
    const char *listen = job->conf.options.settings[SETTING_LISTEN];
    struct buf *text = &job->conf.text;

    bool lists_directories = !is_configured(job);
    for (size_t i = 0; i < job->count && lists_directories; i++) {
        if (i == 0)
            conf_edit_set(text, "dir", job->paths[i]);
        else
            conf_edit_add(text, "dir", job->paths[i]);
    }

    /*
     * Keep the secrets in the service's usual secrets directory if the member has done so before,
     * or if the machine that wrote the token has a secrets directory.
     */
    bool has_usual_dir = job->survey.members
                             ? strcmp(job->survey.members->secrets_at, SERVICE_SECRETS_DIR) == 0
                             : token->has_secrets_dir;
    if (has_usual_dir && !job->conf.options.settings[SETTING_SECRETS_DIR])
        conf_edit_set(text, "secrets-dir", SERVICE_SECRETS_DIR);

    if (job->survey.members && lists_directories) {
        restore_address(job, SETTING_LISTEN);
        restore_address(job, SETTING_ADVERTISE);
    }
    if (job->survey.members)
        return;

    conf_edit_remove(text, "without", NULL);
    conf_edit_remove(text, "forget", NULL);
    if (!has_same_secret(job, token)) {
        conf_edit_remove(text, "machines", NULL);
        conf_edit_remove(text, "secret", NULL);
    }

    if (!listen || !*listen || address_is_loopback(listen))
        conf_edit_set(text, "listen", *token->master == '[' ? "::" : "0.0.0.0");
    if (contact->advertise[0])
        conf_edit_set(text, "advertise", contact->advertise);

    /*
     * If this machine replaces another, mark the replacement as unfinished, and note the old host.
     * Otherwise remove those comments.
     */
    for (size_t i = 0; i < job->count; i++)
        job_set_unfinished(job, "replace", job->paths[i], contact->old_host[0]);
    SCOPED_BUF comment = BUF_INIT;
    buf_addf(&comment, JOB_REPLACES "%s", contact->old_host);
    conf_edit_set_comment(text, JOB_REPLACES, false);
    conf_edit_set_comment(text, buf_text(&comment), network_is_valid_host(contact->old_host));
}

static bool run_setup(struct job *job, const struct buf *token)
{
    SCOPED_BUF banner = BUF_INIT;
    struct child setup = {0};
    service_begin_setup(&job->service, &setup);
    child_add(&setup, "--token=/dev/stdin");
    for (size_t i = 0; i < job->count; i++)
        if (job_is_unfinished(job, "replace", job->paths[i]) && !job->survey.members)
            child_add(&setup, "--replace=%s", job->paths[i]);

    /* The setup needs every disk, unless it is excused. */
    for (size_t i = 0; job->keeps_disks && i < job->survey.members->disk_count; i++) {
        const char *path = job->survey.members->disks[i].path;
        if (!job_names(job, path) && !inspection_is_listed(&job->conf.options.without, path))
            child_add(&setup, "--without=%s", path);
    }
    return service_run(&job->service, &setup, token, &banner);
}

/*
 * Stops the service, saves the token and server.conf, and has `larder server --setup-only` prepare
 * the directories. The caller starts the service again.
 */
static bool set_up(struct job *job, const struct contact *contact, const struct buf *token)
{
    SCOPED_BUF old_conf = BUF_INIT, old_token = BUF_INIT;
    bool is_member = job->survey.members != NULL;
    buf_adds(&old_conf, buf_text(&job->conf.saved));
    edit_conf(job, contact);

    if (!server_conf_read_token(&job->service, &old_token) || !service_stop(&job->service))
        return false;

    for (size_t i = 0; i < job->count && !is_member; i++)
        if (!new_directory_create(&job->service, job->paths[i]))
            return false;
    /* systemd creates this directory only at the service's first start. */
    if (access(SERVICE_STATE_DIR, F_OK) && !new_directory_create(&job->service, SERVICE_STATE_DIR))
        return false;

    if (needs_secret(job, &contact->machine.token)) {
        SCOPED_BUF path = BUF_INIT;
        buf_addf(&path, "%s/secret", buf_text(&job->service.config_dir));
        conf_edit_set(&job->conf.text, "secret", buf_text(&path));
        if (!server_conf_write_secret(&job->service, buf_text(&path),
                                      &contact->machine.token.secret))
            return false;
    }
    /* That line would override the secret that the machine keeps for decrypting the access keys. */
    if (is_member && has_new_revocations(job->survey.members, &contact->machine.token))
        conf_edit_remove(&job->conf.text, "previous-secret", NULL);
    if (!server_conf_write_token(&job->service, token) || !job_save(job))
        return false;

    if (run_setup(job, token))
        return true;

    /* The setup has failed. Undo the changes, unless the disks already have a record. */
    if (job_reload(job) && !job->survey.members) {
        job_undo(job, &old_conf);
        (void)!server_conf_write_token(&job->service, &old_token);
    }
    output_error("this machine has not joined. Correct the cause above, and run the command again");
    return false;
}

/* --- Waiting --- */

/* Returns whether a comment in server.conf names the volume's host as the one that is replaced. */
static bool is_on_old_machine(const struct job *job, const struct listed_volume *volume)
{
    SCOPED_BUF comment = BUF_INIT;
    char host[NETWORK_HOST_SIZE];
    (void)addresses_split(volume->address, host);
    buf_addf(&comment, JOB_REPLACES "%s", host);
    return *host && conf_edit_count_comments(&job->conf.saved, buf_text(&comment));
}

/*
 * Returns whether the store's roster has this machine with its first volume. If the store has no
 * cluster, a roster that lacks the machine is not waited for.
 */
static bool is_in_roster(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct roster_machine *self =
        job->store.roster ? roster_find(job->store.roster, members->machine) : NULL;
    return self ? roster_has_volume(self, members->disks[0].name)
                : !roster_is_clustered(members->roster);
}

/* Gives up the offline volumes of the machine that this one replaces. The roster must have this
 * machine first, or the old machine's departure could end failover. */
static bool give_up_old_volumes(struct job *job)
{
    SCOPED_BUF responses = BUF_INIT;
    if (!conf_edit_count_comments(&job->conf.saved, JOB_REPLACES))
        return true;

    bool ok = job_await(job, is_in_roster, "the other machines know this machine");
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < job->store.volumes.count && ok; i++) {
        const struct listed_volume *volume = &job->store.volumes.items[i];
        const struct member_volume *known = member_volumes_find(&members->volumes, volume->name);
        bool is_left_over = known && !addresses_is_local(members, known) &&
                            volume_offline(volume->now.state) && is_on_old_machine(job, volume);
        if (is_left_over) {
            const char *words[] = {"remove-volume", "--lost", volume->name,
                                   job->options.allow_loss ? "--yes" : NULL, NULL};
            say("Giving up the old volume %s.\n", volume->name);
            ok = job_run_command(job, words, &responses);
        }
    }
    return ok;
}

bool join_refill(struct job *job)
{
    bool ok = service_start(&job->service);
    if (ok)
        ok = job_await_disks(job);
    if (ok)
        ok = give_up_old_volumes(job);
    if (ok)
        ok = job_await_repair(job);
    if (ok)
        ok = job_finish(job);

    if (ok) {
        job_await_availability(job);
        job_say_state(job);
    }
    job_say_keep();
    return ok;
}

/* --- The job --- */

/* Returns whether a member has lost its secrets directory, or has missed a change of the CA. */
static bool needs_token(const struct membership *members, const struct token *token)
{
    char path[FILE_PATH_SIZE];
    return has_new_revocations(members, token) ||
           (members->secrets_at[0] && !stored_token_find(members, path));
}

static bool join_store(struct job *job, struct contact *contact, const struct buf *token)
{
    bool is_member = job->survey.members != NULL;
    bool may_join = is_member ? check_member(job, &contact->machine.token) : plan(job, contact);
    if (!may_join)
        return false;
    if (is_member)
        say("These directories already belong to the store, so the service will run with them.\n");

    bool is_set_up = is_member && is_configured(job) &&
                     !needs_secret(job, &contact->machine.token) &&
                     !needs_token(job->survey.members, &contact->machine.token);
    if (is_member && has_new_revocations(job->survey.members, &contact->machine.token)) {
        /* The machines with the new secrets cannot work with this one, so there is nothing to ask.
         */
        say("The store has replaced its secrets, so the service will restart with the new ones.\n");
    } else if (is_member && !is_set_up) {
        job_examine_others(job);
        if (!job_announce_restart(job))
            return false;
    }
    if (job_end_if_dry_run(job))
        return true;

    if (!is_set_up && !set_up(job, contact, token))
        return false;
    if (!service_enable(&job->service))
        return false;
    if (job_is_unfinished(job, "replace", job->paths[0]))
        return join_refill(job);

    if (!service_start(&job->service))
        return false;
    if (!job_await_disks(job) || !job_await_failover(job))
        return false;
    job_await_availability(job);
    job_say_state(job);
    return true;
}

static bool join_with(struct job *job, const struct buf *token)
{
    struct contact contact;
    bool ok = contact_open(&contact, job, token);
    if (ok)
        ok = join_store(job, &contact, token);
    contact_close(&contact);
    return ok;
}

bool join_again(struct job *job)
{
    SCOPED_BUF token = BUF_INIT;
    job->options.yes = true; /* The operator has asked for a replacement. */
    if (!check_directories(job))
        return false;

    if (contact_recall_token(job, &token))
        return join_with(job, &token);
    output_error("this machine has lost all its disks, and cannot reach its store without a new "
                 "token. Run " EXAMPLE
                 ", where OTHER is another machine of the store. If the store "
                 "has no other machine, mount the old disk again, or see larder-offsite(7), "
                 "'Restore the objects'");
    return false;
}

static bool join(struct job *job)
{
    bool has_directories = job->count ? check_directories(job) : keep_disks(job);
    if (!has_directories)
        return false;
    return join_with(job, job->options.token);
}

/* --- The command line --- */

/* Reads the token from a file or from standard input. Standard input may be a socket, which cannot
 * be opened again as /dev/stdin. */
static bool read_token(const char *path, struct buf *token)
{
    bool is_input = !path || strcmp(path, "-") == 0;
    const char *shown = is_input ? "standard input" : file_advice_secret_name(path);
    int fd = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);

    /* Do not read a terminal unless --token names it. `len` is 0 at the end of the input. */
    ssize_t len = -1;
    if (fd >= 0)
        len = path || !isatty(fd);
    while (len > 0 && token->len <= TOKEN_MAX && buf_ok(token)) {
        char chunk[4096];
        len = read(fd, chunk, sizeof chunk);
        if (len > 0)
            buf_add(token, chunk, (size_t)len);
    }

    if (len)
        output_file_error("cannot read the token from", shown,
                          len < 0 ? strerror(errno) : "it is larger than 1 MiB");
    else if (!token->len)
        output_error("join: no token was given. Run " EXAMPLE
                     ", where OTHER is a machine of the store, or add '--token FILE'. If ssh does "
                     "not log in as root, write 'ssh OTHER sudo larder token'");

    if (fd >= 0 && !is_input)
        (void)close(fd);
    return !len && token->len;
}

static const char summary[] =
    "Adds this machine to a store, or replaces a lost machine. Run it as root, after you have\n"
    "installed the package and mounted the disks. Give one DIR for each disk. The command reads\n"
    "the output of 'larder token' from standard input, writes /etc/larder/server.conf, starts\n"
    "the service, and waits for the result. If it is interrupted, run it again.\n\n"
    "A machine that already belongs to the store needs no DIR. The command then installs the\n"
    "token's secrets, if they are newer than the machine's.\n\n"
    "A store gets failover as soon as three of its machines have the package etcd-server.\n\n"
    "To replace a machine, check it with 'larder ok-to-stop', switch it off, and give the new\n"
    "machine its host name or address.\n"
    "The command then asks before it gives up the old disks. If objects would be lost, it asks\n"
    "on a terminal, and otherwise refuses. To remove a machine, use 'larder retire'.\n"
    "Exit status: 0 the machine has joined, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Join the store that runs on store1.\n"
    "  ssh store1 larder token | larder join /mnt/disk1/larder\n"
    "  # Replace a machine with two disks, from a script.\n"
    "  larder join --yes --token token /mnt/disk1/larder /mnt/disk2/larder";

int join_run(int argc, char **argv)
{
    if (!token_check_arguments(argc, argv))
        return EXIT_TROUBLE;

    SCOPED_BUF token = BUF_INIT;
    struct job_options o = {.token = &token};
    char *path = NULL;
    const struct option_spec options[] = {
        {"token", 0, OPTION_TEXT, (void *)&path, 0, 0, NULL, "FILE",
         "read the token from this file (default: standard input)"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "continue without asking, unless objects would be lost"},
        JOB_OPTIONS(o),
    };
    const struct option_program program = {"larder join", "[OPTION]... [DIR]...", summary, options,
                                           sizeof options / sizeof *options};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program.name, argc - rest, 0, DISKS_MAX) &&
        read_token(path, &token))
        result = job_run(join, &o, BY_HAND("start 'larder server' with '--token FILE'"),
                         argv + rest, (size_t)(argc - rest));
    options_free(&program);
    return result;
}
