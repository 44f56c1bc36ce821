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

int getsockopt(int, int, int, void *optval, socklen_t *optlen)
{
    *optlen = sizeof measured;
    memcpy(optval, &measured, sizeof measured);
    return 0;
}

/* The round-trip times of one connection, as the kernel reports them. */
struct round_trip {
    unsigned shortest_ms, current_ms;
};

static void take_sample(const char *host, struct round_trip times)
{
    const int any_fd = 0;
    measured = (struct tcp_info){.tcpi_min_rtt = times.shortest_ms * 1000,
                                 .tcpi_rtt = times.current_ms * 1000};
    http_congestion_sample(host, any_fd);
}

TEST(a_distant_host_is_congested_only_while_its_round_trip_time_is_raised)
{
    take_sample("far", (struct round_trip){.shortest_ms = 120, .current_ms = 130});
    ck_assert(!http_host_is_congested("far"));

    take_sample("far", (struct round_trip){.shortest_ms = 120, .current_ms = 200});
    ck_assert(http_host_is_congested("far"));

    now_ms += 2000; /* A sample counts for two seconds. */
    ck_assert(!http_host_is_congested("far"));
}

TEST(a_new_connection_is_compared_with_earlier_ones)
{
    take_sample("near", (struct round_trip){.shortest_ms = 1, .current_ms = 2});
    ck_assert(!http_host_is_congested("near"));

    /* This connection was opened during the congestion, so it has never been fast. */
    take_sample("near", (struct round_trip){.shortest_ms = 400, .current_ms = 400});
    ck_assert(http_host_is_congested("near"));
}

int main(void)
{
    return run_tests();
}
