/* Asks a store's masters what they know of this machine; see contact.h. */
#include "tools/larder/commands/machine/joining/contact.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/resolved_name.h"
#include "common/protocol/routes.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* The search for masters keeps at most MASTERS_KEPT addresses. If it finds none, it is repeated
 * every RETRY_MS for up to PATIENCE_MS. RESOLVE_MS is the timeout for asking a master to resolve a
 * name. */
enum { MASTERS_KEPT = 8, RETRY_MS = 500, PATIENCE_MS = 15 * 1000, RESOLVE_MS = 30 * 1000 };

/* --- Finding the masters --- */

/* Resets the contact, so that its machine is new, with an empty record and no token. */
static void begin(struct contact *contact, const struct job *job)
{
    *contact = (struct contact){.machine = {.options = &job->conf.options, .is_new = true}};
    contact->machine.members = xcalloc(1, sizeof *contact->machine.members);
}

bool contact_open(struct contact *contact, const struct job *job, const struct buf *token)
{
    struct machine *machine = &contact->machine;
    begin(contact, job);

    const char *why = token_parse(&machine->token, buf_text(token), token->len);
    if (why)
        output_error("cannot use the token: %s", why);

    machine->members->tls = machine->token.tls;
    if (why)
        return false;
    return master_client_open(machine);
}

void contact_close(struct contact *contact)
{
    master_client_close(&contact->machine);
    token_free(&contact->machine.token);
    membership_free(contact->machine.members);
    buf_free(&contact->masters);
}

/* Returns whether a master of the token's store responds at the address. The cluster secret does
 * not prove that a master belongs to the store, but its roster does. A master that responds that it
 * has no roster is accepted without that proof. */
static bool is_master(struct machine *machine, const char *address)
{
    bool responded;
    struct roster *roster = roster_client_fetch(machine, address, &responded);
    bool fits = roster ? strcmp(roster->store, machine->token.store) == 0 : responded;
    roster_free(roster);
    return fits;
}

/* Tries the machines in the token's roster, and appends those with a master to `contact->masters`.
 * Returns whether there are any. The master that the token names is asked last, so that an error
 * can give the reason for that master. */
static bool find_masters(struct contact *contact)
{
    const struct token *token = &contact->machine.token;
    size_t count = token->roster ? token->roster->count : 0;
    for (size_t i = 0, found = 0; i <= count && found < MASTERS_KEPT; i++) {
        const char *address = i < count ? token->roster->machines[i].address : token->master;
        bool is_asked_later = i < count && address_same(address, token->master);
        if (is_asked_later || !is_master(&contact->machine, address))
            continue;

        buf_addf(&contact->masters, "%s%s", found ? "," : "", address);
        found++;
    }
    return contact->masters.len > 0;
}

/* Repeats the search for a while, because a sole master restarts whenever a machine has joined. It
 * stops early if the last master has rejected the connection, and fails if a master runs an old
 * release. */
static bool await_masters(struct contact *contact)
{
    uint64_t until_ms = loop_now_ms() + PATIENCE_MS;
    while (!find_masters(contact) && loop_now_ms() < until_ms &&
           !contact->machine.has_met_old_release &&
           !http_fault_is_rejection(http_fetch_fault(contact->machine.fetcher)))
        interrupt_sleep(RETRY_MS);
    return contact->masters.len > 0 && !contact->machine.has_met_old_release;
}

/* Builds a token for a machine whose server.conf names the store's machines and its cluster secret,
 * in the lines `machines` and `secret`. It asks those machines for their roster, and appends the
 * token to `token`. Returns false if a line is missing, if no roster lists this machine, or after
 * an error. */
static bool derive_token(const struct job *job, struct buf *token)
{
    const struct server_options *options = &job->conf.options;
    struct contact contact;
    begin(&contact, job);
    bool ok = options->peers.count && options->settings[SETTING_SECRET];

    for (size_t i = 0; i < SETTINGS && ok; i++)
        if (options->settings[i])
            (void)snprintf(contact.machine.members->settings[i], DISK_PATH_SIZE, "%s",
                           options->settings[i]);

    if (ok)
        ok = founding_fetch_token(&contact.machine);
    if (ok)
        token_format(&contact.machine.token, token);
    contact_close(&contact);
    return ok;
}

/* Appends the token that the service has kept, and returns whether there is one. It prefers the
 * token in the secrets directory, which is kept up to date, to that in /etc/larder. */
static bool read_token(const struct job *job, struct buf *text)
{
    const char *dir = job->conf.options.settings[SETTING_SECRETS_DIR];
    char path[FILE_PATH_SIZE];
    struct token token = {};
    (void)snprintf(path, sizeof path, "%s/security/token", dir ? dir : SERVICE_SECRETS_DIR);
    if (token_try_read(&token, path))
        token_format(&token, text);
    token_free(&token);

    if (text->len)
        return true;
    return server_conf_read_token(&job->service, text) && text->len;
}

bool contact_recall_token(const struct job *job, struct buf *token)
{
    struct contact contact;
    if (derive_token(job, token))
        return true;
    if (!read_token(job, token))
        return false;

    bool ok = contact_open(&contact, job, token);
    if (ok)
        ok = await_masters(&contact);
    contact_close(&contact);
    return ok;
}

/* --- Names --- */

enum resolution { RESOLVES_HERE, RESOLVES_ELSEWHERE, RESOLUTION_UNKNOWN };

/* Asks every master whether the host name leads to this machine. A single master that resolves it
 * differently, or not at all, makes the result RESOLVES_ELSEWHERE. Otherwise the result is
 * RESOLUTION_UNKNOWN if a master does not respond. */
static enum resolution ask_masters(struct contact *contact, const char *name)
{
    SCOPED_BUF path = {};
    enum resolution result = RESOLVES_HERE;
    buf_adds(&path, ROUTE_MACHINES);
    url_put_text(&path, RESOLVE_PARAMETER, name);

    for (const char *at = buf_text(&contact->masters); *at; at += strspn(at, ",")) {
        char master[VOLUME_NAME_MAX + 1];
        at += snprintf(master, sizeof master, "%.*s", (int)strcspn(at, ","), at);

        /* Skip this machine's own master, which may still be running. Debian resolves a machine's
         * own name to a loopback address, which would count as RESOLVES_ELSEWHERE below. */
        if (address_has_host(master, name) && network_has_address(name))
            continue;

        SCOPED_JSON *json =
            master_client_get_from(&contact->machine, master, buf_text(&path), RESOLVE_MS);
        const char *address = resolved_name_read(json);
        if (!address)
            result = RESOLUTION_UNKNOWN;
        else if (!network_is_numeric(address) || address_is_loopback(address) ||
                 !network_has_address(address))
            return RESOLVES_ELSEWHERE;
    }
    return result;
}

/* Returns a setting from server.conf, or "" if the file does not have it. */
static const char *setting(const struct job *job, enum setting which)
{
    const char *value = job->conf.options.settings[which];
    return value ? value : "";
}

/* Returns whether `host` is this machine's advertised name, its host name, or one of its
 * addresses. */
static bool is_own_host(const struct job *job, const char *host)
{
    char name[NETWORK_HOST_SIZE];
    network_host_name(name);
    return address_hosts_equal(host, setting(job, SETTING_ADVERTISE)) ||
           address_hosts_equal(host, name) ||
           (!network_is_numeric_loopback(host) && network_has_address(host));
}

/*
 * Copies the host of a volume that the store expects on this machine. If there is no such volume,
 * it sets `host` to "" and returns false.
 */
static bool find_by_address(const struct job *job, char host[NETWORK_HOST_SIZE])
{
    for (size_t i = 0; i < job->store.volumes.count; i++)
        if (addresses_split(job->store.volumes.items[i].address, host) && is_own_host(job, host))
            return true;
    host[0] = 0;
    return false;
}

/* Finds this machine's predecessor at another address, by the host name that its volumes have
 * reported, or else by their zone. `host` must be "", and receives the predecessor's host. Machines
 * that were installed from one image share their host name, so there must be exactly one machine
 * with that name, which is offline. Otherwise `host` stays "". */
static void find_by_host_name(const struct volume_list *volumes, char host[NETWORK_HOST_SIZE])
{
    char name[NETWORK_HOST_SIZE];
    network_host_name(name);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        if (strcasecmp(*volume->host ? volume->host : volume->zoning.zone, name) != 0)
            continue;
        if (!volume_offline(volume->now.state) ||
            (*host && !address_has_host(volume->address, host))) {
            host[0] = 0;
            return;
        }
        (void)addresses_split(volume->address, host);
    }
}

/* Makes this machine reachable at `contact->old_host`, by setting `contact->advertise` to that
 * host. It leaves `advertise` empty if server.conf advertises no name, and the old host is already
 * the address from which this machine reaches the master. Such a machine can then still follow
 * later changes of its address. */
static void keep_old_host(struct contact *contact, const struct job *job)
{
    char master[NETWORK_HOST_SIZE], own[NETWORK_HOST_SIZE];
    (void)addresses_split(contact->machine.token.master, master);
    if (*setting(job, SETTING_ADVERTISE) || !network_address_towards(master, own) ||
        strcmp(own, contact->old_host) != 0)
        network_copy_host(contact->advertise, contact->old_host);
}

/* --- Identifying this machine --- */

/*
 * Handles a store in which no master responds. That is expected if this machine had the only
 * master, and it then takes over. Otherwise the machine cannot join.
 */
static bool identify_without_master(struct contact *contact, const struct job *job)
{
    const struct token *token = &contact->machine.token;
    (void)addresses_split(token->master, contact->old_host);
    bool had_one_master = !roster_is_clustered(token->roster);
    contact->takes_over = had_one_master && is_own_host(job, contact->old_host);
    if (contact->takes_over) {
        keep_old_host(contact, job);
        return job_check_other_machines(&token->volumes, contact->old_host);
    }

    if (http_fetch_fault(contact->machine.fetcher) == HTTP_FAULT_OTHER_STORE) {
        output_error("cannot join the store at %s: the token is older than the store's secrets, or "
                     "is from another store. Get a new token with 'larder token'. If the token is "
                     "new, that machine has missed a new CA; see larder-secrets(7)",
                     token->master);
        return false;
    }

    output_error("cannot join the store at %s: %s. Check that the store is running, that no "
                 "firewall blocks its ports, and that the token is current%s",
                 token->master,
                 http_fetch_status(contact->machine.fetcher) == 200
                     ? "it is a different store from the token's"
                     : master_client_why(&contact->machine),
                 had_one_master ? ". To replace that machine, this machine needs its address" : "");
    return false;
}

bool contact_identify(struct contact *contact, struct job *job)
{
    char name[NETWORK_HOST_SIZE];
    bool has_master = await_masters(contact);
    if (contact->machine.has_met_old_release)
        return false;
    if (!has_master)
        return identify_without_master(contact, job);

    if (!job_examine_store(job, buf_text(&contact->masters))) {
        output_error("cannot check the volumes of the store at %s. Run 'larder status' there",
                     buf_text(&contact->masters));
        return false;
    }

    /*
     * The store has volumes at one of this machine's names or addresses, so this machine replaces
     * their machine. If that is a host name, the masters must not resolve it to another machine.
     */
    if (find_by_address(job, contact->old_host)) {
        keep_old_host(contact, job);
        if (network_is_numeric(contact->old_host) || *setting(job, SETTING_ADVERTISE) ||
            ask_masters(contact, contact->old_host) != RESOLVES_ELSEWHERE)
            return true;

        output_error("the store has a machine %s, but on its other machines, that name does not "
                     "lead here. To replace that machine, switch it off, and correct the name in "
                     "DNS or /etc/hosts. To add this machine, give it another host name",
                     contact->old_host);
        return false;
    }

    find_by_host_name(&job->store.volumes, contact->old_host);
    network_host_name(name);

    /* Advertise the host name if it leads here from all masters, unless server.conf decides the
     * address. With the operator's own certificate, `larder server` chooses a name that the
     * certificate covers. */
    const char *listen = setting(job, SETTING_LISTEN);
    bool may_choose_name = !*setting(job, SETTING_ADVERTISE) && !*setting(job, SETTING_TLS_CERT) &&
                           (!*listen || address_is_wildcard(listen));
    if (may_choose_name && network_has_address(name) && ask_masters(contact, name) == RESOLVES_HERE)
        network_copy_host(contact->advertise, name);
    return true;
}
