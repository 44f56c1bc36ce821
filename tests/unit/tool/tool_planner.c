/*
 * Seeded random rosters must not trigger an assertion in the planner of failover.
 *
 * The roster lists a store's machines, and says which of them have a seat, which means that they
 * run a member of etcd. The planner changes the roster to form a cluster, to move a seat, or to
 * return to one master, and asserts that each transition is allowed. It must cope with any roster
 * that can be read, even if that has a seat twice, or a seat of an unknown machine.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "tests/unit/suite.h"
#include "tools/larder/server/failover/planner.h"

enum { ROUNDS = 3000, MACHINES = 5, MODES = ROSTER_DISSOLVING + 1 };
/* The machines are numbered from 0, so no machine has the number MACHINES. */
enum { LEADER = 0, UNKNOWN_MACHINE = MACHINES };

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

static bool one_in(unsigned chances)
{
    return random_below(chances) == 0;
}

static void set_id(char id[IDENTITY_SIZE + 1], unsigned number)
{
    (void)snprintf(id, IDENTITY_SIZE + 1, "%0*x", IDENTITY_SIZE, number);
}

/* Returns NULL if the roster would be refused when it is read. Adds the machines' volumes. */
static struct roster *random_roster(struct member_volumes *volumes)
{
    struct roster *roster = calloc(1, sizeof *roster);
    ck_assert(roster);
    *roster = (struct roster){.log = 1 + random_below(9), .revision = 1, .replicas = 1};
    roster->mode = random_below(MODES);
    set_id(roster->store, 0);

    /* A cluster that continues to form would contact etcd. */
    roster->failover = FAILOVER_ON;
    if (roster->mode == ROSTER_FORMING || one_in(4))
        roster->failover = FAILOVER_OFF;

    unsigned founder = LEADER;
    if (one_in(2))
        founder = random_below(UNKNOWN_MACHINE + 1);
    set_id(roster->founder, founder);

    size_t seat_count = ROSTER_SEATS;
    if (one_in(2))
        seat_count = random_below(ROSTER_SEATS);
    for (size_t i = 0; i < seat_count; i++)
        set_id(roster->seats[i], random_below(UNKNOWN_MACHINE + 1));

    for (unsigned i = 0; i < MACHINES; i++) {
        char volume_name[32];
        (void)snprintf(volume_name, sizeof volume_name, "m%u:3001", i);
        struct roster_machine machine = {.volumes = volume_name};
        set_id(machine.id, i);
        (void)snprintf(machine.address, sizeof machine.address, "m%u:3000", i);
        if (one_in(6))
            machine.no_etcd[0] = 'x'; /* Any text means that the machine cannot run etcd. */
        roster_put(roster, &machine);

        struct member_volume *volume =
            member_volumes_add(volumes, volume_name, volume_name, /*lost=*/false);
        ck_assert_ptr_nonnull(volume);
        volume->responds = !one_in(8);
        volume->removed = one_in(8);
    }

    /* The planner then acts on a failure without waiting. */
    roster_set_option(roster, SHARED_DOWN_AFTER, "0");

    /* A copy succeeds only if the roster can be read back. */
    struct roster *copy = roster_copy(roster);
    roster_free(roster);
    return copy;
}

/* Returns the status of the leader, in which a quarter of the members of etcd are unhealthy. */
static struct json *random_status(void)
{
    struct buf text = {};
    buf_adds(&text, "{\"ready\":true,\"cluster\":{\"role\":\"writer\","
                    "\"members\":[{\"address\":\"m0:3000\",\"role\":\"writer\"}],\"etcd\":[");
    for (unsigned i = 0; i < MACHINES; i++)
        buf_addf(&text, "%s{\"url\":\"https://m%u:2998\",\"healthy\":%s}", i ? "," : "", i,
                 one_in(4) ? "false" : "true");
    buf_adds(&text, "]}}");
    struct json *status = json_parse(buf_text(&text), text.len, NULL);
    buf_free(&text);
    ck_assert(status);
    return status;
}

TEST(any_readable_roster_leads_to_a_readable_one)
{
    static struct membership members;
    static struct machine machine = {.members = &members};
    bool seen[MODES][MODES] = {{false}}; /* The transitions, by the old mode and the new one. */
    bool has_moved_seat = false;
    set_id(members.machine, LEADER);

    for (unsigned round = 0; round < ROUNDS; round++) {
        members.roster = random_roster(&members.volumes);
        const struct roster *old = members.roster;
        if (!old)
            continue;

        SCOPED_STATUS status = {};
        ck_assert(store_status_take(&status, random_status()));
        struct roster *next = roster_copy(old);
        ck_assert(next);

        struct planner planner = {};
        planner_decide(&planner, &machine, &status, next);

        /* A copy succeeds only if the roster can be read back. */
        struct roster *stored = roster_copy(next);
        ck_assert(stored);

        seen[old->mode][next->mode] = true;
        bool seats_differ = memcmp(old->seats, next->seats, sizeof old->seats) != 0;
        if (old->mode == ROSTER_CLUSTER && seats_differ)
            has_moved_seat = true;

        roster_free(stored);
        roster_free(next);
        roster_free(members.roster);
    }
    member_volumes_free(&members.volumes);

    /* The random rosters have covered the main transitions. */
    ck_assert(seen[ROSTER_SINGLE][ROSTER_FORMING]);
    ck_assert(seen[ROSTER_FORMING][ROSTER_SINGLE]);
    ck_assert(seen[ROSTER_CLUSTER][ROSTER_DISSOLVING]);
    ck_assert(has_moved_seat);
}

int main(void)
{
    return run_tests();
}
