/* Changes etcd's membership through its JSON gateway. */
#include "tools/larder/server/failover/etcd_seat.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/http/client/http_fetch.h"
#include "common/http/http_tls.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"

enum { READ_TIMEOUT_MS = 1500, CHANGE_TIMEOUT_MS = 5000 };

/* --- Requests --- */

/* Returns the response of the etcd on `host`, or NULL if the request has failed. */
static struct json *call(struct machine *machine, const struct roster_machine *host,
                         const char *path, const char *body, unsigned timeout_ms)
{
    const struct http_tls_files tls = {.cert = machine->paths.etcd_cert,
                                       .ca = machine->paths.etcd_ca};
    SCOPED_BUF url = {};
    size_t len;
    if (!host || !etcd_program_certify(machine))
        return NULL;

    roster_add_etcd_url(host, ETCD_CLIENT_PORT, &url);
    buf_addf(&url, "/v3/%s", path);
    const struct http_call_spec spec = {.method = "POST",
                                        .url = buf_text(&url),
                                        .no_signing = true,
                                        .tls_files = &tls,
                                        .has_body = true,
                                        .body = body,
                                        .body_length = (int64_t)strlen(body),
                                        .timeout_ms = timeout_ms};

    if (http_fetch(machine->fetcher, &spec) || http_fetch_status(machine->fetcher) != 200)
        return NULL;
    const char *text = http_fetch_body(machine->fetcher, &len);
    return json_parse(text, len, NULL);
}

/* Frees the result of call(), and returns whether the request has succeeded. */
static bool succeeds(struct json *response)
{
    bool ok = response != NULL;
    json_free(response);
    return ok;
}

/* Returns whether the etcd on `host` responds and has a quorum. It reads an arbitrary key, and that
 * read needs a quorum because it is linearizable. */
static bool is_healthy(struct machine *machine, const struct roster_machine *host)
{
    return succeeds(call(machine, host, "kv/range", "{\"key\":\"AA==\"}", READ_TIMEOUT_MS));
}

bool etcd_seat_all_healthy(struct machine *machine, const struct roster *roster, struct buf *why)
{
    char host[NETWORK_HOST_SIZE];
    for (size_t i = ROSTER_SEATS; i--;) {
        const struct roster_machine *holder = roster_find(roster, roster->seats[i]);
        if (is_healthy(machine, holder))
            continue;

        if (!holder) {
            buf_adds(why, "a machine has left the store");
            return false;
        }

        unsigned port = addresses_split(holder->address, host);
        buf_addf(why,
                 "etcd on %s does not respond; let the machines reach each other's TCP ports %u "
                 "and %u, and check the lines with [etcd] in their logs",
                 host, port - ETCD_CLIENT_PORT, port - ETCD_PEER_PORT);
        return false;
    }
    return true;
}

/* Finds the machines that have the other two seats. Returns false if one has left the roster. */
static bool find_others(const struct membership *members, const struct roster_machine *others[2])
{
    size_t count = 0;
    for (size_t i = 0; i < ROSTER_SEATS && count < 2; i++)
        if (strcmp(members->roster->seats[i], members->machine) != 0)
            others[count++] = roster_find(members->roster, members->roster->seats[i]);
    return count == 2 && others[0] && others[1];
}

/* Returns whether the etcd on `host` has a member on one of the roster's machines. The etcd of
 * another store with this cluster secret would respond too, but members are named after the IDs of
 * their machines, which no two stores share. */
static bool is_of_this_store(struct machine *machine, const struct roster_machine *host)
{
    SCOPED_JSON *response = call(machine, host, "cluster/member/list", "{}", READ_TIMEOUT_MS);
    const struct json *list = json_member(response, "members");
    for (size_t i = 0; i < json_count(list); i++)
        if (roster_find(machine->members->roster, string_member(json_item(list, i), "name")))
            return true;
    return false;
}

bool etcd_seat_can_be_replaced(struct machine *machine)
{
    const struct roster_machine *others[2];
    return find_others(machine->members, others) && is_healthy(machine, others[0]) &&
           is_healthy(machine, others[1]) && is_of_this_store(machine, others[0]) &&
           is_of_this_store(machine, others[1]);
}

/* --- Acquiring a seat --- */

bool etcd_seat_is_valid(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct seat *seat = &members->seat;
    if (!roster_has_seat(members->roster, members->machine) || seat->log != members->roster->log ||
        strcmp(seat->address, machine->own) != 0)
        return false;

    /* Without data, etcd can start only for a seat that has never had any. A founding member also
     * needs the cluster to be still forming, because it could otherwise found a second one. */
    return files_exist(directories_home(machine), ETCD_EVIDENCE) ||
           (!seat->has_begun && (!seat->is_founding || members->roster->mode == ROSTER_FORMING));
}

static void add_peer(struct buf *peers, const struct roster_machine *machine)
{
    buf_addf(peers, "%s%s=", peers->len ? "," : "", machine->id);
    roster_add_etcd_url(machine, ETCD_PEER_PORT, peers);
}

static bool has_peer_url(const struct json *member, const struct roster_machine *machine)
{
    SCOPED_BUF url = {};
    roster_add_etcd_url(machine, ETCD_PEER_PORT, &url);
    const char *actual = json_text(json_item(json_member(member, "peerURLs"), 0));
    return actual && strcmp(actual, buf_text(&url)) == 0;
}

/* Makes the other two seats the only members. The third member is this machine's predecessor, or
 * is left over from an attempt that was interrupted. */
static bool remove_third_member(struct machine *machine, const struct roster_machine *others[2])
{
    SCOPED_JSON *response = call(machine, others[0], "cluster/member/list", "{}", READ_TIMEOUT_MS);
    const struct json *list = json_member(response, "members"), *third = NULL;
    SCOPED_BUF body = {};
    size_t known = 0;

    for (size_t i = 0; i < json_count(list); i++)
        if (has_peer_url(json_item(list, i), others[0]) ||
            has_peer_url(json_item(list, i), others[1]))
            known++;
        else
            third = json_item(list, i);

    if (known != 2 || json_count(list) > ROSTER_SEATS)
        return false;
    if (!third)
        return true;

    json_begin(&body);
    json_put_text(&body, "ID", string_member(third, "ID"));
    json_close_object(&body);
    return succeeds(
        call(machine, others[0], "cluster/member/remove", buf_text(&body), CHANGE_TIMEOUT_MS));
}

static bool add_member(struct machine *machine, const struct roster_machine *via,
                       const struct roster_machine *self)
{
    SCOPED_BUF url = {}, body = {};
    roster_add_etcd_url(self, ETCD_PEER_PORT, &url);

    json_begin(&body);
    json_open_array(&body, "peerURLs");
    json_put_text(&body, NULL, buf_text(&url));
    json_close_array(&body);
    json_close_object(&body);

    return succeeds(call(machine, via, "cluster/member/add", buf_text(&body), CHANGE_TIMEOUT_MS));
}

/* While the cluster forms, a machine takes its first seat as a founding member, without a request.
 * Otherwise it replaces the third member of the running etcd. That includes a member that loses its
 * data while the cluster forms, because it may already have voted. */
bool etcd_seat_acquire(struct machine *machine)
{
    struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    const struct roster_machine *self = roster_find(roster, members->machine), *others[2];
    bool is_founding = roster->mode == ROSTER_FORMING && members->seat.log != roster->log;
    if (!self || strcmp(self->address, machine->own) != 0 || !find_others(members, others))
        return false;

    if (!is_founding) {
        if (!etcd_seat_can_be_replaced(machine))
            return false;
        if (!remove_third_member(machine, others))
            return false;
        if (!add_member(machine, others[0], self))
            return false;
    }

    SCOPED_BUF peers = {};
    add_peer(&peers, self);
    add_peer(&peers, others[0]);
    add_peer(&peers, others[1]);

    members->seat = (struct seat){.log = roster->log, .is_founding = is_founding};
    memcpy(members->seat.address, machine->own, sizeof members->seat.address);
    (void)snprintf(members->seat.peers, sizeof members->seat.peers, "%s", buf_text(&peers));
    return true;
}
