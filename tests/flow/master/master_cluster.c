/*
 * The decisions of a master in a cluster: when it leads, steps down, serves a request, trusts its
 * index, and trims the log.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, `server` and `fake_etcd` are etcd, and `others` sets how the other masters respond.
 * prepare() resets all of them, so that the index and the log end at the change HEAD (100), and
 * --session-ttl is 3 seconds. elapse() runs the threads for some milliseconds, hold() freezes a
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

/* --- Elections and leases --- */

START_TEST(a_term_begins_after_the_read_lease_of_the_predecessor)
{
    char leader[CLUSTER_ADDRESS_MAX];

    /* A master is not ready until it has started as a follower. */
    prepare();
    ck_assert(cluster_is_starting(node) && cluster_ready(node) == ST_LAGGING);
    start_as_follower();
    ck_assert(cluster_leader(node, leader) && !strcmp(leader, "b:1") && !cluster_ready(node));
    ck_assert(!node->read_lease_until_ms && !cluster_is_starting(node));

    /* When the leader's lease ends, this master wins, but begins its term only 300 ms later. */
    end_lease(OTHER_LEASE);
    poll_now();
    ck_assert_str_eq(value_of("/writer"), "a:1");
    elapse(299);
    ck_assert(!db.term && !cluster_leader(node, leader) && cluster_ready(node) == ST_NOT_LEADER);
    elapse(1);
    ck_assert_int_eq((int64_t)cluster_term(node), fake_key_find("/writer")->created);
    ck_assert(node->slots.term_head == HEAD && node->proposed == HEAD && cluster_has_epoch(node));

    /* If the index lacks an epoch, even the leader's writes have to wait. */
    db.lacks_epoch = true;
    ck_assert(!cluster_has_epoch(node) && !handover_may_skip(node));

    /* An idle leader keeps its term and its lease without writing to etcd. */
    elapse(2000);
    int64_t revision = fake_etcd.revision;
    elapse(12000);
    ck_assert_msg(fake_etcd.revision == revision, "an idle master writes to etcd");
    ck_assert(cluster_may_write(node) && db.claims == 1 && server.grants == 1);

    /* A stop removes the leader key and the member key, but keeps the position. */
    cluster_stop(node);
    ck_assert(!db.term && !fake_key_find("/writer") && !fake_key_find("/members/a:1"));
    ck_assert(fake_key_find("/positions/a:1"));
}
END_TEST

static void win_the_race(const struct etcd *etcd)
{
    if (etcd == node->etcds[ELECTION] && !fake_key_find("/writer"))
        put("/writer", "b:1", OTHER_LEASE);
}

START_TEST(only_a_master_with_the_complete_log_leads)
{
    static const struct {
        const char *name, *before, *after; /* The leader key. */
        enum follower_state state;
        enum fake_fault writes; /* With FAULT_DONE, a write succeeds, but its response is lost. */
        bool lags, lags_later, races, leads;
    } rows[] = {
        {"complete", .state = FOLLOWER_ACTIVE, .after = "a:1", .leads = true},
        {"lost response", .state = FOLLOWER_ACTIVE, .writes = FAULT_DONE, .after = "a:1",
         .leads = true},
        {"one change behind", .state = FOLLOWER_ACTIVE, .lags = true, .after = ""},
        {"behind after winning", .state = FOLLOWER_ACTIVE, .lags_later = true, .after = "a:1"},
        {"not attached", .state = FOLLOWER_ATTACHING, .after = ""},
        {"joining", .state = FOLLOWER_JOINING, .after = ""},
        {"empty", .state = FOLLOWER_EMPTY, .after = ""},
        {"refused", .state = FOLLOWER_REFUSED, .after = ""},
        {"key of its last run", .state = FOLLOWER_ACTIVE, .before = "a:1", .after = "a:1"},
        {"another is faster", .state = FOLLOWER_ACTIVE, .races = true, .after = "b:1"},
    };

    FOR_EACH (row, rows) {
        prepare();
        start();
        hold(FOLLOWER, true);
        node->state = row->state;
        db.sequence -= row->lags;
        fake_etcd.writes = row->writes;
        fake_etcd.responding = row->races ? win_the_race : NULL;
        if (row->before)
            put("/writer", row->before, OTHER_LEASE);

        elapse(100);
        if (row->lags_later)
            put_entry(HEAD + 1, HEAD + 1);
        elapse(500);

        ck_row(!strcmp(value_of("/writer"), row->after) && !!db.term == row->leads);
    }
}
END_TEST

START_TEST(leases_count_from_the_request_and_end_by_the_clock)
{
    /* The lease is rounded up to 3 seconds. The master relies on 90% of that time, counted from its
     * request, and not from the response 40 ms later. */
    prepare();
    options.session_ttl_ms = 2001;
    start();
    server.delay_ms = 40;
    uint64_t began_ms = fake_now;
    elapse(40);
    ck_assert(server.ttl_s == 3 && node->lease_until_ms == began_ms + 2700);

    /* The read lease ends 250 ms after the poll was sent, which is 40 ms after the keepalive. It
     * counts only if all masters know about read leases. */
    prepare();
    start_as_leader();
    elapse(450); /* A keepalive is now due. */
    server.delay_ms = 40;
    began_ms = fake_now;
    node->read_lease_wanted = true;
    poll_now(); /* It sends a keepalive, and then the poll. */
    elapse(120);
    hold(ELECTION, true);
    fake_now = began_ms + 40 + 249;
    ck_assert(election_has_read_lease(node) && handover_may_skip(node));
    node->abilities = ~(unsigned)ABILITY_READ_LEASES;
    ck_assert(!election_has_read_lease(node));
    node->abilities = ABILITIES_ALL;
    fake_now++;
    ck_assert(!election_has_read_lease(node) && !handover_may_skip(node));

    /* The lease in etcd ends 2700 ms after the keepalive was sent. Neither a new read lease nor
     * parking outlasts it. */
    fake_now = began_ms + 2699;
    ck_assert(cluster_may_write(node));
    election_extend_read_lease(node, clock_boot_ms());
    fake_now++;
    ck_assert(!cluster_may_write(node) && !cluster_has_epoch(node) &&
              !election_has_read_lease(node));
    node->parked = true;
    ck_assert(!election_is_parked(node));
}
END_TEST

START_TEST(a_keepalive_gives_no_read_lease_and_proves_no_quorum)
{
    /* `leader` is the member that leads etcd. That member renews leases without a quorum, so only a
     * keepalive through another member may briefly count as a poll. */
    for (size_t leader = 0; leader < 2; leader++) { /* This master uses member 0 of etcd. */
        prepare();
        options.cluster.count = MEMBERS;
        server.leader = leader;
        start_as_leader();
        elapse(2000);
        poll_now();
        uint64_t read_ms = fake_now, until_ms = node->read_lease_until_ms;

        /* While reads fail, keepalives do not extend the read lease. */
        fake_etcd.reads = FAULT_AWAY;
        elapse(5000);
        ck_assert_uint_eq(node->read_lease_until_ms, until_ms);
        ck_assert(!cluster_reaches_etcd(node) && (node->polled_ms > read_ms) == (leader != 0));
    }
}
END_TEST

/* A poll is valid for three seconds, and for longer while the link to etcd is congested. */
START_TEST(a_leader_that_was_last_seen_long_ago_is_unknown)
{
    char leader[CLUSTER_ADDRESS_MAX];
    prepare();
    start_as_follower();
    fake_now = node->polled_ms + 2999;
    ck_assert(cluster_leader(node, leader));
    fake_now++;
    ck_assert(!cluster_leader(node, leader));
    others.is_congested = true;
    ck_assert(cluster_leader(node, leader));
    fake_now += HTTP_CONGESTION_GRACE_MS;
    ck_assert(!cluster_leader(node, leader));
}
END_TEST

START_TEST(a_term_ends_unless_a_full_etcd_could_elect_nobody)
{
    static const struct {
        const char *name;
        enum { REVOKED, LOSES_KEY, FROZEN, INDEX_ENDS_TERM, ROLLED_BACK } event;
        bool is_full, leads, parks;
    } rows[] = {
        {"revoked", .event = REVOKED},
        {"key deleted", .event = LOSES_KEY},
        {"frozen", .event = FROZEN},
        {"frozen while etcd is full", FROZEN, .is_full = true, .leads = true},
        {"append in doubt", .event = INDEX_ENDS_TERM},
        {"append in doubt while etcd is full", INDEX_ENDS_TERM, .is_full = true, .parks = true},
        {"rolled back", .event = ROLLED_BACK},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_leader();
        fake_etcd.writes = row->is_full ? FAULT_FULL : FAULT_NONE;

        if (row->event == REVOKED)
            end_lease(server.lease);
        else if (row->event == LOSES_KEY)
            remove_key(fake_key_find("/writer"));
        else if (row->event == FROZEN)
            fake_now = node->lease_until_ms;
        else if (row->event == INDEX_ENDS_TERM)
            db.term = 0;
        else
            put("/head", "99", 0); /* The log now ends before the index does. */
        poll_now();

        /* The master keeps its lease and the leader key only if it leads or is parked. */
        bool stays = row->leads || row->parks;
        ck_row(!!db.term == row->leads && cluster_may_write(node) == row->leads);
        ck_row(!!server.lease == stays && !!node->lease == stays);
        ck_row(!!fake_key_find("/writer") == stays && !!node->read_lease_until_ms == stays);
        ck_row((follower_role(node) == CLUSTER_ROLE_LEADER) == stays);
        ck_row(cluster_refusal(node) == (row->parks ? ST_NO_SPACE : ST_NOT_LEADER));

        /* Once etcd accepts writes, the master leads again, unless the log was rolled back. */
        fake_etcd.writes = FAULT_NONE;
        elapse(2000);
        ck_row(cluster_may_write(node) == (row->event != ROLLED_BACK) && !node->parked);
        ck_row(!!cluster_why_no_index(node) == (row->event == ROLLED_BACK));
    }

    /* A follower whose lease has ended registers again. */
    prepare();
    start_as_follower();
    end_lease(server.lease);
    elapse(2200);
    ck_assert(server.lease && fake_key_find("/members/a:1") && !server.is_emptied);

    /* It notices when etcd has lost the log. */
    remove_key(fake_key_find("/head"));
    poll_now();
    ck_assert(server.is_emptied);
}
END_TEST

/* Appends an entry that counts as two changes. For the key INDEX_SEQUENCE, the value makes it a
 * long skip of sequence numbers, which old releases cannot decode. */
static enum status append(uint64_t term, const char *key)
{
    SCOPED_BUF ops = BUF_INIT;
    entry_add_op(&ops, "", key, strlen(key), "9000000000", 10);
    return cluster_log(node)->append(node, term, HEAD + 1, 2, &ops);
}

START_TEST(an_append_is_fenced)
{
    static const struct {
        const char *name;
        enum status st;
        uint64_t proposed;
        enum fake_fault writes;
        bool has_ended, has_expired, has_new_key, has_new_lease, skips;
    } rows[] = {
        {"success", ST_OK, .proposed = HEAD + 2},
        {"etcd is full", ST_NO_SPACE, HEAD, .writes = FAULT_FULL},
        {"no response", ST_OUTCOME_UNKNOWN, HEAD + 2, .writes = FAULT_LOST},
        {"the term has ended", ST_NOT_LEADER, HEAD, .has_ended = true},
        {"the lease may have expired", ST_NOT_LEADER, HEAD, .has_expired = true},
        {"a key of another term", ST_NOT_LEADER, HEAD + 2, .has_new_key = true},
        {"a key of another lease", ST_NOT_LEADER, HEAD + 2, .has_new_lease = true},
        {"a long skip with an old master", ST_TOO_LARGE, HEAD, .skips = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        put("/positions/b:1", "100", 0); /* A position without abilities is from an old release. */
        start_as_leader();
        hold(ELECTION, true);

        /* The master relies on its lease for 2700 ms, of which the start has used 300. */
        fake_now += row->has_expired ? 2400 : 10;
        uint64_t term = db.term, sent_ms = clock_boot_ms(), until_ms = node->read_lease_until_ms;
        db.term += row->has_ended;
        fake_key_find("/writer")->created += row->has_new_key;
        fake_key_find("/writer")->lease += row->has_new_lease;
        fake_etcd.writes = row->writes;
        server.delay_ms = 40;

        /* Only a successful append advances the log and extends the read lease. */
        ck_row(append(term, row->skips ? INDEX_SEQUENCE : "/key") == row->st);
        ck_row(node->proposed == row->proposed &&
               !strcmp(value_of("/head"), row->st ? "100" : "102"));
        ck_row(node->read_lease_until_ms == (row->st ? until_ms : sent_ms + 250));
        ck_row((node->unsynced_bytes > 0) == !row->st);
    }
}
END_TEST

/* --- Sickness and stepping down --- */

START_TEST(a_symptom_that_lasts_makes_a_master_sick)
{
    static const struct {
        const char *name;
        enum sickness_kind kind;
        struct index db;
        unsigned ttl_ms, min_replicas;
        bool blocks_loop, lacks_etcd, lags;
    } rows[] = {
        {"a disk that is just fast enough", SICK_NOT, .db.sync_ms = 499},
        {"a slow disk", SICK_DISK_SLOW, .db.sync_ms = 500},
        {"a disk that hangs", SICK_DISK_HANGS, .db.sync_ms = 8000},
        {"I/O errors", SICK_DISK_FAILS, .db.sync_error = EIO},
        {"no space", SICK_DISK_FULL, .db.sync_error = ENOSPC},
        {"a quota", SICK_DISK_FULL, .db.sync_error = EDQUOT},
        {"only the reserve is left", SICK_DISK_FULL, .db.is_full = true},
        {"enough volumes", SICK_NOT, .db.volumes_down = 1},
        {"too few volumes", SICK_NO_VOLUMES, .db.volumes_down = 2},
        {"all volumes of a small store", SICK_NOT, .min_replicas = 4},
        {"no quorum of volumes", SICK_NO_VOLUMES, .db.lacks_quorum = true},
        {"commits wait", SICK_INDEX_STUCK, .db.queued = 1},
        {"entries wait", SICK_INDEX_STUCK, .lags = true},
        {"commits wait for etcd", SICK_NOT, .db.queued = 1, .lacks_etcd = true},
        {"a long --session-ttl", SICK_NOT, .db.queued = 1, .ttl_ms = 10000},
        {"a blocked loop", SICK_LOOP_STUCK, .blocks_loop = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_follower();
        hold(FOLLOWER, true);

        struct index healthy = db;
        db = row->db;
        db.sequence = HEAD - row->lags;
        options.session_ttl_ms = row->ttl_ms;
        options.min_replicas = row->min_replicas ? row->min_replicas : 2;
        fake_posts.wait = row->blocks_loop;
        fake_etcd.reads = row->lacks_etcd ? FAULT_AWAY : FAULT_NONE;

        /* Most symptoms must last for five seconds, or for --session-ttl if that is longer. I/O
         * errors count sooner, after three probes. */
        elapse(row->db.sync_error ? 3600 : 4600);
        ck_row(row->kind == SICK_DISK_FULL || !self_check_result(self.self_check).kind);
        elapse(row->db.sync_error ? 100 : 2100);
        ck_row(self_check_result(self.self_check).kind == row->kind);

        /* The master recovers once the symptom has ended, but a slow disk takes longer. */
        db = healthy;
        fake_posts.wait = false;
        deliver_posts();
        elapse(2000);
        ck_row(row->kind != SICK_DISK_SLOW || self_check_result(self.self_check).kind);
        elapse(2000);
        ck_row(!self_check_result(self.self_check).kind);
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
        const char *b, *c; /* The status of the other masters, or NULL if they are not running. */
        bool is_full, etcd_is_full, steps_down;
    } rows[] = {
        {"all are healthy", .b = FOLLOWS("")},
        {"sick and alone", .is_full = true},
        {"a healthy follower", FOLLOWS(""), .is_full = true, .steps_down = true},
        {"one is less sick", FOLLOWS(SICK("disk-slow")), FOLLOWS(SICK("disk-hangs")),
         .is_full = true, .steps_down = true},
        {"equally sick", FOLLOWS(SICK("no-volumes")), .is_full = true},
        {"the other is joining", "{\"role\":\"joining\"}", .is_full = true},
        {"the other is refused", "{\"role\":\"refused\"}", .is_full = true},
        {"etcd is full", FOLLOWS(MISSES_A), .etcd_is_full = true},
        {"both cannot reach it", FOLLOWS(MISSES_A), FOLLOWS(MISSES_A), .steps_down = true},
        {"half cannot reach it", FOLLOWS(MISSES_A), .c = FOLLOWS(REACHES_ALL)},
        {"an old release has no vote", FOLLOWS(MISSES_A), FOLLOWS(""), .steps_down = true},
        {"the witness reaches no volumes", .b = FOLLOWS(MISSES_A SICK("no-volumes"))},
        {"the witness is stuck", FOLLOWS(MISSES_A SICK("loop-stuck")), .c = FOLLOWS("")},
        {"the witness is cut off", FOLLOWS(MISSES_A SICK("cut-off")), FOLLOWS(""),
         .steps_down = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_leader();
        db.is_full = row->is_full;
        fake_etcd.writes = row->etcd_is_full ? FAULT_FULL : FAULT_NONE;
        if (row->b)
            put("/members/b:1", row->b, OTHER_LEASE);
        if (row->c)
            put("/members/c:1", row->c, OTHER_LEASE);

        /* A leader never steps down at once. */
        elapse(3800);
        ck_row(cluster_may_write(node));
        elapse(2000);
        ck_row(cluster_may_write(node) == !row->steps_down);
    }
}
END_TEST

/* Returns the whole seconds until this master begins or ceases to lead. */
static unsigned seconds_until(bool leads)
{
    unsigned ms = 0;
    for (; cluster_may_write(node) != leads && ms < 30000; ms += 50)
        elapse(50);
    return ms / 1000;
}

/* Sets this master's entry in the list. The thread MEMBER_KEYS must be held. */
static void list_as(const char *own)
{
    struct etcd_kv kvs[] = {
        {.key = "/members/a:1", .value = (char *)own, .value_len = strlen(own)},
        {.key = "/members/b:1", .value = FOLLOWS(""), .value_len = strlen(FOLLOWS(""))}};
    roll_call_update(node, &(struct etcd_response){.kvs = kvs, .count = 2});
    poll_now();
}

/* The rows run in order. Each has this master's status, a pause before it, and the seconds until
 * the master steps down. The wait is 3 seconds, and doubles if the same sickness recurs within 30
 * minutes. Load cannot cause a disk to be full, to hang or to fail. */
START_TEST(a_sickness_that_load_can_cause_doubles_the_wait)
{
    static const struct {
        const char *name;
        unsigned minutes_later, seconds;
    } rows[] = {
        {FOLLOWS(SICK("disk-slow")), 0, 3},   {FOLLOWS(SICK("disk-slow")), 0, 6},
        {FOLLOWS(SICK("disk-slow")), 29, 12}, {FOLLOWS(SICK("disk-slow")), 30, 3},
        {FOLLOWS(SICK("loop-stuck")), 0, 3},  {FOLLOWS(SICK("disk-full")), 0, 3},
        {FOLLOWS(SICK("disk-full")), 0, 3},   {FOLLOWS(SICK("disk-hangs")), 0, 3},
        {FOLLOWS(SICK("disk-hangs")), 0, 3},  {FOLLOWS(SICK("disk-fails")), 0, 3},
        {FOLLOWS(SICK("disk-fails")), 0, 3},
    };

    prepare();
    start_as_follower();
    hold(MEMBER_KEYS, true);
    elapse(4000);

    list_as(rows[0].name);
    end_lease(OTHER_LEASE);
    ck_assert_uint_eq(seconds_until(true), 3); /* A sick leader is better than none. */
    elapse(2000);
    list_as(FOLLOWS("")); /* A recovery restarts the wait. */

    FOR_EACH (row, rows) {
        fake_now += row->minutes_later * UINT64_C(60000);
        (void)seconds_until(true);
        list_as(row->name);
        ck_row(seconds_until(false) == row->seconds);
        list_as(FOLLOWS(""));
        ck_row(seconds_until(true) == 3); /* The others get a head start. */
    }
}
END_TEST

/* Runs the checks of other masters for some ticks of 500 ms, and ends each check with `st`. Any
 * HTTP response, even 503, shows that a master is reachable. */
static void end_checks(unsigned ticks, enum status st)
{
    while (ticks--) {
        time_passes(500);
        elapse(0);
        ck_assert(!call_to("a:1"));
        if (calls.first)
            call_ends(calls.first, st, st ? 0 : 503);
    }
}

START_TEST(a_master_is_unreachable_after_three_checks_and_five_seconds)
{
    /* This master waits until a check from every other master has reached it. */
    prepare();
    put("/members/b:1", FOLLOWS(""), OTHER_LEASE);
    ck_assert(!peer_check_all_arrived(node));
    start_as_follower();
    ck_assert(!peer_check_all_arrived(node) && cluster_has_other_masters(node));
    peer_check_note(node, "b:1");
    ck_assert(peer_check_all_arrived(node));

    /* Ten failed checks do not span five seconds yet, but eleven do. */
    struct peer_check *check = peer_check_new(&only_worker);
    end_checks(10, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1"));
    end_checks(1, ST_UNAVAILABLE);
    ck_assert(cluster_cannot_reach(node, "b:1") && !cluster_cannot_reach(node, "c:1"));

    /* The verdict is published in etcd, and one successful check withdraws it. */
    end_checks(2, ST_UNAVAILABLE);
    ck_assert(strstr(value_of("/members/a:1"), "\"unreachable\":[\"b:1\"]"));
    end_checks(1, ST_OK);
    ck_assert(!cluster_cannot_reach(node, "b:1"));

    /* Time alone is not enough, because three checks must fail. */
    time_passes(20000); /* This master is frozen during a check. */
    end_checks(2, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1"));

    /* After a master has lost its lease, the verdict is kept for a while and then forgotten. */
    end_checks(1, ST_UNAVAILABLE);
    end_lease(OTHER_LEASE);
    end_checks(8, ST_UNAVAILABLE);
    ck_assert(cluster_cannot_reach(node, "b:1"));
    end_checks(8, ST_UNAVAILABLE);
    ck_assert(!cluster_cannot_reach(node, "b:1") && !cluster_has_other_masters(node));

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
 * Slot 0 is for any other request. */
static struct read_index_wait *new_request(unsigned slot)
{
    outcome = WAITS;
    pending = (struct read_index_wait){.done = record_outcome, .slot = slot};
    return &pending;
}

/* Returns whether the request waits for `ms`, and then ends with `st` within 100 ms. */
static bool ends_after(unsigned ms, enum status st)
{
    elapse(ms ? ms - 1 : 0);
    bool has_waited = !ms || outcome == WAITS;
    elapse(ms ? 101 : 0);
    return has_waited && outcome == st;
}

/* A write is held for 10 seconds at most. `ms` is the expected wait. It is shorter if the write has
 * waited before (`waited_ms`), or if etcd failed 300 ms plus `earlier_ms` before the write
 * arrived. */
START_TEST(a_write_waits_for_a_leader_that_is_confirmed)
{
    static const struct {
        const char *name;
        bool leads, responds, lacks_etcd, is_parked;
        unsigned earlier_ms, waited_ms, ms;
        enum status st;
    } rows[] = {
        {"a poll confirms this leader", .leads = true},
        {"nothing confirms this leader", .leads = true, .lacks_etcd = true, .ms = 10000,
         .st = ST_NOT_LEADER},
        {"etcd is full", .leads = true, .is_parked = true},
        {"the leader responds", .responds = true},
        {"the leader is frozen", .ms = 10000},
        {"the write has waited before", .waited_ms = 9000, .ms = 1000},
        {"a long outage", .lacks_etcd = true, .earlier_ms = 9000, .ms = 700},
    };

    FOR_EACH (row, rows) {
        prepare();
        (row->leads ? start_as_leader : start_as_follower)();
        poll_now();
        others.head = row->responds ? "" : NULL;
        fake_etcd.reads = row->lacks_etcd ? FAULT_AWAY : FAULT_NONE;
        fake_etcd.writes = row->leads ? FAULT_NONE : fake_etcd.reads;
        if (row->is_parked) {
            fake_etcd.writes = FAULT_FULL;
            db.term = 0;
            poll_now();
        }
        elapse(300 + row->earlier_ms);

        new_request(0)->waited_ms = row->waited_ms;
        handover_await(node, &pending);
        ck_row(ends_after(row->ms, row->st));
    }
}
END_TEST

START_TEST(each_read_of_a_batch_waits_for_its_own_slot)
{
    static struct read_index_wait other = {.done = record_outcome, .slot = 6};
    prepare();
    start_as_follower();
    hold(FOLLOWER, true);

    /* The leader responds with its lease, and the last change of each slot, separated by dots. */
    others.head = "7 101.102";
    read_index_pass(node, new_request(5), 0);
    read_index_pass(node, &other, 0);
    elapse(0);

    ck_assert_uint_eq(other.sequence, 101);
    ck_assert_uint_eq(pending.sequence, 102);
}
END_TEST

/* The leader responds with "LEASE CHANGE", or with "LEASE -" if the slot is just being changed.
 * Without a usable response, the follower needs the head of the log in etcd. */
START_TEST(a_read_on_a_follower_waits_for_what_it_must_see)
{
    static const struct {
        const char *name, *response; /* The log ends at 103. */
        unsigned slot;
        uint64_t requested, needed;
    } rows[] = {
        {"the leader's head", "7 102", .needed = 102},
        {"the client asks for more", "7 101", .requested = 102, .needed = 102},
        {"a frozen leader", .needed = 103},
        {"another master at that address", "77 100", .needed = 103},
        {"another lease", "6 100", .needed = 103},
        {"an old change of the slot", "7 90", .slot = 5, .needed = HEAD},
        {"a new change of the slot", "7 101", .slot = 5, .needed = 101},
        {"a busy slot", "7 -", .slot = 5, .needed = 103},
        {"a slot, and a frozen leader", .slot = 5, .needed = 103},
    };

    FOR_EACH (row, rows) {
        prepare();
        start_as_follower();
        hold(FOLLOWER, true);
        put("/head", "103", 0);
        others.head = row->response;

        /* The read continues exactly when the follower has applied the change that it needs. */
        ck_row(!read_index_is_current(node, row->slot));
        read_index_pass(node, new_request(row->slot), row->requested);
        elapse(0);
        ck_row(cluster_is_behind(node) == (row->needed > HEAD) && node->head >= HEAD);
        while (outcome == WAITS && db.sequence < 110)
            read_index_applied(node, ++db.sequence);
        ck_row(outcome == ST_OK && db.sequence == row->needed);
    }

    /* A read that needs a change beyond the log fails after three seconds. */
    read_index_reach(node, new_request(0), 104);
    ck_assert(ends_after(3000, ST_LAGGING));

    /* Without etcd, the first read fails after five seconds, and the next read at once. */
    poll_now();
    fake_etcd.reads = fake_etcd.writes = FAULT_AWAY;
    read_index_pass(node, new_request(0), 0);
    ck_assert(ends_after(5000, ST_LAGGING));
    read_index_pass(node, new_request(0), 0);
    ck_assert(ends_after(0, ST_LAGGING));

    /* A read fails at once if the head of the log is malformed. */
    fake_etcd.reads = FAULT_NONE;
    put("/head", "x", 0);
    read_index_pass(node, new_request(0), 0);
    ck_assert(ends_after(0, ST_LAGGING));
}
END_TEST

START_TEST(a_read_on_the_leader_waits_for_its_own_append)
{
    unsigned slot = read_slot_of_object("/key", 4);
    char text[HEAD_TEXT];
    SCOPED_BUF out = BUF_INIT;
    prepare();
    start_as_leader();

    /* An append that is not applied yet affects only its own slot, and reads without a slot.
     * Followers are told this master's lease, 8, and "-" for the busy slot. */
    ck_assert(read_index_is_current(node, 0) && !append(db.term, "/key"));
    ck_assert(!read_index_is_current(node, 0) && !read_index_is_current(node, slot));
    ck_assert(read_index_is_current(node, slot + 1));
    ck_assert_str_eq(read_index_describe(node, text), "8 100");
    (void)snprintf(text, sizeof text, "%u.%u", slot, slot + 1);
    ck_assert(read_index_describe_slots(node, text, &out));
    ck_assert_str_eq(buf_text(&out), "8 -.100");

    /* A read of that slot waits until the append has been applied. */
    read_index_pass(node, new_request(slot), 0);
    elapse(400);
    ck_assert(outcome == WAITS && !read_index_describe_slots(node, text, &out));
    read_index_applied(node, db.sequence = HEAD + 2);
    ck_assert_int_eq(outcome, ST_OK);

    /* The slot still reports its last change if the proposed sequence number goes back. */
    poll_now();
    node->proposed = HEAD; /* An append of an earlier term has failed late. */
    buf_clear(&out);
    ck_assert(read_index_describe_slots(node, text, &out));
    ck_assert_str_eq(buf_text(&out), "8 102.100");

    /* A read does not wait for ever for an append. */
    node->proposed = HEAD + 3; /* This append never reaches the log. */
    read_index_pass(node, new_request(0), 0);
    elapse(500);
    ck_assert_int_eq(outcome, ST_OK);
}
END_TEST

/* --- Attaching and catching up --- */

/* The log belongs to the store "ours". Its only entry has the changes 91 to 100, from term 1, and
 * `mark` is the first change and the term of the last entry that the index has applied.
 * `is_managed` sets --cluster-maintain. Member 0 of etcd is on this machine, and member 1 is
 * elsewhere. */
START_TEST(an_index_must_belong_to_the_log)
{
    static const struct {
        const char *name;
        enum follower_state state; /* FOLLOWER_ATTACHING means that it must try again. */
        struct index db;
        bool began_blank, is_managed;
        size_t member;
    } rows[] = {
        {"at the head", FOLLOWER_ACTIVE, .db = {"ours", .recorded = HEAD}},
        {"ahead of the log", FOLLOWER_REFUSED, .db = {"ours", .recorded = HEAD + 1}},
        {"another store", FOLLOWER_REFUSED, .db.id = "other", .began_blank = true},
        {"used alone", FOLLOWER_REFUSED, .db = {"ours", .has_left_log = true}},
        {"empty", FOLLOWER_EMPTY, .db = {"new", .is_blank = true}},
        {"empty, like the store at first",
         FOLLOWER_ACTIVE,
         {"new", .is_blank = true},
         .began_blank = true},
        {"empty, and of this store", FOLLOWER_ACTIVE, .db = {"ours", .is_blank = true}},
        {"the same last entry", FOLLOWER_ACTIVE, .db = {"ours", .mark = {91, 1}}},
        {"another last entry", FOLLOWER_REFUSED, .db = {"ours", .mark = {91, 2}}},
        {"no entry begins there", FOLLOWER_REFUSED, .db = {"ours", .mark = {92, 1}}},
        {"its last entry was trimmed", FOLLOWER_ACTIVE, .db = {"ours", .mark = {90, 2}}},
        {"another store in its own etcd", FOLLOWER_REFUSED, .db.id = "other", .is_managed = true},
        {"another store elsewhere", FOLLOWER_ATTACHING, .db.id = "other", .is_managed = true,
         .member = 1},
        {"this store elsewhere", FOLLOWER_ACTIVE, .db.id = "ours", .is_managed = true, .member = 1},
        {"a new index, elsewhere",
         FOLLOWER_EMPTY,
         {"new", .is_blank = true, .has_left_log = true},
         .is_managed = true,
         .member = 1},
        {"the operator's etcd", FOLLOWER_REFUSED, .db.id = "other", .member = 1},
    };

    FOR_EACH (row, rows) {
        enum follower_state state = FOLLOWER_ATTACHING;
        prepare();
        put_entry(91, HEAD);
        if (row->began_blank)
            put("/store", "{\"id\":\"ours\",\"born\":5,\"blank\":true}", 0);
        db = row->db;
        options.cluster_maintain = row->is_managed;
        etcd_select(node->etcd, row->member);

        enum status st = follower_attach(node, node->etcd, &state);
        ck_row(state == row->state && !!st == (state == FOLLOWER_ATTACHING));
        ck_row(st ? !etcd_selected(node->etcd) : node->head == HEAD);
        ck_row(server.is_pinned == (row->is_managed && !st));
        ck_row(db.born_ms == (row->began_blank && db.is_blank ? 5 : 0));
    }

    /* A master refuses to start with the last row's index, which belongs to another store. */
    self.self_check = self_check_start(&self);
    ck_assert_int_eq(cluster_start(node, 1), ST_FOREIGN);
}
END_TEST

static void create_another_log(void)
{
    put("/store", "{\"id\":\"other\"}", 0);
    put("/head", "7", 0);
}

START_TEST(only_the_first_master_creates_the_log)
{
    static const struct {
        const char *name, *store, *head;
        enum fake_fault fault;
        enum follower_state state;
        bool is_blank, joins;
    } rows[] = {
        {"first", "{\"id\":\"ours\",\"base\":100,\"born\":0}", "100", .state = FOLLOWER_ACTIVE},
        {"empty", "\"blank\":true", "100", .state = FOLLOWER_ACTIVE, .is_blank = true},
        {"lost response", "ours", "100", FAULT_DONE, .state = FOLLOWER_ACTIVE},
        /* Another master runs create_another_log() just before this master's write. */
        {"second", "other", "7", FAULT_USURPED, .state = FOLLOWER_REFUSED},
        {"--cluster-join", "", "", .joins = true},
    };

    FOR_EACH (row, rows) {
        enum follower_state state = FOLLOWER_ATTACHING;
        prepare();
        fake_etcd_clear();
        fake_etcd.writes = row->fault;
        fake_etcd.usurp = create_another_log;
        db.has_left_log = options.cluster_maintain = true;
        db.is_blank = row->is_blank;
        options.cluster_join = row->joins;

        ck_row(!!follower_attach(node, node->etcd, &state) == row->joins && state == row->state);
        ck_row(strstr(value_of("/store"), row->store) && !strcmp(value_of("/head"), row->head));
        ck_row(cluster_awaits_index(node) == row->joins && db.has_left_log == row->joins);
        ck_row(server.is_pinned == !row->joins);
    }
}
END_TEST

START_TEST(a_follower_that_misses_entries_loads_a_checkpoint)
{
    static const struct {
        const char *name;
        enum follower_state state;
        uint64_t sequence, first, checkpoint; /* The log has the changes from `first` to 102. */
        bool is_blank;
    } rows[] = {
        {"no gap", FOLLOWER_ACTIVE, 102, .first = 101},
        {"a gap", FOLLOWER_ACTIVE, 102, .first = 102, .checkpoint = 101},
        {"no entry is left", FOLLOWER_ACTIVE, 102, .checkpoint = 102},
        {"an older checkpoint", FOLLOWER_JOINING, HEAD, .checkpoint = 99},
        {"no checkpoint", FOLLOWER_EMPTY, HEAD, .is_blank = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        put("/members/b:1", "{\"role\":\"writer\"}", OTHER_LEASE);
        put("/members/c:1", FOLLOWS(""), OTHER_LEASE);
        put("/members/d:1", "{\"role\":\"joining\"}", OTHER_LEASE);
        start_as_follower();

        db.is_blank = row->is_blank;
        others.checkpoint = row->checkpoint;
        put("/head", "102", 0);
        if (row->first)
            put_entry(row->first, 102);
        poll_now();

        bool is_active = row->state == FOLLOWER_ACTIVE;
        ck_row(node->state == row->state && db.sequence == row->sequence);
        ck_row(node->caught_up == is_active &&
               cluster_ready(node) == (is_active ? ST_OK : ST_LAGGING));
        ck_row(follower_role(node) == (is_active ? CLUSTER_ROLE_FOLLOWER : CLUSTER_ROLE_JOINING));
        ck_row(cluster_awaits_index(node) == row->is_blank && !cluster_is_behind(node));

        /* If there is a gap, the master asks the follower "c" for a checkpoint before the leader
         * "b", and never asks "d", which is joining. */
        ck_row(!strcmp(others.sources, row->first == 101 ? "" : "http://c:1 http://b:1 "));
        ck_row(db.volumes_set == (row->checkpoint > HEAD) && !node->unsynced_bytes == !row->first);

        /* A master that has not caught up is never ready. */
        node->caught_up = false;
        ck_row(cluster_ready(node) == ST_LAGGING);
    }
}
END_TEST

START_TEST(an_ability_needs_every_master)
{
    static const struct {
        const char *name; /* The position of the oldest master. */
        unsigned added;   /* The abilities that the previous row lacks. */
    } rows[] = {
        {"1", 0},
        {"1 versions", ABILITY_VERSIONS},
        {"1 versions leases", ABILITY_READ_LEASES},
        {"1 versions leases skips", ABILITY_LONG_SKIPS},
        {"1 versions leases skips deposits", ABILITY_DEPOSITS},
        {"1 versions leases skips deposits fragments", ABILITY_FRAGMENTS},
        {"1 versions leases skips deposits fragments conditions", ABILITY_POLICIES_1_4},
    };

    unsigned expected = 0;
    char old[CLUSTER_ADDRESS_MAX];

    /* A master that has not started assumes no abilities. */
    prepare();
    ck_assert(!cluster_old_master(node, old) && !cluster_abilities(node));
    start_as_follower();

    /* The cluster has only the abilities of its oldest master. */
    FOR_EACH (row, rows) {
        put("/positions/b:1", row->name, 0);
        put("/positions/c:1", rows[6].name, 0);
        put("/positions/d:1", value_of("/positions/a:1"), 0);
        elapse(2000);
        expected |= row->added;
        ck_row(cluster_old_master(node, old) && !strcmp(old, expected ? "" : "b:1"));
        ck_row(cluster_abilities(node) == expected);
    }

    /* Once the old masters are gone, all abilities apply. This master restores its own position. */
    remove_key(fake_key_find("/positions/a:1"));
    remove_key(fake_key_find("/positions/b:1"));
    remove_key(fake_key_find("/positions/c:1"));
    elapse(3000);
    expected |= ABILITY_POLICIES_1_5 | ABILITY_GROUPS | ABILITY_CLIENT_KEYS | ABILITY_CALLER_ARNS;
    ck_assert(cluster_abilities(node) == expected && fake_key_find("/positions/a:1"));
    ck_assert_str_eq(
        strchr(value_of("/positions/a:1"), ' '),
        " versions leases skips deposits fragments conditions if-match client-keys caller-arns");
    ck_assert(node->rank == 1 && cluster_known_master(node, 1, old) &&
              !cluster_known_master(node, 2, old));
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
        uint64_t trimmed, unsynced;
        bool is_dropped, has_restarted, must_trim, is_unpublished, follows, is_full, is_refused;
    } rows[] = {
        {"all are current", "100", .trimmed = 100},
        {"one lags", "80 versions", .trimmed = 80},
        {"at the limit", "69", .trimmed = 69},
        {"beyond the limit", "68", 69, .is_dropped = true},
        {"the leader has just started", "5", 5, .has_restarted = true},
        {"the leader has not synced", "100", 90, .unsynced = 10},
        {"the same, without a position", "100", 90, .unsynced = 10, .is_unpublished = true},
        {"the same, beyond the limit", "5", 50, .unsynced = 50, .is_dropped = true},
        {"no positions", .is_unpublished = true},
        {"etcd stays full", "80", 100, .must_trim = true, .is_dropped = true},
        {"a follower", "80", .follows = true},
        {"a full etcd without a leader", "80", 80, .is_full = true},
        {"the same, on a refused index", "80", .is_full = true, .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare();
        if (row->position)
            put("/positions/b:1", row->position, 0);
        if (row->follows)
            put("/writer", "b:1", OTHER_LEASE);

        /* Each change counts as twice 50 bytes, so the 3100 bytes of --log-retain hold 31
         * changes. */
        for (uint64_t half = 2; half < 2 * HEAD + 2 && !row->has_restarted; half++)
            log_gc_count(node, half / 2, 50);
        db.unsynced = row->unsynced;
        node->must_trim = row->must_trim;
        node->state = row->is_refused ? FOLLOWER_REFUSED : FOLLOWER_ATTACHING;
        fake_etcd.writes = row->is_full ? FAULT_FULL : FAULT_NONE;

        start();
        hold(MEMBER_KEYS, row->is_unpublished);
        elapse(row->is_full ? 1000 : 5000);
        ck_row(server.trimmed == row->trimmed);
        ck_row(!row->position || !fake_key_find("/positions/b:1") == row->is_dropped);
        ck_row(!!server.compacted == (row->is_full && row->trimmed));
    }

    /* The position is published only once the log's collector runs, and omits unsynced changes. */
    prepare();
    db.unsynced = 10;
    start();
    hold(LOG_GC, true);
    elapse(500);
    ck_assert(!fake_key_find("/positions/a:1"));
    hold(LOG_GC, false);
    elapse(500);
    ck_assert(!strncmp(value_of("/positions/a:1"), "90 ", 3));

    /* Once the index is synced, the log is trimmed to its head, and etcd is compacted. */
    db.unsynced = 0;
    fake_etcd.revision += 1000;
    elapse(10000);
    ck_assert(server.trimmed == HEAD && server.compacted);
}
END_TEST

/* The trace has "OPERATION@MEMBER" for each request to etcd. Member 1 has no quorum, and is
 * skipped. */
START_TEST(a_full_etcd_is_defragmented_before_the_log_is_given_up)
{
    for (int leads = 0; leads < 2; leads++) {
        prepare();
        options.cluster.count = MEMBERS;
        options.cluster_maintain = server.has_alarm = server.lacks_quorum[1] = true;
        put("/positions/b:1", "80", 0);

        /* The leader acts after a few seconds, and a follower only after more than a minute. */
        (leads ? start_as_leader : start_as_follower)();
        elapse(leads ? 3000 : 67000);
        ck_trace("");
        elapse(1000);
        ck_trace("compaction@0 defragment@0 defragment@2 alarm@2 ");
    }

    /* The entries that "b" needs are trimmed only if etcd stays full. */
    ck_assert_uint_eq(server.trimmed, 80);
    elapse(13000);
    ck_assert(server.trimmed == HEAD && !node->must_trim);
}
END_TEST

/* The members 0, 1 and 2 of etcd run on "a", "b" and "c", and have the IDs 1, 2 and 3. Only "b" has
 * a healthy disk. */
START_TEST(the_leader_of_etcd_leaves_a_slow_disk)
{
    for (size_t leader = 0; leader < 2; leader++) {
        prepare();
        options.cluster.count = MEMBERS;
        options.cluster_maintain = true;
        server.leader = leader;
        db.sync_ms = 600; /* A disk is slow from 500 ms. */
        put("/members/c:1", FOLLOWS(SICK("disk-hangs")), OTHER_LEASE);

        /* Leadership moves after a while, and only if this machine's member of etcd has it. */
        start_as_follower();
        elapse(6000);
        ck_trace("");
        elapse(20000);
        ck_trace(leader ? "" : "transfer-leadership@0{\"targetID\":\"2\"} ");
        ck_assert(node->unanswered_ms[0] && !node->unanswered_ms[1] && node->unanswered_ms[2]);
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_term_begins_after_the_read_lease_of_the_predecessor, 1},
                                   {only_a_master_with_the_complete_log_leads, 1},
                                   {leases_count_from_the_request_and_end_by_the_clock, 1},
                                   {a_keepalive_gives_no_read_lease_and_proves_no_quorum, 1},
                                   {a_leader_that_was_last_seen_long_ago_is_unknown, 1},
                                   {a_term_ends_unless_a_full_etcd_could_elect_nobody, 1},
                                   {an_append_is_fenced, 1},
                                   {a_symptom_that_lasts_makes_a_master_sick, 1},
                                   {each_sickness_has_its_severity, 1},
                                   {a_leader_gives_way_only_to_a_better_master, 1},
                                   {a_sickness_that_load_can_cause_doubles_the_wait, 1},
                                   {a_master_is_unreachable_after_three_checks_and_five_seconds, 1},
                                   {a_write_waits_for_a_leader_that_is_confirmed, 1},
                                   {each_read_of_a_batch_waits_for_its_own_slot, 1},
                                   {a_read_on_a_follower_waits_for_what_it_must_see, 1},
                                   {a_read_on_the_leader_waits_for_its_own_append, 1},
                                   {an_index_must_belong_to_the_log, 1},
                                   {only_the_first_master_creates_the_log, 1},
                                   {a_follower_that_misses_entries_loads_a_checkpoint, 1},
                                   {an_ability_needs_every_master, 1},
                                   {options_that_differ_for_ten_seconds_are_reported, 1},
                                   {the_log_keeps_what_a_master_needs, 1},
                                   {a_full_etcd_is_defragmented_before_the_log_is_given_up, 1},
                                   {the_leader_of_etcd_leaves_a_slow_disk, 1},
                                   {NULL, 0}};
    return play_all("master_cluster", tests, be_quiet, stop);
}
