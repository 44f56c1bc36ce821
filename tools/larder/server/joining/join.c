/* Applies a join token to this machine's membership record. */
#include "tools/larder/server/joining/join.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/terminal/output.h"

enum { PROBE_MS = 1000 };
enum { WAIT_S = 30, LOOPBACK_WAIT_S = 2, RETRY_NS = 250 * 1000 * 1000, REJECTIONS_MAX = 4 };

/* --- Loading the token --- */

/* Reads the token of a machine that has joined. Every directory has that token, or a copy of it,
 * unless the first start was interrupted. With --machines, the token is then built again. */
static bool read_stored_token(struct machine *machine)
{
    const struct membership *members = machine->members;
    char path[FILE_PATH_SIZE];
    if (stored_token_find(members, path))
        return token_read(&machine->token, path);

    bool was_interrupted = members->roster && !members->disks[0].name[0];
    if (machine->options->peers.count && was_interrupted)
        return founding_make_token(machine, roster_copy(members->roster));

    output_error("these directories have joined a store, but its token is missing from them. Add "
                 "'--token FILE' with the file security/token from the first machine. For the "
                 "package's service, use 'larder join' instead");
    return false;
}

/* Adds the token's volumes that the record lacks. If `lost_host` is not NULL, the volumes on that
 * host are marked as lost, and so are those that the token marks. */
static void adopt_volumes(struct machine *machine, const char *lost_host)
{
    struct member_volumes *volumes = &machine->members->volumes;
    for (size_t i = 0; i < machine->token.volumes.count; i++) {
        const struct member_volume *volume = &machine->token.volumes.items[i];
        char host[NETWORK_HOST_SIZE];
        (void)addresses_split(volume->address, host);
        if (member_volumes_find(volumes, volume->name))
            continue;

        bool is_lost = lost_host && (volume->lost || address_hosts_equal(host, lost_host));
        /* This cannot fail, because the token's name and address have been checked. */
        (void)member_volumes_add(volumes, volume->name, volume->address, is_lost);
    }
}

/* Makes this machine the first machine again, after it has lost all its disks. */
static bool take_over(struct machine *machine, const char *host, unsigned port)
{
    struct membership *members = machine->members;
    size_t others = 0;
    adopt_volumes(machine, host);

    for (size_t i = 0; i < members->volumes.count; i++)
        others += !members->volumes.items[i].lost;
    if (!others) {
        output_error("this token lists no other machine from which the index could be rebuilt. Use "
                     "the file security/token from a machine that has joined, which is kept up "
                     "to date");
        return false;
    }

    for (size_t i = 0; i < members->disk_count; i++)
        members->disks[i].replaces = true;
    memcpy(members->host, host, strlen(host) + 1);
    machine->port = port;
    index_state_take_over(members);

    struct roster *roster = members->roster;
    members->roster = NULL;
    roster_client_adopt(machine, roster); /* This puts the machine in the founder's place. */
    return true;
}

/* Moves the token's roster into the record, unless the record has a newer one. If the token names
 * another address for a sole master than its roster does, that address counts: the token was
 * written after the master had moved, but before the roster knew. */
static void adopt_roster(struct machine *machine)
{
    struct roster *roster = machine->token.roster, *own = machine->members->roster;
    machine->token.roster = NULL;
    if (roster && roster_is_newer(own, roster)) {
        roster_free(roster);
        return;
    }

    bool has_sole_master = roster && !roster_is_clustered(roster);
    roster_client_adopt(machine, roster);

    own = machine->members->roster;
    if (has_sole_master && machine->options->token && own && !roster_is_clustered(own))
        memcpy(roster_find(own, own->founder)->address, machine->token.master,
               sizeof machine->token.master);
}

/* A machine without a record joins the store, unless it is replacing the disks of the sole master.
 * The token may be older than a cluster, so the other machines are asked first. */
static bool start_record(struct machine *machine)
{
    struct membership *members = machine->members;
    char host[NETWORK_HOST_SIZE];

    memcpy(members->store, machine->token.store, sizeof members->store);
    members->replicas = machine->token.replicas;
    members->fixed_replicas = machine->token.fixed_replicas;
    members->minio_root = machine->token.minio_root;
    members->minio_options = machine->token.minio_options;
    members->minio_openid = machine->token.minio_openid;
    members->minio_openid_full = machine->token.minio_openid_full;
    members->joined = true;
    members->tls = machine->token.tls;

    adopt_roster(machine);
    if (!master_client_open(machine))
        return false;
    (void)roster_client_ask_all(machine);

    if (!machine->options->replace.count || roster_is_clustered(members->roster))
        return true;

    /* The machine replaces the sole master only if it can listen at that master's address. */
    unsigned port = addresses_split(role_founder(machine), host);
    if (network_check_port(host, port) != 0)
        return true;
    return take_over(machine, host, port);
}

/* Reads the file in --token, and discards the token if its secrets are revoked. The service gives
 * its token at every start, so a revoked token stops only a new machine. */
static bool read_given_token(struct machine *machine)
{
    struct membership *members = machine->members;
    struct token *token = &machine->token, stored = {};
    if (machine->options->token && !token_read(token, machine->options->token))
        return false;

    /* Collect the revocations from both tokens, but only from a token of this store. */
    const char *store = machine->is_new ? token->store : members->store;
    stored_token_read(members, &stored);
    if (strcmp(stored.store, store) == 0)
        revocations_merge(&members->revoked, &stored.revoked);
    if (strcmp(token->store, store) == 0)
        revocations_merge(&members->revoked, &token->revoked);
    token_free(&stored);

    if (machine->drops_secret && members->joined && machine->options->token &&
        stored_token_conflicts(members, token)) {
        output_error("cannot drop --secret, because the token may then make a former secret valid "
                     "again. First delete /etc/larder/token, or leave out --token");
        return false;
    }

    if (!machine->options->token || !token_is_revoked(token, &members->revoked))
        return true;

    output_error("the token in --token or /etc/larder/token is not used, because the store has "
                 "revoked its secrets. %s",
                 machine->is_new ? "Get the current token from another machine"
                                 : "Delete that file");
    token_free(token);
    return !machine->is_new;
}

bool join_load_token(struct machine *machine)
{
    struct membership *members = machine->members;
    struct token *token = &machine->token;
    if (!read_given_token(machine))
        return false;

    /*
     * If no token was given, find one. Lost secrets are derived, and a machine that has joined
     * reads its stored token. The first machine needs no token otherwise.
     */
    bool is_lost = stored_token_is_lost(machine);
    if (!token->store[0] && is_lost && !stored_token_derive(machine))
        return false;
    if (!token->store[0] && !members->joined)
        return true;
    if (!token->store[0] && !read_stored_token(machine))
        return false;

    (void)certificates_renew_ca(&token->ca, &token->ca_key);
    if (machine->is_new && !start_record(machine))
        return false;

    if (strcmp(members->store, token->store) != 0) {
        output_error("the directories belong to a different store from the token. Leave out "
                     "--token, or give empty directories to join the token's store");
        return false;
    }

    adopt_roster(machine);
    if (!members->joined && !members->needs_rebuild && !is_lost) {
        token_free(token); /* The first machine makes its own token. */
        return true;
    }

    members->secured = true;
    members->tls = token->tls;
    members->tls_declined = !token->tls;

    /* Any other record knows the volumes better than a token, which may be old. */
    if (index_state_of(members) == INDEX_STATE_TAKING_OVER)
        adopt_volumes(machine, NULL);
    return true;
}

/* --- The releases of the other machines --- */

static void probe_master(struct machine *machine, const char *address)
{
    (void)master_client_send(machine, address, "GET", ROUTE_HEALTH, NULL, PROBE_MS);
}

/* The first machine has not loaded its secrets yet, so it trusts the CA in its stored token. */
static bool open_for_probes(struct machine *machine)
{
    if (machine->token.store[0])
        return master_client_open_without_secret(machine, &machine->token.ca);

    struct token stored = {};
    stored_token_read(machine->members, &stored);
    bool is_open = master_client_open_without_secret(machine, &stored.ca);
    token_free(&stored);
    return is_open;
}

bool join_check_releases(struct machine *machine)
{
    const struct membership *members = machine->members;

    /* A new machine has just asked the others for their roster. */
    if (machine->is_new || (!members->roster && !members->joined))
        return !machine->has_met_old_release;

    bool was_open = machine->fetcher != NULL;
    if (!was_open && !open_for_probes(machine))
        return false;

    if (!members->roster)
        probe_master(machine, machine->token.master);
    for (size_t i = 0; members->roster && i < members->roster->count; i++)
        if (role_other_master(members, i))
            probe_master(machine, role_other_master(members, i));

    if (!was_open)
        master_client_close(machine);
    return !machine->has_met_old_release;
}

/* --- The first contact --- */

/* Returns false if an empty directory would take the address of one of the store's volumes, because
 * it may be an unmounted disk. With --machines and several replicas, the disk is marked as that
 * volume's replacement instead. The operator then relies on /etc/fstab and --state-file to notice a
 * missing mount. */
static bool check_address(const struct machine *machine, struct disk *disk,
                          const struct volume_list *volumes)
{
    char address[VOLUME_NAME_MAX + 1];
    addresses_of_disk(machine, disk, address);
    if (!volume_list_by_address(volumes, address) || disk->replaces)
        return true;

    disk->replaces = machine->options->peers.count && machine->members->replicas > 1;
    if (disk->replaces)
        output_error("the store had a disk at %s, but %s is empty, so it is refilled from the "
                     "other machines",
                     address, disk->path);
    else
        output_error("the store already has a disk at %s, but %s is empty. If the disk is not "
                     "mounted, mount it. If you have put in a new disk, add '--replace %s' to "
                     "refill it from the others",
                     address, disk->path, disk->path);
    return disk->replaces;
}

/* Sets the zone to NAME-ADDRESS if none was given, and another machine has this machine's host name
 * as its zone. Machines that were installed from one image often have the same host name, but must
 * still be different zones. */
static void choose_zone(struct membership *members, const struct volume_list *volumes)
{
    char name[NETWORK_HOST_SIZE], host[NETWORK_HOST_SIZE];
    char *zone = members->settings[SETTING_ZONE];
    network_host_name(name);
    for (size_t i = 0; i < volumes->count && !*zone; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        (void)addresses_split(volume->address, host);
        if (strcasecmp(volume->zoning.zone, name) != 0 || address_hosts_equal(host, members->host))
            continue;

        (void)snprintf(zone, DISK_PATH_SIZE, "%s-%s", name, members->host);
        for (char *colon; (colon = strchr(zone, ':'));)
            *colon = '-';
    }
}

/* A master that has just started does not know the zones yet, which choose_zone() needs. */
static bool has_zones(const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].zoning.zone[0])
            return true;
    return false;
}

/* Returns advice for a master that cannot be reached. Some virtual machines behind NAT all have the
 * same address on their default route, so the master's address may be this machine's too. */
static const char *advise_on_address(const char *master_host)
{
    if (network_is_numeric(master_host) && network_has_address(master_host))
        return "This machine has that address too. If the master is on another one, restart it "
               "with '--advertise ADDRESS', giving an address that only it has, and copy its token "
               "again";
    return "If this machine cannot reach that address, restart the first machine with '--advertise "
           "ADDRESS', and copy its token again";
}

/* Fetches the master's list of volumes, or returns false. People start their machines at about the
 * same time, and the master restarts when one of them joins, so this waits for it. If requests keep
 * failing although the port is open, the token is wrong, and waiting would not help. A
 * loopback address is usually a mistake, so it gets only the time that a restart takes. */
static bool await_master(struct machine *machine, struct volume_list *volumes)
{
    unsigned rejections = 0;
    uint64_t began_ms = loop_now_ms();
    for (bool has_said = false;;) {
        char host[NETWORK_HOST_SIZE];
        unsigned port = addresses_split(machine->master, host);
        bool is_loopback = network_is_loopback(host);
        bool responded = volume_list_read(volumes, master_client_get(machine, ROUTE_VOLUMES));
        if (machine->has_met_old_release)
            return false;

        bool is_down = !responded && !network_accepts(host, port);
        rejections = responded || is_down ? 0 : rejections + 1;

        uint64_t until_ms =
            began_ms + (is_down && is_loopback ? LOOPBACK_WAIT_S : WAIT_S) * 1000ULL;
        if (has_zones(volumes) || rejections == REJECTIONS_MAX || loop_now_ms() >= until_ms)
            return responded;

        if (is_down && !has_said && !is_loopback)
            output_error("the master at %s does not respond yet; trying for %d seconds. %s",
                         machine->master, WAIT_S, advise_on_address(host));
        has_said = has_said || is_down;

        role_choose_master(machine, true);
        (void)nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
}

bool join_contact_master(struct machine *machine)
{
    struct membership *members = machine->members;
    if (!master_client_open(machine))
        return false;

    char host[NETWORK_HOST_SIZE];
    SCOPED_VOLUME_LIST volumes = {};
    bool ok = await_master(machine, &volumes);
    if (machine->has_met_old_release)
        return false;

    unsigned port = addresses_split(machine->master, host);
    bool is_down = !ok && !network_accepts(host, port);

    if (is_down && network_is_loopback(host))
        output_error("cannot join the store at %s: the token names a loopback address, and no "
                     "master runs there on this machine. Restart the first machine with '--listen "
                     "0.0.0.0', and copy its token again",
                     machine->master);
    else if (!ok)
        output_error("cannot join the store at %s: %s. Check that 'larder server --listen 0.0.0.0' "
                     "is running there, that no firewall blocks its ports, and that the token is "
                     "current%s%s",
                     machine->master, master_client_why(machine), is_down ? ". " : "",
                     is_down ? advise_on_address(host) : "");

    if (ok && roster_client_identify(machine, machine->master) == PEER_STORE_OTHER) {
        output_error("cannot join the store at %s: it is a different store from the token's. Mount "
                     "the disks of that machine, or copy its token again",
                     machine->master);
        ok = false;
    }

    for (size_t i = 0; i < members->disk_count && ok; i++)
        ok = check_address(machine, &members->disks[i], &volumes);
    choose_zone(members, &volumes);
    members->needs_encryption = volumes.needs_encryption;
    return ok;
}
