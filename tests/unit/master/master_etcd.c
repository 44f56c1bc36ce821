/* What etcd's client sends, when it tries another member, and what it says about the outcome. */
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

enum { NOW_MS = 1000, TIMEOUT_MS = 100 };
enum { SILENT_MS = 300 }; /* etcd.c avoids a member whose health probe has waited for longer. */

/* The member "a" responds like this, and "b" always succeeds. `st` is the result of the transfer,
 * and `status` is the HTTP status. Without a body, the response is a success. */
static struct reply {
    enum status st;
    int status;
    const char *body;
} first;
static struct buf asked;               /* A letter for each member that got a request. */
static struct buf sent;                /* The URL and the body of the last request. */
static _Atomic uint64_t waiting_ms[2]; /* Since when each member's probe has waited, or 0. */
static struct etcd *client;

FAKE(enum status, http_fetch, struct http_fetcher *fetcher UNUSED,
     const struct http_call_spec *spec)
{
    const char *body = *spec->url == 'a' && first.body ? first.body : SUCCESS("1");
    buf_addc(&asked, *spec->url);
    buf_clear(&sent);
    buf_addf(&sent, "%s %s", spec->url, (const char *)spec->body);
    ck_assert(spec->write(spec->arg, body, strlen(body)));
    return *spec->url == 'a' ? first.st : ST_OK;
}

FAKE(int, http_fetch_status, const struct http_fetcher *fetcher UNUSED)
{
    return first.status;
}

FAKE(uint64_t, loop_now_ms, void)
{
    return NOW_MS;
}

static void setup(void)
{
    static char *const members[] = {"a", "b"};
    log_set_level(LOG_ERROR);
    first = (struct reply){0};
    client = etcd_new(members, 2, NULL, waiting_ms);
    ck_assert(client && !etcd_range(client, &(struct etcd_range){.key = "k"}, TIMEOUT_MS));
    etcd_pin_cluster(client); /* From now on, only responses of cluster "1" count. */
}

static void teardown(void)
{
    etcd_free(client);
    buf_free(&asked);
    buf_free(&sent);
}

START_TEST(a_change_is_repeated_only_if_it_had_no_effect)
{
    static const struct {
        const char *name, *asked; /* The members that get the change. */
        enum status change, read; /* The results of a change and of a read. The default is ST_OK. */
        struct reply reply;
        uint64_t waiting_ms[2];
    } rows[] = {
        {"no space", "a", ST_NO_SPACE, ST_NO_SPACE,
         .reply.body = FAILURE(8, "database space exceeded")},
        {"success", "a", .change = ST_OK},
        {"a probe waits", "b", .waiting_ms = {NOW_MS - SILENT_MS - 1, NOW_MS - SILENT_MS}},
        {"all probes wait", "a", .waiting_ms = {1, 1}},
        {"no connection", "ab", .reply.st = ST_UNAVAILABLE},
        {"a timeout", "a", ST_OUTCOME_UNKNOWN, .reply.st = ST_PEER_TIMEOUT},
        {"a broken connection", "a", ST_OUTCOME_UNKNOWN, .reply.st = ST_PEER},
        {"interrupted", "a", ST_OUTCOME_UNKNOWN, ST_UNAVAILABLE, .reply.st = ST_CLOSED},
        {"no gateway", "ab", .reply = {.status = 404, .body = "Not Found"}},
        {"a proxy fails", "a", ST_OUTCOME_UNKNOWN, .reply = {.status = 502, .body = "Bad Gateway"}},
        {"a new leader", "a", ST_OUTCOME_UNKNOWN, .reply.body = FAILURE(14, "leader changed")},
        {"overloaded", "ab", .reply.body = FAILURE(8, "too many requests")},
        {"no lease", "a", ST_NOT_FOUND, ST_NOT_FOUND, .reply.body = FAILURE(5, "lease not found")},
        {"invalid", "a", ST_PEER, ST_PEER, .reply.body = FAILURE(3, "too large")},
        {"compacted", "a", ST_PEER, ST_PEER, .reply.body = FAILURE(11, "compacted")},
        {"another cluster", "ab", .reply.body = SUCCESS("2")},
    };

    FOR_EACH (row, rows) {
        first = row->reply;
        waiting_ms[0] = row->waiting_ms[0];
        waiting_ms[1] = row->waiting_ms[1];
        etcd_select(client, 0);

        /* A read and a lease's renewal are safe to repeat. Each request starts at member "a". A
         * renewal that gets through returns ST_NOT_FOUND, because SUCCESS() has no TTL, which means
         * that the lease is gone. */
        ck_row(etcd_range(client, &(struct etcd_range){.key = "k"}, TIMEOUT_MS) == row->read);
        etcd_select(client, 0);
        ck_row(etcd_command(client, ETCD_KEEP_ALIVE, 1, TIMEOUT_MS) ==
               (row->read ? row->read : ST_NOT_FOUND));

        /* A lease's grant and a transaction are changes. */
        etcd_select(client, 0);
        ck_row(etcd_command(client, ETCD_GRANT, 1, TIMEOUT_MS) == row->change);
        etcd_select(client, 0);
        buf_clear(&asked);
        ck_row(etcd_txn(client, &(struct etcd_txn){0}, TIMEOUT_MS) == row->change);
        ck_row(!strcmp(buf_text(&asked), row->asked));

        /* A full etcd still accepts deletions, so a successful one does not end that state. */
        first = (struct reply){0};
        ck_row(!etcd_delete(client, "k", NULL, TIMEOUT_MS) &&
               etcd_is_full() == (row->change == ST_NO_SPACE));
    }
}
END_TEST

START_TEST(a_request_carries_all_its_conditions)
{
    const struct etcd_txn txn = {.compares = {{"k", ETCD_VALUE, .value = "v"},
                                              {"k", ETCD_CREATED, .number = 2},
                                              {"k", ETCD_LEASE, .number = 3}},
                                 .puts = {{"k", "v", .lease = 4}},
                                 .otherwise = "v"};

    /* In base64, "k" is "aw==" and "v" is "dg==". The first request is the one from setup(). */
    ck_assert_str_eq(buf_text(&sent), "a/v3/kv/range {\"key\":\"aw==\"}");
    ck_assert(!etcd_range(client, &(struct etcd_range){"k", "v", 2, true, 3}, TIMEOUT_MS));
    ck_assert_str_eq(buf_text(&sent), "a/v3/kv/range {\"key\":\"aw==\",\"range_end\":\"dg==\","
                                      "\"limit\":\"2\",\"serializable\":true,\"revision\":\"3\"}");

    ck_assert(!etcd_delete(client, "k", "v", TIMEOUT_MS));
    ck_assert_str_eq(buf_text(&sent),
                     "a/v3/kv/deleterange {\"key\":\"aw==\",\"range_end\":\"dg==\"}");

    ck_assert(!etcd_txn(client, &txn, TIMEOUT_MS));
    ck_assert_str_eq(
        buf_text(&sent),
        "a/v3/kv/txn {\"compare\":["
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"VALUE\",\"value\":\"dg==\"},"
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"CREATE\",\"create_revision\":\"2\"},"
        "{\"result\":\"EQUAL\",\"key\":\"aw==\",\"target\":\"LEASE\",\"lease\":\"3\"}],"
        "\"success\":[{\"request_put\":{\"key\":\"aw==\",\"value\":\"dg==\",\"lease\":\"4\"}}],"
        "\"failure\":[{\"request_range\":{\"key\":\"dg==\"}}]}");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_change_is_repeated_only_if_it_had_no_effect,
                                  a_request_carries_all_its_conditions, NULL};
    Suite *suite = suite_create("etcd");
    tcase_add_checked_fixture(suite_case(suite, "etcd", tests), setup, teardown);
    return suite_run(suite);
}
