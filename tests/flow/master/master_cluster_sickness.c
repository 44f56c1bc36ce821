/*
 * When a master of a cluster counts as sick or unreachable, and when a leader gives way to another
 * master.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, and `server` and `fake_etcd` are etcd. prepare() resets them, so that the index and the
 * log end at the change HEAD (100). elapse() runs the threads for some milliseconds.
 * cluster_fixture.h describes the keys of etcd and the other helpers.
 */
#include "tests/flow/master/cluster_fixture.h"

/* A master is sick if its own checks find a lasting fault. */
static enum sickness_kind sickness(void)
{
    return self_check_result(self.self_check).kind;
}

/* The store has three volumes, and an upload needs two unless the row sets `min_replicas`. */
TEST(a_symptom_that_lasts_makes_a_master_sick)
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

TEST(each_sickness_has_its_severity)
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

TEST(a_leader_gives_way_only_to_a_better_master)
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
        {.name = "the witness reaches no volumes",
         .status_of_b = FOLLOWS(MISSES_A SICK("no-volumes"))},
        {.name = "the witness is stuck",
         .status_of_b = FOLLOWS(MISSES_A SICK("loop-stuck")),
         .status_of_c = FOLLOWS(REACHES_ALL SICK("no-volumes"))},
        {.name = "the witness is cut off",
         .status_of_b = FOLLOWS(MISSES_A SICK("cut-off")),
         .status_of_c = FOLLOWS(REACHES_ALL SICK("no-volumes")),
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
TEST(a_sickness_that_load_can_cause_doubles_the_wait)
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

TEST(a_master_knows_when_a_check_from_every_other_master_has_reached_it)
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

TEST(a_master_is_unreachable_after_three_checks_and_five_seconds)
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

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
