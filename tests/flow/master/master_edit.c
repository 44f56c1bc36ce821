/*
 * Tests when a request may change a key. It waits for brief obstacles, and its conditions must
 * hold.
 *
 * The request is an edit that changes nothing, and only notes "begin" when it may run. ck_trace()
 * compares the calls that the fakes have noted since the previous comparison. Each test begins with
 * the key "/k", which has two replicas and is not locked.
 */
#include "master/objects/edit.h"

#include "master/api/api.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_history.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

/* The key's record, with an MD5 and replicas on the volumes v1 and v2. */
#define VALUE "HASH00000000000000000000000000000001v1:1,v2:1"

/* How long a write waits for each obstacle, and how soon it notices that the obstacle is gone. */
enum { JANITOR_WAIT_MS = 20000, CLAIM_WAIT_MS = 10000, RETRY_MS = 5 };

static enum status check(void *)
{
    return ST_OK;
}

static void begin(void *arg)
{
    note("begin");
    edit_end(arg, ST_OK, NULL);
}

static const struct edit_flow flow = {.size = sizeof(struct edit), .check = check, .begin = begin};

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    index_holds(VALUE, "");
    memset(&fake_lock, 0, sizeof fake_lock);
    memset(&questions, 0, sizeof questions);
    client.match = NULL;
    client.none_match = NULL;
    client.unmodified = NULL;
    client.path = "/k";
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_timers);
    ck_assert(!fake_lock.held);
    client_free();
}

/* Overwrites the caller's key afterwards, because a flow that begins later must use its own
 * copy. */
static void write_arrives(void)
{
    struct key key = fake_key;
    edit_request_start(&fake_worker, client_asks(), &key, &flow);
    memset(&key, 'x', sizeof key);
}

/* The janitor is a background job, which locks a key while it works on the key's files. */
static void set_janitor_has_lock(bool has_lock)
{
    fake_lock.quiet = has_lock;
}

/* A new leader must claim the disks before it can write to them. */
static void set_disks_are_being_claimed(bool are_being_claimed)
{
    fake_settling = are_being_claimed;
}

TEST(a_write_without_obstacles_runs_at_once)
{
    write_arrives();
    ck_trace("lock begin unlock reply:204 ");
}

TEST(a_write_waits_for_brief_obstacles)
{
    /* The write waits while the disks are being claimed, and while the janitor has the lock. */
    set_disks_are_being_claimed(true);
    write_arrives();
    time_passes(900);
    set_janitor_has_lock(true); /* The second obstacle follows the first. */
    set_disks_are_being_claimed(false);
    time_passes(900);
    ck_trace("");

    /* It runs as soon as both obstacles are gone. */
    set_janitor_has_lock(false);
    time_passes(RETRY_MS);
    ck_trace("lock begin unlock reply:204 ");

    /* No timer is left behind. */
    time_passes(10000);
    ck_trace("");
}

TEST(a_write_gives_up_if_the_janitor_keeps_the_lock)
{
    set_janitor_has_lock(true);

    write_arrives();
    time_passes(JANITOR_WAIT_MS - 1);
    ck_trace("");

    time_passes(1);
    ck_trace("reply:409 ");
}

TEST(a_write_stops_waiting_for_the_disks_and_fails_if_another_request_has_the_lock)
{
    set_disks_are_being_claimed(true);
    fake_lock.taken = true;

    write_arrives();
    time_passes(CLAIM_WAIT_MS - 1);
    ck_trace("");

    time_passes(1);
    ck_trace("reply:409 ");
}

TEST(a_restored_index_refuses_a_write_that_has_waited)
{
    set_disks_are_being_claimed(true);
    write_arrives();
    set_disks_are_being_claimed(false);
    fake_index.restored = true;
    time_passes(RETRY_MS);
    ck_trace("reply:503 ");
}

/* The master checks a condition on an ETag or a date by sending a HEAD to each replica. */
static const struct condition_case {
    const char *name;
    int expected_status;
    const char *match;          /* The header If-Match. */
    const char *none_match;     /* The header If-None-Match. */
    const char *unmodified;     /* The header If-Unmodified-Since. */
    const char *expected_heads; /* The trace of the HEAD requests, or NULL if it is not checked. */
    /* A status per HEAD, with "-" for a timeout. If this is NULL, no HEAD may be sent. */
    const char *head_responses;
} conditions[] = {
    {.name = "the object must exist", .expected_status = 204, .match = "*"},
    {.name = "the object must not exist", .expected_status = 412, .none_match = "*"},
    /* The client may have seen the ETag of the second replica. */
    {.name = "one replica matches",
     .expected_status = 204,
     .match = "\"a\"",
     .expected_heads = "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"]) ",
     .head_responses = "412 200"},
    {.name = "If-Match overrides the date, and fails",
     .expected_status = 412,
     .match = "\"a\"",
     .unmodified = "then",
     .head_responses = "412 -"},
    {.name = "no replica responds",
     .expected_status = 503,
     .match = "\"a\"",
     .head_responses = "- -"},
    {.name = "one replica has the unwanted ETag",
     .expected_status = 412,
     .none_match = "\"a\"",
     .head_responses = "200 304"},
    {.name = "the only response has another ETag",
     .expected_status = 204,
     .none_match = "\"a\"",
     .head_responses = "200 -"},
    {.name = "both replicas are unmodified",
     .expected_status = 204,
     .unmodified = "then",
     .head_responses = "200 200"},
    {.name = "If-Match holds, but If-None-Match fails",
     .expected_status = 412,
     .match = "\"a\"",
     .none_match = "\"b\"",
     .expected_heads = "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"],"
                       "v1:1@0mkv[If-None-Match: \"b\"],v2:1@0mkv[If-None-Match: \"b\"]) ",
     .head_responses = "200 412 200 304"},
    {.name = "one replica is unmodified, and If-None-Match holds",
     .expected_status = 204,
     .none_match = "\"b\"",
     .unmodified = "then",
     .head_responses = "412 200 200 200"},
};

LOOP_TEST(a_write_runs_only_if_its_conditions_hold, ROW_COUNT(conditions))
{
    const struct condition_case *row = &conditions[_i];
    client.match = row->match;
    client.none_match = row->none_match;
    client.unmodified = row->unmodified;

    write_arrives();
    if (row->expected_heads)
        ck_assert_str_eq(trace + strlen("lock "), row->expected_heads);
    bool has_sent_heads = questions.pending;
    ck_row(has_sent_heads == (row->head_responses != NULL));
    if (has_sent_heads)
        volumes_answer(row->head_responses);

    ck_assert_msg(client.status == row->expected_status, "%s: %d", row->name, client.status);
    unsigned expected_runs = row->expected_status == 204 ? 1 : 0;
    ck_row(count_words(trace, "begin") == expected_runs);
}

TEST(if_none_match_holds_for_a_missing_key_without_a_head_request)
{
    index_holds("", ""); /* The key does not exist. */
    client.none_match = "*";

    write_arrives();

    ck_assert_int_eq(client.status, 204);
    ck_assert(!questions.pending);
}

TEST(if_match_fails_for_a_missing_key_without_a_head_request)
{
    index_holds("", ""); /* The key does not exist. */
    client.match = "\"a\"";

    write_arrives();

    ck_assert_int_eq(client.status, 412);
    ck_assert(!questions.pending);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
