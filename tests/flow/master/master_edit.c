/* Tests when a request may change a key. It waits for brief obstacles, and its conditions must
 * hold. */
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

START_TEST(nothing_is_in_its_way)
{
    write_arrives();
    ck_trace("lock begin unlock reply:204 ");
}
END_TEST

START_TEST(waits_for_what_passes)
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

START_TEST(does_not_wait_for_ever)
{
    fake_lock.quiet = !_i;
    fake_lock.taken = fake_settling = _i;
    write_arrives();
    time_passes(_i ? 9999 : 19999);
    ck_trace("");
    time_passes(1);
    ck_trace("reply:409 ");
}
END_TEST

START_TEST(the_disks_know_more_than_the_index)
{
    fake_settling = true;
    write_arrives();
    fake_settling = false;
    fake_index.restored = true;
    time_passes(5);
    ck_trace("reply:503 ");
}
END_TEST

/* The client's conditions, the requests to the volumes, their responses, and the resulting
 * status. */
static const struct {
    const char *match, *none_match, *unmodified, *asked, *answer;
    int status;
} conditions[] = {
    {"*", NULL, NULL, NULL, NULL, 204},
    {NULL, "*", NULL, NULL, NULL, 412},
    {"\"a\"", NULL, NULL, "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"]) ",
     "412 200", 204}, /* The client may have seen the ETag of the second replica. */
    {"\"a\"", NULL, "then", NULL, "412 -", 412},
    {"\"a\"", NULL, NULL, NULL, "- -", 503},
    {NULL, "\"a\"", NULL, NULL, "200 304", 412},
    {NULL, "\"a\"", NULL, NULL, "200 -", 204},
    {NULL, NULL, "then", NULL, "200 200", 204},
    {"\"a\"", "\"b\"", NULL,
     "ask:HEAD(v1:1@0mkv[If-Match: \"a\"],v2:1@0mkv[If-Match: \"a\"],"
     "v1:1@0mkv[If-None-Match: \"b\"],v2:1@0mkv[If-None-Match: \"b\"]) ",
     "200 412 200 304", 412},
    {NULL, "\"b\"", "then", NULL, "412 200 200 200", 204},
};

START_TEST(conditions_hold_or_not)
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
    ck_assert_int_eq(client.status, conditions[_i].status);
    ck_assert_uint_eq(count_words(trace, "begin"), client.status == 204);
}
END_TEST

START_TEST(conditions_without_a_value)
{
    index_holds("", "");
    client.match = _i ? "\"a\"" : NULL;
    client.none_match = _i ? NULL : "*";
    write_arrives();
    ck_assert_int_eq(client.status, _i ? 412 : 204);
    ck_assert(!questions.pending);
}
END_TEST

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
        {nothing_is_in_its_way, 1},
        {waits_for_what_passes, 1},
        {does_not_wait_for_ever, 2},
        {the_disks_know_more_than_the_index, 1},
        {conditions_hold_or_not, sizeof conditions / sizeof conditions[0]},
        {conditions_without_a_value, 2},
        {memory_may_run_out_anywhere, 1},
        {NULL, 0}};
    return play_all("master_edit", tests, setup, teardown);
}
