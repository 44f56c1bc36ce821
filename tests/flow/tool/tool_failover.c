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
 * machine that is up and could take a seat, but has none.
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

/* The roster is `before` until `ms` have passed, and then `after`, if that is given. */
struct plan {
    const char *name, *before, *after;
    unsigned ms;
    /* The machines that have each trouble. `down` and `lost` are states of a machine's volume, and
     * `gone` means that the volume was removed. A `joining` master has no index yet. */
    const char *down, *lost, *gone, *etcd_down, *no_etcd, *no_master, *joining;
    const char *down_after;   /* The option --down-after. */
    bool is_off, is_unset;    /* Failover is turned off, or the store is older than failover. */
    bool follows, is_unready; /* This machine's master is a follower, or is not ready. */
    bool awaits_cluster;      /* The store is new, and is only waiting for its cluster. */
};

/* Lets the machine learn the volumes from its master, and returns that master's status. */
static struct buf *arrange(const struct plan *plan)
{
    SCOPED_BUF masters = BUF_INIT, etcds = BUF_INIT;
    prepare(plan->before);
    record.roster->failover = plan->is_off     ? FAILOVER_OFF
                              : plan->is_unset ? FAILOVER_UNSET
                                               : FAILOVER_ON;
    ck_assert(roster_set_option(record.roster, SHARED_DOWN_AFTER, plan->down_after));
    struct buf *volumes =
        respond("/admin/volumes", 200, "{\"volumes\":[{\"name\":\"z:1\",\"address\":\"z:1\"}");
    for (size_t i = 0; i < record.roster->count; i++) {
        struct roster_machine *entry = &record.roster->machines[i];
        char letter = entry->id[0], read[] = "?:2998/v3/kv/range";
        const char *role = has(plan->joining, letter) ? "joining" : i ? "follower" : "writer";
        entry->no_etcd[0] = has(plan->no_etcd, letter) ? 'x' : 0;
        entry->no_master[0] = has(plan->no_master, letter) ? 'x' : 0;
        if (!has(plan->gone, letter))
            buf_addf(volumes, ",{\"name\":\"%s\",\"address\":\"%s\",\"state\":\"%s\"}",
                     entry->volumes, entry->volumes,
                     has(plan->down, letter)   ? "down"
                     : has(plan->lost, letter) ? "lost"
                                               : "up");
        buf_addf(&masters, ",{\"address\":\"%s\",\"role\":\"%s\"}", entry->address, role);
        buf_addf(&etcds, ",{\"url\":\"https://%c:2998\",\"healthy\":%s}", letter,
                 has(plan->etcd_down, letter) ? "false" : "true");
        read[0] = letter;
        respond(read, has(plan->etcd_down, letter) ? 503 : 200, "{}");
    }
    buf_adds(volumes, "]}");
    ck_assert(monitor_check(&self).has_volumes);
    for (const char *letter = plan->gone; letter && *letter; letter++) {
        char name[] = {*letter, ':', '3', '0', '0', '1', 0};
        struct member_volume *volume = member_volumes_add(&record.volumes, name, name, false);
        ck_assert(volume);
        volume->removed = true;
    }
    record.awaits_cluster = plan->awaits_cluster;
    struct buf *status = respond("/admin/status", 200, "");
    buf_addf(status, "{\"ready\":%s,\"cluster\":{\"role\":\"%s\",\"members\":[%s],\"etcd\":[%s]}}",
             plan->is_unready ? "false" : "true", plan->follows ? "follower" : "writer",
             buf_text(&masters) + 1, buf_text(&etcds) + 1);
    return status;
}

/* Advances the clock, and lets the planner decide. `text` is the master's status, or NULL if the
 * master does not respond. */
static void decide_after(unsigned ms, const struct buf *text)
{
    SCOPED_STATUS status = {0};
    ck_assert(!text || store_status_take(&status, json_parse(text->data, text->len, NULL)));
    now_ms += ms;
    planner_decide(&state.planner, &self, text ? &status : NULL, record.roster);
}

#define THREE "cluster a abc abc"
#define FOUR  "cluster a abc abcd"
#define FIVE  "cluster a abc abcde"

START_TEST(the_planner_forms_keeps_and_dissolves_a_cluster)
{
    static const struct plan rows[] = {
        {"three machines", "single a - abc", .after = "forming a abc abc"},
        {"the choice rotates, except for the founder", "single a - abcd",
         .after = "forming a acd abcd"},
        {"a founder without etcd", "single a - abcd", "forming a cdb abcd", .no_etcd = "a"},
        {"two machines", .before = "single a - ab"},
        {"not the sole master", .before = "single b - abc"},
        {"one is down", "single a - abc", .down = "c"},
        {"one lacks etcd", "single a - abc", .no_etcd = "c"},
        {"one cannot run a master", "single a - abc", .no_master = "c"},
        {"--no-failover", "single a - abc", .is_off = true},
        {"an old store", "single a - abc", .is_unset = true},
        {"the index is not ready", "single a - abc", .is_unready = true},
        {"a new store", "single a - abc", "forming a abc abc", .is_unready = true,
         .awaits_cluster = true},
        {"the sole master stays", "single a - ab", "single a - a", GONE_MS, .gone = "ab"},

        {"etcd has formed", "forming a abc abc", .after = THREE},
        {"the first member fails", "forming a abc abc", "single a - abc", FORMING_MS,
         .etcd_down = "a"},
        {"the last member fails", "forming a abc abc", "single a - abc", FORMING_MS,
         .etcd_down = "c"},
        {"a member has left", "forming a abc ab", "single a - ab", .ms = FORMING_MS},
        {"turned off meanwhile", "forming a abc abc", "single a - abc", .is_off = true},

        {"all is well", .before = FOUR},
        {"a seat is down", FOUR, "cluster a abd abcd", DOWN_AFTER_MS, .etcd_down = "c"},
        {"--down-after", FOUR, "cluster a adc abcd", 8000, .etcd_down = "b", .down_after = "8s"},
        {"a follower decides nothing", FOUR, .etcd_down = "c", .follows = true},
        {"two seats are down", FIVE, .etcd_down = "bc"},
        {"no spare", THREE, .etcd_down = "c"},
        {"the spare is down", FOUR, .etcd_down = "c", .down = "d"},
        {"a spare is lost", FIVE, "cluster a abe abcde", DOWN_AFTER_MS, .etcd_down = "c",
         .lost = "d"},
        {"a seat has no machine", "cluster a abc abd", .after = "cluster a abd abd"},
        {"a seat is retired", FOUR, "cluster a abd abd", GONE_MS, .gone = "c"},
        {"a seat that is down moves first", FOUR, "cluster a abd abcd", DOWN_AFTER_MS, .gone = "b",
         .etcd_down = "c"},
        {"the same, in the other order", FOUR, "cluster a adc abcd", DOWN_AFTER_MS, .gone = "c",
         .etcd_down = "b"},
        {"a spare is retired", FOUR, THREE, GONE_MS, .gone = "d", .no_etcd = "c"},

        {"two remain", THREE, "dissolving a abc ab", GONE_MS, .gone = "c"},
        {"two with etcd remain", FOUR, "dissolving a abc abd", GONE_MS, .gone = "c",
         .no_etcd = "d"},
        {"the founder is retired", THREE, "dissolving b abc bc", GONE_MS, .gone = "a"},
        {"turned off", "cluster b abc abc", "dissolving b abc abc", .is_off = true},
        {"the founder has no index", "cluster b abc abc", "dissolving a abc abc", .is_off = true,
         .joining = "b"},
        {"turned off while one is down", THREE, .is_off = true, .down = "c"},
        {"turned off while one is lost", FOUR, .is_off = true, .lost = "d"},
    };
    FOR_EACH (row, rows) {
        const struct buf *status = arrange(row);
        bool was_single = record.roster->mode == ROSTER_SINGLE;
        decide_after(0, status);
        /* Nothing changes a millisecond early. A row without `after` outlasts the longest wait. */
        if (row->ms || !row->after) {
            decide_after(row->after ? row->ms - 1 : DOWN_AFTER_MS, status);
            expect_roster(row->name, record.roster, row->before);
            decide_after(1, status);
        }
        expect_roster(row->name, record.roster, row->after ? row->after : row->before);
        /* Only the start of a new cluster raises the log. */
        ck_row(record.roster->log == (was_single && record.roster->mode ? LOG + 1 : LOG));
    }
}
END_TEST

START_TEST(the_planner_restarts_its_waits)
{
    /* The first attempt to form a cluster times out. */
    const struct buf *status =
        arrange(&(struct plan){.before = "forming a abc abc", .etcd_down = "c"});
    decide_after(0, status);
    ck_assert(planner_expects_cluster(&record));
    decide_after(FORMING_MS, status);
    ck_assert(strstr(record.roster->failure, "etcd on c") && !planner_expects_cluster(&record));

    /* The pause before the next attempt holds even if the master misses a check. */
    decide_after(0, NULL);
    decide_after(RETRY_MS - 1, status);
    ck_assert_int_eq(record.roster->mode, ROSTER_SINGLE);

    /* The second attempt fails too. The third finds etcd healthy, and clears the failure. */
    for (int attempt = 0; attempt < 2; attempt++) {
        decide_after(attempt ? RETRY_MS : 1, status);
        decide_after(0, status);
        ck_assert_int_eq(record.roster->mode, ROSTER_FORMING);
        respond("kv/range", attempt ? 200 : 503, "{}");
        decide_after(FORMING_MS, status);
    }
    ck_assert(record.roster->remembers_options && !record.roster->failure[0]);

    /* The wait for a seat that is down restarts if its etcd recovers, or if there is no status. */
    SCOPED_BUF healthy = BUF_INIT;
    buf_adds(&healthy, buf_text(arrange(&(struct plan){.before = FIVE})));
    status = arrange(&(struct plan){.before = FIVE, .etcd_down = "cd"});
    decide_after(0, status);
    decide_after(1, &healthy);
    decide_after(DOWN_AFTER_MS, status);
    decide_after(1, NULL);
    decide_after(DOWN_AFTER_MS, status);
    expect_roster("interrupted", record.roster, FIVE);

    /* The seat moves from "c" to "d". The etcd on "d" is down too, but its wait has only begun. */
    decide_after(DOWN_AFTER_MS, status);
    decide_after(1, status);
    expect_roster("the new seat gets its own time", record.roster, "cluster a abd abcde");
}
END_TEST

/* Runs one round of the failover checks. The master has the record's roster, and responds with
 * `status` to a change that is based on LOG and REVISION. Returns whether the master is
 * starting. */
static bool run_round(int status, bool has_volumes)
{
    roster_format(record.roster, NULL, respond("/admin/machines", 200, ""));
    respond("PUT", 409, "");
    respond("/admin/machines?log=5&revision=3", status, "");
    return failover_check(&state, &(struct observation){.has_volumes = has_volumes});
}

START_TEST(the_founder_goes_alone_when_no_other_master_runs)
{
    static const struct {
        /* `stopped` has the machines that have confirmed that their master has stopped. */
        const char *name, *roster, *stopped;
        bool follows, has_stray, is_overtaken, lacks_volumes, goes;
    } rows[] = {
        {"all have stopped", "dissolving a abc abc", "bc", .goes = true},
        {"one has not confirmed", "dissolving a abc abc", .stopped = "b"},
        {"a master is still listed", "dissolving a abc abc", "bc", .has_stray = true},
        {"it does not lead", "dissolving a abc abc", "bc", .follows = true},
        {"the roster has changed", "dissolving a abc abc", "bc", .is_overtaken = true},
        {"its volumes are outdated", "dissolving a abc abc", "bc", .lacks_volumes = true},
        {"the last machine", "dissolving a abc a", .goes = true},
        {"no dissolution", THREE, .stopped = "bc"},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){.before = row->roster});
        for (size_t i = 0; i < record.roster->count; i++)
            record.roster->machines[i].stopped = has(row->stopped, (char)('a' + i));
        buf_addf(respond("/admin/status", 200, ""),
                 "{\"ready\":true,\"cluster\":{\"role\":\"%s\",\"members\":[{\"address\":\"a:"
                 "3000\"}%s]}}",
                 row->follows ? "follower" : "writer",
                 row->has_stray ? ",{\"address\":\"d:3000\"}" : "");

        run_round(row->is_overtaken ? 409 : 204, !row->lacks_volumes);
        bool is_stored = !row->is_overtaken && !row->lacks_volumes;
        ck_row(done.is_alone == row->goes && done.is_quiet == row->follows);
        ck_row(state.is_settled == is_stored && record.roster->revision - REVISION == is_stored);
    }

    /* A machine confirms a dissolution only when its master neither runs nor will start. */
    enum { WILL_START = 1, RUNS = 2, NO_DISSOLUTION = 4 };
    for (int bits = 0; bits < 8; bits++) {
        arrange(&(struct plan){.before = bits & NO_DISSOLUTION ? THREE : "dissolving b abc abc"});
        programs.list[PROCESS_MASTER].wanted = bits & WILL_START;
        programs.list[PROCESS_MASTER].child.pid = bits & RUNS;
        run_round(204, true);
        ck_assert(record.roster->machines[0].stopped == !bits);
    }
}
END_TEST

START_TEST(a_new_machine_succeeds_only_its_predecessor)
{
    static const struct {
        const char *name, *before, *after; /* The candidate is the first machine, "d". */
        /* The roster lists "d" with the volume or the address of "a". If "a" `clashes` with "d",
         * its entry in the roster must say that it cannot run a master. */
        bool has_its_volume, has_its_address, is_gone, no_etcd, no_master, is_replaced, clashes;
    } rows[] = {
        {"unrelated", "cluster d dbc dbc", "cluster d dbc dbca", .is_gone = true},
        {"its volume", "cluster d dbc dbc", "cluster a abc bca", .has_its_volume = true},
        {"its volume, in the last seat", "cluster b bcd dbc", "cluster b bca bca",
         .has_its_volume = true},
        {"its volume, but not new", "cluster d dbc dbca", .has_its_volume = true},
        {"the sole master's volume", "single d - db", "single d - dba", .has_its_volume = true},
        {"the volume is elsewhere now", "cluster d dbc dbc", .has_its_volume = true,
         .is_replaced = true},
        {"an address in use", "cluster d dbc dbca", .has_its_address = true, .clashes = true},
        {"the founder keeps its address", "single a - da", .has_its_address = true},
        {"a released address", "cluster d dbc dbca", "cluster a abc bca", .has_its_address = true,
         .is_gone = true},
        {"the same, without etcd", "cluster d dbc dbca", .has_its_address = true, .is_gone = true,
         .no_etcd = true, .clashes = true},
        {"the same, without a master", "cluster d dbc dbca", .has_its_address = true,
         .is_gone = true, .no_master = true, .clashes = true},
        {"the same, with a seat", "cluster d dba dbca", .has_its_address = true, .is_gone = true,
         .clashes = true},
        {"the same, without a cluster", "single d - da", .has_its_address = true, .is_gone = true,
         .clashes = true},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){
            .before = row->before, .gone = row->is_gone ? "d" : "", .follows = true});
        memcpy(home->name, "a:3001", sizeof "a:3001");
        ck_row(member_volumes_add(&record.volumes, "a:3001", row->is_replaced ? "d:3001" : "a:3001",
                                  false));
        record.roster->machines[0].volumes[0] = row->has_its_volume ? 'a' : 'd';
        record.roster->machines[0].address[0] = row->has_its_address ? 'a' : 'd';
        self.no_etcd[0] = row->no_etcd ? 'x' : 0;
        self.no_master[0] = row->no_master ? 'x' : 0;

        run_round(204, true);
        expect_roster(row->name, record.roster, row->after ? row->after : row->before);
        const struct roster_machine *entry = roster_find(record.roster, record.machine);
        ck_row((entry && entry->no_master[0]) == row->clashes);
    }
}
END_TEST

/* Each row removes the volume of "c". With `has_its_address`, "d" has taken the address of "c". */
START_TEST(removing_a_machine_warns_if_failover_ends)
{
    static const struct {
        const char *name, *roster, *no_master, *no_etcd;
        bool has_its_address, ends;
    } rows[] = {
        {"three machines", THREE, .ends = true},
        {"no cluster", .roster = "single a - abc"},
        {"a spare", .roster = FOUR},
        {"a spare without a master", FOUR, "d", .ends = true},
        {"a successor", FOUR, "d", .has_its_address = true},
        {"a successor without etcd", FOUR, "d", "d", .has_its_address = true, .ends = true},
    };

    FOR_EACH (row, rows) {
        arrange(&(struct plan){
            .before = row->roster, .no_master = row->no_master, .no_etcd = row->no_etcd});
        struct listed_volume volumes[] = {
            {.name = "a:3001"}, {.name = "b:3001"}, {.name = "c:3001"}, {.name = "d:3001"}};
        struct departure departure = {.roster = record.roster,
                                      .volumes = {.items = volumes, .count = 4}};
        struct volume_choice choice = {.items = &(struct chosen_volume){.entry = &volumes[2]},
                                       .count = 1};

        if (row->has_its_address)
            record.roster->machines[3].address[0] = 'c';
        ck_row(departure_ends_failover(&departure, &choice) == row->ends);
    }
}
END_TEST

/* --- Following the roster --- */

START_TEST(the_roster_gives_the_role)
{
    static const struct {
        const char *name, *roster;
        enum role role;
        const char *masters;
        bool has_joined, lacks_home, no_master;
    } rows[] = {
        {"the first machine", NULL, ROLE_SOLE, .masters = "a:3000"},
        {"joined, without a roster", NULL, ROLE_VOLUMES, "t:3000", .has_joined = true},
        {"the founder", "single a - ab", ROLE_SOLE, "a:3000", .has_joined = true},
        {"forming", "forming a abc abc", ROLE_SOLE, .masters = "a:3000"},
        {"another is forming", "forming b abc abc", ROLE_VOLUMES, .masters = "b:3000"},
        {"a cluster", "cluster b bcd bac", ROLE_MEMBER, .masters = "a:3000,b:3000,c:3000"},
        {"dissolving", "dissolving a abc abc", ROLE_MEMBER, .masters = "a:3000"},
        {"another goes on", "dissolving b abc abc", ROLE_VOLUMES, .masters = "b:3000"},
        {"not listed", "cluster b bcd bc", ROLE_VOLUMES, .masters = "b:3000,c:3000"},
        {"its port is in use", THREE, ROLE_VOLUMES, "b:3000,c:3000", .no_master = true},
        {"its index disk is missing", THREE, ROLE_VOLUMES, "b:3000,c:3000", .lacks_home = true},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF masters = BUF_INIT;
        prepare(row->roster);
        /* The token with which the machine has joined names the master t:3000. */
        memcpy(self.token.master, "t:3000", sizeof "t:3000");
        record.joined = row->has_joined;
        record.disk_count = 2;
        record.disks[1] = (struct disk){.missing = "is empty", .has_index = row->lacks_home};
        home->has_index = false;
        if (row->no_master)
            record.roster->machines[0].no_master[0] = 'x';

        role_choose_master(&self, false);
        role_list_masters(&self, "", &masters);
        ck_row(role_of(&record) == row->role && !strcmp(buf_text(&masters), row->masters));
        ck_row(role_cluster_log(&record) == (row->role == ROLE_MEMBER ? LOG : 0));
    }

    /* The machine is as the last row left it. A retry chooses another master. */
    role_choose_master(&self, false);
    ck_assert_str_eq(self.master, "b:3000");
    role_choose_master(&self, true);
    ck_assert_str_eq(self.master, "c:3000");
}
END_TEST

/* The machine has the roster `before`, and the master has `stored`, with the row's log and
 * revision. ABSENCE_LEFT_OUT means that another master may have used this machine's disks, and
 * ABSENCE_OUTRANKED that the store has also continued without its index. With `is_restored`, the
 * machine must send its own roster to the master. */
START_TEST(only_a_newer_roster_of_this_store_is_followed)
{
    static const struct {
        const char *name, *before, *stored;
        uint64_t log, revision;
        enum absence absence;
        bool is_other, is_ignored, is_restored, keeps_index, is_new, rebuilds;
    } rows[] = {
        {"the next revision", THREE, FOUR, LOG, .revision = REVISION + 1},
        {"an earlier revision", THREE, FOUR, LOG, REVISION - 1, .is_ignored = true},
        {"an earlier log", THREE, FOUR, LOG - 1, 9, .is_ignored = true},
        {"another store", THREE, FOUR, 9, 9, .is_other = true, .is_ignored = true},
        {"a sole master's old index", "single a - ab", "single a - a", LOG, 1, .is_ignored = true,
         .is_restored = true},
        {"a takeover", THREE, "single b - abc", 6, 1, .absence = ABSENCE_OUTRANKED},
        {"a member's snapshot", THREE, "single a - abc", 6, 1, .absence = ABSENCE_OUTRANKED},
        {"a founder's snapshot", "single a - abc", THREE, 6, 1, .absence = ABSENCE_OUTRANKED},
        {"it begins to form", "single a - abc", "forming a abc abc", 6, 1, .keeps_index = true},
        {"it has lost its index", "single a - abc", "forming a abc abc", 6, 1, .rebuilds = true},
        {"another begins to form", "single b - abc", "forming b abc abc", 6, .revision = 1},
        {"it has missed that", "single b - abc", THREE, 6, 1, .absence = ABSENCE_LEFT_OUT},
        {"it is new", "single b - abc", THREE, 6, 1, .is_new = true},
        {"a dissolution ends", "dissolving b abc abc", "single b - abc", 6, .revision = 1},
        {"its seat has moved", FOUR, "cluster a dbc abcd", LOG, 9, .absence = ABSENCE_LEFT_OUT},
        {"it never had a seat", "cluster a dbc abcd", "cluster a dbc abcde", LOG, .revision = 9},
    };

    FOR_EACH (row, rows) {
        prepare(row->before);
        struct roster *stored = new_roster(row->stored);
        stored->log = row->log;
        stored->revision = row->revision;
        stored->store[0] = row->is_other ? '1' : '0';
        roster_format(stored, NULL, respond("GET", 200, ""));
        roster_free(stored);
        respond("?log=5&revision=1", 204, "");

        self.is_new = row->is_new;
        record.needs_rebuild = row->rebuilds;
        record.awaits_cluster = true;

        ck_row(roster_client_refresh(&self) == (!row->is_ignored || row->is_restored));
        expect_roster(row->name, record.roster, row->is_ignored ? row->before : row->stored);
        ck_row(self.absence == row->absence && self.has_met_other_store == row->is_other);
        ck_row(has_sent("PUT") == row->is_restored && record.needs_rebuild == row->rebuilds);
        ck_row(record.index_log == (row->keeps_index ? row->log : LOG));
        ck_row(record.awaits_cluster == (row->is_ignored || record.roster->mode != ROSTER_CLUSTER));
        ck_row(roster_client_ask_all(&self) == !row->is_other);
        ck_row(self.has_met_older_log == (row->log < LOG));
    }

    prepare(NULL); /* A store's first roster needs the master's word that it has none. */
    respond("GET", 503, "");
    respond("?log=0&revision=0", 204, "");
    ck_assert(!roster_client_refresh(&self) && !record.roster);
    respond("GET", 404, "");
    ck_assert(roster_client_refresh(&self) && record.roster->log == 1);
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
    prepare(FOUR);
    /* "d" becomes a former machine, and the volume of "b" moves to z:3001. */
    roster_remove(record.roster, &record.roster->machines[3]);
    ck_assert(member_volumes_add(&record.volumes, "b:3001", "z:3001", false));

    /* The fixture fakes this function. With `is_quiet`, the real one starts no announcer. */
    __real_announcer_update(&state.announcer, &record, true);
    ck_assert(!state.announcer && !sem_init(&has_announced, 0, 0));
    __real_announcer_update(&state.announcer, &record, false);
    ck_assert(state.announcer && !sem_wait(&has_announced));
    announcer_free(state.announcer);
    ck_assert(has_sent("http://z:3001 http://c:3001 http://d:3001 ") && !has_sent("//a:"));
}
END_TEST

/* --- Seats --- */

START_TEST(a_member_of_etcd_never_starts_without_its_data)
{
    static const struct {
        const char *name, *roster;
        /* The seat in the machine's record. `has_begun` says that etcd has written data for it. */
        struct seat seat;
        bool has_data, is_valid;
    } rows[] = {
        {"running", THREE, {LOG, "a:3000", .is_founding = true, .has_begun = true}, true, true},
        {"its data is lost", THREE, .seat = {LOG, "a:3000", .has_begun = true}},
        {"about to join", THREE, {LOG, .address = "a:3000"}, .is_valid = true},
        {"about to found",
         "forming a abc abc",
         {LOG, "a:3000", .is_founding = true},
         .is_valid = true},
        {"too late to found", THREE, .seat = {LOG, "a:3000", .is_founding = true}},
        {"an earlier log", THREE, {LOG - 1, .address = "a:3000"}, .has_data = true},
        {"another address", THREE, {LOG, .address = "z:3000"}, .has_data = true},
        {"the seat has moved", "cluster a dbc abcd", {LOG, .address = "a:3000"}, .has_data = true},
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

START_TEST(a_seat_is_replaced_only_beside_two_healthy_members)
{
    static const struct {
        /* etcd lists `members`. Requests that contain `failing` get 503, and the etcd at `foreign`
         * has members with unknown names. */
        const char *name, *roster, *members, *failing, *foreign;
        /* With `has_voted`, the machine has already had a seat in this log. The last three are the
         * expected actions: it removes the member "d", adds itself, or founds the cluster. */
        bool has_voted, has_moved, removes, adds, founds;
    } rows[] = {
        {"founding", "forming a abc abc", "", .founds = true},
        {"wiped while forming", "forming a abc abc", "bc", .has_voted = true, .adds = true},
        {"a predecessor", THREE, "bdc", .removes = true, .adds = true},
        {"four members", THREE, .members = "bcde"},
        {"a seat is no member", THREE, .members = "bde"},
        {"a seat has no machine", "cluster a abc ab", .members = "bdc"},
        {"the roster has an old address", THREE, "bdc", .has_moved = true},
        {"b is down", THREE, "bdc", .failing = "b:2998/v3/kv"},
        {"c is down", THREE, "bdc", .failing = "c:2998/v3/kv"},
        {"b is of another store", THREE, "bdc", .foreign = "b:2998"},
        {"c is of another store", THREE, "bdc", .foreign = "c:2998"},
        {"the removal fails", THREE, "bdc", "member/remove", .removes = true},
        {"the addition fails", THREE, "bc", "member/add", .adds = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->roster);
        for (int is_foreign = 0; is_foreign <= !!row->foreign; is_foreign++) {
            struct buf *list = respond(is_foreign ? row->foreign : "/v3/", 200, "{\"members\":[");
            for (const char *at = row->members; *at; at++)
                buf_addf(list,
                         "{\"ID\":\"%c\",\"name\":\"%s\",\"peerURLs\":[\"https://%c:2999\"]}%s",
                         *at, is_foreign ? "x" : record.roster->seats[1], *at, at[1] ? "," : "]}");
        }
        if (row->failing)
            respond(row->failing, 503, "{}");

        record.seat = (struct seat){.log = row->has_voted ? LOG : LOG - 1, .has_begun = true};
        self.own[0] = row->has_moved ? 'z' : 'a';

        bool succeeds = row->founds || (row->adds && !row->failing);
        ck_row(etcd_seat_acquire(&self) == succeeds && etcd_seat_is_valid(&self) == succeeds);
        ck_row(row->removes ? has_sent("remove {\"ID\":\"d\"}") : !has_sent("remove"));
        ck_row(has_sent("add {\"peerURLs\":[\"https://a:2999\"]}") == row->adds);
        ck_row(record.seat.is_founding == row->founds);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_planner_forms_keeps_and_dissolves_a_cluster,
                                  the_planner_restarts_its_waits,
                                  the_founder_goes_alone_when_no_other_master_runs,
                                  a_new_machine_succeeds_only_its_predecessor,
                                  removing_a_machine_warns_if_failover_ends,
                                  the_roster_gives_the_role,
                                  only_a_newer_roster_of_this_store_is_followed,
                                  the_roster_is_announced_to_the_other_and_the_former_machines,
                                  a_member_of_etcd_never_starts_without_its_data,
                                  a_seat_is_replaced_only_beside_two_healthy_members,
                                  NULL};
    return run_tests("failover", tests);
}
