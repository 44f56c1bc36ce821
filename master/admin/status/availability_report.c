/* Puts the availability into words for /admin/status; see availability.h. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/attr.h"
#include "master/admin/status/availability.h"

#define NOT_ASSURED "another master can take over, but some requests may fail if a machine does"
#define SERVER_LOG  "the log of 'larder server' there (as a service: 'journalctl -u larder-server')"
#define FAILOVER_ADVICE                                                                            \
    "run 'larder config set failover on' on one machine. In a container, start 'larder server "    \
    "--failover' once instead"

enum { NOTE_SIZE = 1024, NAMES_MAX = 6 };

static void note(struct store_status *status, const char *format, ...) PRINTF_LIKE(2, 3);
static void note(struct store_status *status, const char *format, ...)
{
    char text[NOTE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    status_texts_add(&status->availability.statement.notes, &status->memory, text);
}

typedef bool machine_test(const struct machine_state *machine);

static bool is_critical(const struct machine_state *machine)
{
    return machine->critical;
}

static bool is_single(const struct machine_state *machine)
{
    return machine->master == MASTER_SINGLE;
}

/*
 * Returns true if no volume, master or member of etcd on the machine is known to run. The states up
 * to MASTER_DOWN are those in which no master is known to run.
 */
static bool is_offline(const struct machine_state *machine)
{
    return machine->has_volumes && !machine->responds && machine->master <= MASTER_DOWN &&
           machine->seat != SEAT_UP;
}

/* Returns true if a dissolving cluster still waits for this machine to stop its master. */
static bool has_not_stopped(const struct machine_state *machine)
{
    return !is_single(machine) && !machine->entry->stopped;
}

/* Lists the addresses of the machines that pass `test`, and returns whether there are any. */
static bool list_machines(const struct availability *availability, machine_test *test,
                          const char *separator, char names[NOTE_SIZE])
{
    size_t found = 0;
    *names = 0;
    for (size_t i = 0; i < availability->count && found <= NAMES_MAX; i++) {
        size_t len = strlen(names);
        if (!test(&availability->machines[i]))
            continue;
        (void)snprintf(names + len, NOTE_SIZE - len, "%s%s", found ? separator : "",
                       found < NAMES_MAX ? availability->machines[i].entry->address : "others");
        found++;
    }
    return found > 0;
}

/* --- The statement --- */

/* Appends the statement for a cluster that has no roster, because it was set up by hand. */
static void state_manual(const struct availability *availability, struct buf *text)
{
    const char *subject = availability->sharded ? "this shard" : "the store";
    if (availability->ready)
        buf_addf(text, "%s stays available if one master or one member of etcd fails", subject);
    else if (availability->masters < 2)
        buf_addf(text, "%s stops if its only master with the index fails", subject);
    else
        buf_adds(text, NOT_ASSURED);
}

static void add_statement(const struct availability *availability, struct store_status *status)
{
    SCOPED_BUF text = {};
    char names[NOTE_SIZE];
    if (availability->mode == ROSTER_CLUSTER && !availability->quorum)
        buf_addf(&text, "this master serves no clients, because it %s",
                 availability->starting ? "is starting" : "reaches no quorum of etcd");
    else if (!availability->roster)
        state_manual(availability, &text);
    else if (availability->ready)
        buf_addf(&text, "%s stays available if any one machine fails",
                 availability->sharded ? "this shard" : "the store");
    else if (list_machines(availability, is_critical, " or ", names))
        buf_addf(&text, "the store stops if %s fails", names);
    else
        buf_adds(&text, NOT_ASSURED);

    status->availability.statement.text = wire_copy(&status->memory, buf_text(&text));
}

/* --- The notes --- */

/* Says why machines cannot run a master or etcd. The roster's reasons are complete phrases with
 * advice. */
static void note_obstacles(const struct availability *availability, struct store_status *status)
{
    for (size_t i = 0; i < availability->count; i++) {
        const struct roster_machine *entry = availability->machines[i].entry;
        if (entry->no_master[0])
            note(status, "%s cannot run a master: %s.", entry->address, entry->no_master);
        if (entry->no_etcd[0])
            note(status, "%s cannot run etcd: %s.", entry->address, entry->no_etcd);
    }
    if (availability->unlisted_count)
        note(status,
             "The volumes on %.400s do not belong to 'larder server', so no master runs there.",
             buf_text(&availability->unlisted));
}

/* Says why the store has a single master, and what would make it form a cluster. */
static void note_single(const struct availability *availability, struct store_status *status)
{
    const struct roster *roster = availability->roster;
    char names[NOTE_SIZE];

    if (status->takeover) { /* It may be too early to start the other machines. */
        note(status, "Finish the takeover first.");
        return;
    }
    if (roster->failover == FAILOVER_OFF) {
        note(status, "Failover is turned off. To turn it on, " FAILOVER_ADVICE ".");
        return;
    }
    if (availability->count + availability->unlisted_count < ROSTER_SEATS) {
        note(status, "Failover needs a third machine; see larder-disks(7), 'Add a machine'.");
        return;
    }

    if (roster->failover == FAILOVER_UNSET)
        note(status,
             "To run a master on every machine, " FAILOVER_ADVICE "; see larder-failover(7).");
    else if (roster->failure[0])
        note(status, "An attempt to form a cluster failed, and will be repeated: %s.",
             roster->failure);
    else if (list_machines(availability, is_offline, " and ", names))
        note(status,
             "A cluster forms when three machines with etcd are up. Start %s, or replace a lost "
             "machine; see larder-disks(7).",
             names);
    else
        note(status, "A cluster forms when three machines with etcd are up.");
    note_obstacles(availability, status);
}

static void note_machine(const struct machine_state *machine, struct store_status *status)
{
    const char *address = machine->entry->address;
    if (!machine->has_volumes) {
        note(status, "%s has no volumes any more, and is leaving the store.", address);
        return;
    }
    if (is_offline(machine)) {
        note(status,
             "%s is down. Start it, or see 'Replace a machine' in larder-disks(7) (without "
             "systemd: 'The jobs' in larder-by-hand(7)).",
             address);
        return;
    }
    if (machine->master == MASTER_SICK) /* The status names the cause among its problems. */
        return;

    if (machine->master == MASTER_DOWN)
        note(status, "%s master on %s is down, or cannot reach etcd; see " SERVER_LOG ".",
             status->availability.ready ? "Enough other masters are serving, but the" : "The",
             address);
    else if (machine->master == MASTER_STARTING)
        note(status, "The master on %s does not have the current index yet.", address);
    else if (machine->master == MASTER_REFUSED)
        note(status, "The index on %s does not belong to this cluster; see the log there.",
             address);

    if (machine->seat == SEAT_STARTING)
        note(status, "etcd on %s is joining the cluster.", address);
    else if (machine->seat == SEAT_DOWN && !machine->entry->no_etcd[0])
        note(status,
             "etcd on %s is down%s. See " SERVER_LOG ", and check that the "
             "machines can reach the two ports below the master's.",
             address, machine->master >= MASTER_FOLLOWER ? ", although its master serves" : "");
}

static void note_replicas(const struct availability *availability, struct store_status *status)
{
    static const char *const notes[] = {
        [REPLICAS_UNKNOWN] = "It is not known yet whether every object has its replicas.",
        [REPLICAS_MISSING] = "Some objects lack replicas; 'larder repair --wait' waits for them.",
        [REPLICAS_TOGETHER] = ("Some objects may have all their replicas on the same machine; see "
                               "larder-disks(7), 'Zones and weights'.")};
    if (availability->replicas != REPLICAS_SPREAD)
        note(status, "%s", notes[availability->replicas]);
}

static void note_cluster(const struct availability *availability, struct store_status *status)
{
    bool any_offline = false;
    for (size_t i = 0; i < availability->count; i++) {
        const struct machine_state *machine = &availability->machines[i];
        any_offline |= is_offline(machine);
        if (availability->quorum)
            note_machine(machine, status);
        else if (is_offline(machine))
            note(status, "%s is down.", machine->entry->address);
    }

    if (availability->quorum && any_offline && availability->roster->failover == FAILOVER_OFF)
        note(status, "Failover will be turned off when all machines are up.");
    note_obstacles(availability, status);
    if (availability->quorum && !any_offline)
        note_replicas(availability, status);
}

/* Adds the notes for a cluster that has no roster, because it was set up by hand. */
static void note_manual(const struct availability *availability, struct store_status *status)
{
    note(status, "%u of the %u members of etcd in --cluster %s healthy.", availability->healthy,
         availability->seats, availability->healthy == 1 ? "is" : "are");
    if (availability->seats < ROSTER_SEATS)
        note(status, "etcd needs three members to survive a failure. List them all in --cluster.");
    if (availability->quorum)
        note_replicas(availability, status);
}

static void add_notes(const struct availability *availability, struct store_status *status)
{
    char names[NOTE_SIZE];
    if (list_machines(availability, is_single, "", names))
        note(status, "Only %s serves clients.", names);

    if (!availability->roster)
        note_manual(availability, status);
    else if (availability->mode == ROSTER_SINGLE)
        note_single(availability, status);
    else if (availability->mode == ROSTER_FORMING)
        note(status, "The machines are forming a cluster, which takes up to a minute.");
    else if (availability->mode == ROSTER_CLUSTER)
        note_cluster(availability, status);
    else if (list_machines(availability, has_not_stopped, " and ", names))
        note(status,
             "The cluster is dissolving, and waits for the master on %s to stop. Make sure that "
             "'larder server' runs there.",
             names);
    else
        note(status, "The cluster is dissolving.");

    bool rotating = availability->rotating && availability->mode == ROSTER_CLUSTER;
    if (rotating)
        note(status, "This master's index is on a rotating disk, whose slow syncs can stall a "
                     "cluster. Prefer an SSD. Some virtual disks only claim to rotate.");
    /* A last note about the disk counts as one disclaimer, which needs --verbose on a terminal. */
    status->availability.statement.disclaimers = rotating;
}

/* --- The whole report --- */

void availability_fill_status(const struct availability *availability, struct store_status *status)
{
    struct status_availability *report = &status->availability;
    status->has_availability = availability->shown;
    if (!availability->shown)
        return;

    report->ready = availability->ready;
    report->wanted = availability->wanted;
    report->mode = availability->roster ? roster_mode_name(availability->mode) : "manual";
    add_statement(availability, status);
    add_notes(availability, status);

    report->machines =
        wire_allocate(&status->memory, availability->count, sizeof *report->machines);
    for (size_t i = 0; i < availability->count; i++) {
        const struct machine_state *machine = &availability->machines[i];
        report->machines[report->machine_count++] =
            (struct status_machine){.address = machine->entry->address,
                                    .release = machine->entry->release,
                                    .master = machine->master,
                                    .etcd = machine->seat,
                                    .serves = machine->master >= MASTER_SINGLE,
                                    .critical = machine->critical};
    }
}
