/* Tests watches with a fake client and the real ring of changes: where they begin, what they send,
 * and which clients are disconnected. */
#include "master/api/api.h"
#include "master/api/permit.h"
#include "master/index/changes.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_merge.h"
#include "tests/unit/fake.h"

static bool is_permitted;

FAKE(bool, permit_still_holds, struct worker *, struct http_request *req)
{
    check_request(req);
    return is_permitted;
}

static enum http_method method;

enum http_method http_request_method(const struct http_request *req)
{
    check_request(req);
    return method;
}

static void setup(void)
{
    master_is_new();
    fake_config.max_watchers = 2;
    fake_master.changes = changes_new((size_t)64 << 10);
    ck_assert_ptr_nonnull(fake_master.changes);
    changes_reset(fake_master.changes, 100);
    method = HTTP_GET;
    is_permitted = true;
    fake_posts.wait = true; /* Messages wait, because their sender holds the ring's lock. */
    client.path = "/a";
    client.query = "watch";
}

static void teardown(void)
{
    changes_free(fake_master.changes);
    ck_assert_ptr_null(fake_timers); /* No timer is left behind. */
    client_free();
}

static void put(const char *key, uint64_t sequence)
{
    struct buf text = {};
    changes_encode(&text, CHANGES_PUT, 5, "");
    changes_stage(fake_master.changes, key, strlen(key), text.data, text.len);
    changes_publish(fake_master.changes, sequence);
    buf_free(&text);
    deliver_posts();
}

static void ask(const char *query)
{
    trace[0] = 0;
    client.query = query;
    watch_start(&fake_worker, client_asks());
}

/* Receives pieces until the master has nothing more to send. */
static void take_all(void)
{
    while (client.req && client.drained)
        client_takes(true);
}

/* Disconnects the client. The master notices that at the next piece. */
static void go_away(void)
{
    if (client.req && !client.drained)
        time_passes(15000);
    client_takes(false);
    ck_assert(!client.whole);
}

#define ck_body(expected) ck_assert_str_eq(client.body, expected)
#define EVENT(number, key)                                                                         \
    "id: " number "\nevent: put\ndata: {\"key\":\"" key "\",\"sequence\":" number ",\"size\":5}"   \
    "\n\n"

TEST(events_are_sent_as_they_come)
{
    ask("watch");
    take_all();
    ck_assert(answer_has("Content-Type: text/event-stream"));
    ck_assert(answer_has("Larder-Sequence: 100"));
    put("/a b", 101);
    put("/other", 102);
    put("/a", 103);
    take_all();
    ck_body(": watching\nid: 100\n\n" EVENT("101", "/a%20b") EVENT("103", "/a"));
    go_away();
}

TEST(an_idle_watch_ends_when_its_permission_is_gone)
{
    ask("watch");
    take_all();

    is_permitted = false;
    time_passes(WATCH_HEARTBEAT_MS);

    ck_assert_ptr_null(client.req);
    ck_assert(!client.whole);
}

LOOP_TEST(it_goes_on_where_it_was, 2)
{
    put("/a1", 101);
    put("/a2", 102);
    if (_i)
        client.last_event_id = "101";
    ask(_i ? "watch&since=100" : "watch&since=101");
    take_all();
    ck_body(": watching\nid: 101\n\n" EVENT("102", "/a2"));
    client.last_event_id = NULL;
    go_away();
}

TEST(heartbeats_tell_how_far_it_is)
{
    ask("watch");
    take_all();
    put("/other", 107);
    time_passes(15000);
    take_all();
    ck_body(": watching\nid: 100\n\n: heartbeat\nid: 107\n\n");
    put("/a", 108);
    take_all();
    ck_assert_ptr_nonnull(strstr(client.body, EVENT("108", "/a")));
    go_away();
}

LOOP_TEST(bad_questions, 4)
{
    static const char *const queries[] = {"watch&since=x", "watch&since=", "watch&since=-1",
                                          "watch&since=1x"};
    ask(queries[_i]);
    ck_trace("reply:400 ");
}

LOOP_TEST(what_is_not_kept, 2)
{
    ask(_i ? "watch&since=99" : "watch&since=101"); /* Too old, or in the future. */
    ck_trace("reply:410 ");
    ck_body("{\"oldest\":100,\"sequence\":100}\n");
}

/* The client reads nothing while the ring wraps around. */
TEST(a_slow_reader_is_cut_off)
{
    char key[1000];
    memset(key, 'x', sizeof key);
    memcpy(key, "/a", 2);
    key[sizeof key - 1] = 0;

    ask("watch");
    for (unsigned i = 1; i < 500; i++)
        put(key, 100 + i);
    size_t before = client.body_len;
    ck_assert_uint_lt(before, (size_t)100); /* No events are buffered for it. */

    /* When it reads again, it is told that it has fallen behind, and the response ends. */
    take_all();
    ck_trace("piece piece reply:200 ");
    ck_assert(client.whole);
    ck_assert_ptr_nonnull(strstr(client.body, "event: behind\ndata: {\"oldest\":"));
}

TEST(long_runs_go_in_pieces)
{
    char key[1000];
    memset(key, 'x', sizeof key);
    memcpy(key, "/a", 2);
    key[sizeof key - 1] = 0;

    changes_free(fake_master.changes);
    fake_master.changes = changes_new((size_t)1 << 20);
    changes_reset(fake_master.changes, 100);
    for (unsigned i = 1; i <= 200; i++)
        put(key, 100 + i);

    /* About 200 KB of events arrive in several pieces, up to the last event. */
    ask("watch&since=100");
    take_all();
    ck_assert_uint_ge(count_words(trace, "piece"), 4);
    ck_assert_ptr_nonnull(strstr(client.body, "id: 300\n"));
    go_away();
}

/* Skipping many events of other prefixes does not block the event loop. */
TEST(others_events_are_passed_over)
{
    changes_free(fake_master.changes);
    fake_master.changes = changes_new((size_t)1 << 20);
    changes_reset(fake_master.changes, 100);
    for (unsigned i = 1; i <= 3000; i++)
        put("/b", 100 + i);
    put("/a", 3101);

    /* The matching event is not reached in the loop's first iteration. */
    ask("watch&since=100");
    take_all();
    ck_assert_ptr_null(strstr(client.body, "id: 3101"));

    /* It arrives a few iterations later. */
    for (int i = 0; i < 10; i++)
        loop_turns();
    take_all();
    ck_assert_ptr_nonnull(strstr(client.body, EVENT("3101", "/a")));
    go_away();
}

TEST(there_may_be_so_many)
{
    /* A third watch gets 503 while two are open. */
    ck_assert(changes_admit(fake_master.changes, 2));
    ck_assert(changes_admit(fake_master.changes, 2));
    ask("watch");
    ck_trace("reply:503 ");

    /* It is admitted once another watch has ended. */
    changes_leave(fake_master.changes);
    ask("watch");
    take_all();
    go_away();

    ask("watch"); /* The previous watch has freed its slot. */
    take_all();
    ck_assert_ptr_nonnull(client.req);
    go_away();
}

LOOP_TEST(it_ends_with_the_master, 2)
{
    ask("watch");
    if (_i)
        take_all();
    changes_stop(fake_master.changes);
    deliver_posts();
    take_all();
    ck_assert_ptr_null(client.req);
    ck_assert(client.whole);
}

TEST(a_head_is_all_that_was_asked_for)
{
    method = HTTP_HEAD;
    ask("watch");
    take_all();
    ck_assert_ptr_null(client.req);
    ck_assert(client.whole);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
