/* Finds the causes of an outage; see outage.h. A machine is identified by the host in addresses. */
#include "tools/larder/diagnosis/outage.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/table.h"
#include "common/format/network/address.h"
#include "tools/larder/api/report.h"

/* --- Machines --- */

void outage_add_machine(struct buf *out, const struct volume_list *volumes, const char *address)
{
    char name[ADDRESS_HOST_SIZE] = "";
    bool is_shared = false;
    for (size_t i = 0; !*name && i < volumes->count; i++)
        if (address_same_host(volumes->items[i].address, address))
            report_find_machine(volumes, &volumes->items[i], name);

    /* The name is ambiguous if a volume on another host reports it too. */
    for (size_t i = 0; i < volumes->count; i++)
        is_shared = is_shared || (strcmp(volumes->items[i].host, name) == 0 &&
                                  !address_same_host(volumes->items[i].address, address));

    int len = (int)address_host_length(address);
    if (!*name)
        buf_addf(out, "%.*s", len, address);
    else if (is_shared)
        buf_addf(out, "%s (%.*s)", name, len, address);
    else
        buf_adds(out, name);
}

/* Returns the roster's entry for the machine at this address, or NULL. */
static const struct status_machine *machine_at(const struct outage *outage, const char *address)
{
    const struct status_availability *availability = &outage->status->availability;
    for (size_t i = 0; i < availability->machine_count; i++)
        if (address_same_host(availability->machines[i].address, address))
            return &availability->machines[i];
    return NULL;
}

/* Returns an address on the machine whose master has sent the status, or "". */
static const char *own_address(const struct outage *outage)
{
    const struct status_availability *availability = &outage->status->availability;
    for (size_t i = 0; i < availability->machine_count; i++)
        if (availability->machines[i].master == MASTER_SINGLE)
            return availability->machines[i].address;

    /* A lone `larder server` has no address in the status, but all volumes are on its machine. */
    if (outage->status->survives.supervised && !outage->status->has_availability &&
        !outage->status->has_cluster)
        return outage->volumes->count ? outage->volumes->items[0].address : "";
    return outage->status->cluster.address;
}

/* Returns the address of the master or member of etcd that a problem is about. */
static const char *subject_of(const struct outage *outage, const struct status_problem *problem)
{
    const char *subject = problem->subject, *scheme_end = strstr(subject, "://");
    if (scheme_end)
        return scheme_end + strlen("://");
    return *subject ? subject : own_address(outage);
}

bool outage_is_own(const struct outage *outage, const struct status_problem *problem)
{
    return strcmp(subject_of(outage, problem), own_address(outage)) == 0;
}

static bool has_working_volume(const struct outage *outage, const char *address)
{
    for (size_t i = 0; i < outage->volumes->count; i++) {
        const struct listed_volume *volume = &outage->volumes->items[i];
        if (address_same_host(volume->address, address) && !volume_offline(volume->now.state) &&
            report_volume_state(volume).kind != SHOWN_DISK_DOWN)
            return true;
    }
    return false;
}

/* Returns true if the machine at this address has lost its master along with a disk. In a cluster,
 * a machine without its first disk runs no master. If that was the machine's only disk, the master
 * keeps running, but is sick because it lacks the index. */
static bool has_lost_master(const struct outage *outage, const char *address)
{
    const struct status_machine *machine = machine_at(outage, address);
    if (address_same_host(address, own_address(outage)))
        return problems_find(&outage->status->problems, PROBLEM_CODE_INDEX_MISSING) &&
               (outage->status->has_cluster || outage->status->survives.supervised);

    if (!machine)
        return false;
    return machine->master == MASTER_DOWN ||
           (machine->master == MASTER_SICK && !has_working_volume(outage, address)) ||
           (machine->master == MASTER_NONE && outage->status->availability.is_cluster);
}

/* Returns true if a machine is in the roster, and nothing on it responds. If its member of etcd is
 * down, the master's state is ignored, because a master counts as running until its session in etcd
 * has expired. */
static bool is_machine_down(const struct outage *outage, const char *address)
{
    const struct status_machine *machine = machine_at(outage, address);
    if (!machine)
        return false;

    bool lacks_master = machine->master == MASTER_DOWN || machine->master == MASTER_NONE ||
                        machine->master == MASTER_UNKNOWN;
    bool is_silent = machine->etcd == SEAT_DOWN || (lacks_master && machine->etcd != SEAT_UP);
    if (!is_silent || address_same_host(address, own_address(outage)))
        return false;

    for (size_t i = 0; i < outage->volumes->count; i++) {
        const struct listed_volume *volume = &outage->volumes->items[i];
        if (address_same_host(volume->address, address) && !volume_offline(volume->now.state))
            return false;
    }
    return true;
}

/* --- The list of causes --- */

static void add_cause(struct outage *outage, struct cause cause)
{
    outage->causes = grow_list(outage->causes, outage->count, &outage->capacity, sizeof cause);
    outage->causes[outage->count++] = cause;
}

const struct cause *outage_get(const struct outage *outage, enum cause_kind kind, size_t n)
{
    for (size_t i = 0; i < outage->count; i++)
        if (outage->causes[i].kind == kind && n-- == 0)
            return &outage->causes[i];
    return NULL;
}

size_t outage_count(const struct outage *outage, enum cause_kind kind)
{
    size_t count = 0;
    for (size_t i = 0; i < outage->count; i++)
        count += outage->causes[i].kind == kind;
    return count;
}

static struct cause *cause_at(const struct outage *outage, enum cause_kind kind,
                              const char *address)
{
    for (size_t i = 0; i < outage->count; i++)
        if (outage->causes[i].kind == kind && address_same_host(outage->causes[i].address, address))
            return &outage->causes[i];
    return NULL;
}

/* --- Causes among the volumes --- */

/* Returns true if the master claims no disk, because too few volumes have responded to it. It then
 * shows even healthy disks as read-only. */
static bool is_held(const struct outage *outage)
{
    return problems_find(&outage->status->problems, PROBLEM_CODE_VOLUMES_SILENT) != NULL;
}

/* Adds a cause if `state` is that of a disk that cannot be used, and returns true if so. */
static bool add_disk_cause(struct outage *outage, struct cause cause, enum shown_kind state)
{
    switch (state) {
    case SHOWN_DISK_DOWN:
        cause.kind = CAUSE_DISK_DOWN;
        break;
    case SHOWN_STALLED:
        cause.kind = CAUSE_DISK_STALLED;
        break;
    case SHOWN_READ_ONLY:
        if (is_held(outage))
            return false;
        cause.kind = CAUSE_DISK_READ_ONLY;
        break;
    case SHOWN_FULL:
        cause.kind = CAUSE_DISK_FULL;
        break;
    case SHOWN_UNKNOWN:
    case SHOWN_UP:
    case SHOWN_SLOW:
    case SHOWN_DRAINING:
    case SHOWN_FOREIGN:
    case SHOWN_OFFLINE:
    case SHOWN_GIVEN_UP:
    case SHOWN_DEGRADED:
    case SHOWN_UNRECOGNIZED:
        return false;
    }

    cause.affects_master = (cause.kind == CAUSE_DISK_DOWN || cause.kind == CAUSE_DISK_STALLED) &&
                           has_lost_master(outage, cause.address);
    add_cause(outage, cause);
    return true;
}

/*
 * Adds the causes for a volume. If it is readable, those can be its disks. If it is offline, the
 * cause is its machine, its disk or its server.
 */
static void examine_volume(struct outage *outage, const struct listed_volume *volume)
{
    struct cause cause = {.address = volume->address, .volume = volume};
    if (volume_readable(volume->now.state)) {
        if (add_disk_cause(outage, cause, report_common_state(volume).kind))
            return;
        for (size_t i = 0; i < volume->disk_count; i++) {
            cause.disk = &volume->disks[i];
            if (report_disk_matters(cause.disk))
                (void)add_disk_cause(outage, cause, report_disk_state(cause.disk).kind);
        }
    } else if (!volume_offline(volume->now.state)) {
        return;
    } else if (is_machine_down(outage, cause.address)) {
        cause.kind = CAUSE_MACHINE_DOWN;
        if (!cause_at(outage, cause.kind, cause.address))
            add_cause(outage, cause);
    } else if (volume->frozen) {
        cause.kind = CAUSE_SERVER_FROZEN;
        add_cause(outage, cause);
    } else if (machine_at(outage, cause.address) ||
               (outage->status->survives.supervised &&
                address_same_host(cause.address, own_address(outage)))) {
        /* Blame the disk, because `larder server` runs on that machine, and would have restarted
         * the volume server if the disk were available. */
        (void)add_disk_cause(outage, cause, SHOWN_DISK_DOWN);
    } else {
        cause.kind = CAUSE_SERVER_DOWN;
        add_cause(outage, cause);
    }
}

/* --- Causes among the problems --- */

/* Adds the cause that a problem reports, unless a disk's cause already accounts for it. */
static void examine_problem(struct outage *outage, const struct status_problem *problem)
{
    struct cause cause = {.address = subject_of(outage, problem), .problem = problem};
    struct cause *full = cause_at(outage, CAUSE_DISK_FULL, cause.address);
    if (problem->code == PROBLEM_CODE_INDEX_DISK_FULL && full) {
        full->affects_master = true;
        return;
    }

    const struct cause *down = cause_at(outage, CAUSE_DISK_DOWN, cause.address);
    if (problem->code == PROBLEM_CODE_MASTER_SICK && down && down->affects_master)
        return;

    if (problem->code == PROBLEM_CODE_INDEX_DISK_FULL)
        cause.kind = CAUSE_INDEX_FULL;
    else if (problem->code == PROBLEM_CODE_MASTER_SICK)
        cause.kind = CAUSE_MASTER_SICK;
    else if (problem->code == PROBLEM_CODE_NO_QUORUM)
        cause.kind = CAUSE_NO_QUORUM;
    else if (problem->code == PROBLEM_CODE_NO_INDEX)
        cause.kind = CAUSE_NO_INDEX;
    else
        return;
    add_cause(outage, cause);
}

bool outage_find(struct outage *outage, const struct store_status *status,
                 const struct volume_list *volumes)
{
    const struct status_problems *problems = &status->problems;
    *outage = (struct outage){.status = status, .volumes = volumes};

    if (problems_find(&status->problems, PROBLEM_CODE_VOLUMES_UNAVAILABLE))
        for (size_t i = 0; i < volumes->count; i++)
            examine_volume(outage, &volumes->items[i]);
    for (size_t i = 0; i < problems->count; i++)
        examine_problem(outage, &problems->list[i]);
    return outage->count > 0;
}

void outage_free(struct outage *outage)
{
    free(outage->causes);
}

/* --- Consequences --- */

/* Returns true if a cause says that the master at this address is down. */
static bool is_master_down(const struct outage *outage, const char *address)
{
    const struct cause *down = cause_at(outage, CAUSE_DISK_DOWN, address);
    const struct cause *stalled = cause_at(outage, CAUSE_DISK_STALLED, address);
    return cause_at(outage, CAUSE_MACHINE_DOWN, address) || (down && down->affects_master) ||
           (stalled && stalled->affects_master);
}

static bool has_volume_cause(const struct outage *outage)
{
    for (size_t i = 0; i < outage->count; i++)
        if (outage->causes[i].volume)
            return true;
    return false;
}

static bool is_cause(const struct outage *outage, const struct listed_volume *volume)
{
    for (size_t i = 0; i < outage->count; i++)
        if (outage->causes[i].volume == volume)
            return true;
    return false;
}

/* Returns true if the problem about unavailable volumes names a volume that no cause covers. That
 * problem names draining volumes only if the store refuses requests. */
static bool has_other_volume(const struct outage *outage, const struct status_problem *problem)
{
    bool found = false;
    for (size_t i = 0; !found && i < outage->volumes->count; i++) {
        const struct listed_volume *volume = &outage->volumes->items[i];
        bool is_named =
            volume->now.state == VOLUME_FOREIGN ||
            (volume->now.state == VOLUME_READ_ONLY && !is_held(outage)) ||
            volume->now.state == VOLUME_FULL ||
            (volume->now.state == VOLUME_DRAINING && problem->refuses != HEALTH_WARNING);
        found = is_named && !is_cause(outage, volume);
        for (size_t n = 0; n < volume->disk_count; n++)
            found |= volume->disks[n].now.state == VOLUME_FOREIGN;
    }
    return found;
}

bool outage_explains(const struct outage *outage, const struct status_problem *problem)
{
    const char *subject = subject_of(outage, problem);
    switch (problem->code) {
    case PROBLEM_CODE_NO_INDEX:
    case PROBLEM_CODE_NO_QUORUM:
    case PROBLEM_CODE_MASTER_SICK:
    case PROBLEM_CODE_INDEX_DISK_FULL:
        return true;
    case PROBLEM_CODE_VOLUMES_SILENT:
    case PROBLEM_CODE_REPLICAS_MISSING:
    case PROBLEM_CODE_OBJECTS_UNAVAILABLE:
        return has_volume_cause(outage);
    case PROBLEM_CODE_NO_VOLUMES:
    case PROBLEM_CODE_INDEX_UNCONFIRMED:
    case PROBLEM_CODE_NOT_PROVISIONED:
    case PROBLEM_CODE_NO_ACCESS_KEYS:
        return outage_count(outage, CAUSE_NO_INDEX);
    case PROBLEM_CODE_VOLUMES_UNAVAILABLE:
        return has_volume_cause(outage) && !has_other_volume(outage, problem);
    case PROBLEM_CODE_MASTER_LACKS_VOLUMES:
        return has_volume_cause(outage) && outage_is_own(outage, problem);
    case PROBLEM_CODE_ETCD_DOWN:
    case PROBLEM_CODE_INDEX_MISSING:
        return is_master_down(outage, subject);
    case PROBLEM_CODE_MASTER_UNREACHABLE:
        return is_master_down(outage, subject) || cause_at(outage, CAUSE_MASTER_SICK, subject);
    case PROBLEM_CODE_NONE:
    case PROBLEM_CODE_REPLICAS_LOST:
    case PROBLEM_CODE_EVENTS_HOLD_SHARD:
    case PROBLEM_CODE_LOSS_ACKNOWLEDGED:
    case PROBLEM_CODE_ALERTS_FAIL:
        break;
    }
    return false;
}

bool outage_explains_availability(const struct outage *outage)
{
    const struct status_availability *availability = &outage->status->availability;
    if (outage_count(outage, CAUSE_NO_QUORUM) || outage_count(outage, CAUSE_NO_INDEX) ||
        is_master_down(outage, own_address(outage)))
        return true;

    /* Without a cluster, nothing is left to explain unless the store is meant to have one. */
    if (availability->machine_count && !availability->is_cluster)
        return !availability->wanted;

    for (size_t i = 0; i < availability->machine_count; i++) {
        const struct status_machine *machine = &availability->machines[i];
        bool master_works = machine->serves || machine->master == MASTER_SICK;
        bool etcd_works = machine->etcd == SEAT_UP || machine->etcd == SEAT_NONE;
        if (!(master_works && etcd_works) && !is_master_down(outage, machine->address))
            return false;
    }
    return true;
}
