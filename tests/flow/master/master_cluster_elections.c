/*
 * When a master of a cluster becomes the leader, and how long its term and its leases last.
 *
 * A term is one period of leadership, and `db.term` is 0 unless this master has one. A read lease
 * lets the leader serve reads without asking etcd, for 250 ms after it sent a successful poll or
 * append. A leader is parked if its term has ended while etcd is full: it keeps the leader key, but
 * refuses writes.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, and `server` and `fake_etcd` are etcd. prepare() resets them, so that the index and the
 * log end at the change HEAD (100). elapse() runs the threads for some milliseconds.
 * cluster_fixture.h describes the keys of etcd and the other helpers.
 */
#include "tests/flow/master/cluster_fixture.h"

TEST(a_master_is_ready_once_it_has_started_as_a_follower)
{
    prepare();
    ck_assert(cluster_is_starting(node));
    ck_assert_int_eq(cluster_ready(node), ST_LAGGING);

    start_as_follower();

    char leader[CLUSTER_ADDRESS_MAX];
    ck_assert(cluster_leader(node, leader));
    ck_assert_str_eq(leader, "b:1");
    ck_assert_int_eq(cluster_ready(node), ST_OK);
    ck_assert_uint_eq(node->read_lease_until_ms, 0);
    ck_assert(!cluster_is_starting(node));
}

/* Starts as a follower, ends the leader's lease, and wins the election. */
static void win_an_election(void)
{
    prepare();
    start_as_follower();
    end_lease(OTHER_LEASE);
    poll_now();
    ck_assert_str_eq(value_of("/writer"), "a:1");
}

static void take_over_as_leader(void)
{
    win_an_election();
    elapse(TERM_DELAY_MS);
    ck_assert(has_term());
}

TEST(a_term_begins_after_the_read_lease_of_the_predecessor)
{
    win_an_election();

    elapse(TERM_DELAY_MS - 1);
    char leader[CLUSTER_ADDRESS_MAX];
    ck_assert(!has_term());
    ck_assert(!cluster_leader(node, leader));
    ck_assert_int_eq(cluster_ready(node), ST_NOT_LEADER);

    /* The term's number is the revision at which etcd created the leader key. */
    elapse(1);
    ck_assert_int_eq((int64_t)cluster_term(node), fake_key_find("/writer")->created);
    ck_assert(node->slots.term_head == HEAD);
    ck_assert(node->proposed == HEAD);
    ck_assert(cluster_has_epoch(node));
}

TEST(writes_on_the_leader_wait_while_its_index_lacks_an_epoch)
{
    take_over_as_leader();

    db.lacks_epoch = true;

    ck_assert(!cluster_has_epoch(node));
    ck_assert(!handover_may_skip(node));
}

TEST(an_idle_leader_keeps_its_term_without_writing_to_etcd)
{
    take_over_as_leader();
    db.lacks_epoch = true; /* A missing epoch must not end the term either. */
    elapse(2000);          /* The new leader publishes its status. */
    int64_t revision = fake_etcd.revision;

    elapse(12000);

    ck_assert_int_eq(fake_etcd.revision, revision);
    ck_assert(cluster_may_write(node));
    ck_assert_uint_eq(db.claims, 1);    /* It has claimed the volumes only once. */
    ck_assert_int_eq(server.grants, 1); /* It still has its first lease. */
}

TEST(a_stop_removes_the_leader_key_and_the_member_key_but_keeps_the_position)
{
    take_over_as_leader();
    elapse(14000);
    ck_assert(etcd_has("/members/a:1"));

    cluster_stop(node);

    ck_assert(!has_term());
    ck_assert(!etcd_has("/writer"));
    ck_assert(!etcd_has("/members/a:1"));
    ck_assert(etcd_has("/positions/a:1"));
}

static void let_b_take_the_leader_key_first(const struct etcd *etcd)
{
    if (etcd == node->etcds[ELECTION] && !fake_key_find("/writer"))
        put("/writer", "b:1", OTHER_LEASE);
}

TEST(only_a_master_with_the_complete_log_leads)
{
    static const struct {
        const char *name;
        const char *leader_before, *leader_after; /* The value of the leader key. */
        enum follower_state state;
        enum fake_fault writes; /* With FAULT_DONE, a write succeeds, but its response is lost. */
        bool lags;              /* The index lacks the last change of the log. */
        bool lags_later;        /* The log grows after the election, but before the term begins. */
        bool loses_race;
        bool leads; /* The master is expected to begin a term. */
    } rows[] = {
        {.name = "complete", .state = FOLLOWER_ACTIVE, .leader_after = "a:1", .leads = true},
        {.name = "lost response",
         .state = FOLLOWER_ACTIVE,
         .writes = FAULT_DONE,
         .leader_after = "a:1",
         .leads = true},
        {.name = "one change behind", .state = FOLLOWER_ACTIVE, .lags = true, .leader_after = ""},
        {.name = "behind after winning",
         .state = FOLLOWER_ACTIVE,
         .lags_later = true,
         .leader_after = "a:1"},
        {.name = "not attached", .state = FOLLOWER_ATTACHING, .leader_after = ""},
        {.name = "joining", .state = FOLLOWER_JOINING, .leader_after = ""},
        {.name = "empty", .state = FOLLOWER_EMPTY, .leader_after = ""},
        {.name = "refused", .state = FOLLOWER_REFUSED, .leader_after = ""},
        {.name = "key of its last run",
         .state = FOLLOWER_ACTIVE,
         .leader_before = "a:1",
         .leader_after = "a:1"},
        {.name = "another is faster",
         .state = FOLLOWER_ACTIVE,
         .loses_race = true,
         .leader_after = "b:1"},
    };

    FOR_EACH (row, rows) {
        prepare();
        start();
        freeze(FOLLOWER);
        node->state = row->state;
        db.sequence = row->lags ? HEAD - 1 : HEAD;
        fake_etcd.writes = row->writes;
        fake_etcd.responding = row->loses_race ? let_b_take_the_leader_key_first : NULL;
        if (row->leader_before)
            put("/writer", row->leader_before, OTHER_LEASE);

        elapse(100);
        if (row->lags_later)
            put_entry(HEAD + 1, HEAD + 1);
        elapse(500);

        ck_row(!strcmp(value_of("/writer"), row->leader_after));
        ck_row(has_term() == row->leads);
    }
}

TEST(the_lease_is_rounded_up_to_seconds_and_counts_from_the_request)
{
    prepare();
    options.session_ttl_ms = 2001;
    start();
    server.delay_ms = ETCD_DELAY_MS;
    uint64_t requested_ms = fake_now;

    elapse(ETCD_DELAY_MS);

    ck_assert_int_eq(server.ttl_s, 3);
    ck_assert_uint_eq(node->lease_until_ms, requested_ms + LEASE_MS);
}

/* Starts a leader that sends a keepalive, and then a poll ETCD_DELAY_MS later. Nothing renews its
 * leases afterwards. Returns the time at which the keepalive was sent. */
static uint64_t start_leader_and_renew_its_leases_once(void)
{
    prepare();
    start_as_leader();
    elapse(450); /* A keepalive is now due. */
    server.delay_ms = ETCD_DELAY_MS;
    uint64_t keepalive_sent_ms = fake_now;
    node->read_lease_wanted = true;
    poll_now();
    elapse(3 * (uint64_t)ETCD_DELAY_MS);
    freeze(ELECTION);
    return keepalive_sent_ms;
}

TEST(a_read_lease_counts_from_the_sending_of_the_poll)
{
    uint64_t poll_sent_ms = start_leader_and_renew_its_leases_once() + ETCD_DELAY_MS;

    fake_now = poll_sent_ms + READ_LEASE_MS - 1;
    ck_assert(election_has_read_lease(node));
    ck_assert(handover_may_skip(node));

    fake_now++;
    ck_assert(!election_has_read_lease(node));
    ck_assert(!handover_may_skip(node));
}

TEST(neither_a_read_lease_nor_parking_outlasts_the_lease_in_etcd)
{
    uint64_t keepalive_sent_ms = start_leader_and_renew_its_leases_once();
    fake_now = keepalive_sent_ms + LEASE_MS - 1;
    ck_assert(cluster_may_write(node));
    election_extend_read_lease(node, clock_boot_ms());

    fake_now++;
    ck_assert(!cluster_may_write(node));
    ck_assert(!cluster_has_epoch(node));
    ck_assert(!election_has_read_lease(node));

    node->parked = true;
    ck_assert(!election_is_parked(node));
}

/* The member that leads etcd renews leases without a quorum, so only a keepalive through another
 * member may briefly count as a poll. This master uses member 0 of etcd. */
TEST(a_keepalive_gives_no_read_lease_and_proves_no_quorum)
{
    static const struct {
        const char *name;
        size_t etcd_leader;
        bool counts_as_poll;
    } rows[] = {
        {.name = "through the leader of etcd", .etcd_leader = 0, .counts_as_poll = false},
        {.name = "through another member", .etcd_leader = 1, .counts_as_poll = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        options.cluster.count = MEMBERS;
        server.leader = row->etcd_leader;
        start_as_leader();
        elapse(2000);
        poll_now();
        uint64_t last_poll_ms = fake_now;
        uint64_t read_lease_until_ms = node->read_lease_until_ms;

        /* Polls fail from now on, but keepalives still succeed. */
        fake_etcd.reads = FAULT_AWAY;
        elapse(5000);

        ck_row(node->read_lease_until_ms == read_lease_until_ms);
        ck_row(!cluster_reaches_etcd(node));
        bool has_counted_as_poll = node->polled_ms > last_poll_ms;
        ck_row(has_counted_as_poll == row->counts_as_poll);
    }
}

/* A poll is valid for three seconds, and for longer while the link to etcd is congested. */
TEST(a_leader_that_was_last_seen_long_ago_is_unknown)
{
    char leader[CLUSTER_ADDRESS_MAX];
    prepare();
    start_as_follower();

    const uint64_t poll_valid_ms = 3000;
    fake_now = node->polled_ms + poll_valid_ms - 1;
    ck_assert(cluster_leader(node, leader));
    fake_now++;
    ck_assert(!cluster_leader(node, leader));

    others.is_congested = true;
    ck_assert(cluster_leader(node, leader));
    fake_now += HTTP_CONGESTION_GRACE_MS;
    ck_assert(!cluster_leader(node, leader));
}

static void revoke_the_lease(void)
{
    end_lease(server.lease);
}

static void delete_the_leader_key(void)
{
    remove_key(fake_key_find("/writer"));
}

static void stall_until_the_lease_ends(void)
{
    fake_now = node->lease_until_ms;
}

/* The index does this if it cannot know whether an append has reached the log. */
static void let_the_index_end_the_term(void)
{
    db.term = 0;
}

/* The log then ends before the index does. */
static void roll_the_log_back(void)
{
    put("/head", "99", NO_LEASE);
}

TEST(a_term_ends_unless_a_full_etcd_could_elect_nobody)
{
    static const struct {
        const char *name;
        void (*event)(void);
        bool etcd_is_full;
        bool leads, parks, gives_up_its_index; /* These are the expected results. */
    } rows[] = {
        {.name = "revoked", .event = revoke_the_lease},
        {.name = "key deleted", .event = delete_the_leader_key},
        {.name = "frozen", .event = stall_until_the_lease_ends},
        {.name = "frozen while etcd is full",
         .event = stall_until_the_lease_ends,
         .etcd_is_full = true,
         .leads = true},
        {.name = "append in doubt", .event = let_the_index_end_the_term},
        {.name = "append in doubt while etcd is full",
         .event = let_the_index_end_the_term,
         .etcd_is_full = true,
         .parks = true},
        {.name = "rolled back", .event = roll_the_log_back, .gives_up_its_index = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_leader();
        fake_etcd.writes = row->etcd_is_full ? FAULT_FULL : FAULT_NONE;

        row->event();
        poll_now();

        ck_row(has_term() == row->leads);
        ck_row(cluster_may_write(node) == row->leads);
        ck_row(cluster_refusal(node) == (row->parks ? ST_NO_SPACE : ST_NOT_LEADER));

        /* The master keeps its leases and the leader key only if it leads or is parked. */
        bool stays = row->leads || row->parks;
        ck_row((server.lease != 0) == stays);
        ck_row((node->lease != 0) == stays);
        ck_row(etcd_has("/writer") == stays);
        ck_row((node->read_lease_until_ms != 0) == stays);
        ck_row((follower_role(node) == CLUSTER_ROLE_LEADER) == stays);

        /* Once etcd accepts writes, the master leads again, unless the log was rolled back. */
        fake_etcd.writes = FAULT_NONE;
        elapse(2000);
        ck_row(cluster_may_write(node) == !row->gives_up_its_index);
        ck_row(!node->parked);
        ck_row((cluster_why_no_index(node) != NULL) == row->gives_up_its_index);
    }
}

TEST(a_follower_registers_again_and_notices_only_a_real_loss_of_the_log)
{
    prepare();
    start_as_follower();

    /* The end of its lease does not mean that etcd was emptied. */
    revoke_the_lease();
    elapse(2200);
    ck_assert(server.lease != 0);
    ck_assert(etcd_has("/members/a:1"));
    ck_assert(!server.is_emptied);

    /* A missing head of the log does. */
    remove_key(fake_key_find("/head"));
    poll_now();
    ck_assert(server.is_emptied);
}

TEST(an_append_succeeds_only_within_the_term_and_the_lease)
{
    static const struct {
        const char *name;
        enum status st;    /* The expected result of the append. */
        uint64_t proposed; /* The last change that may have reached the log afterwards. */
        enum fake_fault writes;
        bool has_ended; /* The index is in a later term than the append. */
        bool has_expired;
        bool has_new_key, has_new_lease; /* The leader key in etcd has changed in this way. */
    } rows[] = {
        {.name = "success", .st = ST_OK, .proposed = HEAD + 2},
        {.name = "etcd is full", .st = ST_NO_SPACE, .proposed = HEAD, .writes = FAULT_FULL},
        {.name = "no response",
         .st = ST_OUTCOME_UNKNOWN,
         .proposed = HEAD + 2,
         .writes = FAULT_LOST},
        {.name = "the term has ended", .st = ST_NOT_LEADER, .proposed = HEAD, .has_ended = true},
        {.name = "the lease may have expired",
         .st = ST_NOT_LEADER,
         .proposed = HEAD,
         .has_expired = true},
        {.name = "a key of another term",
         .st = ST_NOT_LEADER,
         .proposed = HEAD + 2,
         .has_new_key = true},
        {.name = "a key of another lease",
         .st = ST_NOT_LEADER,
         .proposed = HEAD + 2,
         .has_new_lease = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_leader();
        freeze(ELECTION);

        /* The start has used TERM_DELAY_MS of the lease. */
        fake_now += row->has_expired ? LEASE_MS - TERM_DELAY_MS : 10;
        uint64_t term = db.term;
        uint64_t sent_ms = clock_boot_ms();
        uint64_t read_lease_until_ms = node->read_lease_until_ms;
        if (row->has_ended)
            db.term++;
        if (row->has_new_key)
            fake_key_find("/writer")->created++;
        if (row->has_new_lease)
            fake_key_find("/writer")->lease++;
        fake_etcd.writes = row->writes;
        server.delay_ms = ETCD_DELAY_MS;

        enum status st = append_two_changes(term);

        /* Only a successful append advances the log and extends the read lease. */
        ck_row(st == row->st);
        ck_row(node->proposed == row->proposed);
        if (row->st == ST_OK) {
            ck_row(!strcmp(value_of("/head"), "102"));
            ck_row(node->read_lease_until_ms == sent_ms + READ_LEASE_MS);
            ck_row(node->unsynced_bytes > 0);
        } else {
            ck_row(!strcmp(value_of("/head"), "100"));
            ck_row(node->read_lease_until_ms == read_lease_until_ms);
            ck_row(node->unsynced_bytes == 0);
        }
    }
}

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
