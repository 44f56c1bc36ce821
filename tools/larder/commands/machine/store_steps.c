/* Asks the store's leader, and runs larder's commands for a job; see store_steps.h. */
#include "tools/larder/commands/machine/store_steps.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>

#include "common/access/secret.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/machine/disks/disk_refusal.h"
#include "tools/larder/commands/machine/secrets_probe.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/disk_rules.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define CLIENT_CONF "client.conf"
#define OLD_DISK_ADVICE                                                                            \
    "If the old disk still works, mount it again, start the store, and run 'larder repair "        \
    "--wait'. 'larder disk remove' can then move its objects. If the disk can only be read, "      \
    "accept the loss, and run 'larder recover' on it afterwards"

enum { POLL_MS = 250, READY_MS = 15 * 1000, HINT_MS = 30 * 1000, WAIT_MS = 120 * 1000 };
/* A volume that is down for less than PAUSE_MS has paused. A wait survives PAUSES_MAX pauses. */
enum { PAUSE_MS = 30 * 1000, PAUSES_MAX = 5 };

/* --- Asking --- */

bool job_connect_to_machines(const struct job *job, const char *dir)
{
    if (!local_config_load_store(dir) || !arguments_connect(local_config_master(), NULL, NULL))
        return false;

    /* A master that refuses the requests would seem to have no index. */
    bool is_locked = local_config_secret() && local_config_is_locked(local_config_secret());
    if (!is_locked || secret_is_set() || !addresses_has_other_volumes(job->survey.members))
        return true;

    output_error("cannot ask the other machines, because this machine's secrets are encrypted "
                 "while 'larder server' is stopped. Put the cluster secret into a file that "
                 "LARDER_SECRET_FILE names, and run the command again. The log of any other "
                 "machine says where it has that secret");
    return false;
}

/* Fetches the store's state into job->store, and returns whether it has a list of volumes. If
 * `masters` is NULL, the client.conf on this machine's disks names them. It connects again each
 * time, because the masters change while machines join. */
static bool fetch(struct job *job, const char *masters)
{
    const char *dir = masters ? NULL : disk_survey_find_file(&job->survey, CLIENT_CONF);
    client_free(job->client);
    departure_free(&job->store);
    job->store = (struct departure){};

    if (dir && local_config_load_store(dir) && arguments_connect(local_config_master(), NULL, NULL))
        masters = local_config_master();
    job->client = masters ? client_new(masters) : NULL;
    if (!job->client)
        return false;

    client_find_leader(job->client);
    if (!departure_fetch_rest(&job->store, job->client, &job->asked))
        return false;
    job->asked = departure_fetch_volumes(&job->store, job->client);
    return job->asked == ST_OK && job->store.volumes.count > 0;
}

/* Works like fetch(), but gives a store that has just restarted a moment to become ready and to
 * count its objects. The result says only whether the store has responded. */
static bool fetch_when_ready(struct job *job, const char *masters)
{
    for (uint64_t until_ms = loop_now_ms() + READY_MS;; interrupt_sleep(POLL_MS)) {
        bool responded = fetch(job, masters);
        bool is_ready = responded && job->store.status.ready && job->store.status.census.whole;
        if (is_ready || !job->client || loop_now_ms() >= until_ms)
            return responded;
    }
}

/* Repeats a fetch. If a change has outdated the store's count since then, it waits a moment for the
 * next count. */
static bool fetch_again(struct job *job, const char *masters)
{
    uint64_t until_ms = job->store.status.census.whole ? loop_now_ms() + READY_MS : 0;
    for (;; interrupt_sleep(POLL_MS)) {
        bool responded = fetch(job, masters);
        if (!responded || job->store.status.census.whole || loop_now_ms() >= until_ms)
            return responded;
    }
}

/* Fetches a status that includes any master or member of etcd that has just stopped. */
static bool fetch_current(struct job *job)
{
    departure_await_etcd(job->client);
    if (!fetch_again(job, NULL))
        return false;
    departure_check_masters(&job->store);
    return true;
}

/* Returns whether this machine has the store's only index, and that index is missing or
 * unusable. */
static bool lacks_only_index(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; members && i < members->disk_count; i++)
        if (job_has_only_index(job, &members->disks[i]))
            return disk_survey_lacks_index(&job->survey, &members->disks[i]);
    return false;
}

/*
 * Returns whether the service can start as it is configured. It cannot if a disk is wiped or is not
 * in server.conf, or if the store's only index is missing.
 */
static bool can_start(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (disk_survey_condition(&job->survey, &members->disks[i]) == DISK_WIPED ||
            !disk_survey_find_dir(&job->survey, members->disks[i].path))
            return false;
    return !lacks_only_index(job);
}

bool job_start_if_stopped(struct job *job)
{
    if (job->service.is_active || job->options.dry_run || !can_start(job))
        return true;

    /* Only the operator can start a server without a unit. It is needed to count any losses. */
    if (!job->service.has_unit)
        return job->options.allow_loss || service_start(&job->service);

    (void)service_start(&job->service);
    return job_reload(job) && job_require_store(job);
}

bool job_examine_store(struct job *job, const char *masters)
{
    output_note("Checking the store.");
    /* A master whose disk was unmounted may still respond, but will not become ready. */
    bool responded = lacks_only_index(job) ? fetch(job, masters) : fetch_when_ready(job, masters);
    if (!responded)
        return false;
    if (departure_await_checks(job->client))
        return masters ? fetch_again(job, masters) : fetch_current(job);

    /* No count of losses may rely on a disk that is untested. */
    departure_free(&job->store);
    job->store = (struct departure){};
    return false;
}

void job_refresh_store(struct job *job)
{
    (void)fetch_when_ready(job, NULL);
}

void job_examine_others(struct job *job)
{
    if (!job->service.is_stopped && role_of(job->survey.members) != ROLE_SOLE)
        (void)job_examine_store(job, NULL);
}

void job_choose_volume(const struct job *job, const char *name, struct volume_choice *choice)
{
    const struct listed_volume *entry = volume_list_by_name(&job->store.volumes, name);
    if (!entry || choice->count == DISKS_MAX)
        return;
    struct chosen_volume *volume = &choice->items[choice->count++];
    *volume = (struct chosen_volume){.entry = entry};
    (void)snprintf(volume->name, sizeof volume->name, "%s", entry->name);
}

/* --- Checks --- */

/*
 * Counts the objects that would be lost with the chosen volumes. The count is unknown if the store
 * has not responded, or if its index is restored and may not match the volumes.
 */
static struct last_keys count_loss(const struct job *job, const struct volume_choice *choice)
{
    struct last_keys last = {.is_known = job->store.volumes.count && !job->store.status.restored};
    if (last.is_known && choice->count)
        last = departure_count_last(choice, job->client);
    return last;
}

/* Returns true if no object would be lost, or if the operator accepts the loss. */
static bool check_count(struct job *job, struct last_keys last)
{
    uint64_t lost = last.readable + last.unreadable;
    if (last.is_known && !lost)
        return true;

    if (!last.is_known)
        output_error("objects may be lost, because no master can tell whether the other disks have "
                     "them all. Start the store's machines, and see 'larder status'");
    else
        output_error(
            "%" PRIu64 " object%s would be lost, because the disks that are up have no "
            "replica, or too few fragments. Start any machine that is down. " OLD_DISK_ADVICE,
            lost, lost == 1 ? "" : "s");
    return job_accept_loss(job);
}

bool job_check_loss(struct job *job, const struct volume_choice *choice)
{
    return check_count(job, count_loss(job, choice));
}

bool job_check_lost_disks(struct job *job)
{
    const struct membership *members = job->survey.members;
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice choice = {.items = items};

    /* Count the job's lost disks, and the disks whose replacement or removal is unfinished. */
    size_t lost = 0;
    size_t unfilled = unfinished_count(&job->conf.saved_marks, UNFINISHED_REMOVE, NULL);
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!disk->name[0])
            continue;
        if (job_names(job, disk->path) && disk_survey_condition(&job->survey, disk) != DISK_WORKS) {
            job_choose_volume(job, disk->name, &choice);
            lost++;
        } else {
            unfilled += job_is_unfinished(job, UNFINISHED_REPLACE, disk->path);
        }
    }
    if (!lost)
        return true;

    /*
     * Prefer the master's count. If a sole master cannot even start, judge by the number of disks
     * that the store's layout can lose.
     */
    struct last_keys last = count_loss(job, &choice);
    if (last.is_known || role_of(members) != ROLE_SOLE || can_start(job))
        return check_count(job, last);

    say("The store cannot run without the old disk, so it cannot count the objects that depend on "
        "it.\n");
    if (disk_rules_survives(members, lost + unfilled))
        return true;
    output_error("objects may be lost, because the other disks have too few replicas or fragments, "
                 "or are still being filled. " OLD_DISK_ADVICE);
    return job_accept_loss(job);
}

bool job_check_not_refilling(const struct job *job, const char *path)
{
    enum refill refill = disk_rules_refill(&job->store.status, &job->store.volumes);
    if (!job->store.volumes.count || job->store.status.restored)
        output_error("%s must stay for now, because the store cannot tell which objects depend on "
                     "it. See 'larder status'",
                     path);
    else if (refill == REFILL_UNKNOWN)
        output_error("%s must stay for now, because the store is still counting its replicas. Wait "
                     "until 'larder repair --wait' succeeds",
                     path);
    else if (refill == REFILL_NEEDED)
        output_error("%s must stay for now, because another disk is down or is being refilled. "
                     "Wait until 'larder repair --wait' succeeds",
                     path);
    else
        return true;
    return false;
}

/* Reads the declaration from server.conf, or else from the file of its line `volume-config`. */
static bool declares_encryption(const struct job *job)
{
    SCOPED_BUF text = {};
    enum option_switch declared = OPTION_UNSET;
    char *path = NULL;
    const struct option_spec specs[] = {
        {.name = "encrypted-disks", .kind = OPTION_SWITCH, .target = &declared},
        {.name = "volume-config", .kind = OPTION_TEXT, .target = (void *)&path}};
    const struct option_program server = {.name = "larder", .options = specs, .count = 2},
                                volume = {.name = "larder", .options = specs, .count = 1};

    bool ok = options_config_subset(&server, buf_text(&job->conf.saved), job->conf.saved.len,
                                    buf_text(&job->service.conf_path));
    if (ok && declared == OPTION_UNSET && path && !durable_read(AT_FDCWD, path, &text))
        ok = options_config_subset(&volume, buf_text(&text), text.len, path);
    ok = ok && declared == OPTION_ON;
    options_free(&server);
    return ok;
}

/* Returns whether the store demands encrypted disks, but server.conf does not declare them. */
static bool lacks_encryption(const struct job *job)
{
    const struct membership *members = job->survey.members;
    bool is_needed = job->store.volumes.count ? job->store.volumes.needs_encryption
                                              : members && members->needs_encryption;
    return is_needed && !declares_encryption(job);
}

bool job_check_encryption(const struct job *job)
{
    if (!lacks_encryption(job))
        return true;
    if (!job->service.has_unit) {
        output_error(
            "the store refuses the new disks, because a bucket has default encryption. "
            "Encrypt this machine's disks, restart 'larder server' with the variable "
            "LARDER_ENCRYPTED_DISKS=on, and run the command again. See larder-encryption(7)");
        return false;
    }

    output_error(
        "the store refuses the new disks, because a bucket has default encryption. Encrypt "
        "this machine's disks, add the line 'encrypted-disks' to %s, %sand run the command "
        "again. See larder-encryption(7)",
        buf_text(&job->service.conf_path),
        job->survey.members && job->service.is_active ? "restart the service, " : "");
    return false;
}

/* --- Waiting --- */

int job_run_for_status(const struct job *job, const char *const *words, struct buf *output)
{
    const char *dir = disk_survey_find_file(&job->survey, CLIENT_CONF);
    struct child command = {};
    if (!dir) {
        output_error("cannot run 'larder %s', because no disk has a " CLIENT_CONF, *words);
        return EXIT_TROUBLE;
    }

    child_set_program(&command, *words, "larder");
    child_add(&command, "--store=%s", dir);
    for (; *words; words++)
        child_add(&command, "%s", *words);
    if (service_run(&job->service, &command, NULL, output))
        return EXIT_OK;
    return WIFEXITED(command.status) ? WEXITSTATUS(command.status) : EXIT_TROUBLE;
}

bool job_run_command(const struct job *job, const char *const *words, struct buf *output)
{
    return job_run_for_status(job, words, output) == EXIT_OK;
}

/* Says what may keep this machine and the others from working together. */
static void explain_other_machines(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct server_options *options = &job->conf.options;
    struct secrets_probe probe = {};
    SCOPED_BUF strangers = {};
    if (members->secured && secrets_probe_run(&probe, job))
        (void)secrets_probe_list(&probe, SECRETS_DIFFER, &strangers);
    secrets_probe_free(&probe);

    if (strangers.len)
        output_error("these machines are running with other secrets, or with a wrong clock: %s. "
                     "Run 'larder join' with a new token on each machine that has the old secrets",
                     buf_text(&strangers));
    else
        output_error("a firewall must let the store's machines reach each other at the ports %u to "
                     "%u, and %u to %u",
                     options->port - ETCD_CLIENT_PORT, options->port, options->volume_port,
                     options->volume_port + members->next_slot - 1);
}

/* Says what the last fetch() has found, and what may cause that. */
static void explain_delay(const struct job *job, bool responded)
{
    const struct membership *members = job->survey.members;
    const struct status_problems *problems = &job->store.status.problems;
    SCOPED_BUF why = {};

    if (!job->client) {
        output_error("the store cannot be asked, because no disk has a usable " CLIENT_CONF);
        return;
    }
    if (!responded) {
        client_why(job->client, job->asked, &why);
        output_error("could not ask the store%s", buf_text(&why));
    } else if (problems->count) {
        output_error("the store reports: %s", problems->list[0].problem);
    }

    if (!responded && !network_has_address(members->host))
        output_error("this machine advertises %s, which is not one of its addresses. If that is "
                     "wrong, run 'larder config set advertise HOST'",
                     members->host);
    else if (members->joined || addresses_has_other_volumes(members))
        explain_other_machines(job);
}

bool job_await(struct job *job, bool (*has_happened)(const struct job *job), const char *what)
{
    SCOPED_BUF note = {};
    buf_addf(&note, "Waiting until %s.", what);

    uint64_t began_ms = loop_now_ms();
    for (bool has_said = false, has_explained = false;; interrupt_sleep(POLL_MS)) {
        disk_survey_refresh(&job->survey);
        bool responded = fetch(job, NULL);
        if (responded && has_happened(job))
            return true;

        if (!has_said)
            output_note(buf_text(&note));
        has_said = true;

        uint64_t waited_ms = loop_now_ms() - began_ms;
        if (waited_ms >= WAIT_MS) {
            explain_delay(job, responded);
            break;
        }
        if (waited_ms >= HINT_MS && !has_explained) {
            output_note("This takes longer than usual.");
            explain_delay(job, responded);
            has_explained = true;
        }
    }

    output_error("gave up waiting until %s. 'larder status' and %s show more. Run the same command "
                 "again to continue",
                 what, service_log_name(&job->service));
    return false;
}

/*
 * Returns whether the store has caught up with this machine's record. It must have removed or
 * replaced the lost volumes, accepted the disks, and adopted the number of replicas.
 */
static bool has_disks(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->volumes.count; i++)
        if (members->volumes.items[i].lost && !members->volumes.items[i].removed)
            return false;

    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        const struct listed_volume *entry = volume_list_by_name(&job->store.volumes, disk->name);

        /*
         * Wait for the job's disks. Wait for another disk only if it works and is in use, and
         * either is new or still belongs to the store. A disk with an unrelated fault thus does not
         * delay the job.
         */
        bool is_expected = job_names(job, disk->path) ||
                           (disk_survey_condition(&job->survey, disk) == DISK_WORKS &&
                            !inspection_is_listed(&job->conf.options.without, disk->path) &&
                            (!disk->name[0] || (entry && entry->now.state != VOLUME_FOREIGN)));

        /* The master must list the volume as accepted, at this machine's present host. */
        if (is_expected && (disk->replaces || !entry || !volume_accepted(entry->now.state) ||
                            !address_has_host(entry->address, members->host)))
            return false;
    }

    return job->store.status.replicas == members->replicas;
}

/* Returns whether one of the job's disks has yet to be accepted, and will not be, because the store
 * needs encrypted disks. The store may not have been able to say that before the change. */
static bool refuses_disks(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (job_names(job, disk->path) && (disk->replaces || !disk->name[0]))
            return lacks_encryption(job);
    }
    return false;
}

/*
 * Returns whether the store has decided, either by accepting the disks or by refusing one. It may
 * send registrations to find that out.
 */
static bool poll_decision(const struct job *job)
{
    return has_disks(job) || refuses_disks(job) || disk_refusal_needs_operator(job, NULL);
}

bool job_await_decision(struct job *job)
{
    service_unlock(&job->service);
    if (!job_reload(job) || !job_require_store(job))
        return false;
    return job_await(job, poll_decision, "the store has accepted the change");
}

bool job_await_disks(struct job *job)
{
    if (!job_await_decision(job))
        return false;
    if (has_disks(job))
        return true;
    if (refuses_disks(job))
        return job_check_encryption(job);

    SCOPED_BUF why = {};
    (void)disk_refusal_needs_operator(job, &why);
    output_error("the store does not use these disks:%s\n"
                 "To fill them again, run 'larder disk replace DIR'",
                 buf_text(&why));
    return false;
}

static bool has_absent_volume(const struct job *job)
{
    for (size_t i = 0; i < job->store.volumes.count; i++)
        if (!volume_readable(job->store.volumes.items[i].now.state))
            return true;
    return false;
}

/* Returns true if the store has failover, or could not have it with the machines that are up. */
static bool has_failover(const struct job *job)
{
    const struct roster *roster = job->store.roster;
    size_t candidates = 0;

    if (has_absent_volume(job))
        return true;

    /* Without a roster from the store, wait only if this machine has joined and has seen one. */
    if (!roster)
        return !job->survey.members->joined || !job->survey.members->roster;

    for (size_t i = 0; i < roster->count; i++)
        candidates += roster_can_seat(&roster->machines[i]);
    if (!roster_find(roster, job->survey.members->machine))
        return false;
    if (roster->failover != FAILOVER_ON || candidates < ROSTER_SEATS)
        return true;

    /* Every member of etcd and every master must be up. The states from MASTER_SINGLE on are those
     * in which a master serves clients. */
    for (size_t i = 0; i < job->store.status.availability.machine_count; i++) {
        const struct status_machine *machine = &job->store.status.availability.machines[i];
        if ((machine->etcd != SEAT_NONE && machine->etcd != SEAT_UP) ||
            (machine->master != MASTER_NONE && machine->master < MASTER_SINGLE))
            return false;
    }
    return job->store.status.availability.is_cluster;
}

bool job_await_failover(struct job *job)
{
    return job_await(job, has_failover, "the machines have formed their cluster");
}

/* Sums the errors of the volumes that the store can read. A missed health check is an error. */
static uint64_t count_errors(const struct volume_list *volumes)
{
    uint64_t errors = 0;
    for (size_t i = 0; i < volumes->count; i++)
        if (volume_readable(volumes->items[i].now.state))
            errors += volumes->items[i].now.errors;
    return errors;
}

static bool has_pausing_volume(const struct job *job)
{
    for (size_t i = 0; i < job->store.volumes.count; i++) {
        const struct volume_condition *now = &job->store.volumes.items[i].now;
        if (now->state == VOLUME_DOWN && now->down_seconds * 1000 < PAUSE_MS)
            return true;
    }
    return false;
}

/* Fetches the store's state, after any volume that has just gone down has had time to return. */
static void fetch_after_pauses(struct job *job)
{
    uint64_t until_ms = loop_now_ms() + PAUSE_MS;
    while (fetch(job, NULL) && has_pausing_volume(job) && loop_now_ms() < until_ms)
        interrupt_sleep(POLL_MS);
}

/* `larder repair --wait` fails as soon as a volume is down, so it is repeated if a volume has only
 * paused. */
static bool run_repair(struct job *job)
{
    SCOPED_BUF summary = {}; /* The verdict replaces it. */
    output_note(
        "Waiting until every object has its replicas. The store continues if you press Ctrl-C.");
    (void)fetch_when_ready(job, NULL);

    for (unsigned pauses = 0;; pauses++) {
        uint64_t errors = count_errors(&job->store.volumes);
        if (job_run_command(job, (const char *[]){"repair", "--wait", NULL}, &summary))
            return true;

        fetch_after_pauses(job);
        bool has_paused = !has_absent_volume(job) && count_errors(&job->store.volumes) != errors;
        if (!has_paused || pauses == PAUSES_MAX)
            return false;
        output_note("A volume has paused, but responds again, so the wait continues.");
    }
}

bool job_await_repair(struct job *job)
{
    if (run_repair(job))
        return true;
    output_error("the store has accepted the change, but some objects still lack replicas. Correct "
                 "the cause above, and run the same command again");
    return false;
}

/* Gives a member of etcd that has just started some time to find the others. */
static void await_quorum(struct job *job)
{
    uint64_t until_ms = loop_now_ms() + PAUSE_MS;
    while (problems_find(&job->store.status.problems, PROBLEM_CODE_NO_QUORUM) &&
           loop_now_ms() < until_ms) {
        interrupt_sleep(POLL_MS);
        job_refresh_store(job);
    }
}

void job_await_availability(struct job *job)
{
    await_quorum(job);

    const struct status_availability *availability = &job->store.status.availability;
    if (availability->is_cluster && !availability->ready && !has_absent_volume(job)) {
        (void)run_repair(job);
        (void)fetch_when_ready(job, NULL);
    }
}

bool job_finish(struct job *job)
{
    if (!job_await_failover(job) || !service_lock(&job->service) ||
        !server_conf_load(&job->conf, &job->service))
        return false;

    for (size_t i = 0; i < job->count; i++) {
        job_set_unfinished(job, UNFINISHED_REPLACE, job->paths[i], false);
        job_set_unfinished(job, UNFINISHED_REMOVE, job->paths[i], false);
    }
    job_set_unfinished(job, UNFINISHED_OLD_MACHINE, NULL, false);
    return job_save(job);
}

/* --- Verdicts --- */

void job_say_state(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct status_statement *availability = &job->store.status.availability.statement;

    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        const struct listed_volume *entry =
            disk ? volume_list_by_name(&job->store.volumes, disk->name) : NULL;
        if (entry)
            say("Done: %s is %s, as the volume %s.\n", disk->path, entry->now.state_text,
                entry->address);
    }

    if (members->fixed_replicas && members->replicas < AUTOMATIC_REPLICAS_MAX &&
        members->replicas < job->store.volumes.count)
        say("The number of replicas is fixed at %u. For more replicas, run 'larder config set "
            "replicas auto'.\n",
            members->replicas);

    if (!job->store.status.has_availability)
        return;
    say("Availability: %s.\n", availability->text);
    for (size_t i = 0; i < status_count_notes(availability); i++)
        say("  %s\n", availability->notes.list[i]);
}

bool job_say_set_aside(const char *path)
{
    if (!disk_refusal_count_set_aside(path))
        return false;
    say("%s has old files in volume.old-TIME, which the store may lack. Before you erase them, run "
        "'larder recover %s'.\n",
        path, path);
    return true;
}

void job_say_keep(const struct job *job, bool is_machine)
{
    say("Do not erase an old disk yet. If it can still be read, mount it elsewhere, and run\n"
        "'larder recover MOUNT', which copies or lists lost objects, and says whether you may "
        "erase it.\n");

    const struct membership *members = job->survey.members;
    if (!members || !members->secured)
        return;

    bool is_on_disks = !members->secrets_at[0];
    if (is_on_disks)
        say("An old disk also has the store's secrets, which grant full access.\n");
    if (is_machine)
        say("If you have replaced the whole machine, its system disk has the store's secrets.\n");
    if (is_on_disks || is_machine)
        say("If such a disk leaves your control unerased, %s.\n", job_advise_new_secrets(job));
}
