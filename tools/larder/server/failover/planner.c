/* The rules by which the roster's mode and seats change. */
#include "tools/larder/server/failover/planner.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/protocol/reports/store_status.h"
#include "tools/larder/server/failover/etcd_seat.h"
#include "tools/larder/server/failover/role.h"

enum {
    FORMING_MS = 60000, /* An attempt to form a cluster is given up after this time. */
    RETRY_MS = 60000,   /* The pause before the next attempt. */
    /* A machine that exchanges its last disk has no volume in the roster for a moment. */
    GONE_MS = 5000,
    DOWN_AFTER_MS = 10 * 60 * 1000 /* The default of the master's --down-after. */
};

/* Returns true if the condition has held in all calls for `ms` milliseconds. It keeps the time at
 * which the condition began in `*since_ms`, which is 0 while the condition does not hold. */
static bool has_lasted(uint64_t *since_ms, bool condition, uint64_t ms)
{
    uint64_t now_ms = loop_now_ms();
    if (!condition) {
        *since_ms = 0;
        return false;
    }

    if (!*since_ms)
        *since_ms = now_ms;
    return now_ms - *since_ms >= ms;
}

/* --- Transitions --- */

/* Each caller runs in only one mode, so a transition that is not in the table is a bug, whatever
 * roster has arrived. The assertion stops the process before the other machines act on it. Only
 * roster_client_make_sole() ends a dissolution, or ends a cluster without one. */
static void move_mode(struct roster *next, enum roster_mode to)
{
    static const bool moves[ROSTER_DISSOLVING + 1][ROSTER_DISSOLVING + 1] = {
        [ROSTER_SINGLE] = {[ROSTER_FORMING] = true},
        [ROSTER_FORMING] = {[ROSTER_CLUSTER] = true, [ROSTER_SINGLE] = true},
        [ROSTER_CLUSTER] = {[ROSTER_DISSOLVING] = true},
    };
    assert(moves[next->mode][to]);
    next->mode = to;
    if (to == ROSTER_SINGLE)
        memset(next->seats, 0, sizeof next->seats);
}

/* An empty seat is filled only while forming, and an occupied one moves only in a cluster. */
static void give_seat(struct roster *next, size_t seat, const struct roster_machine *machine)
{
    assert(next->mode == (next->seats[seat][0] ? ROSTER_CLUSTER : ROSTER_FORMING));
    assert(machine && roster_can_seat(machine) && !roster_has_seat(next, machine->id));
    memcpy(next->seats[seat], machine->id, sizeof next->seats[seat]);
}

/* --- The state of the machines --- */

enum presence {
    GONE, /* The store has none of the machine's volumes any more. */
    DOWN, /* None of its volumes responds. */
    UP    /* At least one does. */
};

/* Judges a machine by its volumes. A volume server dies with its supervisor, so it shows whether
 * that is running. */
static enum presence presence_of(const struct membership *members,
                                 const struct roster_machine *machine)
{
    enum presence presence = GONE;
    for (size_t i = 0; i < members->volumes.count && presence != UP; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        if (!volume->removed && roster_has_volume(machine, volume->name))
            presence = volume->responds ? UP : DOWN;
    }
    return presence;
}

bool planner_is_gone(const struct membership *members, const struct roster_machine *machine)
{
    return presence_of(members, machine) == GONE;
}

static bool is_any(const struct membership *members, const struct roster *roster,
                   enum presence presence)
{
    for (size_t i = 0; i < roster->count; i++)
        if (presence_of(members, &roster->machines[i]) == presence)
            return true;
    return false;
}

/* Returns whether the machine is a *spare*: it is up, and could get a seat, but has none. */
static bool is_spare(const struct membership *members, const struct roster *roster,
                     const struct roster_machine *machine)
{
    return roster_can_seat(machine) && !roster_has_seat(roster, machine->id) &&
           presence_of(members, machine) == UP;
}

/* Returns a spare, or NULL. The search starts at another machine for each log, so that a machine
 * that is blocked by a firewall is not chosen every time. */
static const struct roster_machine *find_spare(const struct membership *members,
                                               const struct roster *roster)
{
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[(roster->log + i) % roster->count];
        if (is_spare(members, roster, machine))
            return machine;
    }
    return NULL;
}

static bool has_healthy_etcd(const struct store_status *status,
                             const struct roster_machine *machine)
{
    SCOPED_BUF url = {};
    if (machine)
        roster_add_etcd_url(machine, ETCD_CLIENT_PORT, &url);
    for (size_t i = 0; i < status->cluster.etcd_count; i++)
        if (strcmp(status->cluster.etcd[i].url, buf_text(&url)) == 0)
            return status->cluster.etcd[i].healthy;
    return false;
}

bool planner_is_leader(const struct machine *machine, const struct store_status *status)
{
    return role_of(machine->members) == ROLE_SOLE ||
           (role_of(machine->members) == ROLE_MEMBER && status &&
            status->cluster.role == CLUSTER_ROLE_LEADER);
}

/* --- Forming a cluster --- */

static bool can_form(const struct membership *members, const struct roster *roster)
{
    size_t spares = 0;
    for (size_t i = 0; i < roster->count; i++)
        spares += is_spare(members, roster, &roster->machines[i]);
    return roster->mode == ROSTER_SINGLE && roster->failover == FAILOVER_ON &&
           spares >= ROSTER_SEATS;
}

bool planner_expects_cluster(const struct membership *members)
{
    const struct roster *roster = members->roster;
    return roster && !roster->failure[0] &&
           (roster->mode == ROSTER_FORMING || can_form(members, roster));
}

/* Begins to form a cluster if the roster allows that. An index that is not ready must not begin a
 * log, because it may have to be reconciled or replaced. The exception is a new store, which is
 * only waiting for its cluster. */
static void begin_forming(const struct planner *planner, const struct membership *members,
                          const struct store_status *status, struct roster *next)
{
    if (!can_form(members, next) || loop_now_ms() < planner->retry_ms ||
        !(status->ready || members->awaits_cluster))
        return;

    move_mode(next, ROSTER_FORMING);
    next->log++;

    /* The founder gets the first seat if it can have one, and is then no longer a spare. */
    const struct roster_machine *founder = roster_find(next, next->founder);
    for (size_t i = 0; i < ROSTER_SEATS; i++)
        give_seat(next, i, is_spare(members, next, founder) ? founder : find_spare(members, next));
}

/*
 * Completes the cluster once all members of etcd are healthy. It returns to one master if failover
 * was turned off, or if forming takes too long.
 */
static void continue_forming(struct planner *planner, struct machine *machine, struct roster *next)
{
    bool is_late = has_lasted(&planner->forming_ms, true, FORMING_MS);
    SCOPED_BUF why = {};
    if (next->failover != FAILOVER_ON) {
        move_mode(next, ROSTER_SINGLE);
    } else if (etcd_seat_all_healthy(machine, next, &why)) {
        move_mode(next, ROSTER_CLUSTER);
        next->remembers_options = true;
        next->failure[0] = 0;
    } else if (is_late) {
        move_mode(next, ROSTER_SINGLE);
        (void)snprintf(next->failure, sizeof next->failure, "%s", buf_text(&why));
        planner->retry_ms = loop_now_ms() + RETRY_MS;
    }
}

/* --- Keeping a cluster --- */

static uint64_t down_after_ms(const struct roster *roster)
{
    const char *text = roster->options[SHARED_DOWN_AFTER];
    unsigned long long ms;
    if (!text || quantity_parse(QUANTITY_DURATION, text, strlen(text), &ms))
        return DOWN_AFTER_MS;
    return ms;
}

/* Gives the seat of a machine that is down or gone to a spare one. The other two seats must be
 * healthy, because etcd needs them to accept the new member. A machine that is still in the roster
 * counts as gone only if `remove_gone` is set. */
static void move_seat(struct planner *planner, const struct membership *members,
                      const struct store_status *status, bool remove_gone, struct roster *next)
{
    const struct roster_machine *spare = find_spare(members, next);
    size_t healthy = 0, vacant = ROSTER_SEATS;
    bool is_healthy[ROSTER_SEATS];

    /*
     * Find the seat to move, preferably an unhealthy one. `vacant` is ROSTER_SEATS if there is
     * none.
     */
    for (size_t i = 0; i < ROSTER_SEATS; i++) {
        const struct roster_machine *holder = roster_find(next, next->seats[i]);
        is_healthy[i] = has_healthy_etcd(status, holder);
        healthy += is_healthy[i];

        bool is_down = has_lasted(&planner->seat_down_ms[i], !is_healthy[i], down_after_ms(next));
        bool is_gone = !holder || (remove_gone && presence_of(members, holder) == GONE);
        if ((is_down || is_gone) && (vacant == ROSTER_SEATS || !is_healthy[i]))
            vacant = i;
    }

    if (!spare || vacant == ROSTER_SEATS)
        return;
    size_t healthy_others = healthy - is_healthy[vacant];
    if (healthy_others < ROSTER_SEATS - 1)
        return;

    give_seat(next, vacant, spare);
    planner->seat_down_ms[vacant] = 0;
}

/* Returns the number of machines that have a seat, or could get one when they are up. */
static size_t count_candidates(const struct membership *members, const struct roster *roster)
{
    size_t count = 0;
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        count += presence_of(members, machine) != GONE &&
                 (roster_has_seat(roster, machine->id) || roster_can_seat(machine));
    }
    return count;
}

/* Chooses the machine that keeps the sole master, and begins to dissolve the cluster. It prefers
 * the founder, because clients may know only that machine's address. */
static void begin_dissolving(const struct membership *members, const struct store_status *status,
                             struct roster *next)
{
    const struct roster_machine *chosen = NULL;
    for (size_t i = 0; i < next->count; i++) {
        const struct roster_machine *machine = &next->machines[i];
        enum cluster_role role = status_member_role(&status->cluster, machine->address);
        bool has_index = role == CLUSTER_ROLE_LEADER || role == CLUSTER_ROLE_FOLLOWER;
        if (has_index && presence_of(members, machine) == UP &&
            (!chosen || strcmp(machine->id, next->founder) == 0))
            chosen = machine;
    }

    if (!chosen)
        return;
    move_mode(next, ROSTER_DISSOLVING);
    memcpy(next->founder, chosen->id, sizeof next->founder);
}

bool planner_may_go_alone(const struct machine *machine, const struct store_status *status)
{
    const struct roster *roster = machine->members->roster;
    if (!roster || roster->mode != ROSTER_DISSOLVING || !planner_is_leader(machine, status))
        return false;

    for (size_t i = 0; i < roster->count; i++)
        if (!roster->machines[i].stopped && strcmp(roster->machines[i].id, roster->founder) != 0)
            return false;
    /* A machine that has just left the roster does not report, but its master may still run. */
    return status && status->cluster.member_addresses.count == 1;
}

/* --- Machines that have left --- */

/* Removes the machines that have left from the roster, unless the store still depends on their
 * master or their seat. */
static void remove_gone(const struct membership *members, struct roster *next)
{
    for (size_t i = next->count; i--;) {
        struct roster_machine *machine = &next->machines[i];
        bool is_needed = next->mode == ROSTER_CLUSTER ? roster_has_seat(next, machine->id)
                                                      : strcmp(machine->id, next->founder) == 0;
        if (!is_needed && presence_of(members, machine) == GONE)
            roster_remove(next, machine);
    }
}

void planner_decide(struct planner *planner, struct machine *machine,
                    const struct store_status *status, struct roster *next)
{
    const struct membership *members = machine->members;
    if (!status || !planner_is_leader(machine, status)) {
        *planner = (struct planner){.retry_ms = planner->retry_ms};
        return;
    }

    bool has_left = has_lasted(&planner->machine_gone_ms, is_any(members, next, GONE), GONE_MS);
    if (next->mode != ROSTER_FORMING)
        planner->forming_ms = 0;

    if (next->mode == ROSTER_SINGLE) {
        begin_forming(planner, members, status, next);
    } else if (next->mode == ROSTER_FORMING) {
        continue_forming(planner, machine, next);
    } else if (next->mode == ROSTER_CLUSTER) {
        bool should_dissolve = next->failover == FAILOVER_OFF ||
                               (has_left && count_candidates(members, next) < ROSTER_SEATS);

        /* Every machine must confirm a dissolution, so the cluster stays while one is down. */
        if (should_dissolve && !is_any(members, next, DOWN))
            begin_dissolving(members, status, next);
        else
            move_seat(planner, members, status, has_left, next);
    }

    if (has_left)
        remove_gone(members, next);
    if (next->failover != FAILOVER_ON)
        next->failure[0] = 0;
}
