/* Works out which machines serve clients, and which the store depends on; see availability.h. */
#include "master/admin/status/availability.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/format/network/address.h"
#include "master/admin/status/survival.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/index.h"
#include "master/repair/census/census.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes_state.h"

enum { QUORUM = ROSTER_SEATS / 2 + 1 };

/* --- Reading from disk --- */

/* Reads the rotational flag in sysfs. A partition has no queue there, but its parent directory has
 * one. */
static bool is_on_rotating_disk(const char *directory)
{
    static const char *const queues[] = {"queue", "../queue"};
    struct stat info;
    char path[80], flag = '0';
    int fd = -1;
    if (stat(directory, &info))
        return false;

    for (size_t i = 0; i < countof(queues) && fd < 0; i++) {
        (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u/%s/rotational", major(info.st_dev),
                       minor(info.st_dev), queues[i]);
        fd = open(path, O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0)
        return false;

    bool rotates = read(fd, &flag, 1) == 1 && flag == '1';
    (void)close(fd);
    return rotates;
}

void availability_read(struct master *master, struct availability_input *input)
{
    SCOPED_BUF text = {};
    enum status st = index_get_roster(master->index, &text);
    input->roster = st ? NULL : roster_parse(buf_text(&text), text.len);
    input->is_read = input->roster || st == ST_NOT_FOUND;
    input->rotating = master->cluster && is_on_rotating_disk(index_path(master->index));
    if (input->roster)
        health_note_roster();
}

/* --- The volumes --- */

/* Returns the volume's machine, or NULL. A volume that the roster does not list counts for the
 * machine with the same host. */
static struct machine_state *machine_of(const struct availability *availability,
                                        const struct volume *volume)
{
    struct machine_state *same_host = NULL;
    for (size_t i = 0; i < availability->count; i++) {
        const struct roster_machine *entry = availability->machines[i].entry;
        if (roster_has_volume(entry, volume->name))
            return &availability->machines[i];
        if (address_same_host(entry->address, volume->facts.address))
            same_host = &availability->machines[i];
    }
    return same_host;
}

/* Adds the host of `address` to the list of hosts outside the roster, unless it is listed
 * already. */
static void add_unlisted(struct availability *availability, const char *address)
{
    size_t len = address_host_length(address);
    for (const char *at = buf_text(&availability->unlisted); *at; at += strspn(at, ", ")) {
        char host[ADDRESS_HOST_SIZE];
        (void)snprintf(host, sizeof host, "%.*s", (int)strcspn(at, ","), at);
        if (address_has_host(address, host))
            return;
        at += strcspn(at, ",");
    }

    buf_addf(&availability->unlisted, "%s%.*s", availability->unlisted_count ? ", " : "", (int)len,
             address);
    availability->unlisted_count++;
}

/* Returns true if an earlier volume of the same machine is in another zone. */
static bool splits_machine(const struct volumes *volumes, size_t position,
                           const struct machine_state *machine)
{
    for (size_t i = 0; i < position; i++) {
        const struct volume *other = volumes->list[i];
        if (!other->facts.removed && other->zone != volumes->list[position]->zone &&
            roster_has_volume(machine->entry, other->name))
            return true;
    }
    return false;
}

static void survey_volumes(struct availability *availability, struct volumes *volumes)
{
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;

        enum volume_state state = volumes_state_of(volume, NULL);
        struct machine_state *machine = machine_of(availability, volume);
        availability->writable += volume_writable(state);
        if (!machine) {
            add_unlisted(availability, volume->facts.address);
            continue;
        }

        machine->has_volumes = true;
        machine->responds |= volume->state != VOLUME_DOWN;
        machine->writable += volume_writable(state);
        /* Replicas in different zones may then be on the same machine. */
        if (availability->replicas == REPLICAS_SPREAD && splits_machine(volumes, i, machine))
            availability->replicas = REPLICAS_TOGETHER;
    }
}

/*
 * Returns whether the replicas are complete, and are spread well enough to survive the loss of a
 * zone.
 */
static enum replica_state assess_replicas(const struct census_report *census,
                                          const struct survival *survival, unsigned wanted)
{
    if (survival->unknown)
        return REPLICAS_UNKNOWN;
    if (census_below(&census->count, wanted) || census_below(&census->internal, wanted))
        return REPLICAS_MISSING;
    return survival->zones > 0 ? REPLICAS_SPREAD : REPLICAS_TOGETHER;
}

/* --- The masters and etcd --- */

static void survey_cluster(struct availability *availability, struct cluster *cluster)
{
    struct cluster_master master;
    struct cluster_etcd member;
    availability->starting = cluster_is_starting(cluster);
    availability->quorum = cluster_reaches_etcd(cluster);

    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        availability->masters += master.has_index && !sickness_stops_writes(master.sickness.kind);
        availability->impaired |= master.sickness.kind || master.unreachable_from[0];
    }

    for (; cluster_etcd_member(cluster, availability->seats, &member); availability->seats++)
        availability->healthy += member.healthy;
}

static enum master_state state_in_cluster(struct cluster *cluster, const char *address)
{
    struct cluster_master master;
    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        if (!address_same(master.address, address))
            continue;
        if (sickness_stops_writes(master.sickness.kind))
            return MASTER_SICK;
        if (master.has_index)
            return master.role == CLUSTER_ROLE_LEADER ? MASTER_LEADER : MASTER_FOLLOWER;
        return master.role == CLUSTER_ROLE_REFUSED ? MASTER_REFUSED : MASTER_STARTING;
    }
    return MASTER_DOWN;
}

/*
 * Returns the state of the master on a machine. Outside a cluster, only the founder runs a master.
 * In a cluster, the states come from etcd, so they are unknown without a quorum. If etcd does not
 * even list this master, as happens briefly after an outage, another master's absence means
 * nothing.
 */
static enum master_state state_of_master(const struct availability *availability,
                                         struct cluster *cluster,
                                         const struct roster_machine *entry)
{
    if (availability->mode != ROSTER_CLUSTER)
        return strcmp(entry->id, availability->roster->founder) == 0 ? MASTER_SINGLE : MASTER_NONE;
    if (!roster_runs_master(availability->roster, entry))
        return MASTER_NONE;
    if (!availability->quorum)
        return MASTER_UNKNOWN;

    enum master_state state = state_in_cluster(cluster, entry->address);
    bool lists_self = state_in_cluster(cluster, cluster_address(cluster)) != MASTER_DOWN;
    return state == MASTER_DOWN && !lists_self ? MASTER_UNKNOWN : state;
}

/*
 * Returns the state of the machine's member of etcd. A machine that is meant to run such a member
 * has a "seat" in the roster.
 */
static enum seat_state state_of_seat(const struct availability *availability,
                                     struct cluster *cluster, const struct roster_machine *entry)
{
    if (availability->mode == ROSTER_SINGLE || !roster_has_seat(availability->roster, entry->id))
        return SEAT_NONE;
    if (availability->mode != ROSTER_CLUSTER)
        return availability->mode == ROSTER_FORMING ? SEAT_STARTING : SEAT_NONE;

    SCOPED_BUF url = {};
    struct cluster_etcd member;
    enum seat_state state = SEAT_STARTING; /* This master has not been restarted for the seat. */
    roster_add_etcd_url(entry, ETCD_CLIENT_PORT, &url);
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++)
        if (strcmp(member.url, buf_text(&url)) == 0)
            state = member.healthy ? SEAT_UP : SEAT_DOWN;
    return state;
}

/* --- The verdict --- */

/*
 * Returns true if the store would stop if this machine failed. That is so if the machine runs the
 * only master, if too few volumes would remain for a write, or if etcd would lose its quorum. The
 * states from MASTER_FOLLOWER on are those of a cluster's serving masters.
 */
static bool is_critical(const struct availability *availability,
                        const struct machine_state *machine, unsigned min_replicas)
{
    if (machine->master == MASTER_SINGLE)
        return true;
    if (machine->writable && availability->writable >= min_replicas &&
        availability->writable - machine->writable < min_replicas)
        return true;
    return availability->quorum &&
           ((machine->seat == SEAT_UP && availability->healthy <= QUORUM) ||
            (machine->master >= MASTER_FOLLOWER && availability->masters == 1));
}

/*
 * Sets the state of each machine in the roster. It recounts `masters` and `healthy`, because only
 * those machines count. Returns true if the store depends on any one machine, or if a machine with
 * a member of etcd is leaving.
 */
static bool survey_machines(struct availability *availability, struct master *master)
{
    bool depends = false;
    availability->masters = availability->healthy = 0;
    for (size_t i = 0; i < availability->count; i++) {
        struct machine_state *machine = &availability->machines[i];
        machine->master = state_of_master(availability, master->cluster, machine->entry);
        machine->seat = state_of_seat(availability, master->cluster, machine->entry);
        availability->masters += machine->master >= MASTER_SINGLE; /* These states serve clients. */
        availability->healthy += machine->seat == SEAT_UP;
    }

    for (size_t i = 0; i < availability->count; i++) {
        struct machine_state *machine = &availability->machines[i];
        machine->critical = is_critical(availability, machine, master->config->min_replicas);
        depends |= machine->critical || (machine->seat != SEAT_NONE && !machine->has_volumes);
    }
    return depends;
}

/* Takes the mode and the list of machines from the roster. */
static void adopt_roster(struct availability *availability, const struct master *master)
{
    const struct roster *roster = availability->roster;
    /* The founder announces the cluster before it restarts its master. */
    availability->mode =
        roster->mode == ROSTER_CLUSTER && !master->cluster ? ROSTER_FORMING : roster->mode;

    availability->machines = xcalloc(roster->count + 1, sizeof *availability->machines);
    availability->count = roster->count;
    for (size_t i = 0; i < roster->count; i++)
        availability->machines[i].entry = &roster->machines[i];
}

void availability_assess(struct availability *availability, struct master *master,
                         const struct availability_input *input, const struct census_report *census,
                         const struct survival *survival)
{
    const struct roster *roster = input->roster;
    bool depends = false;
    *availability = (struct availability){
        .roster = roster,
        .mode = ROSTER_CLUSTER,
        .replicas = assess_replicas(census, survival, master->config->replicas),
        .rotating = input->rotating,
        .sharded = shards_active(master->shards)};

    /* There is nothing to report if the roster could not be read, or for a lone master without
     * one. */
    if (!input->is_read || (!roster && !master->cluster))
        return;

    if (roster)
        adopt_roster(availability, master);
    if (master->cluster && availability->mode == ROSTER_CLUSTER)
        survey_cluster(availability, master->cluster);
    if (roster) {
        survey_volumes(availability, master->volumes);
        depends = survey_machines(availability, master);
    }

    size_t machines = availability->count + availability->unlisted_count;
    availability->shown = master->cluster || machines > 1;

    /* The alert LarderFailoverNotReady fires only if failover is wanted. Without a roster, that is
     * the case if --cluster lists at least three addresses. */
    availability->wanted = roster ? roster->failover == FAILOVER_ON && machines >= ROSTER_SEATS
                                  : availability->seats >= ROSTER_SEATS;

    bool etcd_has_spare = availability->quorum && availability->healthy >= ROSTER_SEATS &&
                          availability->healthy > availability->seats / 2 + 1;
    availability->ready = etcd_has_spare && availability->masters >= 2 &&
                          availability->replicas == REPLICAS_SPREAD && !depends &&
                          !availability->impaired;
}

void availability_free(struct availability *availability)
{
    free(availability->machines);
    buf_free(&availability->unlisted);
}
