/*
 * Chooses the address that this machine advertises, and watches it while the machine runs.
 *
 * A missing address may be gone for good, or its network may only be late. The two look alike, so a
 * new address must not replace the known one before it has proved to work:
 *
 * - A machine whose master is elsewhere, or in a cluster, tries another address. The roster accepts
 *   that only once a master has reached the machine's volumes there.
 * - Nobody checks the address of a sole master. If it has other machines, it therefore moves by
 *   itself only within the network of its old address.
 * - A store of one machine moves freely, but prefers the address at which it was created. It
 *   stays on a bridge such as docker0 only while it has no other network.
 */
#include "tools/larder/server/network/own_address.h"

#include <string.h>
#include <time.h>

#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/terminal/output.h"

#define MANUAL "larder-server(8), 'When addresses change'"

enum {
    /* A start waits this long for its network, and a running machine for an address to return. */
    WAIT_S = 10,
    WAIT_POLL_NS = 250 * 1000 * 1000,
    CHECK_MS = 2000
};

/* What own_address_has_changed() has seen since the machine last chose its address. */
static struct watch {
    enum { NOT_SEEN, PRESENT, LOST } address; /* An address behind NAT is never seen. */
    uint64_t due_ms;                          /* When the next check is due. */
    uint64_t outdated_ms; /* Since when a start would choose another address, or 0. */
} watch;

/* --- Choosing --- */

static bool is_external(const char *host)
{
    return *host && !network_is_numeric_loopback(host);
}

static bool is_usable(const char *host)
{
    return is_external(host) && network_has_address(host);
}

bool own_address_is_given(const struct machine *machine)
{
    /* A remembered --advertise does not apply while the machine listens only on loopback. */
    return machine->members->settings[SETTING_ADVERTISE][0] &&
           (machine->is_exposed || machine->options->settings[SETTING_ADVERTISE]);
}

/* Returns whether larder chooses the address, because neither --advertise nor --listen does. */
static bool is_automatic(const struct machine *machine)
{
    return !own_address_is_given(machine) && address_is_wildcard(machine->listen);
}

/* The operator's own certificate limits the choice further (addresses.c). */
static bool has_own_certificate(const struct membership *members)
{
    return members->settings[SETTING_TLS_CERT][0];
}

/* Returns whether the machine runs the sole master, or is about to because of --sole-master. */
static bool leads_alone(const struct machine *machine)
{
    return role_of(machine->members) == ROLE_SOLE || machine->options->sole_master;
}

/* Returns whether neither another machine nor the operator's certificate depends on the address. */
static bool moves_freely(const struct membership *members)
{
    return !members->joined && !addresses_has_other_volumes(members) &&
           !has_own_certificate(members);
}

/* Returns whether the machine had `host` only because its network was late: `host` is on a bridge
 * for guests, and the machine now has a better address. */
static bool was_stopgap(const struct machine *machine, const char *host)
{
    char best[NETWORK_HOST_SIZE];
    if (!moves_freely(machine->members) || !network_is_for_guests(host))
        return false;
    network_own_address(strchr(machine->listen, ':') != NULL, best);
    return !network_is_for_guests(best);
}

/* Copies the host in this machine's entry of the roster or, if it has none, the last one used. */
static void find_known(const struct membership *members, char host[NETWORK_HOST_SIZE])
{
    const struct roster_machine *self =
        members->roster ? roster_find(members->roster, members->machine) : NULL;
    if (self)
        (void)addresses_split(self->address, host);
    else
        network_copy_host(host, members->host);
}

/* Copies the address to which the machine returns whenever it can, and returns whether it has it.
 * For a machine that moves freely, that is the address at which it was created, which is the name
 * of its first volume. Otherwise it is the address by which the store knows the machine. */
static bool find_preferred(const struct machine *machine, char host[NETWORK_HOST_SIZE])
{
    const struct membership *members = machine->members;
    if (moves_freely(members) && addresses_split(members->disks[0].name, host) &&
        network_is_numeric(host) && is_usable(host) && !was_stopgap(machine, host))
        return true;

    find_known(members, host);
    return is_usable(host) && !was_stopgap(machine, host);
}

/* Returns the address of a master on another machine, or else that of the token's master. */
static const char *find_peer(const struct machine *machine)
{
    const struct membership *members = machine->members;
    for (size_t i = 0; members->roster && i < members->roster->count; i++)
        if (role_other_master(members, i))
            return role_other_master(members, i);
    return machine->token.master;
}

/* Chooses the host of a sole master, and returns whether the master may use it. The operator must
 * confirm a move to another network with --setup-only or --sole-master. */
static bool pick_for_sole_master(const struct machine *machine, char host[NETWORK_HOST_SIZE])
{
    const struct membership *members = machine->members;
    bool leaves = was_stopgap(machine, members->host);
    if (!leaves && is_usable(members->host))
        return network_copy_host(host, members->host);

    bool had_network = !leaves && is_external(members->host) && network_is_numeric(members->host);
    if (had_network && network_address_near(members->host, host))
        return true;

    network_own_address(strchr(machine->listen, ':') != NULL, host);
    return !had_network || !addresses_has_other_volumes(members) || machine->options->setup_only ||
           machine->options->sole_master;
}

/* Chooses the host that a start would advertise now. Returns false if the machine has no address
 * with which it can work. It prints nothing. */
static bool pick(const struct machine *machine, char host[NETWORK_HOST_SIZE])
{
    const struct membership *members = machine->members;
    char peer[NETWORK_HOST_SIZE];
    if (own_address_is_given(machine))
        return network_copy_host(host, members->settings[SETTING_ADVERTISE]);
    if (!address_is_wildcard(machine->listen)) {
        if (!network_copy_host(host, machine->listen))
            return false;

        /* Fail only if the address has worked before, because its network may then merely be
         * late. */
        return strcmp(host, members->host) != 0 || network_has_address(host);
    }

    if (find_preferred(machine, host))
        return true;
    if (leads_alone(machine))
        return pick_for_sole_master(machine, host);

    (void)addresses_split(find_peer(machine), peer);
    if (network_address_towards(peer, host))
        return true;
    if (!is_usable(members->host))
        return false;
    return network_copy_host(host, members->host);
}

static void explain_failure(const struct machine *machine)
{
    const char *last = machine->members->host;
    if (!is_automatic(machine))
        output_error("this machine no longer has the address %s, which --listen names. Bring its "
                     "network up, or change --listen",
                     last);
    else if (leads_alone(machine))
        output_error("the other machines know this one as %s, but it has no address in that "
                     "network now. Bring the network up. If the machine has moved for good, start "
                     "it once with --setup-only, and restart the others with its new token; "
                     "see " MANUAL,
                     last);
    else
        output_error("cannot reach the master at %s: its name does not resolve, or there is no "
                     "route to it. Check the network",
                     find_peer(machine));
}

/* Says that the machine uses `host`, if it has lost the IP address by which it was known. */
static void explain_change(const struct machine *machine, const char *host)
{
    const struct membership *members = machine->members;
    char known[NETWORK_HOST_SIZE];
    if (leads_alone(machine))
        network_copy_host(known, members->host);
    else
        find_known(members, known);

    if (!network_is_numeric(known) || network_has_address(known))
        return;

    const char *advice = "It returns to the old one if that comes back before the store has "
                         "accepted the new one";
    if (leads_alone(machine))
        advice = addresses_has_other_volumes(members)
                     ? "Restart the other machines with its new token"
                     : "Give clients the new one, or choose another with --advertise";
    output_error("this machine no longer has the address %s, so it uses %s. %s; see " MANUAL, known,
                 host, advice);
}

bool own_address_choose(const struct machine *machine, char host[NETWORK_HOST_SIZE])
{
    uint64_t until_ms = loop_now_ms() + (machine->is_new ? 0 : WAIT_S * 1000);
    watch = (struct watch){.address = NOT_SEEN};

    for (bool has_said = false; !pick(machine, host); has_said = true) {
        if (loop_now_ms() >= until_ms) {
            explain_failure(machine);
            return false;
        }
        if (!has_said)
            output_error("the network of %s is not up; waiting for %d seconds",
                         machine->members->host, WAIT_S);
        (void)nanosleep(&(struct timespec){.tv_nsec = WAIT_POLL_NS}, NULL);
    }

    if (is_automatic(machine))
        explain_change(machine, host);
    if (network_is_numeric(host) && network_has_address(host))
        watch.address = PRESENT;
    return true;
}

/* --- While the machine runs --- */

/* Updates `watch.address`, and says if the machine has lost the address or has it again. */
static void report_presence(const char *host)
{
    bool is_present = network_has_address(host);
    if (!is_present && watch.address == PRESENT)
        output_error("this machine has lost the address %s, at which clients and the other "
                     "machines reach it. Bring its network back; see " MANUAL,
                     host);
    else if (is_present && watch.address == LOST)
        output_error("this machine has the address %s again", host);

    if (is_present || watch.address != NOT_SEEN)
        watch.address = is_present ? PRESENT : LOST;
}

/* A name is not watched, because it follows the machine, and resolving it may block. */
bool own_address_has_changed(const struct machine *machine)
{
    const struct membership *members = machine->members;
    char host[NETWORK_HOST_SIZE];
    uint64_t now_ms = loop_now_ms();
    if (!machine->is_exposed || now_ms < watch.due_ms || !network_is_numeric(members->host))
        return false;

    watch.due_ms = now_ms + CHECK_MS;
    report_presence(members->host);

    if (!is_automatic(machine) || has_own_certificate(members))
        return false;
    bool is_preferred = find_preferred(machine, host);
    bool has_choice = is_preferred || pick(machine, host);
    if (!has_choice || strcmp(host, members->host) == 0) {
        watch.outdated_ms = 0;
        return false;
    }

    /*
     * A start would choose another address. Return to the preferred address at once, but otherwise
     * give the present one time to come back.
     */
    if (!watch.outdated_ms)
        watch.outdated_ms = now_ms;
    if (!is_preferred && now_ms - watch.outdated_ms < WAIT_S * 1000ULL)
        return false;

    say("\nThis machine restarts to use the address %s instead of %s.\n", host, members->host);
    (void)output_flush();
    return true;
}

void own_address_advise(const struct machine *machine)
{
    const struct membership *members = machine->members;
    char known[NETWORK_HOST_SIZE];
    find_known(members, known);
    if (role_of(members) == ROLE_SOLE || strcmp(known, members->host) == 0)
        return;

    say("The store knows this machine as %s, and has not accepted the address %s yet. Nothing is "
        "lost, so do not give up its disks. %s See " MANUAL ".\n",
        known, members->host,
        members->roster && roster_is_clustered(members->roster)
            ? "If several machines have new addresses, give them the old ones back, and change "
              "one at a time."
            : "If the master has a new address too, restart this machine with its new token.");
}
