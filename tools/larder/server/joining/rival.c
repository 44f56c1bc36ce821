/* Compares the store's ID with that in the rosters of the other masters. See rival.h. */
#include "tools/larder/server/joining/rival.h"

#include <string.h>

#include "common/base/notify.h"
#include "common/format/network/address.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/terminal/output.h"

enum { ASK_EVERY_MS = 1000 };

/* Returns whether the store with the roster `other` conflicts with this machine. It does if it
 * lists this machine's address, or if this machine has only volumes and so depends on another's
 * master. Otherwise it is harmless: a former machine may have been given a store of its own. */
static bool is_in_the_way(const struct machine *machine, const struct roster *other)
{
    for (size_t i = 0; i < other->count; i++)
        if (address_same(other->machines[i].address, machine->own))
            return true;
    return role_of(machine->members) == ROLE_VOLUMES;
}

/* Returns whether `address` accepts connections although it did not respond to the last request. */
static bool is_only_slow(const struct machine *machine, const char *address)
{
    char host[NETWORK_HOST_SIZE];
    unsigned port = addresses_split(address, host);
    return !http_fetch_status(machine->fetcher) && network_accepts(host, port);
}

/* Returns the address of a rival's master, or NULL. If `has_seen_one`, a master that does not
 * respond in time counts too. */
static const char *find_rival(struct machine *machine, bool has_seen_one)
{
    const struct membership *members = machine->members;
    const char *rival = NULL;
    bool has_ally = false, responded;
    for (size_t i = 0; members->roster && i < members->roster->count && !has_ally; i++) {
        const char *address = role_other_master(members, i);
        if (!address)
            continue;

        struct roster *roster = roster_client_fetch(machine, address, &responded);
        has_ally = roster && strcmp(roster->store, members->store) == 0;
        bool is_rival = roster ? is_in_the_way(machine, roster)
                               : has_seen_one && is_only_slow(machine, address);
        if (is_rival)
            rival = address;
        roster_free(roster);
    }
    return has_ally ? NULL : rival;
}

bool rival_is_running(struct machine *machine)
{
    if (machine->has_met_other_store)
        machine->has_met_other_store = find_rival(machine, false) != NULL;
    return machine->has_met_other_store;
}

/* Tells the service manager that the machine has started, even while it waits. Otherwise a rolling
 * restart would never proceed to the next machine. */
bool rival_await_end(struct machine *machine, struct processes *processes)
{
    const char *reported = NULL;
    for (const char *rival; (rival = find_rival(machine, true)); reported = rival) {
        if (rival != reported)
            output_error("waiting, because %s runs a different store from the one in %s. One of "
                         "them was probably created while disks were not mounted. Do not empty any "
                         "disk. Mount the disks of every machine, or stop the machines that have "
                         "the wrong store; see larder-server(8), 'Starting without the disks'",
                         rival, directories_home(machine)->path);
        if (!reported)
            notify_manager("READY=1");
        if (!processes_wait(processes, ASK_EVERY_MS))
            return false;
    }

    machine->has_met_other_store = false;
    return true;
}
