/*
 * The state of a machine's index: which one each record has, and how each event changes it.
 *
 * The *record* (`members`) is what a machine has saved about its store. It includes the *roster*,
 * which lists the machines and names the store's current *log* of changes. The *founder* runs the
 * only master, or has begun the cluster's log. The index is in one of these states:
 *
 * - OWN: it began the roster's log, or the store has no roster yet.
 * - COPY: it follows that log, and comes from another master.
 * - DETACHED: it is absent, or not known to belong to that log.
 * - LOST: the only index is gone, and must be rebuilt from the volumes.
 * - TAKING_OVER: the same, on a machine that is to replace the sole master.
 */
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "tests/unit/suite.h"
#include "tools/larder/server/failover/index_state.h"

enum { LOG = 5, MODES = ROSTER_DISSOLVING + 1, LOGS = 4 };

static const uint64_t logs[LOGS] = {0, LOG - 1, LOG, LOG + 1};
static struct membership members = {
    .machine = "self", .disks = {{.has_index = true}}, .disk_count = 1};
static struct machine machine = {.members = &members};
static struct roster_machine self = {.id = "self", .volumes = ""};
static struct roster_machine other = {.id = "other", .volumes = ""};

/* Gives the machine a port on loopback. Unless the socket listens, a takeover can bind that too. */
static bool reserve_port(struct roster_machine *entry, bool listens)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof address;
    int on = 1, fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) ||
        bind(fd, (struct sockaddr *)&address, len) ||
        getsockname(fd, (struct sockaddr *)&address, &len) || (listens && listen(fd, 1)))
        return false;
    (void)snprintf(entry->address, sizeof entry->address, "127.0.0.1:%u", ntohs(address.sin_port));
    return true;
}

static struct roster *new_roster(enum roster_mode mode, uint64_t log, const char *founder)
{
    struct roster *roster = calloc(1, sizeof *roster);
    ck_assert_ptr_nonnull(roster);
    roster->mode = mode;
    roster->log = log;
    memcpy(roster->founder, founder, strlen(founder) + 1);
    ck_assert(roster_put(roster, &self) && roster_put(roster, &other));
    return roster;
}

/* Gives the machine a new record. `index_log` is the log to which its index belongs, or 0. `joined`
 * says that the machine has joined another machine's store. */
static void reset(struct roster *roster, uint64_t index_log, bool joined)
{
    roster_free(members.roster);
    members.roster = roster;
    members.index_log = index_log;
    members.joined = joined;
    members.needs_rebuild = members.takes_over = members.index_is_copy = false;
    members.disks[0].missing = NULL;
    machine.absence = ABSENCE_NONE;
}

static void expect(enum index_state state)
{
    ck_assert_int_eq(index_state_of(&members), state);
}

START_TEST(the_flags_give_the_state)
{
    reset(NULL, 0, false);
    expect(INDEX_STATE_OWN);
    reset(NULL, 0, true);
    expect(INDEX_STATE_DETACHED);

    /* A member's index is detached unless it belongs to the cluster's log. */
    for (size_t i = 0; i < LOGS; i++) {
        reset(new_roster(ROSTER_CLUSTER, LOG, "self"), logs[i], false);
        expect(logs[i] == LOG ? INDEX_STATE_OWN : INDEX_STATE_DETACHED);
        members.index_is_copy = true;
        expect(logs[i] == LOG ? INDEX_STATE_COPY : INDEX_STATE_DETACHED);

        /* A pending rebuild and a takeover override that. */
        members.needs_rebuild = true;
        expect(INDEX_STATE_LOST);
        members.takes_over = true;
        expect(INDEX_STATE_TAKING_OVER);
    }
}
END_TEST

START_TEST(a_sole_master_rebuilds_and_is_later_outranked)
{
    reset(new_roster(ROSTER_SINGLE, LOG, "self"), LOG, false);
    index_state_give_up(&members);
    expect(INDEX_STATE_LOST);

    /* A rebuilt index is detached until it follows a roster. */
    index_state_finish_rebuild(&members);
    expect(INDEX_STATE_DETACHED);
    index_state_follow_roster(&machine, new_roster(ROSTER_FORMING, LOG + 1, "self"));
    expect(INDEX_STATE_OWN);
    ck_assert_int_eq(machine.absence, ABSENCE_NONE);

    /* When another machine becomes the master, this one is outranked: the store has continued
     * without its index. */
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 2, "other"));
    expect(INDEX_STATE_DETACHED);
    ck_assert_int_eq(machine.absence, ABSENCE_OUTRANKED);
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 3, "other"));
    ck_assert_int_eq(machine.absence, ABSENCE_OUTRANKED);

    /* If the index was detached already, the machine is only left out. */
    machine.absence = ABSENCE_NONE;
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 4, "other"));
    ck_assert_int_eq(machine.absence, ABSENCE_LEFT_OUT);
}
END_TEST

START_TEST(a_member_fetches_a_copy_and_goes_on_alone)
{
    reset(new_roster(ROSTER_CLUSTER, LOG, "other"), LOG, true);
    index_state_give_up(&members);
    expect(INDEX_STATE_DETACHED);
    index_state_begin_copy(&members);
    expect(INDEX_STATE_COPY);
    index_state_cancel_copy(&members);
    expect(INDEX_STATE_DETACHED);
    index_state_begin_copy(&members);
    index_state_begin_log(&members, members.roster, LOG + 1);
    expect(INDEX_STATE_OWN);
}
END_TEST

/* The founder's port is free, so the takeover continues under the first roster, and this machine
 * takes the founder's place. */
START_TEST(a_takeover_ends_if_a_cluster_has_formed)
{
    reset(NULL, 0, true);
    index_state_take_over(&members);
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG, "other"));
    expect(INDEX_STATE_TAKING_OVER);
    ck_assert(!members.joined && strcmp(members.roster->founder, "self") == 0);
    index_state_follow_roster(&machine, new_roster(ROSTER_CLUSTER, LOG + 1, "other"));
    expect(INDEX_STATE_DETACHED);
    ck_assert(members.joined && !members.needs_rebuild);
}
END_TEST

/* main() has made a socket listen on the port of "self". */
START_TEST(a_takeover_ends_if_the_port_of_the_founder_is_in_use)
{
    reset(NULL, 0, true);
    index_state_take_over(&members);
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG, "self"));
    expect(INDEX_STATE_LOST);
}
END_TEST

/* A roster has a mode, a log and one of two founders. A record has a roster or none, the log of its
 * index, and five flags, which give 32 combinations. */
enum { ROSTERS = MODES * LOGS * 2, RECORDS = (ROSTERS + 1) * LOGS * 32 };

/* Returns NULL for the number ROSTERS. */
static struct roster *nth_roster(unsigned n)
{
    return n == ROSTERS ? NULL
                        : new_roster((enum roster_mode)(n % MODES), logs[n / MODES % LOGS],
                                     n / MODES / LOGS ? "self" : "other");
}

static void load_nth_record(unsigned n)
{
    reset(nth_roster(n / 32 / LOGS), logs[n / 32 % LOGS], n & 1);
    members.needs_rebuild = n & 2;
    members.takes_over = n & 4;
    members.index_is_copy = n & 8;
    members.disks[0].missing = n & 16 ? "is empty" : NULL;
}

/* This includes records that no release writes. A transition outside the table would abort. */
START_TEST(no_record_and_no_roster_causes_an_abort)
{
    for (unsigned n = 0; n < RECORDS; n++) {
        load_nth_record(n);
        index_state_give_up(&members);

        load_nth_record(n);
        index_state_set_lost(&members, true);
        load_nth_record(n);
        index_state_set_lost(&members, false);

        load_nth_record(n);
        index_state_finish_rebuild(&members);
        ck_assert(!(index_state_of(&members) & (INDEX_STATE_LOST | INDEX_STATE_TAKING_OVER)));

        load_nth_record(n);
        index_state_begin_log(&members, members.roster ? members.roster : nth_roster(0), LOG + 2);
        ck_assert(index_state_is_in_log(&members));

        load_nth_record(n);
        if (members.roster) {
            index_state_begin_copy(&members);
            index_state_cancel_copy(&members);
        }

        for (unsigned next = 0; next < ROSTERS; next++) {
            load_nth_record(n);
            index_state_follow_roster(&machine, nth_roster(next));
        }
    }
}
END_TEST

/* main() expects this test to end with SIGABRT. */
START_TEST(a_machine_that_has_an_index_must_not_take_over)
{
    reset(NULL, 0, false);
    index_state_take_over(&members);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_flags_give_the_state,
                                  a_sole_master_rebuilds_and_is_later_outranked,
                                  a_member_fetches_a_copy_and_goes_on_alone,
                                  a_takeover_ends_if_a_cluster_has_formed,
                                  a_takeover_ends_if_the_port_of_the_founder_is_in_use,
                                  no_record_and_no_roster_causes_an_abort,
                                  NULL};
    if (!reserve_port(&self, true) || !reserve_port(&other, false))
        return 1;
    Suite *suite = suite_create("index_state");
    tcase_add_test_raise_signal(suite_case(suite, "state", tests),
                                a_machine_that_has_an_index_must_not_take_over, SIGABRT);
    return suite_run(suite);
}
