/*
 * Which of the kernel's measurements count as congestion.
 *
 * A host is congested if a connection's round-trip time is at least 50 ms above the shortest one to
 * that host. This file replaces the clock and getsockopt(), which supplies the measurements.
 */
#include <linux/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/loop.h"
#include "common/http/client/http_congestion.h"
#include "tests/unit/suite.h"

static uint64_t now_ms = 1000;
static struct tcp_info measured;

uint64_t loop_now_ms(void)
{
    return now_ms;
}

int getsockopt(int fd UNUSED, int level UNUSED, int optname UNUSED, void *optval, socklen_t *optlen)
{
    *optlen = sizeof measured;
    memcpy(optval, &measured, sizeof measured);
    return 0;
}

static bool is_congested_after(const char *host, unsigned shortest_ms, unsigned current_ms)
{
    measured = (struct tcp_info){.tcpi_min_rtt = shortest_ms * 1000, .tcpi_rtt = current_ms * 1000};
    http_congestion_sample(host, 0);
    return http_host_is_congested(host);
}

START_TEST(distance_is_not_congestion)
{
    ck_assert(!is_congested_after("far", 120, 130));
    ck_assert(is_congested_after("far", 120, 200));
    now_ms += 2000; /* A sample counts for two seconds. */
    ck_assert(!http_host_is_congested("far"));
}
END_TEST

START_TEST(a_new_connection_is_compared_with_earlier_ones)
{
    ck_assert(!is_congested_after("near", 1, 2));
    ck_assert(is_congested_after("near", 400, 400));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {distance_is_not_congestion,
                                  a_new_connection_is_compared_with_earlier_ones, NULL};
    Suite *suite = suite_create("common_http_congestion");
    (void)suite_case(suite, "samples", tests);
    return suite_run(suite);
}
