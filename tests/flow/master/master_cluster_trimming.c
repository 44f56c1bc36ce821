/*
 * How the masters of a cluster trim the log, and how they maintain an etcd that is full or slow.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, and `server` and `fake_etcd` are etcd. prepare() resets them, so that the index and the
 * log end at the change HEAD (100). elapse() runs the threads for some milliseconds.
 * cluster_fixture.h describes the keys of etcd and the other helpers.
 */
#include "tests/flow/master/cluster_fixture.h"

/* `position` is that of "b:1", and `is_dropped` means that the leader deletes this position.
 * `trimmed` is the last change that must be deleted from the log. */
TEST(the_log_keeps_what_a_master_needs)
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

TEST(the_position_and_the_trimming_follow_what_is_on_the_disk)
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

TEST(a_follower_defragments_a_full_etcd_only_after_more_than_a_minute)
{
    prepare_a_full_etcd();
    start_as_follower();

    elapse(67000);
    ck_trace("");

    elapse(1000);
    ck_trace(MAINTENANCE);
}

TEST(the_leader_defragments_a_full_etcd_before_it_gives_up_the_log)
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

/* The members 0, 1 and 2 of etcd run on "a", "b" and "c", and have the IDs 1, 2 and 3. Only "b" has
 * a healthy disk. */
TEST(the_leader_of_etcd_leaves_a_slow_disk)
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

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
