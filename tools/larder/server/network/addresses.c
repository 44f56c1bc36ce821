/*
 * Masters redirect clients to the volume servers, so each machine must advertise an address that
 * all clients and machines can reach. By default that is an IP address, because host names often
 * resolve only on the machine itself.
 */
#include "tools/larder/server/network/addresses.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/files/file_advice.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/http/server/http_listen.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/terminal/output.h"

/* The programs of a run that was just killed release their ports within this time. */
enum { RELEASE_MS = 1000, RELEASE_POLL_NS = 50 * 1000 * 1000, PORT_MAX = 65535 };

unsigned addresses_port(const struct machine *machine, const struct disk *disk)
{
    return machine->options->volume_port + disk->slot;
}

void addresses_of_disk(const struct machine *machine, const struct disk *disk,
                       char address[VOLUME_NAME_MAX + 1])
{
    (void)address_format(address, VOLUME_NAME_MAX + 1, machine->members->host,
                         addresses_port(machine, disk));
}

unsigned addresses_split(const char *address, char host[NETWORK_HOST_SIZE])
{
    struct address parsed;
    host[0] = 0;
    if (address_parse(&parsed, address, strlen(address), ADDRESS_PATH))
        return 0;
    (void)snprintf(host, NETWORK_HOST_SIZE, "%.*s", NETWORK_HOST_SIZE - 1, parsed.host);
    return parsed.port;
}

bool addresses_is_local(const struct membership *members, const struct member_volume *volume)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (strcmp(members->disks[i].name, volume->name) == 0)
            return true;
    return false;
}

bool addresses_has_other_volumes(const struct membership *members)
{
    for (size_t i = 0; i < members->volumes.count; i++)
        if (!members->volumes.items[i].lost &&
            !addresses_is_local(members, &members->volumes.items[i]))
            return true;
    return false;
}

/* --- Choosing the addresses --- */

/* Sets `machine->listen` and `machine->is_exposed`. `master_host` is the host in the token, or "".
 *
 * A store on one machine is exposed only while --listen says so. A store on several machines cannot
 * work on loopback, so it listens where it did before. Otherwise, a token implies all addresses,
 * unless its master is on loopback. */
static void choose_listen(struct machine *machine, const char *master_host)
{
    struct membership *members = machine->members;
    char *stored = members->settings[SETTING_LISTEN];
    bool master_is_local = members->joined ? network_is_loopback(master_host)
                                           : network_is_numeric_loopback(members->host);
    bool has_other_machines = members->joined || addresses_has_other_volumes(members);
    bool is_given = machine->options->settings[SETTING_LISTEN] || machine->options->peers.count;

    if (*stored && (is_given || has_other_machines))
        network_copy_host(machine->listen, stored);
    else if (!*master_host || master_is_local)
        network_copy_host(machine->listen, "127.0.0.1");
    else
        network_copy_host(machine->listen, strchr(master_host, ':') ? "::" : "0.0.0.0");

    machine->is_exposed = !network_is_loopback(machine->listen);
    if (machine->is_exposed)
        memcpy(stored, machine->listen, sizeof machine->listen);
}

/* Makes `host` a name for which the operator's own certificate is valid, or fails. A host from
 * --advertise is only checked. */
static bool fit_certificate(const struct machine *machine, char host[NETWORK_HOST_SIZE])
{
    const char *path = machine->members->settings[SETTING_TLS_CERT];
    SCOPED_BUF pem = {};
    char name[NETWORK_HOST_SIZE];
    const char *why = NULL;
    network_host_name(name);
    if (!machine->is_exposed)
        network_copy_host(name, "localhost");

    if (durable_read(AT_FDCWD, path, &pem))
        why = file_advice_unreadable(path, errno);

    /* If the certificate lacks an automatically chosen host, use a name that it has instead. */
    bool fits = !why && certificates_cover(&pem, host);
    if (!why && !fits && !own_address_is_given(machine) &&
        (certificates_cover(&pem, name) || certificates_first_name(&pem, name, sizeof name))) {
        network_copy_host(host, name);
        fits = true;
    }

    if (why)
        output_file_error("--tls-cert: cannot use", path, why);
    else if (!fits)
        output_error("the certificate %s is not valid for %s. Add '--advertise HOST' with a name "
                     "of this machine that the certificate has",
                     path, host);
    return fits;
}

bool addresses_choose(struct machine *machine)
{
    struct membership *members = machine->members;
    char master_host[NETWORK_HOST_SIZE], host[NETWORK_HOST_SIZE];
    (void)addresses_split(machine->token.master, master_host);
    choose_listen(machine, master_host);

    if (!own_address_choose(machine, host))
        return false;
    if (members->settings[SETTING_TLS_CERT][0] && !fit_certificate(machine, host))
        return false;

    memcpy(members->host, host, strlen(host) + 1);
    (void)address_format(machine->own, sizeof machine->own, host, machine->port);
    role_choose_master(machine, false);
    return true;
}

/* --- Checking the ports --- */

struct port_use {
    unsigned port;

    /* A port that a program needs. Messages name its `user`, and the `option` that changes it. */
    const char *user, *option;
    char *obstacle; /* Receives the reason if the port cannot be used, or NULL if it is required. */
};

/* Returns 0 or an errno. If the port is in use, this waits for it until `until_ms`. */
static int check_free(const struct machine *machine, unsigned port, uint64_t until_ms)
{
    if (port < 1 || port > PORT_MAX)
        return ERANGE;

    int error = network_check_port(machine->listen, port);
    while (error == EADDRINUSE && loop_now_ms() < until_ms) {
        (void)nanosleep(&(struct timespec){.tv_nsec = RELEASE_POLL_NS}, NULL);
        error = network_check_port(machine->listen, port);
    }
    return error;
}

/* Copies a reason for the roster, and replaces the bytes that are not ASCII. The roster's texts
 * must be valid UTF-8, which a path need not be. */
static void copy_reason(char to[ROSTER_REASON_SIZE], const char *reason)
{
    (void)snprintf(to, ROSTER_REASON_SIZE, "%.*s", ROSTER_REASON_SIZE - 1, reason);
    for (; *to; to++)
        if ((unsigned char)*to >= 0x80)
            *to = '?';
}

/* Checks `use` and compares it with the uses before it. Returns false if the start must fail. */
static bool check_port(const struct machine *machine, const struct port_use *first,
                       const struct port_use *use, uint64_t until_ms)
{
    char why[2 * DISK_PATH_SIZE + ROSTER_REASON_SIZE];
    while (first < use && first->port != use->port)
        first++;
    bool is_duplicate = first < use;
    int error = 0;
    if (!is_duplicate)
        error = check_free(machine, use->port, until_ms);

    if (is_duplicate)
        (void)snprintf(why, sizeof why, "both %s and %s would use port %u. Change %s or %s",
                       first->user, use->user, use->port, first->option, use->option);
    else if (error)
        (void)snprintf(why, sizeof why, "cannot listen on port %u of %s for %s: %s (%s)", use->port,
                       machine->listen, use->user, http_listen_advice(error),
                       error == EADDRNOTAVAIL || error == EAFNOSUPPORT ? "--listen" : use->option);
    else
        return true;

    if (!use->obstacle)
        output_error("%s", why);
    else if (!use->obstacle[0])
        copy_reason(use->obstacle, why);
    return use->obstacle != NULL;
}

/* Refuses an address by which the store knows another disk. A volume keeps its first address as its
 * name. After a small change of --volume-port, a new disk could therefore get the name of an old
 * one, or an old disk the name of a lost one. */
static bool check_name(const struct machine *machine, const struct disk *disk)
{
    const struct membership *members = machine->members;
    char address[VOLUME_NAME_MAX + 1];
    addresses_of_disk(machine, disk, address);

    const struct member_volume *volume = member_volumes_find(&members->volumes, address);
    if (!volume || volume->removed)
        return true;
    bool is_other_disk = disk->name[0] ? volume->lost : addresses_is_local(members, volume);
    if (!is_other_disk)
        return true;

    output_error("%s would get the address %s, by which the store knows another disk. Give the "
                 "previous --volume-port, or one whose ports the store has never used",
                 disk->path, address);
    return false;
}

static size_t list_master_ports(const struct machine *machine, char *obstacle,
                                struct port_use *uses)
{
    const struct server_options *options = machine->options;
    size_t count = 0;
    uses[count++] = (struct port_use){machine->port, "the native API", "--port", obstacle};
    if (options->s3_port)
        uses[count++] = (struct port_use){options->s3_port, "S3", "--s3", obstacle};
    if (options->console_port)
        uses[count++] =
            (struct port_use){options->console_port, "the console", "--console", obstacle};
    return count;
}

bool addresses_check_ports(struct machine *machine)
{
    const struct server_options *options = machine->options;
    const struct membership *members = machine->members;
    struct port_use uses[DISKS_MAX + 5];
    size_t count = 0;

    for (size_t i = 0; i < members->disk_count; i++)
        if (!check_name(machine, &members->disks[i]))
            return false;

    const struct disk *missing = role_missing_home(members);
    if (missing) {
        char why[FILE_PATH_SIZE];
        (void)snprintf(why, sizeof why, "the disk of %s is missing", missing->path);
        copy_reason(machine->no_master, why);
    }

    /* List the required ports first, so that a clash counts against an optional one. */
    char *no_master = role_of(members) == ROLE_VOLUMES ? machine->no_master : NULL;
    if (!no_master)
        count += list_master_ports(machine, NULL, uses);
    /* The former server of a disk that hangs cannot exit, and so keeps its port. */
    for (size_t i = 0; i < members->disk_count; i++)
        if (!members->disks[i].missing &&
            !inspection_is_listed(&options->without, members->disks[i].path))
            uses[count++] = (struct port_use){addresses_port(machine, &members->disks[i]),
                                              members->disks[i].path, "--volume-port", NULL};
    if (no_master)
        count += list_master_ports(machine, no_master, uses + count);

    /* The values of `enum etcd_port` are distances below the master's port. */
    for (enum etcd_port below = ETCD_PEER_PORT; below <= ETCD_CLIENT_PORT; below++)
        uses[count++] =
            (struct port_use){machine->port - below, "etcd", "--port", machine->no_etcd};

    /* Only a port that the last run may have used is worth waiting for. */
    uint64_t until_ms = loop_now_ms() + RELEASE_MS;
    bool has_seat = roster_has_seat(members->roster, members->machine);
    for (const struct port_use *use = uses; use < uses + count; use++)
        if (!check_port(machine, uses, use, !use->obstacle || has_seat ? until_ms : 0))
            return false;
    return true;
}
