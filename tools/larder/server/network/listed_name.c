/* Derives the settings --advertise and --listen from --machines. See listed_name.h. */
#include "tools/larder/server/network/listed_name.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/format/network/address.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/terminal/output.h"

/* Sets --advertise to `host`, and gives a new machine a matching --listen unless it has one. The
 * membership record remembers both settings. */
static void take_name(struct machine *machine, const char *host)
{
    char *listen = machine->members->settings[SETTING_LISTEN];
    const char *all = strchr(host, ':') || machine->token.master[0] == '[' ? "::" : "0.0.0.0";
    if (!*listen && machine->is_new)
        (void)snprintf(listen, DISK_PATH_SIZE, "%s",
                       network_is_numeric_loopback(host) ? host : all);
    (void)snprintf(machine->members->settings[SETTING_ADVERTISE], DISK_PATH_SIZE, "%s", host);
}

/* Returns this machine's entry in --machines. It uses --advertise only if this start was given that
 * option. If there is no entry, it prints a message that begins with `severity`, and returns
 * NULL. */
static const struct peer *find_entry(const struct machine *machine, const char *severity)
{
    const struct membership *members = machine->members;
    const char *advertise =
        machine->options->settings[SETTING_ADVERTISE] ? members->settings[SETTING_ADVERTISE] : "";
    const struct peer *self = peers_find_self(&machine->options->peers, machine->port, advertise,
                                              members->settings[SETTING_LISTEN]);

    char name[NETWORK_HOST_SIZE];
    network_host_name(name);
    if (!self && *advertise)
        output_error(
            "%s--machines does not list %s with port %u, which --advertise and --port give "
            "this machine. List all machines, including this one",
            severity, advertise, machine->port);
    else if (!self)
        output_error("%scannot tell which of --machines is this machine, whose host name is %s and "
                     "whose port is %u. List it too, or give its entry's host with --advertise",
                     severity, name, machine->port);
    return self;
}

const struct peer *listed_name_require(struct machine *machine)
{
    const struct peer *self = find_entry(machine, "");
    if (self)
        take_name(machine, self->host);
    return self;
}

/* --- Changing the name of a machine that the store knows --- */

static bool resolves(const char *host)
{
    char address[NETWORK_HOST_SIZE];
    network_numeric(host, address);
    return network_is_numeric(address);
}

static bool certificate_lacks(const struct membership *members, const char *host)
{
    const char *path = members->settings[SETTING_TLS_CERT];
    SCOPED_BUF pem = {};
    return *path && !durable_read(AT_FDCWD, path, &pem) && !certificates_cover(&pem, host);
}

/* Returns whether taking the listed name would leave etcd without a quorum. A renamed machine must
 * join etcd as a new member, which requires the other two members to be running. Its own etcd is
 * stopped until then, so machines that start together cannot all change their names. */
static bool would_end_quorum(const struct machine *machine, const struct peer *self)
{
    const struct membership *members = machine->members;
    if (!roster_has_seat(members->roster, members->machine) || machine->options->sole_master ||
        address_same(members->seat.address, self->address))
        return false;

    for (size_t i = 0; i < ROSTER_SEATS; i++) {
        const struct roster_machine *other =
            roster_find(members->roster, members->roster->seats[i]);
        if (!other)
            return true;
        if (strcmp(other->id, members->machine) == 0)
            continue;

        char host[NETWORK_HOST_SIZE];
        unsigned port = addresses_split(other->address, host);
        if (!network_accepts(host, port - ETCD_CLIENT_PORT))
            return true;
    }
    return false;
}

/* Finds the host by which the roster knows a machine that has lost its disks, and copies it.
 * Returns false if the machine has a record, if the roster has its listed name, or if no entry of
 * the roster leads here. */
static bool find_former_name(const struct machine *machine, const struct peer *self,
                             char host[NETWORK_HOST_SIZE])
{
    const struct roster *roster = machine->members->roster;
    size_t count = roster && machine->is_new ? roster->count : 0;
    for (size_t i = 0; i < count; i++)
        if (address_same(roster->machines[i].address, self->address))
            return false;

    for (size_t i = 0; i < count; i++)
        if (addresses_split(roster->machines[i].address, host) == machine->port &&
            !network_is_numeric_loopback(host) && network_has_address(host))
            return true;
    return false;
}

void listed_name_follow(struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct peers *peers = &machine->options->peers;
    const char *advertise = members->settings[SETTING_ADVERTISE], *obstacle = NULL;
    char former[NETWORK_HOST_SIZE];

    /* There is nothing to do if the remembered --advertise is in the list already. */
    if (!peers->count || (*advertise && peers_find_self(peers, machine->port, advertise, "")))
        return;

    const struct peer *self = find_entry(machine, "warning: ");
    if (!self)
        return;

    if (!machine->is_new && !resolves(self->host)) {
        obstacle = "that name does not resolve. Check its spelling, and the name service";
    } else if (certificate_lacks(members, self->host)) {
        obstacle = "its --tls-cert is not valid for that name. Correct one of the two";
    } else if (would_end_quorum(machine, self)) {
        obstacle = "a cluster accepts one new name at a time. Restart it while the others run";
    } else if (find_former_name(machine, self, former)) {
        obstacle = "the store knows its lost disks by another. Restart it once they are refilled";
        take_name(machine, former);
    } else {
        take_name(machine, self->host);
    }

    if (obstacle)
        output_error(
            "warning: this machine does not use the name %s from --machines yet, because %s",
            self->host, obstacle);
}
