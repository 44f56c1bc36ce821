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

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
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
    /* A cluster that continues to form would contact etcd. */
    roster->failover =
        roster->mode == ROSTER_FORMING || !random_below(4) ? FAILOVER_OFF : FAILOVER_ON;
    set_id(roster->store, 0);
    /* The ID with the number MACHINES belongs to no machine. */
    set_id(roster->founder, random_below(2) ? 0 : random_below(MACHINES + 1));
    for (size_t i = 0, seats = random_below(2) ? ROSTER_SEATS : random_below(ROSTER_SEATS);
         i < seats; i++)
        set_id(roster->seats[i], random_below(MACHINES + 1));
    for (unsigned i = 0; i < MACHINES; i++) {
        char name[32];
        struct roster_machine machine = {.volumes = name, .no_etcd = {random_below(6) ? 0 : 'x'}};
        set_id(machine.id, i);
        (void)snprintf(machine.address, sizeof machine.address, "m%u:3000", i);
        (void)snprintf(name, sizeof name, "m%u:3001", i);
        struct member_volume *volume = member_volumes_add(volumes, name, name, false);
        ck_assert(volume && roster_put(roster, &machine));
        volume->responds = random_below(8) != 0;
        volume->removed = random_below(8) == 0;
    }
    /* The planner then acts on a failure without waiting. */
    ck_assert(roster_set_option(roster, SHARED_DOWN_AFTER, "0"));
    struct roster *copy = roster_copy(roster);
    roster_free(roster);
    return copy;
}

/* Returns the status of the leader, which is machine 0. */
static struct json *random_status(void)
{
    struct buf text = BUF_INIT;
    buf_adds(&text, "{\"ready\":true,\"cluster\":{\"role\":\"writer\","
                    "\"members\":[{\"address\":\"m0:3000\",\"role\":\"writer\"}],\"etcd\":[");
    for (unsigned i = 0; i < MACHINES; i++)
        buf_addf(&text, "%s{\"url\":\"https://m%u:2998\",\"healthy\":%s}", i ? "," : "", i,
                 random_below(4) ? "true" : "false");
    buf_adds(&text, "]}}");
    struct json *status = json_parse(buf_text(&text), text.len, NULL);
    buf_free(&text);
    ck_assert(status);
    return status;
}

START_TEST(any_readable_roster_leads_to_a_readable_one)
{
    static struct membership members;
    static struct machine machine = {.members = &members};
    bool seen[MODES][MODES] = {{false}}, has_moved_seat = false;
    set_id(members.machine, 0);

    for (unsigned round = 0; round < ROUNDS; round++) {
        const struct roster *old = members.roster = random_roster(&members.volumes);
        if (!old)
            continue;

        SCOPED_STATUS status = {0};
        ck_assert(store_status_take(&status, random_status()));
        struct roster *next = roster_copy(old);
        ck_assert(next);
        planner_decide(&(struct planner){0}, &machine, &status, next);
        /* A copy succeeds only if the roster can be read back. */
        struct roster *stored = roster_copy(next);
        ck_assert(stored);

        seen[old->mode][next->mode] = true;
        has_moved_seat |=
            old->mode == ROSTER_CLUSTER && memcmp(old->seats, next->seats, sizeof old->seats) != 0;

        roster_free(stored);
        roster_free(next);
        roster_free(members.roster);
    }
    member_volumes_free(&members.volumes);

    /* The random rosters have covered the main transitions. */
    ck_assert(seen[ROSTER_SINGLE][ROSTER_FORMING] && seen[ROSTER_FORMING][ROSTER_SINGLE]);
    ck_assert(seen[ROSTER_CLUSTER][ROSTER_DISSOLVING] && has_moved_seat);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {any_readable_roster_leads_to_a_readable_one, NULL};
    Suite *suite = suite_create("planner");
    suite_case(suite, "planner", tests);
    return suite_run(suite);
}
