/*
 * What `larder server` does when a cluster dissolves, and when a machine is replaced or removed.
 *
 * arrange() resets the machine, and sets up the store that a `struct plan` describes.
 *
 * The code runs on the machine "a". The roster lists the store's machines, and is written as "MODE
 * FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single a - ab". The founder runs the sole
 * master, or has begun the cluster. A seat is a place among the three members of etcd.
 * failover_fixture.h describes the machine's state and the helpers.
 */
#include "tests/flow/tool/failover_fixture.h"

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

TEST(the_founder_goes_alone_when_no_other_master_runs)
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

TEST(a_machine_confirms_a_dissolution_only_if_its_master_neither_runs_nor_will_start)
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

/* To succeed a machine is to take its place in the roster. "a" is the new machine, and "d", the
 * roster's first machine, may be its predecessor. */
TEST(a_new_machine_succeeds_only_its_predecessor)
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

/* Each row removes the volume of "c". With `has_its_address`, "d" has taken the address of "c". */
TEST(removing_a_machine_warns_if_failover_ends)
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

int main(void)
{
    return run_tests_on_a_machine();
}
