/* Reads and changes the roster at /admin/machines. */
#include "tools/larder/server/failover/roster_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/terminal/output.h"

enum { ASK_TIMEOUT_MS = 1000, ASK_EVERY_MS = 10000, ASK_IN_TROUBLE_MS = 2000, NOT_FOUND = 404 };

/* --- Reading --- */

void roster_client_adopt(struct machine *machine, struct roster *roster)
{
    struct membership *members = machine->members;
    bool is_other = roster && strcmp(roster->store, members->store) != 0;
    machine->has_met_other_store |= is_other;
    if (!roster || is_other || !roster_is_newer(roster, members->roster)) {
        roster_free(roster);
        return;
    }

    index_state_follow_roster(machine, roster);
    if (roster->mode == ROSTER_CLUSTER || roster->failover == FAILOVER_OFF)
        members->awaits_cluster = false;
    shared_follow(machine);
}

struct roster *roster_client_fetch(struct machine *machine, const char *address, bool *responded)
{
    size_t len;
    int status = master_client_send(machine, address, "GET", ROUTE_MACHINES, NULL, ASK_TIMEOUT_MS);
    const char *body = master_client_body(machine, &len);
    *responded = status == 200 || status == NOT_FOUND;
    return status == 200 ? roster_parse(body, len) : NULL;
}

enum peer_store roster_client_identify(struct machine *machine, const char *address)
{
    bool responded;
    struct roster *roster = roster_client_fetch(machine, address, &responded);
    if (!roster)
        return PEER_STORE_UNKNOWN;

    bool is_same = strcmp(roster->store, machine->members->store) == 0;
    roster_free(roster);
    machine->has_met_other_store |= !is_same;
    return is_same ? PEER_STORE_SAME : PEER_STORE_OTHER;
}

/* Reports, once, that the last request has failed because the two machines have different secrets.
 * The operator must decide, because neither machine can prove that its secret is the newer one. */
static void report_other_secret(struct machine *machine, const char *address)
{
    int status = http_fetch_status(machine->fetcher);
    enum http_fault fault = http_fetch_fault(machine->fetcher);
    bool is_rejected = status == 401 || status == 403 || fault == HTTP_FAULT_SIGNATURE ||
                       fault == HTTP_FAULT_OTHER_STORE;
    if (machine->is_new || machine->has_met_other_secret || !is_rejected)
        return;

    machine->has_met_other_secret = true;
    output_error(
        "%s and this machine have different %s. If one of the two has missed a replacement of "
        "the store's secrets, give it the new cluster secret. For the package's service, run "
        "'ssh OTHER larder token | larder join' on it. Do not empty its disks; " SEE_LEAK,
        address, fault == HTTP_FAULT_OTHER_STORE ? "CAs" : "cluster secrets or clocks");
}

/* Fetches the roster at `address`, and adopts it if it is newer. Returns whether it is a roster of
 * this store. */
static bool ask(struct machine *machine, const char *address)
{
    bool responded;
    struct roster *roster = roster_client_fetch(machine, address, &responded);
    bool found = roster && strcmp(roster->store, machine->members->store) == 0;
    const struct roster *own = machine->members->roster;

    report_other_secret(machine, address);
    machine->has_met_older_log |= found && own && roster->log < own->log;
    roster_client_adopt(machine, roster);
    return found;
}

/* Appends the addresses to ask, each followed by a NUL. These are the roster's other machines. A
 * machine that is new or is taking over also tries the hosts of the token's volumes, because an old
 * token may have no roster, and masters could be running there by now. */
static void list_addresses(const struct machine *machine, struct buf *list)
{
    const struct membership *members = machine->members;
    const struct member_volumes *volumes = &machine->token.volumes;
    char host[NETWORK_HOST_SIZE], address[VOLUME_NAME_MAX + 1];

    for (size_t i = 0; members->roster && i < members->roster->count; i++) {
        const struct roster_machine *other = &members->roster->machines[i];
        if (strcmp(other->id, members->machine) != 0)
            buf_add(list, other->address, strlen(other->address) + 1);
    }

    unsigned port = addresses_split(machine->token.master, host);
    bool uses_token = machine->is_new || index_state_of(members) == INDEX_STATE_TAKING_OVER;
    for (size_t i = 0; uses_token && i < volumes->count; i++) {
        (void)addresses_split(volumes->items[i].address, host);
        (void)address_format(address, sizeof address, host, port);
        if (!memmem(buf_text(list), list->len, address, strlen(address) + 1))
            buf_add(list, address, strlen(address) + 1);
    }
}

bool roster_client_ask_all(struct machine *machine)
{
    SCOPED_BUF list = {};
    bool found = false;
    list_addresses(machine, &list);
    for (size_t at = 0; at < list.len; at += strlen(list.data + at) + 1)
        if (ask(machine, list.data + at)) {
            found = true;
            (void)snprintf(machine->master, sizeof machine->master, "%s", list.data + at);
        }
    return found;
}

/* Asks the next of the roster's other machines for its roster, if that is due. One machine is asked
 * at a time, because each that is offline delays the supervisor. */
static void ask_next(struct machine *machine, bool is_in_trouble)
{
    const struct membership *members = machine->members;
    uint64_t now_ms = loop_now_ms();
    uint64_t pause_ms = is_in_trouble ? ASK_IN_TROUBLE_MS : ASK_EVERY_MS;
    if (!members->roster || now_ms - machine->asked_ms < pause_ms)
        return;

    machine->asked_ms = now_ms;
    const struct roster_machine *other =
        &members->roster->machines[machine->asked++ % members->roster->count];
    if (strcmp(other->id, members->machine) != 0 && !other->no_master[0])
        (void)ask(machine, other->address);
}

/* --- Changing --- */

/*
 * Asks the master to replace the roster `old`, which is NULL if it has none, with `next`. The
 * master refuses if its roster has another log or revision.
 */
static bool store(struct machine *machine, const struct roster *old, const struct roster *next)
{
    enum { TIMEOUT_MS = 3000 };
    char path[sizeof ROUTE_MACHINES + 64];
    SCOPED_BUF text = {};

    (void)snprintf(path, sizeof path, ROUTE_MACHINES "?log=%" PRIu64 "&revision=%" PRIu64,
                   old ? old->log : 0, old ? old->revision : 0);
    roster_format(next, NULL, &text);

    return master_client_send(machine, machine->master, "PUT", path, text.data, TIMEOUT_MS) == 204;
}

bool roster_client_refresh(struct machine *machine)
{
    struct membership *members = machine->members;
    bool responded;
    if (!members->secured)
        return false;

    struct roster *stored = roster_client_fetch(machine, machine->master, &responded);
    roster_client_adopt(machine, roster_copy(stored));
    bool is_ours = stored && strcmp(stored->store, members->store) == 0;
    bool is_current = is_ours && !roster_is_newer(members->roster, stored);

    if (!is_current && role_of(members) == ROLE_SOLE && responded) {
        if (!members->roster)
            roster_client_make_sole(machine, false);
        is_current = store(machine, stored, members->roster);
    }
    roster_free(stored);

    ask_next(machine, !is_current);
    role_choose_master(machine, !is_current);
    return is_current && members->roster;
}

static bool is_equal(const struct roster *a, const struct roster *b)
{
    SCOPED_BUF first = {}, second = {};
    roster_format(a, NULL, &first);
    roster_format(b, NULL, &second);
    return buf_equal(&first, &second);
}

bool roster_client_change(struct machine *machine, struct roster *next)
{
    if (is_equal(next, machine->members->roster)) {
        roster_free(next);
        return true;
    }

    next->revision++;
    if (!store(machine, machine->members->roster, next)) {
        roster_free(next);
        return false;
    }

    roster_client_adopt(machine, next);
    return true;
}

static struct roster *create(const struct membership *members)
{
    struct roster *roster = xcalloc(1, sizeof *roster);

    memcpy(roster->store, members->store, sizeof roster->store);
    roster->minio_root = members->minio_root;
    roster->minio_options = members->minio_options;
    roster->minio_openid = members->minio_openid;
    roster->minio_openid_full = members->minio_openid_full;
    roster->replicas = members->replicas;
    roster->fixed_replicas = members->fixed_replicas;
    shared_propose(members, roster);
    return roster;
}

/* With `by_operator`, the new `log` is the time in seconds. The machines raise `log` by one at a
 * time, so they never catch up with it. Otherwise `log` rises by one. A store's first roster thus
 * has the lowest `log`, so that a snapshot from before that roster cannot outrank the store. */
void roster_client_make_sole(struct machine *machine, bool by_operator)
{
    struct membership *members = machine->members;
    struct roster_machine self = {.volumes = ""};
    memcpy(self.id, members->machine, sizeof self.id);
    memcpy(self.address, machine->own, sizeof self.address);

    struct roster *roster = members->roster ? members->roster : create(members);
    if (!roster_find(roster, self.id))
        roster_put(roster, &self);

    uint64_t now_s = loop_wall_ms() / 1000;
    index_state_begin_log(members, roster,
                          by_operator && now_s > roster->log ? now_s : roster->log + 1);

    roster->revision++;
    roster->mode = ROSTER_SINGLE;
    memcpy(roster->founder, self.id, sizeof roster->founder);
    memset(roster->seats, 0, sizeof roster->seats);
    for (size_t i = 0; i < roster->count; i++)
        roster->machines[i].stopped = false;
}
