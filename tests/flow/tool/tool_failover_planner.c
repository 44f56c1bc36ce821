/*
 * How `larder server` changes the roster when machines join, fail or leave.
 *
 * The planner is the part of the leader's machine that decides on these changes. A spare is a
 * machine that is up and could take a seat, but has none. A row is a `struct plan`: the roster is
 * `before` until `wait_ms` have passed, and then `after`, if that is given.
 *
 * The code runs on the machine "a". The roster lists the store's machines, and is written as "MODE
 * FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single a - ab". The founder runs the sole
 * master, or has begun the cluster. A seat is a place among the three members of etcd.
 * failover_fixture.h describes the machine's state and the helpers.
 */
#include "tests/flow/tool/failover_fixture.h"

/* These repeat the waits in planner.c. */
enum {
    DOWN_AFTER_MS = 600000, /* A seat moves after its etcd has been down for this long. */
    FORMING_MS = 60000,     /* An attempt to form a cluster is given up after this time. */
    RETRY_MS = 60000,       /* The pause before the next attempt. */
    GONE_MS = 5000          /* A machine counts as retired after this time without a volume. */
};

/* Advances the clock, and lets the planner decide. `text` is the master's status, or NULL if the
 * master does not respond. */
static void decide_after(unsigned ms, const struct buf *text)
{
    SCOPED_STATUS status = {};
    if (text)
        ck_assert(store_status_take(&status, json_parse(text->data, text->len, NULL)));
    now_ms += ms;
    planner_decide(&state.planner, &self, text ? &status : NULL, record.roster);
}

/* Checks that the planner changes the roster as the row says, and at the right time. */
static void expect_decision(const struct plan *row)
{
    const struct buf *status = arrange(row);
    bool was_single = record.roster->mode == ROSTER_SINGLE;

    decide_after(0, status);
    if (!row->after) {
        /* The roster outlasts the longest wait. */
        decide_after(DOWN_AFTER_MS, status);
        expect_roster(row->name, record.roster, row->before);
        decide_after(1, status);
        expect_roster(row->name, record.roster, row->before);
    } else if (row->wait_ms) {
        decide_after(row->wait_ms - 1, status);
        expect_roster(row->name, record.roster, row->before);
        decide_after(1, status);
        expect_roster(row->name, record.roster, row->after);
    } else {
        expect_roster(row->name, record.roster, row->after);
    }

    /* Only the start of a new cluster raises the log. */
    bool has_begun_cluster = was_single && record.roster->mode != ROSTER_SINGLE;
    ck_row(record.roster->log == (has_begun_cluster ? LOG + 1 : LOG));
}

TEST(a_sole_master_begins_a_cluster_when_three_machines_can_take_a_seat)
{
    static const struct plan rows[] = {
        {.name = "three machines", .before = "single a - abc", .after = "forming a abc abc"},
        {.name = "the choice rotates, except for the founder",
         .before = "single a - abcd",
         .after = "forming a acd abcd"},
        {.name = "a founder without etcd",
         .before = "single a - abcd",
         .after = "forming a cdb abcd",
         .no_etcd = "a"},
        {.name = "two machines", .before = "single a - ab"},
        {.name = "not the sole master", .before = "single b - abc"},
        {.name = "one is down", .before = "single a - abc", .down = "c"},
        {.name = "one lacks etcd", .before = "single a - abc", .no_etcd = "c"},
        {.name = "one cannot run a master", .before = "single a - abc", .no_master = "c"},
        {.name = "--no-failover", .before = "single a - abc", .failover_is_off = true},
        {.name = "an old store", .before = "single a - abc", .failover_is_unset = true},
        {.name = "the index is not ready", .before = "single a - abc", .is_unready = true},
        {.name = "a new store",
         .before = "single a - abc",
         .after = "forming a abc abc",
         .is_unready = true,
         .awaits_cluster = true},
        {.name = "the sole master stays",
         .before = "single a - ab",
         .after = "single a - a",
         .wait_ms = GONE_MS,
         .gone = "ab"},
    };

    FOR_EACH (row, rows)
        expect_decision(row);
}

TEST(a_forming_cluster_is_completed_or_given_up)
{
    static const struct plan rows[] = {
        {.name = "etcd has formed", .before = "forming a abc abc", .after = CLUSTER_OF_3},
        {.name = "the first member fails",
         .before = "forming a abc abc",
         .after = "single a - abc",
         .wait_ms = FORMING_MS,
         .etcd_down = "a"},
        {.name = "the last member fails",
         .before = "forming a abc abc",
         .after = "single a - abc",
         .wait_ms = FORMING_MS,
         .etcd_down = "c"},
        {.name = "a member has left",
         .before = "forming a abc ab",
         .after = "single a - ab",
         .wait_ms = FORMING_MS},
        {.name = "turned off meanwhile",
         .before = "forming a abc abc",
         .after = "single a - abc",
         .failover_is_off = true},
    };

    FOR_EACH (row, rows)
        expect_decision(row);
}

TEST(a_spare_takes_a_seat_that_is_down_or_retired)
{
    static const struct plan rows[] = {
        {.name = "all is well", .before = CLUSTER_OF_4},
        {.name = "a seat is down",
         .before = CLUSTER_OF_4,
         .after = "cluster a abd abcd",
         .wait_ms = DOWN_AFTER_MS,
         .etcd_down = "c"},
        {.name = "--down-after",
         .before = CLUSTER_OF_4,
         .after = "cluster a adc abcd",
         .wait_ms = 8000,
         .etcd_down = "b",
         .down_after = "8s"},
        {.name = "a follower decides nothing",
         .before = CLUSTER_OF_4,
         .etcd_down = "c",
         .is_follower = true},
        {.name = "two seats are down", .before = CLUSTER_OF_5, .etcd_down = "bc"},
        {.name = "no spare", .before = CLUSTER_OF_3, .etcd_down = "c"},
        {.name = "the spare is down", .before = CLUSTER_OF_4, .etcd_down = "c", .down = "d"},
        {.name = "a spare is lost",
         .before = CLUSTER_OF_5,
         .after = "cluster a abe abcde",
         .wait_ms = DOWN_AFTER_MS,
         .etcd_down = "c",
         .lost = "d"},
        {.name = "a seat has no machine",
         .before = "cluster a abc abd",
         .after = "cluster a abd abd"},
        {.name = "a seat is retired",
         .before = CLUSTER_OF_4,
         .after = "cluster a abd abd",
         .wait_ms = GONE_MS,
         .gone = "c"},
        {.name = "a seat that is down moves first",
         .before = CLUSTER_OF_4,
         .after = "cluster a abd abcd",
         .wait_ms = DOWN_AFTER_MS,
         .gone = "b",
         .etcd_down = "c"},
        {.name = "the same, in the other order",
         .before = CLUSTER_OF_4,
         .after = "cluster a adc abcd",
         .wait_ms = DOWN_AFTER_MS,
         .gone = "c",
         .etcd_down = "b"},
        {.name = "a spare is retired",
         .before = CLUSTER_OF_4,
         .after = CLUSTER_OF_3,
         .wait_ms = GONE_MS,
         .gone = "d",
         .no_etcd = "c"},
    };

    FOR_EACH (row, rows)
        expect_decision(row);
}

TEST(a_cluster_dissolves_if_too_few_machines_remain_or_failover_is_turned_off)
{
    static const struct plan rows[] = {
        {.name = "two remain",
         .before = CLUSTER_OF_3,
         .after = "dissolving a abc ab",
         .wait_ms = GONE_MS,
         .gone = "c"},
        {.name = "two with etcd remain",
         .before = CLUSTER_OF_4,
         .after = "dissolving a abc abd",
         .wait_ms = GONE_MS,
         .gone = "c",
         .no_etcd = "d"},
        {.name = "the founder is retired",
         .before = CLUSTER_OF_3,
         .after = "dissolving b abc bc",
         .wait_ms = GONE_MS,
         .gone = "a"},
        {.name = "turned off",
         .before = "cluster b abc abc",
         .after = "dissolving b abc abc",
         .failover_is_off = true},
        {.name = "the founder has no index",
         .before = "cluster b abc abc",
         .after = "dissolving a abc abc",
         .failover_is_off = true,
         .joining = "b"},
        {.name = "turned off while one is down",
         .before = CLUSTER_OF_3,
         .failover_is_off = true,
         .down = "c"},
        {.name = "turned off while one is lost",
         .before = CLUSTER_OF_4,
         .failover_is_off = true,
         .lost = "d"},
    };

    FOR_EACH (row, rows)
        expect_decision(row);
}

TEST(the_planner_pauses_between_attempts_to_form_a_cluster)
{
    /* The first attempt times out, because the etcd on "c" is down. */
    const struct buf *status =
        arrange(&(struct plan){.before = "forming a abc abc", .etcd_down = "c"});
    decide_after(0, status);
    ck_assert(planner_expects_cluster(&record));
    decide_after(FORMING_MS, status);
    ck_assert(strstr(record.roster->failure, "etcd on c"));
    ck_assert(!planner_expects_cluster(&record));

    /* The pause before the next attempt holds even if the master misses a check. */
    decide_after(0, NULL);
    decide_after(RETRY_MS - 1, status);
    ck_assert_int_eq(record.roster->mode, ROSTER_SINGLE);

    /* The second attempt begins when the pause ends, and fails too. */
    decide_after(1, status);
    decide_after(0, status);
    ck_assert_int_eq(record.roster->mode, ROSTER_FORMING);
    respond("kv/range", 503, "{}");
    decide_after(FORMING_MS, status);

    /* The third attempt finds etcd healthy, and clears the failure. */
    decide_after(RETRY_MS, status);
    decide_after(0, status);
    ck_assert_int_eq(record.roster->mode, ROSTER_FORMING);
    respond("kv/range", 200, "{}");
    decide_after(FORMING_MS, status);
    ck_assert(record.roster->remembers_options);
    ck_assert_str_eq(record.roster->failure, "");
}

TEST(a_seat_moves_only_after_an_uninterrupted_outage)
{
    SCOPED_BUF healthy = {}; /* This is a copy, because the next arrange() frees the status. */
    buf_adds(&healthy, buf_text(arrange(&(struct plan){.before = CLUSTER_OF_5})));
    const struct buf *outage = arrange(&(struct plan){.before = CLUSTER_OF_5, .etcd_down = "cd"});
    decide_after(0, outage);

    /* The wait restarts if etcd recovers. */
    decide_after(1, &healthy);
    decide_after(DOWN_AFTER_MS, outage);
    expect_roster("etcd has recovered", record.roster, CLUSTER_OF_5);

    /* It also restarts if the master does not respond. */
    decide_after(1, NULL);
    decide_after(DOWN_AFTER_MS, outage);
    expect_roster("interrupted", record.roster, CLUSTER_OF_5);

    /* The seat moves from "c" to "d". The etcd on "d" is down too, but its wait has only begun. */
    decide_after(DOWN_AFTER_MS, outage);
    decide_after(1, outage);
    expect_roster("the new seat gets its own time", record.roster, "cluster a abd abcde");
}

int main(void)
{
    return run_tests_on_a_machine();
}
