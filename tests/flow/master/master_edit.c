/*
 * Tests when a request may change a key. It waits for brief obstacles, and its conditions must
 * hold.
 *
 * The request is an edit that changes nothing, and only notes "begin" when it may run. ck_trace()
 * compares the calls that the fakes have noted since the previous comparison. A test that main()
 * runs several times gets the number of the run as `_i`.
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

static enum status check(void *arg UNUSED)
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
    client.match = client.none_match = client.unmodified = NULL;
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

START_TEST(a_write_without_obstacles_runs_at_once)
{
    write_arrives();
    ck_trace("lock begin unlock reply:204 ");
}
END_TEST

START_TEST(a_write_waits_for_brief_obstacles)
{
    /* The write waits while the disks are being claimed, and while the janitor has the lock. */
    fake_settling = true;
    write_arrives();
    time_passes(900);
    fake_lock.quiet = true; /* The second obstacle follows the first. */
    fake_settling = false;
    time_passes(900);
    ck_trace("");

    /* It runs as soon as both obstacles are gone. */
    fake_lock.quiet = false;
    time_passes(5);
    ck_trace("lock begin unlock reply:204 ");

    /* No timer is left behind. */
    time_passes(10000);
    ck_trace("");
}
END_TEST

START_TEST(a_write_gives_up_on_a_lasting_obstacle)
{
    /* In run 0, the janitor keeps the lock, and the write waits for 20 seconds. In run 1, it waits
     * 10 seconds for the disks to be claimed, and then finds that another request has the lock. */
    fake_lock.quiet = !_i;
    fake_lock.taken = fake_settling = _i;
    write_arrives();
    time_passes(_i ? 9999 : 19999);
    ck_trace("");
    time_passes(1);
    ck_trace("reply:409 ");
}
END_TEST

START_TEST(a_restored_index_refuses_a_write_that_has_waited)
{
    fake_settling = true;
    write_arrives();
    fake_settling = false;
    fake_index.restored = true;
    time_passes(5);
    ck_trace("reply:503 ");
}
END_TEST

/* `match`, `none_match` and `unmodified` are the headers If-Match, If-None-Match and
 * If-Unmodified-Since. The master sends a HEAD per condition to each replica. `asked` is the trace
 * of these requests, and `answer` has their statuses, with "-" for a timeout. */
static const struct {
    const char *name;
    int status;
    const char *match, *none_match, *unmodified, *asked, *answer;
} conditions[] = {
    {"the object must exist", 204, .match = "*"},
    {"the object must not exist", 412, .none_match = "*"},
    /* The client may have seen the ETag of the second replica. */
    {"one replica matches", 204, .match = "\"a\"",
     .asked = "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"]) ",
     .answer = "412 200"},
    {"If-Match overrides the date, and fails", 412, .match = "\"a\"", .unmodified = "then",
     .answer = "412 -"},
    {"no replica responds", 503, .match = "\"a\"", .answer = "- -"},
    {"one replica has the unwanted ETag", 412, .none_match = "\"a\"", .answer = "200 304"},
    {"the only response has another ETag", 204, .none_match = "\"a\"", .answer = "200 -"},
    {"both replicas are unmodified", 204, .unmodified = "then", .answer = "200 200"},
    {"If-Match holds, but If-None-Match fails", 412, .match = "\"a\"", .none_match = "\"b\"",
     .asked = "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"],"
              "v1:1@0mkv[If-None-Match: \"b\"],v2:1@0mkv[If-None-Match: \"b\"]) ",
     .answer = "200 412 200 304"},
    {"one replica is unmodified, and If-None-Match holds", 204, .none_match = "\"b\"",
     .unmodified = "then", .answer = "412 200 200 200"},
};

START_TEST(a_write_runs_only_if_its_conditions_hold)
{
    client.match = conditions[_i].match;
    client.none_match = conditions[_i].none_match;
    client.unmodified = conditions[_i].unmodified;
    write_arrives();
    if (conditions[_i].asked)
        ck_assert_str_eq(trace + strlen("lock "), conditions[_i].asked);
    ck_assert_int_eq(questions.pending, conditions[_i].answer != NULL);
    if (questions.pending)
        volumes_answer(conditions[_i].answer);
    ck_assert_msg(client.status == conditions[_i].status, "%s: %d", conditions[_i].name,
                  client.status);
    ck_assert_uint_eq(count_words(trace, "begin"), client.status == 204);
}
END_TEST

START_TEST(the_index_alone_decides_conditions_on_a_missing_key)
{
    index_holds("", "");
    client.match = _i ? "\"a\"" : NULL;
    client.none_match = _i ? NULL : "*";
    write_arrives();
    ck_assert_int_eq(client.status, _i ? 412 : 204);
    ck_assert(!questions.pending);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    setup();
    fake_lock.quiet = true;
    client.match = "\"a\"";
    memory_arm(k);
    write_arrives();
    fake_lock.quiet = false;
    time_passes(5);
    if (questions.pending)
        volumes_all_answer("200");
    memory.left = 0;
    ck_assert_uint_eq(client.answers, 1);
    ck_assert(client.status == 204 || client.status == 500);
    ck_assert_ptr_null(fake_timers);
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {
        {a_write_without_obstacles_runs_at_once, 1},
        {a_write_waits_for_brief_obstacles, 1},
        {a_write_gives_up_on_a_lasting_obstacle, 2},
        {a_restored_index_refuses_a_write_that_has_waited, 1},
        {a_write_runs_only_if_its_conditions_hold, ROW_COUNT(conditions)},
        {the_index_alone_decides_conditions_on_a_missing_key, 2},
        {memory_may_run_out_anywhere, 1},
        {NULL, 0}};
    return play_all("master_edit", tests, setup, teardown);
}
