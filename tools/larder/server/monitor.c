/* Polls the master's list of volumes, and acts on the differences from the record. */
#include "tools/larder/server/monitor.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/terminal/output.h"

#define MEMBER_LIST_FILE "volume/.larder/members"

/* --- The number of replicas --- */

/* Sets the number of replicas. If the store has volumes already, a change calls for a rebalance. */
static void set_replicas(struct machine *machine, unsigned replicas)
{
    struct membership *members = machine->members;
    members->needs_rebalance |= replicas != members->replicas && members->volumes.count;
    members->replicas = replicas;
}

/* Raises an automatic number of replicas to one per disk, up to the maximum. It never falls. */
static void grow_replicas(struct machine *machine, size_t disks)
{
    const struct membership *members = machine->members;
    unsigned wanted = disks < AUTOMATIC_REPLICAS_MAX ? (unsigned)disks : AUTOMATIC_REPLICAS_MAX;
    if (!members->fixed_replicas && wanted > members->replicas)
        set_replicas(machine, wanted);
}

void monitor_choose_replicas(struct machine *machine, const char *edit)
{
    struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    enum role role = role_of(members);
    uint64_t number;

    if (edit) {
        members->fixed_replicas =
            decimal_parse(edit, &number) && number >= 1 && number <= PLACEMENT_BEST_MAX;
        if (members->fixed_replicas)
            set_replicas(machine, (unsigned)number);
    } else if (roster) {
        /* A sole master may have raised an automatic number, and not yet have told the roster. */
        bool is_ahead =
            role == ROLE_SOLE && !roster->fixed_replicas && members->replicas > roster->replicas;
        members->fixed_replicas = roster->fixed_replicas;
        if (role == ROLE_VOLUMES)
            members->replicas = roster->replicas;
        else if (!is_ahead)
            set_replicas(machine, roster->replicas);
    }

    /* On the machine of a sole master, an automatic number rises with that machine's disks. On
     * other machines, it rises with the store's volumes, but only if they have just chosen it. */
    if (role == ROLE_SOLE)
        grow_replicas(machine, members->disk_count);
    else if (edit)
        grow_replicas(machine, members->volumes.count);
}

/* --- Telling the master about lost disks --- */

/* Asks the master to accept a replacement volume. A failure is printed only if its reason is new,
 * because the request is repeated at every check. */
static bool post_replacement(struct machine *machine, const char *volume)
{
    static char reported[512];
    if (master_client_post(machine, ROUTE_ADD_VOLUME "?replace", volume))
        return true;

    const char *why = master_client_why(machine);
    if (strncmp(why, reported, sizeof reported - 1) != 0)
        output_error("could not replace the volume %s: %s; trying again", volume, why);
    (void)snprintf(reported, sizeof reported, "%s", why);
    return false;
}

/* Returns the disk that this run serves at `address`, or NULL. */
static const struct disk *disk_at(const struct machine *machine, const char *address)
{
    char own[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        addresses_of_disk(machine, disk, own);
        if (directories_uses(disk) && address_same(own, address))
            return disk;
    }
    return NULL;
}

/* Makes the master accept the replacement disks. Returns true if there were none. */
static bool accept_replacements(struct machine *machine)
{
    bool none = true;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        struct disk *disk = &machine->members->disks[i];
        char address[VOLUME_NAME_MAX + 1];
        if (!disk->replaces || !directories_uses(disk))
            continue;

        none = false;
        addresses_of_disk(machine, disk, address);
        if (!network_accepts(machine->members->host, addresses_port(machine, disk)))
            continue;
        if (post_replacement(machine, address))
            disk->replaces = false;
    }
    return none;
}

/*
 * Finds a volume that the caller must remove from the store: the operator has given it up as lost,
 * but the master still lists it, and no disk has replaced it. `name` must be "", and receives the
 * volume's name. Returns whether there is such a volume.
 *
 * The search stops at the first one that is unreadable, because removing a volume that can still be
 * read may take long or be refused.
 */
static bool find_lost(const struct machine *machine, const struct volume_list *list,
                      char name[VOLUME_NAME_MAX + 1])
{
    for (size_t i = 0; i < machine->members->volumes.count; i++) {
        const struct member_volume *volume = &machine->members->volumes.items[i];
        const struct listed_volume *entry =
            volume->lost && !volume->removed ? volume_list_by_name(list, volume->name) : NULL;
        if (entry && !disk_at(machine, entry->address)) {
            (void)snprintf(name, VOLUME_NAME_MAX + 1, "%s", volume->name);
            if (!volume_readable(entry->now.state))
                break;
        }
    }
    return *name;
}

/* --- Learning from the master --- */

/* Returns the master's entry for the disk's volume, found by the volume's identity, or NULL. */
static const struct listed_volume *entry_of_disk(const struct disk *disk,
                                                 const struct volume_list *list)
{
    SCOPED_BUF id = {};
    bool has_id = files_read(disk, VOLUME_EVIDENCE, &id) && id.len >= IDENTITY_SIZE;
    buf_truncate(&id, IDENTITY_SIZE);
    return has_id ? volume_list_by_id(list, buf_text(&id)) : NULL;
}

/* Records the names of this machine's volumes. Returns whether the master uses them all, at their
 * present addresses. */
static bool learn_names(struct machine *machine, const struct volume_list *list)
{
    bool all_used = true;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        struct disk *disk = &machine->members->disks[i];
        if (!directories_uses(disk))
            continue;

        const struct listed_volume *entry =
            disk->name[0] ? volume_list_by_name(list, disk->name) : entry_of_disk(disk, list);
        if (entry)
            (void)snprintf(disk->name, sizeof disk->name, "%s", entry->name);
        all_used = all_used && entry && disk_at(machine, entry->address) == disk &&
                   volume_accepted(entry->now.state);
    }
    return all_used;
}

/* Returns whether the newest member list on this machine's disks names the volume. The master
 * keeps that list of the store's volumes on each volume. */
static bool is_in_member_list(const struct membership *members, const char *name)
{
    SCOPED_BUF text = {};
    int64_t newest = 0;
    bool found = false;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!directories_uses(disk) || !files_read(disk, MEMBER_LIST_FILE, &text))
            continue;

        SCOPED_JSON *list = json_parse(buf_text(&text), text.len, NULL);
        int64_t version = json_int(json_member(list, "version"), 0);
        if (version > newest) {
            newest = version;
            const struct json *volumes = json_member(list, "volumes");
            found = false;
            for (size_t j = 0; j < json_count(volumes) && !found; j++)
                found = address_same(string_member(json_item(volumes, j), "name"), name);
        }
    }
    return found;
}

/*
 * `now` has the master's present volumes. This adds each volume of the record that the master no
 * longer lists, but that the member list on the disks still names, and marks it as removed. Returns
 * false if an address is invalid.
 *
 * The master updates the member list shortly after a removal. Until then, `larder rebuild` requires
 * the volume, so the record must know it in order to exclude it. Its flag `lost` stays as it was,
 * because the volume may merely be missing from an older index, and still hold objects.
 */
static bool keep_removed(const struct membership *members, struct member_volumes *now)
{
    for (size_t i = 0; i < members->volumes.count; i++) {
        const struct member_volume *old = &members->volumes.items[i];
        if (member_volumes_find(now, old->name) || !is_in_member_list(members, old->name))
            continue;
        struct member_volume *kept = member_volumes_add(now, old->name, old->address, old->lost);
        if (!kept)
            return false;
        kept->removed = true;
    }
    return true;
}

static bool add_listed(struct member_volumes *now, const struct volume_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct listed_volume *entry = &list->items[i];
        struct member_volume *volume = member_volumes_add(now, entry->name, entry->address, false);
        if (!volume)
            return false;
        volume->responds = *entry->now.state_text && volume_responds(entry->now.state);
    }
    return true;
}

/* Replaces the record's list of volumes with the master's. Returns true if it has a new volume. */
static bool learn_volumes(struct membership *members, const struct volume_list *list)
{
    struct member_volumes now = {NULL, 0};
    bool has_grown = false;
    if (!add_listed(&now, list) || !keep_removed(members, &now)) {
        member_volumes_free(&now);
        return false;
    }

    for (size_t i = 0; i < now.count; i++) {
        const struct member_volume *old = member_volumes_find(&members->volumes, now.items[i].name);
        has_grown = has_grown || (!now.items[i].removed && (!old || old->removed));
    }

    member_volumes_free(&members->volumes);
    members->volumes = now;
    return has_grown;
}

/* Records the master's number of replicas, in a store without a roster. A machine that has joined
 * keeps it in its token, so that a lost first machine can get it back. */
static void learn_replicas(struct machine *machine)
{
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, master_client_get(machine, ROUTE_STATUS)))
        return;

    if (status.replicas >= 1 && status.replicas <= PLACEMENT_BEST_MAX)
        machine->members->replicas = (unsigned)status.replicas;
}

/* Updates the record from the master's list, and counts the volumes. Only those that are up raise
 * the number of replicas, because it never falls again after a mistyped `larder add-volume`. */
static struct observation observe(struct machine *machine, const struct volume_list *list)
{
    struct membership *members = machine->members;
    struct observation seen = {.responded = true, .has_volumes = true};

    /* Note whether all disks of this machine were in the store before this check. A disk has no
     * name until learn_names() has found its volume in the master's list. */
    bool was_complete = true;
    for (size_t i = 0; i < members->disk_count; i++)
        was_complete = was_complete && members->disks[i].name[0];

    seen.disks_up = learn_names(machine, list);
    bool has_new_volume = learn_volumes(members, list);

    /* A new machine's own disks appear in the list as new volumes. Until all of them have appeared,
     * a new volume therefore does not count as growth. */
    seen.has_grown = has_new_volume && (was_complete || !machine->is_new);

    for (size_t i = 0; i < list->count; i++) {
        enum volume_state state = list->items[i].now.state;
        seen.usable += state == VOLUME_UP;
        seen.has_foreign |= volume_gone(state);
        seen.pending += volume_pending(state);
    }
    seen.all_up = seen.usable == list->count;

    /* Growth calls for a rebalance, which only a machine with a master records. */
    members->needs_rebalance |= seen.has_grown && role_of(members) != ROLE_VOLUMES;

    if (role_of(members) == ROLE_SOLE)
        grow_replicas(machine, seen.usable);
    else if (!members->roster)
        learn_replicas(machine);
    return seen;
}

/* The record's list of volumes is updated only after the master has accepted all replacements and
 * removals. A machine that runs no master, but has a roster, first checks that the master's list
 * does not come from another store. */
struct observation monitor_check(struct machine *machine)
{
    SCOPED_VOLUME_LIST list = {};
    bool responded = volume_list_read(&list, master_client_get(machine, ROUTE_VOLUMES));
    bool may_be_other_store =
        responded && role_of(machine->members) == ROLE_VOLUMES && machine->members->roster;
    if (may_be_other_store && roster_client_identify(machine, machine->master) == PEER_STORE_OTHER)
        responded = false;

    struct observation seen = {.responded = responded};
    if (responded) {
        machine->members->needs_encryption = list.needs_encryption;
        bool had_no_replacements = accept_replacements(machine);
        if (had_no_replacements && !find_lost(machine, &list, seen.lost) && list.count)
            seen = observe(machine, &list);
    }

    directories_save(machine);
    return seen;
}
