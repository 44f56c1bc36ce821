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

#include "tests/unit/rows.h"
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
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0)
        return false;

    const int on = 1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0)
        return false;
    if (bind(fd, (struct sockaddr *)&address, len) != 0)
        return false;
    if (getsockname(fd, (struct sockaddr *)&address, &len) != 0)
        return false;
    if (listens && listen(fd, 1) != 0)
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
    roster_put(roster, &self);
    roster_put(roster, &other);
    return roster;
}

struct record_facts {
    struct roster *roster; /* NULL if the store has no roster yet. */
    uint64_t index_log;    /* The log to which the machine's index belongs, or 0. */
    bool joined;           /* The machine has joined another machine's store. */
    bool needs_rebuild, takes_over, index_is_copy;
    bool disk_is_missing; /* This is the disk that has the index. */
};

/* Replaces the machine's record, which then owns the roster. */
static void set_record(struct record_facts facts)
{
    roster_free(members.roster);
    members.roster = facts.roster;
    members.index_log = facts.index_log;
    members.joined = facts.joined;
    members.needs_rebuild = facts.needs_rebuild;
    members.takes_over = facts.takes_over;
    members.index_is_copy = facts.index_is_copy;
    members.disks[0].missing = facts.disk_is_missing ? "is empty" : NULL;
    machine.absence = ABSENCE_NONE;
}

static void expect_state(enum index_state state)
{
    ck_assert_int_eq(index_state_of(&members), state);
}

START_TEST(without_a_roster_the_first_machine_owns_its_index)
{
    set_record((struct record_facts){.roster = NULL, .joined = false});
    expect_state(INDEX_STATE_OWN);
}
END_TEST

START_TEST(without_a_roster_a_joined_machine_is_detached)
{
    set_record((struct record_facts){.roster = NULL, .joined = true});
    expect_state(INDEX_STATE_DETACHED);
}
END_TEST

START_TEST(an_index_is_detached_unless_it_belongs_to_the_log_of_the_cluster)
{
    static const struct {
        const char *name;
        uint64_t index_log;
        enum index_state as_original, as_copy;
    } rows[] = {
        {.name = "no log",
         .index_log = 0,
         .as_original = INDEX_STATE_DETACHED,
         .as_copy = INDEX_STATE_DETACHED},
        {.name = "an earlier log",
         .index_log = LOG - 1,
         .as_original = INDEX_STATE_DETACHED,
         .as_copy = INDEX_STATE_DETACHED},
        {.name = "the cluster's log",
         .index_log = LOG,
         .as_original = INDEX_STATE_OWN,
         .as_copy = INDEX_STATE_COPY},
        {.name = "a later log",
         .index_log = LOG + 1,
         .as_original = INDEX_STATE_DETACHED,
         .as_copy = INDEX_STATE_DETACHED},
    };

    FOR_EACH (row, rows) {
        set_record(
            (struct record_facts){.roster = new_roster(ROSTER_CLUSTER, LOG, /*founder=*/"self"),
                                  .index_log = row->index_log,
                                  .joined = false});
        ck_row(index_state_of(&members) == row->as_original);

        members.index_is_copy = true;
        ck_row(index_state_of(&members) == row->as_copy);
    }
}
END_TEST

START_TEST(a_pending_rebuild_or_takeover_overrides_the_log)
{
    FOR_EACH (index_log, logs) {
        set_record(
            (struct record_facts){.roster = new_roster(ROSTER_CLUSTER, LOG, /*founder=*/"self"),
                                  .index_log = *index_log,
                                  .joined = false});
        members.index_is_copy = true;

        members.needs_rebuild = true;
        expect_state(INDEX_STATE_LOST);

        members.takes_over = true;
        expect_state(INDEX_STATE_TAKING_OVER);
    }
}
END_TEST

START_TEST(a_sole_master_rebuilds_and_is_later_outranked)
{
    set_record((struct record_facts){.roster = new_roster(ROSTER_SINGLE, LOG, /*founder=*/"self"),
                                     .index_log = LOG,
                                     .joined = false});
    index_state_give_up(&members);
    expect_state(INDEX_STATE_LOST);

    /* A rebuilt index is detached until it follows a roster. */
    index_state_finish_rebuild(&members);
    expect_state(INDEX_STATE_DETACHED);

    index_state_follow_roster(&machine, new_roster(ROSTER_FORMING, LOG + 1, /*founder=*/"self"));
    expect_state(INDEX_STATE_OWN);
    ck_assert_int_eq(machine.absence, ABSENCE_NONE);

    /* When another machine becomes the master, this one is outranked: the store has continued
     * without its index. */
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 2, /*founder=*/"other"));
    expect_state(INDEX_STATE_DETACHED);
    ck_assert_int_eq(machine.absence, ABSENCE_OUTRANKED);

    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 3, /*founder=*/"other"));
    ck_assert_int_eq(machine.absence, ABSENCE_OUTRANKED);

    /* If the index was detached already, the machine is only left out. */
    machine.absence = ABSENCE_NONE;
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG + 4, /*founder=*/"other"));
    ck_assert_int_eq(machine.absence, ABSENCE_LEFT_OUT);
}
END_TEST

START_TEST(a_member_fetches_a_copy_and_later_begins_its_own_log)
{
    set_record((struct record_facts){.roster = new_roster(ROSTER_CLUSTER, LOG, /*founder=*/"other"),
                                     .index_log = LOG,
                                     .joined = true});
    index_state_give_up(&members);
    expect_state(INDEX_STATE_DETACHED);

    index_state_begin_copy(&members);
    expect_state(INDEX_STATE_COPY);

    index_state_cancel_copy(&members);
    expect_state(INDEX_STATE_DETACHED);

    index_state_begin_copy(&members);
    index_state_begin_log(&members, members.roster, LOG + 1);
    expect_state(INDEX_STATE_OWN);
}
END_TEST

/* The founder's port is free, so the takeover continues under the first roster, and this machine
 * takes the founder's place. */
START_TEST(a_takeover_ends_if_a_cluster_has_formed)
{
    set_record((struct record_facts){.roster = NULL, .joined = true});
    index_state_take_over(&members);
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG, /*founder=*/"other"));
    expect_state(INDEX_STATE_TAKING_OVER);
    ck_assert(!members.joined);
    ck_assert_str_eq(members.roster->founder, "self");

    index_state_follow_roster(&machine, new_roster(ROSTER_CLUSTER, LOG + 1, /*founder=*/"other"));
    expect_state(INDEX_STATE_DETACHED);
    ck_assert(members.joined);
    ck_assert(!members.needs_rebuild);
}
END_TEST

/* main() has made a socket listen on the port of "self". */
START_TEST(a_takeover_ends_if_the_port_of_the_founder_is_in_use)
{
    set_record((struct record_facts){.roster = NULL, .joined = true});
    index_state_take_over(&members);
    index_state_follow_roster(&machine, new_roster(ROSTER_SINGLE, LOG, /*founder=*/"self"));
    expect_state(INDEX_STATE_LOST);
}
END_TEST

struct roster_facts {
    enum roster_mode mode;
    uint64_t log;
    const char *founder; /* NULL stands for no roster. */
};

/* A roster has a mode, a log and one of two founders. */
enum { ROSTERS = MODES * LOGS * 2 };

static void list_all_rosters(struct roster_facts rosters[ROSTERS])
{
    size_t count = 0;
    for (int mode = 0; mode < MODES; mode++) {
        FOR_EACH (index_log, logs) {
            rosters[count++] = (struct roster_facts){
                .mode = (enum roster_mode)mode, .log = *index_log, .founder = "other"};
            rosters[count++] = (struct roster_facts){
                .mode = (enum roster_mode)mode, .log = *index_log, .founder = "self"};
        }
    }
}

static void set_record_with_roster(struct record_facts record, struct roster_facts roster)
{
    if (roster.founder)
        record.roster = new_roster(roster.mode, roster.log, roster.founder);
    set_record(record);
}

/* Applies each event to a fresh copy of the record. */
static void apply_every_event(struct record_facts record, struct roster_facts roster)
{
    set_record_with_roster(record, roster);
    index_state_give_up(&members);

    set_record_with_roster(record, roster);
    index_state_set_lost(&members, /*is_lost=*/true);

    set_record_with_roster(record, roster);
    index_state_set_lost(&members, /*is_lost=*/false);

    set_record_with_roster(record, roster);
    index_state_finish_rebuild(&members);
    ck_assert_int_ne(index_state_of(&members), INDEX_STATE_LOST);
    ck_assert_int_ne(index_state_of(&members), INDEX_STATE_TAKING_OVER);

    set_record_with_roster(record, roster);
    struct roster *for_new_log = members.roster;
    if (!for_new_log)
        for_new_log = new_roster(ROSTER_SINGLE, /*log=*/0, /*founder=*/"other");
    index_state_begin_log(&members, for_new_log, LOG + 2);
    ck_assert(index_state_is_in_log(&members));

    set_record_with_roster(record, roster);
    if (members.roster) {
        index_state_begin_copy(&members);
        index_state_cancel_copy(&members);
    }

    struct roster_facts rosters[ROSTERS];
    list_all_rosters(rosters);
    FOR_EACH (next, rosters) {
        set_record_with_roster(record, roster);
        index_state_follow_roster(&machine, new_roster(next->mode, next->log, next->founder));
    }
}

/* Tries each log of the index with all 32 combinations of the record's five flags. */
static void try_every_record(struct roster_facts roster)
{
    static const bool both[] = {false, true};
    FOR_EACH (index_log, logs)
        FOR_EACH (joined, both)
            FOR_EACH (needs_rebuild, both)
                FOR_EACH (takes_over, both)
                    FOR_EACH (is_copy, both)
                        FOR_EACH (is_missing, both) {
                            const struct record_facts record = {.index_log = *index_log,
                                                                .joined = *joined,
                                                                .needs_rebuild = *needs_rebuild,
                                                                .takes_over = *takes_over,
                                                                .index_is_copy = *is_copy,
                                                                .disk_is_missing = *is_missing};
                            apply_every_event(record, roster);
                        }
}

/* This includes records that no release writes. The product aborts at a transition that its table
 * does not allow. */
START_TEST(no_record_and_no_roster_causes_an_abort)
{
    const struct roster_facts no_roster = {.founder = NULL};
    try_every_record(no_roster);

    struct roster_facts rosters[ROSTERS];
    list_all_rosters(rosters);
    FOR_EACH (roster, rosters)
        try_every_record(*roster);
}
END_TEST

/* main() expects this test to end with SIGABRT. */
START_TEST(a_machine_that_has_an_index_must_not_take_over)
{
    set_record((struct record_facts){.roster = NULL, .joined = false});
    index_state_take_over(&members);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {without_a_roster_the_first_machine_owns_its_index,
                                  without_a_roster_a_joined_machine_is_detached,
                                  an_index_is_detached_unless_it_belongs_to_the_log_of_the_cluster,
                                  a_pending_rebuild_or_takeover_overrides_the_log,
                                  a_sole_master_rebuilds_and_is_later_outranked,
                                  a_member_fetches_a_copy_and_later_begins_its_own_log,
                                  a_takeover_ends_if_a_cluster_has_formed,
                                  a_takeover_ends_if_the_port_of_the_founder_is_in_use,
                                  no_record_and_no_roster_causes_an_abort,
                                  NULL};
    if (!reserve_port(&self, /*listens=*/true) || !reserve_port(&other, /*listens=*/false))
        return 1;
    Suite *suite = suite_create("tool_index_state");
    tcase_add_test_raise_signal(suite_case(suite, "state", tests),
                                a_machine_that_has_an_index_must_not_take_over, SIGABRT);
    return suite_run(suite);
}
