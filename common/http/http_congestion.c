/* Remembers which hosts are behind a congested link; see http_congestion.h. */
#include "common/http/http_congestion.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/loop.h"
#include "common/base/table.h"

enum {
    SLOTS = 4096,
    /* How long a packet counts as a sign of life. It is shorter than the leader's default lease, so
     * the extensions for a dead leader have ended before its successor is elected. */
    ALIVE_MS = 2000
};

/* If two hosts share a slot, or two threads race, a timeout is merely extended more or less. */
static _Atomic uint64_t *congested_until_ms(const char *host)
{
    static _Atomic uint64_t slots[SLOTS];
    return &slots[hash_bytes(0, host, strlen(host)) % SLOTS];
}

void http_congestion_sample(const char *host, int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) ||
        info.tcpi_rtt < HTTP_CONGESTED_RTT_MS * 1000 || info.tcpi_last_ack_recv >= ALIVE_MS)
        return;
    _Atomic uint64_t *slot = congested_until_ms(host);
    uint64_t until_ms = loop_now_ms() + ALIVE_MS - info.tcpi_last_ack_recv;
    if (*slot < until_ms)
        *slot = until_ms;
}

bool http_host_is_congested(const char *host)
{
    return loop_now_ms() < *congested_until_ms(host);
}
