/*
 * How long the HTTP client waits on a congested link. This file stands in for http_congestion.c.
 *
 * On a congested link, the client extends the timeout of a GET by a grace period. If the call sets
 * `awaits_lost_packets`, that period begins only when the host has acknowledged the request. Here,
 * every host is congested, and the acknowledgement arrives after ten polls.
 */
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_congestion.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/common/http/http_peer.h"
#include "tests/unit/suite.h"

static unsigned polls_until_ack = 10;
static uint64_t unacked_ms; /* The time of the last poll without an acknowledgement. */

void http_congestion_sample(const char *host UNUSED, int fd UNUSED)
{
}

bool http_host_is_congested(const char *host UNUSED)
{
    return true;
}

bool http_congestion_awaits_ack(int fd UNUSED)
{
    if (!polls_until_ack)
        return false;
    polls_until_ack--;
    unacked_ms = loop_now_ms();
    return true;
}

/* Calls a listener that never responds, and expects the call to fail. */
static void time_out(const char *method, bool awaits_lost_packets)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    int frozen = listen_somewhere(&port);
    const struct http_call_spec spec = {.method = method,
                                        .url = url("/"),
                                        .timeout_ms = 100,
                                        .awaits_lost_packets = awaits_lost_packets};
    ck_assert_int_ne(http_fetch(fetcher, &spec), ST_OK);
    http_fetcher_free(fetcher);
    (void)close(frozen);
}

START_TEST(the_grace_begins_when_the_request_has_arrived)
{
    time_out("GET", true);
    ck_assert_uint_eq(polls_until_ack, 0);
    ck_assert_uint_ge(loop_now_ms() - unacked_ms, HTTP_CONGESTION_GRACE_MS * 9 / 10);
}
END_TEST

START_TEST(other_calls_do_not_wait_for_the_acknowledgement)
{
    time_out("DELETE", true);
    time_out("GET", false);
    ck_assert_uint_gt(polls_until_ack, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_grace_begins_when_the_request_has_arrived,
                                  other_calls_do_not_wait_for_the_acknowledgement, NULL};
    Suite *suite = suite_create("common_http_packet_loss");
    (void)suite_case(suite, "timeouts", tests);
    return suite_run(suite);
}
