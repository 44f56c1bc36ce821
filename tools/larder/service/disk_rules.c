/* Decides, without any I/O, whether a directory suits a new disk, and what the store risks if it
 * loses disks or this machine restarts. */
#include "tools/larder/service/disk_rules.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/format/network/address.h"
#include "common/format/roster.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/disks/membership.h"
#include "tools/larder/server/files.h"
#include "tools/larder/service/service.h"

bool disk_rules_is_writable(const char *path, const char *writable)
{
    for (const char *at = writable;;) {
        at += strspn(at, " ");
        if (!*at)
            break;

        /* A path may be in quotes, and may have systemd's prefixes '-' and '+'. */
        bool is_quoted = *at == '"';
        at += strspn(at, "\"-+");
        size_t len = strcspn(at, is_quoted ? "\"" : " ");
        char top[PATH_MAX];
        (void)snprintf(top, sizeof top, "%.*s", (int)len, at);
        if (files_is_inside(path, top))
            return true;
        at += len + (at[len] != 0);
    }
    return false;
}

bool disk_rules_seems_unmounted(const char *path, bool has_mounted_neighbor)
{
    return files_is_inside(path, "/mnt") || files_is_inside(path, "/media") ||
           (has_mounted_neighbor && !files_is_inside(path, SERVICE_STATE_DIR));
}

enum refill disk_rules_refill(const struct store_status *status, const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].unswept)
            return REFILL_NEEDED;
    if (status->census.below || status->census.own_below)
        return REFILL_NEEDED;

    return status->census.whole && !status->partial ? REFILL_NONE : REFILL_UNKNOWN;
}

/* Returns whether no earlier volume of the same machine is as readable or unreadable as this
 * one. */
static bool is_first_of_its_kind(const struct volume_list *volumes,
                                 const struct listed_volume *volume)
{
    for (const struct listed_volume *other = volumes->items; other < volume; other++)
        if (address_same_host(other->address, volume->address) &&
            volume_readable(other->now.state) == volume_readable(volume->now.state))
            return false;
    return true;
}

/* Each absent machine may have a replica of an object. If there are fewer machines than replicas,
 * it may have several, so each present machine is certain to hold only one. */
unsigned disk_rules_reachable_replicas(const struct volume_list *volumes, unsigned replicas,
                                       const char *host)
{
    unsigned present = 0, absent = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        if (volume_readable(volume->now.state))
            present += is_first_of_its_kind(volumes, volume);
        else if (address_has_host(volume->address, host))
            return 0;
        else
            absent += is_first_of_its_kind(volumes, volume);
    }

    if (!absent)
        return volumes->count < replicas ? (unsigned)volumes->count : 0;
    unsigned remaining = replicas > absent ? replicas - absent : 1;
    return remaining < present ? remaining : present;
}

/* The new volume gets about as much as the old one has, but at most one replica of each object. A
 * volume server keeps 5% of its disk free by default, but at most 1 GiB. */
uint64_t disk_rules_refill_space(uint64_t total, uint64_t used, uint64_t objects)
{
    const uint64_t gibibyte = UINT64_C(1) << 30;
    uint64_t reserve = total / 20 < gibibyte ? total / 20 : gibibyte;
    return (used < objects ? used : objects) + reserve;
}

/* The layout survives if fewer disks are lost than there are replicas, and no more than the erasure
 * code has parity fragments. Volumes that were lost earlier count too. While a rebalance is due,
 * the answer is no, because the objects may not have the present number of replicas yet. */
bool disk_rules_survives(const struct membership *members, size_t lost)
{
    struct code code;
    size_t remaining = 0;
    for (size_t i = 0; i < members->volumes.count; i++)
        remaining += !members->volumes.items[i].lost && !members->volumes.items[i].removed;
    if (members->needs_rebalance || lost >= remaining)
        return false;

    for (size_t i = 0; i < members->volumes.count; i++)
        lost += members->volumes.items[i].lost && !members->volumes.items[i].removed;

    bool is_coded = code_parse(members->erasure, strlen(members->erasure), &code);
    return lost < members->replicas && (!is_coded || lost <= code.parity);
}

/* The master does not call a machine critical if its etcd has failed the last probe. That member
 * may still be part of the quorum, so the other members must form a quorum by themselves. */
bool disk_rules_is_critical(const struct status_availability *availability,
                            const struct status_machine *machine)
{
    if (machine->critical)
        return true;
    if (!availability->is_cluster)
        return false;

    size_t members = 0, masters = 0;
    for (size_t i = 0; i < availability->machine_count; i++) {
        const struct status_machine *other = &availability->machines[i];
        members += other != machine && other->etcd == SEAT_UP;
        masters += other != machine && other->serves;
    }
    if (machine->serves && !masters)
        return true;
    return machine->etcd != SEAT_NONE && members <= ROSTER_SEATS / 2;
}

enum restart_effect disk_rules_restart_effect(const struct store_status *status,
                                              const char *address)
{
    const struct status_availability *availability = &status->availability;
    for (size_t i = 0; i < availability->machine_count; i++) {
        if (strcmp(availability->machines[i].address, address) != 0)
            continue;
        if (disk_rules_is_critical(availability, &availability->machines[i]))
            return INTERRUPTS_STORE;
        return availability->ready ? INTERRUPTS_MACHINE : INTERRUPTS_SOME;
    }
    return INTERRUPTS_UNKNOWN;
}
