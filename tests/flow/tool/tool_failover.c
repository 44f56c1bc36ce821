/*
 * How `larder server` changes the roster, and which role and seat a machine derives from it.
 *
 * The code runs on the machine "a", whose state is in `self` and in its membership `record`. The
 * machine "b" has the master b:3000 and the volume b:3001, and so on. The roster lists the store's
 * machines, and is written as "MODE FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single
 * a - ab". The founder runs the sole master, or has begun the cluster. A seat is a place among the
 * three members of etcd. A roster's `log` rises with each new cluster or sole master, and its
 * `revision` with each change. They start as LOG (5) and REVISION (3).
 *
 * prepare() resets the machine with a roster. respond() sets the response to all requests that
 * contain a text, and the last match counts. `done` records what the code has done. A spare is a
 * machine that is up and could take a seat, but has none. The planner is the part of the leader's
 * machine that decides on changes to the roster. `state` has the state of the failover checks, and
 * `home` is the machine's disk.
 */
#include <semaphore.h>

#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "tests/flow/tool/machine_fixture.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/server/failover/etcd_seat.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/failover/roster_client.h"

/* These repeat the waits in planner.c. */
enum {
    DOWN_AFTER_MS = 600000, /* A seat moves after its etcd has been down for this long. */
    FORMING_MS = 60000,     /* An attempt to form a cluster is given up after this time. */
    RETRY_MS = 60000,       /* The pause before the next attempt. */
    GONE_MS = 5000          /* A machine counts as retired after this time without a volume. */
};

/* Describes a store. Its roster is `before` until `wait_ms` have passed, and then `after`, if that
 * is given. */
struct plan {
    const char *name;
    const char *before;

    /* Each of these has the letters of the machines with that trouble. */
    const char *down; /* The machine's volume is down. */
    const char *lost; /* Its volume is lost. */
    const char *gone; /* Its volume was removed from the store. */
    const char *etcd_down;
    const char *no_etcd;   /* It cannot run etcd. */
    const char *no_master; /* It cannot run a master. */
    const char *joining;   /* Its master has no index yet. */

    const char *down_after; /* The option --down-after. */
    bool failover_is_off;
    bool failover_is_unset; /* The store is older than failover. */
    bool is_follower;       /* This machine's master is not the leader. */
    bool is_unready;        /* This machine's master is not ready. */
    bool awaits_cluster;    /* The store is new, and is only waiting for its cluster. */

    unsigned wait_ms;
    const char *after;
};

/* `reason` is a text that says why a machine cannot run a program. Any text serves. */
static void set_obstacle(char *reason, bool has_obstacle)
{
    reason[0] = has_obstacle ? 'x' : '\0';
}

static const char *volume_state(const struct plan *plan, char machine)
{
    if (has(plan->down, machine))
        return "down";
    if (has(plan->lost, machine))
        return "lost";
    return "up";
}

/* Lets the machine learn the store's volumes from its master. The volume z:1 belongs to no machine.
 */
static void arrange_volumes(const struct plan *plan)
{
    struct buf *volumes =
        respond("/admin/volumes", 200, "{\"volumes\":[{\"name\":\"z:1\",\"address\":\"z:1\"}");
    for (size_t i = 0; i < record.roster->count; i++) {
        const struct roster_machine *entry = &record.roster->machines[i];
        if (!has(plan->gone, entry->id[0]))
            buf_addf(volumes, ",{\"name\":\"%s\",\"address\":\"%s\",\"state\":\"%s\"}",
                     entry->volumes, entry->volumes, volume_state(plan, entry->id[0]));
    }
    buf_adds(volumes, "]}");
    ck_assert(monitor_check(&self).has_volumes);

    for (const char *letter = plan->gone; letter && *letter; letter++) {
        char name[] = "?:3001";
        name[0] = *letter;
        struct member_volume *volume = member_volumes_add(&record.volumes, name, name, false);
        ck_assert(volume);
        volume->removed = true;
    }
}

/* Sets the status of this machine's master, and returns it. Its list of masters has the roster's
 * first machine as the leader ("writer"). */
static struct buf *arrange_status(const struct plan *plan)
{
    SCOPED_BUF masters = BUF_INIT;
    SCOPED_BUF etcds = BUF_INIT;
    for (size_t i = 0; i < record.roster->count; i++) {
        const struct roster_machine *entry = &record.roster->machines[i];
        char letter = entry->id[0];
        const char *separator = i == 0 ? "" : ",";
        const char *role = i == 0 ? "writer" : "follower";
        if (has(plan->joining, letter))
            role = "joining";
        buf_addf(&masters, "%s{\"address\":\"%s\",\"role\":\"%s\"}", separator, entry->address,
                 role);
        buf_addf(&etcds, "%s{\"url\":\"https://%c:2998\",\"healthy\":%s}", separator, letter,
                 has(plan->etcd_down, letter) ? "false" : "true");
    }

    struct buf *status = respond("/admin/status", 200, "");
    buf_addf(status, "{\"ready\":%s,\"cluster\":{\"role\":\"%s\",\"members\":[%s],\"etcd\":[%s]}}",
             plan->is_unready ? "false" : "true", plan->is_follower ? "follower" : "writer",
             buf_text(&masters), buf_text(&etcds));
    return status;
}

/* Resets the machine, and sets up the store that the plan describes. Returns the master's status,
 * which is valid until the next reset. */
static struct buf *arrange(const struct plan *plan)
{
    prepare(plan->before);
    if (plan->failover_is_off)
        record.roster->failover = FAILOVER_OFF;
    if (plan->failover_is_unset)
        record.roster->failover = FAILOVER_UNSET;
    ck_assert(roster_set_option(record.roster, SHARED_DOWN_AFTER, plan->down_after));

    for (size_t i = 0; i < record.roster->count; i++) {
        struct roster_machine *entry = &record.roster->machines[i];
        char letter = entry->id[0];
        set_obstacle(entry->no_etcd, has(plan->no_etcd, letter));
        set_obstacle(entry->no_master, has(plan->no_master, letter));

        char etcd_read[] = "?:2998/v3/kv/range";
        etcd_read[0] = letter;
        respond(etcd_read, has(plan->etcd_down, letter) ? 503 : 200, "{}");
    }

    arrange_volumes(plan);
    record.awaits_cluster = plan->awaits_cluster;
    return arrange_status(plan);
}

/* Advances the clock, and lets the planner decide. `text` is the master's status, or NULL if the
 * master does not respond. */
static void decide_after(unsigned ms, const struct buf *text)
{
    SCOPED_STATUS status = {0};
    if (text)
        ck_assert(store_status_take(&status, json_parse(text->data, text->len, NULL)));
    now_ms += ms;
    planner_decide(&state.planner, &self, text ? &status : NULL, record.roster);
}

/* These are clusters of three, four and five machines, in which "a", "b" and "c" have the seats. */
#define CLUSTER_OF_3 "cluster a abc abc"
#define CLUSTER_OF_4 "cluster a abc abcd"
#define CLUSTER_OF_5 "cluster a abc abcde"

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

START_TEST(a_sole_master_begins_a_cluster_when_three_machines_can_take_a_seat)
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
END_TEST

START_TEST(a_forming_cluster_is_completed_or_given_up)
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
END_TEST

START_TEST(a_spare_takes_a_seat_that_is_down_or_retired)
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
END_TEST

START_TEST(a_cluster_dissolves_if_too_few_machines_remain_or_failover_is_turned_off)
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
END_TEST

START_TEST(the_planner_pauses_between_attempts_to_form_a_cluster)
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
END_TEST

START_TEST(a_seat_moves_only_after_an_uninterrupted_outage)
{
    SCOPED_BUF healthy =
        BUF_INIT; /* This is a copy, because the next arrange() frees the status. */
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
END_TEST

/* These are the master's responses to a change of the roster. */
enum { CHANGE_ACCEPTED = 204, CHANGE_CONFLICTS = 409 };

/* Gives the master the record's roster. It responds with `status` to a change that is based on LOG
 * and REVISION, and refuses any other change. */
static void serve_roster(int status)
{
    roster_format(record.roster, NULL, respond("/admin/machines", 200, ""));
    respond("PUT", CHANGE_CONFLICTS, "");
    respond("/admin/machines?log=5&revision=3", status, "");
}

/* Runs one round of the failover checks. `has_volumes` says that the machine has just received the
 * store's volumes. */
static bool run_round(struct observation observation)
{
    return failover_check(&state, &observation);
}

START_TEST(the_founder_goes_alone_when_no_other_master_runs)
{
    static const struct {
        const char *name;
        const char *roster;
        const char *stopped; /* The machines that have confirmed that their master has stopped. */
        bool is_follower;
        bool has_stray_master; /* The cluster still lists a second master. */
        bool change_conflicts;
        bool lacks_volumes;
        bool goes_alone; /* The expected result. */
    } rows[] = {
        {.name = "all have stopped",
         .roster = "dissolving a abc abc",
         .stopped = "bc",
         .goes_alone = true},
        {.name = "one has not confirmed", .roster = "dissolving a abc abc", .stopped = "b"},
        {.name = "a master is still listed",
         .roster = "dissolving a abc abc",
         .stopped = "bc",
         .has_stray_master = true},
        {.name = "it does not lead",
         .roster = "dissolving a abc abc",
         .stopped = "bc",
         .is_follower = true},
        {.name = "the roster has changed",
         .roster = "dissolving a abc abc",
         .stopped = "bc",
         .change_conflicts = true},
        {.name = "its volumes are outdated",
         .roster = "dissolving a abc abc",
         .stopped = "bc",
         .lacks_volumes = true},
        {.name = "the last machine", .roster = "dissolving a abc a", .goes_alone = true},
        {.name = "no dissolution", .roster = CLUSTER_OF_3, .stopped = "bc"},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){.before = row->roster});
        for (size_t i = 0; i < record.roster->count; i++)
            record.roster->machines[i].stopped = has(row->stopped, (char)('a' + i));
        buf_addf(respond("/admin/status", 200, ""),
                 "{\"ready\":true,\"cluster\":{\"role\":\"%s\",\"members\":[{\"address\":\"a:"
                 "3000\"}%s]}}",
                 row->is_follower ? "follower" : "writer",
                 row->has_stray_master ? ",{\"address\":\"d:3000\"}" : "");
        serve_roster(row->change_conflicts ? CHANGE_CONFLICTS : CHANGE_ACCEPTED);

        run_round((struct observation){.has_volumes = !row->lacks_volumes});

        ck_row(done.is_alone == row->goes_alone);
        ck_row(done.is_quiet == row->is_follower); /* A follower does not announce the roster. */
        bool is_stored = !row->change_conflicts && !row->lacks_volumes;
        ck_row(state.is_settled == is_stored);
        ck_row(record.roster->revision == (is_stored ? REVISION + 1 : REVISION));
    }
}
END_TEST

START_TEST(a_machine_confirms_a_dissolution_only_if_its_master_neither_runs_nor_will_start)
{
    static const char dissolving[] = "dissolving b abc abc";
    static const struct {
        const char *name;
        const char *roster;
        bool will_start;
        bool runs;
        bool confirms;
    } rows[] = {
        {.name = "the master has stopped", .roster = dissolving, .confirms = true},
        {.name = "it will start", .roster = dissolving, .will_start = true},
        {.name = "it is stopping", .roster = dissolving, .runs = true},
        {.name = "it keeps running", .roster = dissolving, .will_start = true, .runs = true},
        {.name = "no dissolution, and it has stopped", .roster = CLUSTER_OF_3},
        {.name = "no dissolution, and it will start", .roster = CLUSTER_OF_3, .will_start = true},
        {.name = "no dissolution, and it is stopping", .roster = CLUSTER_OF_3, .runs = true},
        {.name = "no dissolution, and it keeps running",
         .roster = CLUSTER_OF_3,
         .will_start = true,
         .runs = true},
    };
    enum { ANY_PID = 2 }; /* The fixture sends no signals. */

    FOR_EACH (row, rows) {
        arrange(&(struct plan){.before = row->roster});
        programs.list[PROCESS_MASTER].wanted = row->will_start;
        programs.list[PROCESS_MASTER].child.pid = row->runs ? ANY_PID : 0;
        serve_roster(CHANGE_ACCEPTED);

        run_round((struct observation){.has_volumes = true});

        ck_row(record.roster->machines[0].stopped == row->confirms);
    }
}
END_TEST

/* To succeed a machine is to take its place in the roster. "a" is the new machine, and "d", the
 * roster's first machine, may be its predecessor. */
START_TEST(a_new_machine_succeeds_only_its_predecessor)
{
    static const struct {
        const char *name;
        const char *before;
        bool has_its_volume;  /* The roster lists "d" with the volume of "a". */
        bool has_its_address; /* The roster lists "d" with the address of "a". */
        bool is_gone;         /* The volume d:3001 was removed. */
        bool is_replaced;     /* The volume named a:3001 is at d:3001 now. */
        bool no_etcd;         /* "a" cannot run etcd. */
        bool no_master;       /* "a" cannot run a master. */

        /* The expected results. */
        const char *after; /* NULL means that the roster stays as it is. */
        bool clashes;      /* The roster says that "a" cannot run a master. */
    } rows[] = {
        {.name = "unrelated",
         .before = "cluster d dbc dbc",
         .after = "cluster d dbc dbca",
         .is_gone = true},
        {.name = "its volume",
         .before = "cluster d dbc dbc",
         .after = "cluster a abc bca",
         .has_its_volume = true},
        {.name = "its volume, in the last seat",
         .before = "cluster b bcd dbc",
         .after = "cluster b bca bca",
         .has_its_volume = true},
        {.name = "its volume, but not new", .before = "cluster d dbc dbca", .has_its_volume = true},
        {.name = "the sole master's volume",
         .before = "single d - db",
         .after = "single d - dba",
         .has_its_volume = true},
        {.name = "the volume is elsewhere now",
         .before = "cluster d dbc dbc",
         .has_its_volume = true,
         .is_replaced = true},
        {.name = "an address in use",
         .before = "cluster d dbc dbca",
         .has_its_address = true,
         .clashes = true},
        {.name = "the founder keeps its address",
         .before = "single a - da",
         .has_its_address = true},
        {.name = "a released address",
         .before = "cluster d dbc dbca",
         .after = "cluster a abc bca",
         .has_its_address = true,
         .is_gone = true},
        {.name = "the same, without etcd",
         .before = "cluster d dbc dbca",
         .has_its_address = true,
         .is_gone = true,
         .no_etcd = true,
         .clashes = true},
        {.name = "the same, without a master",
         .before = "cluster d dbc dbca",
         .has_its_address = true,
         .is_gone = true,
         .no_master = true,
         .clashes = true},
        {.name = "the same, with a seat",
         .before = "cluster d dba dbca",
         .has_its_address = true,
         .is_gone = true,
         .clashes = true},
        {.name = "the same, without a cluster",
         .before = "single d - da",
         .has_its_address = true,
         .is_gone = true,
         .clashes = true},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){
            .before = row->before, .gone = row->is_gone ? "d" : "", .is_follower = true});
        memcpy(home->name, "a:3001", sizeof "a:3001");
        const char *volume_address = row->is_replaced ? "d:3001" : "a:3001";
        ck_row(member_volumes_add(&record.volumes, "a:3001", volume_address, false));
        struct roster_machine *candidate = &record.roster->machines[0];
        candidate->volumes[0] = row->has_its_volume ? 'a' : 'd';
        candidate->address[0] = row->has_its_address ? 'a' : 'd';
        set_obstacle(self.no_etcd, row->no_etcd);
        set_obstacle(self.no_master, row->no_master);
        serve_roster(CHANGE_ACCEPTED);

        run_round((struct observation){.has_volumes = true});

        expect_roster(row->name, record.roster, row->after ? row->after : row->before);
        const struct roster_machine *entry = roster_find(record.roster, record.machine);
        bool cannot_run_master = entry && entry->no_master[0];
        ck_row(cannot_run_master == row->clashes);
    }
}
END_TEST

/* Each row removes the volume of "c". With `has_its_address`, "d" has taken the address of "c". */
START_TEST(removing_a_machine_warns_if_failover_ends)
{
    static const struct {
        const char *name;
        const char *roster;
        const char *no_master; /* The machines that cannot run a master. */
        const char *no_etcd;   /* The machines that cannot run etcd. */
        bool has_its_address;
        bool ends_failover;
    } rows[] = {
        {.name = "three machines", .roster = CLUSTER_OF_3, .ends_failover = true},
        {.name = "no cluster", .roster = "single a - abc"},
        {.name = "a spare", .roster = CLUSTER_OF_4},
        {.name = "a spare without a master",
         .roster = CLUSTER_OF_4,
         .no_master = "d",
         .ends_failover = true},
        {.name = "a successor", .roster = CLUSTER_OF_4, .no_master = "d", .has_its_address = true},
        {.name = "a successor without etcd",
         .roster = CLUSTER_OF_4,
         .no_master = "d",
         .no_etcd = "d",
         .has_its_address = true,
         .ends_failover = true},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){
            .before = row->roster, .no_master = row->no_master, .no_etcd = row->no_etcd});
        struct listed_volume volumes[] = {
            {.name = "a:3001"}, {.name = "b:3001"}, {.name = "c:3001"}, {.name = "d:3001"}};
        struct departure departure = {.roster = record.roster,
                                      .volumes = {.items = volumes, .count = ROW_COUNT(volumes)}};
        struct chosen_volume volume_of_c = {.entry = &volumes[2]};
        struct volume_choice choice = {.items = &volume_of_c, .count = 1};

        if (row->has_its_address)
            record.roster->machines[3].address[0] = 'c';
        ck_row(departure_ends_failover(&departure, &choice) == row->ends_failover);
    }
}
END_TEST

/* --- Following the roster --- */

/* Gives the machine a token that names the master t:3000, and a second disk that is missing.
 * Neither disk has the index afterwards. */
static void add_token_and_missing_disk(void)
{
    memcpy(self.token.master, "t:3000", sizeof "t:3000");
    record.disk_count = 2;
    record.disks[1] = (struct disk){.missing = "is empty"};
    home->has_index = false;
}

static void choose_master(void)
{
    role_choose_master(&self, false);
}

static void choose_master_for_retry(void)
{
    role_choose_master(&self, true);
}

START_TEST(the_roster_gives_the_role)
{
    static const struct {
        const char *name;
        const char *roster;
        bool has_joined;
        bool lacks_index_disk;
        bool no_master; /* The machine cannot run a master. */

        /* The expected results. */
        enum role role; /* It runs the sole master, a member of the cluster, or only volumes. */
        const char *masters;
    } rows[] = {
        {.name = "the first machine", .roster = NULL, .role = ROLE_SOLE, .masters = "a:3000"},
        {.name = "joined, without a roster",
         .roster = NULL,
         .role = ROLE_VOLUMES,
         .masters = "t:3000",
         .has_joined = true},
        {.name = "the founder",
         .roster = "single a - ab",
         .role = ROLE_SOLE,
         .masters = "a:3000",
         .has_joined = true},
        {.name = "forming", .roster = "forming a abc abc", .role = ROLE_SOLE, .masters = "a:3000"},
        {.name = "another is forming",
         .roster = "forming b abc abc",
         .role = ROLE_VOLUMES,
         .masters = "b:3000"},
        {.name = "a cluster",
         .roster = "cluster b bcd bac",
         .role = ROLE_MEMBER,
         .masters = "a:3000,b:3000,c:3000"},
        {.name = "dissolving",
         .roster = "dissolving a abc abc",
         .role = ROLE_MEMBER,
         .masters = "a:3000"},
        {.name = "another goes on",
         .roster = "dissolving b abc abc",
         .role = ROLE_VOLUMES,
         .masters = "b:3000"},
        {.name = "not listed",
         .roster = "cluster b bcd bc",
         .role = ROLE_VOLUMES,
         .masters = "b:3000,c:3000"},
        {.name = "its port is in use",
         .roster = CLUSTER_OF_3,
         .role = ROLE_VOLUMES,
         .masters = "b:3000,c:3000",
         .no_master = true},
        {.name = "its index disk is missing",
         .roster = CLUSTER_OF_3,
         .role = ROLE_VOLUMES,
         .masters = "b:3000,c:3000",
         .lacks_index_disk = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->roster);
        record.joined = row->has_joined;
        add_token_and_missing_disk();
        record.disks[1].has_index = row->lacks_index_disk;
        if (row->no_master)
            set_obstacle(record.roster->machines[0].no_master, true);

        choose_master();
        SCOPED_BUF masters = BUF_INIT;
        role_list_masters(&self, "", &masters);

        ck_row(role_of(&record) == row->role);
        ck_row(!strcmp(buf_text(&masters), row->masters));
        ck_row(role_cluster_log(&record) == (row->role == ROLE_MEMBER ? LOG : 0));
    }
}
END_TEST

START_TEST(a_machine_without_a_master_tries_another_master_on_a_retry)
{
    prepare(CLUSTER_OF_3);
    add_token_and_missing_disk();
    record.disks[1].has_index = true; /* The machine cannot run a master without its index. */

    choose_master();
    ck_assert_str_eq(self.master, "b:3000");
    choose_master();
    ck_assert_str_eq(self.master, "b:3000");

    choose_master_for_retry();
    ck_assert_str_eq(self.master, "c:3000");
}
END_TEST

/* ABSENCE_LEFT_OUT means that another master may have used this machine's disks, and
 * ABSENCE_OUTRANKED that the store has also continued without its index. */
START_TEST(only_a_newer_roster_of_this_store_is_followed)
{
    static const struct {
        const char *name;
        const char *before; /* The machine's roster, which has LOG and REVISION. */
        const char *stored; /* The master's roster, which has `log` and `revision`. */
        uint64_t log;
        uint64_t revision;
        bool is_other_store;
        bool is_new; /* The machine has only just joined. */
        bool needs_rebuild;

        /* The expected results. */
        enum absence absence;
        bool is_ignored;
        bool is_restored; /* The machine sends its own roster to the master. */
        bool keeps_index; /* The machine's index continues in the new log. */
    } rows[] = {
        {.name = "the next revision",
         .before = CLUSTER_OF_3,
         .stored = CLUSTER_OF_4,
         .log = LOG,
         .revision = REVISION + 1},
        {.name = "an earlier revision",
         .before = CLUSTER_OF_3,
         .stored = CLUSTER_OF_4,
         .log = LOG,
         .revision = REVISION - 1,
         .is_ignored = true},
        {.name = "an earlier log",
         .before = CLUSTER_OF_3,
         .stored = CLUSTER_OF_4,
         .log = LOG - 1,
         .revision = 9,
         .is_ignored = true},
        {.name = "another store",
         .before = CLUSTER_OF_3,
         .stored = CLUSTER_OF_4,
         .log = 9,
         .revision = 9,
         .is_other_store = true,
         .is_ignored = true},
        {.name = "a sole master's old index",
         .before = "single a - ab",
         .stored = "single a - a",
         .log = LOG,
         .revision = 1,
         .is_ignored = true,
         .is_restored = true},
        {.name = "a takeover",
         .before = CLUSTER_OF_3,
         .stored = "single b - abc",
         .log = LOG + 1,
         .revision = 1,
         .absence = ABSENCE_OUTRANKED},
        {.name = "a member's snapshot",
         .before = CLUSTER_OF_3,
         .stored = "single a - abc",
         .log = LOG + 1,
         .revision = 1,
         .absence = ABSENCE_OUTRANKED},
        {.name = "a founder's snapshot",
         .before = "single a - abc",
         .stored = CLUSTER_OF_3,
         .log = LOG + 1,
         .revision = 1,
         .absence = ABSENCE_OUTRANKED},
        {.name = "it begins to form",
         .before = "single a - abc",
         .stored = "forming a abc abc",
         .log = LOG + 1,
         .revision = 1,
         .keeps_index = true},
        {.name = "it has lost its index",
         .before = "single a - abc",
         .stored = "forming a abc abc",
         .log = LOG + 1,
         .revision = 1,
         .needs_rebuild = true},
        {.name = "another begins to form",
         .before = "single b - abc",
         .stored = "forming b abc abc",
         .log = LOG + 1,
         .revision = 1},
        {.name = "it has missed that",
         .before = "single b - abc",
         .stored = CLUSTER_OF_3,
         .log = LOG + 1,
         .revision = 1,
         .absence = ABSENCE_LEFT_OUT},
        {.name = "it is new",
         .before = "single b - abc",
         .stored = CLUSTER_OF_3,
         .log = LOG + 1,
         .revision = 1,
         .is_new = true},
        {.name = "a dissolution ends",
         .before = "dissolving b abc abc",
         .stored = "single b - abc",
         .log = LOG + 1,
         .revision = 1},
        {.name = "its seat has moved",
         .before = CLUSTER_OF_4,
         .stored = "cluster a dbc abcd",
         .log = LOG,
         .revision = 9,
         .absence = ABSENCE_LEFT_OUT},
        {.name = "it never had a seat",
         .before = "cluster a dbc abcd",
         .stored = "cluster a dbc abcde",
         .log = LOG,
         .revision = 9},
    };

    FOR_EACH (row, rows) {
        prepare(row->before);
        struct roster *stored = new_roster(row->stored);
        stored->log = row->log;
        stored->revision = row->revision;
        stored->store[0] = row->is_other_store ? '1' : '0';
        roster_format(stored, NULL, respond("GET", 200, ""));
        roster_free(stored);
        respond("?log=5&revision=1", 204, "");

        self.is_new = row->is_new;
        record.needs_rebuild = row->needs_rebuild;
        record.awaits_cluster = true;

        bool agrees_with_master = roster_client_refresh(&self);

        ck_row(agrees_with_master == (!row->is_ignored || row->is_restored));
        expect_roster(row->name, record.roster, row->is_ignored ? row->before : row->stored);
        ck_row(self.absence == row->absence);
        ck_row(self.has_met_other_store == row->is_other_store);
        ck_row(has_sent("PUT") == row->is_restored);
        ck_row(record.needs_rebuild == row->needs_rebuild);
        ck_row(record.index_log == (row->keeps_index ? row->log : LOG));
        bool has_followed_cluster = !row->is_ignored && record.roster->mode == ROSTER_CLUSTER;
        ck_row(record.awaits_cluster == !has_followed_cluster);

        /* The machine then asks all masters, which have the same roster. */
        ck_row(roster_client_ask_all(&self) == !row->is_other_store);
        ck_row(self.has_met_older_log == (row->log < LOG));
    }
}
END_TEST

START_TEST(a_first_roster_is_created_only_if_the_master_says_that_it_has_none)
{
    prepare(NULL);
    respond("GET", 503, "");
    respond("?log=0&revision=0", 204, "");
    ck_assert(!roster_client_refresh(&self));
    ck_assert(!record.roster);

    respond("GET", 404, "");
    ck_assert(roster_client_refresh(&self));
    ck_assert(record.roster->log == 1);
}
END_TEST

static sem_t has_announced;
__typeof__(announcer_update) __real_announcer_update;

/* Records the start of each URL, which is as long as "http://a:3001". */
FAKE(struct http_call *, http_call_start, struct http_client *client UNUSED,
     const struct http_call_spec *spec)
{
    buf_addf(&done.requests, "%.13s ", spec->url);
    (void)sem_post(&has_announced);
    return NULL;
}

START_TEST(the_roster_is_announced_to_the_other_and_the_former_machines)
{
    prepare(CLUSTER_OF_4);
    /* "d" becomes a former machine, and the volume of "b" moves to z:3001. */
    roster_remove(record.roster, &record.roster->machines[3]);
    ck_assert(member_volumes_add(&record.volumes, "b:3001", "z:3001", false));

    /* The fixture fakes announcer_update(). The real function starts no announcer if it must be
     * quiet. */
    bool is_quiet = true;
    __real_announcer_update(&state.announcer, &record, is_quiet);
    ck_assert_ptr_null(state.announcer);

    is_quiet = false;
    ck_assert_int_eq(sem_init(&has_announced, 0, 0), 0);
    __real_announcer_update(&state.announcer, &record, is_quiet);
    ck_assert_ptr_nonnull(state.announcer);
    ck_assert_int_eq(sem_wait(&has_announced), 0);
    announcer_free(state.announcer);
    ck_assert(has_sent("http://z:3001 http://c:3001 http://d:3001 "));
    ck_assert(!has_sent("//a:"));
}
END_TEST

/* --- Seats --- */

START_TEST(a_member_of_etcd_never_starts_without_its_data)
{
    static const struct {
        const char *name;
        const char *roster;
        /* The seat in the machine's record. `has_begun` says that etcd has written data for it. */
        struct seat seat;
        bool has_data;
        bool is_valid; /* The expected result: etcd may start with this seat. */
    } rows[] = {
        {.name = "running",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG, .address = "a:3000", .is_founding = true, .has_begun = true},
         .has_data = true,
         .is_valid = true},
        {.name = "its data is lost",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG, .address = "a:3000", .has_begun = true}},
        {.name = "about to join",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG, .address = "a:3000"},
         .is_valid = true},
        {.name = "about to found",
         .roster = "forming a abc abc",
         .seat = {.log = LOG, .address = "a:3000", .is_founding = true},
         .is_valid = true},
        {.name = "too late to found",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG, .address = "a:3000", .is_founding = true}},
        {.name = "an earlier log",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG - 1, .address = "a:3000"},
         .has_data = true},
        {.name = "another address",
         .roster = CLUSTER_OF_3,
         .seat = {.log = LOG, .address = "z:3000"},
         .has_data = true},
        {.name = "the seat has moved",
         .roster = "cluster a dbc abcd",
         .seat = {.log = LOG, .address = "a:3000"},
         .has_data = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->roster);
        record.seat = row->seat;
        if (row->has_data)
            put_file(ETCD_EVIDENCE, ""); /* This file shows that etcd's data exists. */

        ck_row(etcd_seat_is_valid(&self) == row->is_valid);
    }
}
END_TEST

/* Responds to the requests that contain `pattern` with etcd's list of members. It has a member for
 * each of the letters, and all have the same `name`. */
static void serve_members(const char *pattern, const char *letters, const char *name)
{
    struct buf *list = respond(pattern, 200, "{\"members\":[");
    for (const char *letter = letters; *letter; letter++) {
        bool is_last = letter[1] == '\0';
        buf_addf(list, "{\"ID\":\"%c\",\"name\":\"%s\",\"peerURLs\":[\"https://%c:2999\"]}%s",
                 *letter, name, *letter, is_last ? "]}" : ",");
    }
}

START_TEST(a_seat_is_replaced_only_beside_two_healthy_members)
{
    static const struct {
        const char *name;
        const char *roster;
        const char *members; /* The machines that etcd lists. */
        const char *failing; /* Requests that contain this text get 503. */
        const char *foreign; /* The etcd at this address has members with unknown names. */
        bool has_voted;      /* The machine has already had a seat in this log. */
        bool has_moved;      /* The machine's address is z:3000 now. */

        /* The expected actions. */
        bool removes; /* It tries to remove the member "d". */
        bool adds;    /* It tries to add itself. */
        bool founds;  /* It founds the cluster. */
    } rows[] = {
        {.name = "founding", .roster = "forming a abc abc", .members = "", .founds = true},
        {.name = "wiped while forming",
         .roster = "forming a abc abc",
         .members = "bc",
         .has_voted = true,
         .adds = true},
        {.name = "a predecessor",
         .roster = CLUSTER_OF_3,
         .members = "bdc",
         .removes = true,
         .adds = true},
        {.name = "four members", .roster = CLUSTER_OF_3, .members = "bcde"},
        {.name = "a seat is no member", .roster = CLUSTER_OF_3, .members = "bde"},
        {.name = "a seat has no machine", .roster = "cluster a abc ab", .members = "bdc"},
        {.name = "the roster has an old address",
         .roster = CLUSTER_OF_3,
         .members = "bdc",
         .has_moved = true},
        {.name = "b is down", .roster = CLUSTER_OF_3, .members = "bdc", .failing = "b:2998/v3/kv"},
        {.name = "c is down", .roster = CLUSTER_OF_3, .members = "bdc", .failing = "c:2998/v3/kv"},
        {.name = "b is of another store",
         .roster = CLUSTER_OF_3,
         .members = "bdc",
         .foreign = "b:2998"},
        {.name = "c is of another store",
         .roster = CLUSTER_OF_3,
         .members = "bdc",
         .foreign = "c:2998"},
        {.name = "the removal fails",
         .roster = CLUSTER_OF_3,
         .members = "bdc",
         .failing = "member/remove",
         .removes = true},
        {.name = "the addition fails",
         .roster = CLUSTER_OF_3,
         .members = "bc",
         .failing = "member/add",
         .adds = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->roster);
        const char *known_name = record.roster->seats[1];
        serve_members("/v3/", row->members, known_name);
        if (row->foreign)
            serve_members(row->foreign, row->members, "x");
        if (row->failing)
            respond(row->failing, 503, "{}");

        record.seat = (struct seat){.log = row->has_voted ? LOG : LOG - 1, .has_begun = true};
        self.own[0] = row->has_moved ? 'z' : 'a';

        bool succeeds = row->founds || (row->adds && !row->failing);
        ck_row(etcd_seat_acquire(&self) == succeeds);
        ck_row(etcd_seat_is_valid(&self) == succeeds);
        if (row->removes)
            ck_row(has_sent("remove {\"ID\":\"d\"}"));
        else
            ck_row(!has_sent("remove"));
        ck_row(has_sent("add {\"peerURLs\":[\"https://a:2999\"]}") == row->adds);
        ck_row(record.seat.is_founding == row->founds);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_sole_master_begins_a_cluster_when_three_machines_can_take_a_seat,
        a_forming_cluster_is_completed_or_given_up,
        a_spare_takes_a_seat_that_is_down_or_retired,
        a_cluster_dissolves_if_too_few_machines_remain_or_failover_is_turned_off,
        the_planner_pauses_between_attempts_to_form_a_cluster,
        a_seat_moves_only_after_an_uninterrupted_outage,
        the_founder_goes_alone_when_no_other_master_runs,
        a_machine_confirms_a_dissolution_only_if_its_master_neither_runs_nor_will_start,
        a_new_machine_succeeds_only_its_predecessor,
        removing_a_machine_warns_if_failover_ends,
        the_roster_gives_the_role,
        a_machine_without_a_master_tries_another_master_on_a_retry,
        only_a_newer_roster_of_this_store_is_followed,
        a_first_roster_is_created_only_if_the_master_says_that_it_has_none,
        the_roster_is_announced_to_the_other_and_the_former_machines,
        a_member_of_etcd_never_starts_without_its_data,
        a_seat_is_replaced_only_beside_two_healthy_members,
        NULL};
    return run_tests("tool_failover", tests);
}
