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

void http_congestion_sample(const char *, int)
{
}

bool http_host_is_congested(const char *)
{
    return true;
}

bool http_congestion_awaits_ack(int)
{
    if (!polls_until_ack)
        return false;
    polls_until_ack--;
    unacked_ms = loop_now_ms();
    return true;
}

/* Sends the call to a listener that never responds, and expects it to fail. */
static void call_until_timeout(struct http_call_spec spec)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    int frozen_server = listen_somewhere(&port); /* url() uses this port. */
    spec.url = url("/");
    spec.timeout_ms = 100;

    ck_assert_int_ne(http_fetch(fetcher, &spec), ST_OK);

    http_fetcher_free(fetcher);
    (void)close(frozen_server);
}

TEST(the_grace_period_begins_when_the_request_is_acknowledged)
{
    call_until_timeout((struct http_call_spec){.method = "GET", .awaits_lost_packets = true});

    ck_assert_uint_eq(polls_until_ack, 0);
    uint64_t waited_since_ack_ms = loop_now_ms() - unacked_ms;
    ck_assert_uint_ge(waited_since_ack_ms, HTTP_CONGESTION_GRACE_MS * 9 / 10);
}

TEST(a_delete_does_not_wait_for_the_acknowledgement)
{
    call_until_timeout((struct http_call_spec){.method = "DELETE", .awaits_lost_packets = true});

    ck_assert_uint_gt(polls_until_ack, 0);
}

TEST(an_ordinary_get_does_not_wait_for_the_acknowledgement)
{
    call_until_timeout((struct http_call_spec){.method = "GET", .awaits_lost_packets = false});

    ck_assert_uint_gt(polls_until_ack, 0);
}

int main(void)
{
    return run_tests();
}
