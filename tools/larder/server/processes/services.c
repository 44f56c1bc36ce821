/* Runs the programs that this machine's role requires. */
#include "tools/larder/server/processes/services.h"

#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/failover/etcd_seat.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/failover/sole_master.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/processes/programs.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum {
    ETCD_BROKEN_DELAY_MS = 1600, /* The delay before a restart after five failures in a row. */
    RESTART_TURN_MS = 2000,      /* The time between two turns; see is_restart_due(). */
    RESTART_TURNS = 3,
    ETCD_REPLACE_EVERY_MS = 10 * 60 * 1000 /* A failing member is replaced at most this often. */
};

static struct process *process_at(const struct services *services, size_t position)
{
    return &services->processes->list[position];
}

/* Lets the process restart only while the file `name` exists in the home directory. */
static void set_needs(const struct services *services, size_t position, const char *name)
{
    (void)snprintf(process_at(services, position)->needs, FILE_PATH_SIZE, "%s/%s",
                   directories_home(services->machine)->path, name);
}

/* --- The volume servers --- */

bool services_start_volume(struct services *services, const struct disk *disk)
{
    const struct machine *machine = services->machine;
    struct process *process =
        process_at(services, PROCESS_VOLUMES + (size_t)(disk - machine->members->disks));

    /* Remember the masters with a comma at each end, so that keep_volumes() can search the list. */
    buf_clear(&services->volume_masters);
    buf_addc(&services->volume_masters, ',');
    programs_list_volume_masters(machine, &services->volume_masters);
    buf_addc(&services->volume_masters, ',');

    programs_volume(machine, disk, &process->child);
    if (!process->wanted)
        return processes_start(process);
    processes_restart(process);
    return true;
}

/* Stops the volume server of each disk that has failed (disk_watch.h), because that server keeps
 * the disk busy. */
static void stop_unused_volumes(struct services *services)
{
    const struct membership *members = services->machine->members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (!directories_uses(&members->disks[i]) &&
            process_at(services, PROCESS_VOLUMES + i)->wanted)
            (void)processes_stop_one(services->processes, PROCESS_VOLUMES + i);
}

/* Restarts the volume servers if they do not know the present master. A volume server needs to know
 * only one master that lasts as long as it does. */
static void keep_volumes(struct services *services)
{
    const struct machine *machine = services->machine;
    const struct membership *members = machine->members;
    char wanted[VOLUME_NAME_MAX + 3];
    (void)snprintf(wanted, sizeof wanted, ",%s,", machine->master);
    if (strstr(buf_text(&services->volume_masters), wanted))
        return;

    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]))
            (void)services_start_volume(services, &members->disks[i]);
}

/* --- etcd --- */

/* Returns true if etcd keeps exiting, as it does if its data is corrupt, and the other two members
 * can accept a new one. */
static bool decide_to_replace_etcd(struct services *services)
{
    const struct process *process = process_at(services, PROCESS_ETCD);
    uint64_t now_ms = loop_now_ms();
    bool keeps_exiting =
        !process->child.pid && process->wanted && process->delay_ms >= ETCD_BROKEN_DELAY_MS;
    if (!keeps_exiting || services->machine->members->roster->mode != ROSTER_CLUSTER)
        return false;

    bool was_just_replaced =
        services->etcd_replaced_ms && now_ms - services->etcd_replaced_ms < ETCD_REPLACE_EVERY_MS;
    if (was_just_replaced || !etcd_seat_can_be_replaced(services->machine))
        return false;

    services->etcd_replaced_ms = now_ms;
    output_error("[etcd] keeps failing, so this machine joins the others as a new member");
    return true;
}

/* Stops etcd and deletes its data. Returns false if that has failed. */
static bool discard_etcd(struct services *services)
{
    struct machine *machine = services->machine;
    struct seat *seat = &machine->members->seat;
    if (!processes_stop_one(services->processes, PROCESS_ETCD))
        return false;

    seat->address[0] = 0;
    directories_save(machine);
    return files_remove_directory(directories_home(machine), ETCD_DIRECTORY);
}

/* Discards this machine's member of etcd, and acquires a new seat. The member's data may be needed
 * for a quorum, as when two machines start with wrong addresses. It is therefore kept until the
 * other two members are known to manage without it. */
static bool renew_seat(struct services *services)
{
    struct machine *machine = services->machine;
    const struct membership *members = machine->members;

    bool has_data = members->seat.log == members->roster->log &&
                    files_exist(directories_home(machine), ETCD_EVIDENCE);
    if (has_data && !etcd_seat_can_be_replaced(machine))
        return false;

    bool ok = discard_etcd(services);
    if (ok)
        ok = !etcd_program_lacks_space(machine);
    if (ok)
        ok = etcd_seat_acquire(machine);
    if (ok)
        ok = directories_save(machine);

    if (!ok)
        machine->members->seat.address[0] = 0;
    return ok;
}

/* Runs etcd if the roster gives this machine a seat, and discards its data if the seat is gone. */
static void keep_etcd(struct services *services)
{
    struct machine *machine = services->machine;
    struct membership *members = machine->members;
    struct process *process = process_at(services, PROCESS_ETCD);

    bool has_seat = roster_has_seat(members->roster, members->machine);
    if (!has_seat && members->seat.log) {
        if (discard_etcd(services))
            members->seat = (struct seat){};
    }

    bool lacks_etcd = has_seat && machine->etcd.problem[0];
    if (lacks_etcd && !services->lacks_etcd)
        output_error("this machine has a seat in the cluster, but %s", machine->etcd.problem);
    services->lacks_etcd = lacks_etcd;
    if (!has_seat || lacks_etcd)
        return;

    directories_keep_index_here(machine);
    if (!etcd_program_certify(machine))
        return;
    bool needs_new_seat = !etcd_seat_is_valid(machine) || decide_to_replace_etcd(services);
    if (needs_new_seat && !renew_seat(services))
        return;

    members->seat.has_begun |= files_exist(directories_home(machine), ETCD_EVIDENCE);
    etcd_program_command(machine, &process->child);
    set_needs(services, PROCESS_ETCD, members->seat.has_begun ? ETCD_EVIDENCE : RECORD_FILE);
    process->is_optional = true;
    if (!process->wanted)
        (void)processes_start(process);
}

/* --- The master and the console --- */

/* Prepares the index for a master of a cluster. An index that belongs to another log is kept as
 * index.old, in case it has writes that the operator wants. Returns false if the master cannot be
 * started yet. */
static bool prepare_member(struct services *services)
{
    struct machine *machine = services->machine;
    struct membership *members = machine->members;
    directories_keep_index_here(machine);
    const struct disk *home = directories_home(machine);

    if (!index_state_is_in_log(members)) {
        if (!processes_stop_one(services->processes, PROCESS_MASTER))
            return false;
        if (!files_set_aside(home, "index"))
            return false;
    }

    if (!process_at(services, PROCESS_MASTER)->wanted && !files_exist(home, INDEX_EVIDENCE)) {
        index_state_begin_copy(members);
        if (!directories_save(machine)) {
            index_state_cancel_copy(members);
            return false;
        }
    }

    /* The master creates a missing index, but must not do so at the mount point of a lost disk. */
    set_needs(services, PROCESS_MASTER, RECORD_FILE);
    return etcd_program_certify(machine);
}

/* Returns whether the master may restart with new options now. `log` is the log that it will use,
 * or 0. Masters that stay in their cluster take turns, so that a load balancer always has one. The
 * first call then sets `restart_ms` from the machine's position in the roster. */
static bool is_restart_due(struct services *services, uint64_t log)
{
    const struct membership *members = services->machine->members;
    if (!log || log != services->master_log)
        return true;

    size_t position =
        (size_t)(roster_find(members->roster, members->machine) - members->roster->machines);
    if (!services->restart_ms)
        services->restart_ms = loop_now_ms() + position % RESTART_TURNS * RESTART_TURN_MS;
    return loop_now_ms() >= services->restart_ms;
}

/* Starts the master, or restarts it if its options have changed. Returns whether it has done so. */
static bool keep_master(struct services *services)
{
    const struct machine *machine = services->machine;
    const struct roster *roster = machine->members->roster;
    struct process *process = process_at(services, PROCESS_MASTER);
    bool is_sole = role_of(machine->members) == ROLE_SOLE;

    if (is_sole && process->wanted && files_exist(directories_home(machine), INDEX_EVIDENCE))
        set_needs(services, PROCESS_MASTER, INDEX_EVIDENCE);
    if (!is_sole && !prepare_member(services))
        return false;
    if (process->wanted && roster && roster->mode == ROSTER_DISSOLVING)
        return false;

    if (!process->wanted)
        sole_master_load_minimum(services->machine);
    programs_master(machine, &process->child);
    bool has_changed = !buf_equal(&process->child.arguments, &services->master_options);
    uint64_t log = role_cluster_log(machine->members);

    /* Wait until the record with the master's role is on disk. An index must never be opened in a
     * role that the next start would not know about. */
    directories_save(services->machine);
    if (log != machine->saved_log)
        return false;
    if (has_changed && process->wanted && !is_restart_due(services, log))
        return false;

    services->master_log = log;
    services->restart_ms = 0;
    buf_assign(&services->master_options, &process->child.arguments);

    /* The new disks are added after the comparison, so that their acceptance causes no restart. */
    if (is_sole)
        programs_add_new_disks(machine, &process->child);
    if (!process->wanted)
        return processes_start(process);
    if (has_changed)
        processes_restart(process);
    return has_changed;
}

/* Starts the console. A restart ends all sign-ins, so only a change of --name causes one. */
static void keep_console(struct services *services)
{
    struct process *process = process_at(services, PROCESS_CONSOLE);
    const char *names = setting_shared_value(services->machine, SHARED_NAME);
    if (!names)
        names = "";
    if (!services->machine->options->console_port ||
        (process->wanted && strcmp(names, buf_text(&services->console_names)) == 0))
        return;

    buf_clear(&services->console_names);
    buf_adds(&services->console_names, names);
    programs_console(services->machine, &process->child);
    if (process->wanted)
        processes_restart(process);
    else
        (void)processes_start(process);
}

bool services_apply(struct services *services)
{
    struct machine *machine = services->machine;
    bool has_master = role_of(machine->members) != ROLE_VOLUMES;
    role_choose_master(machine, false);
    if (!has_master) {
        (void)processes_stop_one(services->processes, PROCESS_CONSOLE);
        (void)processes_stop_one(services->processes, PROCESS_MASTER);
    }

    if (!role_missing_home(machine->members))
        keep_etcd(services);
    stop_unused_volumes(services);
    keep_volumes(services);

    bool is_starting = false;
    if (has_master) {
        is_starting = keep_master(services);
        if (!is_starting)
            keep_console(services);
    }

    directories_save(machine);
    return is_starting;
}

/* The master goes on alone only if it has stopped normally. A master of a cluster relies on etcd
 * for durability, and syncs its whole index only then. After a crash, it must therefore replay the
 * log once more. */
void services_go_alone(struct services *services)
{
    if (!processes_stop_one(services->processes, PROCESS_MASTER))
        return;
    if (!child_exited_with(&process_at(services, PROCESS_MASTER)->child, EXIT_OK))
        return;

    roster_client_make_sole(services->machine, false);
    directories_save(services->machine);
}

void services_free(struct services *services)
{
    buf_free(&services->master_options);
    buf_free(&services->volume_masters);
    buf_free(&services->console_names);
}
