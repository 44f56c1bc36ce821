/*
 * How a machine of `larder server` follows the roster, and which role and seat it derives from it.
 *
 * The code runs on the machine "a". The roster lists the store's machines, and is written as "MODE
 * FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single a - ab". The founder runs the sole
 * master, or has begun the cluster. A seat is a place among the three members of etcd.
 * failover_fixture.h describes the machine's state and the helpers.
 */
#include "tests/flow/tool/failover_fixture.h"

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

TEST(the_roster_gives_the_role)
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
        SCOPED_BUF masters = {};
        role_list_masters(&self, "", &masters);

        ck_row(role_of(&record) == row->role);
        ck_row(!strcmp(buf_text(&masters), row->masters));
        ck_row(role_cluster_log(&record) == (row->role == ROLE_MEMBER ? LOG : 0));
    }
}

TEST(a_machine_without_a_master_tries_another_master_on_a_retry)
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

/* ABSENCE_LEFT_OUT means that another master may have used this machine's disks, and
 * ABSENCE_OUTRANKED that the store has also continued without its index. */
TEST(only_a_newer_roster_of_this_store_is_followed)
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

TEST(a_first_roster_is_created_only_if_the_master_says_that_it_has_none)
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

TEST(the_roster_is_announced_to_the_other_and_the_former_machines)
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

TEST(a_member_of_etcd_never_starts_without_its_data)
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
            put_etcd_data();

        ck_row(etcd_seat_is_valid(&self) == row->is_valid);
    }
}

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

TEST(a_seat_is_replaced_only_beside_two_healthy_members)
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

int main(void)
{
    return run_tests_on_a_machine();
}
