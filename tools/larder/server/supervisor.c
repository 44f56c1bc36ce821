/*
 * Decides which programs run, and when:
 *
 * 1. start_servers() learns the newest roster, starts the volume servers, checks or rebuilds the
 *    index, and then starts etcd, the master and the console.
 * 2. await_store() waits for the store to be usable, and prints the banner.
 * 3. keep_running() checks the store once per second. It follows the roster (failover.h), and
 *    runs `larder rebalance` after disks were added, and `larder remove-volume` for forgotten ones.
 *    In an idle store, most checks only ask the master whether it is still idle.
 */
#include "tools/larder/server/supervisor.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/idle.h"
#include "common/base/loop.h"
#include "common/base/notify.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/alerts/alerts.h"
#include "tools/larder/server/banner.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/disk_watch.h"
#include "tools/larder/server/disks/giving_up.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/failover/failover.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/joining/rival.h"
#include "tools/larder/server/monitor.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/processes/backup_job.h"
#include "tools/larder/server/processes/processes.h"
#include "tools/larder/server/processes/programs.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/encrypted.h"
#include "tools/larder/server/settings/in_force.h"
#include "tools/larder/server/settings/request.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum {
    START_POLL_MS = 50,
    POLL_MS = 100,
    CHECK_MS = 1000,
    ANNOUNCEMENT_MS = 2 * ANNOUNCE_EVERY_MS, /* See await_announcement(). */
    /* While the mode changes, checks are more frequent, so that all masters restart together. */
    CHANGING_CHECK_MS = 200,
    /* The banner is printed after this time even if the store is not usable yet. */
    READY_MS = 15000,
    /* A rebalance waits this long after a volume was added, because more may follow. */
    SETTLE_MS = 2000,
    REMOVAL_RETRY_MS = 10 * 1000,
    /* The delay before a failed rebalance is repeated doubles between these limits. */
    RETRY_MIN_MS = 60 * 1000,
    RETRY_MAX_MS = 6 * 60 * 60 * 1000,
    HOUR_MS = 60 * 60 * 1000
};

struct supervisor {
    struct machine *machine;
    struct processes *processes;
    struct services services;
    struct failover failover;
    struct disk_watch disk_watch;
    struct alerts *alerts;
    struct backup_job backup_job;
    unsigned master_replicas; /* The --replicas on the master's command line. */
    bool requested_repair;    /* The master that is running has been asked to repair. */
    enum { IDLE, REBALANCING, OUTDATED } job; /* OUTDATED: the store grew during the rebalance. */
    unsigned job_replicas; /* The number of replicas with which the rebalance has begun. */
    uint64_t rebalance_due_ms;
    unsigned retry_ms;                  /* The delay after the last failed rebalance, or 0. */
    char removing[VOLUME_NAME_MAX + 1]; /* The volume of the last `larder remove-volume`. */
    uint64_t removal_due_ms;            /* When that may be repeated. */
};

static struct process *process_at(const struct supervisor *supervisor, size_t position)
{
    return &supervisor->processes->list[position];
}

/* --- Starting --- */

/* Waits until a process listens. There is no deadline, because a master may need minutes to open a
 * large index, and a process that cannot start exits. */
static bool await_port(struct supervisor *supervisor, unsigned port)
{
    while (!network_accepts(supervisor->machine->listen, port))
        if (!processes_wait(supervisor->processes, START_POLL_MS))
            return false;
    return true;
}

static bool start_volumes(struct supervisor *supervisor)
{
    const struct machine *machine = supervisor->machine;
    const struct membership *members = machine->members;

    for (size_t i = 0; i < members->disk_count; i++) {
        if (members->disks[i].missing)
            output_error("warning: starting without the disk of %s, which %s",
                         members->disks[i].path, members->disks[i].missing);
        if (!directories_uses(&members->disks[i]))
            continue;

        /* A volume server makes its files readable for all users, so their directory must keep
         * them out. If it cannot be created, the server reports that. */
        if (mkdirat(members->disks[i].fd, "volume", 0750) == 0)
            (void)fsync(members->disks[i].fd);
        if (!services_start_volume(&supervisor->services, &members->disks[i]))
            return false;
    }

    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (directories_uses(disk) && !await_port(supervisor, addresses_port(machine, disk)))
            return false;
        (void)snprintf(process_at(supervisor, PROCESS_VOLUMES + i)->needs, FILE_PATH_SIZE,
                       "%s/" VOLUME_EVIDENCE, disk->path);
    }
    return true;
}

/* Returns the inode of the index's directory, or 0 if there is no index. */
static ino_t identify_index(const struct machine *machine)
{
    const struct disk *home = directories_home(machine);
    struct stat info;
    if (faccessat(home->fd, INDEX_EVIDENCE, F_OK, 0) || fstatat(home->fd, "index", &info, 0))
        return 0;
    return info.st_ino;
}

static void log_rebuild_summary(const struct disk *home)
{
    SCOPED_BUF summary = {};
    if (!files_read(home, REBUILD_SUMMARY_FILE, &summary))
        return;

    for (const char *rest = buf_text(&summary); *rest; rest += strspn(rest, "\n")) {
        SCOPED_BUF line = {};
        size_t len = strcspn(rest, "\n");
        buf_addf(&line, "[rebuild] %.*s", (int)len, rest);
        output_note(buf_text(&line));
        rest += len;
    }
}

/* Runs `larder rebuild`, and returns false if it could not start, or if the server must stop. The
 * summary goes to the log, and also to a file if that can be created. */
static bool run_rebuild(struct supervisor *supervisor)
{
    const struct disk *home = directories_home(supervisor->machine);
    struct child *job = &process_at(supervisor, PROCESS_JOB)->child;
    (void)unlinkat(home->fd, REBUILD_SUMMARY_FILE, 0);
    int fd = openat(home->fd, REBUILD_SUMMARY_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    programs_rebuild(supervisor->machine, job);
    if (files_exist(home, REBUILD_CONSENT_FILE))
        child_add(job, "--allow-loss");

    job->results = fd < 0 ? 0 : fd;
    bool has_started = child_start(job);
    job->results = 0;
    if (fd >= 0)
        (void)close(fd);
    if (!has_started)
        return false;

    while (job->pid)
        if (!processes_wait(supervisor->processes, CHECK_MS))
            return false;
    log_rebuild_summary(home);
    return true;
}

static bool rebuild_index(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    struct membership *members = machine->members;
    ino_t earlier_index = identify_index(machine);

    output_note("Rebuilding the index from the objects on the remaining disks.");
    if (!run_rebuild(supervisor))
        return false;

    /* A rebuild that could not read some files exits with 1, although it has made the index. A
     * rebuild that fails leaves an earlier index in place, and that is out of date. */
    ino_t index = identify_index(machine);
    if (!index || index == earlier_index) {
        output_error(
            "the index could not be rebuilt, for the reason above. If a disk is not available, "
            "start the store's other machines, and start this machine again. If one of them cannot "
            "start because its index is corrupt, rename its directory 'index' first. To give up a "
            "disk of another machine, run 'larder rebuild --store %s --forget HOST:PORT'. If that "
            "disk's volume server is running but cannot be read, stop that server too",
            directories_home(machine)->path);
        return false;
    }

    /* Ask the other machines again before completing a takeover. A master that was restarting when
     * it was first asked may have a cluster by now, and its roster then ends the takeover. */
    if (index_state_of(members) == INDEX_STATE_TAKING_OVER)
        (void)roster_client_ask_all(machine);
    if (index_state_of(members) == INDEX_STATE_TAKING_OVER)
        roster_client_make_sole(machine, true);

    (void)unlinkat(directories_home(machine)->fd, REBUILD_CONSENT_FILE, 0);
    index_state_finish_rebuild(members);
    /* The new index has all volumes of the record, so the lost ones must be removed again. */
    for (size_t i = 0; i < members->volumes.count; i++)
        members->volumes.items[i].removed = false;
    directories_save(machine);
    return true;
}

/* Starts the master or the console, and waits until it listens. This takes one call for each,
 * because services_apply() starts the console only when the master is already running. */
static bool start_service(struct supervisor *supervisor, size_t position, unsigned port)
{
    (void)failover_apply(&supervisor->failover);
    return process_at(supervisor, position)->child.pid && await_port(supervisor, port);
}

/* A sole master from a snapshot may know none of the store's present machines. They get time to
 * announce their roster before that master can claim a disk or serve a client. */
static bool await_announcement(struct supervisor *supervisor)
{
    const struct machine *machine = supervisor->machine;
    bool may_be_snapshot = !machine->is_new && machine->is_exposed && machine->members->secured &&
                           !machine->options->sole_master;
    uint64_t until_ms = loop_now_ms() + ANNOUNCEMENT_MS;
    for (;;) {
        returning_listen(&supervisor->failover.returning);
        if (!may_be_snapshot || role_of(machine->members) != ROLE_SOLE || loop_now_ms() >= until_ms)
            return true;
        if (!processes_wait(supervisor->processes, START_POLL_MS))
            return false;
    }
}

/*
 * Waits while a rival store is running (rival.h), without announcing this machine's roster. Returns
 * false if the machine must stop.
 */
static bool outlast_rival(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    if (!rival_is_running(machine))
        return true;

    announcer_update(&supervisor->failover.announcer, machine->members, true);
    if (!rival_await_end(machine, supervisor->processes))
        return false;
    (void)roster_client_ask_all(machine);
    return true;
}

/* Asks the other machines for their roster, because one may have become the sole master meanwhile.
 * No process is running yet, so nothing has acted on an outdated roster. */
static bool learn_roster(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    const struct membership *members = machine->members;

    if (role_of(members) == ROLE_MEMBER) /* A second store should give way before an election. */
        announcer_update(&supervisor->failover.announcer, members, false);

    if (!machine->is_new || index_state_of(members) == INDEX_STATE_TAKING_OVER)
        (void)roster_client_ask_all(machine);
    if (!outlast_rival(supervisor))
        return false;
    if (!processes_wait(supervisor->processes, 0))
        return false;

    returning_give_way(&supervisor->failover.returning);
    role_choose_master(machine, false);
    giving_up_find_running(machine);
    return true;
}

/* Gives up an index that has diverged, and rebuilds a lost one. The volume servers must be running,
 * because a rebuild reads them. The master must not be, because it would lock the index. */
static bool prepare_index(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    const struct membership *members = machine->members;
    assert(!process_at(supervisor, PROCESS_MASTER)->child.pid);

    if (!machine->has_met_older_log) /* An outranked master would deny the store's history. */
        returning_check_divergence(machine);
    if (roster_has_seat(members->roster, members->machine))
        etcd_program_examine(machine);

    supervisor->master_replicas = members->replicas;
    if (!members->needs_rebuild)
        return true;
    return rebuild_index(supervisor);
}

static bool start_servers(struct supervisor *supervisor)
{
    const struct machine *machine = supervisor->machine;
    unsigned console_port = machine->options->console_port;
    if (!learn_roster(supervisor))
        return false;
    encrypted_settings_follow_secret(supervisor->machine);
    if (!start_volumes(supervisor))
        return false;
    if (!await_announcement(supervisor))
        return false;
    if (!prepare_index(supervisor))
        return false;

    if (role_of(machine->members) == ROLE_VOLUMES)
        return true;
    if (!start_service(supervisor, PROCESS_MASTER, machine->port))
        return false;
    if (!console_port)
        return true;
    return start_service(supervisor, PROCESS_CONSOLE, console_port);
}

/* --- Following the store --- */

/* Runs `larder remove-volume --lost`, unless another job is running, or the same volume was tried
 * just now. That command counts the objects that are lost, and saves those of a running volume. */
static void remove_lost(struct supervisor *supervisor, const char *volume)
{
    struct child *job = &process_at(supervisor, PROCESS_JOB)->child;
    if (job->pid || supervisor->job != IDLE ||
        (loop_now_ms() < supervisor->removal_due_ms && strcmp(volume, supervisor->removing) == 0))
        return;

    (void)snprintf(supervisor->removing, sizeof supervisor->removing, "%s", volume);
    supervisor->removal_due_ms = loop_now_ms() + REMOVAL_RETRY_MS;
    programs_remove_lost(supervisor->machine, volume, job);
    (void)child_start(job);
}

static bool is_changing_mode(const struct roster *roster)
{
    return roster && (roster->mode == ROSTER_FORMING || roster->mode == ROSTER_DISSOLVING);
}

/* Returns whether all masters run with the present settings, and the store is not about to gain or
 * lose failover because of them. */
static bool follows_settings(const struct supervisor *supervisor, const struct observation *seen)
{
    const struct roster *roster = supervisor->machine->members->roster;
    bool will_dissolve =
        roster_is_clustered(roster) && roster->failover == FAILOVER_OFF && seen->all_up;
    return seen->responded && supervisor->failover.is_settled && !is_changing_mode(roster) &&
           !will_dissolve && failover_masters_have_settings(&supervisor->failover);
}

/*
 * Does one round of all the regular work, and returns what it has found. If the master is starting,
 * the result is as if it had not responded.
 */
static struct observation check_store(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    const struct membership *members = machine->members;
    returning_listen(&supervisor->failover.returning);
    struct observation seen = monitor_check(machine);

    if (seen.responded) {
        ring_file_sync(machine);
        access_keys_sync(machine);
        provisions_apply(machine);
    }
    if (seen.lost[0])
        remove_lost(supervisor, seen.lost);

    if (seen.has_grown) {
        supervisor->rebalance_due_ms = loop_now_ms() + SETTLE_MS;
        supervisor->retry_ms = 0;
        if (supervisor->job != IDLE)
            supervisor->job = OUTDATED;
    }

    if (supervisor->master_replicas != members->replicas && role_of(members) == ROLE_SOLE &&
        !members->fixed_replicas) {
        say("The store now has %zu disks, so the master restarts to keep %u replicas.\n",
            seen.usable, members->replicas);
        (void)output_flush();
    }
    supervisor->master_replicas = members->replicas;

    bool is_starting = failover_check(&supervisor->failover, &seen);
    if (is_starting)
        supervisor->master_replicas = members->replicas;
    returning_check_superseded(&supervisor->failover.returning, seen.has_foreign);
    security_refresh(machine);
    in_force_report(machine);

    bool has_request = request_exists(directories_home(machine)->fd);
    if (has_request && !is_starting && follows_settings(supervisor, &seen))
        request_finish(machine);
    if (!is_starting)
        return seen;
    supervisor->requested_repair = false;
    return (struct observation){.responded = false};
}

/* Returns whether the master has the number of replicas that it will keep. A machine that joins
 * waits for this, so that the master does not restart just after the banner. */
static bool has_final_replicas(const struct machine *machine, uint64_t replicas, size_t disks)
{
    const struct membership *members = machine->members;
    return role_of(members) == ROLE_SOLE || members->fixed_replicas ||
           replicas >= AUTOMATIC_REPLICAS_MAX || replicas >= disks;
}

/*
 * Waits until the store is usable or READY_MS have passed, and prints the banner. Each bucket that
 * is created extends the wait. Returns false if the machine must stop.
 */
static bool await_store(struct supervisor *supervisor)
{
    struct machine *machine = supervisor->machine;
    uint64_t until_ms = loop_now_ms() + READY_MS;
    for (;;) {
        size_t created = machine->provisions.created;
        struct observation seen = check_store(supervisor);
        if (machine->provisions.created > created)
            until_ms = loop_now_ms() + READY_MS;

        SCOPED_STATUS status = {};
        bool responded = store_status_take(&status, master_client_get(machine, ROUTE_STATUS));
        /* A restored index is not ready until the operator has run `larder verify --repair`. */
        bool settled =
            (status.ready && !machine->provisions.is_pending) || (seen.all_up && status.restored);
        /* The status is newer than `seen`, so a volume that was pending may be up by now. */
        size_t disks = seen.usable + seen.pending;

        bool is_usable = seen.disks_up && settled && supervisor->failover.is_settled &&
                         has_final_replicas(machine, status.replicas, disks);
        if (is_usable || loop_now_ms() >= until_ms) {
            banner_print(machine, responded ? &status : NULL, seen.disks_up);
            return true;
        }
        if (!processes_wait(supervisor->processes, START_POLL_MS))
            return false;
    }
}

/* Handles the end of a rebalance. It fails if a volume goes down or is full, and is then repeated
 * later. After an outdated rebalance, `needs_rebalance` stays set, so that another follows. */
static void finish_rebalance(struct supervisor *supervisor, const struct child *job)
{
    bool outdated = supervisor->job == OUTDATED ||
                    supervisor->job_replicas != supervisor->machine->members->replicas;
    supervisor->job = IDLE;
    if (outdated)
        return;

    if (child_exited_with(job, EXIT_OK)) {
        supervisor->machine->members->needs_rebalance = false;
        directories_save(supervisor->machine);
        return;
    }

    supervisor->retry_ms = supervisor->retry_ms ? 2 * supervisor->retry_ms : RETRY_MIN_MS;
    if (supervisor->retry_ms > RETRY_MAX_MS)
        supervisor->retry_ms = RETRY_MAX_MS;
    supervisor->rebalance_due_ms = loop_now_ms() + supervisor->retry_ms;
    output_error("[rebalance] %s; running it again in %u min", child_describe_exit(job),
                 supervisor->retry_ms / RETRY_MIN_MS);
}

/* Requests a repair and runs a rebalance after disks or replicas were added. The repair adds the
 * replicas that existing objects now lack, and the rebalance moves each disk's share to it. Both
 * wait for the masters' restarts, because a master with the former number finds nothing to do. */
static void spread_objects(struct supervisor *supervisor, const struct observation *seen)
{
    struct machine *machine = supervisor->machine;
    struct child *job = &process_at(supervisor, PROCESS_JOB)->child;
    if (supervisor->job != IDLE && !job->pid)
        finish_rebalance(supervisor, job);

    if (!machine->members->needs_rebalance || !seen->responded || !supervisor->failover.is_leader ||
        !failover_masters_have_settings(&supervisor->failover))
        return;

    if (!supervisor->requested_repair)
        supervisor->requested_repair = master_client_post(machine, ROUTE_REPAIR, NULL);

    if (supervisor->job != IDLE || job->pid || !machine->options->rebalance || !seen->all_up ||
        loop_now_ms() < supervisor->rebalance_due_ms)
        return;
    programs_rebalance(machine, job);
    supervisor->job_replicas = machine->members->replicas;
    if (child_start(job))
        supervisor->job = REBALANCING;
    else
        supervisor->rebalance_due_ms = loop_now_ms() + RETRY_MIN_MS;
}

/* Returns how long to wait for events, which is until the check at `check_ms`. An open store wakes
 * up more often, so that it closes soon after it is given credentials. */
static unsigned pause_ms(const struct machine *machine, uint64_t check_ms)
{
    uint64_t now = loop_now_ms();
    return machine->members->secured && check_ms > now ? (unsigned)(check_ms - now) : POLL_MS;
}

/* Returns whether the process has exited, and is waiting to be restarted. */
static bool is_failing(const struct process *process)
{
    return process->wanted && !process->child.pid;
}

static bool have_disks_changed(struct supervisor *supervisor)
{
    return disk_watch_check(&supervisor->disk_watch, supervisor->machine,
                            is_failing(process_at(supervisor, PROCESS_MASTER)) ||
                                is_failing(process_at(supervisor, PROCESS_ETCD)));
}

/* Returns whether this machine has its own master, all its programs are running, and the last check
 * has left nothing to do. Only the master's work can then give the next check something to do. */
static bool is_at_rest(const struct supervisor *supervisor, const struct observation *seen)
{
    const struct machine *machine = supervisor->machine;
    for (size_t i = 0; i < PROCESSES; i++)
        if (is_failing(process_at(supervisor, i)))
            return false;
    return process_at(supervisor, PROCESS_MASTER)->child.pid &&
           !process_at(supervisor, PROCESS_JOB)->child.pid && seen->all_up &&
           supervisor->job == IDLE && supervisor->failover.is_settled &&
           !supervisor->failover.returning.awaits_judgment && !machine->provisions.is_pending &&
           !machine->unset[0] && !request_exists(directories_home(machine)->fd) &&
           !is_changing_mode(machine->members->roster);
}

static bool accept_restart(const struct machine *machine)
{
    return job_request_accept(directories_home(machine)->path, JOB_REQUEST_RESTART, "");
}

/* Returns true if the machine must start again, with credentials, another address or other disks,
 * without a setting, for a job, or to wait for a rival. */
static bool keep_running(struct supervisor *supervisor)
{
    uint64_t check_ms = 0, checked_ms = 0, renewed_hour = UINT64_MAX;
    struct observation seen = {.responded = false};
    bool has_skipped = false; /* The last check was skipped, because the store is idle. */
    bool owes_api_line = supervisor->machine->options->variables[LARDER_API_LINE];

    supervisor->processes->have_started = true;
    notify_manager("READY=1");

    while (processes_wait(supervisor->processes, pause_ms(supervisor->machine, check_ms))) {
        if (security_is_requested(supervisor->machine) ||
            (!has_skipped && own_address_has_changed(supervisor->machine)))
            return true;

        /* Renew the certificates in the first round, and then whenever the hour changes. This
         * follows the wall clock, so that a corrected clock takes effect at once. After a new CA
         * certificate, the console must restart, because it does not reload the CA. */
        uint64_t hour = loop_wall_ms() / HOUR_MS;
        if (hour != renewed_hour && security_renew(supervisor->machine))
            processes_restart(process_at(supervisor, PROCESS_CONSOLE));
        renewed_hour = hour;

        alerts_update(&supervisor->alerts, supervisor->machine);

        bool has_news = returning_has_news(&supervisor->failover.returning);
        if (has_news || !is_at_rest(supervisor, &seen))
            idle_note_work();

        if (loop_now_ms() >= check_ms || has_news) {
            if (secrets_memory_report_loss(supervisor->machine))
                return true;
            if (have_disks_changed(supervisor) || rival_is_running(supervisor->machine) ||
                unset_is_requested(supervisor->machine) || accept_restart(supervisor->machine))
                return true;

            has_skipped = idle_may_skip(&checked_ms) && master_client_is_idle(supervisor->machine);
            if (!has_skipped) {
                seen = check_store(supervisor);
                spread_objects(supervisor, &seen);
                unset_finish(supervisor->machine);
            }

            /* The backup's job must not run with a configuration that a restart would lose. */
            secrets_memory_save(supervisor->machine);
            backup_job_keep(&supervisor->backup_job, supervisor->machine, supervisor->processes);
            if (owes_api_line)
                owes_api_line = !banner_print_api(supervisor->machine);
            check_ms = loop_now_ms() + (is_changing_mode(supervisor->machine->members->roster)
                                            ? CHANGING_CHECK_MS
                                            : idle_delay_ms(CHECK_MS));
        }
    }

    if (supervisor->processes->is_covered)
        return true;

    notify_manager("STOPPING=1");
    /* Bring the mirror up to date, because a stopped store shows its access keys from that file. */
    if (!supervisor->machine->has_met_other_store)
        access_keys_sync(supervisor->machine);
    return false;
}

static enum supervisor_end explain_failure(const struct processes *processes)
{
    const struct child *failed = processes->failed;
    if (!failed)
        return SUPERVISOR_FAILED;
    bool is_volume = failed >= &processes->list[PROCESS_VOLUMES].child;
    bool refused = child_exited_with(failed, EXIT_TROUBLE);
    output_error("the store cannot start, because [%s] %s; its messages are above%s", failed->label,
                 child_describe_exit(failed),
                 is_volume && !refused ? ". If that disk has failed, name it in --without" : "");
    return refused ? SUPERVISOR_REFUSED : SUPERVISOR_FAILED;
}

enum supervisor_end supervisor_run(struct machine *machine)
{
    struct supervisor supervisor = {.machine = machine, .processes = processes_new()};
    if (!supervisor.processes)
        return SUPERVISOR_FAILED;

    supervisor.services = (struct services){.machine = machine, .processes = supervisor.processes};
    supervisor.failover.services = supervisor.failover.returning.services = &supervisor.services;
    supervisor.processes->home = directories_home(machine);

    /* The Unix sockets need a cluster secret (common/http/http_local.h). */
    if (machine->paths.secret[0] &&
        !memory_dir_create(&machine->sockets, MEMORY_DIR_OF_SOCKETS, NULL))
        output_error("cannot create a directory in /dev/shm: %s. The servers of this machine use "
                     "TCP instead of Unix sockets, which takes more CPU time",
                     strerror(errno));

    bool again = false;
    if (start_servers(&supervisor) && await_store(&supervisor))
        again = keep_running(&supervisor);

    alerts_free(supervisor.alerts);
    disk_watch_free(&supervisor.disk_watch);
    announcer_free(supervisor.failover.announcer);
    processes_stop(supervisor.processes);
    memory_dir_remove(&machine->sockets);

    again = again || supervisor.processes->is_covered;
    if (supervisor.processes->is_covered)
        output_error("another disk has appeared at %s, so this machine has stopped using the "
                     "directory that was there. That keeps its files; see larder-server(8), "
                     "'Starting without the disks'",
                     directories_home(machine)->path);
    else
        security_refresh(machine); /* An access key may have changed since the last check. */

    enum supervisor_end end;
    if (supervisor.processes->stops)
        end = SUPERVISOR_STOPPED;
    else if (again)
        end = SUPERVISOR_AGAIN;
    else
        end = explain_failure(supervisor.processes);

    services_free(&supervisor.services);
    processes_free(supervisor.processes);
    return end;
}
