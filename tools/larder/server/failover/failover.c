/* Runs one round of the failover work: it fetches the roster, proposes changes to it, and makes
 * this machine's programs match it. */
#include "tools/larder/server/failover/failover.h"

#include <stdio.h>
#include <string.h>

#include "common/base/version.h"
#include "common/format/network/address.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/failover/sole_master.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/security/client_conf.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/request.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/terminal/output.h"

/* Appends the names of this machine's volumes that are part of the store. A machine that was
 * replaced has none, because the store expects them at its successor's address. */
static void list_volumes(const struct machine *machine, struct buf *names)
{
    const struct membership *members = machine->members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const char *name = members->disks[i].name;
        const struct member_volume *volume =
            *name ? member_volumes_find(&members->volumes, name) : NULL;
        char address[VOLUME_NAME_MAX + 1];
        addresses_of_disk(machine, &members->disks[i], address);
        if (volume && !volume->removed && address_same(volume->address, address))
            buf_addf(names, "%s%s", names->len ? "," : "", name);
    }
}

/* Returns whether `other` has the name of one of this machine's volumes. A machine that has lost
 * all its disks returns with a new ID, but its volumes have the old names. */
static bool is_predecessor(const struct membership *members, const struct roster_machine *other)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].name[0] && roster_has_volume(other, members->disks[i].name))
            return true;
    return false;
}

/* Removes the predecessor from the roster, and gives its seat and its role as founder to `id`. */
static void succeed(struct roster *next, struct roster_machine *predecessor, const char *id)
{
    for (size_t i = 0; i < ROSTER_SEATS; i++)
        if (strcmp(next->seats[i], predecessor->id) == 0)
            memcpy(next->seats[i], id, sizeof next->seats[i]);
    if (strcmp(next->founder, predecessor->id) == 0)
        memcpy(next->founder, id, sizeof next->founder);
    roster_remove(next, predecessor);
}

/* Takes the place of this machine's predecessor in the roster. Several machines may share a host,
 * and then have the same address unless --port differs. The address therefore shows a predecessor
 * only after its volumes have been given up.
 *
 * If another machine with this address can run a master, this function sets `self->no_master`,
 * unless this machine is the founder. */
static void check_others(const struct membership *members, struct roster *next,
                         struct roster_machine *self)
{
    for (size_t i = next->count; i--;) {
        struct roster_machine *other = &next->machines[i];
        bool is_sole = next->mode != ROSTER_CLUSTER && strcmp(other->id, next->founder) == 0;
        if (strcmp(other->id, self->id) == 0)
            continue;

        bool had_these_volumes =
            !roster_find(next, self->id) && !is_sole && is_predecessor(members, other);
        bool has_left_this_address = !self->no_master[0] && roster_can_succeed(next, self, other) &&
                                     planner_is_gone(members, other);
        if (had_these_volumes || has_left_this_address)
            succeed(next, other, self->id);
        else if (address_same(other->address, self->address) && !other->no_master[0] &&
                 strcmp(self->id, next->founder) != 0)
            (void)snprintf(self->no_master, sizeof self->no_master,
                           "another machine has the same address; give one a different --port");
    }
}

/*
 * Describes this machine in the roster. Each machine does that for itself.
 *
 * Adds or updates this machine's entry in `next`, once it has a volume in the store.
 */
static void registration_propose(const struct failover *failover, struct roster *next)
{
    const struct machine *machine = failover->services->machine;
    const struct process *master = &failover->services->processes->list[PROCESS_MASTER];
    bool has_master = master->wanted || master->child.pid;
    const struct membership *members = machine->members;
    SCOPED_BUF names = {};
    list_volumes(machine, &names);
    if (!names.len)
        return;

    struct roster_machine self = {.s3_port = machine->options->s3_port,
                                  .console_port = machine->options->console_port,
                                  .release = LARDER_VERSION,
                                  .secrets = ring_file_judge_secrets(machine),
                                  .stopped = next->mode == ROSTER_DISSOLVING && !has_master,
                                  .volumes = names.data};
    memcpy(self.id, members->machine, sizeof self.id);
    memcpy(self.address, machine->own, sizeof self.address);
    memcpy(self.etcd, machine->etcd.version, sizeof self.etcd);
    memcpy(self.no_master, machine->no_master, sizeof self.no_master);
    memcpy(self.set_aside, failover->set_aside.patterns, sizeof self.set_aside);
    memcpy(self.alert_failure, machine->alert_failure, sizeof self.alert_failure);
    if (has_master && !master->restarting)
        memcpy(self.settings, failover->settings, sizeof self.settings);

    (void)snprintf(self.no_etcd, sizeof self.no_etcd, "%s",
                   machine->etcd.problem[0] ? machine->etcd.problem : machine->no_etcd);

    /* A machine that has a seat already keeps it, even if its disk is nearly full. */
    if (!self.no_etcd[0] && self.etcd[0] && !machine->members->seat.address[0] &&
        etcd_program_lacks_space(machine))
        (void)snprintf(self.no_etcd, sizeof self.no_etcd,
                       "etcd needs %d MiB on the machine's first disk; free some space",
                       ETCD_SPACE_MIB);

    check_others(members, next, &self);
    roster_put(next, &self);
}

/* Sends this machine's entry, its edits and the planner's decision to the roster in one request.
 * Returns whether the roster has them. `has_responded` says that this machine's master has just
 * responded. This also sets `is_leader` and `is_follower`. */
static bool change_roster(struct failover *failover, bool has_responded)
{
    struct machine *machine = failover->services->machine;
    const struct roster *roster = machine->members->roster;

    /* The planner needs the status only if there are several machines or a cluster. The last
     * machine of a cluster still has to end it. */
    bool has_plans = roster->count > 1 || roster->mode != ROSTER_SINGLE;
    SCOPED_STATUS fetched = {};
    const struct store_status *status = NULL;
    if (has_responded && has_plans &&
        store_status_take(&fetched, master_client_get(machine, ROUTE_STATUS)))
        status = &fetched;
    failover->is_leader = planner_is_leader(machine, status);
    failover->is_follower = !failover->is_leader && status && status->ready;

    set_aside_update(&failover->set_aside, machine->members);
    struct roster *next = roster_copy(roster);
    if (!next)
        return false;

    registration_propose(failover, next);
    shared_propose(machine->members, next);
    planner_decide(&failover->planner, machine, status, next);

    /* The change frees `next`, and may free `roster`. */
    bool turns_off = next->failover == FAILOVER_OFF && roster->failover != FAILOVER_OFF;
    if (!roster_client_change(machine, next))
        return false;

    shared_note_published(machine->members);
    if (turns_off)
        output_error("failover is turned off, because that setting was changed on this machine");
    if (planner_may_go_alone(machine, status))
        services_go_alone(failover->services);
    return true;
}

/* Tells the operator that the roster's mode has changed from `before`. */
static void announce(const struct membership *members, enum roster_mode before)
{
    const struct roster *roster = members->roster;
    const struct roster_machine *founder = roster_find(roster, roster->founder);
    if (roster->mode == ROSTER_CLUSTER)
        say("The store now has failover, so the masters restart as a cluster.\n");
    else if (roster->mode == ROSTER_SINGLE && before != ROSTER_FORMING)
        say("The store has no failover any more. Only %s serves clients.\n", founder->address);
    else if (roster->mode == ROSTER_SINGLE && roster->failure[0])
        output_error("the store has no failover yet, because %s", roster->failure);
    (void)output_flush();
}

/* Acts once on each new roster. It reports a change of mode, chooses the master, and updates the
 * certificate and client.conf, which depend on the roster. */
static void follow_roster(struct failover *failover)
{
    struct machine *machine = failover->services->machine;
    const struct roster *roster = machine->members->roster;
    if (!roster || (roster->log == failover->log && roster->revision == failover->revision))
        return;

    if (failover->log && roster->mode != failover->mode)
        announce(machine->members, failover->mode);

    failover->log = roster->log;
    failover->revision = roster->revision;
    failover->mode = roster->mode;

    role_choose_master(machine, false);
    security_follow_names(machine);
    client_conf_write(machine);
}

bool failover_check(struct failover *failover, const struct observation *seen)
{
    struct machine *machine = failover->services->machine;
    const struct membership *members = machine->members;
    const struct process *master = &failover->services->processes->list[PROCESS_MASTER];

    bool is_current = roster_client_refresh(machine);
    returning_give_way(&failover->returning);
    request_take(machine); /* With a fresh roster, an edit is later than all that it has. */
    bool asks_own_master = master->wanted && !master->restarting;

    /* A store of one machine does not even ask etcd for its version. */
    if (members->roster && (members->joined || members->roster->count > 1))
        etcd_program_examine(machine);

    failover->is_leader = role_of(members) == ROLE_SOLE;
    failover->is_follower = false;
    bool is_published = false;
    if (is_current && seen->has_volumes)
        is_published = change_roster(failover, asks_own_master && role_of(members) != ROLE_VOLUMES);
    failover->is_settled = !members->roster || (is_published && !planner_expects_cluster(members));

    follow_roster(failover);
    /* One announcer is enough, so a machine is quiet while it can rely on another one's master. */
    announcer_update(&failover->announcer, members,
                     failover->is_follower || (is_current && role_of(members) == ROLE_VOLUMES));

    returning_check_volumes(&failover->returning);
    sole_master_restore_minimum(machine, seen->usable);
    return failover_apply(failover);
}

/* --- The masters' settings --- */

bool failover_apply(struct failover *failover)
{
    bool is_starting = services_apply(failover->services);
    const struct roster *roster = failover->services->machine->members->roster;
    if (roster && !failover->services->restart_ms)
        roster_digest_settings(roster, failover->settings);
    return is_starting;
}

/* Returns whether this machine's master knows that the one at `address` serves no clients. */
static bool is_out_of_service(struct machine *machine, const char *address)
{
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, master_client_get(machine, ROUTE_STATUS)))
        return false;

    for (size_t i = 0; i < status.availability.machine_count; i++) {
        const struct status_machine *other = &status.availability.machines[i];
        if (other->master >= MASTER_DOWN && !other->serves && address_same(other->address, address))
            return true;
    }
    return false;
}

/* A master that is out of service does not count, because it may stay so. Its machine restarts it
 * as soon as it has the roster. */
bool failover_masters_have_settings(const struct failover *failover)
{
    struct machine *machine = failover->services->machine;
    const struct roster *roster = machine->members->roster;
    const struct process *master = &failover->services->processes->list[PROCESS_MASTER];
    if (master->wanted && (master->restarting || failover->services->restart_ms))
        return false;
    if (!roster)
        return true;

    char wanted[ROSTER_DIGEST_SIZE];
    roster_digest_settings(roster, wanted);
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *other = &roster->machines[i];
        bool is_behind = strcmp(other->id, machine->members->machine) != 0 &&
                         roster_runs_master(roster, other) &&
                         strcmp(other->release, LARDER_VERSION) == 0 &&
                         strcmp(other->settings, wanted) != 0;
        if (is_behind && !is_out_of_service(machine, other->address))
            return false;
    }
    return true;
}
