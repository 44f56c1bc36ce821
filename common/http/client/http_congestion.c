/* Remembers which hosts are behind a congested link; see http_congestion.h. */
#include "common/http/client/http_congestion.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/loop.h"
#include "common/base/table.h"

enum {
    SLOTS = 4096,
    /* How long after its last packet a host counts as alive. This is shorter than the leader's
     * default lease, so that timeouts for a dead leader are no longer extended when its successor
     * is elected. */
    ALIVE_MS = 2000
};

struct link {
    _Atomic uint64_t congested_until_ms;
    /* The shortest round-trip time of any connection to the host, or 0. It is kept per host,
     * because a connection that was opened on a congested link has never measured a short time. */
    _Atomic uint32_t shortest_us;
};

/* Returns the host's slot, without locking or handling collisions. If two hosts share a slot, or
 * two threads race, the only effect is that a timeout is extended more or less than it should
 * be. */
static struct link *link_to(const char *host)
{
    static struct link slots[SLOTS];
    return &slots[hash_bytes(0, host, strlen(host)) % SLOTS];
}

void http_congestion_sample(const char *host, int fd)
{
    struct tcp_info info = {};
    socklen_t len = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len))
        return;

    struct link *link = link_to(host);
    if (!link->shortest_us || info.tcpi_min_rtt < link->shortest_us)
        link->shortest_us = info.tcpi_min_rtt;

    bool is_slow = info.tcpi_rtt / 1000 >= link->shortest_us / 1000 + HTTP_CONGESTED_RTT_MS;
    if (!is_slow || info.tcpi_last_ack_recv >= ALIVE_MS)
        return;

    uint64_t until_ms = loop_now_ms() + ALIVE_MS - info.tcpi_last_ack_recv;
    if (link->congested_until_ms < until_ms)
        link->congested_until_ms = until_ms;
}

bool http_host_is_congested(const char *host)
{
    return loop_now_ms() < link_to(host)->congested_until_ms;
}

bool http_congestion_awaits_ack(int fd)
{
    struct tcp_info info = {};
    socklen_t len = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len))
        return false;
    return info.tcpi_unacked || info.tcpi_notsent_bytes;
}
