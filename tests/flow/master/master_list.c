/* Tests listings: pages, pieces, clients that disconnect, and an index that fails in the middle. */
#include "master/api/api.h"
#include "master/api/permit.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_merge.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/flow/fakes/fake_scan.h"
#include "tests/unit/fake.h"

static bool is_permitted;

FAKE(bool, permit_still_holds, struct worker *, struct http_request *req)
{
    check_request(req);
    return is_permitted;
}

static void setup(void)
{
    master_is_new();
    is_permitted = true;
    scan_is(10);
    memset(&fake_pool, 0, sizeof fake_pool);
    client.path = "/k";
    client.query = "list";
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_pool.job);
    scan_is(0);
    client_free();
}

/* Sends the request, and runs it to its end. */
static void list(const char *path, const char *query)
{
    trace[0] = 0;
    client.path = path;
    client.query = query;
    list_start(&fake_worker, client_asks());
    while (client.req) {
        if (fake_pool.job)
            pool_runs();
        else
            client_takes(true);
    }
    ck_assert_uint_eq(client.answers, 1);
}

TEST(lists_live_keys)
{
    list("/k", "list");
    ck_assert_int_eq(client.status, 200);
    ck_assert(client.whole);
    ck_assert(answer_has("Content-Type: application/json"));
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[\"/k00000\",\"/k00001\",\"/k00003\","
                                  "\"/k00004\",\"/k00006\",\"/k00007\",\"/k00009\"]}");
}

TEST(a_streamed_listing_ends_when_its_permission_is_gone)
{
    scan_is(20000);
    is_permitted = false;

    list("/k", "list");

    ck_assert_int_eq(client.status, 200);
    ck_assert(!client.whole);
    ck_assert_ptr_null(strstr(client.body, "/k19999"));
}

TEST(lists_unlinked_keys)
{
    list("/k", "unlinked");
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[\"/k00002\",\"/k00005\",\"/k00008\"]}");
}

TEST(pages_follow_each_other)
{
    /* Each page names the first key of the next page. Unlinked keys are left out. */
    list("/k", "list&limit=3");
    ck_trace("reply:200 ");
    ck_assert_str_eq(client.body, "{\"next\":\"/k00004\",\"keys\":[\"/k00000\",\"/k00001\","
                                  "\"/k00003\"]}");
    list("/k", "list&limit=3&start=/k00004");
    ck_assert_str_eq(client.body, "{\"next\":\"/k00009\",\"keys\":[\"/k00004\",\"/k00006\","
                                  "\"/k00007\"]}");

    /* The last page names no next key, even if it is full. `start` may be escaped. */
    list("/k", "list&limit=3&start=%2fk00009");
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[\"/k00009\"]}");
    list("/k", "list&limit=1&start=/k00009");
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[\"/k00009\"]}");

    list("/k0000", "list&limit=0"); /* 0 means no limit. */
    ck_assert(strstr(client.body, "\"/k00009\"]}") != NULL);
}

TEST(prefixes_are_decoded)
{
    list("/k0000%31", "list");
    ck_assert_str_eq(buf_text(&fake_scan.prefix_asked), "/k00001");
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[\"/k00001\"]}");
    list("/nothing", "list");
    ck_assert_str_eq(client.body, "{\"next\":\"\",\"keys\":[]}");
}

LOOP_TEST(bad_questions_are_refused, 7)
{
    static const char *const paths[] = {"/%zz", "/a%00", "/k", "/k", "/k", "/k", "/k"};
    static const char *const queries[] = {"list",          "list",          "list&limit=x",
                                          "list&limit=-1", "list&start=%z", "list&limit=%z",
                                          "list&limit=9 "};
    list(paths[_i], queries[_i]);
    ck_trace("reply:400 ");
}

TEST(a_limit_has_a_limit)
{
    list("/k", "list&limit=1000000");
    ck_trace("reply:200 ");
    list("/k", "list&limit=1000001");
    ck_trace("reply:413 ");
}

TEST(the_pool_is_full)
{
    fake_pool.full = true;
    list("/k", "list");
    ck_trace("reply:503 ");
}

/* --- Long responses are sent in pieces --- */

/* Checks that the body has every key once and in order, and nothing else. */
static void check_long_list(unsigned count)
{
    const char *at = strstr(client.body, "[");
    char name[KEY_MAX + 1];
    for (unsigned i = 0; i < count; i++) {
        if (i % 3 == 2)
            continue;
        size_t len = key_name(i, name);
        ck_assert_msg(strncmp(at + 2, name, len) == 0, "%s is not where it should be", name);
        at += len + 3; /* Skip the separator and two quotes. */
    }
    ck_assert_str_eq(at, "]}");
}

TEST(long_lists_go_in_pieces)
{
    scan_is(20000);
    list("/k", "list");
    ck_assert_uint_ge(count_words(trace, "piece"), 2);
    ck_assert(client.whole);
    check_long_list(20000);
}

TEST(long_pages_end_early)
{
    scan_is(16000);
    fake_scan.name_len = 1000;

    /* About 16 MB of names do not fit into one page, whatever the limit is. */
    list("/k", "list&limit=1000000");
    ck_assert_uint_lt(client.body_len, (size_t)9 << 20);

    char next[64];
    ck_assert_int_eq(memcmp(client.body, "{\"next\":\"/k", 11), 0);
    (void)snprintf(next, sizeof next, "list&limit=1000000&start=%.7s",
                   client.body + strlen("{\"next\":\""));
    unsigned first = (unsigned)strtoul(client.body + 11, NULL, 10);
    list("/k", next); /* The next page continues exactly there. */
    char name[KEY_MAX + 1];
    char begin[KEY_MAX + 64];
    (void)key_name(first, name);
    (void)snprintf(begin, sizeof begin, "{\"next\":\"\",\"keys\":[\"%s\"", name);
    ck_assert_int_eq(strncmp(client.body, begin, strlen(begin)), 0);
}

TEST(the_reader_goes_away)
{
    scan_is(20000);
    list_start(&fake_worker, client_asks());
    pool_runs();
    ck_trace("piece ");
    client_takes(false);
    ck_trace("reply:200 ");
    ck_assert(!client.whole);
    ck_assert_ptr_null(fake_pool.job); /* The scan stops when the client has gone. */
}

/* --- The index fails --- */

LOOP_TEST(the_index_fails_at_once, 2)
{
    fake_scan.scan_fails = _i ? ST_CORRUPT : ST_IO;
    list("/k", _i ? "list&limit=5" : "list");
    ck_trace("reply:500 ");
}

TEST(a_list_is_refused_if_other_requests_hold_the_memory)
{
    client.lacks_memory = true;
    list("/k", "list&limit=5");
    ck_trace("reply:503 ");
    list("/k", "list");
    ck_trace("reply:503 ");
}

TEST(the_index_fails_in_the_middle)
{
    scan_is(20000);
    fake_scan.scan_fails = ST_IO;
    fake_scan.fail_at = 15000;
    list("/k", "list");
    ck_assert_int_eq(client.status, 200); /* The status has been sent already. */
    ck_assert(!client.whole);             /* The client can tell that the body is incomplete. */
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
