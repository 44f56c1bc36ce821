/* Derives this machine's role, and the addresses of the masters, from the roster. */
#include "tools/larder/server/failover/role.h"

#include <stdio.h>
#include <string.h>

const struct disk *role_missing_home(const struct membership *members)
{
    /* The home is the disk with the index, or else the first disk that --without has not left
     * out. */
    const struct disk *home = NULL;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        bool is_left_out = disk->initialized && disk->fd < 0 && !disk->missing;
        if (disk->has_index || (!home && !is_left_out))
            home = disk;
    }
    return home && home->missing ? home : NULL;
}

enum role role_of(const struct membership *members)
{
    const struct roster *roster = members->roster;
    if (role_missing_home(members))
        return ROLE_VOLUMES;
    if (!roster)
        return members->joined ? ROLE_VOLUMES : ROLE_SOLE;

    const struct roster_machine *self = roster_find(roster, members->machine);
    if (!self || !roster_runs_master(roster, self))
        return ROLE_VOLUMES;
    return roster_is_clustered(roster) ? ROLE_MEMBER : ROLE_SOLE;
}

uint64_t role_cluster_log(const struct membership *members)
{
    return role_of(members) == ROLE_MEMBER ? members->roster->log : 0;
}

const char *role_other_master(const struct membership *members, size_t i)
{
    const struct roster_machine *other = &members->roster->machines[i];
    return strcmp(other->id, members->machine) != 0 && roster_runs_master(members->roster, other)
               ? other->address
               : NULL;
}

const char *role_founder(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    if (!roster)
        return members->joined ? machine->token.master : machine->own;

    const struct roster_machine *founder = roster_find(roster, roster->founder);
    if (!founder)
        return machine->master;
    return strcmp(founder->id, members->machine) == 0 ? machine->own : founder->address;
}

void role_choose_master(struct machine *machine, bool has_failed)
{
    const struct membership *members = machine->members;
    const char *chosen = role_of(members) == ROLE_VOLUMES ? NULL : machine->own;

    /*
     * Search the roster from the present master on, or from the next machine if that master has
     * failed.
     */
    size_t count = members->roster ? members->roster->count : 0, at = 0;
    while (at < count && strcmp(members->roster->machines[at].address, machine->master) != 0)
        at++;
    for (size_t i = 0; i < count && !chosen; i++)
        chosen = role_other_master(members, (at + has_failed + i) % count);

    (void)snprintf(machine->master, sizeof machine->master, "%s",
                   chosen ? chosen : machine->token.master);
}

void role_list_masters(const struct machine *machine, const char *scheme, struct buf *out)
{
    const struct membership *members = machine->members;
    size_t start = out->len;
    if (!members->roster || role_of(members) != ROLE_VOLUMES)
        buf_addf(out, "%s%s", scheme, machine->master);

    for (size_t i = 0; members->roster && i < members->roster->count; i++)
        if (role_other_master(members, i))
            buf_addf(out, "%s%s%s", out->len > start ? "," : "", scheme,
                     role_other_master(members, i));
}
