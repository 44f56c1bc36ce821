/* Works out what it means for the store if volumes leave it; see departure.h. */
#include "tools/larder/commands/maintenance/departure.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/erasure/code_option.h"
#include "common/format/erasure/zone_sizes.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/format/roster.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/disk_checks.h"
#include "tools/larder/api/report.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    PAUSE_MS = 500,       /* The pause between polls of the roster or the status. */
    NOTICE_MS = 10 * 1000 /* A leader notices within this time that etcd has stopped. */
};

/* --- Fetching --- */

static struct roster *fetch_roster(struct client *client, enum status *st)
{
    SCOPED_JSON *json = client_get_json(client, ROUTE_MACHINES, st);
    return roster_read(json);
}

enum status departure_fetch_volumes(struct departure *departure, struct client *client)
{
    enum status st;
    departure->has_volumes =
        volume_list_read(&departure->volumes, client_get_json(client, ROUTE_VOLUMES, &st));
    return st;
}

bool departure_fetch_rest(struct departure *departure, struct client *client, enum status *st)
{
    struct store_status *status = &departure->status;
    store_status_free(status);
    bool ok = store_status_take(status, client_get_json(client, ROUTE_STATUS, st));
    departure->replicas = status->replicas;
    departure->codes = status_code_set(&status->erasure.lasting_codes);

    /* Only a store of `larder server` lists machines, and has a roster. */
    if (!status->availability.machine_count)
        return ok;
    departure->roster = fetch_roster(client, st);
    return departure->roster != NULL;
}

void departure_free(struct departure *departure)
{
    volume_list_free(&departure->volumes);
    store_status_free(&departure->status);
    roster_free(departure->roster);
}

/* --- Replicas --- */

/* Returns the item that names the volume or one of its disks, or NULL. */
static const struct chosen_volume *find_chosen(const struct volume_choice *choice,
                                               const struct listed_volume *volume)
{
    for (size_t i = 0; choice && i < choice->count; i++)
        if (choice->items[i].entry == volume)
            return &choice->items[i];
    return NULL;
}

/* Prints an error and returns true if too few volumes would remain for the replicas. If only a disk
 * leaves, its volume does not count either, because replicas never move between the disks of one
 * volume. */
static bool lacks_volumes_for_replicas(const struct departure *departure,
                                       const struct volume_choice *choice)
{
    uint64_t others = 0, offline = 0;
    for (size_t i = 0; i < departure->volumes.count; i++) {
        const struct listed_volume *volume = &departure->volumes.items[i];
        if (find_chosen(choice, volume))
            continue;
        if (volume_offline(volume->now.state))
            offline++;
        else if (volume_staying(volume->now.state))
            others++;
    }

    if (others >= departure->replicas)
        return false;
    output_error("the replicas cannot be recreated elsewhere: the store keeps %" PRIu64
                 " of each object, on different volumes, and would have %" PRIu64
                 " left to use. %s, or lower the number of replicas; see larder-disks(7)",
                 departure->replicas, others,
                 offline ? "Start the volumes that are offline, add one" : "Add a volume");
    return true;
}

/* Returns whether the volume could still hold fragments after `choice` has left. */
static bool keeps_fragments(const struct volume_choice *choice, const struct listed_volume *volume)
{
    return !find_chosen(choice, volume) && volume_staying(volume->now.state) &&
           volume->kind == VOLUME_LARDER;
}

static bool share_zone(const struct listed_volume *a, const struct listed_volume *b)
{
    const char *zone = listed_volume_zone(a);
    return a == b || (*zone && !strcmp(zone, listed_volume_zone(b)));
}

/* Counts, for each zone, the volumes that would keep fragments without `choice`, or all volumes if
 * that is NULL. A volume without a zone is a zone of its own. */
static struct zone_sizes measure_zones(const struct volume_list *volumes,
                                       const struct volume_choice *choice)
{
    struct zone_sizes sizes = {};
    for (size_t first = 0; first < volumes->count; first++) {
        unsigned count = 0;
        for (size_t i = 0; i < volumes->count; i++) {
            if (!share_zone(&volumes->items[first], &volumes->items[i]))
                continue;

            /* A zone is counted only at its first volume. Its other volumes add an empty zone. */
            if (i < first)
                break;
            count += !choice || keeps_fragments(choice, &volumes->items[i]);
        }
        zone_sizes_add(&sizes, count);
    }
    return sizes;
}

/* Returns the store's --erasure if the master still runs with another value, and otherwise NULL. */
static const char *pending_code(const struct departure *departure)
{
    const char *chosen = departure->roster ? departure->roster->options[SHARED_ERASURE] : NULL;
    char text[CODE_TEXT];
    struct code code;
    if (!chosen || code_option_parse(chosen, &code))
        return NULL;
    return strcmp(code_text(code, text), departure->status.erasure.code) != 0 ? chosen : NULL;
}

/* Prints an error and returns true if too few volumes would remain for this code's fragments. */
static bool lacks_volumes_for_code(const struct departure *departure,
                                   const struct volume_choice *choice, struct code code)
{
    struct zone_sizes all = measure_zones(&departure->volumes, NULL);
    struct zone_sizes left = measure_zones(&departure->volumes, choice);
    SCOPED_BUF text = {};
    if (!zone_sizes_lack(&left, &all, code, &text))
        return false;

    const char *pending = pending_code(departure);
    if (pending) {
        buf_addf(&text,
                 ". The change to 'erasure = %s' has not reached every master yet. Wait until "
                 "'larder status' shows it, and run the command again",
                 pending);
    } else {
        buf_adds(&text, ". Start or add a volume, or restart the store and ");
        zone_sizes_advise(&left, &all, code, (unsigned)departure->replicas, &text);
        buf_adds(&text, ". If you have just done that, wait until 'larder status' shows it");
    }
    output_error("the fragments cannot be recreated elsewhere: %s", buf_text(&text));
    return true;
}

bool departure_lacks_volumes(const struct departure *departure, const struct volume_choice *choice)
{
    if (!choice->items[0].entry)
        return false;

    bool lacks = lacks_volumes_for_replicas(departure, choice);
    code_set codes = departure->codes;
    for (struct code code; code_set_take(&codes, &code);)
        lacks |= lacks_volumes_for_code(departure, choice, code);
    return lacks;
}

/* Appends the name that records use for the volume or disk to a comma-separated list. The user may
 * have given its address instead. */
static void add_recorded_name(struct buf *out, const struct chosen_volume *volume)
{
    const char *disk = volume->is_disk ? strrchr(volume->name, '/') : NULL;
    buf_addf(out, "%s%s%s", out->len ? "," : "", volume->entry ? volume->entry->name : volume->name,
             disk ? disk : "");
}

bool departure_await_checks(struct client *client)
{
    SCOPED_BUF why = {};
    bool is_checked = disk_checks_await(client, &why);
    if (why.len)
        output_error("%s", buf_text(&why));
    return is_checked;
}

bool departure_wake_disks(struct client *client)
{
    if (!disk_checks_may_sleep(client))
        return true;
    return departure_await_checks(client);
}

struct last_keys departure_count_last(const struct volume_choice *choice, struct client *client)
{
    SCOPED_BUF names = {}, path = {};
    for (size_t i = 0; i < choice->count; i++)
        add_recorded_name(&names, &choice->items[i]);

    buf_adds(&path, ROUTE_VOLUME_KEYS);
    url_put_text(&path, "volume", choice->items[0].name);
    url_put_text(&path, "leaving", buf_text(&names));

    SCOPED_JSON *json = client_get_json(client, path.data, NULL);
    struct volume_keys count = volume_keys_read(json);
    return (struct last_keys){count.has_last, count.last_readable, count.last_unreadable};
}

bool departure_loses_objects(const struct departure *departure, const struct last_keys *last)
{
    if (!last->is_known)
        output_error("the master has not counted the objects that have no other replica, because "
                     "the store is in trouble. Any such object on a volume that "
                     "is down will be lost");
    else if (last->unreadable)
        output_error("%" PRIu64
                     " object%s will be lost, because no other volume that is up is known to have "
                     "a replica%s. Keep the disks, and start any other volumes that are down; see "
                     "larder-recovery(7), 'Recover objects from an old disk'",
                     last->unreadable, last->unreadable == 1 ? "" : "s",
                     report_is_coded(&departure->status) ? ", and too few fragments remain" : "");
    return !last->is_known || last->unreadable;
}

bool departure_is_running(const struct chosen_volume *volume)
{
    return volume->entry && !volume->is_disk && volume_readable(volume->entry->now.state) &&
           report_volume_state(volume->entry).kind != SHOWN_DISK_DOWN;
}

bool departure_gives_up_running(const struct volume_choice *choice)
{
    for (size_t i = 0; i < choice->count; i++) {
        if (!departure_is_running(&choice->items[i]))
            continue;
        output_error("%s is running, so its objects are checked and copied first. The usual "
                     "commands for that are 'larder drain' and 'larder retire'",
                     choice->items[i].name);
        return true;
    }
    return false;
}

/* --- Machines --- */

/* Returns whether the machine accepts a connection on the port of its master minus `below`. */
static bool accepts_connections(const struct status_machine *machine, unsigned below)
{
    struct address master;
    if (address_parse(&master, machine->address, strlen(machine->address), 0))
        return false;
    return network_accepts(master.host, master.port - below);
}

/* Returns whether the machine's etcd runs or is down as the status says. The status can be wrong
 * either way: it calls a running member down while etcd elects a leader. */
static bool has_etcd_as_reported(const struct status_machine *machine)
{
    if (machine->etcd != SEAT_UP && machine->etcd != SEAT_DOWN)
        return true;
    return accepts_connections(machine, ETCD_CLIENT_PORT) == (machine->etcd == SEAT_UP);
}

/* Fetches the status, and returns whether it is right about every member of etcd. */
static bool has_current_status(struct client *client)
{
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, client_get_json(client, ROUTE_STATUS, NULL)))
        return false;

    const struct status_availability *availability = &status.availability;
    for (size_t i = 0; availability->is_cluster && i < availability->machine_count; i++)
        if (!has_etcd_as_reported(&availability->machines[i]))
            return false;
    return true;
}

/* A firewall may hide a port that the leader can reach. The leader's own checks therefore decide
 * after NOTICE_MS, when all of them are newer than this call. */
void departure_await_etcd(struct client *client)
{
    uint64_t until_ms = loop_now_ms() + NOTICE_MS;
    while (!has_current_status(client) && !interrupt_seen() && loop_now_ms() < until_ms)
        interrupt_sleep(PAUSE_MS);
}

void departure_check_masters(struct departure *departure)
{
    struct status_availability *availability = &departure->status.availability;
    for (size_t i = 0; i < availability->machine_count; i++) {
        struct status_machine *machine = &availability->machines[i];

        /* The states from MASTER_FOLLOWER on are those of a cluster's running masters. */
        if (machine->master >= MASTER_FOLLOWER && !accepts_connections(machine, 0)) {
            machine->master = MASTER_DOWN;
            machine->serves = false;
        }
    }
}

/* Returns whether the machine has a volume that is not part of `choice`, which may be NULL. */
static bool keeps_volume(const struct departure *departure, const struct roster_machine *machine,
                         const struct volume_choice *choice)
{
    for (size_t i = 0; i < departure->volumes.count; i++) {
        const struct listed_volume *volume = &departure->volumes.items[i];
        const struct chosen_volume *chosen = find_chosen(choice, volume);
        if ((!chosen || chosen->is_disk) && roster_has_volume(machine, volume->name))
            return true;
    }
    return false;
}

/* Returns whether the machine waits only for its predecessor to release their address. */
static bool is_successor(const struct departure *departure, const struct roster_machine *machine,
                         const struct volume_choice *choice)
{
    const struct roster *roster = departure->roster;
    for (size_t i = 0; i < roster->count; i++)
        if (roster_can_succeed(roster, machine, &roster->machines[i]) &&
            !keeps_volume(departure, &roster->machines[i], choice))
            return true;
    return false;
}

/* Counts the machines that could run etcd after `choice`, which may be NULL, has left. The planner
 * uses the same rule to decide whether to dissolve the cluster (server/failover/planner.c). */
static size_t count_candidates(const struct departure *departure,
                               const struct volume_choice *choice)
{
    const struct roster *roster = departure->roster;
    size_t count = 0;
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        if (!keeps_volume(departure, machine, choice))
            continue;
        if (roster_has_seat(roster, machine->id) || roster_can_seat(machine) ||
            is_successor(departure, machine, choice))
            count++;
    }
    return count;
}

bool departure_ends_failover(const struct departure *departure, const struct volume_choice *choice)
{
    if (!departure->roster || departure->roster->mode != ROSTER_CLUSTER)
        return false;

    size_t left = count_candidates(departure, choice);
    if (left >= ROSTER_SEATS || left == count_candidates(departure, NULL))
        return false;

    output_error("this ends failover, which needs three machines with etcd. Only one machine will "
                 "serve clients, and the store will stop if that one fails. To avoid this, see "
                 "larder-disks(7), 'Add a machine' or 'Replace a machine'");
    return true;
}

const struct roster_machine *departure_machine_of(const struct departure *departure,
                                                  const struct volume_choice *choice)
{
    const struct roster *roster = departure->roster;
    for (size_t i = 0; roster && i < roster->count; i++)
        for (size_t n = 0; n < choice->count; n++)
            if (roster_has_volume(&roster->machines[i], choice->items[n].name))
                return &roster->machines[i];
    return NULL;
}

const struct roster_machine *departure_find_leaving(const struct departure *departure,
                                                    const char *host)
{
    const struct roster *roster = departure->roster;
    for (size_t i = 0; roster && i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        if (!keeps_volume(departure, machine, NULL) &&
            (!host || address_has_host(machine->address, host)))
            return machine;
    }
    return NULL;
}

/* Creates a client that tries the masters of the remaining machines first, because the master that
 * `client` uses may be about to stop. */
static struct client *connect_to_others(const struct roster *roster,
                                        const struct roster_machine *leaving, struct client *client)
{
    SCOPED_BUF masters = {};
    const char *current = client_responder(client);
    for (size_t i = 0; i < roster->count; i++)
        if (&roster->machines[i] != leaving && roster_runs_master(roster, &roster->machines[i]))
            buf_addf(&masters, "%.*s%s,", (int)url_scheme_length(current), current,
                     roster->machines[i].address);
    buf_adds(&masters, current);
    return client_new(buf_text(&masters));
}

/* Returns true once the machine has left the roster. If that has dissolved the cluster, it prints
 * which machine serves clients from now on. */
static bool has_left(const struct roster *before, const struct roster *now,
                     const struct roster_machine *machine)
{
    if (!now || roster_find(now, machine->id) || now->mode == ROSTER_DISSOLVING)
        return false;

    const struct roster_machine *founder = roster_find(now, now->founder);
    if (roster_is_clustered(before) && !roster_is_clustered(now) && founder)
        say("the store has no failover any more; only %s serves clients\n", founder->address);
    return true;
}

bool departure_wait(const struct departure *departure, const struct roster_machine *machine,
                    struct client *client, uint64_t patience_ms)
{
    SCOPED_CLIENT *others = connect_to_others(departure->roster, machine, client);
    uint64_t until_ms = loop_now_ms() + patience_ms;

    bool left = false;
    while (!left && !interrupt_seen() && loop_now_ms() < until_ms) {
        enum status st;
        output_transient("waiting for the other machines to take over");
        interrupt_sleep(PAUSE_MS);
        struct roster *now = fetch_roster(others ? others : client, &st);
        left = has_left(departure->roster, now, machine);
        roster_free(now);
    }
    output_transient("");

    if (!left)
        output_error("the volumes are removed, but the other machines have not taken over yet, so "
                     "keep this one running. Check in 'larder status' that they are up, and run "
                     "'larder retire %.*s' to wait again",
                     (int)address_host_length(machine->address), machine->address);
    return left;
}
