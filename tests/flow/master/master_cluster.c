/*
 * The decisions of a master in a cluster: when it leads, steps down, serves a request, trusts its
 * index, and trims the log.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, `server` and `fake_etcd` are etcd, and `others` sets how the other masters respond.
 * prepare() resets all of them, so that the index and the log end at the change HEAD (100), and
 * --session-ttl is 3 seconds. elapse() runs the threads for some milliseconds, freeze() stops a
 * thread, and poll_now() runs the election thread at once. put() writes these keys of etcd:
 *
 *   /writer            The leader's address. The leader "b:1" has the lease OTHER_LEASE (7).
 *   /head              The number of the last change in the log.
 *   /store             The ID of the store to which the log belongs.
 *   /members/MASTER    The status of a running master, as JSON.
 *   /positions/MASTER  The last change on that master's disk, and the abilities of its release.
 *
 * A term is one period of leadership, and `db.term` is 0 unless this master has one. A read lease
 * lets the leader serve reads without asking etcd, for 250 ms after it sent a successful poll or
 * append. A leader is parked if its term has ended while etcd is full: it keeps the leader key, but
 * refuses writes.
 */
#include "common/format/index_keys.h"
#include "master/cluster/peer_check.h"
#include "tests/flow/master/cluster_fixture.h"
#include "tests/unit/rows.h"

enum {
    LEASE_MS = 2700, /* The master relies on its lease in etcd for 90% of --session-ttl. */
    READ_LEASE_MS = 250,
    TERM_DELAY_MS = 300, /* A new leader waits this long for its predecessor's read lease to end. */
    ETCD_DELAY_MS = 40,  /* Some tests delay each response of etcd by this time. */
    NO_LEASE = 0,        /* A key of etcd without a lease never expires. */
};

/* A frozen thread gets no turns, as if it were stuck in a request. */
static void freeze(enum cluster_thread thread)
{
    hold(thread, true);
}

static void thaw(enum cluster_thread thread)
{
    hold(thread, false);
}

static bool has_term(void)
{
    return db.term != 0;
}

static bool etcd_has(const char *key)
{
    return fake_key_find(key) != NULL;
}

/* --- Elections and leases --- */

START_TEST(a_master_is_ready_once_it_has_started_as_a_follower)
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
END_TEST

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

START_TEST(a_term_begins_after_the_read_lease_of_the_predecessor)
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
END_TEST

START_TEST(writes_on_the_leader_wait_while_its_index_lacks_an_epoch)
{
    take_over_as_leader();

    db.lacks_epoch = true;

    ck_assert(!cluster_has_epoch(node));
    ck_assert(!handover_may_skip(node));
}
END_TEST

START_TEST(an_idle_leader_keeps_its_term_without_writing_to_etcd)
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
END_TEST

START_TEST(a_stop_removes_the_leader_key_and_the_member_key_but_keeps_the_position)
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
END_TEST

static void let_b_take_the_leader_key_first(const struct etcd *etcd)
{
    if (etcd == node->etcds[ELECTION] && !fake_key_find("/writer"))
        put("/writer", "b:1", OTHER_LEASE);
}

START_TEST(only_a_master_with_the_complete_log_leads)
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
END_TEST

START_TEST(the_lease_is_rounded_up_to_seconds_and_counts_from_the_request)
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
END_TEST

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

START_TEST(a_read_lease_counts_from_the_sending_of_the_poll)
{
    uint64_t poll_sent_ms = start_leader_and_renew_its_leases_once() + ETCD_DELAY_MS;

    fake_now = poll_sent_ms + READ_LEASE_MS - 1;
    ck_assert(election_has_read_lease(node));
    ck_assert(handover_may_skip(node));

    fake_now++;
    ck_assert(!election_has_read_lease(node));
    ck_assert(!handover_may_skip(node));
}
END_TEST

START_TEST(a_read_lease_counts_only_if_all_masters_know_about_read_leases)
{
    uint64_t poll_sent_ms = start_leader_and_renew_its_leases_once() + ETCD_DELAY_MS;
    fake_now = poll_sent_ms + READ_LEASE_MS - 1;
    ck_assert(election_has_read_lease(node));

    node->abilities = ~(unsigned)ABILITY_READ_LEASES;

    ck_assert(!election_has_read_lease(node));
}
END_TEST

START_TEST(neither_a_read_lease_nor_parking_outlasts_the_lease_in_etcd)
{
    uint64_t keepalive_sent_ms = start_leader_and_renew_its_leases_once();
    node->abilities = ABILITIES_ALL;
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
END_TEST

/* The member that leads etcd renews leases without a quorum, so only a keepalive through another
 * member may briefly count as a poll. This master uses member 0 of etcd. */
START_TEST(a_keepalive_gives_no_read_lease_and_proves_no_quorum)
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
END_TEST

/* A poll is valid for three seconds, and for longer while the link to etcd is congested. */
START_TEST(a_leader_that_was_last_seen_long_ago_is_unknown)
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
END_TEST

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

START_TEST(a_term_ends_unless_a_full_etcd_could_elect_nobody)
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
END_TEST

START_TEST(a_follower_registers_again_and_notices_only_a_real_loss_of_the_log)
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
END_TEST

/* Appends an entry that counts as two changes. For the key INDEX_SEQUENCE, the value makes it a
 * long skip of sequence numbers, which old releases cannot decode. */
static enum status append_two_changes(uint64_t term, const char *key)
{
    const char *value = "9000000000";
    const uint32_t changes = 2;
    SCOPED_BUF ops = BUF_INIT;
    entry_add_op(&ops, "", key, strlen(key), value, strlen(value));
    return cluster_log(node)->append(node, term, HEAD + 1, changes, &ops);
}

START_TEST(an_append_succeeds_only_within_the_term_and_the_lease)
{
    static const struct {
        const char *name;
        enum status st;    /* The expected result of the append. */
        uint64_t proposed; /* The last change that may have reached the log afterwards. */
        enum fake_fault writes;
        bool has_ended; /* The index is in a later term than the append. */
        bool has_expired;
        bool has_new_key, has_new_lease; /* The leader key in etcd has changed in this way. */
        bool skips;                      /* The entry is a long skip of sequence numbers. */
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
        {.name = "a long skip with an old master",
         .st = ST_TOO_LARGE,
         .proposed = HEAD,
         .skips = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        put("/positions/b:1", "100",
            NO_LEASE); /* A position without abilities is from an old release. */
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

        enum status st = append_two_changes(term, row->skips ? INDEX_SEQUENCE : "/key");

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
END_TEST

/* --- Sickness and stepping down --- */

/* A master is sick if its own checks find a lasting fault. */
static enum sickness_kind sickness(void)
{
    return self_check_result(self.self_check).kind;
}

/* The store has three volumes, and an upload needs two unless the row sets `min_replicas`. */
START_TEST(a_symptom_that_lasts_makes_a_master_sick)
{
    static const struct {
        const char *name;
        enum sickness_kind kind;
        struct index db;
        unsigned ttl_ms, min_replicas;
        bool blocks_loop, lacks_etcd, lags;
    } rows[] = {
        {.name = "a disk that is just fast enough", .kind = SICK_NOT, .db.sync_ms = 499},
        {.name = "a slow disk", .kind = SICK_DISK_SLOW, .db.sync_ms = 500},
        {.name = "a disk that hangs", .kind = SICK_DISK_HANGS, .db.sync_ms = 8000},
        {.name = "I/O errors", .kind = SICK_DISK_FAILS, .db.sync_error = EIO},
        {.name = "no space", .kind = SICK_DISK_FULL, .db.sync_error = ENOSPC},
        {.name = "a quota", .kind = SICK_DISK_FULL, .db.sync_error = EDQUOT},
        {.name = "only the reserve is left", .kind = SICK_DISK_FULL, .db.is_full = true},
        {.name = "enough volumes", .kind = SICK_NOT, .db.volumes_down = 1},
        {.name = "too few volumes", .kind = SICK_NO_VOLUMES, .db.volumes_down = 2},
        {.name = "all volumes of a small store", .kind = SICK_NOT, .min_replicas = 4},
        {.name = "no quorum of volumes", .kind = SICK_NO_VOLUMES, .db.lacks_quorum = true},
        {.name = "commits wait", .kind = SICK_INDEX_STUCK, .db.queued = 1},
        {.name = "entries wait", .kind = SICK_INDEX_STUCK, .lags = true},
        {.name = "commits wait for etcd", .kind = SICK_NOT, .db.queued = 1, .lacks_etcd = true},
        {.name = "a long --session-ttl", .kind = SICK_NOT, .db.queued = 1, .ttl_ms = 10000},
        {.name = "a blocked loop", .kind = SICK_LOOP_STUCK, .blocks_loop = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_follower();
        freeze(FOLLOWER);

        struct index healthy = db;
        db = row->db;
        db.sequence = row->lags ? HEAD - 1 : HEAD;
        options.session_ttl_ms = row->ttl_ms;
        options.min_replicas = row->min_replicas ? row->min_replicas : 2;
        fake_posts.wait = row->blocks_loop;
        fake_etcd.reads = row->lacks_etcd ? FAULT_AWAY : FAULT_NONE;

        /* Most symptoms must last for five seconds, or for --session-ttl if that is longer. I/O
         * errors count sooner, after three probes. */
        bool has_io_errors = row->db.sync_error != 0;
        uint64_t still_healthy_ms = has_io_errors ? 3600 : 4600;
        uint64_t sick_ms = has_io_errors ? 3700 : 6700;
        elapse(still_healthy_ms);
        if (row->kind != SICK_DISK_FULL)
            ck_row(sickness() == SICK_NOT);
        elapse(sick_ms - still_healthy_ms);
        ck_row(sickness() == row->kind);

        /* The master recovers once the symptom has ended, but a slow disk takes longer. */
        db = healthy;
        fake_posts.wait = false;
        deliver_posts();
        elapse(2000);
        if (row->kind == SICK_DISK_SLOW)
            ck_row(sickness() != SICK_NOT);
        elapse(2000);
        ck_row(sickness() == SICK_NOT);
    }
}
END_TEST

START_TEST(each_sickness_has_its_severity)
{
    static const struct {
        const char *name;
        enum severity severity;
    } rows[] = {
        {"", SEVERITY_NONE},
        {"disk-slow", SEVERITY_SLOW},
        {"disk-full", SEVERITY_NO_UPLOADS},
        {"no-volumes", SEVERITY_NO_UPLOADS},
        {"disk-hangs", SEVERITY_NO_WRITES},
        {"disk-fails", SEVERITY_NO_WRITES},
        {"index-stuck", SEVERITY_NO_WRITES},
        {"loop-stuck", SEVERITY_NO_WRITES},
        {"cut-off", SEVERITY_NO_WRITES},
        {"of-a-later-release", SEVERITY_NO_WRITES},
    };

    FOR_EACH (row, rows) {
        ck_row(sickness_severity(sickness_from(row->name, "").kind) == row->severity);
    }
}
END_TEST

/* These make a follower's status in /members/. A witness is a follower that reports, with MISSES_A,
 * that it cannot reach this master. */
#define FOLLOWS(members) "{\"role\":\"follower\"" members "}"
#define SICK(name)       ",\"sick\":\"" name "\""
#define REACHES_ALL      ",\"unreachable\":[]"
#define MISSES_A         ",\"unreachable\":[\"c:9\",\"a:1\"]"

START_TEST(a_leader_gives_way_only_to_a_better_master)
{
    static const struct {
        const char *name;
        const char *status_of_b, *status_of_c; /* NULL means that the master is not running. */
        bool is_full; /* The disk of this master is full, which makes it sick. */
        bool etcd_is_full;
        bool steps_down;
    } rows[] = {
        {.name = "all are healthy", .status_of_b = FOLLOWS("")},
        {.name = "sick and alone", .is_full = true},
        {.name = "a healthy follower",
         .status_of_b = FOLLOWS(""),
         .is_full = true,
         .steps_down = true},
        {.name = "one is less sick",
         .status_of_b = FOLLOWS(SICK("disk-slow")),
         .status_of_c = FOLLOWS(SICK("disk-hangs")),
         .is_full = true,
         .steps_down = true},
        {.name = "equally sick", .status_of_b = FOLLOWS(SICK("no-volumes")), .is_full = true},
        {.name = "the other is joining", .status_of_b = "{\"role\":\"joining\"}", .is_full = true},
        {.name = "the other is refused", .status_of_b = "{\"role\":\"refused\"}", .is_full = true},
        {.name = "etcd is full", .status_of_b = FOLLOWS(MISSES_A), .etcd_is_full = true},
        {.name = "both cannot reach it",
         .status_of_b = FOLLOWS(MISSES_A),
         .status_of_c = FOLLOWS(MISSES_A),
         .steps_down = true},
        {.name = "half cannot reach it",
         .status_of_b = FOLLOWS(MISSES_A),
         .status_of_c = FOLLOWS(REACHES_ALL)},
        {.name = "an old release has no vote",
         .status_of_b = FOLLOWS(MISSES_A),
         .status_of_c = FOLLOWS(""),
         .steps_down = true},
        {.name = "the witness reaches no volumes",
         .status_of_b = FOLLOWS(MISSES_A SICK("no-volumes"))},
        {.name = "the witness is stuck",
         .status_of_b = FOLLOWS(MISSES_A SICK("loop-stuck")),
         .status_of_c = FOLLOWS("")},
        {.name = "the witness is cut off",
         .status_of_b = FOLLOWS(MISSES_A SICK("cut-off")),
         .status_of_c = FOLLOWS(""),
         .steps_down = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_leader();
        db.is_full = row->is_full;
        fake_etcd.writes = row->etcd_is_full ? FAULT_FULL : FAULT_NONE;
        if (row->status_of_b)
            put("/members/b:1", row->status_of_b, OTHER_LEASE);
        if (row->status_of_c)
            put("/members/c:1", row->status_of_c, OTHER_LEASE);

        /* A leader never steps down at once. */
        elapse(3800);
        ck_row(cluster_may_write(node));
        elapse(2000);
        ck_row(cluster_may_write(node) == !row->steps_down);
    }
}
END_TEST

enum leadership { FOLLOWING, LEADING };

/* Runs the threads until this master has this role, and returns how many seconds that took. */
static unsigned run_until(enum leadership wanted)
{
    bool leads = wanted == LEADING;
    unsigned ms = 0;
    for (; cluster_may_write(node) != leads && ms < 30000; ms += 50)
        elapse(50);
    return ms / 1000;
}

/* Makes this master see `own` as its status, next to a healthy "b:1". The thread MEMBER_KEYS must
 * be frozen, or it would publish the real status. */
static void set_own_status(const char *own)
{
    struct etcd_kv kvs[] = {
        {.key = "/members/a:1", .value = (char *)own, .value_len = strlen(own)},
        {.key = "/members/b:1", .value = FOLLOWS(""), .value_len = strlen(FOLLOWS(""))}};
    roll_call_update(node, &(struct etcd_response){.kvs = kvs, .count = 2});
    poll_now();
}

/* A sick leader waits 3 seconds before it steps down. The wait doubles if the same sickness recurs
 * within 30 minutes. Load cannot cause a disk to be full, to hang or to fail. */
START_TEST(a_sickness_that_load_can_cause_doubles_the_wait)
{
    /* The rows run in order. */
    static const struct {
        const char *name;
        const char *status;
        unsigned minutes_later; /* The pause after the previous row. */
        unsigned wait_seconds;
    } rows[] = {
        {.name = "a slow disk", .status = FOLLOWS(SICK("disk-slow")), .wait_seconds = 3},
        {.name = "a slow disk again", .status = FOLLOWS(SICK("disk-slow")), .wait_seconds = 6},
        {.name = "again within 30 minutes",
         .status = FOLLOWS(SICK("disk-slow")),
         .minutes_later = 29,
         .wait_seconds = 12},
        {.name = "again after 30 minutes",
         .status = FOLLOWS(SICK("disk-slow")),
         .minutes_later = 30,
         .wait_seconds = 3},
        {.name = "another sickness", .status = FOLLOWS(SICK("loop-stuck")), .wait_seconds = 3},
        {.name = "a full disk", .status = FOLLOWS(SICK("disk-full")), .wait_seconds = 3},
        {.name = "a full disk again", .status = FOLLOWS(SICK("disk-full")), .wait_seconds = 3},
        {.name = "a hanging disk", .status = FOLLOWS(SICK("disk-hangs")), .wait_seconds = 3},
        {.name = "a hanging disk again", .status = FOLLOWS(SICK("disk-hangs")), .wait_seconds = 3},
        {.name = "a failing disk", .status = FOLLOWS(SICK("disk-fails")), .wait_seconds = 3},
        {.name = "a failing disk again", .status = FOLLOWS(SICK("disk-fails")), .wait_seconds = 3},
    };

    prepare();
    start_as_follower();
    freeze(MEMBER_KEYS);
    elapse(4000);

    /* A sick leader is better than none, so this master takes over after a wait. */
    set_own_status(FOLLOWS(SICK("disk-slow")));
    end_lease(OTHER_LEASE);
    unsigned seconds_to_take_over = run_until(LEADING);
    ck_assert_uint_eq(seconds_to_take_over, 3);
    elapse(2000);
    set_own_status(FOLLOWS("")); /* A recovery restarts the wait. */

    FOR_EACH (row, rows) {
        fake_now += row->minutes_later * UINT64_C(60000);
        (void)run_until(LEADING);

        set_own_status(row->status);
        unsigned seconds_to_step_down = run_until(FOLLOWING);
        ck_row(seconds_to_step_down == row->wait_seconds);

        /* After this master has recovered, the others get a head start of 3 seconds. */
        set_own_status(FOLLOWS(""));
        unsigned seconds_to_return = run_until(LEADING);
        ck_row(seconds_to_return == 3);
    }
}
END_TEST

/* Runs the checks of other masters for some ticks of 500 ms, and ends each check with `st`. Any
 * HTTP response, even 503, shows that a master is reachable. */
static void run_peer_checks(unsigned ticks, enum status st)
{
    while (ticks--) {
        time_passes(500);
        elapse(0);
        ck_assert(!call_to("a:1")); /* A master never checks itself. */
        if (calls.first)
            call_ends(calls.first, st, st ? 0 : 503);
    }
}

START_TEST(a_master_knows_when_a_check_from_every_other_master_has_reached_it)
{

    prepare();
    put("/members/b:1", FOLLOWS(""), OTHER_LEASE);
    ck_assert(!peer_check_all_arrived(node));
    start_as_follower();
    ck_assert(!peer_check_all_arrived(node));
    ck_assert(cluster_has_other_masters(node));

    peer_check_note(node, "b:1");
    ck_assert(peer_check_all_arrived(node));
}
END_TEST

START_TEST(a_master_is_unreachable_after_three_checks_and_five_seconds)
{
    prepare();
    put("/members/b:1", FOLLOWS(""), OTHER_LEASE);
    start_as_follower();
    peer_check_note(node, "b:1");

    /* Ten failed checks do not span five seconds yet, but eleven do. */
    struct peer_check *check = peer_check_new(&only_worker);
    run_peer_checks(10, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1"));
    run_peer_checks(1, ST_UNAVAILABLE);
    ck_assert(cluster_cannot_reach(node, "b:1"));
    ck_assert(!cluster_cannot_reach(node, "c:1"));

    /* The verdict is published in etcd, and one successful check withdraws it. */
    run_peer_checks(2, ST_UNAVAILABLE);
    ck_assert(strstr(value_of("/members/a:1"), "\"unreachable\":[\"b:1\"]"));
    run_peer_checks(1, ST_OK);
    ck_assert(!cluster_cannot_reach(node, "b:1"));

    /* Time alone is not enough, because three checks must fail. */
    time_passes(20000); /* This master is frozen during a check. */
    run_peer_checks(2, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1"));

    /* After a master has lost its lease, the verdict is kept for a while and then forgotten. */
    run_peer_checks(1, ST_UNAVAILABLE);
    end_lease(OTHER_LEASE);
    run_peer_checks(8, ST_UNAVAILABLE);
    ck_assert(cluster_cannot_reach(node, "b:1"));
    run_peer_checks(8, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1"));
    ck_assert(!cluster_has_other_masters(node));

    peer_check_free(check);
}
END_TEST

/* --- Requests that wait --- */

#define WAITS ST_INTERNAL /* The outcome of a request that has not ended yet. */

static struct read_index_wait pending;
static enum status outcome;

static void record_outcome(void *arg UNUSED, enum status st)
{
    outcome = st;
}

/* Objects are hashed to slots, and a read of one object needs only the last change of its slot.
 * Any other request has NO_SLOT. */
enum { NO_SLOT = 0 };

/* Resets `pending` and `outcome` for a new request, and returns `pending`. */
static struct read_index_wait *new_request(unsigned slot)
{
    outcome = WAITS;
    pending = (struct read_index_wait){.done = record_outcome, .slot = slot};
    return &pending;
}

/* Asserts that the request waits for `ms`, and then ends with `st` within 100 ms. */
static void assert_request_ends_after(const char *name, unsigned ms, enum status st)
{
    if (ms > 0) {
        elapse(ms - 1);
        ck_assert_msg(outcome == WAITS, "%s: the request has ended too early", name);
        elapse(101);
    } else {
        elapse(0); /* The threads run, but no time passes. */
    }
    ck_assert_msg(outcome == st, "%s: the outcome is %d", name, outcome);
}

/* Begins a read that asks for no particular change. */
static void begin_read(struct read_index_wait *request)
{
    const uint64_t no_requested_change = 0;
    read_index_pass(node, request, no_requested_change);
}

/* A write is held for 10 seconds at most. That time includes an earlier wait of the same write, and
 * the time for which etcd has already been unavailable. */
START_TEST(a_write_waits_for_a_leader_that_is_confirmed)
{
    static const struct {
        const char *name;
        bool leads, responds, lacks_etcd, is_parked;
        unsigned extra_outage_ms; /* The write arrives 300 ms plus this time after the setup. */
        unsigned waited_ms;       /* The write has already waited this long. */
        unsigned expected_wait_ms;
        enum status st;
    } rows[] = {
        {.name = "a poll confirms this leader", .leads = true},
        {.name = "nothing confirms this leader",
         .leads = true,
         .lacks_etcd = true,
         .expected_wait_ms = 10000,
         .st = ST_NOT_LEADER},
        {.name = "etcd is full", .leads = true, .is_parked = true},
        {.name = "the leader responds", .responds = true},
        {.name = "the leader is frozen", .expected_wait_ms = 10000},
        {.name = "the write has waited before", .waited_ms = 9000, .expected_wait_ms = 1000},
        {.name = "a long outage",
         .lacks_etcd = true,
         .extra_outage_ms = 9000,
         .expected_wait_ms = 10000 - 9000 - 300},
    };

    FOR_EACH (row, rows) {
        prepare();
        if (row->leads)
            start_as_leader();
        else
            start_as_follower();
        poll_now();
        others.head = row->responds ? "" : NULL; /* NULL means that "b:1" is frozen. */
        fake_etcd.reads = row->lacks_etcd ? FAULT_AWAY : FAULT_NONE;
        fake_etcd.writes = row->leads ? FAULT_NONE : fake_etcd.reads;
        if (row->is_parked) {
            fake_etcd.writes = FAULT_FULL;
            db.term = 0;
            poll_now();
        }
        elapse(300 + row->extra_outage_ms);

        struct read_index_wait *request = new_request(NO_SLOT);
        request->waited_ms = row->waited_ms;
        handover_await(node, request);

        assert_request_ends_after(row->name, row->expected_wait_ms, row->st);
    }
}
END_TEST

START_TEST(each_read_of_a_batch_waits_for_its_own_slot)
{
    static struct read_index_wait other = {.done = record_outcome, .slot = 6};
    prepare();
    start_as_follower();
    freeze(FOLLOWER);

    /* The leader responds with its lease, and the last change of each slot, separated by dots. */
    others.head = "7 101.102";
    begin_read(new_request(5));
    begin_read(&other);
    elapse(0);

    /* The batch lists the later read first. */
    ck_assert_uint_eq(other.sequence, 101);
    ck_assert_uint_eq(pending.sequence, 102);
}
END_TEST

static void start_follower_at_100_with_the_log_at_103(void)
{
    prepare();
    start_as_follower();
    freeze(FOLLOWER);
    put("/head", "103", NO_LEASE);
}

static void apply_changes_until_the_request_ends(void)
{
    const uint64_t beyond_the_log = 110;
    while (outcome == WAITS && db.sequence < beyond_the_log) {
        db.sequence++;
        read_index_applied(node, db.sequence);
    }
}

/* The leader responds with "LEASE CHANGE", or with "LEASE -" if the slot is just being changed.
 * Without a usable response, the follower needs the head of the log in etcd. */
START_TEST(a_read_on_a_follower_waits_for_what_it_must_see)
{
    static const struct {
        const char *name;
        const char *response; /* NULL means that the leader is frozen. */
        unsigned slot;
        uint64_t requested; /* The client asks to see at least this change. */
        uint64_t needed;    /* The read is expected to wait for this change. */
    } rows[] = {
        {.name = "the leader's head", .response = "7 102", .needed = 102},
        {.name = "the client asks for more", .response = "7 101", .requested = 102, .needed = 102},
        {.name = "a frozen leader", .needed = 103},
        {.name = "another master at that address", .response = "77 100", .needed = 103},
        {.name = "another lease", .response = "6 100", .needed = 103},
        {.name = "an old change of the slot", .response = "7 90", .slot = 5, .needed = HEAD},
        {.name = "a new change of the slot", .response = "7 101", .slot = 5, .needed = 101},
        {.name = "a busy slot", .response = "7 -", .slot = 5, .needed = 103},
        {.name = "a slot, and a frozen leader", .slot = 5, .needed = 103},
    };

    FOR_EACH (row, rows) {
        start_follower_at_100_with_the_log_at_103();
        others.head = row->response;

        /* The read continues exactly when the follower has applied the change that it needs. */
        ck_row(!read_index_is_current(node, row->slot));
        read_index_pass(node, new_request(row->slot), row->requested);
        elapse(0);
        ck_row(cluster_is_behind(node) == (row->needed > HEAD));
        ck_row(node->head >= HEAD);

        apply_changes_until_the_request_ends();
        ck_row(outcome == ST_OK);
        ck_row(db.sequence == row->needed);
    }
}
END_TEST

/* The follower has served one read, for which it has applied the log up to 103. The leader is
 * frozen, so each further read needs etcd. */
static void start_follower_of_a_frozen_leader(void)
{
    start_follower_at_100_with_the_log_at_103();
    begin_read(new_request(5));
    elapse(0);
    apply_changes_until_the_request_ends();
    ck_assert_int_eq(outcome, ST_OK);
}

START_TEST(a_read_that_needs_a_change_beyond_the_log_fails_after_three_seconds)
{
    start_follower_of_a_frozen_leader();

    read_index_reach(node, new_request(NO_SLOT), 104);

    assert_request_ends_after("the read", 3000, ST_LAGGING);
}
END_TEST

START_TEST(without_etcd_the_first_read_fails_after_five_seconds_and_the_next_at_once)
{
    start_follower_of_a_frozen_leader();
    poll_now();
    fake_etcd.reads = FAULT_AWAY;
    fake_etcd.writes = FAULT_AWAY;

    begin_read(new_request(NO_SLOT));
    assert_request_ends_after("the first read", 5000, ST_LAGGING);

    begin_read(new_request(NO_SLOT));
    assert_request_ends_after("the next read", 0, ST_LAGGING);

    /* When etcd can be read again, a malformed head of the log also fails a read at once. */
    fake_etcd.reads = FAULT_NONE;
    put("/head", "x", NO_LEASE);
    begin_read(new_request(NO_SLOT));
    assert_request_ends_after("a malformed head", 0, ST_LAGGING);
}
END_TEST

START_TEST(a_read_on_the_leader_waits_for_its_own_append)
{
    unsigned slot = read_slot_of_object("/key", strlen("/key"));
    unsigned other_slot = slot + 1;
    prepare();
    start_as_leader();

    /* An append that is not applied yet affects only its own slot, and reads without a slot.
     * Followers are told this master's lease, 8, and "-" for the busy slot. */
    ck_assert(read_index_is_current(node, NO_SLOT));
    enum status st = append_two_changes(db.term, "/key");
    ck_assert_int_eq(st, ST_OK);
    ck_assert(!read_index_is_current(node, NO_SLOT));
    ck_assert(!read_index_is_current(node, slot));
    ck_assert(read_index_is_current(node, other_slot));

    char head[HEAD_TEXT];
    ck_assert_str_eq(read_index_describe(node, head), "8 100");

    char both_slots[HEAD_TEXT];
    (void)snprintf(both_slots, sizeof both_slots, "%u.%u", slot, other_slot);
    SCOPED_BUF out = BUF_INIT;
    ck_assert(read_index_describe_slots(node, both_slots, &out));
    ck_assert_str_eq(buf_text(&out), "8 -.100");

    /* A read of that slot waits until the append has been applied. The read lease ends meanwhile,
     * so the leader cannot describe its slots. */
    begin_read(new_request(slot));
    elapse(400);
    ck_assert(outcome == WAITS);
    ck_assert(!read_index_describe_slots(node, both_slots, &out));
    db.sequence = HEAD + 2;
    read_index_applied(node, db.sequence);
    ck_assert_int_eq(outcome, ST_OK);

    /* The slot still reports its last change if the proposed sequence number goes back. */
    poll_now();
    node->proposed = HEAD; /* An append of an earlier term has failed late. */
    buf_clear(&out);
    ck_assert(read_index_describe_slots(node, both_slots, &out));
    ck_assert_str_eq(buf_text(&out), "8 102.100");

    /* A read does not wait for ever for an append. */
    node->proposed = HEAD + 3; /* This append never reaches the log. */
    begin_read(new_request(NO_SLOT));
    elapse(500);
    ck_assert_int_eq(outcome, ST_OK);
}
END_TEST

/* --- Attaching and catching up --- */

/* The log belongs to the store "ours". Its only entry has the changes 91 to 100, from term 1, and
 * `mark` is the first change and the hash (here, the term) of the index's last entry.
 * `is_managed` sets --cluster-maintain. Member 0 of etcd is on this machine, and member 1 is
 * elsewhere. */
START_TEST(an_index_must_belong_to_the_log)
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
END_TEST

START_TEST(a_master_refuses_to_start_with_the_index_of_another_store)
{
    prepare();
    put_entry(91, HEAD);
    db = (struct index){.id = "other"};
    etcd_select(node->etcd, 1);
    self.self_check = self_check_start(&self);

    enum status st = cluster_start(node, 1);

    ck_assert_int_eq(st, ST_FOREIGN);
}
END_TEST

static void create_another_log(void)
{
    put("/store", "{\"id\":\"other\"}", NO_LEASE);
    put("/head", "7", NO_LEASE);
}

START_TEST(only_the_first_master_creates_the_log)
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
END_TEST

START_TEST(a_follower_that_misses_entries_loads_a_checkpoint)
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
END_TEST

/* An ability is a feature of a release, which a master lists after the number in its position. */
START_TEST(a_master_that_has_not_started_assumes_no_abilities)
{
    prepare();

    char old_master[CLUSTER_ADDRESS_MAX];
    ck_assert(!cluster_old_master(node, old_master));
    ck_assert_uint_eq(cluster_abilities(node), 0);
}
END_TEST

#define POSITION_OF_C "1 versions leases skips deposits fragments conditions"

START_TEST(an_ability_needs_every_master)
{
    static const struct {
        const char *name; /* The position of the oldest master, "b:1". */
        unsigned added;   /* The abilities that the previous row lacks. */
    } rows[] = {
        {"1", 0},
        {"1 versions", ABILITY_VERSIONS},
        {"1 versions leases", ABILITY_READ_LEASES},
        {"1 versions leases skips", ABILITY_LONG_SKIPS},
        {"1 versions leases skips deposits", ABILITY_DEPOSITS},
        {"1 versions leases skips deposits fragments", ABILITY_FRAGMENTS},
        {POSITION_OF_C, ABILITY_POLICIES_1_4},
    };

    unsigned expected = 0;
    char address[CLUSTER_ADDRESS_MAX];

    prepare();

    start_as_follower();

    /* The cluster has only the abilities of its oldest master. */
    FOR_EACH (row, rows) {
        put("/positions/b:1", row->name, NO_LEASE);
        put("/positions/c:1", POSITION_OF_C, NO_LEASE);
        put("/positions/d:1", value_of("/positions/a:1"), NO_LEASE);
        elapse(2000);
        expected |= row->added;

        /* The master "b:1" is reported as old only while it has no ability at all. */
        ck_row(cluster_old_master(node, address));
        ck_row(!strcmp(address, expected ? "" : "b:1"));
        ck_row(cluster_abilities(node) == expected);
    }

    /* Once the old masters are gone, all abilities apply. This master restores its own position. */
    remove_key(fake_key_find("/positions/a:1"));
    remove_key(fake_key_find("/positions/b:1"));
    remove_key(fake_key_find("/positions/c:1"));
    elapse(3000);
    expected |= ABILITY_POLICIES_1_5 | ABILITY_GROUPS | ABILITY_CLIENT_KEYS | ABILITY_CALLER_ARNS;
    ck_assert(cluster_abilities(node) == expected);
    ck_assert(etcd_has("/positions/a:1"));
    ck_assert_str_eq(
        strchr(value_of("/positions/a:1"), ' '),
        " versions leases skips deposits fragments conditions if-match client-keys caller-arns");

    /* Only two masters are still known: this one and "d:1". */
    ck_assert(node->rank == 1);
    ck_assert(cluster_known_master(node, 1, address));
    ck_assert(!cluster_known_master(node, 2, address));
}
END_TEST

START_TEST(options_that_differ_for_ten_seconds_are_reported)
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
END_TEST

/* --- Trimming the log --- */

/* `position` is that of "b:1", and `is_dropped` means that the leader deletes this position.
 * `trimmed` is the last change that must be deleted from the log. */
START_TEST(the_log_keeps_what_a_master_needs)
{
    static const struct {
        const char *name, *position; /* --log-retain covers the changes after 69. */
        uint64_t trimmed;
        uint64_t unsynced; /* This many changes of this master's index are not on its disk yet. */
        bool is_dropped;
        bool has_restarted; /* This master has not seen the sizes of the log's entries. */
        bool must_trim;
        bool is_unpublished; /* This master has not published its own position. */
        bool follows;
        bool is_full;    /* etcd is full. */
        bool is_refused; /* This master's index does not belong to the log. */
    } rows[] = {
        {.name = "all are current", .position = "100", .trimmed = 100},
        {.name = "one lags", .position = "80 versions", .trimmed = 80},
        {.name = "at the limit", .position = "69", .trimmed = 69},
        {.name = "beyond the limit", .position = "68", .trimmed = 69, .is_dropped = true},
        {.name = "the leader has just started",
         .position = "5",
         .trimmed = 5,
         .has_restarted = true},
        {.name = "the leader has not synced", .position = "100", .trimmed = 90, .unsynced = 10},
        {.name = "the same, without a position",
         .position = "100",
         .trimmed = 90,
         .unsynced = 10,
         .is_unpublished = true},
        {.name = "the same, beyond the limit",
         .position = "5",
         .trimmed = 50,
         .unsynced = 50,
         .is_dropped = true},
        {.name = "no positions", .is_unpublished = true},
        {.name = "etcd stays full",
         .position = "80",
         .trimmed = 100,
         .must_trim = true,
         .is_dropped = true},
        {.name = "a follower", .position = "80", .follows = true},
        {.name = "a full etcd without a leader", .position = "80", .trimmed = 80, .is_full = true},
        {.name = "the same, on a refused index",
         .position = "80",
         .is_full = true,
         .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        if (row->position)
            put("/positions/b:1", row->position, NO_LEASE);
        if (row->follows)
            put("/writer", "b:1", OTHER_LEASE);

        /* Each change counts as twice 50 bytes, so the 3100 bytes of --log-retain hold 31
         * changes. */
        if (!row->has_restarted) {
            for (uint64_t change = 1; change <= HEAD; change++) {
                log_gc_count(node, change, 50);
                log_gc_count(node, change, 50);
            }
        }
        db.unsynced = row->unsynced;
        node->must_trim = row->must_trim;
        node->state = row->is_refused ? FOLLOWER_REFUSED : FOLLOWER_ATTACHING;
        fake_etcd.writes = row->is_full ? FAULT_FULL : FAULT_NONE;

        start();
        if (row->is_unpublished)
            freeze(MEMBER_KEYS);
        elapse(row->is_full ? 1000 : 5000);

        ck_row(server.trimmed == row->trimmed);
        if (row->position)
            ck_row(etcd_has("/positions/b:1") == !row->is_dropped);

        /* etcd is compacted this early only if it is full and the log was trimmed. */
        bool must_compact = row->is_full && row->trimmed > 0;
        ck_row((server.compacted != 0) == must_compact);
    }
}
END_TEST

START_TEST(the_position_and_the_trimming_follow_what_is_on_the_disk)
{
    /* The position is published only once the log's collector runs, and omits unsynced changes. */
    prepare();
    db.unsynced = 10;
    start();
    freeze(LOG_GC);
    elapse(500);
    ck_assert(!etcd_has("/positions/a:1"));
    thaw(LOG_GC);
    elapse(500);
    ck_assert(!strncmp(value_of("/positions/a:1"), "90 ", strlen("90 ")));

    /* Once the index is synced, the log is trimmed to its head, and etcd is compacted. */
    db.unsynced = 0;
    fake_etcd.revision += 1000;
    elapse(10000);
    ck_assert(server.trimmed == HEAD);
    ck_assert(server.compacted);
}
END_TEST

/* etcd reports that it is full. Its member 1 has no quorum, and "b:1" needs the log after 80. */
static void prepare_a_full_etcd(void)
{
    prepare();
    options.cluster.count = MEMBERS;
    options.cluster_maintain = true;
    server.has_alarm = true;
    server.lacks_quorum[1] = true;
    put("/positions/b:1", "80", NO_LEASE);
}

/* The trace has "OPERATION@MEMBER" for each request to etcd. Member 1 is skipped. */
#define MAINTENANCE "compaction@0 defragment@0 defragment@2 alarm@2 "

START_TEST(a_follower_defragments_a_full_etcd_only_after_more_than_a_minute)
{
    prepare_a_full_etcd();
    start_as_follower();

    elapse(67000);
    ck_trace("");

    elapse(1000);
    ck_trace(MAINTENANCE);
}
END_TEST

START_TEST(the_leader_defragments_a_full_etcd_before_it_gives_up_the_log)
{
    prepare_a_full_etcd();
    start_as_leader();

    elapse(3000);
    ck_trace("");

    elapse(1000);
    ck_trace(MAINTENANCE);
    ck_assert_uint_eq(server.trimmed, 80);

    /* The entries that "b:1" needs are trimmed only if etcd stays full. */
    elapse(13000);
    ck_assert(server.trimmed == HEAD);
    ck_assert(!node->must_trim);
}
END_TEST

/* The members 0, 1 and 2 of etcd run on "a", "b" and "c", and have the IDs 1, 2 and 3. Only "b" has
 * a healthy disk. */
START_TEST(the_leader_of_etcd_leaves_a_slow_disk)
{
    static const struct {
        const char *name;
        size_t etcd_leader;
        const char *expected_requests;
    } rows[] = {
        {.name = "this machine leads etcd",
         .etcd_leader = 0,
         .expected_requests = "transfer-leadership@0{\"targetID\":\"2\"} "},
        {.name = "the healthy machine leads etcd", .etcd_leader = 1, .expected_requests = ""},
    };

    FOR_EACH (row, rows) {
        prepare();
        options.cluster.count = MEMBERS;
        options.cluster_maintain = true;
        server.leader = row->etcd_leader;
        db.sync_ms = 600; /* A disk is slow from 500 ms. */
        put("/members/c:1", FOLLOWS(SICK("disk-hangs")), OTHER_LEASE);

        /* Leadership moves after a while, and only if this machine's member of etcd has it. */
        start_as_follower();
        elapse(6000);
        ck_trace("");
        elapse(20000);
        ck_trace(row->expected_requests);

        /* The members on the two sick machines are marked as unresponsive. */
        ck_row(node->unanswered_ms[0] != 0);
        ck_row(node->unanswered_ms[1] == 0);
        ck_row(node->unanswered_ms[2] != 0);
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {
        {a_master_is_ready_once_it_has_started_as_a_follower, 1},
        {a_term_begins_after_the_read_lease_of_the_predecessor, 1},
        {writes_on_the_leader_wait_while_its_index_lacks_an_epoch, 1},
        {an_idle_leader_keeps_its_term_without_writing_to_etcd, 1},
        {a_stop_removes_the_leader_key_and_the_member_key_but_keeps_the_position, 1},
        {only_a_master_with_the_complete_log_leads, 1},
        {the_lease_is_rounded_up_to_seconds_and_counts_from_the_request, 1},
        {a_read_lease_counts_from_the_sending_of_the_poll, 1},
        {a_read_lease_counts_only_if_all_masters_know_about_read_leases, 1},
        {neither_a_read_lease_nor_parking_outlasts_the_lease_in_etcd, 1},
        {a_keepalive_gives_no_read_lease_and_proves_no_quorum, 1},
        {a_leader_that_was_last_seen_long_ago_is_unknown, 1},
        {a_term_ends_unless_a_full_etcd_could_elect_nobody, 1},
        {a_follower_registers_again_and_notices_only_a_real_loss_of_the_log, 1},
        {an_append_succeeds_only_within_the_term_and_the_lease, 1},
        {a_symptom_that_lasts_makes_a_master_sick, 1},
        {each_sickness_has_its_severity, 1},
        {a_leader_gives_way_only_to_a_better_master, 1},
        {a_sickness_that_load_can_cause_doubles_the_wait, 1},
        {a_master_knows_when_a_check_from_every_other_master_has_reached_it, 1},
        {a_master_is_unreachable_after_three_checks_and_five_seconds, 1},
        {a_write_waits_for_a_leader_that_is_confirmed, 1},
        {each_read_of_a_batch_waits_for_its_own_slot, 1},
        {a_read_on_a_follower_waits_for_what_it_must_see, 1},
        {a_read_that_needs_a_change_beyond_the_log_fails_after_three_seconds, 1},
        {without_etcd_the_first_read_fails_after_five_seconds_and_the_next_at_once, 1},
        {a_read_on_the_leader_waits_for_its_own_append, 1},
        {an_index_must_belong_to_the_log, 1},
        {a_master_refuses_to_start_with_the_index_of_another_store, 1},
        {only_the_first_master_creates_the_log, 1},
        {a_follower_that_misses_entries_loads_a_checkpoint, 1},
        {a_master_that_has_not_started_assumes_no_abilities, 1},
        {an_ability_needs_every_master, 1},
        {options_that_differ_for_ten_seconds_are_reported, 1},
        {the_log_keeps_what_a_master_needs, 1},
        {the_position_and_the_trimming_follow_what_is_on_the_disk, 1},
        {a_follower_defragments_a_full_etcd_only_after_more_than_a_minute, 1},
        {the_leader_defragments_a_full_etcd_before_it_gives_up_the_log, 1},
        {the_leader_of_etcd_leaves_a_slow_disk, 1},
        {NULL, 0}};
    return play_all("master_cluster", tests, be_quiet, stop);
}
