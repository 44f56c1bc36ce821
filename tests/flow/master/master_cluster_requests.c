/*
 * How long a read or a write waits on a master of a cluster, and how it ends.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, and `server` and `fake_etcd` are etcd. prepare() resets them, so that the index and the
 * log end at the change HEAD (100). elapse() runs the threads for some milliseconds.
 * cluster_fixture.h describes the keys of etcd and the other helpers.
 */
#include "tests/flow/master/cluster_fixture.h"

#define WAITS ST_INTERNAL /* The outcome of a request that has not ended yet. */

static struct read_index_wait pending;
static enum status outcome;

static void record_outcome(void *, enum status st)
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
TEST(a_write_waits_for_a_leader_that_is_confirmed)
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

TEST(each_read_of_a_batch_waits_for_its_own_slot)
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
TEST(a_read_on_a_follower_waits_for_what_it_must_see)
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

TEST(a_read_that_needs_a_change_beyond_the_log_fails_after_three_seconds)
{
    start_follower_of_a_frozen_leader();

    read_index_reach(node, new_request(NO_SLOT), 104);

    assert_request_ends_after("the read", 3000, ST_LAGGING);
}

TEST(without_etcd_the_first_read_fails_after_five_seconds_and_the_next_at_once)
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

TEST(a_read_on_the_leader_waits_for_its_own_append)
{
    unsigned slot = read_slot_of_object("/key", strlen("/key"));
    unsigned other_slot = slot + 1;
    prepare();
    start_as_leader();

    /* An append that is not applied yet affects only its own slot, and reads without a slot.
     * Followers are told this master's lease, 8, and "-" for the busy slot. */
    ck_assert(read_index_is_current(node, NO_SLOT));
    enum status st = append_two_changes(db.term);
    ck_assert_int_eq(st, ST_OK);
    ck_assert(!read_index_is_current(node, NO_SLOT));
    ck_assert(!read_index_is_current(node, slot));
    ck_assert(read_index_is_current(node, other_slot));

    char head[HEAD_TEXT];
    ck_assert_str_eq(read_index_describe(node, head), "8 100");

    char both_slots[HEAD_TEXT];
    (void)snprintf(both_slots, sizeof both_slots, "%u.%u", slot, other_slot);
    SCOPED_BUF out = {};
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

int main(void)
{
    return run_tests_with_fixture(be_quiet, stop);
}
