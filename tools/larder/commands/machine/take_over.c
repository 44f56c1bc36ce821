/*
 * Implements `larder take-over`, the job (job.h) with which a store continues on this machine after
 * it has lost its quorum:
 *
 * 1. check() refuses if the store can do without a takeover, and announce() names what is missing.
 * 2. stop_others() waits until the operator has stopped any other master that has an index.
 * 3. become_sole_master() restarts `larder server` with a request that counts as --sole-master.
 * 4. reconcile() runs `larder verify --repair` without the missing volumes (survivors.h).
 *
 * The job gives nothing up, so that the lost machines can return or be replaced. A repeated run
 * sees from the record and the index which steps are done. Only the machines of step 2 need a
 * mark (unfinished.h), because they would look lost while they are stopped.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/machine/restart.h"
#include "tools/larder/commands/machine/secrets.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/commands/machine/survivors.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/sole_master.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define LOG_FILE "take-over.log"

enum { POLL_MS = 500, LOG_SHOWN = 4096 };

struct takeover {
    bool all_disks;              /* The option --all-disks. */
    struct survivors *survivors; /* They are found once, before any change. */
};

static const struct survivors *survivors_of(const struct job *job)
{
    return ((const struct takeover *)job->options.details)->survivors;
}

static bool needs_all_disks(const struct job *job)
{
    return ((const struct takeover *)job->options.details)->all_disks;
}

static bool is_sole_master(const struct job *job)
{
    return role_of(job->survey.members) == ROLE_SOLE;
}

/* Returns the disk that has this machine's index, or NULL. */
static const struct disk *find_index_disk(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].has_index)
            return &members->disks[i];
    return NULL;
}

/* --- What is lost --- */

static bool must_stop(const struct survivor *machine)
{
    return !machine->is_self && machine->has_index;
}

/* Returns whether the machine at this address was stopped only for the takeover. */
static bool is_awaited(const struct job *job, const char *address)
{
    char host[NETWORK_HOST_SIZE];
    (void)addresses_split(address, host);
    return job_is_unfinished(job, UNFINISHED_TAKE_OVER, host);
}

/* Returns whether the store is to continue without this volume. */
static bool is_lost(const struct job *job, const char *name)
{
    const struct member_volume *volume = member_volumes_find(&survivors_of(job)->missing, name);
    return volume && !needs_all_disks(job) && !is_awaited(job, volume->address);
}

static size_t count_lost(const struct job *job)
{
    const struct member_volumes *missing = &survivors_of(job)->missing;
    size_t count = 0;
    for (size_t i = 0; i < missing->count; i++)
        count += is_lost(job, missing->items[i].name);
    return count;
}

/* Returns the number of disks that remain if those are too few for a write, and otherwise 0. */
static unsigned find_lowered_minimum(const struct job *job)
{
    const struct survivors *survivors = survivors_of(job);
    const struct membership *members = job->survey.members;
    const char *chosen = members->roster->options[SHARED_MIN_REPLICAS];
    uint64_t needed = survivors->own.status.min_replicas;
    if (!needed && chosen)
        (void)decimal_parse(chosen, &needed);
    if (!needed)
        needed = members->replicas / 2 + 1;

    size_t lost = count_lost(job);
    size_t disks = survivors->remaining + survivors->missing.count - lost;
    return lost && disks < needed ? (unsigned)disks : 0;
}

/* --- 1. Checking and announcing --- */

/* Checks that the setup accepts this machine's disks. It runs without a disk only on request. */
static bool check_disks(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!disk->initialized || inspection_is_listed(&job->conf.options.without, disk->path))
            continue;
        if (!job_check_listed(job, disk))
            return false;
        if (disk_survey_condition(&job->survey, disk) == DISK_WORKS)
            continue;

        SCOPED_BUF how = {};
        if (job->service.has_unit)
            buf_addf(&how, "add the line 'without = %s' to %s", disk->path,
                     buf_text(&job->service.conf_path));
        else
            buf_addf(&how, "restart 'larder server' with '--without %s'", disk->path);
        output_error("the disk of %s is missing or has failed, and it may have the last replicas "
                     "of objects. Mount it. To continue without it, %s",
                     disk->path, buf_text(&how));
        return false;
    }
    return true;
}

static bool check_index(const struct job *job)
{
    const struct disk *disk = find_index_disk(job);
    bool has_index = disk && !disk_survey_lacks_index(&job->survey, disk) &&
                     index_state_is_in_log(job->survey.members) &&
                     !problems_find(&survivors_of(job)->own.status.problems, PROBLEM_CODE_NO_INDEX);
    if (!has_index)
        output_error("this machine cannot take over, because it has no index of the store. Use a "
                     "machine that has kept its index. If every index is lost, run 'larder rebuild "
                     "--take-over', or 'larder restore --take-over FILE' with a backup");
    return has_index;
}

static bool check(const struct job *job)
{
    const struct survivors *survivors = survivors_of(job);
    const struct survivor *witness = NULL;
    switch (survivors_judge(survivors->machines, survivors->count, &witness)) {
    case SURVIVORS_SERVE:
        output_error("no takeover is needed, because the master on %s serves the store. See "
                     "'larder status' there",
                     witness->host);
        return false;
    case SURVIVORS_NEED_START:
        /* Stopping the witness would make its disks look lost, although they may be newer. */
        output_error("no takeover should be needed, because this machine and %s can have a quorum. "
                     "First %s. If that fails, and the log has no "
                     "remedy, take over on %s instead",
                     witness->host, service_how_to_start(&job->service), witness->host);
        return false;
    case SURVIVORS_NEED_TAKEOVER:
        break;
    }
    return check_disks(job) && (is_sole_master(job) || check_index(job));
}

/* Lists the lost volumes, with one line for each machine. */
static void say_lost(const struct job *job)
{
    const struct member_volumes *missing = &survivors_of(job)->missing;
    const char *previous = NULL;

    say("These machines have volumes that do not respond, or have lost their data:");
    for (size_t i = 0; i < missing->count; i++) {
        const char *address = missing->items[i].address;
        if (!is_lost(job, missing->items[i].name))
            continue;
        if (!previous || !address_same_host(previous, address))
            say("\n  %.*s ", (int)address_host_length(address), address);
        say(" %s", address);
        previous = address;
    }
    say("\n");
}

static void say_risks(const struct job *job)
{
    say_lost(job);
    if (is_sole_master(job))
        say("If any of them can come back, start it first.\n");
    else
        say("If any of them can come back, start it instead, and nothing is lost. If they are only "
            "cut\noff from this machine, they may still be serving clients, so repair the "
            "network.\n");
    say("But do not start a machine that was restored from a snapshot until the takeover is done,\n"
        "because its old objects could replace newer ones.\n"
        "If they only have new addresses, add --all-disks.\n"
        "Otherwise, the store will continue without the changes that reached only those disks.\n");

    if (job->survey.members->erasure[0])
        say("WARNING: This store has used erasure coding. The remaining disks may have too few "
            "fragments\nto read its large objects, until the lost disks return.\n");
    if (find_lowered_minimum(job))
        say("Too few disks remain for a normal write. Until the store has %u disks again, a write "
            "will\nneed only %u.\n",
            job->survey.members->replicas, find_lowered_minimum(job));
}

static void announce(const struct job *job)
{
    const struct survivors *survivors = survivors_of(job);
    if (is_sole_master(job))
        say("This machine has the store's only master, but the takeover is unfinished.\n");
    else
        say("The %s will restart, and this machine will have the store's only master.\n",
            job_name_server(job));

    if (count_lost(job))
        say_risks(job);
    for (size_t i = 0; i < survivors->count && !is_sole_master(job); i++)
        if (must_stop(&survivors->machines[i]))
            say("You will have to stop the %s on %s, and then start it again.\n",
                job_name_server(job), survivors->machines[i].host);
}

/* --- 2. and 3. Taking over --- */

/* There is no deadline, because this waits for a person. Nothing has been changed yet. */
static bool stop_others(struct job *job)
{
    const struct survivors *survivors = survivors_of(job);
    const struct survivor *end = survivors->machines + survivors->count;
    for (const struct survivor *machine = survivors->machines; machine < end; machine++)
        if (must_stop(machine))
            job_set_unfinished(job, UNFINISHED_TAKE_OVER, machine->host, true);
    if (!job_save(job))
        return false;

    for (const struct survivor *machine = survivors->machines; machine < end; machine++) {
        if (!must_stop(machine))
            continue;
        say("Now %s on %s.\n", service_how_to_stop(&job->service), machine->host);
        while (network_accepts(machine->host, machine->port))
            interrupt_sleep(POLL_MS);
    }
    return true;
}

/* systemd completes a restart by itself, so no signal can leave the service stopped. */
static bool restart(struct job *job)
{
    return job->service.has_unit ? service_restart(&job->service) : restart_by_request(job);
}

static bool request_takeover(struct job *job)
{
    SCOPED_BUF log = {};
    const char *home = find_index_disk(job)->path;
    buf_addf(&log, "%" PRIu64, job->survey.members->roster->log);

    bool ok = job_request_create(home, JOB_REQUEST_TAKE_OVER, buf_text(&log));
    if (ok)
        ok = restart(job);
    job_request_withdraw(home, JOB_REQUEST_TAKE_OVER);
    return ok;
}

/* Restarts the server with the changes that are left. */
static bool become_sole_master(struct job *job)
{
    unsigned minimum = find_lowered_minimum(job);
    if (is_sole_master(job) && !minimum)
        return true;

    if (minimum && !sole_master_lower_minimum(find_index_disk(job), minimum))
        return false;
    bool has_restarted = is_sole_master(job) ? restart(job) : request_takeover(job);
    if (!has_restarted || !job_reload(job) || !job_require_store(job))
        return false;

    if (!is_sole_master(job))
        output_error("this machine has not taken over. Correct the cause that %s shows, and run "
                     "the command again",
                     service_log_name(&job->service));
    return is_sole_master(job);
}

/* --- 4. Reconciling --- */

/* Returns whether the master can read every volume that is not lost, has checked the lost ones, and
 * would let a reconciliation begin. One that was killed blocks the next for a minute. */
static bool may_reconcile(const struct job *job)
{
    for (size_t i = 0; i < job->store.volumes.count; i++) {
        const struct listed_volume *volume = &job->store.volumes.items[i];
        if (volume->now.state == VOLUME_UNKNOWN ||
            (!volume_readable(volume->now.state) && !is_lost(job, volume->name)))
            return false;
    }

    if (!job->store.status.restored)
        return true;
    enum status st = client_post(job->client, ROUTE_RECONCILE "?renew", NULL);
    return !st && client_status(job->client) == 204;
}

static bool await_remaining_disks(struct job *job)
{
    const struct roster *roster = job->survey.members->roster;
    bool has_awaited = false;
    for (size_t i = 0; i < roster->count; i++) {
        const char *address = roster->machines[i].address;
        if (!is_awaited(job, address))
            continue;
        say("Now %s on %.*s.\n", service_how_to_start(&job->service),
            (int)address_host_length(address), address);
        has_awaited = true;
    }

    if (job_await(job, may_reconcile, "the master can read the remaining disks"))
        return true;

    /* The save moves any comments of an earlier release into that file. */
    if (has_awaited && job_save(job))
        output_error("if such a machine is lost too, delete the line that names it in %s",
                     buf_text(&job->service.marks_path));
    return false;
}

/* Prints the end of what the log has received since `start`, and makes the log durable. */
static void show_log(const char *path, off_t start)
{
    char text[LOG_SHOWN + 1] = "";
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return;

    off_t last_part = lseek(fd, 0, SEEK_END) - LOG_SHOWN;
    bool is_cut = last_part > start;
    (void)!pread(fd, text, LOG_SHOWN, is_cut ? last_part : start);
    (void)fsync(fd);
    (void)close(fd);

    char *rest = text + (is_cut ? strcspn(text, "\n") : 0);
    if (is_cut)
        output_note("...");
    for (const char *line; (line = strsep(&rest, "\n"));)
        if (*line)
            output_note(line);
}

/* Runs `larder verify --repair`, and skips the volumes that the master still cannot read. The shell
 * sends the output straight to the log, because it is the last trace of each dropped object, and
 * must outlast this process. */
static void run_verify(const struct job *job)
{
    struct child larder = {}, shell = {};
    struct stat before = {};
    SCOPED_BUF log = {};
    buf_addf(&log, "%s/" LOG_FILE, buf_text(&job->service.state_dir));
    (void)stat(buf_text(&log), &before);
    say("Reconciling the index with the disks. The output is saved in %s.\n", buf_text(&log));

    child_set_program(&larder, "larder", "larder");
    child_set_path(&shell, "larder verify", "/bin/sh");
    child_add(&shell, "-c");
    child_add(&shell, "exec \"$@\" >>\"$0\" 2>&1");
    child_add(&shell, "%s", buf_text(&log));
    child_add(&shell, "%s", buf_text(&larder.arguments));
    child_free(&larder);

    child_add(&shell, "--store=%s", find_index_disk(job)->path);
    child_add(&shell, "verify");
    child_add(&shell, "--repair");
    child_add(&shell, "--scratch=%s", find_index_disk(job)->path);
    for (size_t i = 0; i < job->store.volumes.count; i++)
        if (!volume_readable(job->store.volumes.items[i].now.state))
            child_add(&shell, "--without=%s", job->store.volumes.items[i].name);

    /* The command also fails if objects are unreadable, so only the master shows the result. */
    (void)service_run(&job->service, &shell, NULL, NULL);
    show_log(buf_text(&log), before.st_size);
}

static bool responds(const struct job *)
{
    return true;
}

static bool reconcile(struct job *job)
{
    if (!await_remaining_disks(job))
        return false;
    if (job->store.status.restored)
        run_verify(job);

    if (!job_await(job, responds, "the master responds"))
        return false;
    if (job->store.status.restored)
        output_error("the store stays read-only, because its index is not reconciled. Correct the "
                     "cause above, and run this command again");
    return !job->store.status.restored;
}

/* --- The verdict --- */

static void say_duties(const struct job *job)
{
    say("\nOnly you can do the rest:\n"
        "- Repeat any recent revocations of access keys or sessions, deletions, and changes to "
        "policies.\n"
        "- Never start two of the lost machines while they cannot reach this one. They would serve "
        "their\n  old state as a separate store.\n"
        "- If a machine or a disk was stolen, %s.\n"
        "- Keep the lost disks if you still have them. A lost machine rejoins when you start it, "
        "and a\n  replacement %s. Then follow 'larder status'.\n",
        job_advise_new_secrets(job),
        job->service.has_unit ? "with 'larder join'" : "as in larder-by-hand(7), 'The jobs'");
    if (job->store.status.offsite.count)
        say("- If a lost machine made the offsite copy, no backups are made until you set the "
            "copy\n"
            "  up again; see larder-offsite(7).\n"
            "- The offsite copy keeps any objects that the store has lost. After its next night,\n"
            "  'larder offsite status' on its machine shows how to restore them.\n");
}

static bool forget_awaited(struct job *job)
{
    job_set_unfinished(job, UNFINISHED_TAKE_OVER, NULL, false);
    return job_save(job);
}

static bool accepts_writes(const struct job *job)
{
    return job->store.status.ready;
}

static bool finish(struct job *job)
{
    if (!forget_awaited(job) || !job_await(job, accepts_writes, "the store accepts writes"))
        return false;

    say("Done: the store accepts writes, and serves its clients on %s.\n",
        job->survey.members->host);
    say_duties(job);
    return true;
}

/* Ends the job with --all-disks while machines are down. They need the new master to find it. */
static bool leave_read_only(struct job *job)
{
    say("This machine has the store's only master. The store is read-only until you have started\n"
        "the other machines, and have run 'larder verify --repair'. If they were restored from\n"
        "snapshots, leave them stopped instead, and run this command without --all-disks.\n"
        "See larder-failover(7), 'Recover when several addresses have changed'.\n");
    return forget_awaited(job);
}

/* --- The job --- */

/* Returns whether an earlier takeover has skipped volumes. */
static bool has_skipped(const struct job *job)
{
    const struct volume_list *volumes = &survivors_of(job)->own.volumes;
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].unverified)
            return true;
    return false;
}

/* A takeover by hand can leave a reconciled index, but too few disks for a write. */
static bool has_steps_left(const struct job *job)
{
    return !is_sole_master(job) || survivors_of(job)->own.status.restored ||
           (has_skipped(job) && find_lowered_minimum(job));
}

/* Ends the job on a sole master that needs no change. */
static bool finish_again(struct job *job)
{
    say("This machine already has the store's only master.\n");
    if (job_end_if_dry_run(job))
        return true;

    /* The run that has skipped volumes may have been killed before its verdict. */
    if (has_skipped(job))
        return finish(job);
    if (!forget_awaited(job))
        return false;

    bool is_ready = survivors_of(job)->own.status.ready;
    if (!is_ready)
        output_error("the store refuses requests, but a takeover cannot help. See 'larder status'");
    return is_ready;
}

/* Finds the survivors. A sole master must run for that, because its index shows what is left. */
static bool examine(struct job *job)
{
    const struct takeover *takeover = job->options.details;
    if (!job_lock(job) || !job_require_store(job))
        return false;

    const struct roster *roster = job->survey.members->roster;
    if (!roster || (roster->count < 2 && is_sole_master(job))) {
        output_error("there is nothing to take over, because the store has no failover. See "
                     "'larder status'");
        return false;
    }

    /* A request to take over ends with this job, so the job cannot leave it for a later start. */
    if (!job->service.has_unit && !service_start(&job->service))
        return false;
    if (is_sole_master(job) && !job_start_if_stopped(job))
        return false;
    if (!survivors_find(takeover->survivors, job))
        return false;

    if (is_sole_master(job) && !takeover->survivors->own.has_volumes) {
        output_error("this machine has the store's only master, but that does not respond. First "
                     "%s, and then run this command again",
                     service_how_to_start(&job->service));
        return false;
    }
    return true;
}

static bool take_over(struct job *job)
{
    if (!examine(job))
        return false;

    if (!has_steps_left(job))
        return finish_again(job);
    if (!secrets_check_same_everywhere(job) || !check(job))
        return false;

    announce(job);
    if (job_end_if_dry_run(job))
        return true;
    if (!job_confirm(job)) /* Silence may be a partition, so a script must pass --yes. */
        return false;

    if (!is_sole_master(job) && !stop_others(job))
        return false;
    if (!become_sole_master(job))
        return false;
    if (needs_all_disks(job) && survivors_of(job)->missing.count)
        return leave_read_only(job);
    return reconcile(job) && finish(job);
}

static const char summary[] =
    "Makes this machine the store's only master, after two of the three machines with etcd were\n"
    "lost or wiped. Run it as root, on only one machine. If a lost machine can come back, start\n"
    "that instead, because a takeover undoes the changes that reached only the lost disks.\n\n"
    "The command names the machines that do not respond, and asks. It then restarts the service,\n"
    "and brings the index up to date with the remaining disks. The objects that it drops or\n"
    "cannot read are listed in " SERVICE_STATE_DIR "/" LOG_FILE
    ". If it is interrupted, run it again.\n"
    "Without systemd, run it where 'larder server' runs, as with 'docker exec'. The list is then\n"
    "in DIR/" SERVICE_JOBS_FOLDER ".\n\n"
    "It gives up no machine, and keeps the number of replicas. A lost machine rejoins when you\n"
    "start it. To replace it instead, see larder-failover(7).\n"
    "Exit status: 0 the job is done, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Find out which machines are missing, and what would happen.\n"
    "  larder take-over --dry-run\n"
    "  # Continue without them.\n"
    "  larder take-over";

int take_over_run(int argc, char **argv)
{
    struct survivors survivors = {};
    struct takeover takeover = {.survivors = &survivors};
    struct job_options o = {.details = &takeover, .works_without_unit = true};
    const struct option_spec options[] = {
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "only check, and say what would happen"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "do not ask; this is required without a terminal"},
        {"all-disks", 0, OPTION_FLAG, &takeover.all_disks, 0, 0, NULL, NULL,
         "skip no disk, and leave the store read-only if machines are down"},
        JOB_STORE_OPTION(o),
    };
    const struct option_program program = {"larder take-over", "[OPTION]...", summary, options,
                                           countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int status = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program.name, argc - rest, 0, 0))
        status = job_run(
            take_over, &o,
            BY_HAND("stop 'larder server', and run it once with '--setup-only --sole-master'"),
            NULL, 0);
    survivors_free(&survivors);
    options_free(&program);
    return status;
}
