/*
 * How a master joins a cluster: whether its index belongs to the log, how it catches up, and how it
 * compares its release and options with those of the other masters.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, and `server` and `fake_etcd` are etcd. prepare() resets them, so that the index and the
 * log end at the change HEAD (100). elapse() runs the threads for some milliseconds.
 * cluster_fixture.h describes the keys of etcd and the other helpers.
 */
#include "common/base/version.h"
#include "tests/flow/master/cluster_fixture.h"

/* The log belongs to the store "ours". Its only entry has the changes 91 to 100, from term 1, and
 * `mark` is the first change and the hash (here, the term) of the index's last entry.
 * `is_managed` sets --cluster-maintain. Member 0 of etcd is on this machine, and member 1 is
 * elsewhere. */
TEST(an_index_must_belong_to_the_log)
{
    static const struct {
        const char *name;
        enum follower_state state; /* FOLLOWER_ATTACHING means that it must try again. */
        struct index db;
        bool began_blank; /* The store's first index was empty when it created the log. */
        bool is_managed;
        size_t member;
    } rows[] = {
        {.name = "at the head", .state = FOLLOWER_ACTIVE, .db = {.id = "ours", .recorded = HEAD}},
        {.name = "ahead of the log",
         .state = FOLLOWER_REFUSED,
         .db = {.id = "ours", .recorded = HEAD + 1}},
        {.name = "another store", .state = FOLLOWER_REFUSED, .db.id = "other", .began_blank = true},
        {.name = "used alone",
         .state = FOLLOWER_REFUSED,
         .db = {.id = "ours", .has_left_log = true}},
        {.name = "empty", .state = FOLLOWER_EMPTY, .db = {.id = "new", .is_blank = true}},
        {.name = "empty, like the store at first",
         .state = FOLLOWER_ACTIVE,
         .db = {.id = "new", .is_blank = true},
         .began_blank = true},
        {.name = "empty, and of this store",
         .state = FOLLOWER_ACTIVE,
         .db = {.id = "ours", .is_blank = true}},
        {.name = "the same last entry",
         .state = FOLLOWER_ACTIVE,
         .db = {.id = "ours", .mark = {.first = 91, .hash = 1}}},
        {.name = "another last entry",
         .state = FOLLOWER_REFUSED,
         .db = {.id = "ours", .mark = {.first = 91, .hash = 2}}},
        {.name = "no entry begins there",
         .state = FOLLOWER_REFUSED,
         .db = {.id = "ours", .mark = {.first = 92, .hash = 1}}},
        {.name = "its last entry was trimmed",
         .state = FOLLOWER_ACTIVE,
         .db = {.id = "ours", .mark = {.first = 90, .hash = 2}}},
        {.name = "another store in its own etcd",
         .state = FOLLOWER_REFUSED,
         .db.id = "other",
         .is_managed = true},
        {.name = "another store elsewhere",
         .state = FOLLOWER_ATTACHING,
         .db.id = "other",
         .is_managed = true,
         .member = 1},
        {.name = "this store elsewhere",
         .state = FOLLOWER_ACTIVE,
         .db.id = "ours",
         .is_managed = true,
         .member = 1},
        {.name = "a new index, elsewhere",
         .state = FOLLOWER_EMPTY,
         .db = {.id = "new", .is_blank = true, .has_left_log = true},
         .is_managed = true,
         .member = 1},
        {.name = "the operator's etcd", .state = FOLLOWER_REFUSED, .db.id = "other", .member = 1},
    };

    FOR_EACH (row, rows) {
        enum follower_state state = FOLLOWER_ATTACHING;
        prepare();
        put_entry(91, HEAD);
        if (row->began_blank)
            put("/store", "{\"id\":\"ours\",\"born\":5,\"blank\":true}", NO_LEASE);
        db = row->db;
        options.cluster_maintain = row->is_managed;
        etcd_select(node->etcd, row->member);

        enum status st = follower_attach(node, node->etcd, &state);

        bool must_try_again = row->state == FOLLOWER_ATTACHING;
        ck_row(state == row->state);
        ck_row((st != ST_OK) == must_try_again);
        if (must_try_again)
            ck_row(etcd_selected(node->etcd) == 0); /* It returns to its own member. */
        else
            ck_row(node->head == HEAD);
        ck_row(server.is_pinned == (row->is_managed && !must_try_again));

        /* An empty index adopts the time at which the store was created. */
        bool adopts = row->began_blank && db.is_blank;
        ck_row(db.born_ms == (adopts ? 5 : 0));
    }
}

TEST(a_master_refuses_to_start_with_the_index_of_another_store)
{
    prepare();
    put_entry(91, HEAD);
    db = (struct index){.id = "other"};
    etcd_select(node->etcd, 1);
    self.self_check = self_check_start(&self);

    enum status st = cluster_start(node, 1);

    ck_assert_int_eq(st, ST_FOREIGN);
}

static void create_another_log(void)
{
    put("/store", "{\"id\":\"other\"}", NO_LEASE);
    put("/head", "7", NO_LEASE);
}

TEST(only_the_first_master_creates_the_log)
{
    static const struct {
        const char *name;
        const char *store; /* A part of the expected value of /store. */
        const char *head;  /* The expected value of /head. */
        enum fake_fault fault;
        enum follower_state state;
        bool is_blank, joins;
    } rows[] = {
        {.name = "first",
         .store = "{\"id\":\"ours\",\"base\":100,\"born\":0}",
         .head = "100",
         .state = FOLLOWER_ACTIVE},
        {.name = "empty",
         .store = "\"blank\":true",
         .head = "100",
         .state = FOLLOWER_ACTIVE,
         .is_blank = true},
        {.name = "lost response",
         .store = "ours",
         .head = "100",
         .fault = FAULT_DONE,
         .state = FOLLOWER_ACTIVE},
        /* Another master runs create_another_log() just before this master's write. */
        {.name = "second",
         .store = "other",
         .head = "7",
         .fault = FAULT_USURPED,
         .state = FOLLOWER_REFUSED},
        {.name = "--cluster-join", .store = "", .head = "", .joins = true},
    };

    FOR_EACH (row, rows) {
        enum follower_state state = FOLLOWER_ATTACHING;
        prepare();
        fake_etcd_clear();
        fake_etcd.writes = row->fault;
        fake_etcd.usurp = create_another_log;
        db.has_left_log = true;
        options.cluster_maintain = true;
        db.is_blank = row->is_blank;
        options.cluster_join = row->joins;

        enum status st = follower_attach(node, node->etcd, &state);

        /* A master with --cluster-join creates no log, and waits for an index instead. */
        ck_row((st != ST_OK) == row->joins);
        ck_row(state == row->state);
        ck_row(strstr(value_of("/store"), row->store));
        ck_row(!strcmp(value_of("/head"), row->head));
        ck_row(cluster_awaits_index(node) == row->joins);
        ck_row(db.has_left_log == row->joins);
        ck_row(server.is_pinned == !row->joins);
    }
}

TEST(a_follower_that_misses_entries_loads_a_checkpoint)
{
    static const struct {
        const char *name;
        enum follower_state state; /* The expected state. */
        uint64_t sequence;         /* The expected last change of the index. */
        uint64_t first;      /* The log has the changes from this one to 102, or none if it is 0. */
        uint64_t checkpoint; /* The other masters offer a checkpoint at this change, if any. */
        bool is_blank;
    } rows[] = {
        {.name = "no gap", .state = FOLLOWER_ACTIVE, .sequence = 102, .first = 101},
        {.name = "a gap",
         .state = FOLLOWER_ACTIVE,
         .sequence = 102,
         .first = 102,
         .checkpoint = 101},
        {.name = "no entry is left", .state = FOLLOWER_ACTIVE, .sequence = 102, .checkpoint = 102},
        {.name = "an older checkpoint",
         .state = FOLLOWER_JOINING,
         .sequence = HEAD,
         .checkpoint = 99},
        {.name = "no checkpoint", .state = FOLLOWER_EMPTY, .sequence = HEAD, .is_blank = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        put("/members/b:1", "{\"role\":\"writer\"}", OTHER_LEASE);
        put("/members/c:1", FOLLOWS(""), OTHER_LEASE);
        put("/members/d:1", "{\"role\":\"joining\"}", OTHER_LEASE);
        start_as_follower();

        db.is_blank = row->is_blank;
        others.checkpoint = row->checkpoint;
        put("/head", "102", NO_LEASE);
        if (row->first)
            put_entry(row->first, 102);
        poll_now();

        bool is_active = row->state == FOLLOWER_ACTIVE;
        ck_row(node->state == row->state);
        ck_row(db.sequence == row->sequence);
        ck_row(node->caught_up == is_active);
        ck_row(cluster_ready(node) == (is_active ? ST_OK : ST_LAGGING));
        ck_row(follower_role(node) == (is_active ? CLUSTER_ROLE_FOLLOWER : CLUSTER_ROLE_JOINING));
        ck_row(cluster_awaits_index(node) == row->is_blank);
        ck_row(!cluster_is_behind(node));

        /* If there is a gap, the master asks the follower "c" for a checkpoint before the leader
         * "b", and never asks "d", which is joining. */
        bool has_gap = row->first != HEAD + 1;
        ck_row(!strcmp(others.sources, has_gap ? "http://c:1 http://b:1 " : ""));

        /* Only a checkpoint that is newer than the index is loaded, with its list of volumes. */
        bool has_loaded_checkpoint = row->checkpoint > HEAD;
        ck_row(db.volumes_set == (has_loaded_checkpoint ? 1 : 0));

        bool has_applied_entries = row->first != 0;
        ck_row((node->unsynced_bytes > 0) == has_applied_entries);

        /* A master that has not caught up is never ready. */
        node->caught_up = false;
        ck_row(cluster_ready(node) == ST_LAGGING);
    }
}

/* The positions that each release writes, after it has synced the change 1. */
#define POSITION_1_5 "1 versions leases skips deposits fragments conditions if-match client-keys"
#define POSITION_1_7 POSITION_1_5 " caller-arns"
#define POSITION_1_8 POSITION_1_7 " release=1.8.0"
#define POSITION_NOW "1 release=" LARDER_VERSION
#define RUNNING      "{\"role\":\"follower\"}"

TEST(the_worst_release_is_unknown_until_etcd_has_been_read)
{
    char address[CLUSTER_ADDRESS_MAX];
    prepare();

    ck_assert_int_eq(cluster_worst_release(node, address), RELEASE_UNKNOWN);
}

TEST(only_a_running_master_is_called_old)
{
    static const struct {
        const char *name, *position;
        bool is_running;
        enum release worst;
    } rows[] = {
        {"0.1.0", "1", true, RELEASE_REFUSED},
        {"1.5.0", POSITION_1_5, true, RELEASE_REFUSED},
        {"1.5.0, offline", POSITION_1_5, false, RELEASE_UNKNOWN},
        {"1.7.0", POSITION_1_7, true, RELEASE_REFUSED},
        {"1.8.0", POSITION_1_8, true, RELEASE_BEHIND},
        {"1.8.0, offline", POSITION_1_8, false, RELEASE_UNKNOWN},
        {"this release", POSITION_NOW, true, RELEASE_CURRENT},
        {"this release, offline", POSITION_NOW, false, RELEASE_CURRENT},
        {"a later release", "1 release=99.0.0", true, RELEASE_CURRENT},
    };

    FOR_EACH (row, rows) {
        char address[CLUSTER_ADDRESS_MAX];
        prepare();
        start_as_follower();

        put("/positions/c:1", row->position, NO_LEASE);
        if (row->is_running)
            put("/members/c:1", RUNNING, OTHER_LEASE);
        elapse(2000);

        ck_row(cluster_worst_release(node, address) == row->worst);
        ck_row(!strcmp(address, row->worst == RELEASE_CURRENT ? "" : "c:1"));
    }
}

TEST(a_master_writes_nothing_until_a_master_of_a_refused_release_has_stopped)
{
    prepare();
    put("/positions/b:1", POSITION_1_5, NO_LEASE);
    put("/members/b:1", RUNNING, OTHER_LEASE);

    start();
    elapse(10000);
    ck_assert_ptr_nonnull(strstr(cluster_why_no_index(node), RELEASE_UPGRADE_STEP));
    ck_assert(!etcd_has("/positions/a:1"));
    ck_assert(!etcd_has("/members/a:1"));
    ck_assert(!etcd_has("/writer"));

    /* The position of the stopped master remains, and is no obstacle. */
    end_lease(OTHER_LEASE);
    elapse(10000);
    ck_assert(etcd_has("/positions/b:1"));
    ck_assert_ptr_null(cluster_why_no_index(node));
    ck_assert(cluster_may_write(node));
}

TEST(a_leader_of_a_refused_release_that_starts_later_gets_no_requests)
{
    char leader[CLUSTER_ADDRESS_MAX];
    prepare();
    start_as_follower();
    ck_assert(cluster_leader(node, leader));

    put("/positions/b:1", POSITION_1_5, NO_LEASE);
    put("/members/b:1", RUNNING, OTHER_LEASE);
    elapse(2000);

    ck_assert(!cluster_leader(node, leader));
}

TEST(a_master_runs_beside_the_previous_release_and_announces_what_that_needs)
{
    prepare();
    put("/positions/b:1", POSITION_1_8, NO_LEASE);
    put("/members/b:1", RUNNING, OTHER_LEASE);

    start_as_follower();
    elapse(2000);

    ck_assert_ptr_null(cluster_why_no_index(node));
    ck_assert_str_eq(strchr(value_of("/positions/a:1"), ' '), strchr(POSITION_NOW, ' '));
}

TEST(a_master_restores_its_position_and_forgets_those_that_were_dropped)
{
    char address[CLUSTER_ADDRESS_MAX];
    prepare();
    start_as_follower();
    put("/positions/b:1", POSITION_NOW, NO_LEASE);
    put("/positions/d:1", POSITION_NOW, NO_LEASE);
    elapse(2000);

    remove_key(fake_key_find("/positions/a:1"));
    remove_key(fake_key_find("/positions/b:1"));
    elapse(3000);

    /* Only two masters are still known: this one and "d:1". */
    ck_assert(etcd_has("/positions/a:1"));
    ck_assert(node->rank == 1);
    ck_assert(cluster_known_master(node, 1, address));
    ck_assert(!cluster_known_master(node, 2, address));
}

TEST(options_that_differ_for_ten_seconds_are_reported)
{
    char text[CLUSTER_DIFFERENCE_MAX];
    prepare();
    options.s3_domain = "d";
    start_as_follower();

    /* A difference is not reported during the first ten seconds. */
    put("/members/b:1", FOLLOWS(",\"options\":\"--min-replicas=3\""), OTHER_LEASE);
    put("/members/c:1", FOLLOWS(""), OTHER_LEASE);
    elapse(10000);
    ck_assert(!cluster_options_differ(node, text));

    /* The report then names each option, and ignores masters that agree or publish no options. */
    put("/members/d:1", value_of("/members/a:1"), OTHER_LEASE);
    elapse(2000);
    ck_assert(cluster_options_differ(node, text));
    ck_assert_str_eq(text, "b:1 runs with --min-replicas=3, but a:1 with --min-replicas=2; "
                           "a:1 runs with --s3-domain=d, but b:1 without it");
}

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
