/*
 * Tests appends to the cluster's log, with an etcd that fails at every step in every way. The
 * caller must get the true outcome, even if a request arrives late.
 */
#include "master/cluster/oplog.h"

#include "tests/flow/fakes/fake_etcd.h"
#include "tests/unit/fake.h"

#define WRITER "w1:3000"

static struct oplog_keys keys;
static struct etcd etcd;
static unsigned pauses, patience;
static unsigned char usurper[ENTRY_TOKEN] = {42};

static unsigned warnings;

FAKE(void, log_event, enum log_level level, const char *, const char *, ...)
{
    warnings += level == LOG_WARN;
}

static void put_text(const char *key, const char *text, int64_t lease)
{
    fake_put(key, text, strlen(text), lease);
}

static void setup(void)
{
    warnings = 0;
    fake_etcd_clear();
    ck_assert(oplog_keys_init(&keys, "/t"));
    put_text(keys.head, "10", 0);
    put_text(keys.leader, WRITER, 77);
    pauses = 0;
    patience = 20;
}

static void teardown(void)
{
    fake_etcd_clear();
    etcd_response_free(&etcd.answer);
}

/* This master's lease expires. Another master becomes the leader, and appends an entry. */
static void usurp(void)
{
    const struct fake_key *head = fake_key_find(keys.head);
    uint64_t first = strtoull(head->value, NULL, 10) + 1;
    struct entry entry = {.first = first, .count = 1, .term = 99, .ops = "", .ops_len = 0};
    struct buf bytes = {};
    char key[OPLOG_KEY_MAX];
    char text[24];
    struct fake_key *writer = fake_key_find(keys.leader);
    writer->created = ++fake_etcd.revision;
    writer->lease = 78;
    memcpy(entry.token, usurper, sizeof usurper);
    ck_assert_int_eq(entry_encode(&bytes, &entry), ST_OK);
    oplog_entry_key(&keys, first, key);
    fake_put(key, bytes.data, bytes.len, 0);
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)first);
    put_text(keys.head, text, 0);
    buf_free(&bytes);
}

static bool may_try(void *, bool again)
{
    pauses += again;
    return pauses < patience;
}

static enum status append(struct entry *entry)
{
    const struct oplog_leadership claim = {
        .term = fake_key_find(keys.leader)->created, .lease = 77, .may_try = may_try};
    *entry = (struct entry){.first = 11, .count = 3, .ops = "", .ops_len = 0};
    fake_etcd.usurp = usurp;
    return oplog_append(&keys, &etcd, &claim, entry);
}

/* Returns whether the log has this entry at its position. */
static bool is_in_log(const struct entry *entry)
{
    char key[OPLOG_KEY_MAX];
    struct entry there;
    oplog_entry_key(&keys, entry->first, key);
    const struct fake_key *at = fake_key_find(key);
    return at && entry_decode(&there, at->value, at->len) == ST_OK &&
           memcmp(there.token, entry->token, ENTRY_TOKEN) == 0 && there.count == entry->count &&
           there.term == entry->term;
}

static void ck_head(const char *expected)
{
    ck_assert_str_eq(fake_key_find(keys.head)->value, expected);
}

TEST(an_entry_moves_the_head)
{
    struct entry entry;
    ck_assert_int_eq(append(&entry), ST_OK);
    ck_assert(is_in_log(&entry));
    ck_head("13");
    ck_assert_uint_eq(fake_etcd.requests, 1);
}

TEST(no_space_is_certain_only_where_nothing_is_in_doubt)
{
    struct entry entry;
    fake_etcd.script[0] = FAULT_FULL;
    ck_assert_int_eq(append(&entry), ST_NO_SPACE);
    /* A second request checks whether the entry exists. */
    ck_assert_uint_eq(fake_etcd.requests, 2);
    ck_assert(!is_in_log(&entry));

    /* The first attempt arrives late, after the second was refused. */
    fake_etcd.requests = 0;
    fake_etcd.script[0] = FAULT_LATE;
    fake_etcd.script[1] = FAULT_FULL;
    ck_assert_int_eq(append(&entry), ST_OK);
    ck_assert(is_in_log(&entry));
}

/* etcd checks its quota again after it has applied a transaction. */
TEST(no_space_may_be_said_of_what_was_done)
{
    struct entry entry;
    fake_etcd.script[0] = FAULT_FILLED;
    ck_assert_int_eq(append(&entry), ST_OK);
    ck_assert(is_in_log(&entry));
    ck_head("13");
}

/* The check for the entry gets no response, so the outcome is in doubt until a retry succeeds. */
TEST(no_space_and_no_look_is_doubt)
{
    struct entry entry;
    patience = 1000;
    fake_etcd.script[0] = FAULT_FULL;
    fake_etcd.script[1] = FAULT_AWAY;
    ck_assert_int_eq(append(&entry), ST_OK); /* etcd has space again. */
    ck_assert(is_in_log(&entry));
}

TEST(the_retries_of_an_append_log_one_warning)
{
    struct entry entry;
    patience = 3;
    for (size_t i = 0; i < FAKE_STEPS; i++)
        fake_etcd.script[i] = FAULT_AWAY;

    ck_assert_int_eq(append(&entry), ST_NOT_LEADER);

    ck_assert_uint_eq(fake_etcd.requests, patience);
    ck_assert_uint_eq(warnings, 1);
}

TEST(a_claim_that_ends_leaves_what_is_in_doubt_unknown)
{
    struct entry entry;
    patience = 2;
    for (size_t i = 0; i < FAKE_STEPS; i++)
        fake_etcd.script[i] = FAULT_LOST;
    ck_assert_int_eq(append(&entry), ST_OUTCOME_UNKNOWN);

    pauses = 0;
    fake_etcd.requests = 0;
    for (size_t i = 0; i < FAKE_STEPS; i++)
        fake_etcd.script[i] = FAULT_AWAY;
    ck_assert_int_eq(append(&entry), ST_NOT_LEADER); /* No request ever reached etcd. */
    ck_head("10");
}

/* Tries every combination of faults in four requests, with and without retries. */
TEST(what_is_told_is_what_came_of_it)
{
    unsigned outcomes[3] = {};
    for (unsigned n = 0; n < FAULTS * FAULTS * FAULTS * FAULTS * 2; n++) {
        struct entry entry;
        unsigned rest = n / 2;
        setup();
        for (size_t i = 0; i < 4; i++, rest /= FAULTS)
            fake_etcd.script[i] = (enum fake_fault)(rest % FAULTS);
        patience = n % 2 ? 20 : 3;

        /* A success means that the entry is in the log, and a definite failure that it is not. */
        enum status st = append(&entry);
        fake_arrive();
        bool there = is_in_log(&entry);
        if (st == ST_OK)
            ck_assert_msg(there, "script %u", n);
        else if (st != ST_OUTCOME_UNKNOWN)
            ck_assert_msg(!there, "script %u: %d", n, st);
        outcomes[st == ST_OK ? 0 : st == ST_OUTCOME_UNKNOWN ? 1 : 2]++;
        teardown();
    }

    /* Successes, unknown outcomes and failures have all occurred. */
    for (size_t i = 0; i < 3; i++)
        ck_assert_uint_gt(outcomes[i], 0);
}

/* After a final refusal, an earlier attempt that arrives late must not succeed. */
TEST(nothing_late_succeeds_after_a_refusal)
{
    struct entry entry;
    fake_etcd.script[0] = FAULT_LOST;
    fake_etcd.script[1] = FAULT_USURPED;
    ck_assert_int_eq(append(&entry), ST_NOT_LEADER);
    ck_assert(!is_in_log(&entry));
    ck_head("11");
}

static unsigned seen;

static enum status see(void *, const struct entry *entry, size_t size)
{
    ck_assert_uint_eq(entry->first, 11);
    ck_assert_uint_eq(size, ENTRY_HEADER);
    seen++;
    return ST_OK;
}

TEST(entries_are_fetched_and_damaged_ones_refused)
{
    struct entry entry;
    size_t count;
    int64_t revision;
    seen = 0;
    ck_assert_int_eq(append(&entry), ST_OK);

    /* The entry is fetched from its first sequence number, 11. */
    ck_assert_int_eq(oplog_fetch(&keys, &etcd, 11, true, see, NULL, &count, &revision), ST_OK);
    ck_assert_uint_eq(count, 1);
    ck_assert_uint_eq(seen, 1);
    ck_assert_int_eq(revision, fake_etcd.revision);

    /* A fetch beyond the entry finds nothing. */
    ck_assert_int_eq(oplog_fetch(&keys, &etcd, 14, false, see, NULL, &count, &revision), ST_OK);
    ck_assert_uint_eq(count, 0);

    /* An entry with a flipped bit is refused, and does not reach the callback. */
    char key[OPLOG_KEY_MAX];
    oplog_entry_key(&keys, 11, key);
    fake_key_find(key)->value[20] ^= 1;
    ck_assert_int_eq(oplog_fetch(&keys, &etcd, 11, true, see, NULL, &count, &revision), ST_CORRUPT);
    ck_assert_uint_eq(seen, 1);
}

static enum status read_view(struct oplog_view *view)
{
    view->revision = 0;
    return oplog_update_view(&keys, &etcd, 0, view);
}

/* Between the two reads, another master becomes the leader, and appends. */
TEST(the_writer_and_the_head_are_of_one_moment)
{
    struct oplog_view view;
    int64_t term = fake_key_find(keys.leader)->created;
    fake_etcd.usurp = usurp;
    fake_etcd.script[1] = FAULT_USURPED;
    ck_assert_int_eq(read_view(&view), ST_OK);
    ck_assert_str_eq(view.leader, WRITER);
    ck_assert_int_eq(view.term, term);
    ck_assert_int_eq(view.lease, 77);
    ck_assert_uint_eq(view.head, 10);
    ck_assert_int_eq(read_view(&view), ST_OK);
    ck_assert_int_ne(view.term, term);
    ck_assert_uint_eq(view.head, 11);

    for (unsigned i = 0; i < 2; i++) {
        fake_etcd.requests = 0;
        fake_etcd.script[i] = FAULT_AWAY;
        fake_etcd.script[1 - i] = FAULT_NONE;
        ck_assert_int_eq(read_view(&view), ST_UNAVAILABLE);
    }
    put_text(keys.head, "x", 0);
    ck_assert_int_eq(read_view(&view), ST_CORRUPT);
}

TEST(the_head_must_be_a_number)
{
    uint64_t head;
    ck_assert_int_eq(oplog_head(&keys, &etcd, 0, 0, &head), ST_OK);
    ck_assert_uint_eq(head, 10);
    put_text(keys.head, "10x", 0);
    ck_assert_int_eq(oplog_head(&keys, &etcd, 0, 0, &head), ST_CORRUPT);
    fake_etcd.script[fake_etcd.requests] = FAULT_AWAY;
    ck_assert_int_eq(oplog_head(&keys, &etcd, 0, 0, &head), ST_UNAVAILABLE);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
