/*
 * Tests what etcd's client sends, when it tries another member, and which result it returns.
 *
 * The client knows two members of etcd, "a" and "b". A test chooses how "a" responds, and "b"
 * always succeeds.
 */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "master/cluster/etcd.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

/* etcd's responses. `code` is a gRPC status: 3 is INVALID_ARGUMENT, 5 NOT_FOUND, 8
 * RESOURCE_EXHAUSTED, 11 OUT_OF_RANGE, and 14 UNAVAILABLE. */
#define SUCCESS(cluster)    "{\"header\":{\"cluster_id\":\"" cluster "\",\"revision\":\"1\"}}"
#define FAILURE(code, text) "{\"error\":\"" text "\",\"message\":\"" text "\",\"code\":" #code "}"

enum { NOW_MS = 1000, TIMEOUT_MS = 100, LEASE = 1, TTL_SECONDS = 1 };
enum { SILENT_MS = 300 }; /* etcd.c avoids a member whose health probe has waited for longer. */

static struct reply {
    enum status transfer; /* The result of the HTTP transfer. */
    int http_status;
    const char *body; /* NULL means etcd's response for a success. */
} reply_of_a;
static struct buf asked;               /* A letter for each member that got a request. */
static struct buf sent;                /* The URL and the body of the last request. */
static _Atomic uint64_t waiting_ms[2]; /* Since when each member's probe has waited, or 0. */
static struct etcd *client;

FAKE(enum status, http_fetch, struct http_fetcher *, const struct http_call_spec *spec)
{
    const char member = spec->url[0];
    const char *body = member == 'a' && reply_of_a.body ? reply_of_a.body : SUCCESS("1");
    buf_addc(&asked, member);
    buf_clear(&sent);
    buf_addf(&sent, "%s %s", spec->url, (const char *)spec->body);
    ck_assert(spec->write(spec->arg, body, strlen(body)));
    return member == 'a' ? reply_of_a.transfer : ST_OK;
}

FAKE(int, http_fetch_status, const struct http_fetcher *)
{
    return reply_of_a.http_status;
}

FAKE(uint64_t, loop_now_ms, void)
{
    return NOW_MS;
}

static void setup(void)
{
    static char *const members[] = {"a", "b"};
    log_set_level(LOG_ERROR);
    reply_of_a = (struct reply){};
    client = etcd_new(members, 2, NULL, waiting_ms);
    ck_assert_ptr_nonnull(client);
    ck_assert_int_eq(etcd_range(client, &(struct etcd_range){.key = "k"}, TIMEOUT_MS), ST_OK);
    etcd_pin_cluster(client); /* From now on, only responses of cluster "1" count. */
}

static void teardown(void)
{
    etcd_free(client);
    buf_free(&asked);
    buf_free(&sent);
}

static const struct situation {
    const char *name;
    struct reply reply;     /* How "a" responds. */
    uint64_t waiting_ms[2]; /* Since when the probes of "a" and "b" have waited. */
    enum status read;       /* The expected result of a request that is safe to repeat. */
    enum status change;     /* The expected result of a change. */
    const char *asked;      /* The members that should get a change, in order. */
} situations[] = {
    {.name = "no space",
     .reply.body = FAILURE(8, "database space exceeded"),
     .read = ST_NO_SPACE,
     .change = ST_NO_SPACE,
     .asked = "a"},
    {.name = "success", .read = ST_OK, .change = ST_OK, .asked = "a"},
    {.name = "the probe of a has waited too long",
     .waiting_ms = {NOW_MS - SILENT_MS - 1, NOW_MS - SILENT_MS},
     .read = ST_OK,
     .change = ST_OK,
     .asked = "b"},
    {.name = "both probes have waited too long",
     .waiting_ms = {1, 1},
     .read = ST_OK,
     .change = ST_OK,
     .asked = "a"},
    {.name = "no connection",
     .reply.transfer = ST_UNAVAILABLE,
     .read = ST_OK,
     .change = ST_OK,
     .asked = "ab"},
    {.name = "a timeout",
     .reply.transfer = ST_PEER_TIMEOUT,
     .read = ST_OK,
     .change = ST_OUTCOME_UNKNOWN,
     .asked = "a"},
    {.name = "a broken connection",
     .reply.transfer = ST_PEER,
     .read = ST_OK,
     .change = ST_OUTCOME_UNKNOWN,
     .asked = "a"},
    {.name = "interrupted",
     .reply.transfer = ST_CLOSED,
     .read = ST_UNAVAILABLE,
     .change = ST_OUTCOME_UNKNOWN,
     .asked = "a"},
    {.name = "no gateway",
     .reply = {.http_status = 404, .body = "Not Found"},
     .read = ST_OK,
     .change = ST_OK,
     .asked = "ab"},
    {.name = "a proxy fails",
     .reply = {.http_status = 502, .body = "Bad Gateway"},
     .read = ST_OK,
     .change = ST_OUTCOME_UNKNOWN,
     .asked = "a"},
    {.name = "a new leader",
     .reply.body = FAILURE(14, "leader changed"),
     .read = ST_OK,
     .change = ST_OUTCOME_UNKNOWN,
     .asked = "a"},
    {.name = "overloaded",
     .reply.body = FAILURE(8, "too many requests"),
     .read = ST_OK,
     .change = ST_OK,
     .asked = "ab"},
    {.name = "no lease",
     .reply.body = FAILURE(5, "lease not found"),
     .read = ST_NOT_FOUND,
     .change = ST_NOT_FOUND,
     .asked = "a"},
    {.name = "invalid",
     .reply.body = FAILURE(3, "too large"),
     .read = ST_PEER,
     .change = ST_PEER,
     .asked = "a"},
    {.name = "compacted",
     .reply.body = FAILURE(11, "compacted"),
     .read = ST_PEER,
     .change = ST_PEER,
     .asked = "a"},
    {.name = "another cluster",
     .reply.body = SUCCESS("2"),
     .read = ST_OK,
     .change = ST_OK,
     .asked = "ab"},
};

/* Creates the situation, and makes the client send its next request to "a" first. */
static void prepare_request(const struct situation *situation)
{
    reply_of_a = situation->reply;
    waiting_ms[0] = situation->waiting_ms[0];
    waiting_ms[1] = situation->waiting_ms[1];
    etcd_select(client, 0);
    buf_clear(&asked);
}

TEST(a_read_or_a_renewal_goes_to_the_next_member_if_the_first_is_unusable)
{
    FOR_EACH (row, situations) {
        prepare_request(row);
        ck_row(etcd_range(client, &(struct etcd_range){.key = "k"}, TIMEOUT_MS) == row->read);

        /* SUCCESS() has no TTL, which tells a renewal that the lease is gone. */
        enum status renewal = row->read == ST_OK ? ST_NOT_FOUND : row->read;
        prepare_request(row);
        ck_row(etcd_command(client, ETCD_KEEP_ALIVE, LEASE, TIMEOUT_MS) == renewal);
    }
}

/* A lease's grant and a transaction are changes. */
TEST(a_change_is_repeated_only_if_it_had_no_effect)
{
    FOR_EACH (row, situations) {
        prepare_request(row);
        ck_row(etcd_command(client, ETCD_GRANT, TTL_SECONDS, TIMEOUT_MS) == row->change);

        prepare_request(row);
        ck_row(etcd_txn(client, &(struct etcd_txn){}, TIMEOUT_MS) == row->change);
        ck_row(strcmp(buf_text(&asked), row->asked) == 0);

        /* A full etcd still accepts deletions, so a successful one does not end that state. */
        reply_of_a = (struct reply){.transfer = ST_OK};
        ck_row(etcd_delete(client, "k", NULL, TIMEOUT_MS) == ST_OK);
        ck_row(etcd_is_full() == (row->change == ST_NO_SPACE));
    }
}

/* etcd wants keys and values in base64, in which "k" is "aw==" and "v" is "dg==". */
TEST(a_read_of_one_key_sends_only_the_key)
{
    ck_assert_int_eq(etcd_range(client, &(struct etcd_range){.key = "k"}, TIMEOUT_MS), ST_OK);

    ck_assert_str_eq(buf_text(&sent), "a/v3/kv/range {\"key\":\"aw==\"}");
}

TEST(a_read_of_a_range_sends_all_its_options)
{
    const struct etcd_range range = {
        .key = "k", .end = "v", .limit = 2, .local = true, .revision = 3};

    ck_assert_int_eq(etcd_range(client, &range, TIMEOUT_MS), ST_OK);

    ck_assert_str_eq(buf_text(&sent), "a/v3/kv/range {\"key\":\"aw==\",\"range_end\":\"dg==\","
                                      "\"limit\":\"2\",\"serializable\":true,\"revision\":\"3\"}");
}

TEST(a_deletion_sends_its_range)
{
    ck_assert_int_eq(etcd_delete(client, "k", "v", TIMEOUT_MS), ST_OK);

    ck_assert_str_eq(buf_text(&sent),
                     "a/v3/kv/deleterange {\"key\":\"aw==\",\"range_end\":\"dg==\"}");
}

TEST(a_transaction_sends_all_its_conditions_and_both_branches)
{
    const struct etcd_txn txn = {.compares = {{.key = "k", .test = ETCD_VALUE, .value = "v"},
                                              {.key = "k", .test = ETCD_CREATED, .number = 2},
                                              {.key = "k", .test = ETCD_LEASE, .number = 3}},
                                 .puts = {{.key = "k", .value = "v", .lease = 4}},
                                 .otherwise = "v"};

    ck_assert_int_eq(etcd_txn(client, &txn, TIMEOUT_MS), ST_OK);

    ck_assert_str_eq(
        buf_text(&sent),
        "a/v3/kv/txn {\"compare\":["
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"VALUE\",\"value\":\"dg==\"},"
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"CREATE\",\"create_revision\":\"2\"},"
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"LEASE\",\"lease\":\"3\"}],"
        "\"success\":[{\"request_put\":{\"key\":\"aw==\",\"value\":\"dg==\",\"lease\":\"4\"}}],"
        "\"failure\":[{\"request_range\":{\"key\":\"dg==\"}}]}");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
